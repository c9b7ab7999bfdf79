//! Infers which files are missing from a backup that has no manifests.
//!
//! Such a backup records neither the number of groups nor the end of a log. But a new cluster assigns slot `s` to group
//! `1 + s % n`, so the slots in one group constrain `n`; and bodies are written before the record that references them,
//! so they outlive its loss.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::ops::RangeInclusive;
use std::sync::Arc;

use futures::{StreamExt, stream};
use mailstore::command::{AddressCommand, Command, Subject};
use mailstore::ids::SLOT_COUNT;
use mailstore::plural::counted;
use mailstore::time::Timestamp;
use mailstore::{AccountId, BlobId, GroupId, Slot};
use prost::Message;

use crate::catalog::{Catalog, TimelineFiles};
use crate::coverage::GROUPS_MAX;
use crate::error::{Damage, Error, Result};
use crate::names::{self, SegmentName};
use crate::pack::{PACK_BYTES, short};
use crate::prune::{CONDEMNED, LIVE_FRACTION_MIN, Records};
use crate::reader::GroupReader;
use crate::repository::{GroupFiles, PackFile, REQUESTS_MAX, Repository};
use crate::retention::DAY;
use crate::rows::WireRows;
use crate::state::{Accounts, StateQuery};

/// A number of groups is ruled out if it would produce the observed slots with a lower probability than this.
const CHANCE_MIN: f64 = 1e-9;
/// A run that starts within this many milliseconds of its timeline is assumed to be the timeline's first.
const FIRST_RUN_DELAY_MAX: u64 = 60_000;

/// Whether the cluster had groups beyond the highest one in the backup.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum GroupCount {
    /// The cluster had no further groups, or none that held a slot.
    Complete,
    /// The cluster had at least this many groups.
    AtLeast(u32),
    /// The backup fits its own number of groups, and also this greater one.
    Ambiguous(u32),
}

/// Where slots that never moved are, and where they are not.
#[derive(Default)]
struct Evidence {
    held: BTreeSet<(Slot, GroupId)>,
    not_held: BTreeSet<(Slot, GroupId)>,
    /// Moves do not pick slots at random, so the remaining ones are no random sample.
    has_moves: bool,
}

impl Repository {
    /// Infers whether groups beyond `last` are missing.
    pub(crate) async fn infer_group_count(&self, last: u32) -> Result<GroupCount> {
        let mut evidence = Evidence::default();
        let mut count = GroupCount::Complete;
        // The runs are enough for all but the smallest clusters.
        for reads_log in [false, true] {
            for group in self.groups().await? {
                let reader = GroupReader::open(self.group(group)).await?;
                match evidence.add_group(&reader, reads_log).await {
                    Err(error) if error.is_loss() => {}
                    added => added?,
                }
            }
            count = evidence.group_count(last);
            if !matches!(count, GroupCount::Ambiguous(_)) {
                break;
            }
        }
        Ok(count)
    }
}

impl Evidence {
    async fn add_group(&mut self, reader: &Arc<GroupReader>, reads_log: bool) -> Result<()> {
        let at = None;
        let accounts = Accounts::None;
        let group = reader.files.group();
        let Some(state) = reader.state(StateQuery { at, accounts }).await? else {
            return Ok(());
        };
        let moved: HashSet<Slot> = state.slot_states()?.into_iter().map(|(slot, _)| slot).collect();
        self.has_moves |= !moved.is_empty();
        let mut subjects: BTreeSet<Subject> =
            state.run.accounts.iter().map(|account| Subject::Account(account.id)).collect();
        let mut activated = Vec::new();
        if reads_log && state.name.is_complete && state.damage.is_empty() {
            activated = scan_log(reader, &state.name, &mut subjects).await?;
        }
        let is_unmoved = |slot: &Slot| !moved.contains(slot);
        let held = subjects.iter().filter_map(Subject::slot).filter(is_unmoved);
        self.held.extend(held.map(|slot| (slot, group)));
        // An account is created before its address is activated. If this group has no trace of it, another one has its slot.
        activated.retain(|account| !subjects.contains(&Subject::Account(*account)));
        let not_held = activated.into_iter().map(AccountId::slot).filter(is_unmoved);
        self.not_held.extend(not_held.map(|slot| (slot, group)));
        Ok(())
    }

    fn group_count(&self, last: u32) -> GroupCount {
        let Some(greater) = self.fitting(last + 1..=GROUPS_MAX).next() else {
            return GroupCount::Complete;
        };
        // Groups can be added later, so any number up to `last` may be the initial one.
        let is_plausible = |count| self.has_moves || self.chance(count, greater) >= CHANCE_MIN;
        if self.fitting(1..=last).any(is_plausible) {
            GroupCount::Ambiguous(greater)
        } else {
            GroupCount::AtLeast(greater)
        }
    }

    /// Returns the initial numbers of groups that agree with the evidence.
    fn fitting(&self, counts: RangeInclusive<u32>) -> impl Iterator<Item = u32> {
        counts.filter(|count| {
            let is_assigned = |(slot, group): &(Slot, GroupId)| 1 + u32::from(slot.0) % count == group.0;
            self.held.iter().all(is_assigned) && !self.not_held.iter().any(is_assigned)
        })
    }

    /// Returns the probability that the slots of a cluster of `count` groups all fit `greater` groups too.
    fn chance(&self, count: u32, greater: u32) -> f64 {
        let alike = (0..u32::from(SLOT_COUNT)).filter(|slot| slot % count == slot % greater);
        let share = alike.map(|_| 1.0).sum::<f64>() / f64::from(SLOT_COUNT);
        share.powi(i32::try_from(self.held.len()).unwrap_or(i32::MAX))
    }
}

/// Adds the subjects in the log of a run's timeline. Returns the accounts whose address was activated there and not
/// released.
async fn scan_log(
    reader: &GroupReader,
    run: &names::RunName,
    subjects: &mut BTreeSet<Subject>,
) -> Result<Vec<AccountId>> {
    let mut lines = reader.catalog.lines.iter();
    let Some((line, files)) = lines.find(|(_, files)| files.runs.contains(run)) else {
        return Ok(Vec::new());
    };
    let segments = stream::iter(files.segments.clone());
    let mut reads =
        segments.map(|name| async move { reader.files.segment(*line, &name).await }).buffered(REQUESTS_MAX);
    let mut activated = BTreeMap::new();
    while let Some(entries) = reads.next().await {
        for saved in entries? {
            let subject = saved.subject()?;
            if let Subject::Address(address) = &subject {
                match saved.entry()?.command {
                    Command::Address(AddressCommand::Activate { account }) => {
                        activated.insert(address.clone(), account);
                    }
                    Command::Address(AddressCommand::Release { .. }) => {
                        activated.remove(address);
                    }
                    _ => {}
                }
            }
            subjects.insert(subject);
        }
    }
    Ok(activated.into_values().collect())
}

/// Returns a placeholder for the start of a timeline's log, if it is missing and completed pruning cannot have removed it.
///
/// Pruning keeps a run without its log only if it is the last of its day (UTC). The log then resumes at the base run, which
/// is from a later day; only a timeline's last log file is kept regardless. So a gap that ends on the run's day is a loss.
fn lost_log_start(files: &TimelineFiles) -> Option<SegmentName> {
    let first = files.segments.first()?;
    let day = |time: Timestamp| time.seconds() / DAY.as_secs();
    let complete = files.runs.iter().filter(|run| run.is_complete);
    let (run, _) = complete.clone().zip(complete.skip(1)).find(|(run, next)| {
        let is_expired_with_gap = files.segments.len() > 1 && first.last.index <= next.from.index;
        let resumed = if is_expired_with_gap { first.time.min(next.ended) } else { next.ended };
        first.first > run.from.index.saturating_add(1) && day(resumed) <= day(run.ended)
    })?;
    Some(SegmentName::gap(run.from.index, first))
}

impl GroupFiles {
    /// Adds a placeholder for each timeline whose first log files are lost rather than pruned.
    pub(crate) async fn add_lost_log_starts(&self, catalog: &mut Catalog) -> Result<()> {
        let Some((_, newest)) = catalog.runs().into_iter().find(|(_, run)| run.is_complete) else {
            return Ok(());
        };
        for files in catalog.lines.values_mut() {
            let Some(gap) = lost_log_start(files) else {
                continue;
            };
            // Unfinished pruning leaves the same gap, though not in the last day unless the recovery window is shorter.
            // Pruning follows a run and ends by writing the list of condemned packs.
            if gap.time > newest.ended.before(DAY) || self.modified(CONDEMNED).await? >= Some(newest.ended) {
                files.segments.insert(0, gap);
            }
        }
        Ok(())
    }

    /// Returns the packs with mail that no run or log file names, which shows that the newest of those is missing. Returns
    /// none for a group with a manifest, or if the existing files reach `at`.
    ///
    /// The cluster must have stopped saving: otherwise the record may still be on its way.
    pub async fn unrecorded_mail(&self, at: Option<Timestamp>) -> Result<Vec<Damage>> {
        let reader = GroupReader::open(self.clone()).await?;
        let lines = &reader.catalog.lines;
        let segments =
            lines.iter().flat_map(|(line, files)| files.segments.iter().map(|segment| (*line, *segment)));
        let records = Records { runs: reader.catalog.runs(), segments: segments.collect() };
        let end = records
            .runs
            .iter()
            .map(|(_, run)| run.ended)
            .chain(records.segments.iter().map(|(_, segment)| segment.time));
        if reader.catalog.last_group.is_some() || at.is_some_and(|at| Some(at) <= end.max()) {
            return Ok(Vec::new());
        }
        match find_unrecorded(&reader, &records).await {
            // An unreadable record's references are unknown, and it is reported separately.
            Err(error) if error.is_loss() => Ok(Vec::new()),
            found => found,
        }
    }
}

async fn find_unrecorded(reader: &GroupReader, records: &Records) -> Result<Vec<Damage>> {
    let files = &reader.files;
    let mut found = Vec::new();
    let packs = packs_without_garbage(reader, records).await?;
    if packs.is_empty() {
        return Ok(found);
    }
    let log = files.log_references(records, &BTreeMap::new()).await?;
    let all = files.readable_packs(files.packs().await?).await?;
    let named = files.referenced(records, log, &all).await?;
    for pack in packs {
        let index = match files.pack_index(&pack).await {
            Err(Error::Damaged { .. }) => continue,
            index => index?,
        };
        // Pruning leaves garbage in packs that are mostly in use, and condemns the others.
        if index.share_of(|name| named.contains(&short(name))) >= LIVE_FRACTION_MIN {
            continue;
        }
        let names: Vec<BlobId> = index.names().collect();
        let items = reader.packs().await?.items.read_all(&names).await?;
        // An interrupted run leaves full packs behind. A partial one is the last write before a record.
        let is_full = items.iter().map(|item| item.len()).sum::<usize>() >= PACK_BYTES;
        let is_rows = |item: &bytes::Bytes| {
            WireRows::decode(item.clone()).is_ok_and(|rows| rows.encoded_len() == item.len())
        };
        let items = names.iter().zip(&items);
        let bodies = items.filter(|(name, item)| !named.contains(&short(name)) && !is_rows(item)).count();
        if bodies > 0 && !is_full {
            let detail = format!(
                "{} cannot be restored: a run or log file is missing or was never written",
                counted(bodies, "message")
            );
            found.push(files.damage(&names::pack(pack.id), detail));
        }
    }
    Ok(found)
}

/// Returns the packs that cannot hold bodies whose records were pruned.
async fn packs_without_garbage(reader: &GroupReader, records: &Records) -> Result<Vec<PackFile>> {
    let (Some((_, newest)), Some((line, oldest))) = (records.runs.first(), records.runs.last()) else {
        return Ok(Vec::new());
    };
    let mut packs = reader.files.packs().await?;
    // Pruning follows a run. A copy of the backup may have lost the modification times, and then no pack is that old.
    let has_times = packs.iter().any(|pack| pack.written <= newest.ended);
    let began = reader.files.run(*line, oldest).await?.began;
    let log_start = records.segments.iter().find(|(of, _)| of == line);
    let has_whole_history = began.0 <= line.began.0.saturating_add(FIRST_RUN_DELAY_MAX)
        && log_start.is_none_or(|(_, segment)| segment.first <= oldest.from.index + 1);
    let condemned = reader.files.condemned().await?;
    packs.retain(|pack| !condemned.contains_key(&pack.id));
    packs.retain(|pack| has_whole_history || (has_times && pack.written > newest.ended));
    Ok(packs)
}
