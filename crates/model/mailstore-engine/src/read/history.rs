//! The history of an account.

use std::ops::Range;

use xxhash_rust::xxh3::xxh3_64;

use super::changes::{mailbox, scan};
use super::{ReadError, app_passwords};
use crate::layout::{key, row};
use crate::rows::ReadRows;
use mailstore::codec::proto::{HistoryRingsRow, TalliesRow};
use mailstore::name::MailboxName;
use mailstore::query::MailboxRef;
use mailstore::support::{History, HistoryItem, HistoryQuery, Ring, Tallies, TallyEviction, clipped};
use mailstore::time::Timestamp;

pub(crate) fn history_rings(rows: &dyn ReadRows) -> Result<Option<HistoryRingsRow>, ReadError> {
    Ok(rows.get(key::HISTORY_RINGS)?.map(|bytes| row::read(&bytes)).transpose()?)
}

/// Returns the stored tallies with the leader's newer ones, as far as they end at or after `horizon`.
pub(crate) fn tallies(
    rows: &dyn ReadRows,
    newer: &[HistoryItem],
    horizon: Timestamp,
    eviction: TallyEviction,
) -> Result<Tallies, ReadError> {
    let stored = rows.get(key::TALLIES)?.map(|bytes| row::read(&bytes)).transpose()?;
    let TalliesRow { items, dropped } = stored.unwrap_or_default();
    let mut tallies = Tallies { items, dropped };
    let erased = history_rings(rows)?.map_or(0, |rings| rings.erased);
    for item in newer.iter().filter(|item| item.count > 0 && item.time > erased) {
        let mut item = item.clone();
        name_app_password(rows, &mut item)?;
        tallies.add(&item, eviction);
    }
    tallies.items.retain(|item| item.until >= horizon.0);
    Ok(tallies)
}

/// Adds the name of the actor's app password, which may be gone when the item is read.
pub(crate) fn name_app_password(rows: &dyn ReadRows, item: &mut HistoryItem) -> Result<(), ReadError> {
    if let Some(actor) = &mut item.actor
        && let Some(number) = actor.app_password_number
    {
        let known = app_passwords(rows)?.into_iter().find(|known| known.number.0 == number);
        actor.app_password =
            known.map_or_else(|| format!("number {number}"), |known| known.name.as_str().to_owned());
    }
    Ok(())
}

/// Returns whether the history has anything from before `horizon`, or without one, anything at all.
pub fn is_history_overdue(rows: &dyn ReadRows, horizon: Option<Timestamp>) -> Result<bool, ReadError> {
    let is_old = |time| horizon.is_none_or(|horizon| time < horizon.0);
    let has_old_item = |stored: HistoryRingsRow| {
        horizon.is_none() || stored.rings.iter().any(|ring| ring.first < ring.next && is_old(ring.oldest))
    };
    Ok(history_rings(rows)?.is_some_and(has_old_item)
        || tallies(rows, &[], Timestamp(0), TallyEviction::Common)?
            .items
            .iter()
            .any(|item| is_old(item.until)))
}

/// Returns a page of the history. `counted` is what the leader has not stored yet, and `retained` ends now.
pub fn history(
    rows: &dyn ReadRows,
    query: &HistoryQuery,
    counted: &Tallies,
    retained: Range<Timestamp>,
) -> Result<History, ReadError> {
    let tallies = tallies(rows, &counted.items, retained.start, TallyEviction::Common)?;
    // A cursor sorts by time, and then by the key of a row or the hash of a tally.
    let cursor = |item: &HistoryItem, rank: u64| format!("{:016x}{rank:016x}", item.until);
    let mut all: Vec<_> = tallies
        .items
        .into_iter()
        .map(|item| (cursor(&item, xxh3_64(&row::write(&item)) >> 16), item))
        .collect();
    scan(rows, &key::all_history_items(), &mut |key, bytes| {
        let item: HistoryItem = row::read(bytes)?;
        let number = key.last_chunk().map_or(0, |number| u64::from_be_bytes(*number));
        let ring = item.kind().ring().map_or(0, |ring| ring as u64 + 1);
        all.push((cursor(&item, ring << 56 | number), item));
        Ok(true)
    })?;
    let name = query.mailbox.as_deref().and_then(|name| MailboxName::parse(name).ok());
    let current = name
        .map(|name| mailbox(rows, &MailboxRef::Name(name)))
        .transpose()?
        .flatten()
        .map(|mailbox| mailbox.id.0);
    all.retain(|(cursor, item)| {
        item.until >= retained.start.0
            && query.after.as_ref().is_none_or(|after| cursor < after)
            && is_match(query, item, current)
    });
    all.sort_unstable_by(|(one, _), (other, _)| other.cmp(one));
    let has_more = query.limit > 0 && all.len() > query.limit as usize;
    if has_more {
        all.truncate(query.limit as usize);
    }
    let stored = history_rings(rows)?
        .unwrap_or(HistoryRingsRow { began: retained.end.0, ..HistoryRingsRow::default() });
    let began = stored.began.max(retained.start.0);
    let [arrivals_since, changes_since, settings_since] =
        Ring::ALL.map(|ring| stored.rings.get(ring as usize).map_or(began, |ring| ring.dropped.max(began)));
    Ok(History {
        next: if has_more { all.last().map(|(cursor, _)| cursor.clone()) } else { None },
        items: all.into_iter().map(|(_, item)| item).collect(),
        arrivals_since,
        changes_since,
        settings_since,
        logins_since: began.max(tallies.dropped).max(counted.dropped),
    })
}

/// `mailbox` is the one that has the query's name now.
fn is_match(query: &HistoryQuery, item: &HistoryItem, mailbox: Option<u32>) -> bool {
    let is_named = |name: &str| {
        [&item.mailbox, &item.to_mailbox].contains(&&clipped(name))
            || mailbox.is_some_and(|id| [item.mailbox_id, item.to_mailbox_id].contains(&id))
    };
    query.since.is_none_or(|since| item.until >= since)
        && query.before.is_none_or(|before| item.time < before)
        && (query.kinds.is_empty() || query.kinds.contains(&item.kind))
        && query.mailbox.as_deref().is_none_or(is_named)
        && query.transaction.as_ref().is_none_or(|id| item.transaction.eq_ignore_ascii_case(id.trim()))
        && query.sender.as_ref().is_none_or(|part| item.sender.to_lowercase().contains(&part.to_lowercase()))
}
