//! Access keys and URLAUTH targets.

use super::*;
use mailstore::ids::UidValidity;
use mailstore::urlauth::{AccessKey, AccessKeyChange, UrlAuth, UrlAuthAudience};

fn key(byte: u8) -> AccessKey {
    AccessKey([byte; 32])
}

impl Fixture {
    fn change_key(&mut self, change: AccessKeyChange) -> Result<Reply, Rejection> {
        self.mailbox_command(MailboxCommand::ChangeAccessKey(change))
    }

    fn provide(&mut self, mailbox: &str, byte: u8) -> Result<Reply, Rejection> {
        let (mailbox, key) = (name(mailbox), key(byte));
        self.change_key(AccessKeyChange::Ensure { mailbox, key })
    }

    fn key_of(&self, mailbox: &str) -> Option<AccessKey> {
        read::access_key_of(&self.rows, &name(mailbox)).expect("intact rows")
    }

    fn target(&self, mailbox: &str, uid: u32, uid_validity: Option<UidValidity>) -> Option<Uid> {
        let link = UrlAuth {
            text: String::new(),
            mailbox: name(mailbox),
            uid_validity,
            uid: Uid::new(uid).expect("nonzero"),
            expires: None,
            audience: UrlAuthAudience::AnyAuthenticated,
        };
        let target = read::urlauth_target(&self.rows, &link).expect("intact rows");
        target.map(|(id, record)| {
            assert_eq!(id, self.id(mailbox));
            record.uid
        })
    }
}

/// RFC 4467 §7: GENURLAUTH creates a key if there is none; RESETKEY replaces one or removes all.
#[test]
fn key_is_created_once_and_replaced_on_request() {
    let mut fixture = Fixture::new();
    assert_eq!(fixture.key_of("INBOX"), None);
    assert_eq!(fixture.provide("INBOX", 1), Ok(Reply::Done));
    assert_eq!(fixture.provide("INBOX", 2), Ok(Reply::Done));
    assert_eq!(fixture.provide("Sent", 3), Ok(Reply::Done));
    assert_eq!(fixture.key_of("INBOX"), Some(key(1)));
    let replaced = fixture.change_key(AccessKeyChange::Replace { mailbox: name("INBOX"), key: key(4) });
    assert_eq!(replaced, Ok(Reply::Done));
    assert_eq!(fixture.key_of("INBOX"), Some(key(4)));
    assert_eq!(fixture.key_of("Sent"), Some(key(3)));
    assert_eq!(fixture.change_key(AccessKeyChange::RemoveAll), Ok(Reply::Done));
    assert_eq!([fixture.key_of("INBOX"), fixture.key_of("Sent")], [None, None]);
}

#[test]
fn zero_key_or_missing_mailbox_is_rejected() {
    let mut fixture = Fixture::new();
    assert_eq!(fixture.provide("INBOX", 0), Err(Rejection::Secret));
    assert_eq!(fixture.provide("missing", 1), Err(Rejection::NoSuchMailbox));
    assert_eq!([fixture.key_of("INBOX"), fixture.key_of("missing")], [None, None]);
}

/// A later mailbox with the same name must not revalidate old tokens.
#[test]
fn key_follows_its_mailbox() {
    let mut fixture = Fixture::new();
    fixture.create("a").expect("a new name");
    fixture.provide("a", 1).expect("accepted");
    fixture.provide("INBOX", 2).expect("accepted");
    fixture.rename("a", "b").expect("renamed");
    fixture.rename("INBOX", "old").expect("renamed");
    assert_eq!([fixture.key_of("a"), fixture.key_of("b")], [None, Some(key(1))]);
    assert_eq!([fixture.key_of("INBOX"), fixture.key_of("old")], [None, Some(key(2))]);
    fixture.delete("b").expect("deleted");
    fixture.create("b").expect("a free name");
    assert_eq!(fixture.key_of("b"), None);
}

/// The UIDs of lost messages are reassigned, and old URLs must not resolve to the new messages.
#[test]
fn recovery_removes_all_keys() {
    let keep_caches = AccountCommand::Numbering(mailstore::numbering::NumberingCommand::KeepCaches);
    for command in [AccountCommand::RenewUidValidity, keep_caches] {
        let mut fixture = Fixture::new();
        fixture.provide("INBOX", 1).expect("accepted");
        fixture.provide("Sent", 2).expect("accepted");
        assert_eq!(fixture.run(Command::Account(command)), Ok(Reply::Done));
        assert_eq!([fixture.key_of("INBOX"), fixture.key_of("Sent")], [None, None]);
    }
}

#[test]
fn urls_resolve_only_to_existing_messages() {
    let mut fixture = Fixture::new();
    fixture.fill("INBOX", 2);
    let validity = fixture.find("INBOX").expect("INBOX").uid_validity;
    assert_eq!(fixture.target("INBOX", 2, None), Uid::new(2));
    assert_eq!(fixture.target("INBOX", 2, Some(validity)), Uid::new(2));
    assert_eq!(fixture.target("INBOX", 2, UidValidity::new(validity.get() + 1)), None);
    assert_eq!(fixture.target("INBOX", 3, None), None);
    assert_eq!(fixture.target("missing", 2, None), None);
    fixture.store("INBOX", &[2], FlagOperation::Add, flags(&[SystemFlag::Deleted], &[]));
    fixture.expunge("INBOX");
    assert_eq!(fixture.target("INBOX", 2, None), None);
    assert_eq!(fixture.target("INBOX", 1, None), Uid::new(1));
    let suspended = fixture.run(Command::Account(AccountCommand::SetSuspended(true)));
    assert_eq!(suspended, Ok(Reply::Done));
    assert_eq!(fixture.target("INBOX", 1, None), None);
}
