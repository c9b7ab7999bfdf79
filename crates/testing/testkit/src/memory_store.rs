//! An in-memory mail store: real `mailstore` rows, blobs in a map, and summaries computed on arrival.

mod filter;
mod login;
mod mail;
mod scripts;
mod search;

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use bytes::Bytes;
use mail_message::Summary;
use mailstore::account::{NewAccount, QuotaLimits, QuotaUsage};
use mailstore::address::Address;
use mailstore::backend::BackendServer;
use mailstore::command::{AccountCommand, Command, Entry, MailboxCommand, MessageCommand, Subject};
use mailstore::event::Event;
use mailstore::flags::{NamedFlags, SystemFlag};
use mailstore::mailbox::SpecialUse;
use mailstore::message::{EmailId, NewMessage};
use mailstore::name::MailboxName;
use mailstore::policy::EntryPolicy;
use mailstore::ports::SessionNotice;
use mailstore::time::{InternalDate, Timestamp};
use mailstore::undelete::SelfServicePolicy;
use mailstore::urlauth::AccessKey;
use mailstore::{AccountId, BlobId, MailboxId, ModSeq, Reply, RequestId, SessionId, StoreError};
use mailstore_engine::rows::MemoryRows;
use parking_lot::Mutex;
use tokio::sync::{broadcast, mpsc};
use tokio_util::sync::CancellationToken;

use crate::START_TIME;

/// Number of events that a slow watcher may lag behind.
const EVENTS_MAX: usize = 1024;

/// An in-memory mail store that implements the ports used by proxies. Cheap to clone.
#[derive(Clone)]
pub struct MemoryStore {
    state: Arc<Mutex<State>>,
    events: broadcast::Sender<Event>,
}

struct State {
    accounts: HashMap<AccountId, MemoryRows>,
    logins: HashMap<Address, (AccountId, sasl::Verifiers)>,
    /// The backend of each passthrough user.
    backends: HashMap<Address, BackendServer>,
    /// Access tokens and their users.
    tokens: HashMap<String, Address>,
    blobs: HashMap<BlobId, Bytes>,
    summaries: HashMap<BlobId, Bytes>,
    /// Blobs that exist but cannot be read.
    unreadable: HashSet<BlobId>,
    sessions: HashMap<SessionId, Option<mpsc::Sender<SessionNotice>>>,
    index: u64,
    time: Timestamp,
    next_session: u64,
    sessions_max: usize,
    /// Whether sessions may change their account's limits, as some master users may.
    sessions_set_limits: bool,
    /// Whether a small read returns as much as that of a storage node.
    has_full_small_reads: bool,
    /// Users' self-service options for deleted mail, if it is retained.
    deleted: Option<SelfServicePolicy>,
    /// The accounts of submission servers.
    submission_users: HashSet<AccountId>,
    /// Errors to inject into the next calls, in reverse order.
    faults: Vec<StoreError>,
    /// A flag that a concurrent session sets just before the next STORE.
    racing_flag: Option<SystemFlag>,
    /// Commands that a concurrent session applies just before the next poll for changes.
    racing_poll: Vec<MessageCommand>,
    /// A command that a concurrent session applies just before the next search.
    racing_search: Option<Command>,
    /// A command that is applied just before the next write.
    racing_change: Option<Command>,
    /// The mailbox that each session opened last, and its HIGHESTMODSEQ at that time.
    opened: HashMap<SessionId, (MailboxId, ModSeq)>,
    /// How far COPY to Trash may exceed the quota.
    trash_allowance: QuotaUsage,
    /// Number of upcoming writes that are applied but whose replies are lost.
    lost_replies: u32,
    /// Number of upcoming uploads that fail on `finish`.
    broken_uploads: u32,
    calls: u64,
    /// The token of the last call.
    last_token: Bytes,
    /// Cancels the watches started since it was last replaced.
    watches: CancellationToken,
}

impl State {
    fn blobs_of(&self, content: &[u8]) -> Vec<BlobId> {
        self.blobs.iter().filter(|(_, bytes)| **bytes == content).map(|(blob, _)| *blob).collect()
    }
}

impl Default for MemoryStore {
    fn default() -> Self {
        Self::new()
    }
}

impl MemoryStore {
    /// Returns a store without accounts.
    #[must_use]
    pub fn new() -> Self {
        let (events, _) = broadcast::channel(EVENTS_MAX);
        let state = State {
            accounts: HashMap::new(),
            logins: HashMap::new(),
            backends: HashMap::new(),
            tokens: HashMap::new(),
            blobs: HashMap::new(),
            summaries: HashMap::new(),
            unreadable: HashSet::new(),
            sessions: HashMap::new(),
            index: 0,
            time: START_TIME,
            next_session: 1,
            sessions_max: usize::MAX,
            sessions_set_limits: false,
            has_full_small_reads: false,
            deleted: None,
            submission_users: HashSet::new(),
            faults: Vec::new(),
            racing_flag: None,
            racing_poll: Vec::new(),
            racing_search: None,
            racing_change: None,
            opened: HashMap::new(),
            trash_allowance: QuotaUsage::default(),
            lost_replies: 0,
            broken_uploads: 0,
            calls: 0,
            last_token: Bytes::new(),
            watches: CancellationToken::new(),
        };
        Self { state: Arc::new(Mutex::new(state)), events }
    }

    /// Creates an account with INBOX and the special-use mailboxes, all subscribed.
    ///
    /// # Panics
    ///
    /// Panics if the address or password is invalid.
    #[must_use]
    pub fn add_account(&self, address: &str, password: &str, limits: QuotaLimits) -> AccountId {
        let address = Address::parse(address).expect("invariant: tests name valid addresses");
        let verifiers = sasl::Verifiers::derive(password, &login::parameters(), &login::salts())
            .expect("invariant: tests use valid passwords");
        let mut state = self.state.lock();
        let number = u8::try_from(state.accounts.len() + 1).unwrap_or(u8::MAX);
        let account = AccountId([number; 16]);
        state.accounts.insert(account, MemoryRows::new());
        state.logins.insert(address.clone(), (account, verifiers));
        drop(state);
        let new = NewAccount {
            address,
            credentials: mailstore::account::Credentials::default(),
            limits,
            mailboxes: special_mailboxes(),
        };
        self.apply(account, None, Command::Account(AccountCommand::Create(new)))
            .expect("invariant: a new account is accepted");
        self.subscribe_inbox(account);
        account
    }

    /// Appends a message to INBOX.
    ///
    /// # Panics
    ///
    /// Panics if the append is rejected.
    pub fn deliver(&self, account: AccountId, email_id: EmailId, content: &str) {
        let message = NewMessage {
            blob: self.put(content.as_bytes().to_vec()),
            size: u32::try_from(content.len()).expect("invariant: tests deliver small messages"),
            flags: NamedFlags::default(),
            internal_date: InternalDate { seconds: 0, zone_minutes: 0 },
            email_id,
        };
        let append =
            MessageCommand::Append { mailbox: MailboxName::inbox(), messages: vec![message], create: false };
        self.apply(account, None, Command::Message(append)).expect("invariant: INBOX takes a message");
    }

    /// Passes a user through to a backend, which verifies their password.
    ///
    /// # Panics
    ///
    /// Panics if the address or server is invalid.
    pub fn set_backend(&self, address: &str, server: &str) {
        let address = Address::parse(address).expect("invariant: tests name valid addresses");
        let server = BackendServer::parse(server).expect("invariant: tests name valid servers");
        self.state.lock().backends.insert(address, server);
    }

    /// Registers an access token for a user.
    ///
    /// # Panics
    ///
    /// Panics if the address is invalid.
    pub fn add_token(&self, token: &str, address: &str) {
        let address = Address::parse(address).expect("invariant: tests name valid addresses");
        self.state.lock().tokens.insert(token.to_owned(), address);
    }

    /// Marks an account as that of a submission server.
    pub fn add_submission_user(&self, account: AccountId) {
        self.state.lock().submission_users.insert(account);
    }

    /// Makes this content unreadable, as if corrupted on every replica. Its summary remains.
    pub fn damage_content(&self, content: &[u8]) {
        let mut state = self.state.lock();
        let damaged = state.blobs_of(content);
        state.unreadable.extend(damaged);
    }

    /// Removes this content's summary, which cannot be rebuilt.
    pub fn damage_summary(&self, content: &[u8]) {
        let mut state = self.state.lock();
        for blob in state.blobs_of(content) {
            state.summaries.remove(&blob);
        }
    }

    /// Fails the next calls with these errors, one each, in order.
    pub fn fail_next(&self, errors: impl IntoIterator<Item = StoreError>) {
        let mut faults: Vec<_> = errors.into_iter().collect();
        faults.reverse();
        self.state.lock().faults = faults;
    }

    /// Rejects logins while this many sessions exist.
    pub fn limit_sessions(&self, sessions_max: usize) {
        self.state.lock().sessions_max = sessions_max;
    }

    /// Makes a small read return all messages that fit, as a storage node does, instead of only the first.
    pub fn serve_full_small_reads(&self) {
        self.state.lock().has_full_small_reads = true;
    }

    /// Allows every session to change its account's limits, as for a privileged master user.
    pub fn let_sessions_set_limits(&self) {
        self.state.lock().sessions_set_limits = true;
    }

    /// Sets how far COPY to Trash may exceed the quota.
    pub fn set_trash_allowance(&self, allowance: QuotaUsage) {
        self.state.lock().trash_allowance = allowance;
    }

    /// Starts retaining deleted mail.
    pub fn keep_deleted(&self, self_service: SelfServicePolicy) {
        self.state.lock().deleted = Some(self_service);
    }

    /// Simulates a racing session that sets this flag on every message of the mailbox just before the next STORE.
    pub fn race_next_store(&self, flag: SystemFlag) {
        self.state.lock().racing_flag = Some(flag);
    }

    /// Simulates a racing session that applies these commands just before the next poll for changes.
    pub fn race_next_poll(&self, commands: Vec<MessageCommand>) {
        self.state.lock().racing_poll = commands;
    }

    /// Simulates a racing session that applies this command just before the next search.
    pub fn race_next_search(&self, command: Command) {
        self.state.lock().racing_search = Some(command);
    }

    /// Applies this command right before the next change that a session requests.
    pub fn race_next_change(&self, command: Command) {
        self.state.lock().racing_change = Some(command);
    }

    /// Applies the next `count` writes but loses their replies.
    pub fn lose_replies(&self, count: u32) {
        self.state.lock().lost_replies = count;
    }

    /// Fails the next `count` uploads on `finish`.
    pub fn break_uploads(&self, count: u32) {
        self.state.lock().broken_uploads = count;
    }

    /// Ends every watch, as if the node serving it were lost.
    pub fn break_watches(&self) {
        let watches = std::mem::take(&mut self.state.lock().watches);
        watches.cancel();
    }

    /// Returns the session token of the last call.
    #[must_use]
    pub fn last_token(&self) -> Bytes {
        self.state.lock().last_token.clone()
    }

    /// Counts the calls of the mail port so far.
    #[must_use]
    pub fn calls(&self) -> u64 {
        self.state.lock().calls
    }

    /// Counts the blobs that are stored.
    #[must_use]
    pub fn blobs(&self) -> usize {
        self.state.lock().blobs.len()
    }

    /// Sends a notice to every session of the store.
    pub fn notify_sessions(&self, notice: &SessionNotice) {
        let senders: Vec<_> = self.state.lock().sessions.values().flatten().cloned().collect();
        for sender in senders {
            // A session that no longer listens has ended.
            let _ = sender.try_send(notice.clone());
        }
    }

    /// Resolves an address to its account.
    #[must_use]
    pub fn account_of(&self, address: &Address) -> Option<AccountId> {
        self.state.lock().logins.get(address).map(|(account, _)| *account)
    }

    /// Counts the sessions that are registered.
    #[must_use]
    pub fn sessions(&self) -> usize {
        self.state.lock().sessions.len()
    }

    /// Applies a command as a leader does after commit.
    pub fn apply(
        &self,
        account: AccountId,
        request: Option<RequestId>,
        command: Command,
    ) -> Result<Reply, StoreError> {
        let mut state = self.state.lock();
        let state = &mut *state;
        state.index += 1;
        state.time = Timestamp(state.time.0 + 1);
        let command = match &state.deleted {
            Some(self_service) => command.with_undelete(self_service),
            None => command,
        };
        let command = command.keeping_inbox().with_trash_allowance(state.trash_allowance);
        let entry = Entry {
            subject: Subject::Account(account),
            request,
            time: state.time,
            command: command.with_access_key(|| access_key(state.index)),
            inline_blobs: Vec::new(),
            policy: Some(EntryPolicy::default()),
        };
        let rows = state.accounts.get_mut(&account).ok_or(StoreError::Unauthorized)?;
        let applied = mailstore_engine::apply(rows, state.index, &entry)
            .map_err(|error| StoreError::Internal(error.to_string()))?;
        for event in applied.events {
            // There may be no watchers.
            let _ = self.events.send(event);
        }
        Ok(applied.reply?)
    }

    /// Stores content and its summary.
    pub(crate) fn put(&self, content: Vec<u8>) -> BlobId {
        let blob = BlobId::of(&content);
        let summary = Summary::of(&content).map(Summary::into_bytes).unwrap_or_default();
        let mut state = self.state.lock();
        state.summaries.insert(blob, Bytes::from(summary));
        state.blobs.insert(blob, Bytes::from(content));
        blob
    }

    fn subscribe_inbox(&self, account: AccountId) {
        let subscribe = MailboxCommand::Subscribe { name: MailboxName::inbox(), subscribed: true };
        self.apply(account, None, Command::Mailbox(subscribe)).expect("invariant: INBOX can be subscribed");
    }
}

/// Returns a distinct key for each log index.
fn access_key(index: u64) -> AccessKey {
    let mut key = [7; 32];
    key[..8].copy_from_slice(&index.to_be_bytes());
    AccessKey(key)
}

fn special_mailboxes() -> Vec<(MailboxName, SpecialUse)> {
    let uses = [
        ("Archive", SpecialUse::ARCHIVE),
        ("Drafts", SpecialUse::DRAFTS),
        ("Junk", SpecialUse::JUNK),
        ("Sent", SpecialUse::SENT),
        ("Trash", SpecialUse::TRASH),
    ];
    let named = uses.map(|(name, special_use)| MailboxName::parse(name).map(|name| (name, special_use)));
    named.into_iter().flatten().collect()
}
