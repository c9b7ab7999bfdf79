//! Installs and removes the rows of accounts, address records and domains during a slot move.

use bytes::Bytes;

use super::{Applied, ApplyError};
use crate::layout::domain::DomainRow;
use crate::layout::row::{AddressRow, Counters};
use crate::layout::{key, slots as rows_of_slots};
use crate::rows::{ReadRows, Rows};
use mailstore::error::{Rejection, TableError};
use mailstore::ids::Slot;
use mailstore::reply::Reply;
use mailstore::slots::{CopiedRow, InstallProgress, InstallRows, REMOVED_ROWS_MAX, RowsCommand, SlotState};

/// Applies a command to the rows of one subject.
pub(super) fn apply(
    header: &dyn ReadRows,
    rows: &mut dyn Rows,
    index: u64,
    slot: Slot,
    command: &RowsCommand,
) -> Result<Applied, ApplyError> {
    let state = crate::read::slot_state(header, slot)?;
    let reply = match (command, state) {
        (RowsCommand::Install(piece), Some(SlotState::Arriving { move_id, .. }))
            if piece.move_id == move_id =>
        {
            install(rows, index, piece)?
        }
        (RowsCommand::Remove, Some(SlotState::Released { .. })) => Ok(remove(rows)?),
        (RowsCommand::Install(_) | RowsCommand::Remove, _) => Err(Rejection::SlotStep),
    };
    Ok(Applied::without_events(reply))
}

/// Installs one chunk of a copy. The copy of an empty subject leaves no rows, except its progress if copies are ordered.
fn install(
    rows: &mut dyn Rows,
    index: u64,
    piece: &InstallRows,
) -> Result<Result<Reply, Rejection>, TableError> {
    let arrived = crate::read::arrival(rows)?;
    if arrived.is_some_and(|arrived| index <= arrived.index) {
        return Ok(Err(Rejection::OutcomeUnknown));
    }
    // A delayed first chunk would replace newer rows, perhaps after the last pass has checked them.
    let is_later = |arrived: InstallProgress| arrived.move_id == piece.move_id && arrived.copy > piece.copy;
    if piece.is_ordered && piece.piece == 0 && arrived.is_some_and(is_later) {
        return Ok(Err(Rejection::DecisionConflict));
    }
    let copy = arrived.filter(|arrived| (arrived.move_id, arrived.copy) == (piece.move_id, piece.copy));
    if copy.is_some_and(|copy| piece.piece < copy.next_piece) {
        // A retry after a lost reply.
        return Ok(Ok(Reply::Done));
    }
    let follows = copy.is_some_and(|copy| piece.piece == copy.next_piece && !copy.complete);
    if piece.piece != 0 && !follows {
        return Ok(Err(Rejection::SlotStep));
    }
    if let Some(amends) = &piece.amends {
        let is_base = |base: InstallProgress| {
            (base.move_id, base.source_index, base.complete) == (piece.move_id, amends.base, true)
        };
        if !(follows || arrived.is_some_and(is_base)) || !amends.removed.iter().all(|key| key::is_copied(key))
        {
            return Ok(Err(Rejection::SlotStep));
        }
    }
    let Some(values) = values(rows, index, piece)? else {
        return Ok(Err(Rejection::SlotStep));
    };
    let replaces = piece.piece == 0 && piece.amends.is_none();
    if replaces {
        let all = key::everything();
        rows.delete_range(&all.start, &all.end)?;
    }
    for key in piece.amends.iter().flat_map(|amends| &amends.removed) {
        rows.delete(key.to_vec());
    }
    let is_empty = replaces && piece.last && values.is_empty();
    for (key, value) in values {
        rows.put(key, value);
    }
    // Without this row, a delayed chunk could bring back a subject that the source has deleted.
    if piece.is_ordered || !is_empty {
        let arrival = InstallProgress {
            move_id: piece.move_id,
            copy: piece.copy,
            source_index: piece.source_index,
            next_piece: piece.piece.saturating_add(1),
            complete: piece.last,
            index,
        };
        rows.put(key::ARRIVAL.to_vec(), rows_of_slots::encode_arrival(&arrival));
    }
    Ok(Ok(Reply::Done))
}

type Values = Vec<(Vec<u8>, Bytes)>;

/// Returns the rows to write; `None` if one is not valid for a subject.
fn values(rows: &dyn ReadRows, index: u64, piece: &InstallRows) -> Result<Option<Values>, TableError> {
    let first = piece.piece == 0;
    let mut values = Vec::with_capacity(piece.rows.len());
    for row in &piece.rows {
        if !key::is_copied(&row.key) {
            return Ok(None);
        }
        let value = if row.append {
            // The preceding part is the last row of this chunk or of an earlier one.
            let before = match values.pop_if(|(key, _): &mut (Vec<u8>, Bytes)| *key == row.key) {
                Some((_, before)) => before,
                None if first => return Ok(None),
                None => rows.get(&row.key)?.unwrap_or_default(),
            };
            Some(Bytes::from([before, row.value.clone()].concat()))
        } else {
            rebase_row(index, row)
        };
        let Some(value) = value else {
            return Ok(None);
        };
        values.push((row.key.to_vec(), value));
    }
    Ok(Some(values))
}

/// Rewrites a copied row for this group: the subject's applied index now refers to this log.
fn rebase_row(index: u64, row: &CopiedRow) -> Option<Bytes> {
    match row.key.as_ref() {
        key::COUNTERS => {
            let counters = Counters::decode(&row.value).ok()?;
            Some(Counters { index, ..counters }.encode())
        }
        key::ADDRESS => {
            let address = AddressRow::decode(&row.value).ok()?;
            Some(AddressRow { index, ..address }.encode())
        }
        key::DOMAIN => {
            let domain = DomainRow::decode(&row.value).ok()?;
            Some(DomainRow { index, ..domain }.encode())
        }
        _ => Some(row.value.clone()),
    }
}

/// Removes a batch of rows of a subject that has moved to another group.
fn remove(rows: &mut dyn Rows) -> Result<Reply, TableError> {
    let all = key::everything();
    let mut keys = Vec::new();
    let mut more = false;
    rows.scan(&all.start, &all.end, &mut |key, _| {
        more = keys.len() == REMOVED_ROWS_MAX;
        if !more {
            keys.push(key.to_vec());
        }
        !more
    })?;
    keys.into_iter().for_each(|key| rows.delete(key));
    Ok(Reply::RowsRemoved { more })
}
