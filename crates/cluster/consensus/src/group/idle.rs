//! Quiesces and wakes a replica, see [`crate::quiescence`].

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use mailstore::GroupId;
use openraft::LinearizerOption;
use tokio::time::Instant;
use xxhash_rust::xxh3::xxh3_64;

use super::Group;
use super::observation::Observation;
use crate::machine::Machine;
use crate::peers::Monitored;
use crate::quiescence::{Campaign, QuiescePoint, Quiescence};
use crate::{NodeId, ReplicaId, Result};

impl<M: Machine> Group<M> {
    /// Returns whether the group is quiesced: it is idle and sends no heartbeats. Any use wakes it.
    pub fn is_quiesced(&self) -> bool {
        self.quiescence.lock().is_quiesced()
    }

    /// Updates the quiescence state and starts or stops openraft's timers to match.
    pub(crate) fn update_quiescence<T>(&self, change: impl FnOnce(&mut Quiescence) -> T) -> T {
        let mut quiescence = self.quiescence.lock();
        let rested = quiescence.quiesced_at();
        let planned = quiescence.campaign();
        let timers = (quiescence.ticks(), quiescence.elects());
        let result = change(&mut quiescence);
        if (quiescence.ticks(), quiescence.elects()) != timers {
            // Under the lock, so that the timers and the state change in the same order.
            self.raft.runtime_config().tick(quiescence.ticks());
            self.raft.runtime_config().elect(quiescence.elects());
        }
        if quiescence.campaign() != planned {
            self.campaign_changed.notify_one();
        }
        if quiescence.quiesced_at() != rested {
            self.activity.record();
        }
        result
    }

    /// Wakes the group before use. A woken leader first confirms its leadership with a quorum, because its lease has
    /// expired.
    ///
    /// # Errors
    /// [`crate::Error::NotLeader`] and [`crate::Error::NoQuorum`].
    pub(crate) async fn wake(&self) -> Result<()> {
        self.fence.check()?;
        if self.update_quiescence(|quiescence| quiescence.record_use(Instant::now())) {
            self.confirm_leadership().await?;
        }
        Ok(())
    }

    /// Confirms leadership with a quorum, as a leader that was quiesced must before it serves anything.
    async fn confirm_leadership(&self) -> Result<()> {
        let option = LinearizerOption::from(openraft::ReadPolicy::ReadIndex);
        self.ensure_linearizable(option).await?;
        self.update_quiescence(Quiescence::on_quorum_confirmed);
        Ok(())
    }

    /// Records that a message from the leader has been handled.
    pub(crate) fn on_leader_message(&self) {
        self.update_quiescence(|quiescence| quiescence.heard(Instant::now()));
    }

    /// Records a vote request and returns whether to reject it because the leader is alive.
    pub(crate) fn on_vote_request(&self) -> bool {
        if !self.is_quiesced() {
            return false;
        }
        let campaign = self.campaign_in(&self.observe(), self.election_timeout());
        self.update_quiescence(|quiescence| quiescence.on_vote_request(Instant::now(), campaign))
    }

    /// Starts each scheduled campaign when it is due. Never returns.
    pub(crate) async fn campaign_when_due(&self) {
        loop {
            let due = self.quiescence.lock().campaign();
            let wait = async {
                match due {
                    Some(campaign) => tokio::time::sleep_until(campaign.at).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                biased;
                () = self.campaign_changed.notified() => {}
                () = wait => self.begin_campaign().await,
            }
        }
    }

    async fn begin_campaign(&self) {
        let observed = self.observe();
        let pause = self.campaign_pause(&observed);
        let begins = self.update_quiescence(|quiescence| {
            quiescence.begin_campaign(Instant::now(), observed.follows(), pause)
        });
        if begins && let Err(error) = self.campaign().await {
            tracing::debug!(group = self.id.0, %error, "failed to start an election");
        }
    }

    fn campaign_in(&self, observed: &Observation, delay: Duration) -> Option<Campaign> {
        observed.follows().map(|against| Campaign { at: Instant::now() + delay, against })
    }

    /// Returns the election timeout of a follower that has stopped ticking, counted as if it had just heard from its
    /// leader.
    fn election_timeout(&self) -> Duration {
        let min = self.options.election_timeout_min;
        let max = self.options.election_timeout_max;
        min + self.jitter(0, max.saturating_sub(min))
    }

    /// Returns how long a replica that has resumed voting waits before it campaigns. If the leader died while this
    /// replica withheld its vote, another replica has been requesting that vote ever since, and both would vote for
    /// themselves. The delay also staggers replicas that started at the same time.
    pub(super) fn campaign_holdoff(&self) -> Duration {
        let observed = self.observe();
        self.campaign_pause(&observed) + self.options.campaign_stagger() * (self.rank(&observed) + 1)
    }

    /// Returns the delay between two campaigns of one replica: one stagger interval for each other voter, so that all
    /// get a turn.
    fn campaign_pause(&self, observed: &Observation) -> Duration {
        let others = u32::try_from(observed.voters.len()).unwrap_or(u32::MAX).max(2) - 1;
        self.options.campaign_stagger() * others
    }

    /// Returns this replica's rank among the leader's possible successors. It varies by group, so that the groups of a
    /// dead node do not all fail over to the same node.
    fn rank(&self, observed: &Observation) -> u32 {
        let successors = observed.voters.iter().filter(|voter| Some(**voter) != observed.leader);
        let before = successors.clone().take_while(|successor| **successor != self.replica);
        let [count, position] =
            [successors.count(), before.count()].map(|count| u32::try_from(count).unwrap_or(0));
        let count = count.max(1);
        (position + count - self.succession_offset() % count) % count
    }

    /// Returns a deterministic fraction of `span` that varies by replica, group and term.
    fn jitter(&self, term: u64, span: Duration) -> Duration {
        let named = [u64::from(self.id.0), self.replica.0, term].map(u64::to_le_bytes);
        let share = xxh3_64(named.as_flattened()) % 1024;
        span * u32::try_from(share).unwrap_or(0) / 1024
    }
}

impl<M: Machine> Monitored for Group<M> {
    fn group(&self) -> GroupId {
        self.id
    }

    fn replica(&self) -> ReplicaId {
        self.replica
    }

    fn observe(&self) -> Arc<Observation> {
        Self::observe(self)
    }

    fn record_role(&self, observed: &Observation) -> bool {
        let term = observed.leads.then_some(observed.term);
        self.update_quiescence(|quiescence| quiescence.leads(Instant::now(), term))
    }

    fn check_leader(&self, observed: &Observation, absent: &dyn Fn(&NodeId) -> bool, waits_for_disks: bool) {
        self.update_heartbeats(waits_for_disks || self.has_quorum_contact());
        let now = Instant::now();
        let quiesce_point = match observed.quiesce_point() {
            Some(point) if observed.is_complete(self.replica) && !observed.others.iter().any(absent) => {
                Some(point)
            }
            _ => None,
        };
        self.update_quiescence(|quiescence| match (quiescence.offered(), quiesce_point) {
            (Some(offered), Some(quiesce_point)) if offered == quiesce_point => {}
            (Some(_), _) => quiescence.withdraw(now),
            (None, Some(quiesce_point)) if quiescence.is_idle(now, self.options.quiesce_after) => {
                quiescence.offer(quiesce_point, &observed.others);
            }
            (None, _) => {}
        });
    }

    fn set_fenced(&self, is_fenced: bool) {
        if self.fence.set(is_fenced) {
            tracing::debug!(group = self.id.0, is_fenced, "changed the fence for a hung disk");
        }
    }

    fn deposed(&self) {
        self.update_heartbeats(true);
        self.update_quiescence(|quiescence| quiescence.withdraw(Instant::now()));
    }

    fn leader_lost(&self, observed: &Observation) {
        if !observed.voters.contains(&self.replica) {
            return;
        }
        let heard_at = self.quiescence.lock().heard_at();
        let leased_until = heard_at.unwrap_or_else(Instant::now) + self.options.election_timeout_max;
        let begins = [Some(Instant::now()), Some(leased_until), self.withheld_until];
        let begins = begins.into_iter().flatten().max().unwrap_or(leased_until);
        let turn = self.options.campaign_stagger();
        let delay = turn * self.rank(observed) + self.jitter(observed.term, turn / 4);
        if let Some(against) = observed.follows() {
            let at = begins + delay;
            self.update_quiescence(|quiescence| quiescence.leader_lost(Campaign { at, against }));
        }
    }

    fn is_quiesced(&self) -> bool {
        Self::is_quiesced(self)
    }

    fn offered(&self) -> Option<QuiescePoint> {
        self.quiescence.lock().offered()
    }

    fn accepted(&self, by: NodeId, quiesce_point: QuiescePoint) {
        let observed = self.observe();
        self.update_quiescence(|quiescence| quiescence.accepted(by, quiesce_point, &observed.others));
    }

    fn refused(&self, quiesce_point: QuiescePoint) {
        self.update_quiescence(|quiescence| {
            if quiescence.offered() == Some(quiesce_point) {
                quiescence.withdraw(Instant::now());
            }
        });
    }

    fn followed(&self, node: NodeId) -> Option<QuiescePoint> {
        self.quiescence.lock().followed(node)
    }

    fn follow_quiesced(&self, quiesce_point: QuiescePoint, guard: NodeId) -> bool {
        let observed = self.observe();
        let agrees =
            !observed.leads && observed.quiesce_point() == Some(quiesce_point) && !self.withholds_votes();
        if agrees && observed.leader_node() == Some(guard) {
            self.update_quiescence(|quiescence| quiescence.follow(quiesce_point, guard));
            return true;
        }
        false
    }

    fn wake_follower(&self) {
        let campaign = self.campaign_in(&self.observe(), self.election_timeout());
        self.update_quiescence(|quiescence| quiescence.wake_follower(campaign));
    }

    fn succession_offset(&self) -> u32 {
        // All voters must agree on their ranks, or two would campaign at once.
        // The groups that one node leads often have IDs a fixed distance apart, and so the same remainder.
        u32::try_from(xxh3_64(&self.id.0.to_le_bytes()) >> 32).unwrap_or(0)
    }

    fn preferred_leader(&self) -> Option<ReplicaId> {
        *self.preferred.lock()
    }

    fn substitute(&self) -> Option<ReplicaId> {
        let offset = usize::try_from(self.succession_offset()).ok()?;
        let substitutes = self.substitutes.lock();
        substitutes.get(offset.checked_rem(substitutes.len())?).copied()
    }

    fn first_unapplied(&self) -> u64 {
        self.applied_end()
    }

    fn reclaimable_log_bytes(&self, recent: u64) -> u64 {
        self.reclaimable_bytes(recent)
    }

    fn trim_log(self: Arc<Self>, recent: u64) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            if let Err(error) = self.request_trim(recent).await {
                tracing::debug!(group = self.id.0, %error, "failed to trim the log");
            }
        })
    }

    fn transfer_leadership(self: Arc<Self>, to: ReplicaId) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            if let Err(error) = self.transfer_leader(to).await {
                tracing::debug!(group = self.id.0, to = to.0, %error, "failed to transfer leadership");
            }
        })
    }
}
