//! A fake replica that commits every command and records each account's state after each entry.

use std::collections::{BTreeMap, HashMap};
use std::sync::Mutex;

use async_trait::async_trait;
use bytes::Bytes;
use mailstore::account::{Credentials, NewAccount, QuotaLimits, QuotaUsage, Restoration};
use mailstore::address::Address;
use mailstore::command::{
    AccountCommand, AddressCommand, Command, Entry, InlineBlob, MailboxCommand, MessageCommand, Subject,
};
use mailstore::flags::{FlagBits, FlagOperation, NamedFlags, SystemFlag};
use mailstore::log_tail::{Fingerprint, Logged};
use mailstore::mailbox::SpecialUse;
use mailstore::message::{EmailId, NewMessage};
use mailstore::name::MailboxName;
use mailstore::slots::{InstallRows, MoveId, RowsCommand, SlotCommand, SlotStep};
use mailstore::time::{InternalDate, Timestamp};
use mailstore::{AccountId, BlobId, GroupId, MailboxId, StoreError, UidSet};
use mailstore_engine::rows::{MemoryRows, ReadRows};
use mailstore_engine::rows::{into_chunks, is_copied};
use mailstore_engine::{apply, apply_in_group, read};

use crate::names::Position;
use crate::source::{Committed, Source, SubjectState};

/// An operation on an account.
#[derive(Clone, Debug)]
pub(super) enum Operation {
    /// Appends a message to INBOX: the text, repeated this many times.
    Append(String, usize),
    /// Sets or clears the seen flag on all messages.
    SetSeen(bool),
    /// Expunges the messages marked as seen.
    Expunge,
    /// Creates a mailbox and copies all mail into it.
    File(String),
    /// Deletes a mailbox.
    Delete(String),
}

#[derive(Default)]
struct State {
    log: Vec<Committed>,
    purged: u64,
    now: u64,
    header: MemoryRows,
    /// Set for a cluster that writes no manifests.
    is_legacy: bool,
    last_group: u32,
    retired_groups: Vec<GroupId>,
    accounts: BTreeMap<AccountId, MemoryRows>,
    bodies: HashMap<BlobId, Bytes>,
    /// Per account: the time of each change and the resulting state hash.
    history: BTreeMap<AccountId, Vec<(Timestamp, u128)>>,
}

#[derive(Default)]
pub(super) struct Replica(Mutex<State>);

pub(super) fn account(number: u8) -> AccountId {
    AccountId([number; 16])
}

fn name(text: &str) -> MailboxName {
    MailboxName::parse(text).expect("a name")
}

fn messages_in(rows: &MemoryRows) -> UidSet {
    let inbox = read::changes(rows, &mailstore::query::MailboxRef::Id(MailboxId(1)), mailstore::ModSeq::ZERO);
    let inbox = inbox.expect("valid rows").expect("INBOX");
    inbox.changed.iter().map(|message| message.uid).collect()
}

impl Replica {
    /// Records the beginning or the end of an account's restore.
    pub(super) fn set_restored(&self, account: AccountId, is_complete: bool) {
        let restoration = Restoration { of: None, is_complete, partial_at: None };
        let command = Command::Account(AccountCommand::SetRestoration(restoration));
        self.0.lock().expect("lock is not poisoned").commit(account, command, None);
    }

    /// Commits a command for an account. Returns the account's state hash afterwards, unless it does not exist then.
    pub(super) fn change(&self, account: AccountId, command: AccountCommand) -> Option<u128> {
        let mut state = self.0.lock().expect("lock is not poisoned");
        state.commit(account, Command::Account(command), None);
        let rows = &state.accounts[&account];
        if read::account(rows).expect("valid rows").is_some() {
            return Some(read::state_hash(rows).expect("valid rows"));
        }
        state.accounts.remove(&account);
        None
    }

    /// Applies an operation to an account, creating the account if needed.
    pub(super) fn act(&self, account: AccountId, act: &Operation) {
        let mut state = self.0.lock().expect("lock is not poisoned");
        if !state.accounts.contains_key(&account) {
            let new = NewAccount {
                address: Address::parse(&format!("user-{:02x}@example.org", account.0[0]))
                    .expect("an address"),
                credentials: Credentials::default(),
                limits: QuotaLimits::default(),
                mailboxes: Vec::new(),
            };
            state.commit(account, Command::Account(AccountCommand::Create(new)), None);
        }
        let uids = messages_in(&state.accounts[&account]);
        let inbox = MailboxId(1);
        let seen = FlagBits::system(SystemFlag::Seen).with(FlagBits::system(SystemFlag::Deleted));
        let command = match act {
            Operation::Append(text, times) => {
                let data = Bytes::from(text.repeat(*times).into_bytes());
                let message = NewMessage {
                    blob: BlobId::of(&data),
                    size: u32::try_from(data.len()).expect("short"),
                    flags: NamedFlags::default(),
                    internal_date: InternalDate { seconds: 7, zone_minutes: 60 },
                    email_id: EmailId([3; 12]),
                };
                let append = MessageCommand::Append {
                    mailbox: MailboxName::inbox(),
                    messages: vec![message],
                    create: false,
                };
                return state.commit(account, Command::Message(append), Some(data));
            }
            Operation::SetSeen(seen_now) => Command::Message(MessageCommand::Store {
                mailbox: inbox,
                uids,
                operation: if *seen_now { FlagOperation::Add } else { FlagOperation::Remove },
                flags: NamedFlags { system: seen, keywords: Vec::new() },
                unchanged_since: None,
            }),
            Operation::Expunge => Command::Message(MessageCommand::Expunge { mailbox: inbox, uids: None }),
            Operation::File(to) => {
                let special_use = SpecialUse::NONE;
                let create = MailboxCommand::Create { name: name(to), special_use };
                state.commit(account, Command::Mailbox(create), None);
                Command::Message(MessageCommand::Copy {
                    mailbox: inbox,
                    uids,
                    target: name(to),
                    trash_allowance: QuotaUsage::default(),
                    requires_all: false,
                })
            }
            Operation::Delete(which) => Command::Mailbox(MailboxCommand::Delete { name: name(which) }),
        };
        state.commit(account, command, None);
    }

    /// Returns a replica in a cluster with this many groups; `None` for one that writes no manifests.
    pub(super) fn in_cluster(groups: Option<u32>) -> Self {
        Self(Mutex::new(State {
            is_legacy: groups.is_none(),
            last_group: groups.unwrap_or_default(),
            ..State::default()
        }))
    }

    pub(super) fn retire(&self, group: GroupId) {
        self.0.lock().expect("lock is not poisoned").retired_groups.push(group);
    }

    /// Commits a step of moving an account's slot.
    pub(super) fn step(&self, account: AccountId, step: SlotStep) {
        self.step_of(MoveId(1), &[account], step);
    }

    pub(super) fn step_of(&self, moving: MoveId, accounts: &[AccountId], step: SlotStep) {
        let slots = accounts.iter().map(|account| account.slot()).collect();
        let command = Command::Slots(SlotCommand { move_id: moving, slots, step });
        self.0.lock().expect("lock is not poisoned").commit_untimed(Subject::Header, command);
    }

    /// Commits a change of an address record, which only the log keeps.
    pub(super) fn change_address(&self, address: &Address, command: AddressCommand) {
        self.log(Subject::Address(address.clone()), Command::Address(command));
    }

    /// Commits an entry without applying it.
    pub(super) fn log(&self, subject: Subject, command: Command) {
        let mut state = self.0.lock().expect("lock is not poisoned");
        let index = state.log.len() as u64 + 1;
        let entry = Entry {
            subject,
            request: None,
            time: Timestamp(state.now),
            command,
            inline_blobs: Vec::new(),
            policy: None,
        };
        state.log.push(Committed { at: Position { term: 1, index }, entry: Some(entry) });
    }

    /// Commits a copy of another group's account.
    pub(super) fn install(&self, account: AccountId, source: &Self) {
        self.install_for(MoveId(1), account, source);
    }

    /// Commits the removal of an account that has moved away.
    pub(super) fn remove(&self, account: AccountId) {
        let mut state = self.0.lock().expect("lock is not poisoned");
        state.commit_untimed(Subject::Account(account), Command::Rows(RowsCommand::Remove));
    }

    pub(super) fn install_for(&self, move_id: MoveId, account: AccountId, source: &Self) {
        let (mut state, source) =
            (self.0.lock().expect("lock is not poisoned"), source.0.lock().expect("lock is not poisoned"));
        let rows = source.accounts[&account]
            .iter()
            .filter(|(key, _)| is_copied(key))
            .map(|(key, value)| (Bytes::copy_from_slice(key), value.clone()));
        let install = InstallRows {
            move_id,
            copy: 1,
            source_index: 1,
            piece: 0,
            amends: None,
            is_ordered: false,
            last: true,
            rows: into_chunks(rows).concat(),
        };
        state.commit_untimed(Subject::Account(account), Command::Rows(RowsCommand::Install(install)));
        state.bodies.extend(source.bodies.clone());
    }

    /// Advances the clock, in milliseconds.
    pub(super) fn wait(&self, millis: u64) {
        self.0.lock().expect("lock is not poisoned").now += millis;
    }

    /// Purges all log entries, as after a snapshot.
    pub(super) fn purge(&self) {
        let mut state = self.0.lock().expect("lock is not poisoned");
        state.purged = state.log.last().map_or(0, |committed| committed.at.index);
    }

    /// Returns an account's state hash at a time, or `None` before its creation.
    pub(super) fn state_hash_at(&self, account: AccountId, at: Timestamp) -> Option<u128> {
        let state = self.0.lock().expect("lock is not poisoned");
        let history = state.history.get(&account)?;
        history.iter().rfind(|(since, _)| *since <= at).map(|(_, hash)| *hash)
    }

    /// Makes a body unavailable on all replicas.
    pub(super) fn lose(&self, data: &[u8]) {
        let lost = self.0.lock().expect("lock is not poisoned").bodies.remove(&BlobId::of(data));
        lost.expect("the body exists");
    }
}

impl State {
    fn commit_untimed(&mut self, subject: Subject, command: Command) {
        let entry = Entry {
            subject,
            request: None,
            time: Timestamp(0),
            command,
            inline_blobs: Vec::new(),
            policy: None,
        };
        let index = self.log.len() as u64 + 1;
        let applied = match entry.subject {
            Subject::Account(id) => {
                apply_in_group(&self.header, self.accounts.entry(id).or_default(), index, &entry)
            }
            Subject::Address(_) | Subject::Domain(_) | Subject::Header => {
                apply(&mut self.header, index, &entry)
            }
        };
        applied.expect("valid rows").reply.expect("accepted");
        self.log.push(Committed { at: Position { term: 1, index }, entry: Some(entry) });
    }

    fn commit(&mut self, account: AccountId, command: Command, body: Option<Bytes>) {
        self.now += 1;
        let inline_blobs = body.iter().map(|data| InlineBlob {
            blob: BlobId::of(data),
            size: 0,
            packed: data.clone(),
            summary_version: 1,
            summary: Bytes::new(),
        });
        let entry = Entry {
            subject: Subject::Account(account),
            request: None,
            time: Timestamp(self.now),
            command,
            inline_blobs: inline_blobs.collect(),
            policy: None,
        };
        self.bodies.extend(body.map(|data| (BlobId::of(&data), data)));
        let at = Position { term: 1, index: self.log.len() as u64 + 1 };
        let rows = self.accounts.entry(account).or_default();
        // Rejected commands are logged too.
        drop(apply(rows, at.index, &entry).expect("valid rows").reply);
        let hash = read::state_hash(rows).expect("valid rows");
        self.history.entry(account).or_default().push((entry.time, hash));
        self.log.push(Committed { at, entry: Some(entry) });
    }
}

#[async_trait]
impl Source for Replica {
    async fn position(&self) -> Result<Position, StoreError> {
        let state = self.0.lock().expect("lock is not poisoned");
        Ok(state.log.last().map_or(Position::default(), |committed| committed.at))
    }

    async fn entries(&self, after: Position, bytes_max: usize) -> Result<Option<Vec<Committed>>, StoreError> {
        let state = self.0.lock().expect("lock is not poisoned");
        let last = state.log.last().map_or(0, |committed| committed.at.index);
        if after.index < state.purged || after.index > last {
            return Ok(None);
        }
        let behind = state.log.iter().filter(|committed| committed.at > after);
        // Small batches force the caller to paginate.
        Ok(Some(behind.take(1 + bytes_max / 500_000).cloned().collect()))
    }

    async fn logged(&self, index: u64) -> Logged {
        let state = self.0.lock().expect("lock is not poisoned");
        let found = state.log.iter().find(|committed| committed.at.index == index && index > state.purged);
        match found.map(|committed| &committed.entry) {
            Some(Some(entry)) => Logged::Entry(Fingerprint::of(entry)),
            Some(None) => Logged::Nothing,
            None => Logged::Unknown,
        }
    }

    async fn accounts(&self, after: Option<AccountId>) -> Result<Vec<AccountId>, StoreError> {
        let state = self.0.lock().expect("lock is not poisoned");
        let behind = state.accounts.keys().filter(|account| Some(**account) > after);
        Ok(behind.take(2).copied().collect())
    }

    async fn domains(&self) -> Result<Vec<mailstore::domain::Domain>, StoreError> {
        Ok(Vec::new())
    }

    async fn rows(&self, subject: Subject, known: Option<u64>) -> Result<SubjectState, StoreError> {
        let state = self.0.lock().expect("lock is not poisoned");
        let table = match subject {
            Subject::Account(account) => {
                let is_served = read::check_slot(&state.header, account.slot()).expect("valid rows").is_ok();
                state.accounts.get(&account).filter(|_| is_served)
            }
            Subject::Address(_) | Subject::Domain(_) => None,
            Subject::Header => Some(&state.header),
        };
        let index = table.and_then(|table| read::applied_index(table).expect("valid rows"));
        let Some((table, index)) = table.zip(index) else {
            return Ok(SubjectState::Gone);
        };
        if known == Some(index) {
            return Ok(SubjectState::Unchanged);
        }
        let mut rows = Vec::new();
        let all = table.scan(&[], &[u8::MAX], &mut |key, value| {
            rows.push((Bytes::copy_from_slice(key), value.clone()));
            true
        });
        all.expect("valid rows");
        Ok(SubjectState::Rows { index, rows })
    }

    async fn body(&self, _: AccountId, blob: BlobId) -> Result<Bytes, StoreError> {
        let state = self.0.lock().expect("lock is not poisoned");
        state.bodies.get(&blob).cloned().ok_or(StoreError::ContentUnavailable)
    }

    fn last_group(&self) -> Option<GroupId> {
        let state = self.0.lock().expect("lock is not poisoned");
        (!state.is_legacy).then_some(GroupId(state.last_group))
    }

    fn retired_groups(&self) -> Vec<GroupId> {
        self.0.lock().expect("lock is not poisoned").retired_groups.clone()
    }

    fn now(&self) -> Timestamp {
        Timestamp(self.0.lock().expect("lock is not poisoned").now)
    }
}
