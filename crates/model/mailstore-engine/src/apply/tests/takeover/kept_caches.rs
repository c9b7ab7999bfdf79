//! A takeover that keeps UIDVALIDITY.

use mailstore::account::Restoration;
use mailstore::backend::{BackendChange, BackendServer};
use mailstore::import::{ImportCommand, ImportedMailbox};
use mailstore::limits::IMPORT_UIDS_RESERVED;
use mailstore::mailbox::Mailbox;
use mailstore::numbering::LOST_UIDS;
use mailstore::webhook::{EventKind, EventNumber};

use super::*;

fn inbox(fixture: &Fixture) -> Mailbox {
    fixture.find("INBOX").expect("INBOX")
}

fn changed_since(fixture: &Fixture, mailbox: &str, since: ModSeq) -> usize {
    let changes = read::changes(&fixture.rows, &MailboxRef::Name(name(mailbox)), since);
    changes.expect("intact rows").expect("a mailbox").changed.len()
}

/// Imports an empty mailbox with this UIDNEXT.
fn import(uid_next: u32) -> Command {
    Command::Import(ImportCommand::Mailbox(ImportedMailbox {
        name: name("Imported"),
        special_use: SpecialUse::NONE,
        subscribed: true,
        uid_validity: mailstore::UidValidity::new(77),
        uid_next: Uid::new(uid_next),
        highest_modseq: ModSeq::ZERO,
    }))
}

#[test]
fn uids_skip_from_uidnext_or_the_end_of_a_reservation() {
    let mut fixture = Fixture::new();
    fixture.fill("INBOX", 2);
    fixture.run(import(10)).expect("imported");
    let before = inbox(&fixture);
    fixture.time = fixture.time.after(Duration::from_secs(100));
    fixture.number(NumberingCommand::KeepCaches);
    assert_eq!(inbox(&fixture).uid_validity, before.uid_validity);
    let next = |mailbox| fixture.find(mailbox).and_then(|found| found.uid_next);
    let skipped = |from: u32| Uid::new(from + LOST_UIDS + 100);
    assert_eq!(next("INBOX"), skipped(3));
    assert_eq!(next("Sent"), skipped(1));
    assert_eq!(next("Imported"), skipped(11 + IMPORT_UIDS_RESERVED));
    assert!(!fixture.has_mark(AccountMarks::NEEDS_RENUMBERING));
}

#[test]
fn an_account_is_renewed_if_its_losses_are_unknown_or_its_uids_are_too_high() {
    let restoration = |is_complete, partial_at| {
        vec![Command::Account(AccountCommand::SetRestoration(Restoration {
            of: None,
            is_complete,
            partial_at,
        }))]
    };
    let server = BackendServer::parse("old.example.org").expect("a host name");
    let migration = [
        BackendChange::Proxy(server),
        BackendChange::Freeze(Duration::from_secs(60)),
        BackendChange::CutOver,
    ]
    .map(|change| Command::Account(AccountCommand::ChangeBackend(change)));
    let renewal = [NumberingCommand::TakeOver, NumberingCommand::Renumber]
        .map(|command| Command::Account(AccountCommand::Numbering(command)));
    for (commands, is_kept) in [
        (restoration(false, None), false),
        (restoration(true, Some(7)), false),
        (restoration(true, None), true),
        (migration[..1].to_vec(), false),
        (migration[..2].to_vec(), false),
        (migration.to_vec(), true),
        (renewal[..1].to_vec(), false),
        (renewal.to_vec(), true),
        (vec![import((1 << 31) - LOST_UIDS)], false),
        (vec![import((1 << 31) - 2 * LOST_UIDS)], true),
    ] {
        let mut fixture = Fixture::new();
        fixture.fill("INBOX", 1);
        for command in commands.clone() {
            fixture.run(command).expect("applied");
        }
        let before = inbox(&fixture).uid_validity;
        fixture.number(NumberingCommand::KeepCaches);
        assert_eq!(inbox(&fixture).uid_validity == before, is_kept, "{commands:?}");
        assert_eq!(fixture.has_mark(AccountMarks::NEEDS_NEW_MODSEQS), is_kept);
    }
}

#[test]
fn modseqs_rise_once_in_bounded_entries_without_events() {
    let mut fixture = Fixture::new();
    fixture.fill("INBOX", 3);
    fixture.fill("Sent", 2);
    fixture.policy =
        Some(EntryPolicy { events: EventKind::ALL.into_iter().collect(), ..EntryPolicy::default() });
    fixture.number(NumberingCommand::KeepCaches);
    let since = inbox(&fixture).highest_modseq;
    for (raised, is_due) in [([2, 0], true), ([3, 1], true), ([3, 2], false)] {
        fixture.number(NumberingCommand::RaiseModSeqs { messages_max: 2 });
        let changed = ["INBOX", "Sent"].map(|mailbox| changed_since(&fixture, mailbox, since));
        assert_eq!(changed, raised);
        assert_eq!(fixture.has_mark(AccountMarks::NEEDS_NEW_MODSEQS), is_due);
    }
    let done = inbox(&fixture);
    fixture.number(NumberingCommand::RaiseModSeqs { messages_max: 2 });
    assert_eq!(inbox(&fixture), done);
    let events = read::events_after(&fixture.rows, EventNumber::default(), usize::MAX);
    assert_eq!(events.expect("intact rows"), []);
}
