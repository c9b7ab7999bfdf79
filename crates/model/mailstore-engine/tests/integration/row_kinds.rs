//! Row kinds are numbers, so no match can be exhaustive over them. This table takes its place.

use std::cell::RefCell;
use std::collections::BTreeSet;

use bytes::Bytes;
use mailstore_engine::read;
use mailstore_engine::rows::{ROW_KINDS, ReadRows, RowsError, text_in_key};

/// Their keys end with text that a user has chosen, which must be encrypted.
const WITH_TEXT: &str = "NAME SCRIPT ANNOTATION";
/// They decide which blobs are live. The sweep deletes a blob that only another kind references.
const WITH_BLOBS: &str = "FIXED EXPUNGED TRANSFER OUTGOING VIRTUAL";
/// `read::local_blobs` adds the blobs of packs to the live ones.
const WITH_PACKS: &str = "PACK";
const WITH_NEITHER: &str = "COUNTERS PROFILE MAILBOX HOT EXPUNGE_LOG EXPIRY REQUEST ADDRESS ARRIVAL OUTCOME RECEIPT HEADER SLOT \
    GRANTS SHARING SHARER ACCESS_KEY SOURCE_REFS BACK_REFS SCRIPTS TRACKING TRACKING_EXPIRY OUTGOING_DUE ALIASES IMAPSIEVE_EVENT \
    IMPORTED UIDLS IMPORT_ORIGIN DELETED LOGIN_RULES APP_PASSWORDS BODY_KEYS PACK_COUNTERS LAST_LOGIN FORWARDING \
    OUTGOING_LOCAL_DUE WEBHOOK_QUEUE WEBHOOK_EVENT DOMAIN MEMBER ALIAS_LINK REMOVED_LINK \
    EMAIL_CHANGES EMAIL_INDEX INDEXED_EMAILS INDEXED_MAILBOXES THREAD_LINKS HISTORY_RINGS HISTORY_ITEM TALLIES REMOVAL \
    SUBMISSION SUBMISSION_LOG ADDRESS_INDEX ADDRESS_NODE SURVEY ACCOUNT_MEMBERS";

/// Empty rows that record the kinds that are scanned.
#[derive(Default)]
struct Scanned(RefCell<BTreeSet<u8>>);

impl ReadRows for Scanned {
    fn get(&self, _: &[u8]) -> Result<Option<Bytes>, RowsError> {
        Ok(None)
    }

    fn scan(
        &self,
        start: &[u8],
        _: &[u8],
        _: &mut dyn FnMut(&[u8], &Bytes) -> bool,
    ) -> Result<(), RowsError> {
        self.0.borrow_mut().insert(start[0]);
        Ok(())
    }
}

#[test]
fn every_row_kind_is_classified_for_encryption_and_the_sweep() {
    let scanned = Scanned::default();
    read::live_blobs(&scanned, &mut |_| {}).expect("empty rows");
    for (kind, number) in ROW_KINDS {
        let is_in = |kinds: &str| kinds.split(' ').any(|listed| listed == *kind);
        assert!(
            [WITH_TEXT, WITH_BLOBS, WITH_PACKS, WITH_NEITHER].into_iter().any(is_in),
            "list whether {kind} rows have a user's text in their keys, or reference blobs"
        );
        assert_eq!(text_in_key(&[*number]).is_some(), is_in(WITH_TEXT), "{kind}");
        assert_eq!(scanned.0.borrow().contains(number), is_in(WITH_BLOBS), "{kind}");
    }
}

/// What someone with the password can set up to get or send mail later. `read::inventory` lists it, and securing the account ends it.
const IN_INVENTORY: &str = "APP_PASSWORDS FORWARDING SCRIPTS ANNOTATION IMAPSIEVE_EVENT GRANTS SHARING ACCESS_KEY OUTGOING OUTGOING_DUE \
    OUTGOING_LOCAL_DUE";
/// Mail, bookkeeping, inactive scripts, and what only administrators set.
const NOT_IN_INVENTORY: &str = "COUNTERS PROFILE NAME MAILBOX HOT FIXED EXPUNGE_LOG EXPUNGED EXPIRY REQUEST ADDRESS ARRIVAL TRANSFER \
    OUTCOME RECEIPT HEADER SLOT SHARER VIRTUAL SOURCE_REFS BACK_REFS SCRIPT TRACKING TRACKING_EXPIRY ALIASES IMPORTED UIDLS IMPORT_ORIGIN \
    THREAD_LINKS DELETED EMAIL_INDEX INDEXED_EMAILS INDEXED_MAILBOXES EMAIL_CHANGES LOGIN_RULES BODY_KEYS PACK_COUNTERS PACK LAST_LOGIN \
    WEBHOOK_QUEUE WEBHOOK_EVENT DOMAIN MEMBER ALIAS_LINK REMOVED_LINK HISTORY_RINGS HISTORY_ITEM TALLIES REMOVAL \
    SUBMISSION SUBMISSION_LOG ADDRESS_INDEX ADDRESS_NODE SURVEY ACCOUNT_MEMBERS";

#[test]
fn every_row_kind_is_classified_for_the_inventory_and_backups() {
    for (kind, number) in ROW_KINDS {
        let is_in = |kinds: &str| kinds.split(' ').any(|listed| listed == *kind);
        assert!(
            is_in(IN_INVENTORY) != is_in(NOT_IN_INVENTORY),
            "list whether {kind} rows can pass mail on after a change of password"
        );
        assert_eq!(
            mailstore_engine::rows::is_of_history(&[*number]),
            is_in("HISTORY_RINGS HISTORY_ITEM TALLIES"),
            "{kind}"
        );
    }
}
