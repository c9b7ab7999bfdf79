//! Writes an account's history in the entries of its changes.
//!
//! A backup replays entries onto rows without the history, so nothing else may depend on these rows.

mod mail;
mod settings;

use std::time::Duration;

use super::workspace::Workspace;
use crate::layout::{key, row};
use crate::read;
use mailstore::codec::proto::{HistoryRing, HistoryRingsRow, TalliesRow};
use mailstore::command::{AccountCommand, Command, Entry};
use mailstore::error::TableError;
use mailstore::policy::{ClockTrust, EntryPolicy};
use mailstore::reply::Reply;
use mailstore::support::{HistoryItem, Ring, SupportCommand, Tallies, TallyEviction};
use mailstore::time::Timestamp;

/// An actor's like changes within this time share an item.
const MERGE_TIME: Duration = Duration::from_mins(1);
/// How far back it is looked for. A client without MOVE repeats three commands.
const MERGE_DISTANCE: usize = 3;
/// Maximum number of items of one command.
const ITEMS_MAX: usize = 64;

/// Records what an accepted command has done.
pub(super) fn record(
    work: &mut Workspace<'_>,
    policy: &EntryPolicy,
    command: &Command,
    reply: &Reply,
) -> Result<(), TableError> {
    let Some(retention) = policy.history else {
        return Ok(());
    };
    let mut items = mail::describe(work, policy, command, reply)?;
    items.extend(settings::describe(work, command));
    if let Command::Account(AccountCommand::Members(command)) = command {
        items.extend(settings::describe_members(work, policy, command)?);
    }
    if let Reply::Secured(disabled) = reply
        && policy.has_full_history
    {
        items.extend(settings::describe_disabled(disabled));
    }
    items.retain(|item| item.count > 0);
    items.truncate(ITEMS_MAX);
    if items.is_empty() && !is_pruning(command) {
        return Ok(());
    }
    let now = work.counters.log_time;
    let mut stored = read::history_rings(work.stored())?;
    if work.erases_history || (retention.is_zero() && (stored.is_some() || is_pruning(command))) {
        work.delete_range(key::all_history());
        stored = None;
    }
    if retention.is_zero() {
        return Ok(());
    }
    let erased = if work.erases_history { now.0 } else { 0 };
    let mut stored = stored.unwrap_or(HistoryRingsRow { rings: Vec::new(), erased, began: now.0 });
    stored.rings.resize(Ring::ALL.len(), HistoryRing::default());
    let horizon = horizon(work, policy, retention);
    for (ring, bounds) in Ring::ALL.into_iter().zip(&mut stored.rings) {
        let new: Vec<_> = items.extract_if(.., |item| item.kind().ring() == Some(ring)).collect();
        prune(work, ring, bounds, horizon, new.len() as u64)?;
        let may_merge = new.len() == 1;
        for mut item in new {
            item.time = now.0;
            item.until = now.0;
            item.actor = policy.attribution.as_ref().and_then(|by| by.actor.clone());
            read::name_app_password(work.stored(), &mut item)?;
            if !(may_merge && merge(work, ring, bounds, &item)?) {
                if bounds.first == bounds.next {
                    bounds.oldest = now.0;
                }
                work.put(key::history_item(ring, bounds.next), row::write(&item));
                bounds.next += 1;
            }
        }
    }
    work.put(key::HISTORY_RINGS.to_vec(), row::write(&stored));
    Ok(())
}

/// Stores the tallies that travel with an entry, whatever its outcome.
pub(super) fn store_tallies(work: &mut Workspace<'_>, entry: &Entry) -> Result<(), TableError> {
    let Some(policy) = &entry.policy else {
        return Ok(());
    };
    let newer = policy.attribution.as_ref().map_or(&[][..], |by| &by.tallies);
    let is_due = (!newer.is_empty() || is_pruning(&entry.command)) && !work.erases_history;
    if let Some(retention) = policy.history.filter(|retention| is_due && !retention.is_zero()) {
        let eviction = if policy.keeps_unusual_logins {
            TallyEviction::Common
        } else if policy.has_full_history {
            TallyEviction::Strangers
        } else {
            TallyEviction::Oldest
        };
        let Tallies { items, dropped } =
            read::tallies(work.stored(), newer, horizon(work, policy, retention), eviction)?;
        if items.is_empty() {
            work.delete(key::TALLIES.to_vec());
        } else {
            work.put(key::TALLIES.to_vec(), row::write(&TalliesRow { items, dropped }));
        }
    }
    Ok(())
}

fn is_pruning(command: &Command) -> bool {
    matches!(command, Command::Account(AccountCommand::Support(SupportCommand::PruneHistory)))
}

fn horizon(work: &Workspace<'_>, policy: &EntryPolicy, retention: Duration) -> Timestamp {
    match policy.clock {
        Some(ClockTrust::Doubted) => Timestamp(0),
        Some(ClockTrust::Trusted) | None => work.counters.log_time.before(retention),
    }
}

fn stored_item(work: &Workspace<'_>, ring: Ring, number: u64) -> Result<HistoryItem, TableError> {
    let bytes = work.stored().get(&key::history_item(ring, number))?;
    Ok(bytes.map(|bytes| row::read(&bytes)).transpose()?.unwrap_or_default())
}

/// Drops the items from before the horizon, and makes room for new ones.
fn prune(
    work: &mut Workspace<'_>,
    ring: Ring,
    bounds: &mut HistoryRing,
    horizon: Timestamp,
    room: u64,
) -> Result<(), TableError> {
    while bounds.first < bounds.next
        && (bounds.oldest < horizon.0 || bounds.next - bounds.first + room > ring.capacity())
    {
        bounds.dropped = bounds.dropped.max(stored_item(work, ring, bounds.first)?.until);
        work.delete(key::history_item(ring, bounds.first));
        bounds.first += 1;
        bounds.oldest = stored_item(work, ring, bounds.first)?.time;
    }
    Ok(())
}

/// Adds an item to a recent like one, and returns whether there is one.
fn merge(
    work: &mut Workspace<'_>,
    ring: Ring,
    bounds: &HistoryRing,
    new: &HistoryItem,
) -> Result<bool, TableError> {
    let distance = match ring {
        _ if !new.transaction.is_empty() => 0,
        Ring::Changes => MERGE_DISTANCE,
        Ring::Arrivals | Ring::Settings => 1,
    };
    for number in (bounds.first..bounds.next).rev().take(distance) {
        let mut item = stored_item(work, ring, number)?;
        if Timestamp(item.time).after(MERGE_TIME).0 > new.time && item.is_like(new) {
            item.absorb(new);
            work.put(key::history_item(ring, number), row::write(&item));
            return Ok(true);
        }
    }
    Ok(false)
}
