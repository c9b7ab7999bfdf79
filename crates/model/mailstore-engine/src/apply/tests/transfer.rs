//! Transfers between accounts.

use super::*;
use mailstore::command::{DeliveredCopy, SharedCopy};
use mailstore::fallback::{Fallback, FallbackCopy};
use mailstore::limits::{
    EARLIER_TRANSFER_COPY_MESSAGES_MAX, SHARED_COPIES_MAX, TRANSFER_BYTES_MAX, TRANSFER_MESSAGES_MAX,
    TRANSFER_OUTCOMES_MAX, TRANSFERS_MAX,
};
use mailstore::reply::TransferBegun;
use mailstore::script::TrackingKey;
use mailstore::transfer::{
    NewTransfer, Transfer, TransferCommand, TransferId, TransferKind, TransferNumber, TransferOutcome,
    TransferState,
};

const OTHER: AccountId = AccountId([4; 16]);

impl Fixture {
    fn begin(&mut self, kind: TransferKind, values: UidSet) -> Result<TransferBegun, Rejection> {
        self.begin_for(None, kind, values)
    }

    fn begin_for(
        &mut self,
        sender: Option<AccountId>,
        kind: TransferKind,
        values: UidSet,
    ) -> Result<TransferBegun, Rejection> {
        let new = NewTransfer {
            kind,
            mailbox: self.id("INBOX"),
            uids: values,
            to: OTHER,
            target: name("From/Ada"),
            sender,
            requires_all: false,
        };
        match self.run(Command::Transfer(TransferCommand::Begin(new)))? {
            Reply::TransferBegun(begun) => Ok(begun),
            other => panic!("{other:?}"),
        }
    }

    fn next(&self) -> Transfer {
        read::next_transfer(&self.rows).expect("intact rows").expect("a transfer")
    }

    fn receive(&mut self, transfer: &Transfer) -> TransferOutcome {
        let receive = TransferCommand::Receive {
            transfer: TransferId { from: ID, number: transfer.number },
            payload: transfer.payload.clone(),
        };
        match self.run(Command::Transfer(receive))? {
            Reply::Copied(copied) => Ok(copied),
            other => panic!("{other:?}"),
        }
    }

    fn settle(&mut self, number: TransferNumber, outcome: &TransferOutcome) {
        let outcome = outcome.clone();
        let settle = TransferCommand::Settle { undelete: None, number, outcome };
        assert_eq!(self.run(Command::Transfer(settle)), Ok(Reply::Done));
    }

    fn state(&self, number: TransferNumber) -> Option<TransferState> {
        read::transfer_state(&self.rows, number).expect("intact rows")
    }

    fn present(&self, text: &str) -> Vec<u32> {
        let changes = read::changes(&self.rows, &MailboxRef::Name(name(text)), ModSeq::ZERO);
        let changes = changes.expect("intact rows").expect("a mailbox");
        changes.changed.iter().map(|state| state.uid.get()).collect()
    }
}

#[test]
fn moved_messages_keep_their_metadata() {
    let (mut source, mut target) = (Fixture::new(), Fixture::new());
    target.create("From").expect("a new name");
    let marked = flags(&[SystemFlag::Seen, SystemFlag::Flagged], &["$Work", "urgent"]);
    let plain = message(20, flags(&[], &[]));
    source
        .append("INBOX", vec![message(30, flags(&[], &["unused"])), message(10, marked.clone()), plain])
        .expect("within limits");
    let begun = source.begin(TransferKind::Move, uids(&[2, 3, 9])).expect("within limits");
    assert_eq!((begun.uids, begun.more), (uids(&[2, 3]), false));
    assert_eq!(source.present("INBOX"), [1, 2, 3], "they stay until the transfer is settled");
    assert_eq!(source.state(begun.number), Some(TransferState::Waiting));
    let received = target.receive(&source.next()).expect("within limits");
    assert_eq!((&received.source, &received.uids), (&uids(&[2, 3]), &uids(&[1, 2])));
    let mailbox = target.find("From/Ada").expect("the mailbox was created");
    assert_eq!((mailbox.id, mailbox.uid_validity), (received.target, received.uid_validity));
    assert_eq!(mailbox.keywords, marked.keywords, "unused keywords are not transferred");
    assert_eq!((mailbox.messages, mailbox.unseen, mailbox.size_bytes), (2, 1, 30));
    let records = read::messages(&target.rows, mailbox.id, &uids(&[1]), 1).expect("intact rows");
    let sent = message(10, marked);
    assert_eq!(
        (records[0].email_id, records[0].internal_date, records[0].blob),
        (sent.email_id, sent.internal_date, sent.blob)
    );
    source.settle(begun.number, &Ok(received.clone()));
    assert_eq!(source.present("INBOX"), [1]);
    assert_eq!(source.state(begun.number), Some(TransferState::Settled(Ok(received))));
    assert_eq!(read::next_transfer(&source.rows), Ok(None));
    let quota = read::quota(&source.rows).expect("intact rows").expect("an account");
    assert_eq!((quota.usage.messages, quota.usage.storage_bytes), (1, 30));
}

#[test]
fn copied_messages_stay_at_source() {
    let (mut source, mut target) = (Fixture::new(), Fixture::new());
    source.fill("INBOX", 2);
    let begun = source.begin(TransferKind::Copy, uids(&[1, 2])).expect("within limits");
    source.r#move("INBOX", &[1], "Sent");
    let received = target.receive(&source.next());
    assert!(received.is_ok());
    source.settle(begun.number, &received);
    assert_eq!((source.present("INBOX"), source.present("Sent")), (vec![2], vec![1]));
}

#[test]
fn repeated_transfer_gets_same_outcome() {
    let (mut source, mut target) = (Fixture::new(), Fixture::new());
    source.fill("INBOX", 3);
    source.begin(TransferKind::Move, uids(&[1, 2])).expect("within limits");
    let transfer = source.next();
    let first = target.receive(&transfer);
    target.time.0 += 365 * 24 * 3_600_000;
    assert_eq!(target.receive(&transfer), first, "however late");
    assert_eq!(target.present("From/Ada"), [1, 2]);
    source.settle(transfer.number, &first);
    source.settle(transfer.number, &first);
    let later = source.begin(TransferKind::Move, uids(&[3])).expect("within limits");
    assert!(later.number > transfer.number);
    assert!(target.receive(&source.next()).is_ok());
    assert_eq!(target.receive(&transfer), Err(Rejection::OutcomeUnknown), "overtaken");
    assert_eq!(target.present("From/Ada"), [1, 2, 3]);
}

#[test]
fn rejection_changes_nothing_and_is_permanent() {
    let (mut source, mut target) = (Fixture::new(), Fixture::new());
    let limits = |messages| {
        Command::Account(AccountCommand::SetLimits(QuotaLimits {
            messages: Some(messages),
            ..QuotaLimits::default()
        }))
    };
    assert_eq!(target.run(limits(1)), Ok(Reply::Done));
    source.fill("INBOX", 2);
    let begun = source.begin(TransferKind::Move, uids(&[1, 2])).expect("within limits");
    let transfer = source.next();
    let refused = Err(Rejection::OverQuota);
    assert_eq!(target.receive(&transfer), refused);
    assert!(target.find("From/Ada").is_none());
    assert_eq!(target.run(limits(9)), Ok(Reply::Done));
    assert_eq!(target.receive(&transfer), refused, "the source may already have recorded the rejection");
    source.settle(begun.number, &refused);
    assert_eq!(source.present("INBOX"), [1, 2]);
    assert_eq!(source.state(begun.number), Some(TransferState::Settled(refused)));
    source.begin(TransferKind::Move, uids(&[1, 2])).expect("within limits");
    assert!(target.receive(&source.next()).is_ok(), "another attempt is another transfer");
}

#[test]
fn refusal_applies_unless_already_received() {
    for arrives in [false, true] {
        let (mut source, mut target) = (Fixture::new(), Fixture::new());
        source.fill("INBOX", 2);
        source.begin(TransferKind::Move, uids(&[1, 2])).expect("within limits");
        let transfer = source.next();
        let received = arrives.then(|| target.receive(&transfer).expect("within limits"));
        let refuse = TransferCommand::Refuse {
            transfer: TransferId { from: ID, number: transfer.number },
            reason: Rejection::ContentLost,
        };
        let expected = received.map(Reply::Copied).ok_or(Rejection::ContentLost);
        assert_eq!(target.run(Command::Transfer(refuse)), expected);
        assert_eq!(target.receive(&transfer).map(Reply::Copied), expected, "the outcome is permanent");
    }
}

#[test]
fn messages_in_transfer_can_be_expunged_but_not_moved() {
    let (mut source, mut target) = (Fixture::new(), Fixture::new());
    source.fill("INBOX", 4);
    let begun = source.begin(TransferKind::Move, uids(&[1, 2])).expect("within limits");
    let (mailbox, target_name) = (source.id("INBOX"), name("Sent"));
    let refused = source.transfer(MessageCommand::Move { mailbox, uids: uids(&[2, 3]), target: target_name });
    assert_eq!(refused, Err(Rejection::MessagesInTransfer));
    source.r#move("INBOX", &[3], "Sent");
    let again = source.begin(TransferKind::Move, uids(&[1, 2, 4])).expect("within limits");
    assert_eq!(again.uids, uids(&[4]), "no message is moved twice");
    source.store("INBOX", &[1], FlagOperation::Add, flags(&[SystemFlag::Deleted], &[]));
    source.expunge("INBOX");
    let blobs = std::cell::Cell::new(0);
    read::live_blobs(&source.rows, &mut |_| blobs.set(blobs.get() + 1)).expect("intact rows");
    assert_eq!(blobs.get(), 3 + 2 + 3, "in mailboxes, expunged, in transfer");
    source.rename("INBOX", "Old").expect("a new name");
    let received = target.receive(&source.next());
    source.settle(begun.number, &received);
    assert_eq!(source.present("Old"), [4]);
    source.settle(again.number, &received);
    source.delete("Old").expect("a mailbox");
}

#[test]
fn transfer_survives_deletion_of_source_mailbox() {
    let (mut source, mut target) = (Fixture::new(), Fixture::new());
    source.fill("INBOX", 1);
    source.begin(TransferKind::Move, uids(&[1])).expect("within limits");
    source.rename("INBOX", "Old").expect("a new name");
    source.delete("Old").expect("a mailbox");
    let transfer = source.next();
    let received = target.receive(&transfer);
    assert!(received.is_ok());
    source.settle(transfer.number, &received);
    assert_eq!(read::has_transfers(&source.rows), Ok(false));
}

#[test]
fn large_mailbox_is_split_into_several_transfers() {
    let mut source = Fixture::new();
    let none = QuotaLimits::default();
    assert_eq!(source.run(Command::Account(AccountCommand::SetLimits(none))), Ok(Reply::Done));
    (0..2).for_each(|_| drop(source.fill("INBOX", 600)));
    let all = UidSet::range(Uid::MIN, Uid::MAX);
    let first = source.begin(TransferKind::Move, all.clone()).expect("within limits");
    assert_eq!((first.uids.len(), first.more), (TRANSFER_MESSAGES_MAX as u64, true));
    let second = source.begin(TransferKind::Move, all.clone()).expect("within limits");
    assert_eq!((second.uids.len(), second.more), (200, false));
    let half = u32::try_from(TRANSFER_BYTES_MAX / 2 + 1).expect("32 bits");
    let large = vec![message(half, flags(&[], &[])); 3];
    source.append("INBOX", large).expect("within limits");
    for more in [true, true, false] {
        let begun = source.begin(TransferKind::Move, all.clone()).expect("within limits");
        assert_eq!((begun.uids.len(), begun.more), (1, more));
    }
}

/// RFC 3501 §6.4.7: COPY is atomic.
#[test]
fn user_copy_is_one_transfer_or_rejected() {
    let mut source = Fixture::new();
    let none = AccountCommand::SetLimits(QuotaLimits::default());
    assert_eq!(source.run(Command::Account(none)), Ok(Reply::Done));
    let half = u32::try_from(TRANSFER_BYTES_MAX / 2 + 1).expect("32 bits");
    let large = vec![message(half, flags(&[], &[])); 3];
    source.append("INBOX", large).expect("within limits");
    let all = UidSet::range(Uid::MIN, Uid::MAX);
    let begin = |source: &mut Fixture, kind| source.begin_for(Some(OTHER), kind, all.clone());
    let copied = begin(&mut source, TransferKind::Copy).expect("within limits");
    assert_eq!((copied.uids.len(), copied.more), (3, false));
    let moved = begin(&mut source, TransferKind::Move).expect("within limits");
    assert_eq!((moved.uids.len(), moved.more), (1, true), "a move is split");
    let mut rest = EARLIER_TRANSFER_COPY_MESSAGES_MAX - 3;
    while rest > 0 {
        let some = rest.min(600);
        source.fill("INBOX", some);
        rest -= some;
    }
    let copied = begin(&mut source, TransferKind::Copy).expect("within limits");
    assert_eq!(copied.uids.len(), EARLIER_TRANSFER_COPY_MESSAGES_MAX as u64);
    source.fill("INBOX", 1);
    assert_eq!(begin(&mut source, TransferKind::Copy), Err(Rejection::TooManyMessages));
    source.policy = Some(EntryPolicy { has_wide_limits: true, ..EntryPolicy::default() });
    assert!(begin(&mut source, TransferKind::Copy).is_ok());
}

#[test]
fn transfer_queue_and_outcomes_are_bounded() {
    let mut source = Fixture::new();
    let none = || UidSet::new();
    for _ in 0..TRANSFERS_MAX {
        source.begin(TransferKind::Copy, none()).expect("within limits");
    }
    assert_eq!(source.begin(TransferKind::Copy, none()), Err(Rejection::TransferQueueFull));
    let (mut numbers, refused) = (Vec::new(), Err(Rejection::NoSuchAccount));
    for _ in 0..=TRANSFER_OUTCOMES_MAX {
        numbers.push(source.next().number);
        source.settle(source.next().number, &refused);
        source.begin(TransferKind::Copy, none()).expect("within limits");
    }
    assert_eq!(source.state(numbers[0]), None);
    assert_eq!(source.state(numbers[1]), Some(TransferState::Settled(refused)));
}

#[test]
fn an_account_is_purged_only_when_its_transfer_queue_is_empty() {
    let mut source = Fixture::new();
    source.fill("INBOX", 1);
    let begun = source.begin(TransferKind::Move, uids(&[1])).expect("within limits");
    let purge_after = source.time;
    let remove = Command::Account(AccountCommand::Remove { purge_after });
    assert_eq!(source.run(remove), Ok(Reply::Done));
    let purge = || Command::Account(AccountCommand::Purge);
    assert_eq!(source.run(purge()), Err(Rejection::AccountState));
    source.settle(begun.number, &Err(Rejection::NoSuchAccount));
    assert_eq!(source.run(purge()), Ok(Reply::Done));
    assert!(source.rows.is_empty());
}

/// A copy that a script files into another account, whose original was different.
fn shared_copy() -> SharedCopy {
    let message = |blob| NewMessage {
        blob: BlobId([blob; 32]),
        size: 10,
        flags: NamedFlags::default(),
        internal_date: InternalDate { seconds: 0, zone_minutes: 0 },
        email_id: EmailId([blob; 12]),
    };
    SharedCopy {
        owner: OTHER,
        copy: DeliveredCopy { mailbox: name("Team"), message: message(1), create: false },
        fallback: Fallback {
            source: None,
            copy: Some(FallbackCopy {
                key: TrackingKey([1; 16]),
                mailbox: name("INBOX"),
                message: message(2),
            }),
        },
    }
}

fn filing(count: u32) -> Command {
    Command::Message(MessageCommand::Deliver(NewDelivery {
        shared_copies: vec![shared_copy(); count as usize],
        ..NewDelivery::default()
    }))
}

#[test]
fn filed_copy_and_its_original_stay_alive_until_settled() {
    let mut source = Fixture::new();
    let blobs = |source: &Fixture| {
        let mut blobs = Vec::new();
        read::live_blobs(&source.rows, &mut |blob| blobs.push(blob.0[0])).expect("intact rows");
        blobs
    };
    assert_eq!(source.run(filing(1)), Ok(Reply::Done));
    assert_eq!(blobs(&source), [1, 2]);
    let transfer = source.next();
    assert_eq!(transfer.fallback, Some(shared_copy().fallback));
    source.settle(transfer.number, &Err(Rejection::NotPermitted));
    assert_eq!((blobs(&source), source.state(transfer.number)), (Vec::new(), None));
}

#[test]
fn transfer_is_found_by_its_number_until_it_is_settled() {
    let mut source = Fixture::new();
    assert_eq!(source.run(filing(2)), Ok(Reply::Done));
    let all = read::transfers(&source.rows).expect("intact rows");
    source.settle(all[0].number, &Err(Rejection::NotPermitted));
    let found = |index: usize| read::queued_transfer(&source.rows, all[index].number);
    assert_eq!(found(0), Ok(None));
    assert_eq!(found(1), Ok(Some(all[1].clone())));
}

#[test]
fn filed_copies_have_a_limit_of_their_own() {
    let mut source = Fixture::new();
    assert_eq!(source.run(filing(SHARED_COPIES_MAX)), Ok(Reply::Done));
    assert_eq!(source.run(filing(1)), Err(Rejection::TransferQueueFull));
    for _ in 0..TRANSFERS_MAX {
        source.begin(TransferKind::Copy, UidSet::new()).expect("within limits");
    }
    let refused = source.begin(TransferKind::Copy, UidSet::new());
    assert_eq!(refused, Err(Rejection::TransferQueueFull));
}
