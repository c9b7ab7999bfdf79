//! The quiescence state machine, which decides whether a replica ticks.
//!
//! Ticks make a leader send heartbeats and a follower campaign when it receives none. An idle group needs neither as
//! long as its nodes exchange pings, so its replicas are quiesced: they stop ticking. Nothing here affects safety. A
//! lease expires with or without ticks, so a partitioned quiesced leader holds none, and a candidate still needs votes.
//! This module decides only when to wake.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::Instant;

use crate::{NodeId, ReplicaId};

/// Consecutive campaigns after which a replica falls back to the regular election timeout.
const ATTEMPTS_MAX: u32 = 8;

/// The state that all members of a group must share in order to quiesce.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct QuiescePoint {
    /// The term.
    pub(crate) term: u64,
    /// The leader of that term.
    pub(crate) leader: ReplicaId,
    /// The last log index, which all members have applied.
    pub(crate) last_index: u64,
}

/// Whether one replica ticks, and what wakes it.
#[derive(Debug)]
pub(crate) struct Quiescence {
    phase: Phase,
    /// When the group was last used locally, or the leader changed.
    used_at: Instant,
    /// When the last Raft message from the leader arrived.
    heard_at: Option<Instant>,
    /// Whether the leader has yet to confirm its leadership with a quorum since it woke.
    needs_confirmation: bool,
    /// When this leader was last woken.
    woken_at: Option<Instant>,
    campaign: Option<Campaign>,
    attempts: u32,
    /// The term in which the replica is the leader.
    leads: Option<u64>,
    /// Whether a restart still keeps the replica from starting elections.
    is_held_back: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Phase {
    /// The replica ticks.
    Awake,
    /// The leader still ticks and has offered the others to quiesce.
    Offered { quiesce_point: QuiescePoint, accepted: BTreeSet<NodeId> },
    /// The leader is quiesced.
    Leading(QuiescePoint),
    /// A follower is quiesced for as long as the leader's node lists the group.
    Following { quiesce_point: QuiescePoint, leader_node: NodeId },
    /// A woken follower does not tick yet, to give the leader time to wake as well.
    Waking,
}

/// A scheduled campaign. Contact with the leader cancels it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Campaign {
    /// When the campaign is due.
    pub(crate) at: Instant,
    /// The term and the leader to be replaced.
    pub(crate) against: (u64, ReplicaId),
}

impl Quiescence {
    /// Returns the state of an awake replica.
    pub(crate) fn new(now: Instant) -> Self {
        Self {
            phase: Phase::Awake,
            used_at: now,
            heard_at: None,
            needs_confirmation: false,
            woken_at: None,
            campaign: None,
            attempts: 0,
            leads: None,
            is_held_back: false,
        }
    }

    /// Keeps the replica from starting elections, or lets it again.
    pub(crate) fn hold_back(&mut self, is_held_back: bool) {
        self.is_held_back = is_held_back;
    }

    /// Returns whether the replica's election timer runs.
    pub(crate) fn elects(&self) -> bool {
        self.ticks() && !self.is_held_back
    }

    /// Returns whether the replica ticks.
    pub(crate) fn ticks(&self) -> bool {
        matches!(self.phase, Phase::Awake | Phase::Offered { .. })
    }

    /// Returns whether the replica is quiesced.
    pub(crate) fn is_quiesced(&self) -> bool {
        self.quiesced_at().is_some()
    }

    /// Returns the state at which the replica quiesced and, for a follower, the leader's node.
    pub(crate) fn quiesced_at(&self) -> Option<(QuiescePoint, Option<NodeId>)> {
        match &self.phase {
            Phase::Leading(quiesce_point) => Some((*quiesce_point, None)),
            Phase::Following { quiesce_point, leader_node } => Some((*quiesce_point, Some(*leader_node))),
            Phase::Awake | Phase::Offered { .. } | Phase::Waking => None,
        }
    }

    /// Returns the time of the last contact with the leader.
    pub(crate) fn heard_at(&self) -> Option<Instant> {
        self.heard_at
    }

    /// Returns whether a follower can assume that its leader is alive: it had contact within `silence_max`, or it does
    /// not tick because the leader's node is alive or has only just failed.
    pub(crate) fn has_leader_contact(&self, now: Instant, silence_max: Duration) -> bool {
        let heard_lately = |at| now.saturating_duration_since(at) <= silence_max;
        !self.ticks() || self.heard_at.is_some_and(heard_lately)
    }

    /// Returns whether a leader's lack of quorum acknowledgements within `silence_max` is expected: it sends nothing
    /// while quiesced, and responses take time after it wakes.
    pub(crate) fn excuses_silence(&self, now: Instant, silence_max: Duration) -> bool {
        let woken_lately = |at| now.saturating_duration_since(at) <= silence_max;
        self.is_quiesced() || self.woken_at.is_some_and(woken_lately)
    }

    /// Returns the scheduled campaign.
    pub(crate) fn campaign(&self) -> Option<Campaign> {
        self.campaign
    }

    /// Returns the state at which this leader has offered to quiesce, or has quiesced.
    pub(crate) fn offered(&self) -> Option<QuiescePoint> {
        match &self.phase {
            Phase::Offered { quiesce_point, .. } | Phase::Leading(quiesce_point) => Some(*quiesce_point),
            Phase::Awake | Phase::Following { .. } | Phase::Waking => None,
        }
    }

    /// Returns the state at which this follower is quiesced, if its leader is on `node`.
    pub(crate) fn followed(&self, node: NodeId) -> Option<QuiescePoint> {
        match &self.phase {
            Phase::Following { quiesce_point, leader_node } if *leader_node == node => Some(*quiesce_point),
            Phase::Following { .. }
            | Phase::Awake
            | Phase::Offered { .. }
            | Phase::Leading(_)
            | Phase::Waking => None,
        }
    }

    /// Records local use of the group, which wakes a leader. Returns whether the leader must first confirm its
    /// leadership with a quorum because it has not done so since it woke.
    pub(crate) fn record_use(&mut self, now: Instant) -> bool {
        self.used_at = now;
        self.withdraw(now);
        self.needs_confirmation
    }

    /// Records that a quorum has confirmed the leadership.
    pub(crate) fn on_quorum_confirmed(&mut self) {
        self.needs_confirmation = false;
    }

    /// Wakes a leader.
    pub(crate) fn withdraw(&mut self, now: Instant) {
        if self.offered().is_some() {
            if matches!(self.phase, Phase::Leading(_)) {
                self.needs_confirmation = true;
                self.woken_at = Some(now);
            }
            self.phase = Phase::Awake;
            self.used_at = now;
        }
    }

    /// Records a message from the leader, which wakes a follower.
    pub(crate) fn heard(&mut self, now: Instant) {
        self.heard_at = Some(now);
        self.campaign = None;
        self.attempts = 0;
        if !self.ticks() {
            self.phase = Phase::Awake;
            self.used_at = now;
        }
    }

    /// Records a vote request, which wakes the group. Returns whether to reject it because the leader is known to be
    /// alive: the leader will learn that its group is awake and contact all members. If it does not, a follower starts
    /// `campaign`.
    pub(crate) fn on_vote_request(&mut self, now: Instant, campaign: Option<Campaign>) -> bool {
        match self.phase {
            Phase::Leading(_) => self.withdraw(now),
            Phase::Following { .. } => self.wake_follower(campaign),
            Phase::Awake | Phase::Offered { .. } | Phase::Waking => return false,
        }
        true
    }

    /// Records the replica's role. Returns whether it has just become the leader.
    pub(crate) fn leads(&mut self, now: Instant, term: Option<u64>) -> bool {
        if self.leads == term {
            return false;
        }
        self.used_at = now;
        self.leads = term;
        if term.is_some() {
            // The followers have not responded yet.
            self.woken_at = Some(now);
        }
        term.is_some()
    }

    /// Returns whether the replica is awake and has been unused for `idle`.
    pub(crate) fn is_idle(&self, now: Instant, idle: Duration) -> bool {
        matches!(self.phase, Phase::Awake) && now.saturating_duration_since(self.used_at) >= idle
    }

    /// Offers the other members to quiesce, or quiesces immediately if there are none.
    pub(crate) fn offer(&mut self, quiesce_point: QuiescePoint, others: &BTreeSet<NodeId>) {
        self.phase = if others.is_empty() {
            Phase::Leading(quiesce_point)
        } else {
            Phase::Offered { quiesce_point, accepted: BTreeSet::new() }
        };
    }

    /// Records a node's acceptance, and quiesces the leader once all others have accepted.
    pub(crate) fn accepted(&mut self, by: NodeId, agreed: QuiescePoint, others: &BTreeSet<NodeId>) {
        if let Phase::Offered { quiesce_point, accepted } = &mut self.phase
            && *quiesce_point == agreed
        {
            accepted.insert(by);
            if accepted.is_superset(others) {
                self.phase = Phase::Leading(agreed);
            }
        }
    }

    /// Quiesces a follower.
    pub(crate) fn follow(&mut self, quiesce_point: QuiescePoint, leader_node: NodeId) {
        self.phase = Phase::Following { quiesce_point, leader_node };
        self.campaign = None;
        self.attempts = 0;
    }

    /// Wakes a follower, but delays its ticks to give the leader time to make contact.
    pub(crate) fn wake_follower(&mut self, campaign: Option<Campaign>) {
        if matches!(self.phase, Phase::Following { .. }) {
            // Without a known leader to campaign against, rely on the election timeout.
            self.phase = campaign.map_or(Phase::Awake, |_| Phase::Waking);
            self.campaign = campaign;
        }
    }

    /// Schedules a campaign because the leader's node is dead, unless an earlier one is scheduled.
    pub(crate) fn leader_lost(&mut self, campaign: Campaign) {
        if self.attempts >= ATTEMPTS_MAX {
            return;
        }
        if matches!(self.phase, Phase::Following { .. }) {
            self.phase = Phase::Waking;
        }
        let sooner = |planned: Campaign| planned.against == campaign.against && planned.at <= campaign.at;
        if !self.campaign.is_some_and(sooner) {
            self.campaign = Some(campaign);
        }
    }

    /// Takes the campaign that is due and returns whether to start it, which it does not if `leader` shows that the
    /// leader has changed. Schedules a retry after `pause`.
    pub(crate) fn begin_campaign(
        &mut self,
        now: Instant,
        leader: Option<(u64, ReplicaId)>,
        pause: Duration,
    ) -> bool {
        let Some(due) = self.campaign.take_if(|campaign| campaign.at <= now) else {
            return false;
        };
        if matches!(self.phase, Phase::Waking) {
            self.phase = Phase::Awake;
        }
        if leader != Some(due.against) {
            self.attempts = 0;
            return false;
        }
        self.attempts += 1;
        if self.attempts < ATTEMPTS_MAX {
            let at = now + pause;
            self.campaign = Some(Campaign { at, ..due });
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const AGREEMENT: QuiescePoint = QuiescePoint { term: 3, leader: ReplicaId(1), last_index: 7 };
    const SECOND: Duration = Duration::from_secs(1);

    fn others() -> BTreeSet<NodeId> {
        [NodeId(2), NodeId(3)].into()
    }

    fn campaign(at: Instant) -> Campaign {
        Campaign { at, against: (3, ReplicaId(1)) }
    }

    fn now() -> Instant {
        tokio::time::Instant::now()
    }

    #[tokio::test(start_paused = true)]
    async fn leader_quiesces_once_all_members_accept() {
        let mut leader = Quiescence::new(now());
        leader.offer(AGREEMENT, &others());
        leader.accepted(NodeId(2), AGREEMENT, &others());
        let older = QuiescePoint { last_index: 6, ..AGREEMENT };
        leader.accepted(NodeId(3), older, &others());
        assert!(leader.ticks() && !leader.is_quiesced());
        leader.accepted(NodeId(3), AGREEMENT, &others());
        assert!(!leader.ticks() && leader.is_quiesced());
    }

    #[tokio::test(start_paused = true)]
    async fn use_withdraws_offer_and_requires_quorum_confirmation() {
        let mut leader = Quiescence::new(now());
        leader.offer(AGREEMENT, &others());
        assert!(!leader.record_use(now()), "its lease is still valid");
        leader.accepted(NodeId(2), AGREEMENT, &others());
        leader.accepted(NodeId(3), AGREEMENT, &others());
        assert!(!leader.is_quiesced(), "the offer was withdrawn");
        leader.offer(AGREEMENT, &BTreeSet::new());
        assert!(leader.is_quiesced());
        assert!(leader.record_use(now()) && leader.ticks());
        let excused = |after| leader.excuses_silence(now() + after, SECOND);
        assert!(excused(SECOND) && !excused(SECOND * 2), "responses take time");
        assert!(leader.record_use(now()), "no quorum has confirmed yet");
        leader.on_quorum_confirmed();
        assert!(!leader.record_use(now()));
        assert!(!leader.is_idle(now(), SECOND));
        assert!(leader.is_idle(now() + SECOND, SECOND));
    }

    #[tokio::test(start_paused = true)]
    async fn a_waking_follower_waits_for_its_leader_and_then_campaigns() {
        let mut follower = Quiescence::new(now());
        follower.follow(AGREEMENT, NodeId(1));
        assert!(follower.on_vote_request(now(), Some(campaign(now() + SECOND))));
        assert!(!follower.ticks() && !follower.is_quiesced());
        assert!(!follower.on_vote_request(now(), None), "it refuses once");
        let leader = Some((3, ReplicaId(1)));
        assert!(!follower.begin_campaign(now(), leader, SECOND));
        assert!(follower.begin_campaign(now() + SECOND, leader, SECOND));
        assert!(follower.ticks());
        follower.heard(now());
        assert_eq!(follower.campaign(), None);
    }

    #[tokio::test(start_paused = true)]
    async fn earlier_campaign_wins_and_attempts_are_limited() {
        let mut follower = Quiescence::new(now());
        follower.follow(AGREEMENT, NodeId(1));
        follower.wake_follower(Some(campaign(now() + SECOND)));
        follower.leader_lost(campaign(now()));
        follower.leader_lost(campaign(now() + SECOND));
        let leader = Some((3, ReplicaId(1)));
        let later = now() + SECOND * 60;
        for _ in 0..ATTEMPTS_MAX {
            assert!(follower.begin_campaign(later, leader, Duration::ZERO));
        }
        follower.leader_lost(campaign(now()));
        assert!(!follower.begin_campaign(later, leader, Duration::ZERO));
        follower.heard(now());
        follower.leader_lost(campaign(now()));
        assert!(!follower.begin_campaign(later, Some((4, ReplicaId(2))), Duration::ZERO));
    }
}
