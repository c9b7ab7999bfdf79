//! Imports that record where each message came from.

use super::*;
use mailstore::import::tracked::{ImportOrigin, ImportStatus, ImportStep, SourceId, TrackedImport};
use mailstore::numbering::NumberingCommand;
use mailstore::undelete::SelfServicePolicy;

fn origin(source: u8, mailbox: &str) -> ImportOrigin {
    ImportOrigin {
        source: SourceId([source; 16]),
        mailbox: name(mailbox),
        uid_validity: UidValidity::new(VALIDITY).expect("nonzero"),
    }
}

impl Fixture {
    fn step(
        &mut self,
        origin: &ImportOrigin,
        step: ImportStep<ImportedMessage>,
    ) -> Result<ImportReply, Rejection> {
        self.import(ImportCommand::Tracked(TrackedImport {
            undelete: Some(SelfServicePolicy::default()),
            ..TrackedImport::new(origin.clone(), step)
        }))
    }

    /// Runs a complete import of these messages and returns the reply to the step that adds them.
    fn run_import(&mut self, origin: &ImportOrigin, numbers: &[u32]) -> ImportReply {
        let next = numbers.iter().max().map_or(1, |last| last + 1);
        let open = ImportStep::Open(source_mailbox(origin.mailbox.as_str(), next));
        let mailbox = self.step(origin, open).expect("opened").mailbox;
        let messages = numbers.iter().map(|number| numbered(*number)).collect();
        let added = self.step(origin, ImportStep::Messages { mailbox, messages });
        let finish = ImportStep::Finish { mailbox, uid_next: Uid::new(next), highest_modseq: ModSeq::ZERO };
        self.step(origin, finish).expect("finished");
        added.expect("added")
    }

    fn removal(&self, origin: &ImportOrigin, gone: &[u32]) -> ImportStep<ImportedMessage> {
        ImportStep::Changes { mailbox: self.id(origin.mailbox.as_str()), flags: Vec::new(), gone: uids(gone) }
    }

    fn import_status(&self, mailbox: Option<MailboxId>) -> ImportStatus {
        let status = read::import_status(&self.rows, mailbox).expect("intact rows");
        status.expect("a status")
    }

    fn undeletable(&self) -> u32 {
        let deleted = read::mailbox(&self.rows, &MailboxRef::Id(MailboxId::DELETED));
        deleted.expect("intact rows").map_or(0, |mailbox| mailbox.messages)
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    /// RFC 9051 §2.3.1.1.
    #[test]
    fn no_uid_is_assigned_below_uidnext(
        runs in vec((1_u8..3, btree_set(prop_oneof![1_u32..12, 1_030_u32..1_045], 0..6), any::<bool>()), 1..8),
    ) {
        let mut fixture = Fixture::without_limits();
        let (mut imported, mut delivered) = (BTreeSet::new(), 0);
        for (source, numbers, delivers) in runs {
            let (before, known) = (fixture.mailbox("INBOX"), fixture.uids_in("INBOX"));
            fixture.run_import(&origin(source, "INBOX"), &numbers.iter().copied().collect::<Vec<_>>());
            imported.extend(numbers.iter().map(|number| (source, *number)));
            let now = fixture.uids_in("INBOX");
            prop_assert_eq!(now.len(), imported.len() + delivered);
            prop_assert!(now.starts_with(&known));
            prop_assert!(now[known.len()..].iter().all(|new| Uid::new(*new) >= before.uid_next));
            if delivers {
                fixture.fill("INBOX", 1);
                delivered += 1;
            }
        }
    }
}

#[test]
fn late_message_gets_uid_above_delivered_mail() {
    let (mut fixture, old) = (Fixture::new(), origin(1, "INBOX"));
    assert!(fixture.run_import(&old, &[1, 2, 3]).preserves_uids);
    fixture.fill("INBOX", 1);
    let reply = fixture.run_import(&old, &[1, 2, 3, 4]);
    assert_eq!((reply.preserves_uids, reply.uid_validity.get()), (false, VALIDITY));
    assert_eq!(fixture.uids_in("INBOX"), [1, 2, 3, 1029, 1030]);
    // The source now uses a UID that identifies another message here.
    assert!(fixture.run_import(&old, &[1029]).uid_validity.get() > VALIDITY);
}

#[test]
fn removal_affects_only_its_origin_and_goes_to_undelete() {
    let mut fixture = Fixture::new();
    let (first, second) = (origin(1, "INBOX"), origin(2, "INBOX"));
    fixture.run_import(&first, &[1, 2, 3]);
    let others = fixture.run_import(&second, &[1, 2]).imported;
    let removed = fixture.step(&second, fixture.removal(&second, &[1, 2, 3]));
    assert_eq!(removed.expect("removed").imported, others);
    assert_eq!((fixture.uids_in("INBOX"), fixture.undeletable()), (vec![1, 2, 3], 2));
    // The source had only hidden it.
    fixture.run_import(&second, &[2]);
    assert_eq!(fixture.mailbox("INBOX").messages, 4);
    assert_eq!(fixture.import_status(None).is_in_use, Some(false));
}

#[test]
fn removal_from_an_account_in_use_or_without_undelete_needs_force() {
    let uses: [fn(&mut Fixture); 4] = [
        |_| {},
        |fixture| drop(fixture.fill("Sent", 1)),
        |fixture| drop(fixture.store("INBOX", &[2], FlagOperation::Add, flags(&[SystemFlag::Draft], &["x"]))),
        |fixture| {
            let (from, to) = (name("Work"), name("Play"));
            fixture.run(Command::Mailbox(MailboxCommand::Rename { from, to })).expect("renamed");
        },
    ];
    for (index, use_account) in uses.into_iter().enumerate() {
        let (mut fixture, old) = (Fixture::new(), origin(1, "INBOX"));
        fixture.run_import(&old, &[1, 2]);
        fixture.run_import(&origin(1, "Work"), &[1]);
        use_account(&mut fixture);
        let is_in_use = index > 0;
        assert_eq!(fixture.import_status(None).is_in_use, Some(is_in_use), "{index}");
        let removal = TrackedImport {
            undelete: is_in_use.then(SelfServicePolicy::default),
            ..TrackedImport::new(old.clone(), fixture.removal(&old, &[1]))
        };
        let refused = fixture.import(ImportCommand::Tracked(removal.clone()));
        assert_eq!(refused, Err(Rejection::AccountState), "{index}");
        let forced = fixture.import(ImportCommand::Tracked(TrackedImport { force: true, ..removal }));
        assert_eq!(forced.expect("forced").imported, uids(&[1]));
        assert_eq!(fixture.import_status(None).is_in_use, Some(is_in_use), "{index}");
    }
}

#[test]
fn retired_mailbox_is_deleted_with_its_last_origin() {
    let mut fixture = Fixture::new();
    let (first, second) = (origin(1, "Work"), origin(2, "Work"));
    let mailbox = fixture.run_import(&first, &[1, 2]).mailbox;
    fixture.run_import(&second, &[1]);
    fixture.step(&first, ImportStep::Retire { mailbox }).expect("retired");
    assert_eq!((fixture.mailbox("Work").messages, fixture.undeletable()), (1, 2));
    fixture.step(&second, ImportStep::Retire { mailbox }).expect("retired");
    assert_eq!((fixture.find("Work"), fixture.undeletable()), (None, 3));
    assert_eq!(fixture.import_status(None).origins, []);
}

#[test]
fn untracked_import_continues_with_its_uids_once_linked() {
    let (mut fixture, old) = (Fixture::new(), origin(1, "INBOX"));
    let mailbox = fixture.import_mailbox(source_mailbox("INBOX", 4)).mailbox;
    fixture.import_messages("INBOX", &[1, 3]);
    let (uid_validity, uids) = fixture.import_status(Some(mailbox)).untracked.remove(0);
    assert_eq!(uid_validity, old.uid_validity);
    fixture.step(&old, ImportStep::Open(source_mailbox("INBOX", 5))).expect("opened");
    fixture.step(&old, ImportStep::Link { mailbox, uids }).expect("linked");
    assert!(fixture.run_import(&old, &[1, 3, 4]).preserves_uids);
    assert_eq!(fixture.uids_in("INBOX"), [1, 3, 4]);
}

/// The salvage has the mailbox's UIDVALIDITY, and UIDs beyond those that the earlier import has reserved.
#[test]
fn salvage_keeps_uid_validity_of_restored_and_migrated_accounts() {
    let restore: fn(&mut Fixture) = |fixture| {
        fixture.import_mailbox(source_mailbox("INBOX", 4));
        fixture.import_messages("INBOX", &[1, 2, 3]);
    };
    let migrate: fn(&mut Fixture) = |fixture| drop(fixture.run_import(&origin(1, "INBOX"), &[1, 2, 3]));
    // The last salvage is in the directory from which the account was imported.
    for (fill, source) in [(restore, 2), (migrate, 2), (migrate, 1)] {
        let mut fixture = Fixture::new();
        fill(&mut fixture);
        fixture.fill("INBOX", 1);
        let lost = fixture.mailbox("INBOX").uid_next.expect("UIDs are left").get();
        let takeover = AccountCommand::Numbering(NumberingCommand::KeepCaches);
        fixture.run(Command::Account(takeover)).expect("applied");
        let before = fixture.mailbox("INBOX");
        let salvaged = fixture.run_import(&origin(source, "INBOX"), &[lost]).imported;
        let after = fixture.mailbox("INBOX");
        assert_eq!((after.uid_validity.get(), after.messages), (VALIDITY, 5));
        assert_eq!(salvaged.first(), before.uid_next);
    }
}

/// Otherwise a client could take one for the other, once the user has renamed the first back.
#[test]
fn salvage_gives_no_second_mailbox_a_kept_uid_validity() {
    let mut fixture = Fixture::new();
    fixture.run_import(&origin(1, "Work"), &[1]);
    let takeover = AccountCommand::Numbering(NumberingCommand::KeepCaches);
    fixture.run(Command::Account(takeover)).expect("applied");
    fixture.rename("Work", "Old").expect("renamed");
    fixture.run_import(&origin(2, "Work"), &[2]);
    assert_eq!(fixture.mailbox("Old").uid_validity.get(), VALIDITY);
    assert!(fixture.mailbox("Work").uid_validity.get() > VALIDITY);
}
