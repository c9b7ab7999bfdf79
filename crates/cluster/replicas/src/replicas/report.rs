//! Collects the status of all nodes and their replicas for operators.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use consensus::{NodeId, ReplicaId};
use futures::future::BoxFuture;
use futures::future::join_all;
use futures::{StreamExt, stream};
use mailstore::{GroupId, StoreError};
use parking_lot::Mutex;
use rpc::{ClusterAdmin, GroupControl, GroupView, NodeReport, ReplicaReport};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::Replicas;

/// Timeout of one request to a node.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum concurrent status requests per node.
const CONCURRENT_REQUESTS_MAX: usize = 16;
/// Interval between liveness probes, which measure how long a node has been unreachable.
const PROBE_INTERVAL: Duration = Duration::from_secs(5);

/// Serves the cluster status as seen from this node.
pub struct Reporter {
    replicas: Replicas,
    health: Mutex<BTreeMap<NodeId, NodeHealth>>,
}

/// The liveness of a node.
#[derive(Clone, Copy)]
struct NodeHealth {
    /// The time of the node's last response, or of the first probe if it never responded.
    at: Instant,
    /// Whether the node responded to the last probe.
    answers: bool,
}

impl NodeHealth {
    fn silent(self, now: Instant) -> Duration {
        if self.answers {
            Duration::ZERO
        } else {
            // Zero means reachable, so report at least one second.
            (now - self.at).max(Duration::from_secs(1))
        }
    }
}

impl Reporter {
    /// Creates the reporter for a node's replicas.
    #[must_use]
    pub fn new(replicas: Replicas) -> Self {
        Self { replicas, health: Mutex::default() }
    }

    /// Probes all nodes periodically until `stop` is cancelled.
    pub fn probe_loop(&self, stop: CancellationToken) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let probe_loop = async {
                let mut due = tokio::time::interval(PROBE_INTERVAL);
                due.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
                loop {
                    due.tick().await;
                    let placement = self.replicas.placement();
                    let asked = placement.nodes.keys().map(|node| self.probe(*node));
                    join_all(asked).await;
                }
            };
            // Cancel-safe: the state is only in memory.
            let _ = stop.run_until_cancelled(probe_loop).await;
        })
    }

    async fn probe(&self, node: NodeId) -> bool {
        let Some(control) = self.replicas.control_of(node) else {
            return self.record(node, false).is_zero();
        };
        // Any group will do: `NotLeader` also proves that the node is up.
        let answer = within(control.group_status(GroupId(0))).await;
        self.record(node, is_answer(&answer)).is_zero()
    }

    /// Records a probe result, and returns how long the node has been unreachable.
    fn record(&self, node: NodeId, answered: bool) -> Duration {
        let now = Instant::now();
        let mut health = self.health.lock();
        let last = health.entry(node).or_insert(NodeHealth { at: now, answers: answered });
        last.answers = answered;
        if answered {
            last.at = now;
        }
        last.silent(now)
    }

    /// Returns how long each other storage node has been unreachable, by name; zero if it responded to the last probe.
    /// Sends no requests.
    #[must_use]
    pub fn unreachable_durations(&self) -> BTreeMap<String, Duration> {
        let others = self.replicas.other_nodes().into_iter();
        let health = self.health.lock();
        let now = Instant::now();
        let unreachable_durations =
            others.filter_map(|(node, name)| Some((name, health.get(&node)?.silent(now))));
        unreachable_durations.collect()
    }

    async fn node_report(&self, node: NodeId, replicas: Vec<(GroupId, ReplicaId)>) -> NodeReport {
        let silent = |silent| NodeReport {
            node,
            silent,
            is_outdated: self.replicas.inner.generations.has_refused(node),
            diverged: self.replicas.inner.generations.diverged_on(node),
            ..NodeReport::default()
        };
        let Some(control) = self.replicas.control_of(node) else {
            return silent(self.record(node, false));
        };
        if !self.probe(node).await {
            return silent(self.record(node, false));
        }
        let control = &control;
        let asked = stream::iter(replicas).map(|(group, replica)| async move {
            let view = within(control.group_status(group)).await.ok()?;
            (view.replica == replica.0).then_some((group, view))
        });
        let answered = asked.buffered(CONCURRENT_REQUESTS_MAX).filter_map(futures::future::ready);
        let views: Vec<(GroupId, GroupView)> = answered.collect().await;
        let disk = within(control.disk_space(false)).await.ok();
        let spare_bytes = disk.as_ref().map(|disk| disk.spare_bytes);
        let replicas = views.iter().map(|(group, view)| replica_report(*group, view));
        NodeReport {
            node,
            reachable: true,
            settings_mismatch: None,
            silent: Duration::ZERO,
            replicas: replicas.collect(),
            disk_at_reserve: spare_bytes == Some(0) || views.iter().any(|(_, view)| view.disk_at_reserve),
            spare_bytes,
            disk_stall: views.iter().map(|(_, view)| view.disk_stall).max().unwrap_or_default(),
            certificate: views.iter().find_map(|(_, view)| view.certificate.clone()),
            backup: views.iter().find_map(|(_, view)| view.backup.clone()),
            layout: disk.as_ref().and_then(|disk| disk.layout.clone()),
            diverged: disk.map(|disk| disk.diverged).unwrap_or_default(),
            is_outdated: false,
        }
    }
}

impl Replicas {
    /// Finds a group's leader by asking its replicas.
    async fn leader_at(&self, group: GroupId) -> Option<Arc<dyn GroupControl>> {
        let asked = self.voter_nodes(group).into_iter().map(|node| async move {
            let control = self.control_of(node)?;
            let view = within(control.group_status(group)).await.ok()?;
            view.leads.then_some((view.term, control))
        });
        let leaders = join_all(asked).await.into_iter().flatten();
        // A partitioned leader may not know yet that it has been replaced.
        leaders.max_by_key(|(term, _)| *term).map(|(_, leader)| leader)
    }
}

pub(super) async fn within<T>(answer: impl Future<Output = Result<T, StoreError>>) -> Result<T, StoreError> {
    let answer = tokio::time::timeout(REQUEST_TIMEOUT, answer).await;
    answer.unwrap_or(Err(StoreError::OutcomeUnknown))
}

fn is_answer(answer: &Result<GroupView, StoreError>) -> bool {
    matches!(answer, Ok(_) | Err(StoreError::NotLeader { .. }))
}

fn replica_report(group: GroupId, view: &GroupView) -> ReplicaReport {
    let votes = |member: &rpc::MemberView| member.replica == view.replica && member.votes;
    ReplicaReport {
        group,
        replica: ReplicaId(view.replica),
        leads: view.leads,
        votes: view.members.iter().any(votes),
        term: view.term,
        leader: view.leader.map(ReplicaId),
        last_index: view.last_index,
        committed_index: view.committed_index,
        applied_index: view.applied_index,
        missing_blobs: view.missing_blobs,
        content_bytes: view.content_bytes,
        members: view.members.clone(),
        recovery_point: view.recovery_point,
        fitness: view.fitness,
    }
}

#[async_trait]
impl ClusterAdmin for Reporter {
    async fn report(&self) -> Result<Vec<NodeReport>, StoreError> {
        let placement = self.replicas.placement();
        let reports = placement.nodes.keys().map(|node| {
            let groups = placement.groups.iter();
            let there = groups.filter_map(|(id, group)| Some((*id, group.on(*node)?)));
            self.node_report(*node, there.collect())
        });
        let mut reports = join_all(reports).await;
        let reachable = reports.iter().filter(|report| report.reachable);
        let reachable: Vec<NodeId> = reachable.map(|report| report.node).collect();
        let mut mismatches = self.replicas.settings_mismatches(reachable).await;
        for report in &mut reports {
            report.settings_mismatch = mismatches.remove(&report.node);
        }
        Ok(reports)
    }

    async fn take_over(&self, request: rpc::TakeoverRequest) -> Result<(), StoreError> {
        self.replicas.order_takeover(&request, self.report().await?).await
    }

    async fn transfer_leader(&self, group: GroupId, node: NodeId) -> Result<(), StoreError> {
        let placement = self.replicas.placement();
        let replica = placement.groups.get(&group).and_then(|group| group.on(node));
        let replica = replica.ok_or(StoreError::unavailable("the node has no replica of the group"))?;
        let leader = self.replicas.leader_at(group).await;
        let leader = leader.ok_or(StoreError::unavailable("the group has no leader"))?;
        leader.transfer_leader(group, replica.0).await
    }
}
