//! Makes a stopped replica's log continue its snapshot, so that the two can always rebuild the tables.
//!
//! A replica applies an entry as soon as a quorum has it, whether or not its own log has synced it; otherwise one slow
//! disk would delay every write. After a kill, the tables may therefore be the only local record of some entries.

use std::io;
use std::sync::Arc;

use mailstore::GroupId;
use openraft::LogIdOptionExt;
use openraft::storage::{RaftLogReader, RaftLogStorage};

use crate::log_store::LogStore;
use crate::state_machine::StateMachine;
use crate::types::{LogId, Vote};
use crate::{Error, LogGap, ReplicaId, Result};

/// What to do about entries that are in neither the log, the snapshot nor the tables.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GapPolicy {
    /// Fail with [`Error::LogGap`].
    Refuse,
    /// Continue without them. Later entries may then have other effects than they had, so use this only to read a
    /// disposable copy of the disk.
    Skip,
}

/// Writes a snapshot if only the tables hold some entries, and moves the end of the log up to the snapshot. Returns the
/// entries that were skipped.
pub(super) async fn recover(
    group: GroupId,
    log_store: &mut LogStore,
    machine: &StateMachine,
    policy: GapPolicy,
) -> Result<Option<LogGap>> {
    let log = log_store.get_log_state().await.map_err(failed)?;
    let purged = log.last_purged_log_id;
    let last = log.last_log_id;
    let snapshot = machine.snapshots.position();
    let applied = machine.applier.state().last;
    tracing::debug!(group = group.0, ?snapshot, ?applied, ?purged, ?last, "recovering a replica");
    let gap = LogGap::between(snapshot.max(applied).next_index(), purged.next_index());
    // Without tables, nothing shows whether the snapshot was ahead of the log.
    if let Some(error) = &machine.snapshots.manifest_damage
        && policy == GapPolicy::Refuse
        && (gap.is_some() || applied.is_none())
    {
        return Err(error.clone().into());
    }
    restore_term(log_store, last.max(snapshot).max(applied)).await?;
    let snapshots = Arc::clone(&machine.snapshots);
    let missing = machine.blocking.run(move || snapshots.missing_file(purged.is_some()));
    let missing = missing.await??;
    if let Some(error) = &missing {
        tracing::error!(group = group.0, %error, "the snapshot is incomplete; only intact tables can replace it");
    }
    match (gap, policy) {
        (None, _) => restore_blobs(log_store, machine).await?,
        (Some(gap), GapPolicy::Refuse) => return Err(Error::LogGap(gap)),
        (Some(_), GapPolicy::Skip) => skip_to(machine, purged).await?,
    }
    if purged > snapshot || applied > last.max(snapshot) || (missing.is_some() && applied >= snapshot) {
        tracing::warn!(
            group = group.0,
            purged_beyond_snapshot = purged > snapshot,
            "the tables hold entries that the log lacks; writing a snapshot"
        );
        machine.write_snapshot(0).await?;
    }
    if let Some(snapshot) = machine.snapshots.position()
        && snapshot.index >= last.next_index()
    {
        log_store.purge(snapshot).await.map_err(failed)?;
    }
    Ok(gap)
}

/// Raises the term to that of the last entry if the vote was lost, as by a repair of the log. openraft would otherwise
/// elect this replica in an earlier term, and append entries that sort before the existing ones.
async fn restore_term(log_store: &mut LogStore, last: Option<LogId>) -> Result<()> {
    let term = last.map_or(0, |last| last.leader_id.term);
    let voted = log_store.vote().map_err(failed)?.map_or(0, |vote| vote.leader_id.term);
    if voted >= term {
        return Ok(());
    }
    tracing::warn!(voted, term, "the saved vote is older than the last entry; raising its term");
    // No replica has this id, so none gets a second vote in the term.
    let vote = Vote::new(term, ReplicaId::default());
    log_store.save_vote(&vote).await.map_err(failed)
}

/// Loads the snapshot, and treats the entries up to `last` as applied.
async fn skip_to(machine: &StateMachine, last: Option<LogId>) -> Result<()> {
    let applier = Arc::clone(&machine.applier);
    let snapshots = Arc::clone(&machine.snapshots);
    let skip = move || {
        if let Some(stored) = snapshots.current() {
            applier.load(&snapshots, &stored)?;
        }
        applier.skip_to(last)
    };
    machine.blocking.run(skip).await?
}

/// Restores inline blobs of applied entries that the disk has lost. Tables are flushed independently, so after a power
/// loss they may reflect entries whose blobs had not been flushed. Blobs of entries covered by the newest snapshot are
/// durable.
async fn restore_blobs(log_store: &mut LogStore, machine: &StateMachine) -> Result<()> {
    let mut next = machine.snapshots.position().next_index();
    let end = machine.applier.state().last.next_index();
    while next < end {
        let entries = log_store.limited_get_log_entries(next, end).await;
        let entries = entries.map_err(failed)?;
        let Some(last) = entries.last() else {
            return Ok(());
        };
        next = last.log_id.index + 1;
        let applier = Arc::clone(&machine.applier);
        machine.blocking.run(move || applier.restore_blobs(&entries)).await??;
    }
    Ok(())
}

fn failed(error: io::Error) -> Error {
    Error::Failed { detail: error.to_string() }
}
