//! Keeps the ends of the logs from which a recovery or takeover continues, so that the fork can be found in the backup. The logs themselves
//! may be purged before the backup is reachable.
//!
//! For the same reason, a node that starts without its backup keeps a *head* of each log: the entries around that start, where a rollback forks.

use std::collections::BTreeMap;
use std::sync::Arc;

use consensus::{Group, LogPosition, MailMachine};
use futures::future::BoxFuture;
use mailstore::log_tail::{Fingerprint, LogTail, Logged};
use mailstore::{GroupId, Takeover};
use prost::Message;
use topology::{BackupStep, CatchUpStep, Command, FeatureLevel, Fork};

use super::checksummed_file::ChecksummedFile;
use super::{Replicas, StartError, TOPOLOGY};

const FILE: ChecksummedFile = ChecksummedFile::new("log-tails", b"fltail-1");
const HEADS_FILE: ChecksummedFile = ChecksummedFile::new("log-heads", b"flhead-1");
/// Entries that a head has on either side of the start.
const HEAD_ENTRIES: u64 = 64;
/// Entries that a recovery keeps of each log. A rolled-back node may have served for a while.
const RECOVERY_ENTRIES: u64 = 4_096;
/// Entries that a takeover keeps. Only a standby's uncommitted ones can differ from the backup.
pub(super) const TAKEOVER_ENTRIES: u64 = 128;
const READ_BYTES: usize = 1024 * 1024;

#[derive(Clone, PartialEq, Message)]
struct Saved {
    /// The number of the first attempt of an unfinished recovery. Each attempt has a new one, and adds entries.
    #[prost(uint64, optional, tag = "1")]
    first_attempt: Option<u64>,
    #[prost(message, repeated, tag = "2")]
    tails: Vec<SavedTail>,
}

#[derive(Clone, PartialEq, Message)]
struct SavedTail {
    #[prost(uint64, tag = "1")]
    takeover: u64,
    #[prost(uint32, tag = "2")]
    group: u32,
    #[prost(uint64, tag = "3")]
    after: u64,
    #[prost(uint64, tag = "4")]
    end: u64,
    #[prost(uint64, tag = "5")]
    term: u64,
    #[prost(btree_map = "uint64, fixed64", tag = "6")]
    entries: BTreeMap<u64, u64>,
    #[prost(bool, tag = "7")]
    has_discards: bool,
}

impl From<SavedTail> for LogTail {
    fn from(saved: SavedTail) -> Self {
        let entries = saved.entries.into_iter().map(|(index, hash)| (index, Fingerprint(hash)));
        Self {
            after: saved.after,
            end: saved.end,
            term: saved.term,
            entries: entries.collect(),
            has_discards: saved.has_discards,
        }
    }
}

/// The ends of logs, by the takeover that has abandoned them and their group.
type LogTails = BTreeMap<(Takeover, GroupId), LogTail>;

impl Replicas {
    /// Returns the tails that this node has kept.
    pub fn log_tails(&self) -> BoxFuture<'_, Result<LogTails, StartError>> {
        Box::pin(async move {
            let tails = self.read_tails().await?.tails.into_iter();
            Ok(tails.map(|saved| ((Takeover(saved.takeover), GroupId(saved.group)), saved.into())).collect())
        })
    }

    /// Records that the current takeover has discarded mail in these groups.
    pub async fn record_discards(&self, groups: &[GroupId]) -> Result<(), StartError> {
        let mut saved = self.read_tails().await?;
        for tail in saved.tails.iter_mut().filter(|tail| tail.takeover == self.takeover().0) {
            tail.has_discards |= groups.contains(&GroupId(tail.group));
        }
        self.write_tails(saved).await
    }

    /// Returns the last index of each local mail group's log.
    #[must_use]
    pub fn log_ends(&self) -> BTreeMap<GroupId, u64> {
        let placement = self.placement();
        let here = placement.here().filter(|(group, _)| *group != TOPOLOGY);
        here.map(|(group, replica)| (group, self.inner.groups.logged_position(replica).index)).collect()
    }

    /// Returns the heads of the current history.
    pub async fn log_heads(&self) -> Result<BTreeMap<GroupId, LogTail>, StartError> {
        let heads = self.read_saved(HEADS_FILE).await?.tails.into_iter();
        let current = heads.filter(|head| head.takeover == self.takeover().0);
        Ok(current.map(|head| (GroupId(head.group), head.into())).collect())
    }

    /// Keeps the heads of the logs that ended at `starts` when this process began, and forgets all others. An earlier start's head stays.
    pub async fn keep_log_heads(&self, starts: &BTreeMap<GroupId, u64>) -> Result<(), StartError> {
        let before = self.read_saved(HEADS_FILE).await?;
        let takeover = self.takeover().0;
        let mut saved = Saved::default();
        for (&id, start) in starts {
            let kept = before.tails.iter().find(|head| head.group == id.0 && head.takeover == takeover);
            let after = kept.map_or(start.saturating_sub(HEAD_ENTRIES), |head| head.after);
            let last = after + 2 * HEAD_ENTRIES;
            let mut head = kept.cloned();
            if let Ok(group) = self.group(id)
                && kept.map_or(after, |head| head.end) < group.applied().unwrap_or_default().index.min(last)
                && let Ok(read) = read_entries(&group, after, |at| at.index <= last).await
                && kept.is_none_or(|head| head.after == read.after)
            {
                head = Some(SavedTail { takeover, group: id.0, ..read });
            }
            saved.tails.extend(head);
        }
        if saved == before { Ok(()) } else { self.write_file(HEADS_FILE, saved.encode_to_vec()).await }
    }

    /// Returns what the local replica of a group has committed at an index.
    pub fn logged(&self, id: GroupId, index: u64) -> BoxFuture<'_, Logged> {
        let found = async move {
            let group = self.group(id).ok()?;
            let is_applied = || group.applied().is_some_and(|applied| applied.index >= index);
            if !is_applied() {
                group.read_barrier().await.ok()?;
            }
            if !is_applied() {
                return Some(Logged::Nothing);
            }
            let before = group.position_from(index.checked_sub(1)?).await.ok()?;
            let entries = group.applied_after(before, 1).await.ok()??;
            let (_, entry) = entries.into_iter().find(|(at, _)| at.index == index)?;
            Some(entry.map_or(Logged::Nothing, |entry| Logged::Entry(Fingerprint::of(&entry))))
        };
        Box::pin(async { found.await.unwrap_or(Logged::Unknown) })
    }

    /// Records that a recovery begins, unless it repeats an interrupted one.
    pub(super) async fn begin_recovery(&self, takeover: Takeover) -> Result<(), StartError> {
        let mut saved = self.read_tails().await?;
        saved.first_attempt.get_or_insert(takeover.0);
        self.write_tails(saved).await
    }

    /// Keeps the tails of a recovery, which must not have changed any account yet, and returns the number of its first attempt.
    pub(super) async fn keep_recovered_tails(&self) -> Result<Takeover, StartError> {
        let takeover = Takeover(self.read_tails().await?.first_attempt.unwrap_or_default());
        self.keep_tails(takeover, &self.mail_groups_here(), RECOVERY_ENTRIES).await?;
        Ok(takeover)
    }

    /// Ends a recovery, so that the node can start. If it `catches_up`, its groups have yet to be compared with the backup; otherwise the
    /// later changes there are discarded.
    ///
    /// # Errors
    /// As [`force_single_voter`](Self::force_single_voter).
    pub fn finish_recovery(
        &self,
        is_forced: bool,
        catches_up: bool,
    ) -> BoxFuture<'_, Result<(), StartError>> {
        Box::pin(async move {
            // This adds the groups that the recovery has created.
            let takeover = self.keep_recovered_tails().await?;
            if self.inner.known.get().is_some_and(|known| known.feature_level >= FeatureLevel::BACKUP_FORKS) {
                let fork = Fork::Uncompared(self.placement().this);
                let forks = self.mail_groups_here().into_iter().map(|group| (group, fork));
                let step = if catches_up {
                    BackupStep::Abandon(takeover, forks.collect())
                } else {
                    BackupStep::Finish(takeover)
                };
                self.commit_recovered(step).await?;
                if self
                    .inner
                    .known
                    .get()
                    .is_some_and(|known| known.feature_level >= FeatureLevel::AUTOMATIC_CATCH_UP)
                {
                    self.commit_recovered(BackupStep::CatchUp(CatchUpStep::Enable)).await?;
                }
                if !is_forced {
                    self.commit_recovered(BackupStep::MarkUnforced).await?;
                }
            }
            let saved = Saved { first_attempt: None, ..self.read_tails().await? };
            self.write_tails(saved).await?;
            self.record_contradiction(None).await
        })
    }

    /// Commits a step in a recovered node, whose next start then knows it before it serves.
    ///
    /// # Errors
    /// As [`force_single_voter`](Self::force_single_voter).
    pub fn commit_recovered(&self, step: BackupStep) -> BoxFuture<'_, Result<(), StartError>> {
        Box::pin(async move {
            let topology = self.commit_forced(&Command::Backup(step)).await?;
            self.persist_topology(&topology).await?;
            self.inner.known.learn(topology);
            Ok(())
        })
    }

    /// Keeps the last `count` entries of groups that this node leads, unless an earlier call has.
    pub(super) async fn keep_tails(
        &self,
        takeover: Takeover,
        groups: &[GroupId],
        count: u64,
    ) -> Result<(), StartError> {
        let mut saved = self.read_tails().await?;
        if let Some(known) = self.inner.known.get() {
            let is_needed =
                |number| number > known.backup.settled || known.backup.forks.contains_key(&number);
            saved.tails.retain(|tail| is_needed(Takeover(tail.takeover)));
        }
        let heads = if self.is_taking_over() { Vec::new() } else { self.read_saved(HEADS_FILE).await?.tails };
        for &group in groups {
            if !saved.tails.iter().any(|tail| tail.takeover == takeover.0 && tail.group == group.0) {
                let tail = self.read_tail(takeover, group, count).await;
                let tail = tail.map_err(|source| StartError::Replica { group, source })?;
                // A rolled-back node may have served for longer than its tail reaches.
                let head = heads.iter().find(|head| {
                    head.group == group.0
                        && head.after < tail.after
                        && !Takeover::lies_between(head.term, tail.term)
                });
                saved
                    .tails
                    .push(head.map_or(tail, |head| SavedTail { takeover: takeover.0, ..head.clone() }));
            }
        }
        self.write_tails(saved).await
    }

    async fn read_tail(&self, takeover: Takeover, id: GroupId, count: u64) -> consensus::Result<SavedTail> {
        let failed = |error: mailstore::StoreError| consensus::Error::Failed { detail: error.to_string() };
        self.await_leadership(id).await.map_err(failed)?;
        let group = self.group(id).map_err(failed)?;
        group.read_barrier().await?;
        let after = group.applied().unwrap_or_default().index.saturating_sub(count);
        let tail = read_entries(&group, after, |at| at.term < takeover.0).await?;
        Ok(SavedTail { takeover: takeover.0, group: id.0, ..tail })
    }

    fn mail_groups_here(&self) -> Vec<GroupId> {
        self.placement().here().map(|(group, _)| group).filter(|group| *group != TOPOLOGY).collect()
    }

    async fn read_tails(&self) -> Result<Saved, StartError> {
        self.read_saved(FILE).await
    }

    async fn read_saved(&self, file: ChecksummedFile) -> Result<Saved, StartError> {
        let disk = Arc::clone(&self.inner.disk);
        let read = self.inner.blocking.run(move || file.read_message(&*disk));
        match read.await.map_err(StartError::PersistInterrupted)? {
            Err(error) if error.is_damage() => {
                tracing::warn!(%error, "failed to read where the last recovery forked; a catch-up will report more conflicts");
                Ok(Saved::default())
            }
            read => Ok(read?.unwrap_or_default()),
        }
    }

    async fn write_tails(&self, saved: Saved) -> Result<(), StartError> {
        self.write_file(FILE, saved.encode_to_vec()).await
    }
}

/// Fingerprints the applied entries after an index, for as long as they are wanted.
async fn read_entries(
    group: &Group<MailMachine>,
    after: u64,
    is_wanted: impl Fn(LogPosition) -> bool,
) -> consensus::Result<SavedTail> {
    let start = group.position_from(after).await?;
    let mut end = start;
    let mut entries = BTreeMap::new();
    while let Some(mut read) = group.applied_after(end, READ_BYTES).await? {
        read.retain(|(at, _)| is_wanted(*at));
        let Some((last, _)) = read.last() else { break };
        end = *last;
        entries
            .extend(read.into_iter().filter_map(|(at, entry)| Some((at.index, Fingerprint::of(&entry?).0))));
    }
    Ok(SavedTail { after: start.index, end: end.index, term: end.term, entries, ..SavedTail::default() })
}
