//! Keeps a replica from following a leader whose log contradicts its own.
//!
//! openraft assumes that this cannot happen, and checks it only in debug builds. It does happen after a voter has run
//! from an older copy of its disk; see [`crate::history`].

use bytes::Bytes;
use openraft::async_runtime::watch::WatchReceiver;
use prost::Message;

use super::Group;
use crate::history::{Lineage, contradicts};
use crate::log_store::{saved_committed, saved_vote};
use crate::machine::Machine;
use crate::types::{LogId, Vote};
use crate::{Divergence, Error, LogPosition, Result, wire};

/// What a message shows of its sender's log.
pub(crate) struct LeaderClaim<'a> {
    pub(crate) vote: Vote,
    pub(crate) lineage: &'a Lineage,
    /// Entries of its log.
    pub(crate) positions: &'a [LogPosition],
    /// Whether the sender has committed an entry of its own term, which shows that a quorum shares its history.
    pub(crate) has_quorum: bool,
}

impl<M: Machine> Group<M> {
    /// Returns what [`check_history`](Self::check_history) needs, once a quorum has confirmed this leader.
    ///
    /// # Errors
    /// As [`read_barrier`](Self::read_barrier).
    pub async fn confirmed_history(&self) -> Result<Bytes> {
        self.read_barrier().await?;
        let term = self.machine.applier.last().map_or(0, |last| last.leader_id.term);
        Ok(self.history.whole_lineage(term).encode_to_vec().into())
    }

    /// Stops this replica if a leader's history contradicts its own. A former member gets no message that would show it.
    ///
    /// # Errors
    /// [`Error::Diverged`], or the history or the log is unreadable.
    pub fn check_history(&self, history: Bytes) -> Result<()> {
        let lineage: Lineage = wire::decode(history, "a history")?;
        let applied = self.machine.applier.last();
        let log = self.log.state()?;
        let Some(divergence) = self.find_divergence(&lineage, &[], &log, applied)? else {
            return Ok(());
        };
        drop(self.machine.applier.fail(Error::Diverged(divergence)));
        Err(Error::Diverged(divergence))
    }

    /// Fails unless openraft may see the leader's message.
    ///
    /// The replica stops only for a leader that has a quorum. If the leader is the one that differs, its followers
    /// refuse it, elect another, and that one stops it.
    pub(crate) fn check_leader_claim(&self, claim: &LeaderClaim<'_>) -> Result<()> {
        let applied = self.machine.applier.last();
        let is_plausible = self.history.has_accepted(claim.lineage)
            && claim.lineage.acknowledged <= self.metrics.borrow_watched().last_log_index
            && contradicted(applied, claim.positions.iter().copied()).is_none();
        if is_plausible {
            return Ok(());
        }
        // Read after `applied`, so that the vote is at least that of the leader who committed it.
        let log = self.log.state()?;
        let vote = saved_vote(&log)?;
        if vote.is_some_and(|vote| vote.leader_id.term > claim.vote.leader_id.term) {
            // A deposed leader may lack anything, and openraft rejects it.
            return Ok(());
        }
        let term = claim.vote.leader_id.term;
        let is_rival = |vote: Vote| vote.is_committed() && vote.leader_id.term == term && vote != claim.vote;
        let rival = vote.is_some_and(is_rival).then_some(Divergence::TwoLeaders { term });
        match rival.or(self.find_divergence(claim.lineage, claim.positions, &log, applied)?) {
            Some(divergence) => {
                if claim.has_quorum || matches!(divergence, Divergence::Forgot { .. }) {
                    drop(self.machine.applier.fail(Error::Diverged(divergence)));
                }
                Err(Error::Diverged(divergence))
            }
            None if claim.lineage.is_abridged && !self.history.has_accepted(claim.lineage) => {
                Err(Error::Malformed { detail: "the leader's history is needed in full".to_owned() })
            }
            None => {
                self.history.adopt(&claim.lineage.origins);
                Ok(())
            }
        }
    }

    fn find_divergence(
        &self,
        lineage: &Lineage,
        positions: &[LogPosition],
        log: &wal::LogState,
        applied: Option<LogId>,
    ) -> Result<Option<Divergence>> {
        let logged = log.last.as_ref().map(|last| (last.term.0, last.index.0));
        let snapshot = self.machine.snapshots.position();
        let kept = applied.max(snapshot).map(|id| (id.leader_id.term, id.index));
        let last_term = logged.max(kept).map_or(0, |(term, _)| term);
        let last_index = logged.into_iter().chain(kept).map(|(_, index)| index).max();

        if let Some(term) = self.history.forked_term(last_term, lineage) {
            return Ok(Some(Divergence::TwoLeaders { term }));
        }
        let committed = saved_committed(log)?.max(applied).max(snapshot);
        let positions = lineage.positions().chain(positions.iter().copied());
        if let Some(committed) = contradicted(committed, positions) {
            return Ok(Some(Divergence::Committed { at: committed }));
        }
        Ok(lineage
            .acknowledged
            .filter(|index| Some(*index) > last_index)
            .map(|index| Divergence::Forgot { index }))
    }
}

/// Returns the position of a committed entry if a log with these positions cannot hold it.
fn contradicted(
    committed: Option<LogId>,
    mut positions: impl Iterator<Item = LogPosition>,
) -> Option<LogPosition> {
    let committed = committed.as_ref().map(wire::position);
    committed.filter(|committed| positions.any(|position| contradicts(position, *committed)))
}
