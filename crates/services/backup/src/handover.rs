//! The accounts of a slot that has left one group, at a time for which the backup of its new group does not have them.
//!
//! The source had frozen the slot, so its state just before the release is the one with which the target began.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::future::BoxFuture;
use mailstore::command::{Command, Entry, Subject};
use mailstore::domain::Domain;
use mailstore::slots::{InstallRows, MoveId, RowsCommand, SlotCommand, SlotState, SlotStep};
use mailstore::time::Timestamp;
use mailstore::{AccountId, GroupId, Slot};
use mailstore_engine::rows::{MemoryRows, into_chunks};
use mailstore_engine::{apply_in_group, read};

use crate::error::{Error, Result};
use crate::log::SavedEntry;
use crate::reader::GroupReader;
use crate::repository::Repository;
use crate::state::{AccountState, Accounts, CLOCK_SKEW_MAX, GroupState, StateQuery};

/// Slots that are restored from the group that has released them.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Handover {
    /// That group.
    pub from: GroupId,
    /// The group that has got them.
    pub to: GroupId,
    /// The slots.
    pub slots: BTreeSet<Slot>,
    /// The time of their state.
    pub as_of: Timestamp,
    /// Whether that is their state at the release, and not an earlier one.
    pub is_exact: bool,
    pub(crate) cut: Cut,
}

/// Names the release of a slot.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Cut {
    pub(crate) slot: Slot,
    /// The ID of the move or the epoch of its commit, which both lie between those of the slot's other moves.
    pub(crate) epoch: u64,
}

/// The source of a move that has ended in a group since its run began, just before the release.
pub(crate) struct MoveSource {
    arrival: SlotCommand,
    /// The index of the entry with which the group took the slots.
    owned_at: u64,
    pub(crate) state: GroupState,
}

impl Cut {
    pub(crate) fn is_release(self, saved: &SavedEntry) -> Result<bool> {
        Ok(slot_command(saved)?.is_some_and(|command| {
            command.slots.contains(self.slot)
                && matches!(command.step, SlotStep::Release { epoch, .. } if epoch >= self.epoch)
        }))
    }

    /// Returns whether a slot in this state has yet to be released.
    pub(crate) fn is_ahead_of(self, state: Option<SlotState>) -> bool {
        match state {
            None => true,
            Some(SlotState::Owned { ended, .. }) => ended.0 < self.epoch,
            Some(SlotState::Frozen { move_id, .. }) => move_id.0 <= self.epoch,
            Some(SlotState::Arriving { .. } | SlotState::Released { .. }) => false,
        }
    }
}

impl Repository {
    /// Returns the state of a handover's source. Only what it has in the handover's slots counts.
    ///
    /// # Errors
    /// [`Error::Unrestorable`] if it has been lost since, or when the destination does not respond.
    pub async fn handed_over(&self, handover: &Handover, at: Option<Timestamp>) -> Result<GroupState> {
        let reader = GroupReader::open(self.group(handover.from)).await?;
        let accounts = Accounts::All;
        let state = reader
            .state_before(handover.cut, StateQuery { at, accounts })
            .await?;
        let lost = || {
            reader
                .files
                .damage("lines", "the state before a slot move is missing")
        };
        state.ok_or_else(|| Error::Unrestorable(vec![lost()]))
    }
}

impl GroupReader {
    /// Loads the last state of the group before a release, which had happened by the requested time. Where the log does not reach
    /// the release, that is an earlier one. Returns `None` if no readable run precedes it.
    pub(crate) fn state_before(
        self: &Arc<Self>,
        cut: Cut,
        wanted: StateQuery,
    ) -> BoxFuture<'_, Result<Option<GroupState>>> {
        Box::pin(async move {
            let mut runs = self.catalog.runs();
            let latest = wanted
                .at
                .map_or(u64::MAX, |at| at.0.saturating_add(CLOCK_SKEW_MAX));
            runs.retain(|(_, run)| run.is_complete && run.ended.0 <= latest);
            // The release ends the log instead. The time of such an entry is that of its archiving, which may be later.
            let wanted = StateQuery { at: None, ..wanted };
            let mut found = None::<GroupState>;
            let mut damage = BTreeSet::new();
            for run in runs {
                let state = match self.state_from(vec![run], wanted, Some(cut)).await {
                    Ok(Some(state)) if cut.is_ahead_of(state.slot_state(cut.slot)?) => state,
                    Ok(_) => continue,
                    Err(Error::Unrestorable(files)) => {
                        damage.extend(files);
                        continue;
                    }
                    Err(error) => return Err(error),
                };
                // A run of version 0.4.0 lacks the accounts that it has reached only after their release.
                let is_doubtful = found.is_none() && state.may_overlap_release();
                if found.is_none() || state.is_frozen(cut.slot)? {
                    found = Some(state);
                }
                if !is_doubtful {
                    break;
                }
            }
            if let Some(state) = &mut found {
                if !state.is_frozen(cut.slot)? {
                    state.damage.extend(damage);
                }
                state.load_move_sources().await?;
            }
            Ok(found)
        })
    }
}

impl MoveSource {
    pub(crate) fn accounts(&self) -> impl Iterator<Item = AccountId> {
        let accounts = self.state.accounts().into_iter();
        accounts.filter(|id| self.arrival.slots.contains(id.slot()))
    }

    pub(crate) fn domains(&self) -> Result<Vec<Domain>> {
        let mut domains = self.state.domains()?;
        domains.retain(|domain| self.arrival.slots.contains(domain.name.id().slot()));
        Ok(domains)
    }

    fn account(&self, id: AccountId) -> BoxFuture<'_, Result<Option<AccountState>>> {
        Box::pin(self.state.account(id))
    }

    /// Returns an entry that copies an account, so that its rows refer to the target's log.
    fn installation(&self, id: AccountId, rows: &MemoryRows) -> Entry {
        let rows = rows
            .iter()
            .map(|(key, value)| (key.to_vec().into(), value.clone()));
        let piece = InstallRows {
            move_id: self.arrival.move_id,
            copy: 0,
            source_index: 0,
            piece: 0,
            last: true,
            rows: into_chunks(rows).concat(),
            amends: None,
        };
        Entry {
            subject: Subject::Account(id),
            request: None,
            time: Timestamp(0),
            command: Command::Rows(RowsCommand::Install(piece)),
            inline_blobs: Vec::new(),
            policy: None,
        }
    }
}

impl GroupState {
    /// Returns whether the state has every change of a slot before it left.
    pub(crate) fn is_frozen(&self, slot: Slot) -> Result<bool> {
        let Some(SlotState::Frozen { move_id, .. }) = self.slot_state(slot)? else {
            return Ok(false);
        };
        // A move that is not known to be the right one may have been aborted.
        let has_left = self.released.is_some() || self.cut.is_some_and(|cut| cut.epoch == move_id.0);
        Ok(has_left && !self.is_truncated)
    }

    fn may_overlap_release(&self) -> bool {
        self.released
            .is_some_and(|released| released.0 <= self.name.ended.0.saturating_add(CLOCK_SKEW_MAX))
    }

    /// Loads the sources of the slots that have arrived since the run began. The log has no settings of their domains, and lacks
    /// the accounts that were copied before the run.
    pub(crate) async fn load_move_sources(&mut self) -> Result<()> {
        let mut arrivals = Vec::new();
        for saved in self.entries_of(&Subject::Header) {
            let arrival = slot_command(saved)?.filter(|command| command.step == SlotStep::Own);
            arrivals.extend(arrival.map(|arrival| (arrival, saved.index)));
        }
        for (arrival, owned_at) in arrivals {
            let is_repeated = self.move_sources.iter().any(|known| known.arrival == arrival);
            let Some((slot, from)) = self.origin_of(&arrival)?.filter(|_| !is_repeated) else {
                continue;
            };
            let cut = Cut {
                slot,
                epoch: arrival.move_id.0,
            };
            let source = GroupReader::open(self.reader.files.sibling(from)).await?;
            match source.state_before(cut, self.wanted).await? {
                Some(state) => self.move_sources.push(MoveSource {
                    arrival,
                    owned_at,
                    state,
                }),
                None if self.began_during(arrival.move_id, slot)? => {
                    let detail = format!(
                        "the accounts that moved to group {} are missing",
                        self.reader.files.group().0
                    );
                    self.damage.insert(source.files.damage("lines", detail));
                }
                None => {}
            }
        }
        Ok(())
    }

    /// Returns a wanted slot of an arrival that is still here, and the other group from which it has come.
    fn origin_of(&self, arrival: &SlotCommand) -> Result<Option<(Slot, GroupId)>> {
        // This also ends the search for the sources of earlier moves.
        if self.cut.is_some_and(|cut| arrival.move_id.0 >= cut.epoch) {
            return Ok(None);
        }
        for slot in arrival.slots.iter() {
            if !matches!(self.wanted.accounts, Accounts::One(id) if id.slot() != slot)
                && let Some(SlotState::Owned { from: Some(from), .. }) = self.slot_state(slot)?
                && from != self.reader.files.group()
            {
                return Ok(Some((slot, from)));
            }
        }
        Ok(None)
    }

    /// Returns whether a move was copying a slot to the group when the run began.
    fn began_during(&self, moving: MoveId, slot: Slot) -> Result<bool> {
        let state = read::slot_state(&self.header, slot)?;
        Ok(matches!(state, Some(SlotState::Arriving { move_id, .. }) if move_id == moving))
    }

    pub(crate) fn move_source_of(&self, id: AccountId) -> Option<&MoveSource> {
        let mut newest_first = self.move_sources.iter().rev();
        newest_first.find(|move_source| move_source.arrival.slots.contains(id.slot()))
    }

    /// Returns an account whose copy began before the run, and that the run lacks. Its rows are empty if it has been purged since.
    pub(crate) async fn inherited_account(&self, id: AccountId) -> Result<Option<AccountState>> {
        let Some(move_source) = self.move_source_of(id).filter(|_| self.saved(id).is_none()) else {
            return Ok(None);
        };
        if !self.began_during(move_source.arrival.move_id, id.slot())? || self.has_whole_copy(id)? {
            return Ok(None);
        }
        let Some(mut found) = move_source.account(id).await? else {
            return Ok(None);
        };
        found.group = self.reader.files.group();
        found.damage.extend(self.damage.iter().cloned());
        if !move_source.state.is_frozen(id.slot())? {
            // The later entries cannot be applied: their UIDs may refer to other messages.
            let detail = "the log before a slot move is missing";
            found
                .damage
                .insert(move_source.state.reader.files.damage("lines", detail));
            found.is_truncated = true;
            return Ok(Some(found));
        }
        let mut rows = MemoryRows::new();
        let install = move_source.installation(id, &found.rows);
        apply_in_group(&self.header, &mut rows, move_source.owned_at - 1, &install)?;
        (found.rows, found.added) = self.replay(id, rows, u64::MAX)?;
        found.as_of = self.as_of();
        found.is_truncated |= self.is_truncated;
        Ok(Some(found))
    }

    fn has_whole_copy(&self, id: AccountId) -> Result<bool> {
        for saved in self.entries_of(&Subject::Account(id)) {
            if let Command::Rows(RowsCommand::Install(piece)) = saved.entry()?.command
                && piece.piece == 0
                && piece.amends.is_none()
            {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

fn slot_command(saved: &SavedEntry) -> Result<Option<SlotCommand>> {
    if saved.subject()? != Subject::Header {
        return Ok(None);
    }
    let Command::Slots(command) = saved.entry()?.command else {
        return Ok(None);
    };
    Ok(Some(command))
}
