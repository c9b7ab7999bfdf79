//! The backups of the groups from which slots have moved.
//!
//! A split has hundreds of moves from one group. They share one copy of its run and log, of which each sees the part before its
//! release. That needs the later moves to be asked for first; in another order the log is read again.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use mailstore::slots::SlotState;
use mailstore::{GroupId, Slot};
use mailstore_engine::read;
use tokio::sync::Mutex;

use crate::error::{Error, Result};
use crate::handover::Cut;
use crate::header::HeaderLog;
use crate::names::{RunName, Timeline};
use crate::reader::GroupReader;
use crate::repository::GroupFiles;
use crate::run::{self, Run};
use crate::state::{CLOCK_SKEW_MAX, GroupState, StateQuery};

/// What has been read of other groups.
#[derive(Default)]
pub(crate) struct SourceGroups(Mutex<BTreeMap<GroupId, SourceGroup>>);

/// Why the backup of a move's source lacks the last state of the slots.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Shortfall {
    /// The source's log has yet to be saved that far.
    Pending,
    /// The move preceded the source's first run, or fell into a period whose log is pruned or was never saved.
    Uncovered,
    /// A file is damaged or missing, or may be.
    Damaged,
}

/// The source of a move, as near to the release as its backup gets.
pub(crate) struct Departure {
    /// `None` if no readable run precedes the release.
    pub(crate) state: Option<GroupState>,
    pub(crate) shortfall: Option<Shortfall>,
}

struct SourceGroup {
    reader: Arc<GroupReader>,
    ended_moves: BTreeMap<RunName, EndedMoves>,
    /// The longest state that has been built from each run.
    loaded: BTreeMap<RunName, GroupState>,
}

/// The slots in a run's header, ascending, by the epoch up to which all their moves had ended.
struct EndedMoves(BTreeMap<u64, Vec<Slot>>);

impl SourceGroups {
    pub(crate) async fn reader(&self, files: GroupFiles) -> Result<Arc<GroupReader>> {
        let mut sources = self.0.lock().await;
        Ok(Arc::clone(&SourceGroup::among(&mut sources, files).await?.reader))
    }

    /// Loads the last state of a group before it released some slots, which had happened by the requested time. Where the log does
    /// not reach the release, that is an earlier state. It lacks the sources of earlier moves.
    pub(crate) async fn departure(
        &self,
        files: GroupFiles,
        cut: Cut,
        slots: &BTreeSet<Slot>,
        wanted: StateQuery,
    ) -> Result<Departure> {
        let mut sources = self.0.lock().await;
        SourceGroup::among(&mut sources, files).await?.departure(cut, slots, wanted).await
    }

    /// Drops the states that no query up to this time can use. A verification goes back in time, so it holds few at once.
    pub(crate) async fn forget_after(&self, wanted: StateQuery) {
        for source in self.0.lock().await.values_mut() {
            source.loaded.retain(|run, _| may_precede(run, wanted));
        }
    }
}

impl fmt::Debug for SourceGroups {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("SourceGroups").finish_non_exhaustive()
    }
}

impl SourceGroup {
    async fn among(sources: &mut BTreeMap<GroupId, Self>, files: GroupFiles) -> Result<&mut Self> {
        Ok(match sources.entry(files.group()) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(unknown) => unknown.insert(Self {
                reader: GroupReader::open(files).await?,
                ended_moves: BTreeMap::new(),
                loaded: BTreeMap::new(),
            }),
        })
    }

    async fn departure(&mut self, cut: Cut, slots: &BTreeSet<Slot>, wanted: StateQuery) -> Result<Departure> {
        let reader = Arc::clone(&self.reader);
        let mut runs = reader.catalog.runs();
        runs.retain(|(_, run)| run.is_complete);
        let mut found = None::<GroupState>;
        let mut damage = BTreeSet::new();
        // The timeline whose whole log lacks the slot. An older run that leads into the same log would end in the same state.
        let mut exhausted = None;
        let mut is_growing = false;
        for &(line, run) in runs.iter().filter(|(_, run)| may_precede(run, wanted)) {
            if exhausted == Some(line) && !reader.catalog.log_after(line, &run).is_empty() {
                continue;
            }
            let state = match self.state_from(line, run, cut, wanted).await {
                Ok(Some(state)) => state,
                Ok(None) => continue,
                Err(Error::Unrestorable(files)) => {
                    damage.extend(files);
                    continue;
                }
                Err(error) => return Err(error),
            };
            is_growing |= reader.catalog.has_growing_log(line, &run);
            if !cut.is_ahead_of(state.slot_state(cut.slot)?) {
                exhausted = (!state.is_truncated).then_some(line);
                damage.extend(state.damage);
                continue;
            }
            // A run of version 0.4.0 lacks the accounts that it has reached only after their release.
            let is_doubtful = found.is_none() && state.may_overlap_release();
            let is_better = match &found {
                Some(newer) => state.is_frozen(cut.slot)? && state.can_replace(newer, slots),
                None => true,
            };
            if is_better {
                found = Some(state);
            }
            if !is_doubtful {
                break;
            }
        }
        if let Some(state) = &mut found {
            if state.is_frozen(cut.slot)? {
                return Ok(Departure { state: found, shortfall: None });
            }
            state.damage.append(&mut damage);
        }
        let is_intact = damage.is_empty()
            && reader.catalog.manifest_damage.is_none()
            && found.as_ref().is_none_or(|state| state.damage.is_empty() && !state.is_truncated);
        let shortfall = if !is_intact {
            Shortfall::Damaged
        } else if is_growing {
            Shortfall::Pending
        } else {
            Shortfall::Uncovered
        };
        tracing::debug!(
            group = reader.files.group().0,
            epoch = cut.epoch,
            ?shortfall,
            "the backup of a group does not reach a slot move"
        );
        Ok(Departure { state: found, shortfall: Some(shortfall) })
    }

    /// Returns the state from a run up to a release; `None` if the run began after it.
    async fn state_from(
        &mut self,
        line: Timeline,
        run: RunName,
        cut: Cut,
        wanted: StateQuery,
    ) -> Result<Option<GroupState>> {
        if self.began_after(line, run, cut).await? {
            return Ok(None);
        }
        // The release ends the log instead. The time of such an entry is that of its archiving, which may be later.
        let wanted = StateQuery { at: None, ..wanted };
        let loaded = self.loaded.get(&run).filter(|loaded| loaded.wanted == wanted);
        if let Some(state) = loaded.and_then(|loaded| loaded.before(cut)) {
            return Ok(Some(state));
        }
        let loaded = self.reader.state_from(vec![(line, run)], wanted, Some(cut)).await?;
        let state = loaded.as_ref().map(GroupState::share);
        self.loaded.extend(loaded.map(|loaded| (run, loaded)));
        Ok(state)
    }

    /// Returns whether a run began after a release, without reading its log.
    async fn began_after(&mut self, line: Timeline, name: RunName, cut: Cut) -> Result<bool> {
        let files = &self.reader.files;
        let ended = match self.ended_moves.entry(name) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(unknown) => match files.run(line, &name).await {
                Ok(run) => unknown.insert(EndedMoves::of(&run)?),
                Err(error) => {
                    let damage = files.damage_from(&run::path(line, &name), error)?;
                    return Err(Error::Unrestorable(vec![damage]));
                }
            },
        };
        let mut later = ended.0.range(cut.epoch..);
        Ok(later.any(|(_, slots)| slots.binary_search(&cut.slot).is_ok()))
    }
}

impl EndedMoves {
    fn of(run: &Run) -> Result<Self> {
        let mut slots = BTreeMap::<u64, Vec<Slot>>::new();
        for (slot, state) in read::slot_states(&HeaderLog::of(&run.header).at_start())? {
            let epoch = match state {
                SlotState::Owned { ended, .. } => ended.0,
                SlotState::Arriving { move_id, .. } | SlotState::Frozen { move_id, .. } => {
                    move_id.0.saturating_sub(1)
                }
                SlotState::Released { epoch, .. } => epoch,
            };
            slots.entry(epoch).or_default().push(slot);
        }
        Ok(Self(slots))
    }
}

/// Returns whether a run may have ended by the requested time, which another leader's clock has given.
fn may_precede(run: &RunName, wanted: StateQuery) -> bool {
    wanted.at.is_none_or(|at| run.ended.0 <= at.0.saturating_add(CLOCK_SKEW_MAX))
}
