//! Transfers between two accounts while clients work on both.

use std::collections::BTreeMap;

use mailstore::account::{Credentials, NewAccount, QuotaLimits};
use mailstore::address::Address;
use mailstore::codec::{decode_entry, encode_entry};
use mailstore::command::{AccountCommand, Command, MessageCommand, Subject};
use mailstore::flags::{FlagBits, FlagOperation, NamedFlags, SystemFlag};
use mailstore::message::{EmailId, NewMessage};
use mailstore::name::MailboxName;
use mailstore::query::MailboxRef;
use mailstore::time::{InternalDate, Timestamp};
use mailstore::transfer::{
    NewTransfer, Transfer, TransferCommand, TransferId, TransferKind, TransferOutcome,
};
use mailstore::{AccountId, BlobId, Entry, MailboxId, ModSeq, Rejection, Reply, Uid, UidSet};
use mailstore_engine::rows::MemoryRows;
use mailstore_engine::{apply, read};
use proptest::prelude::*;

/// An action on one of the two accounts, or on a transfer between them.
#[derive(Clone, Debug)]
pub enum Act {
    Append(usize, u8),
    Move(usize, u8, u8),
    Expunge(usize, u8),
    RenameInbox(usize),
    Limit(usize, u8),
    Begin(usize, u8, u8),
    /// Sends an account's next transfer. A duplicate may arrive later.
    Deliver(usize),
    /// Delivers a duplicate of an earlier transfer.
    Late(prop::sample::Index),
    /// Reports the target's response to the source account.
    Settle(usize),
}

pub fn acts(most: usize) -> impl Strategy<Value = Vec<Act>> {
    let account = || 0_usize..2;
    let act = prop_oneof![
        4 => (account(), 1_u8..9).prop_map(|(account, count)| Act::Append(account, count)),
        2 => (account(), any::<u8>(), any::<u8>()).prop_map(|(at, uids, to)| Act::Move(at, uids, to)),
        1 => (account(), any::<u8>()).prop_map(|(account, uids)| Act::Expunge(account, uids)),
        1 => account().prop_map(Act::RenameInbox),
        1 => (account(), 0_u8..60).prop_map(|(account, messages)| Act::Limit(account, messages)),
        4 => (account(), any::<u8>(), any::<u8>()).prop_map(|(at, uids, to)| Act::Begin(at, uids, to)),
        6 => account().prop_map(Act::Deliver),
        2 => any::<prop::sample::Index>().prop_map(Act::Late),
        6 => account().prop_map(Act::Settle),
    ];
    proptest::collection::vec(act, 1..most)
}

/// One account of the two.
struct Side {
    id: AccountId,
    rows: MemoryRows,
    index: u64,
    /// The other account's response to the next transfer, if it was sent.
    answer: Option<TransferOutcome>,
}

pub struct Accounts {
    sides: [Side; 2],
    sent: Vec<(usize, Entry)>,
    emails: u64,
    expunged: u64,
    pub arrived: u64,
}

fn uids(bits: u8) -> UidSet {
    let member = |uid: u32| Uid::new(uid).filter(|_| bits >> (uid % 8) & 1 == 1);
    (1..200).filter_map(member).collect()
}

impl Accounts {
    pub fn new() -> Self {
        let side = |id| Side { id: AccountId([id; 16]), rows: MemoryRows::new(), index: 0, answer: None };
        let mut accounts =
            Self { sides: [side(1), side(2)], sent: Vec::new(), emails: 0, expunged: 0, arrived: 0 };
        for side in 0..2 {
            let create = AccountCommand::Create(NewAccount {
                address: Address::parse("a@example.org").expect("an address"),
                credentials: Credentials::default(),
                limits: QuotaLimits::default(),
                mailboxes: Vec::new(),
            });
            assert_eq!(accounts.run(side, Command::Account(create)), Ok(Reply::Done));
        }
        accounts
    }

    fn entry(&self, side: usize, command: Command) -> Entry {
        Entry {
            subject: Subject::Account(self.sides[side].id),
            request: None,
            time: Timestamp(1_750_000_000_000),
            command,
            inline_blobs: Vec::new(),
            policy: None,
        }
    }

    fn apply(&mut self, side: usize, entry: &Entry) -> Result<Reply, Rejection> {
        assert_eq!(decode_entry(encode_entry(entry)).as_ref(), Ok(entry));
        let side = &mut self.sides[side];
        side.index += 1;
        apply(&mut side.rows, side.index, entry).expect("intact rows").reply
    }

    fn run(&mut self, side: usize, command: Command) -> Result<Reply, Rejection> {
        let entry = self.entry(side, command);
        self.apply(side, &entry)
    }

    fn mailboxes(&self, side: usize) -> Vec<MailboxId> {
        let tree = read::mailbox_tree(&self.sides[side].rows).expect("intact rows");
        let mailboxes = tree.entries.iter().filter_map(|entry| entry.mailbox.as_ref());
        mailboxes.map(|mailbox| mailbox.id).collect()
    }

    fn next(&self, side: usize) -> Option<Transfer> {
        read::next_transfer(&self.sides[side].rows).expect("intact rows")
    }

    pub fn act(&mut self, act: &Act) {
        match *act {
            Act::Append(side, count) => self.append(side, count),
            Act::Move(side, bits, to) => {
                let mailboxes = self.mailboxes(side);
                let _ = self.run(
                    side,
                    Command::Message(MessageCommand::Move {
                        mailbox: mailboxes[usize::from(bits) % mailboxes.len()],
                        uids: uids(bits),
                        target: target(to),
                    }),
                );
            }
            Act::Expunge(side, bits) => self.expunge(side, bits),
            Act::RenameInbox(side) => {
                let to = MailboxName::parse(&format!("old/{}", self.sides[side].index)).expect("a name");
                let from = MailboxName::inbox();
                let rename = mailstore::command::MailboxCommand::Rename { from, to };
                assert_eq!(self.run(side, Command::Mailbox(rename)), Ok(Reply::Done));
            }
            Act::Limit(side, messages) => {
                let limits =
                    QuotaLimits { storage_bytes: None, messages: Some(u64::from(messages)), mailboxes: None };
                let _ = self.run(side, Command::Account(AccountCommand::SetLimits(limits)));
            }
            Act::Begin(side, bits, to) => {
                let mailboxes = self.mailboxes(side);
                let begin = TransferCommand::Begin(NewTransfer {
                    kind: TransferKind::Move,
                    // INBOX most of the time.
                    mailbox: mailboxes[usize::from(to / 64) % mailboxes.len()],
                    uids: uids(bits | 0x2a),
                    to: self.sides[1 - side].id,
                    target: target(to),
                    sender: None,
                    requires_all: false,
                });
                let _ = self.run(side, Command::Transfer(begin));
            }
            Act::Deliver(side) => self.deliver(side),
            Act::Late(choice) if !self.sent.is_empty() => {
                let (side, entry) = self.sent[choice.index(self.sent.len())].clone();
                let _ = self.apply(side, &entry);
            }
            Act::Late(_) => {}
            Act::Settle(side) => self.settle(side),
        }
        self.check(act);
    }

    fn append(&mut self, side: usize, count: u8) {
        let message = |email: u64| {
            let mut id = [0; 12];
            id[..8].copy_from_slice(&email.to_be_bytes());
            NewMessage {
                blob: BlobId([1; 32]),
                size: 5,
                flags: NamedFlags::default(),
                internal_date: InternalDate { seconds: 1, zone_minutes: 0 },
                email_id: EmailId(id),
            }
        };
        let messages = (1..=u64::from(count)).map(|email| message(self.emails + email)).collect();
        let append = MessageCommand::Append { mailbox: MailboxName::inbox(), messages, create: true };
        if self.run(side, Command::Message(append)).is_ok() {
            self.emails += u64::from(count);
        }
    }

    fn expunge(&mut self, side: usize, bits: u8) {
        // A message expunged at one end during a transfer may remain at the other.
        if self.next(0).is_some() || self.next(1).is_some() {
            return;
        }
        let mailbox = self.mailboxes(side)[0];
        let _ = self.run(
            side,
            Command::Message(MessageCommand::Store {
                mailbox,
                uids: uids(bits),
                operation: FlagOperation::Add,
                flags: NamedFlags { system: FlagBits::system(SystemFlag::Deleted), keywords: Vec::new() },
                unchanged_since: None,
            }),
        );
        let expunge = MessageCommand::Expunge { mailbox, uids: None };
        if let Ok(Reply::Expunged(expunged)) = self.run(side, Command::Message(expunge)) {
            self.expunged += expunged.uids.len();
        }
    }

    fn deliver(&mut self, side: usize) {
        let Some(transfer) = self.next(side) else { return };
        let other = 1 - side;
        let receive = TransferCommand::Receive {
            transfer: TransferId { from: self.sides[side].id, number: transfer.number },
            payload: transfer.payload,
        };
        let entry = self.entry(other, Command::Transfer(receive));
        let answer = match self.apply(other, &entry) {
            Ok(Reply::Copied(copied)) => Ok(copied),
            Ok(other) => unreachable!("{other:?}"),
            Err(rejection) => Err(rejection),
        };
        self.sent.push((other, entry));
        if let Some(before) = &self.sides[side].answer {
            assert_eq!(&answer, before, "a retry gets the same outcome");
        }
        self.sides[side].answer = Some(answer);
    }

    fn settle(&mut self, side: usize) {
        let (Some(transfer), Some(outcome)) = (self.next(side), self.sides[side].answer.take()) else {
            return;
        };
        self.arrived += outcome.as_ref().map_or(0, |copied| copied.uids.len());
        let settle = TransferCommand::Settle { undelete: None, number: transfer.number, outcome };
        assert_eq!(self.run(side, Command::Transfer(settle)), Ok(Reply::Done));
    }

    /// Completes all pending transfers.
    pub fn finish(&mut self) {
        for side in 0..2 {
            while self.next(side).is_some() {
                self.deliver(side);
                self.settle(side);
            }
        }
        self.check(&Act::Settle(0));
        let found = self.found();
        assert_eq!(found.values().sum::<u64>(), self.emails - self.expunged, "nothing twice, nothing lost");
    }

    /// Returns the number of copies of each message.
    fn found(&self) -> BTreeMap<EmailId, u64> {
        let mut found = BTreeMap::new();
        for (side, mailbox) in
            (0..2).flat_map(|side| self.mailboxes(side).into_iter().map(move |id| (side, id)))
        {
            let rows = &self.sides[side].rows;
            let all = read::changes(rows, &MailboxRef::Id(mailbox), ModSeq::ZERO).expect("intact rows");
            let uids = all.expect("a mailbox").changed.iter().map(|state| state.uid).collect();
            for record in read::messages(rows, mailbox, &uids, usize::MAX).expect("intact rows") {
                *found.entry(record.email_id).or_default() += 1;
            }
        }
        found
    }

    /// Checks that every message is in some account, and in both only until the source has settled.
    fn check(&self, act: &Act) {
        let found = self.found();
        assert_eq!(found.len() as u64, self.emails - self.expunged, "{act:?}");
        let surplus = found.values().sum::<u64>() - found.len() as u64;
        let answers = self.sides.iter().filter_map(|side| side.answer.as_ref()?.as_ref().ok());
        let received: u64 = answers.map(|copied| copied.uids.len()).sum();
        assert_eq!(surplus, received, "{act:?}");
    }
}

fn target(choice: u8) -> MailboxName {
    let names = ["INBOX", "a", "a/b"];
    MailboxName::parse(names[usize::from(choice) % names.len()]).expect("a name")
}
