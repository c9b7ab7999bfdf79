//! The router's configuration and routing table.

mod calls;
mod leader_search;
mod leaders;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use mailstore::backend::DefaultBackends;
use mailstore::ids::{RequestId, SessionId};
use mailstore::ports::{BackendDelivery, StorageNode};
use mailstore::time::Timestamp;
use mailstore::{AccountId, GroupId, StoreError};
use opentelemetry::metrics::Meter;
use parking_lot::{Mutex, RwLock};
use rand::Rng;
use rpc::Links;
use throttle::WaitLog;

use crate::account_turns::AccountTurns;
use crate::deferral::{AWAITED, Deferral};
use crate::destination::Destination;
use crate::durations::{Durations, RequestTimer};
use crate::group_gate::GroupGates;
use crate::hedge::HedgeBudget;
use crate::lanes::Lanes;
use crate::layout::Layout;
use crate::leader_check::LeaderChecks;
use crate::passthrough::Backends;
use crate::read_ahead::ReadAhead;
use crate::refusal_log::RefusalLog;
use crate::request_limiter::{RequestLimiter, RequestLimits};
use crate::retry::RetryPolicy;
use crate::returning_users::ReturningUsers;
use crate::spool::{Spool, SpoolOptions};
use crate::topology_access::TopologyAccess;
pub(crate) use calls::name_destination;

/// The default memory for reading ahead of fast clients.
const READ_AHEAD_BYTES: u64 = 32 * 1024 * 1024;

/// Reads the wall clock.
pub type Clock = Arc<dyn Fn() -> Timestamp + Send + Sync>;

/// Fills a buffer with random bytes, for new account ids and backoff jitter.
pub type Random = Arc<dyn Fn(&mut [u8]) + Send + Sync>;

/// Router configuration.
#[derive(Clone)]
pub struct RouterOptions {
    /// Retry deadline and backoff.
    pub retry_policy: RetryPolicy,
    /// Where content is spooled until it is stored.
    pub spool: SpoolOptions,
    /// The wall clock.
    pub clock: Clock,
}

/// Finds the leader of a group and implements the role-facing ports on top of the nodes. Cheap to clone.
#[derive(Clone)]
pub struct Router {
    inner: Arc<Inner>,
    /// The topology, which holds the API tokens.
    pub(crate) topology: Option<Arc<TopologyAccess>>,
    /// Set if no person waits for the calls through this handle.
    is_unattended: bool,
    /// Shortens the retries of those calls.
    patience: Option<Duration>,
}

/// The storage nodes, named as in the layout.
pub type Nodes = BTreeMap<String, Arc<dyn StorageNode>>;

/// The current routing table.
struct Routes {
    layout: Layout,
    nodes: Nodes,
    /// The request limiter of each node.
    limiters: BTreeMap<String, Arc<RequestLimiter>>,
}

struct Inner {
    routes: RwLock<Arc<Routes>>,
    /// The last known leader of each group.
    leaders: Mutex<HashMap<GroupId, String>>,
    /// The nodes that have not responded to their last call.
    silent: RwLock<BTreeSet<String>>,
    retry_policy: RetryPolicy,
    /// Preferred nodes for reads, nearest first.
    near: Vec<String>,
    request_limits: RequestLimits,
    links: Links,
    durations: Option<Durations>,
    spool: Arc<Spool>,
    read_ahead: ReadAhead,
    hedges: HedgeBudget,
    retry_waits: WaitLog,
    searches: AccountTurns,
    refusals: RefusalLog,
    leader_checks: LeaderChecks,
    gates: GroupGates,
    returning_users: ReturningUsers,
    backends: Backends,
    clock: Clock,
    random: Random,
}

impl Router {
    /// Returns a router over these nodes, which are named as in the layout.
    #[must_use]
    pub fn new(layout: Layout, nodes: Nodes, options: RouterOptions) -> Self {
        Self::with_random(layout, nodes, options, Arc::new(|buffer| rand::rng().fill_bytes(buffer)))
    }

    /// Returns a router with the given source of randomness, so that simulations are deterministic.
    #[must_use]
    pub fn with_random(layout: Layout, nodes: Nodes, options: RouterOptions, random: Random) -> Self {
        let inner = Inner {
            routes: RwLock::new(Arc::new(Routes {
                limiters: limiters(&nodes, RequestLimits::default(), None),
                layout,
                nodes,
            })),
            leaders: Mutex::default(),
            silent: RwLock::default(),
            retry_policy: options.retry_policy,
            near: Vec::new(),
            links: Links::default(),
            request_limits: RequestLimits::default(),
            durations: None,
            spool: Arc::new(Spool::new(options.spool)),
            read_ahead: ReadAhead::new(READ_AHEAD_BYTES),
            hedges: HedgeBudget::default(),
            retry_waits: WaitLog::default(),
            searches: AccountTurns::new(calls::SEARCHES_PER_USER_MAX),
            refusals: RefusalLog::default(),
            leader_checks: LeaderChecks::default(),
            gates: GroupGates::default(),
            returning_users: ReturningUsers::default(),
            backends: Backends::default(),
            clock: options.clock,
            random,
        };
        Self { inner: Arc::new(inner), topology: None, is_unattended: false, patience: None }
    }

    /// Switches to a new layout. Calls in flight use it from their next attempt.
    pub fn adopt(&self, mut layout: Layout, nodes: Nodes) {
        let mut limiters = self.inner.limiters(&nodes);
        let mut routes = self.inner.routes.write();
        layout.learn_from(&routes.layout);
        for (name, limiter) in &mut limiters {
            // Keep counting the requests in flight.
            if let Some(known) = routes.limiters.get(name) {
                *limiter = Arc::clone(known);
            }
        }
        *routes = Arc::new(Routes { layout, nodes, limiters });
    }

    /// Returns the feature level that all nodes are known to support.
    pub(crate) fn known_feature_level(&self) -> topology::FeatureLevel {
        self.inner.routes.read().layout.feature_level
    }

    fn routes(&self) -> Arc<Routes> {
        Arc::clone(&self.inner.routes.read())
    }

    /// Shares the spool budget of another router in this process. Call before cloning the router.
    #[must_use]
    pub fn with_spool_of(mut self, other: &Self) -> Self {
        if let Some(inner) = Arc::get_mut(&mut self.inner) {
            inner.spool = Arc::clone(&other.inner.spool);
        }
        self
    }

    /// Sets the memory for reading ahead of fast clients. Call before cloning the router.
    #[must_use]
    pub fn with_read_ahead(mut self, bytes: u64) -> Self {
        if let Some(inner) = Arc::get_mut(&mut self.inner) {
            inner.read_ahead = ReadAhead::new(bytes);
        }
        self
    }

    /// Sets the links whose length is not taken for overload. Call before cloning the router.
    #[must_use]
    pub fn with_links(mut self, links: Links) -> Self {
        if let Some(inner) = Arc::get_mut(&mut self.inner) {
            inner.links = links;
        }
        self
    }

    /// Limits the requests to each node. Call before cloning the router.
    #[must_use]
    pub fn with_request_limits(mut self, limits: RequestLimits) -> Self {
        if let Some(inner) = Arc::get_mut(&mut self.inner) {
            inner.request_limits = limits;
            inner.renew_limiters();
        }
        self
    }

    /// Records request latency per node. Call before cloning the router.
    #[must_use]
    pub fn with_meter(mut self, meter: &Meter) -> Self {
        if let Some(inner) = Arc::get_mut(&mut self.inner) {
            inner.durations = Some(Durations::new(meter));
            inner.renew_limiters();
        }
        self
    }

    /// Sets the preferred nodes for reads, nearest first: the in-process node, then those in the same zone. Call before
    /// cloning the router.
    #[must_use]
    pub fn with_near(mut self, near: Vec<String>) -> Self {
        if let Some(inner) = Arc::get_mut(&mut self.inner) {
            inner.near = near;
        }
        self
    }

    /// Sets the backends of users without an account here. Call before cloning the router.
    #[must_use]
    pub fn with_default_backends(mut self, default_backends: DefaultBackends) -> Self {
        if let Some(inner) = Arc::get_mut(&mut self.inner) {
            inner.backends.default_backends = default_backends;
        }
        self
    }

    /// Lets the removal of a domain reach the API tokens, and lets offloading be driven and waited for.
    #[must_use]
    pub fn with_topology(mut self, topology: TopologyAccess) -> Self {
        self.topology = Some(Arc::new(topology));
        self
    }

    /// Sets the transport that relays mail to backends. Call before cloning the router.
    #[must_use]
    pub fn with_backend_delivery(mut self, delivery: Arc<dyn BackendDelivery>) -> Self {
        if let Some(inner) = Arc::get_mut(&mut self.inner) {
            inner.backends.delivery = Some(delivery);
        }
        self
    }

    /// Returns a handle for calls that no person waits for, such as an MTA's. Their waits are not counted.
    #[must_use]
    pub fn unattended(self) -> Self {
        Self { is_unattended: true, ..self }
    }

    /// Returns the number of running and queued storage requests, and the total rejected.
    #[must_use]
    pub fn requests(&self) -> (usize, usize, u64) {
        let routes = self.routes();
        let counts = routes.limiters.values().map(|limiter| limiter.counts());
        counts.fold((0, 0, 0), |all, one| (all.0 + one.0, all.1 + one.1, all.2 + one.2))
    }

    /// Returns the waits for each storage node, by its name.
    #[must_use]
    pub fn node_waits(&self) -> Vec<(String, WaitLog)> {
        let routes = self.routes();
        let limiters = routes.limiters.iter();
        limiters.map(|(name, limiter)| (name.clone(), limiter.waits.clone())).collect()
    }

    /// Returns the waits of calls that found no node to serve them, as in a group without a leader.
    #[must_use]
    pub fn retry_waits(&self) -> &WaitLog {
        &self.inner.retry_waits
    }

    /// Returns the waits for message records and content, which several nodes or the bucket may serve.
    #[must_use]
    pub fn content_waits(&self) -> &WaitLog {
        &self.inner.read_ahead.waits
    }

    /// Returns whether so many requests are queued that new clients should be rejected.
    #[must_use]
    pub fn is_overloaded(&self) -> bool {
        let (_, waiting, _) = self.requests();
        let capacity = self.inner.request_limits.waiting_max.saturating_mul(self.routes().nodes.len());
        waiting > 0 && waiting * 2 >= capacity
    }

    /// Returns the spool space in use, out of [`SpoolOptions::total_bytes_max`].
    #[must_use]
    pub fn spooled_bytes(&self) -> u64 {
        self.inner.spool.taken_bytes()
    }

    pub(crate) fn spool(&self) -> &Arc<Spool> {
        &self.inner.spool
    }

    pub(crate) fn read_ahead(&self) -> &ReadAhead {
        &self.inner.read_ahead
    }

    pub(crate) fn returning_users(&self) -> &ReturningUsers {
        &self.inner.returning_users
    }

    /// Returns the nodes that have a replica of any group, except that of this process.
    #[must_use]
    pub fn other_nodes(&self) -> BTreeSet<String> {
        let nodes = self.groups().into_iter().flat_map(|group| self.candidates(group));
        nodes.filter(|name| !self.inner.near.contains(name)).collect()
    }

    pub(crate) fn hedges(&self) -> &HedgeBudget {
        &self.inner.hedges
    }

    /// Logs a rejection, subject to throttling, and returns the result unchanged.
    pub fn log_refusal<T>(
        &self,
        account: Option<AccountId>,
        result: Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        result.inspect_err(|error| self.inner.refusals.note(account, error))
    }

    pub(crate) fn leader_checks(&self) -> &LeaderChecks {
        &self.inner.leader_checks
    }

    /// Returns the access to the topology, if the router has one.
    #[must_use]
    pub fn topology(&self) -> Option<&TopologyAccess> {
        self.topology.as_deref()
    }

    /// Returns the passthrough configuration.
    #[must_use]
    pub fn backends(&self) -> &Backends {
        &self.inner.backends
    }

    /// Reads the wall clock.
    #[must_use]
    pub fn now(&self) -> Timestamp {
        (self.inner.clock)()
    }

    /// Returns random bytes, such as for a unique id.
    #[must_use]
    pub fn random<const N: usize>(&self) -> [u8; N] {
        let mut data = [0; N];
        (self.inner.random)(&mut data);
        data
    }

    /// Returns a new request id, to be reused for every retry of one write.
    #[must_use]
    pub fn new_request(&self) -> RequestId {
        RequestId { session: SessionId(self.random()), sequence: 1, created: self.now() }
    }

    /// Returns a random fraction in `[0, 1)` for backoff jitter.
    pub(crate) fn jitter(&self) -> f64 {
        f64::from(u32::from_le_bytes(self.random())) / (f64::from(u32::MAX) + 1.0)
    }

    /// Returns whether a node of `cluster.nodes` has never joined.
    #[must_use]
    pub fn awaits_initial_node(&self) -> bool {
        self.routes().layout.awaits_initial_node()
    }

    /// Returns what has yet to return from a backup.
    #[must_use]
    pub fn deferral(&self) -> Arc<Deferral> {
        Arc::clone(&self.routes().layout.deferral)
    }

    /// Fails if a takeover has lost the group, whose restore takes longer than any caller waits. If this router serves the call of
    /// another one, that does not retry either.
    pub(crate) fn check_not_lost(&self, group: GroupId) -> Result<(), StoreError> {
        if self.routes().layout.lost.contains(&group) {
            tracing::debug!(group = group.0, "the group is being restored; not retrying");
            return Err(AWAITED);
        }
        Ok(())
    }

    pub(crate) fn may_lack_records(&self, slot: mailstore::Slot) -> bool {
        self.routes().layout.may_lack_records(slot)
    }

    /// Returns a handle whose calls give up after this time, for answers that may be partial.
    #[must_use]
    pub fn with_patience(self, patience: Duration) -> Self {
        Self { patience: Some(patience), ..self }
    }

    /// Returns the mail groups.
    #[must_use]
    pub fn groups(&self) -> Vec<GroupId> {
        self.routes().layout.slots().groups()
    }

    pub(crate) fn slots(&self) -> topology::SlotMap {
        self.routes().layout.slots().clone()
    }

    /// Resolves a destination to its current group.
    #[must_use]
    pub fn group_at(&self, destination: impl Into<Destination>) -> GroupId {
        match destination.into() {
            Destination::Slot(slot) => self.routes().layout.slots().group_of(slot),
            Destination::Group(group) => group,
        }
    }

    /// Starts timing a request that bypasses the node's limiter.
    pub(crate) fn time(&self, name: &str) -> Option<RequestTimer> {
        self.limiter(name)?.time()
    }

    /// Returns the log for the waits of such a request.
    pub(crate) fn waits_for(&self, name: &str) -> WaitLog {
        match self.limiter(name) {
            Some(limiter) if !self.is_unattended => limiter.waits.clone(),
            _ => WaitLog::default(),
        }
    }

    /// Returns the lanes to the likeliest leader of an account's group.
    pub(crate) fn lanes_of(&self, account: AccountId) -> Arc<Lanes> {
        let limiter = self.candidates(self.group_at(account)).pop().and_then(|name| self.limiter(&name));
        limiter.map(|limiter| Arc::clone(&limiter.lanes)).unwrap_or_default()
    }

    fn limiter(&self, name: &str) -> Option<Arc<RequestLimiter>> {
        self.routes().limiters.get(name).cloned()
    }

    pub(crate) fn node(&self, name: &str) -> Option<Arc<dyn StorageNode>> {
        self.routes().nodes.get(name).cloned()
    }
}

impl Inner {
    fn limiters(&self, nodes: &Nodes) -> BTreeMap<String, Arc<RequestLimiter>> {
        limiters(nodes, self.request_limits, self.durations.as_ref())
    }

    /// Recreates the limiters from the current options. Only valid before the first request.
    fn renew_limiters(&mut self) {
        let routes = Arc::clone(self.routes.get_mut());
        *self.routes.get_mut() = Arc::new(Routes {
            layout: routes.layout.clone(),
            nodes: routes.nodes.clone(),
            limiters: self.limiters(&routes.nodes),
        });
    }
}

fn limiters(
    nodes: &Nodes,
    limits: RequestLimits,
    durations: Option<&Durations>,
) -> BTreeMap<String, Arc<RequestLimiter>> {
    let limiter = |name: &String| {
        let durations = durations.map(|durations| durations.of(name));
        (name.clone(), Arc::new(RequestLimiter::new(limits).with_durations(durations)))
    };
    nodes.keys().map(limiter).collect()
}
