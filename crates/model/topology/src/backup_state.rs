//! What the cluster has yet to get from a backup, and whether it may write to its own.
//!
//! A recovery or takeover continues each group from a *fork*. The backup may have later changes of the *abandoned history*.

use std::collections::{BTreeMap, BTreeSet};

use mailstore::time::Timestamp;
use mailstore::{AccountId, ClusterId, GroupId, NodeId, Takeover};

use crate::catch_up::{Awaited, CatchUpJob, CatchUpStep};

/// The cluster's relation to its backup.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct BackupState {
    /// The groups that each takeover may have left behind their backup. None of the maps is empty.
    pub forks: BTreeMap<Takeover, Forks>,
    /// The last takeover whose abandoned history an operator has caught up with or given up. A later one's groups can be opened again.
    pub settled: Takeover,
    /// The clusters whose accounts `restore --all` has yet to bring back.
    pub restores: BTreeSet<ClusterId>,
    /// When an operator last chose this cluster as the backup's writer; zero if none has since the last takeover.
    pub claim: Timestamp,
    /// Whether the cluster leaves the backup and the bucket to a copy of itself.
    pub has_yielded: bool,
    /// Whether the last takeover was a recovery without `--force`, which must not supersede a cluster that still runs.
    pub is_unforced: bool,
    /// The job that merges the forks.
    pub job: CatchUpJob,
    /// What the forks and restores have yet to bring back. It is meaningless without any.
    pub awaited: Awaited,
    /// Set while this new cluster may replace a lost one, whose accounts nobody has restored yet.
    pub predecessor: Option<PredecessorCluster>,
    /// Restored mail that was queued up to this time is held until a claim, because its source still ran.
    pub restored_mail_until: Option<Timestamp>,
}

/// The cluster that a new one may replace.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum PredecessorCluster {
    /// The backup destination has yet to be read.
    Unknown,
    /// The other cluster that has last saved there.
    Found(ClusterId),
}

/// The forks of one takeover.
pub type Forks = BTreeMap<GroupId, Fork>;

/// The progress of a group's catch-up, in ascending order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Fork {
    /// This node has yet to compare the end of its log with the backup.
    Uncompared(NodeId),
    /// The backup has later changes.
    Behind(ForkPoint),
    /// The group's new accounts have been created, so one that is missing now has been purged.
    HasAccounts(ForkPoint),
}

/// Where two histories of a group part.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct ForkPoint {
    /// The last term before the takeover, which identifies the abandoned history.
    pub term: u64,
    /// The last index up to which both are known to agree.
    pub index: u64,
}

/// A change of the [`BackupState`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum BackupStep {
    /// Opens groups of a takeover that is not settled.
    Abandon(Takeover, Forks),
    /// Records the progress of groups that are still open.
    Advance(Takeover, Forks),
    /// Records that groups lack nothing of the abandoned history.
    Close(Takeover, BTreeSet<GroupId>),
    /// Ends the catch-up of a takeover.
    Finish(Takeover),
    /// Adds to [`BackupState::restores`].
    BeginRestore(ClusterId),
    /// Removes from it.
    FinishRestore(ClusterId),
    /// Ends all catch-ups and restores, on an operator's order.
    GiveUp,
    /// Sets [`BackupState::is_unforced`].
    MarkUnforced,
    /// Sets [`BackupState::has_yielded`], unless the cluster has a later claim than this one.
    Yield(Timestamp),
    /// Makes this cluster the writer.
    Claim(Timestamp),
    /// Changes the job, or what is awaited.
    CatchUp(CatchUpStep),
    /// Names an unknown [`BackupState::predecessor`].
    FindPredecessor(ClusterId),
    /// Names another predecessor, unless the wait has ended.
    ReplacePredecessor(ClusterId),
    /// Clears the predecessor.
    ForgetPredecessor,
    /// Raises [`BackupState::restored_mail_until`].
    HoldRestoredMail(Timestamp),
}

impl Fork {
    /// Returns where the histories part, once that is known.
    #[must_use]
    pub fn point(self) -> Option<ForkPoint> {
        match self {
            Self::Uncompared(_) => None,
            Self::Behind(point) | Self::HasAccounts(point) => Some(point),
        }
    }
}

impl BackupState {
    /// Returns whether a backup may have accounts that are yet to return.
    #[must_use]
    pub fn may_lack_accounts(&self) -> bool {
        !self.forks.is_empty() || !self.restores.is_empty() || self.predecessor.is_some()
    }

    /// Returns whether an abandoned history may have changes of an account that are yet to be merged.
    #[must_use]
    pub fn awaits_changes_of(&self, account: AccountId) -> bool {
        let failed = self.awaited.accounts.as_ref();
        !self.forks.is_empty() && failed.is_none_or(|failed| failed.contains(&account))
    }

    /// Returns whether the nodes have compared all forks with the backup.
    #[must_use]
    pub fn is_compared(&self) -> bool {
        self.forks.values().flat_map(Forks::values).all(|fork| fork.point().is_some())
    }

    /// Ends the conflicts of the history that a takeover supersedes.
    pub(crate) fn take_over(&mut self) {
        self.claim = Timestamp(0);
        self.has_yielded = false;
        self.is_unforced = false;
    }

    /// Applies a step in a cluster with this takeover number.
    pub(crate) fn step(&mut self, step: BackupStep, current: Takeover) {
        match step {
            BackupStep::Abandon(takeover, mut forks) if takeover > self.settled => {
                forks.extend(self.forks.remove(&takeover).unwrap_or_default());
                self.forks.insert(takeover, forks);
                self.awaited.addresses = None;
                self.awaited.accounts = None;
            }
            BackupStep::Finish(takeover) => {
                self.forks.remove(&takeover);
                self.settled = self.settled.max(takeover);
            }
            BackupStep::Advance(takeover, advanced) => {
                for (group, fork) in self.forks.entry(takeover).or_default() {
                    *fork = advanced.get(group).map_or(*fork, |advanced| (*fork).max(*advanced));
                }
            }
            BackupStep::Close(takeover, groups) => {
                let open = self.forks.entry(takeover).or_default();
                open.retain(|group, _| !groups.contains(group));
            }
            BackupStep::BeginRestore(cluster) => self.restores.extend([cluster]),
            BackupStep::FinishRestore(cluster) => self.restores.retain(|other| *other != cluster),
            BackupStep::GiveUp => {
                self.forks.clear();
                self.restores.clear();
                self.settled = current;
            }
            BackupStep::CatchUp(step) => self.job.step(step, &mut self.awaited, current),
            BackupStep::MarkUnforced => self.is_unforced = true,
            BackupStep::Yield(claim) => self.has_yielded |= claim == self.claim,
            BackupStep::Claim(claim) if claim > self.claim => {
                self.take_over();
                self.claim = claim;
                self.settled = current;
                self.restored_mail_until = None;
            }
            BackupStep::FindPredecessor(cluster) if self.predecessor == Some(PredecessorCluster::Unknown) => {
                self.predecessor = Some(PredecessorCluster::Found(cluster));
            }
            BackupStep::ReplacePredecessor(cluster) => {
                self.predecessor = self.predecessor.map(|_| PredecessorCluster::Found(cluster));
            }
            BackupStep::ForgetPredecessor => self.predecessor = None,
            BackupStep::HoldRestoredMail(until) => {
                self.restored_mail_until = self.restored_mail_until.max(Some(until))
            }
            BackupStep::Abandon(..) | BackupStep::Claim(_) | BackupStep::FindPredecessor(_) => {}
        }
        self.forks.retain(|_, forks| !forks.is_empty());
        if !self.may_lack_accounts() {
            self.awaited = Awaited::default();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_late_step_reopens_nothing() {
        let forks = |fork| Forks::from([(GroupId(1), fork)]);
        let compared = BackupStep::Advance(Takeover(7), forks(Fork::Behind(ForkPoint::default())));
        let created = forks(Fork::HasAccounts(ForkPoint::default()));
        let mut state = BackupState::default();
        state.step(BackupStep::Abandon(Takeover(7), forks(Fork::Uncompared(NodeId(1)))), Takeover(7));
        state.step(BackupStep::Advance(Takeover(7), created.clone()), Takeover(7));
        state.step(compared.clone(), Takeover(7));
        assert_eq!(state.forks[&Takeover(7)], created);
        state.step(BackupStep::Close(Takeover(7), [GroupId(1)].into()), Takeover(7));
        state.step(compared, Takeover(7));
        assert!(!state.may_lack_accounts());
        state.step(BackupStep::GiveUp, Takeover(7));
        state.step(BackupStep::Abandon(Takeover(7), created), Takeover(7));
        assert!(!state.may_lack_accounts());
    }

    #[test]
    fn a_late_finding_does_not_bring_a_predecessor_back() {
        let mut state =
            BackupState { predecessor: Some(PredecessorCluster::Unknown), ..BackupState::default() };
        let found = BackupStep::FindPredecessor(ClusterId([1; 16]));
        state.step(found.clone(), Takeover(0));
        assert_eq!(state.predecessor, Some(PredecessorCluster::Found(ClusterId([1; 16]))));
        state.step(BackupStep::ForgetPredecessor, Takeover(0));
        state.step(found, Takeover(0));
        state.step(BackupStep::ReplacePredecessor(ClusterId([2; 16])), Takeover(0));
        assert!(!state.may_lack_accounts());
    }

    #[test]
    fn a_node_that_has_missed_a_claim_cannot_yield_it() {
        let mut state = BackupState::default();
        state.step(BackupStep::Yield(Timestamp(0)), Takeover(7));
        assert!(state.has_yielded);
        state.step(BackupStep::Claim(Timestamp(5)), Takeover(7));
        state.step(BackupStep::Yield(Timestamp(0)), Takeover(7));
        assert!(!state.has_yielded);
    }
}
