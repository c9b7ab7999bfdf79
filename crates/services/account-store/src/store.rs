//! The store, its components, and the mapping of accounts to groups.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use accounts::AccountRouter;
use mailstore::command::Subject;
use mailstore::time::Timestamp;
use mailstore::{AccountId, GroupId, StoreError};
use parking_lot::{Mutex, RwLock};
use replicas::{Content, Environment, Pool, PoolWaits, Replication};
use tokio::sync::mpsc;
use topology::{FeatureLevel, SlotMap};

use crate::authorise::{RemoteUsers, SilentGroups};
use crate::budgets::Budgets;
use crate::fair_pool::FairPool;
use crate::history::PendingTallies;
use crate::last_use::NotedUses;
use crate::losses::Losses;
use crate::offloaded::Recalls;
use crate::options::StoreOptions;
use crate::pack_map::PackMaps;
use crate::sending::Senders;
use crate::sessions::SessionRegistry;
use crate::tokens::Tokens;
use crate::watch::WatchHub;

/// The threads of one account for work that needs a CPU.
const COMPUTING_THREADS: usize = 2;
/// The threads of one account for work that waits for the disk: those of two reads of a folder.
const READING_THREADS: usize = 16;

/// The components of an [`AccountStore`].
pub struct StoreParts {
    /// Time and randomness.
    pub environment: Arc<dyn Environment>,
    /// The node's replicas.
    pub replication: Arc<dyn Replication>,
    /// Message content.
    pub content: Arc<dyn Content>,
    /// The watchers. Like the sessions, they receive the replicas' events, and so exist before the store.
    pub watchers: Arc<WatchHub>,
    /// The logged-in sessions.
    pub sessions: Arc<SessionRegistry>,
    /// Maps slots to groups.
    pub slots: SlotMap,
    /// Verifies tokens.
    pub keys: sasl::KeyRing,
    /// Signs tokens.
    pub signer: sasl::TokenSigner,
}

/// Reads, changes and authorises access to the accounts of the groups that a node leads. Cheap to clone.
#[derive(Clone)]
pub struct AccountStore {
    inner: Arc<Inner>,
}

struct Inner {
    options: StoreOptions,
    started: Timestamp,
    environment: Arc<dyn Environment>,
    replication: Arc<dyn Replication>,
    content: Arc<dyn Content>,
    content_pool: Pool,
    search_pool: FairPool,
    body_pool: FairPool,
    disk_pool: FairPool,
    read_waits: PoolWaits,
    script_pool: FairPool,
    slots: RwLock<Arc<SlotMap>>,
    watchers: Arc<WatchHub>,
    sessions: Arc<SessionRegistry>,
    tokens: Tokens,
    budgets: Budgets,
    remote_users: RemoteUsers,
    pack_maps: PackMaps,
    recalls: Recalls,
    losses: Losses,
    tallies: Mutex<PendingTallies>,
    senders: Senders,
    /// Whether a user has called lately.
    user_mark: AtomicBool,
    noted_uses: NotedUses,
    silent_groups: SilentGroups,
    /// Routes to all accounts. Set while the background tasks run.
    router: RwLock<Option<AccountRouter>>,
    growth_subscriber: OnceLock<mpsc::Sender<AccountId>>,
}

/// Keeps a router installed in a store, and removes it on drop because the router references the store's node.
pub struct RouterGuard<'a>(&'a AccountStore);

impl Drop for RouterGuard<'_> {
    fn drop(&mut self) {
        *self.0.inner.router.write() = None;
    }
}

impl AccountStore {
    /// Creates a store from its components.
    #[must_use]
    pub fn new(options: StoreOptions, parts: StoreParts) -> Self {
        let clock = Arc::clone(&parts.environment);
        let read_waits = PoolWaits::new(parts.environment.runnable_clock());
        let content_pool = Pool::new(
            parts.environment.blocking_work(),
            options.content_readers,
            options.content_readers_waiting,
        )
        .reporting_to(read_waits.clone());
        let tallies = PendingTallies::new(options.budgets.tallies_bytes, parts.environment.steady_now());
        let share = |eighths: usize, per_account| {
            FairPool::new(content_pool.clone(), options.content_readers * eighths / 8, per_account)
        };
        let inner = Inner {
            search_pool: share(2, COMPUTING_THREADS),
            body_pool: share(2, COMPUTING_THREADS),
            disk_pool: share(3, READING_THREADS),
            read_waits,
            script_pool: share(2, COMPUTING_THREADS),
            content_pool,
            tokens: Tokens::new(parts.keys, parts.signer, Arc::new(move || clock.uptime())),
            started: parts.environment.steady_now(),
            environment: parts.environment,
            replication: parts.replication,
            content: parts.content,
            slots: RwLock::new(Arc::new(parts.slots)),
            watchers: parts.watchers,
            sessions: parts.sessions,
            router: RwLock::default(),
            budgets: Budgets::default(),
            remote_users: RemoteUsers::default(),
            pack_maps: PackMaps::default(),
            recalls: Recalls::default(),
            losses: Losses::default(),
            tallies: Mutex::new(tallies),
            senders: Senders::default(),
            user_mark: AtomicBool::default(),
            noted_uses: NotedUses::default(),
            silent_groups: SilentGroups::default(),
            growth_subscriber: OnceLock::new(),
            options,
        };
        Self { inner: Arc::new(inner) }
    }

    /// Records that a user is logging in, or that a session has called.
    pub fn mark_user(&self) {
        self.inner.user_mark.store(true, Ordering::Relaxed);
    }

    /// Returns whether a user has logged in or called since the last call of this.
    #[must_use]
    pub fn take_user_mark(&self) -> bool {
        self.inner.user_mark.swap(false, Ordering::Relaxed)
    }

    pub(crate) fn noted_uses(&self) -> &NotedUses {
        &self.inner.noted_uses
    }

    pub(crate) fn silent_groups(&self) -> &SilentGroups {
        &self.inner.silent_groups
    }

    pub(crate) fn options(&self) -> &StoreOptions {
        &self.inner.options
    }

    /// Returns when this node started, if neither a peer nor a backup would show that its data has been put back from a copy.
    pub(crate) fn unwitnessed_start(&self) -> Option<Timestamp> {
        if !self.options().may_be_put_back || self.feature_level() < FeatureLevel::PACED_NUMBERS {
            return None;
        }
        let has_peer = self.replication().known_topology().is_some_and(|known| known.nodes.len() > 1);
        (!has_peer).then_some(self.inner.started)
    }

    pub(crate) fn budgets(&self) -> &Budgets {
        &self.inner.budgets
    }

    pub(crate) fn tallies(&self) -> &Mutex<PendingTallies> {
        &self.inner.tallies
    }

    pub(crate) fn senders(&self) -> &Senders {
        &self.inner.senders
    }

    pub(crate) fn remote_users(&self) -> &RemoteUsers {
        &self.inner.remote_users
    }

    pub(crate) fn pack_maps(&self) -> &PackMaps {
        &self.inner.pack_maps
    }

    pub(crate) fn recalls(&self) -> &Recalls {
        &self.inner.recalls
    }

    /// Returns the bodies that readers could not get.
    #[must_use]
    pub fn losses(&self) -> &Losses {
        &self.inner.losses
    }

    /// Returns the source of time and randomness.
    pub fn environment(&self) -> &dyn Environment {
        &*self.inner.environment
    }

    /// Returns a time that is unaffected by wall clock steps, for entries, tokens and deadlines.
    pub fn steady_now(&self) -> Timestamp {
        self.environment().steady_now()
    }

    /// Returns the node's replicas.
    pub fn replication(&self) -> &dyn Replication {
        &*self.inner.replication
    }

    /// Returns the feature level that every node supports.
    pub fn feature_level(&self) -> FeatureLevel {
        self.inner.replication.feature_level()
    }

    /// Returns whether accounts may store [what they learn](mailstore::login_method::SourceFindings) from an identity source.
    pub fn keeps_source_findings(&self) -> bool {
        self.feature_level() >= FeatureLevel::SOURCE_FINDINGS
    }

    /// Returns whether an update of the index for JMAP may carry only the mailboxes that have changed.
    pub fn merges_indexed_mailboxes(&self) -> bool {
        self.feature_level() >= FeatureLevel::MERGED_INDEX_MAILBOXES
    }

    /// Returns the storage of message content.
    pub fn content_store(&self) -> &dyn Content {
        &*self.inner.content
    }

    /// Returns the pool for content reads and other blocking work that clients wait for.
    pub fn content_pool(&self) -> &Pool {
        &self.inner.content_pool
    }

    /// Returns the share of the content pool for searching and sorting what is in memory.
    pub fn search_pool(&self) -> &FairPool {
        &self.inner.search_pool
    }

    /// Returns the share of the content pool for searching and measuring bodies.
    pub(crate) fn body_pool(&self) -> &FairPool {
        &self.inner.body_pool
    }

    /// Returns the share of the content pool for reading many summaries or bodies.
    pub fn disk_pool(&self) -> &FairPool {
        &self.inner.disk_pool
    }

    /// Returns the requests that have waited long for the content pool or one of its shares.
    pub fn read_waits(&self) -> &PoolWaits {
        &self.inner.read_waits
    }

    /// Returns the share of the content pool for scripts, which is separate so that searches do not delay deliveries.
    pub fn script_pool(&self) -> &FairPool {
        &self.inner.script_pool
    }

    /// Returns the watchers of accounts and mailboxes.
    pub fn watchers(&self) -> &Arc<WatchHub> {
        &self.inner.watchers
    }

    /// Returns the logged-in sessions.
    pub fn sessions(&self) -> &Arc<SessionRegistry> {
        &self.inner.sessions
    }

    /// Returns the signer and verifier of tokens.
    pub fn tokens(&self) -> &Tokens {
        &self.inner.tokens
    }

    /// Installs the router to the accounts of all groups, until the guard is dropped.
    pub fn install_router(&self, router: AccountRouter) -> RouterGuard<'_> {
        *self.inner.router.write() = Some(router);
        RouterGuard(self)
    }

    /// Returns the router to the accounts of all groups.
    ///
    /// # Errors
    /// [`StoreError::Unavailable`] if none is installed.
    pub fn router(&self) -> Result<AccountRouter, StoreError> {
        let router = self.inner.router.read().clone();
        router.ok_or(StoreError::unavailable("this node is still starting"))
    }

    /// Sends `subscriber` the account of each commit that adds data, unless the channel is full. Only the first call has an
    /// effect.
    pub fn subscribe_to_growth(&self, subscriber: mpsc::Sender<AccountId>) {
        self.inner.growth_subscriber.get_or_init(|| subscriber);
    }

    pub(crate) fn report_growth(&self, account: AccountId) {
        if let Some(subscriber) = self.inner.growth_subscriber.get() {
            // The account is reported again at its next commit.
            let _ = subscriber.try_send(account);
        }
    }

    /// Replaces the slot map.
    pub fn adopt_slots(&self, slots: SlotMap) {
        let before = std::mem::replace(&mut *self.inner.slots.write(), Arc::new(slots));
        if before != self.slots() {
            self.begin_tallies(None);
        }
    }

    fn slots(&self) -> Arc<SlotMap> {
        Arc::clone(&self.inner.slots.read())
    }

    /// Returns the group that owns an account.
    pub fn group_of(&self, account: AccountId) -> GroupId {
        self.slots().group_of(account.slot())
    }

    /// Returns the group that owns a subject.
    pub fn group_of_subject(&self, subject: &Subject) -> GroupId {
        match subject {
            Subject::Account(account) => self.group_of(*account),
            Subject::Address(address) => self.slots().group_of(address.slot()),
            Subject::Domain(domain) => self.slots().group_of(domain.slot()),
            // The subject does not identify a group. Group 0 has no such header and rejects it.
            Subject::Header => GroupId(0),
        }
    }
}
