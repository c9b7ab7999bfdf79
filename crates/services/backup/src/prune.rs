//! Deletes expired backup data, and merges small packs.
//!
//! Runs and segments are deleted first. Packs that are small or have little live data are repacked, then condemned (marked
//! for deletion), and deleted a day later, so a reader that has listed them can finish. A run never relies on a condemned
//! pack, and checks again before it writes its record. So nothing that a run references is deleted, even when two nodes work
//! concurrently.
//!
//! Nothing is deleted while a run or segment that has not expired is missing: it may return, and what it references is unknown.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use mailstore::time::Timestamp;
use packs::file::{self, FileId, FileWriter, Kind, new_id};
use prost::Message;

use crate::error::{Error, Result};
use crate::manifest::Manifest;
use crate::names::{self, RunName, SegmentName, Timeline};
use crate::pack::{HashPrefix, Index, PACK_BYTES, short};
use crate::repack::{Pack, Repacked};
use crate::repository::{GroupFiles, REQUESTS_MAX};
use crate::retention::Retention;
use crate::{log, run};

/// The grace period before a condemned pack is deleted, and the minimum age at which a pack is condemned as unused.
const GRACE_PERIOD: Duration = Duration::from_hours(24);

/// A pack is condemned when its live fraction falls below this.
pub(crate) const LIVE_FRACTION_MIN: f64 = 0.5;

/// Packs below this stored size are merged.
const SMALL_PACK_BYTES: u64 = PACK_BYTES as u64 / 4;
/// A younger pack is not merged: its record, or the merge that wrote it, may be unfinished.
const MERGE_AGE_MIN: Duration = Duration::from_hours(1);
/// Fewer packs are not worth a merge.
const MERGE_PACKS_MIN: usize = 4;
/// One prune merges at most this many packs, or an eighth of a larger backlog, because they take twice the space for a day.
const MERGE_PACKS_MAX: usize = 10_000;

/// Limits the attempts to reconcile a manifest that another node keeps changing. That node reconciles it too.
const RECONCILE_PASSES_MAX: usize = 4;

/// The list of condemned packs.
pub(crate) const CONDEMNED: &str = "condemned";

#[derive(Clone, PartialEq, Message)]
struct WireCondemned {
    #[prost(message, repeated, tag = "1")]
    packs: Vec<WirePack>,
}

#[derive(Clone, PartialEq, Eq, Message)]
struct WirePack {
    #[prost(bytes = "bytes", tag = "1")]
    id: Bytes,
    #[prost(uint64, tag = "2")]
    since: u64,
}

/// Condemned packs, with the time each was condemned.
type Condemned = BTreeMap<FileId, Timestamp>;

/// Counts of deleted files.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Pruned {
    /// Runs.
    pub runs: u64,
    /// Log segments.
    pub segments: u64,
    /// Packs.
    pub packs: u64,
    /// Whether expired data was kept because a file is missing or damaged.
    pub is_suspended: bool,
}

/// A group's runs and segments, each with its timeline.
#[derive(Clone, Default)]
pub(crate) struct Records {
    pub(crate) runs: Vec<(Timeline, RunName)>,
    pub(crate) segments: Vec<(Timeline, SegmentName)>,
}

/// The existing records of a group, split by the retention policy.
#[derive(Default)]
struct Plan {
    kept: Records,
    expired: Records,
    /// The timelines needed for point-in-time recovery, each with its base run.
    windows: BTreeMap<Timeline, Option<RunName>>,
    /// The start of the window for point-in-time recovery.
    since: Timestamp,
}

impl Plan {
    /// Makes a manifest list these records, and of the others only those that have not expired.
    fn list(&self, records: &Records, manifest: &mut Manifest, retention: &Retention, now: Timestamp) {
        for (line, run) in &records.runs {
            manifest.add_run(*line, *run);
        }
        let mut kept: BTreeSet<RunName> = records.runs.iter().map(|(_, run)| *run).collect();
        for (line, recorded) in &manifest.lines {
            if self.windows.contains_key(line) {
                let runs: Vec<_> = recorded.runs.iter().copied().collect();
                kept.extend(retention.base(&runs, now));
            }
        }
        manifest.retain_runs(retention, &kept);
        manifest.retain_segments(&records.segments, |line, segment| self.is_needed(line, segment));
    }

    /// Returns whether point-in-time recovery needs a log file.
    fn is_needed(&self, line: Timeline, segment: &SegmentName) -> bool {
        match self.windows.get(&line) {
            // The run that these entries follow may be absent.
            Some(_) if segment.time > self.since => true,
            Some(base) => base.is_none_or(|base| segment.last.index > base.from.index),
            // A timeline that is newer than all listed ones has been lost, or has just begun.
            None => self.windows.keys().all(|listed| *listed < line),
        }
    }
}

impl GroupFiles {
    pub(crate) async fn condemned(&self) -> Result<Condemned> {
        let data = match self.get(CONDEMNED).await {
            Ok(data) => data,
            Err(Error::Missing { .. }) => return Ok(Condemned::new()),
            Err(error) => return Err(error),
        };
        let read = file::read(self.key(), Kind::Condemned, CONDEMNED, data);
        let list = read.ok().and_then(|(_, frames)| WireCondemned::decode(frames.into_iter().next()?).ok());
        // An unreadable list is rebuilt, which restarts the grace period of all packs.
        Ok(list
            .unwrap_or_default()
            .packs
            .into_iter()
            .filter_map(|pack| Some((pack.id.as_ref().try_into().ok()?, Timestamp(pack.since))))
            .collect())
    }

    async fn put_condemned(&self, condemned: &Condemned) -> Result<()> {
        let packs =
            condemned.iter().map(|(id, since)| WirePack { id: Bytes::copy_from_slice(id), since: since.0 });
        let list = WireCondemned { packs: packs.collect() };
        let file = FileWriter::new(self.key(), Kind::Condemned, new_id());
        self.put(CONDEMNED, file.finish(&list.encode_to_vec())).await
    }

    /// Returns an index of the packs that are not condemned.
    pub(crate) async fn usable(&self) -> Result<Index> {
        let condemned = self.condemned().await?;
        let mut packs = self.packs().await?;
        packs.retain(|pack| !condemned.contains_key(&pack.id));
        let (index, lost) = self.index(packs).await?;
        for error in lost {
            tracing::warn!(%error, "failed to read a backup pack; its items will be backed up again");
        }
        Ok(index)
    }

    /// Returns whether any of these packs is missing or may be deleted soon.
    pub(crate) async fn any_deleted_soon(&self, packs: &[FileId], now: Timestamp) -> Result<bool> {
        let existing: BTreeSet<FileId> = self.packs().await?.iter().map(|pack| pack.id).collect();
        let condemned = self.condemned().await?;
        let soon = now.before(GRACE_PERIOD / 2);
        let is_lost =
            |id: &FileId| !existing.contains(id) || condemned.get(id).is_some_and(|since| *since < soon);
        Ok(packs.iter().any(is_lost))
    }

    /// Deletes expired data and reclaims its space. One node should call this periodically.
    ///
    /// # Errors
    /// When the destination does not respond. The next call finishes the remaining work.
    pub async fn prune(&self, retention: &Retention, now: Timestamp) -> Result<Pruned> {
        let mut pruned = Pruned::default();
        self.check_writer().await?;
        self.reconcile_manifest(retention, now).await?;
        if let Some(file) = self.missing_record(retention, now).await? {
            let file = self.full_name(&file);
            tracing::warn!(file, "a backup file is missing; pruning nothing until it returns or expires");
            pruned.is_suspended = true;
            return Ok(pruned);
        }
        let records = self.prune_records(retention, now, &mut pruned).await?;
        match self.sweep(&records, now).await {
            Ok(deleted) => pruned.packs = deleted,
            Err(error) if error.is_loss() => {
                tracing::warn!(%error, "failed to determine which items the backup references; keeping all packs");
                pruned.is_suspended = true;
            }
            Err(error) => return Err(error),
        }
        Ok(pruned)
    }

    /// Repairs the manifest after another node may have updated it at the same time: adds the files that exist, and drops
    /// the missing ones that have expired. A file that is missing and has not expired stays listed.
    ///
    /// A destination offers no compare-and-swap, so the slower of two writers undoes the other's update. Both call this
    /// afterwards, and it ends with a pass that finds nothing to change.
    pub async fn reconcile_manifest(&self, retention: &Retention, now: Timestamp) -> Result<()> {
        match self.manifest().await {
            Err(error) if error.is_loss() => return Ok(()),
            Err(error) => return Err(error),
            Ok(_) => {}
        }
        for _ in 0..RECONCILE_PASSES_MAX {
            let plan = self.plan(retention, now).await?;
            let mut existing = plan.kept.clone();
            existing.runs.extend(&plan.expired.runs);
            existing.segments.extend(&plan.expired.segments);
            let list = |manifest: &mut Manifest| plan.list(&existing, manifest, retention, now);
            if !self.update_manifest(None, list).await? {
                break;
            }
        }
        Ok(())
    }

    /// Returns the path of a run or log file that should exist and does not. The manifest must have been reconciled.
    async fn missing_record(&self, retention: &Retention, now: Timestamp) -> Result<Option<String>> {
        let catalog = self.catalog().await?;
        let plan = self.plan(retention, now).await?;
        let runs: BTreeSet<_> = plan.kept.runs.iter().chain(&plan.expired.runs).collect();
        let segments: BTreeSet<_> = plan.kept.segments.iter().collect();
        Ok(catalog.lines.iter().find_map(|(line, files)| {
            let run = files.runs.iter().find(|run| !runs.contains(&(*line, **run)));
            let segment = files
                .segments
                .iter()
                .filter(|segment| plan.is_needed(*line, segment))
                .find(|segment| !segments.contains(&(*line, **segment)));
            run.map(|name| run::path(*line, name)).or(segment.map(|name| log::path(*line, name)))
        }))
    }

    async fn prune_records(
        &self,
        retention: &Retention,
        now: Timestamp,
        pruned: &mut Pruned,
    ) -> Result<Records> {
        let plan = self.plan(retention, now).await?;
        // First, so that the manifest never lists a file that was removed on purpose.
        self.update_manifest(None, |manifest| plan.list(&plan.kept, manifest, retention, now)).await?;
        for (line, segment) in &plan.expired.segments {
            self.delete_segment(*line, segment).await?;
            pruned.segments += 1;
        }
        for (line, run) in &plan.expired.runs {
            self.delete_run(*line, run).await?;
            pruned.runs += 1;
        }
        self.reconcile_manifest(retention, now).await?;
        Ok(plan.kept)
    }

    async fn plan(&self, retention: &Retention, now: Timestamp) -> Result<Plan> {
        let lines = self.timelines().await?;
        let mut runs = Vec::new();
        for line in &lines {
            runs.extend(self.runs(*line).await?.into_iter().map(|run| (*line, run)));
        }
        let mut all: Vec<RunName> = runs.iter().map(|(_, run)| *run).collect();
        all.sort_unstable();
        let mut kept = retention.kept(&all);
        let mut plan = Plan { since: now.before(retention.pitr_window), ..Plan::default() };
        // Superseded runs must not displace those of the current history.
        let succession = self.takeovers().await?.succession(&runs);
        all.retain(|run| !succession.supersedes(run.from.term, run.ended));
        kept.extend(retention.kept(&all));
        let is_superseded = |(of, run): &(Timeline, RunName), line: &Timeline| {
            of == line && succession.supersedes(run.from.term, run.ended)
        };
        let newest = lines.iter().rfind(|line| !runs.iter().any(|run| is_superseded(run, line)));
        for line in &lines {
            let of_line = runs.iter().filter(|(of, _)| of == line).map(|(_, run)| *run);
            let segments = self.segments(*line).await?;
            // Only the newest timeline is appended to.
            if newest == Some(line) || segments.last().is_some_and(|last| last.time >= plan.since) {
                let base = retention.base(&of_line.collect::<Vec<_>>(), now);
                kept.extend(base);
                plan.windows.insert(*line, base);
            }
            // Keep the last segment: it shows where the timeline resumes.
            let last = segments.last().copied();
            for segment in segments {
                if plan.is_needed(*line, &segment) || Some(segment) == last {
                    plan.kept.segments.push((*line, segment));
                } else {
                    plan.expired.segments.push((*line, segment));
                }
            }
        }
        (plan.kept.runs, plan.expired.runs) = runs.into_iter().partition(|(_, run)| kept.contains(run));
        Ok(plan)
    }

    /// Deletes the packs that were condemned a day ago, then repacks and condemns others. Returns the number deleted.
    async fn sweep(&self, records: &Records, now: Timestamp) -> Result<u64> {
        let log = self.update_log_references(records).await?;
        let files = self.packs().await?;
        let existing: HashSet<FileId> = files.iter().map(|file| file.id).collect();
        let packs = self.readable_packs(files).await?;
        let live = self.referenced(records, log, &packs).await?;
        let mut condemned = self.condemned().await?;
        condemned.retain(|id, _| existing.contains(id));
        let (mut due, usable): (Vec<_>, Vec<_>) =
            packs.into_iter().partition(|pack| condemned.contains_key(&pack.file.id));
        due.retain(|pack| condemned[&pack.file.id] < now.before(GRACE_PERIOD));
        // This usually copies nothing. But a copy can be lost, an item can be referenced again, and earlier versions condemn
        // packs without repacking them.
        let repacked = self.repack(&due, &usable, &live).await?;
        let deleted = self.delete_packs(&due, &repacked).await?;

        let (damaged, usable): (Vec<_>, Vec<_>) =
            usable.into_iter().partition(|pack| repacked.damaged.contains(&pack.file.id));
        for pack in &damaged {
            let file = self.full_name(&names::pack(pack.file.id));
            tracing::warn!(file, "a backup pack has a damaged item; replacing the pack");
        }
        let (unused, mut sources, kept) = select_for_repacking(usable, &live, now);
        sources.extend(damaged);
        condemned.extend(unused.iter().map(|id| (*id, now)));
        if !unused.is_empty() && !sources.is_empty() {
            // A merge that fails for lack of space must not keep that space from being freed.
            self.put_condemned(&condemned).await?;
        }
        tracing::debug!(
            group = self.group().0,
            repacked = sources.len(),
            kept = kept.len(),
            "repacking backup packs"
        );
        // A pack with a damaged item is condemned too, so that a run saves that item again.
        self.repack(&sources, &kept, &live).await?;
        condemned.extend(sources.iter().map(|pack| (pack.file.id, now)));
        self.put_condemned(&condemned).await?;
        Ok(deleted)
    }

    /// Deletes those packs whose live items have all been read from other packs. Returns the number deleted.
    async fn delete_packs(&self, due: &[Pack], repacked: &Repacked) -> Result<u64> {
        let mut paths = Vec::new();
        for pack in due {
            let path = names::pack(pack.file.id);
            if pack.has_any(&repacked.lost) {
                let file = self.full_name(&path);
                tracing::error!(file, "failed to repack a damaged backup item; keeping its pack");
            } else if !pack.has_any(&repacked.unverified) {
                paths.push(path);
            }
        }
        let count = paths.len() as u64;
        let deletes = stream::iter(paths)
            .map(|path| async move { self.delete(&path, "its items are unused or repacked").await });
        deletes.buffer_unordered(REQUESTS_MAX).try_collect::<()>().await?;
        Ok(count)
    }
}

/// Splits packs into the unused ones, those to repack and those to keep. `packs` has the largest first, and only an item's
/// first copy counts as live, so the result of an interrupted merge supersedes its sources.
fn select_for_repacking(
    packs: Vec<Pack>,
    live: &HashSet<HashPrefix>,
    now: Timestamp,
) -> (Vec<FileId>, Vec<Pack>, Vec<Pack>) {
    let mut sources = Vec::new();
    let mut small = Vec::new();
    let mut kept = Vec::new();
    let mut unused = Vec::new();
    let mut found = HashSet::new();
    for pack in packs {
        let share = pack.index.share_of(|name| live.contains(&short(name)) && !found.contains(&short(name)));
        let is_sparse = share < LIVE_FRACTION_MIN;
        if is_sparse && pack.file.written < now.before(GRACE_PERIOD) {
            if share > 0.0 {
                sources.push(pack);
            } else {
                unused.push(pack.file.id);
            }
            continue;
        }
        found.extend(pack.index.names().map(|name| short(&name)));
        if !is_sparse && pack.file.bytes < SMALL_PACK_BYTES && pack.file.written < now.before(MERGE_AGE_MIN) {
            small.push(pack);
        } else {
            kept.push(pack);
        }
    }
    let count = merge_count(small.iter().rev().map(|pack| pack.file.bytes));
    sources.extend(small.split_off(small.len() - count));
    kept.extend(small);
    // Items of the same age tend to be read and to expire together.
    sources.sort_by_key(|pack| pack.file.written);
    (unused, sources, kept)
}

/// Returns how many of the smallest packs to merge, given their sizes in ascending order. The result is at least twice as
/// large as any of them, so an item is rewritten only a logarithmic number of times.
pub(crate) fn merge_count(sizes: impl ExactSizeIterator<Item = u64>) -> usize {
    let mut count = 0;
    let mut smaller = 0;
    for (number, bytes) in (1..=MERGE_PACKS_MAX.max(sizes.len() / 8)).zip(sizes) {
        if number >= MERGE_PACKS_MIN && bytes <= smaller {
            count = number;
        }
        smaller += bytes;
    }
    count
}
