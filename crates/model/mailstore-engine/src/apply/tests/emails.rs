//! Edits of Emails, and guards.

use std::collections::{BTreeMap, BTreeSet};

use mailstore::emails::edit::{EditCommand, Edited, Edits, Located, NewEmail, Operation, Patch};
use mailstore::emails::keywords_of;
use mailstore::imapsieve_event::{ImapSieveCause, ImapSieveCommand};
use mailstore::limits::{SHORT_MESSAGE_BYTES_MAX, WRITING_ALLOWANCE};
use mailstore::policy::Condition;
use mailstore::undelete::SelfServicePolicy;
use mailstore::webhook::{EventKind, EventNumber};

use super::*;

fn email(number: u8) -> EmailId {
    EmailId([number; 12])
}

fn numbered(number: u8, size: u32, flags: NamedFlags) -> NewMessage {
    NewMessage { email_id: email(number), ..message(size, flags) }
}

/// An account with a webhook, the mailboxes A and B, and the Emails 1 to 3 in INBOX.
fn fixture() -> Fixture {
    let mut fixture = Fixture::new();
    for mailbox in ["A", "B"] {
        fixture.create(mailbox).unwrap();
    }
    let messages = (1..=3).map(|number| numbered(number, 10, flags(&[], &[])));
    fixture.append("INBOX", messages.collect()).unwrap();
    fixture.policy = Some(EntryPolicy {
        events: EventKind::ALL.into_iter().collect(),
        has_complete_events: true,
        ..EntryPolicy::default()
    });
    fixture
}

impl Fixture {
    /// Returns a patch from words: `+A` and `-A` for mailboxes, `=` to replace them, `+$k` and `-$k` for keywords.
    fn patch(&self, words: &str) -> Patch {
        let mut patch = Patch::default();
        for word in words.split(' ') {
            match (word.split_at(1), word.contains('$')) {
                (("+", keyword), true) => _ = patch.keywords.added.insert(keyword.to_owned()),
                (("-", keyword), true) => _ = patch.keywords.removed.insert(keyword.to_owned()),
                (("+", mailbox), false) => _ = patch.mailboxes.added.insert(self.id(mailbox)),
                (("-", mailbox), false) => _ = patch.mailboxes.removed.insert(self.id(mailbox)),
                _ => patch.mailboxes.replaces = true,
            }
        }
        patch
    }

    /// Returns a command that knows the messages of this moment.
    fn planned(&self, updates: &[(u8, &str)], destroyed: &[u8]) -> EditCommand {
        let all = UidSet::range(Uid::MIN, Uid::MAX);
        let mailboxes = read::mailboxes(&self.rows).unwrap();
        EditCommand {
            edits: Edits {
                update: updates.iter().map(|(number, words)| (email(*number), self.patch(words))).collect(),
                destroy: destroyed.iter().copied().map(email).collect(),
                ..Edits::default()
            },
            located: Located {
                at: read::account(&self.rows).unwrap().unwrap().modseq,
                copies: mailboxes.iter().map(|mailbox| (mailbox.id, all.clone())).collect(),
            },
            ..EditCommand::default()
        }
    }

    fn creation(&self, message: NewMessage, mailboxes: &[&str]) -> EditCommand {
        let mut command = self.planned(&[], &[]);
        let mailboxes = mailboxes.iter().map(|mailbox| self.id(mailbox)).collect();
        command.edits.create.push(NewEmail { message, mailboxes });
        command
    }

    fn edit(&mut self, command: EditCommand) -> Edited {
        match self.run(Command::Emails(Box::new(command))) {
            Ok(Reply::Edited(edited)) => edited,
            other => panic!("{other:?}"),
        }
    }

    /// Describes the copies of an Email.
    fn copies(&self, number: u8) -> String {
        let mut words = Vec::new();
        for mailbox in read::mailboxes(&self.rows).unwrap().iter().filter(|mailbox| !mailbox.is_virtual) {
            let states = read::changes(&self.rows, &MailboxRef::Id(mailbox.id), ModSeq::ZERO)
                .unwrap()
                .unwrap()
                .changed;
            let listed = read::with_records(&self.rows, mailbox.id, &states, &mut |state, record| {
                if record.email_id == email(number) {
                    words.push(mailbox.name.to_string());
                    words.extend(keywords_of(state.flags, &mailbox.keywords));
                }
            });
            listed.unwrap();
        }
        words.join(" ")
    }

    fn webhook_events(&self) -> Vec<(EventKind, Option<MailboxName>, UidSet)> {
        let events = read::events_after(&self.rows, EventNumber::default(), usize::MAX).unwrap();
        let described = events
            .into_iter()
            .map(|event| (event.kind, event.mailbox.map(|mailbox| mailbox.name), event.uids));
        described.collect()
    }

    fn limit_messages(&mut self, messages: u64) {
        let limits = QuotaLimits { messages: Some(messages), ..QuotaLimits::default() };
        self.run(Command::Account(AccountCommand::SetLimits(limits))).unwrap();
    }
}

fn refusal(
    operation: Operation,
    number: u8,
    rejection: Rejection,
) -> BTreeMap<(Operation, EmailId), Rejection> {
    [((operation, email(number)), rejection)].into()
}

#[test]
fn an_edit_has_the_effects_of_imap_commands() {
    let self_service = SelfServicePolicy::default();
    let mut edited = fixture();
    let command = EditCommand {
        undelete: Some(self_service.clone()),
        ..edited.planned(&[(1, "= +A +B +$seen"), (2, "= +A +B +$seen")], &[3])
    };
    let reply = edited.edit(command);
    assert_eq!((reply.refusals.len(), reply.modseq_steps, reply.relocations.len()), (0, 5, 3));

    let mut by_imap = fixture();
    by_imap.store("INBOX", &[1, 2], FlagOperation::Add, flags(&[SystemFlag::Seen], &[]));
    by_imap.copy("INBOX", &[1, 2], "A").unwrap();
    by_imap.r#move("INBOX", &[1, 2], "B");
    by_imap.store("INBOX", &[3], FlagOperation::Add, flags(&[SystemFlag::Deleted], &[]));
    let expunge = MessageCommand::Expunge { mailbox: by_imap.id("INBOX"), uids: Some(uids(&[3])) };
    by_imap.run(Command::Message(expunge).with_undelete(&self_service)).unwrap();

    assert_eq!(edited.copies(1), "A $seen B $seen");
    assert_eq!(edited.webhook_events().len(), 6);
    // Only the counters, which have the index of the last entry, may differ.
    let rows = |fixture: &Fixture| {
        let rows = fixture.rows.iter().filter(|(key, _)| *key != crate::layout::key::COUNTERS);
        Vec::from_iter(rows.map(|(key, value)| (key.to_vec(), value.clone())))
    };
    assert_eq!((rows(&edited), edited.usage()), (rows(&by_imap), by_imap.usage()));
}

#[test]
fn copies_that_have_changed_since_the_leader_looked_are_edited() {
    let mut fixture = fixture();
    let mut command = fixture.planned(&[(1, "+$seen"), (2, "+$flagged")], &[3]);
    command.located.copies = [(fixture.id("INBOX"), uids(&[1, 2, 3]))].into();
    fixture.copy("INBOX", &[1, 3], "A").unwrap();
    fixture.r#move("INBOX", &[2], "B");
    assert_eq!(fixture.edit(command).refusals, BTreeMap::new());
    assert_eq!([1, 2, 3].map(|number| fixture.copies(number)), ["INBOX $seen A $seen", "B $flagged", ""]);
}

#[test]
fn a_refused_email_is_unchanged_and_the_others_are_edited() {
    let mut fixture = fixture();
    fixture.limit_messages(4);
    let command = fixture.planned(&[(1, "+A +B +$seen"), (2, "= +A"), (3, "+B")], &[]);
    assert_eq!(fixture.edit(command).refusals, refusal(Operation::Update, 1, Rejection::OverQuota));
    assert_eq!([1, 2, 3].map(|number| fixture.copies(number)), ["INBOX", "A", "INBOX B"]);
    let kinds = Vec::from_iter(fixture.webhook_events().into_iter().map(|(kind, ..)| kind));
    assert!(kinds.contains(&EventKind::QuotaExceed) && !kinds.contains(&EventKind::MessageRead), "{kinds:?}");

    let command = fixture.planned(&[(1, "= +B +$seen"), (2, "-A"), (4, "+$seen")], &[5]);
    fixture.delete("B").unwrap();
    let refusals = Vec::from_iter(fixture.edit(command).refusals.into_values());
    let (mailbox, message) = (Rejection::NoSuchMailbox, Rejection::NoSuchMessage);
    assert_eq!(refusals, [mailbox.clone(), mailbox, message.clone(), message]);
    assert_eq!([1, 2].map(|number| fixture.copies(number)), ["INBOX", "A"]);
}

#[test]
fn a_refused_creation_is_reported_to_the_webhook_and_keeps_the_drafts() {
    let mut fixture = fixture();
    fixture.store("INBOX", &[1], FlagOperation::Add, flags(&[SystemFlag::Draft], &[]));
    let mut command = fixture.creation(numbered(4, 6_000, flags(&[], &[])), &["A", "B"]);
    command.edits.destroy = [email(1), email(2)].into();
    let mut expected = refusal(Operation::Create, 4, Rejection::OverQuota);
    expected.extend(refusal(Operation::Destroy, 1, Rejection::NotPermitted));
    assert_eq!(fixture.edit(command).refusals, expected);
    assert_eq!([1, 2, 4].map(|number| fixture.copies(number)), ["INBOX $draft", "", ""]);
    assert_eq!(fixture.webhook_events().last().map(|event| event.0), Some(EventKind::QuotaExceed));
}

#[test]
fn a_refused_creation_keeps_a_draft_that_lacks_the_flag() {
    let mut fixture = fixture();
    let drafts = MailboxCommand::Create { name: name("Drafts"), special_use: SpecialUse::DRAFTS };
    fixture.mailbox_command(drafts).unwrap();
    let draft = numbered(5, 10, flags(&[], &[]));
    fixture.append("Drafts", vec![draft]).unwrap();
    let mut command = fixture.creation(numbered(4, 6_000, flags(&[], &[])), &["A", "B"]);
    command.edits.destroy = [email(5)].into();
    let mut expected = refusal(Operation::Create, 4, Rejection::OverQuota);
    expected.extend(refusal(Operation::Destroy, 5, Rejection::NotPermitted));
    assert_eq!(fixture.edit(command).refusals, expected);
    assert_eq!(fixture.copies(5), "Drafts");
}

#[test]
fn a_retry_gets_the_first_reply_and_creates_no_second_email() {
    let mut fixture = fixture();
    let mut command = fixture.creation(numbered(4, 10, flags(&[], &[])), &["A", "B"]);
    command.edits.update.insert(email(4), fixture.patch("-A +$seen"));
    let mut entry = fixture.entry(Command::Emails(Box::new(command)));
    entry.request = Some(RequestId { session: SessionId([3; 16]), sequence: 1, created: START });
    let first = fixture.apply(&entry);
    assert_eq!(first.events.iter().filter(|event| matches!(event, Event::MailboxChanged { .. })).count(), 2);
    assert_eq!(fixture.apply(&entry).reply, first.reply);
    assert_eq!(fixture.copies(4), "B $seen");
}

#[test]
fn each_step_triggers_the_scripts_of_its_mailbox() {
    let mut fixture = fixture();
    let mut command = fixture.creation(numbered(4, 10, flags(&[], &[])), &["A"]);
    command.edits.update.insert(email(1), fixture.patch("+A +B +$seen"));
    command.unscripted = Some(BTreeSet::from([fixture.id("B")]));
    fixture.edit(command);
    let mut events = Vec::new();
    while let Some(event) = read::next_imapsieve_event(&fixture.rows).unwrap() {
        events.push((event.mailbox, event.cause));
        let settle = ImapSieveCommand::Settle { number: event.number, uids: event.uids };
        fixture.run(Command::ImapSieveEvent(settle)).unwrap();
    }
    let seen = ImapSieveCause::Flags(FlagBits::system(SystemFlag::Seen));
    let expected = [("A", ImapSieveCause::Append), ("INBOX", seen), ("A", ImapSieveCause::Copy)];
    assert_eq!(events, expected.map(|(mailbox, cause)| (fixture.id(mailbox), cause)));
}

#[test]
fn a_full_account_writes_short_messages_within_the_allowance() {
    let mut fixture = fixture();
    fixture.limit_messages(1_000);
    fixture.create("Outbox").unwrap();
    fixture.append("A", vec![message(3_000_000, flags(&[], &[]))]).unwrap();
    let limits = QuotaLimits { storage_bytes: Some(2_000_000), ..QuotaLimits::default() };
    fixture.run(Command::Account(AccountCommand::SetLimits(limits))).unwrap();
    let mut is_stored = |size, system: &[SystemFlag], mailbox| {
        let command = fixture.creation(numbered(4, size, flags(system, &[])), &[mailbox]);
        fixture.edit(command).refusals.is_empty()
    };
    assert!(!is_stored(10, &[], "INBOX"));
    assert!(!is_stored(SHORT_MESSAGE_BYTES_MAX + 1, &[SystemFlag::Draft], "A"));
    assert!(is_stored(SHORT_MESSAGE_BYTES_MAX, &[SystemFlag::Draft], "A"));
    assert!(is_stored(SHORT_MESSAGE_BYTES_MAX, &[], "Outbox"));
    let further = (0..20).filter(|_| is_stored(SHORT_MESSAGE_BYTES_MAX, &[], "Sent")).count() as u64;
    assert_eq!(2 + further, WRITING_ALLOWANCE.storage_bytes / u64::from(SHORT_MESSAGE_BYTES_MAX));
}

#[test]
fn a_guard_fails_only_for_the_changes_that_it_names() {
    let mut fixture = fixture();
    let id = fixture.id("A");
    let conditions = [Condition::Named(name("A"), id), Condition::Childless(name("A")), Condition::Empty(id)];
    let holding = |fixture: &mut Fixture| {
        conditions.clone().map(|condition| {
            let subscribe = MailboxCommand::Subscribe { name: name("A"), subscribed: true };
            let mut entry = fixture.entry(Command::Mailbox(subscribe));
            entry.policy.as_mut().unwrap().guard.conditions = vec![condition];
            fixture.apply(&entry).reply != Err(Rejection::DecisionConflict)
        })
    };
    fixture.fill("B", 1);
    fixture.create("AB").unwrap();
    assert_eq!(holding(&mut fixture), [true, true, true]);
    fixture.fill("A", 1);
    assert_eq!(holding(&mut fixture), [true, true, false]);
    fixture.store("A", &[1], FlagOperation::Add, flags(&[SystemFlag::Deleted], &[]));
    fixture.create("A/child").unwrap();
    assert_eq!(holding(&mut fixture), [true, false, true]);
    fixture.rename("A", "C").unwrap();
    fixture.create("A").unwrap();
    assert_eq!(holding(&mut fixture), [false, true, true]);
}
