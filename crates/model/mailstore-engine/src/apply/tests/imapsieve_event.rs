//! IMAPSIEVE events (RFC 6785).

use bytes::Bytes;

use super::*;
use mailstore::annotation::{Annotate, AnnotationChange, EntryName};
use mailstore::imapsieve_event::{
    IMAPSIEVE_SCRIPT_ENTRY, ImapSieveCause, ImapSieveCommand, ImapSieveContext, ImapSieveEvent,
    ImapSieveEventNumber, MessageDisposition, ScriptDecision,
};
use mailstore::limits::IMAPSIEVE_EVENTS_MAX;

const OTHER_USER: AccountId = AccountId([8; 16]);

impl Fixture {
    /// Sets the IMAPSIEVE script of a mailbox or of the server.
    fn update_script_flag(&mut self, mailbox: Option<&str>, script: Option<&str>) {
        let annotate = Command::Mailbox(MailboxCommand::Annotate(Annotate {
            mailbox: mailbox.map(name),
            user: ID,
            changes: vec![AnnotationChange {
                entry: EntryName::parse(IMAPSIEVE_SCRIPT_ENTRY).expect("an entry"),
                value: script.map(|script| Bytes::copy_from_slice(script.as_bytes())),
            }],
            special_use: None,
            search: None,
        }));
        assert_eq!(self.trigger(ImapSieveContext::default(), annotate), Ok(Reply::Done));
    }

    fn trigger(&mut self, context: ImapSieveContext, command: Command) -> Result<Reply, Rejection> {
        self.run(Command::ImapSieveEvent(ImapSieveCommand::Trigger(context, Box::new(command))))
    }

    fn next_imapsieve_event(&self) -> Option<ImapSieveEvent> {
        let next = read::next_imapsieve_event(&self.rows).expect("intact rows");
        let has_some = read::has_imapsieve_events(&self.rows).expect("intact rows");
        assert_eq!(next.is_some(), has_some);
        next
    }

    /// Returns the next event and settles it without any action.
    fn settle_event(&mut self) -> Option<(ImapSieveCause, UidSet)> {
        let imapsieve_event = self.next_imapsieve_event()?;
        let settle =
            ImapSieveCommand::Settle { number: imapsieve_event.number, uids: imapsieve_event.uids.clone() };
        assert_eq!(self.run(Command::ImapSieveEvent(settle)), Ok(Reply::Done));
        Some((imapsieve_event.cause, imapsieve_event.uids))
    }

    fn review(
        &mut self,
        imapsieve_event: Option<ImapSieveEventNumber>,
        disposition: MessageDisposition,
    ) -> Result<Reply, Rejection> {
        let copy =
            DeliveredCopy { mailbox: name("Sent"), message: message(1, flags(&[], &[])), create: false };
        let review = ScriptDecision {
            imapsieve_event,
            mailbox: self.id("INBOX"),
            uid: Uid::MIN,
            disposition,
            delivery: NewDelivery { copies: vec![copy], ..NewDelivery::default() },
            context: ImapSieveContext::default(),
        };
        self.run(Command::ImapSieveEvent(ImapSieveCommand::ScriptDecision(Box::new(review))))
    }

    fn flags_of_first(&self) -> FlagBits {
        let states = read::states(&self.rows, self.id("INBOX"), &uids(&[1])).expect("intact rows");
        states[0].flags
    }
}

fn flagged() -> FlagBits {
    FlagBits::system(SystemFlag::Flagged)
}

/// RFC 6785 §2.3.1: an empty annotation on the mailbox overrides the server's.
#[test]
fn changes_queue_events_where_annotation_names_script() {
    let mut fixture = Fixture::new();
    fixture.fill("INBOX", 1);
    assert_eq!(fixture.settle_event(), None);
    fixture.update_script_flag(Some("INBOX"), Some("events"));
    fixture.fill("INBOX", 2);
    fixture.fill("Sent", 1);
    assert_eq!(fixture.settle_event(), Some((ImapSieveCause::Append, uids(&[2, 3]))));
    assert_eq!(fixture.settle_event(), None);
    fixture.update_script_flag(None, Some("events"));
    fixture.fill("Sent", 1);
    assert_eq!(fixture.settle_event(), Some((ImapSieveCause::Append, uids(&[2]))));
    fixture.update_script_flag(Some("Sent"), Some(""));
    fixture.fill("Sent", 1);
    fixture.update_script_flag(None, None);
    fixture.update_script_flag(Some("INBOX"), None);
    fixture.fill("INBOX", 1);
    assert_eq!(fixture.settle_event(), None);
}

#[test]
fn flag_event_has_only_changed_flags() {
    let mut fixture = Fixture::new();
    fixture.fill("INBOX", 3);
    fixture.update_script_flag(Some("INBOX"), Some("events"));
    let seen = flags(&[SystemFlag::Seen], &[]);
    fixture.store("INBOX", &[1], FlagOperation::Add, seen.clone());
    assert_eq!(fixture.settle_event(), Some((ImapSieveCause::Flags(seen.system), uids(&[1]))));
    let both = flags(&[SystemFlag::Seen, SystemFlag::Flagged], &[]);
    fixture.store("INBOX", &[1, 2, 3], FlagOperation::Replace, both.clone());
    assert_eq!(fixture.settle_event(), Some((ImapSieveCause::Flags(flagged()), uids(&[1]))));
    assert_eq!(fixture.settle_event(), Some((ImapSieveCause::Flags(both.system), uids(&[2, 3]))));
    fixture.store("INBOX", &[1, 2, 3], FlagOperation::Replace, both);
    assert_eq!(fixture.settle_event(), None);
}

#[test]
fn copy_and_move_queue_events_in_target() {
    let mut fixture = Fixture::new();
    fixture.fill("INBOX", 2);
    fixture.update_script_flag(Some("Sent"), Some("events"));
    fixture.copy("INBOX", &[1], "Sent").expect("copied");
    fixture.r#move("INBOX", &[2], "Sent");
    assert_eq!(fixture.settle_event(), Some((ImapSieveCause::Copy, uids(&[1]))));
    assert_eq!(fixture.settle_event(), Some((ImapSieveCause::Copy, uids(&[2]))));
}

#[test]
fn site_script_event_records_acting_user() {
    let mut fixture = Fixture::new();
    let append = Command::Message(MessageCommand::Append {
        mailbox: name("INBOX"),
        messages: vec![message(1, flags(&[], &[]))],
        create: false,
    });
    let context = ImapSieveContext { user: Some(OTHER_USER), has_site_script: true };
    let appended = fixture.trigger(context, append);
    assert!(matches!(appended, Ok(Reply::Appended(_))));
    assert_eq!(fixture.next_imapsieve_event().expect("an event").user, Some(OTHER_USER));
}

/// If two leaders decide on the same message, only one decision applies.
#[test]
fn decision_is_applied_once() {
    let mut fixture = Fixture::new();
    fixture.update_script_flag(Some("INBOX"), Some("events"));
    fixture.fill("INBOX", 2);
    let imapsieve_event = fixture.next_imapsieve_event().expect("an event");
    for _ in 0..2 {
        assert_eq!(
            fixture.review(Some(imapsieve_event.number), MessageDisposition::Deleted),
            Ok(Reply::Done)
        );
    }
    assert_eq!(fixture.find("Sent").expect("a mailbox").messages, 1);
    assert!(fixture.flags_of_first().has(SystemFlag::Deleted));
    // Neither `\Deleted` (§2.2.4) nor the copy triggers an event.
    assert_eq!(fixture.settle_event(), Some((ImapSieveCause::Append, uids(&[2]))));
    assert_eq!(fixture.settle_event(), None);
}

/// RFC 6785 §2.2.3.
#[test]
fn script_flag_changes_trigger_event_unless_caused_by_flag_event() {
    let mut fixture = Fixture::new();
    fixture.update_script_flag(Some("INBOX"), Some("events"));
    fixture.fill("INBOX", 1);
    let first = fixture.next_imapsieve_event().expect("an event").number;
    let modseq = fixture.find("INBOX").expect("a mailbox").highest_modseq;
    let disposition = |modseq| MessageDisposition::Flagged(flags(&[SystemFlag::Flagged], &[]), modseq);
    assert_eq!(fixture.review(Some(first), disposition(modseq)), Ok(Reply::Done));
    let second = fixture.next_imapsieve_event().expect("an event");
    assert_eq!(second.cause, ImapSieveCause::Flags(flagged()));
    let modseq = fixture.find("INBOX").expect("a mailbox").highest_modseq;
    let none = MessageDisposition::Flagged(flags(&[], &[]), modseq);
    assert_eq!(fixture.review(Some(second.number), none), Ok(Reply::Done));
    assert_eq!(fixture.flags_of_first(), FlagBits::EMPTY);
    assert_eq!(fixture.next_imapsieve_event(), None);
}

#[test]
fn decision_on_stale_flags_is_rejected() {
    let mut fixture = Fixture::new();
    fixture.fill("INBOX", 1);
    let modseq = fixture.find("INBOX").expect("a mailbox").highest_modseq;
    fixture.store("INBOX", &[1], FlagOperation::Add, flags(&[SystemFlag::Seen], &[]));
    let disposition = MessageDisposition::Flagged(flags(&[SystemFlag::Flagged], &[]), modseq);
    assert_eq!(fixture.review(None, disposition), Err(Rejection::DecisionConflict));
    assert_eq!(fixture.find("Sent").expect("a mailbox").messages, 0);
    assert_eq!(fixture.flags_of_first(), FlagBits::system(SystemFlag::Seen));
}

#[test]
fn event_queue_is_bounded() {
    let mut fixture = Fixture::new();
    fixture.fill("INBOX", 1);
    fixture.update_script_flag(Some("INBOX"), Some("events"));
    let operations = [FlagOperation::Add, FlagOperation::Remove];
    for operation in operations.into_iter().cycle().take(IMAPSIEVE_EVENTS_MAX as usize) {
        fixture.store("INBOX", &[1], operation, flags(&[SystemFlag::Seen], &[]));
    }
    let one_more =
        fixture.store_since(("INBOX", None), &[1], FlagOperation::Add, flags(&[SystemFlag::Seen], &[]));
    assert_eq!(one_more, Err(Rejection::ImapSieveQueueFull));
}
