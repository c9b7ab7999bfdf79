//! Invariants for arbitrary input as a `dovecot-uidlist`. The `import` crate includes this file, because its parser is
//! private.

use mailstore::Uid;

use super::metadata::MaildirMetadata;

/// Checks that an intact list has a UIDVALIDITY, and that UIDNEXT is above every listed UID.
///
/// # Panics
/// When one of these does not hold.
pub fn check_uidlist(data: &[u8]) {
    let mut notes = MaildirMetadata::default();
    let is_intact = notes.add_uids(data);
    assert!(!is_intact || notes.uid_validity.is_some());
    for note in notes.messages.values() {
        assert!(note.uid.is_some_and(|uid| uid == Uid::MAX || Some(uid) < notes.uid_next));
    }
}
