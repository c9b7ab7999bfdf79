//! Changes since the last refresh of a virtual mailbox.

use std::collections::{BTreeMap, BTreeSet};

use super::ReadError;
use super::account::{changed_mailboxes, counters};
use super::changes::{changes, mailbox_tree, scan};
use super::messages::states;
use super::{RefreshPlan, SourceChanges};
use crate::layout::virtual_mailbox::{RefBlock, VirtualMailboxRow};
use crate::layout::{block, key};
use crate::rows::ReadRows;
use mailstore::ids::{MailboxId, ModSeq, Uid};
use mailstore::query::{MailboxRef, Vanished};
use mailstore::uid_set::UidSet;
use mailstore::virtual_mailbox::{RefreshKind, RefreshOptions, SavedSearch};

/// Returns the saved search of a virtual mailbox; `None` for any other mailbox.
pub fn saved_search(rows: &dyn ReadRows, id: MailboxId) -> Result<Option<SavedSearch>, ReadError> {
    let row = rows.get(&key::virtual_mailbox(id))?;
    let row = row.map(|row| VirtualMailboxRow::decode(&row)).transpose()?;
    Ok(row.map(|row| row.search))
}

/// Returns the messages to evaluate in order to refresh a virtual mailbox; `None` if nothing in the account has changed
/// or the mailbox is not virtual.
pub fn refresh_plan(
    rows: &dyn ReadRows,
    id: MailboxId,
    refresh: impl Into<RefreshOptions>,
) -> Result<Option<RefreshPlan>, ReadError> {
    let RefreshOptions { kind, held_after, parser_version } = refresh.into();
    let row = rows.get(&key::virtual_mailbox(id))?;
    let (Some(row), Some(counters)) = (row, counters(rows)?) else {
        return Ok(None);
    };
    let row = VirtualMailboxRow::decode(&row)?;
    let since = match kind {
        RefreshKind::Opening => row.pruned_at,
        RefreshKind::Polling => row.refreshed_at,
    };
    let is_first = row.sources.is_empty();
    let depends_on_time = row.search.key.depends_on_time();
    let is_outdated = kind == RefreshKind::Opening
        && row.parser_version < parser_version
        && row.search.key.depends_on_parser();
    let is_full_refresh = is_outdated || kind == RefreshKind::Opening && depends_on_time;
    // A message can age out of such a search without changing.
    let held_after = held_after.map(|modseq| if depends_on_time { ModSeq::ZERO } else { modseq });
    if counters.modseq <= since && !is_first && !is_full_refresh {
        return Ok(None);
    }
    let compared = if is_full_refresh { ModSeq::ZERO } else { since };
    let changed = if is_first || is_full_refresh { None } else { changed_mailboxes(rows, since)? };
    let mut source_changes = Vec::new();
    let mut sources = BTreeSet::new();
    if let Some(changed) = changed {
        sources.clone_from(&row.sources);
        for source in changed.into_iter().filter(|source| sources.contains(source)) {
            source_changes.extend(source_changes_of(rows, id, source, since, held_after)?);
        }
    } else {
        let tree = mailbox_tree(rows)?;
        for source in row.search.sources(&tree) {
            let since = if row.sources.contains(&source.id) { compared } else { ModSeq::ZERO };
            if source.highest_modseq > since {
                source_changes.extend(source_changes_of(rows, id, source.id, since, held_after)?);
            }
            sources.insert(source.id);
        }
    }
    Ok(Some(RefreshPlan {
        source_changes,
        mailbox: id,
        key: row.search.key,
        kind,
        last: row.refreshed_at,
        since,
        until: counters.modseq,
        has_other_sources: row.sources != sources,
        sources,
        parser_version: if is_outdated { parser_version } else { 0 },
    }))
}

/// Returns the changes in one source mailbox; `None` if none are relevant.
fn source_changes_of(
    rows: &dyn ReadRows,
    mailbox: MailboxId,
    source: MailboxId,
    since: ModSeq,
    held_after: Option<ModSeq>,
) -> Result<Option<SourceChanges>, ReadError> {
    let Some(now) = changes(rows, &MailboxRef::Id(source), since)? else {
        return Ok(None);
    };
    let messages: UidSet = now.changed.iter().map(|state| state.uid).collect();
    let shown = shown_of(rows, mailbox, source, &messages)?;
    let gone = match now.vanished {
        Vanished::Exactly(gone) => shown_of(rows, mailbox, source, &gone)?,
        Vanished::AllBut { present } => {
            let mut all = shown_of(rows, mailbox, source, &UidSet::range(Uid::MIN, Uid::MAX))?;
            all.retain(|uid, _| !present.contains(*uid));
            all
        }
    };
    let there: BTreeSet<Uid> = shown.values().copied().collect();
    let there = states(rows, mailbox, &there.into_iter().collect())?;
    let known: BTreeMap<Uid, ModSeq> = there.iter().map(|state| (state.uid, state.modseq)).collect();
    let is_newer = |uid: Uid, modseq: ModSeq| {
        let known = shown.get(&uid).and_then(|uid| known.get(uid));
        known.is_some_and(|known| *known < modseq)
    };
    let newer = now.changed.iter().filter(|state| is_newer(state.uid, state.modseq));
    let changed: BTreeSet<Uid> = newer.map(|state| state.uid).chain(gone.into_keys()).collect();
    let held = now.changed.iter().filter(|state| {
        shown.contains_key(&state.uid) && held_after.is_some_and(|opened| state.modseq > opened)
    });
    let source_changes = SourceChanges {
        held: held.map(|state| state.uid).collect(),
        mailbox: source,
        since,
        messages,
        shown: shown.into_keys().collect(),
        changed: changed.into_iter().collect(),
    };
    let is_empty = source_changes.messages.is_empty() && source_changes.changed.is_empty();
    Ok((!is_empty).then_some(source_changes))
}

/// Returns which of these source messages a virtual mailbox shows, and under which UIDs.
pub(crate) fn shown_of(
    rows: &dyn ReadRows,
    mailbox: MailboxId,
    source: MailboxId,
    uids: &UidSet,
) -> Result<BTreeMap<Uid, Uid>, ReadError> {
    let mut shown = BTreeMap::new();
    for (first, last) in block::runs(uids) {
        let range = key::back_ref_blocks(mailbox, source, first, last);
        scan(rows, &range, &mut |key, row| {
            let links = RefBlock::decode(key::back_ref_block_in(key)?, row)?.links;
            let matching = links.into_iter().filter(|(uid, _)| uids.contains(*uid));
            shown.extend(matching.map(|(uid, location)| (uid, location.uid)));
            Ok(true)
        })?;
    }
    Ok(shown)
}
