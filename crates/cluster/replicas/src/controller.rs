//! The controller: executes the topology's replica changes step by step, moves slots, chooses leaders and splits groups.
//!
//! It runs on every storage node but is only active on the leader of group 0. Each operation is recorded in the
//! topology before it starts and each step is idempotent, so a new leader resumes where the last one stopped. It also
//! compares the other groups with the topology from time to time, and corrects their voters by the same steps.

mod audit;
mod change;
mod dead_targets;
mod growth;
mod leaders;
mod nodes;
mod repairs;
mod slots;
mod splits;
mod standbys;
mod submit;

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use jobs::{JobName, Runner, Schedule};
use tokio::sync::{Mutex, watch};
use tokio_util::sync::CancellationToken;
use topology::{NodeLiveness, PlanLimits, Topology};

use crate::replicas::Replicas;
use crate::replication::Replication;
pub(crate) use growth::Growth;
use leaders::Leaders;
use nodes::LivenessTracker;
use repairs::Repairs;
use splits::{Splits, Splitter};

/// Maximum number of groups processed concurrently.
const CONCURRENT_GROUPS_MAX: usize = 8;
/// After a change has started, this many rounds follow at a shorter interval. A change takes several rounds, and for a
/// small group the pauses would take longer than the copy.
const FAST_ROUNDS: u32 = 10;
/// The interval is divided by this for those rounds.
const FAST_ROUND_SHARE: u32 = 10;

/// Controller settings.
#[derive(Clone, Debug)]
pub struct ControllerOptions {
    /// Delay between rounds.
    pub interval: Duration,
    /// How long a node is unreachable before its replicas are recreated elsewhere.
    pub node_gone_after: Duration,
    /// Maximum concurrent replica changes that involve one node.
    pub changes_per_node_max: usize,
    /// Whether replicas are rebalanced onto new nodes automatically; `None` for the default at the cluster's feature level.
    pub rebalances: Option<bool>,
    /// The size above which a group always splits, in bytes; zero disables splits. `None` for the default.
    pub group_bytes_max: Option<u64>,
    /// The initial topology, if this node may bootstrap the cluster.
    pub initial_topology: Option<Box<Topology>>,
}

/// The controller of a node: what its jobs share.
pub struct Controller {
    replicas: Replicas,
    options: ControllerOptions,
    liveness: Mutex<LivenessTracker>,
    splitter: Mutex<Splitter>,
    /// Signals that a change or a step of a split has started.
    started: watch::Sender<()>,
}

impl Controller {
    /// Creates the controller for a node's replicas.
    #[must_use]
    pub fn new(replicas: Replicas, options: ControllerOptions) -> Self {
        replicas
            .set_growth(Growth { rebalances: options.rebalances, group_bytes_max: options.group_bytes_max });
        Self {
            replicas,
            options,
            liveness: Mutex::default(),
            splitter: Mutex::default(),
            started: watch::Sender::new(()),
        }
    }

    /// Runs until `stop` is cancelled. Every step is recorded, so the next round of any controller completes an interrupted one.
    pub fn run(self, stop: CancellationToken) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let this = Arc::new(self);
            let Self { replicas, options, .. } = &*this;
            let mut runner = Runner::new(replicas.jobs());
            runner.spawn(this.schedule(JobName::ReplicaChanges), Repairs::new(&this));
            replicas.spawn_bootstrap(&mut runner);
            // Below the floor, the controller only bootstraps the cluster and changes replicas.
            let at_floor = async {
                if stop.run_until_cancelled(replicas.reach_floor()).await.is_none() {
                    return;
                }
                let mut runner = Runner::new(replicas.jobs());
                runner.spawn(this.schedule(JobName::Leaders), Leaders::new(&this));
                runner.spawn(this.schedule(JobName::Splits), Splits::new(&this));
                slots::spawn_mover(&mut runner, replicas, options.interval);
                replicas.spawn_measuring(&mut runner);
                runner.run(stop.clone()).await;
            };
            tokio::join!(runner.run(stop.clone()), at_floor);
        })
    }

    /// A failure never delays the next round, which may be the one that ends a pause in writes.
    fn schedule(&self, name: JobName) -> Schedule {
        let interval = self.options.interval;
        Schedule::new(name, interval / FAST_ROUND_SHARE, interval).starting_after(self.interval())
    }

    fn interval(&self) -> Duration {
        self.replicas.poll_interval(self.options.interval)
    }

    /// Returns the cached topology and the state of its nodes, if this node leads group 0. That suffices to see that there is nothing
    /// to do, and wakes no quiesced group.
    async fn observe_known(&self) -> Option<(Arc<Topology>, NodeLiveness)> {
        if !self.replicas.leads_topology() {
            *self.liveness.lock().await = LivenessTracker::default();
            return None;
        }
        let known = self.replicas.topology_cache().get()?;
        let observed = self.observe(&known).await;
        Some((known, observed))
    }

    async fn observe(&self, topology: &Topology) -> NodeLiveness {
        self.liveness.lock().await.probe(&self.replicas, topology).await
    }

    fn limits(&self) -> PlanLimits {
        let known = self.replicas.topology_cache().get();
        PlanLimits {
            gone_after: self.options.node_gone_after,
            changes_per_node_max: self.options.changes_per_node_max,
            balances: known.is_some_and(|known| self.replicas.growth().rebalances(&known)),
        }
    }

    /// Gives each job its [`FAST_ROUNDS`].
    fn hurry(&self) {
        self.started.send_replace(());
    }
}

/// Ends a job's next pauses early after a change has started.
struct FastRounds {
    started: watch::Receiver<()>,
    left: u32,
    pause: Duration,
}

impl FastRounds {
    fn of(controller: &Controller) -> Self {
        Self {
            started: controller.started.subscribe(),
            left: 0,
            pause: controller.options.interval / FAST_ROUND_SHARE,
        }
    }

    /// Completes when a fast round is due. Cancel-safe.
    async fn next(&mut self) {
        if self.left == 0 || self.started.has_changed().unwrap_or(false) {
            let started = self.started.changed().await;
            debug_assert!(started.is_ok(), "each job keeps its controller alive");
            self.left = FAST_ROUNDS;
        }
        self.left -= 1;
        tokio::time::sleep(self.pause).await;
    }
}
