//! The queue of webhook events.

use mailstore::command::Expire;
use mailstore::limits::WEBHOOK_EVENTS_MAX;
use mailstore::webhook::{EventKind, EventNumber, WebhookCommand, WebhookEvent};

use super::*;
use crate::layout::key;

fn with_events(kinds: &[EventKind]) -> Fixture {
    let policy = EntryPolicy { events: kinds.iter().copied().collect(), ..EntryPolicy::default() };
    Fixture { policy: Some(policy), ..Fixture::new() }
}

fn queued(fixture: &Fixture) -> Vec<WebhookEvent> {
    read::events_after(&fixture.rows, EventNumber::default(), usize::MAX).unwrap()
}

fn settle(fixture: &mut Fixture, command: WebhookCommand) {
    fixture.run(Command::Account(AccountCommand::Webhook(command))).unwrap();
}

/// Describes the queued events, and acknowledges them.
fn take(fixture: &mut Fixture) -> Vec<String> {
    let events = queued(fixture);
    assert!(events.is_sorted_by(|one, next| one.number < next.number));
    settle(fixture, WebhookCommand::Acknowledge(read::event_queue(&fixture.rows).unwrap().newest));
    assert_eq!(read::has_events(&fixture.rows), Ok(false));
    let describe = |event: WebhookEvent| {
        let mut words = vec![event.kind.as_str().to_owned()];
        words.extend(
            event
                .old_name
                .iter()
                .chain(event.mailbox.as_ref().map(|mailbox| &mailbox.name))
                .map(ToString::to_string),
        );
        words.extend(event.uids.iter().map(|uid| uid.get().to_string()));
        words.extend(event.flags.system.system_flags().map(|flag| format!("{flag:?}")));
        words.extend(event.flags.keywords.iter().map(ToString::to_string));
        words.join(" ")
    };
    events.into_iter().map(describe).collect()
}

fn deliver(fixture: &mut Fixture) -> Result<Reply, Rejection> {
    let copies = vec![DeliveredCopy {
        mailbox: name("INBOX"),
        message: message(10, NamedFlags::default()),
        create: false,
    }];
    fixture.run(Command::Message(MessageCommand::Deliver(NewDelivery { copies, ..NewDelivery::default() })))
}

#[test]
fn each_change_queues_its_event() {
    let fixture = &mut with_events(&EventKind::ALL);
    deliver(fixture).unwrap();
    fixture.fill("INBOX", 2);
    fixture.create("Work/2027").unwrap();
    assert_eq!(
        take(fixture),
        ["MessageNew INBOX 1", "MessageAppend INBOX 2 3", "MailboxCreate Work", "MailboxCreate Work/2027"]
    );

    fixture.store(
        "INBOX",
        &[1],
        FlagOperation::Add,
        flags(&[SystemFlag::Seen, SystemFlag::Flagged], &["Urgent"]),
    );
    fixture.store(
        "INBOX",
        &[1, 2],
        FlagOperation::Replace,
        flags(&[SystemFlag::Seen, SystemFlag::Deleted], &[]),
    );
    assert_eq!(
        take(fixture),
        [
            "MessageRead INBOX 1 Seen",
            "FlagsSet INBOX 1 Flagged Urgent",
            "MessageRead INBOX 2 Seen",
            "MessageTrash INBOX 1 2 Deleted",
            "FlagsClear INBOX 1 Flagged Urgent"
        ]
    );

    fixture.expunge("INBOX");
    fixture.r#move("INBOX", &[3], "Work");
    let expire = Expire { mailbox: fixture.id("Work"), saved_before: Timestamp(u64::MAX) };
    fixture.run(Command::Message(MessageCommand::Expire(expire))).unwrap();
    assert_eq!(
        take(fixture),
        [
            "MessageExpunge INBOX 1 2",
            "MessageAppend Work 1",
            "MessageExpunge INBOX 3",
            "MessageExpire Work 1"
        ]
    );

    fixture.rename("Work/2027", "Old").unwrap();
    fixture.delete("Old").unwrap();
    assert_eq!(take(fixture), ["MailboxRename Work/2027 Old", "MailboxDelete Old"]);
}

#[test]
fn refused_repeated_and_ineffective_commands_queue_nothing() {
    let fixture = &mut with_events(&EventKind::ALL);
    let limit = |messages| {
        Command::Account(AccountCommand::SetLimits(QuotaLimits { messages, ..QuotaLimits::default() }))
    };
    fixture.run(limit(Some(1))).unwrap();
    deliver(fixture).unwrap();
    assert_eq!(deliver(fixture), Err(Rejection::OverQuota));
    fixture.store("INBOX", &[1], FlagOperation::Remove, flags(&[SystemFlag::Seen], &[]));
    fixture.run(limit(None)).unwrap();
    assert_eq!(take(fixture), ["MessageNew INBOX 1", "QuotaExceed", "QuotaWithin"]);

    let mut entry = fixture.entry(Command::Mailbox(MailboxCommand::Create {
        name: name("Once"),
        special_use: SpecialUse::NONE,
    }));
    entry.request = Some(RequestId { session: SessionId([1; 16]), sequence: 1, created: START });
    assert_eq!(fixture.apply(&entry).reply, fixture.apply(&entry).reply);
    assert_eq!(take(fixture), ["MailboxCreate Once"]);
}

#[test]
fn other_rows_do_not_depend_on_events_and_there_are_none_by_default() {
    let rows_after = |kinds: &[EventKind]| {
        let mut fixture = with_events(kinds);
        deliver(&mut fixture).unwrap();
        fixture.create("Work").unwrap();
        fixture.r#move("INBOX", &[1], "Work");
        Vec::from_iter(fixture.rows.iter().map(|(key, value)| (key.to_vec(), value.clone())))
    };
    let mut with = rows_after(&[EventKind::MessageNew]);
    let own: Vec<_> = with.extract_if(.., |(key, _)| key.as_slice() >= key::WEBHOOK_QUEUE).collect();
    assert_eq!((own.len(), with), (2, rows_after(&[])));
}

#[test]
fn full_or_old_queue_drops_its_oldest_events_and_remembers_that() {
    let fixture = &mut with_events(&[EventKind::MessageNew]);
    fixture.run(Command::Account(AccountCommand::SetLimits(QuotaLimits::default()))).unwrap();
    for _ in 0..WEBHOOK_EVENTS_MAX + 3 {
        deliver(fixture).unwrap();
    }
    let (queue, events) = (read::event_queue(&fixture.rows).unwrap(), queued(fixture));
    let lost = queue.lost.unwrap();
    assert_eq!((queue.waiting, lost.count, &events[0].uids), (WEBHOOK_EVENTS_MAX, 3, &uids(&[4])));
    assert!(lost.through < events[0].number);

    settle(fixture, WebhookCommand::Acknowledge(events[0].number));
    settle(fixture, WebhookCommand::Expire(Timestamp(u64::MAX)));
    let queue = read::event_queue(&fixture.rows).unwrap();
    assert_eq!(
        (queue.waiting, queue.bytes, queue.lost.unwrap().count),
        (0, 0, u64::from(WEBHOOK_EVENTS_MAX) - 1)
    );

    deliver(fixture).unwrap();
    fixture.run(Command::Account(AccountCommand::Remove { purge_after: START })).unwrap();
    assert_eq!(fixture.run(Command::Account(AccountCommand::Purge)), Err(Rejection::AccountState));
    // A dead receiver does not keep the account for longer than its events.
    settle(fixture, WebhookCommand::Expire(Timestamp(u64::MAX)));
    assert_eq!(fixture.run(Command::Account(AccountCommand::Purge)), Ok(Reply::Done));
}

/// Returns an account of feature level 12, whose receiver is told everything.
fn with_complete_events() -> Fixture {
    let mut fixture = Fixture::new();
    set_receiver(&mut fixture, true);
    fixture
}

fn set_receiver(fixture: &mut Fixture, has_receiver: bool) {
    fixture.policy = Some(EntryPolicy {
        events: EventKind::ALL.into_iter().filter(|_| has_receiver).collect(),
        has_complete_events: true,
        ..EntryPolicy::default()
    });
}

fn unreported(fixture: &Fixture) -> u64 {
    let queue = read::event_queue(&fixture.rows).unwrap();
    queue.unreported.map_or(0, |changes| changes.count)
}

fn set_limits(fixture: &mut Fixture, storage_bytes: Option<u64>) {
    let limits = QuotaLimits { storage_bytes, ..QuotaLimits::default() };
    fixture.run(Command::Account(AccountCommand::SetLimits(limits))).unwrap();
}

#[test]
fn scattered_messages_are_split_among_events() {
    let fixture = &mut with_complete_events();
    set_limits(fixture, None);
    for _ in 0..2_400 {
        deliver(fixture).unwrap();
    }
    take(fixture);
    let odd: Vec<u32> = (1..2_400).step_by(2).collect();
    fixture.store("INBOX", &odd, FlagOperation::Add, flags(&[SystemFlag::Seen], &[]));
    let events = queued(fixture);
    assert_eq!(Vec::from_iter(events.iter().map(|event| event.uids.len())), [500, 500, 200]);
    assert_eq!(Vec::from_iter(events.iter().flat_map(|event| event.uids.iter()).map(|uid| uid.get())), odd);
}

#[test]
fn refusal_is_reported_once_until_the_usage_changes_or_a_limit_is_raised() {
    let fixture = &mut with_complete_events();
    set_limits(fixture, Some(10_000));
    let append = |fixture: &mut Fixture| {
        fixture.run(Command::Message(MessageCommand::Append {
            mailbox: name("INBOX"),
            messages: vec![message(20_000, NamedFlags::default())],
            create: false,
        }))
    };
    assert_eq!(append(fixture), Err(Rejection::OverQuota));
    assert_eq!(append(fixture), Err(Rejection::OverQuota));
    settle(fixture, WebhookCommand::ReportRefusal);
    set_limits(fixture, Some(9_000));
    assert_eq!(take(fixture), ["QuotaExceed"]);
    deliver(fixture).unwrap();
    settle(fixture, WebhookCommand::ReportRefusal);
    set_limits(fixture, Some(15_000));
    assert_eq!(take(fixture), ["MessageNew INBOX 1", "QuotaWithin", "QuotaExceed", "QuotaWithin"]);

    settle(fixture, WebhookCommand::ReportRefusal);
    set_receiver(fixture, false);
    set_limits(fixture, Some(16_000));
    assert_eq!(unreported(fixture), 1);
    set_receiver(fixture, true);
    assert_eq!(append(fixture), Err(Rejection::OverQuota));
    assert_eq!(take(fixture), ["QuotaExceed", "QuotaExceed"]);
}

#[test]
fn refusal_is_reported_again_only_if_its_event_was_dropped() {
    let fixture = &mut with_complete_events();
    set_limits(fixture, Some(10_000));
    settle(fixture, WebhookCommand::ReportRefusal);
    settle(fixture, WebhookCommand::Expire(Timestamp(u64::MAX)));
    settle(fixture, WebhookCommand::ReportRefusal);
    assert_eq!(take(fixture), ["QuotaExceed"]);
    settle(fixture, WebhookCommand::ReportRefusal);
    assert_eq!(queued(fixture), []);

    for bytes in [11_000, 12_000] {
        fixture.time.0 += 1_000;
        set_limits(fixture, Some(bytes));
        settle(fixture, WebhookCommand::ReportRefusal);
    }
    settle(fixture, WebhookCommand::Expire(queued(fixture)[2].time));
    settle(fixture, WebhookCommand::ReportRefusal);
    assert_eq!(take(fixture), ["QuotaWithin", "QuotaExceed"]);
}

#[test]
fn refusal_by_the_implied_message_limit_is_reported() {
    let fixture = &mut with_complete_events();
    set_limits(fixture, Some(1_000_000));
    fixture.policy.as_mut().unwrap().origin = Some(mailstore::policy::Origin::User);
    let append = Command::Message(MessageCommand::Append {
        mailbox: name("INBOX"),
        messages: vec![message(1, NamedFlags::default()); 1_000],
        create: false,
    });
    let refusal = (0..20).find_map(|_| fixture.run(append.clone()).err());
    assert_eq!(refusal, Some(Rejection::ImpliedMessageLimit));
    assert_eq!(take(fixture).pop().unwrap(), "QuotaExceed");
}

#[test]
fn changes_without_an_event_ask_to_read_the_account_again() {
    let fixture = &mut with_complete_events();
    deliver(fixture).unwrap();
    assert_eq!(unreported(fixture), 0);
    let restoration = |is_complete| {
        AccountCommand::SetRestoration(mailstore::account::Restoration {
            of: None,
            is_complete,
            partial_at: None,
        })
    };
    for command in [
        AccountCommand::RenewUidValidity,
        AccountCommand::Remove { purge_after: Timestamp(u64::MAX) },
        AccountCommand::Restore,
        restoration(false),
        restoration(true),
    ] {
        take(fixture);
        fixture.run(Command::Account(command.clone())).unwrap();
        assert_eq!(unreported(fixture), 1, "{command:?}");
    }
    take(fixture);
    set_receiver(fixture, false);
    deliver(fixture).unwrap();
    fixture.create("Work").unwrap();
    assert_eq!((unreported(fixture), queued(fixture)), (2, Vec::new()));
}

#[test]
fn account_that_never_had_a_receiver_pays_nothing_and_is_announced_with_its_first_event() {
    let fixture = &mut Fixture::new();
    set_receiver(fixture, false);
    deliver(fixture).unwrap();
    assert!(fixture.rows.iter().all(|(key, _)| key < key::WEBHOOK_QUEUE));
    set_receiver(fixture, true);
    settle(fixture, WebhookCommand::ReportRefusal);
    let notice = read::event_queue(&fixture.rows).unwrap().unreported.unwrap();
    assert!(notice.through < queued(fixture)[0].number);
    set_limits(fixture, None);
    assert_eq!(take(fixture), ["QuotaExceed", "QuotaWithin"]);
}

#[test]
fn no_event_delays_a_purge() {
    let fixture = &mut with_complete_events();
    deliver(fixture).unwrap();
    for command in [AccountCommand::Remove { purge_after: START }, AccountCommand::Purge] {
        assert_eq!(fixture.run(Command::Account(command)), Ok(Reply::Done));
    }
    assert_eq!(fixture.rows.iter().count(), 0);
}
