//! Virtual mailboxes: maintains their contents and propagates changes to the source mailboxes.

mod source_refs;

use std::collections::{BTreeMap, BTreeSet};

use super::messages::Incoming;
use super::workspace::Workspace;
use super::{Abort, copy_move, keywords, rights, undelete};
use crate::layout::key;
use crate::layout::virtual_mailbox::MessageLocation;
use crate::layout::virtual_mailbox::VirtualMailboxRow;
use crate::read::{self, CountedFlag};
use mailstore::error::{Rejection, TableError};
use mailstore::flags::FlagBits;
use mailstore::ids::{MailboxId, ModSeq, Uid};
use mailstore::limits::{COMMAND_MESSAGES_MAX, VIRTUAL_MAILBOXES_MAX};
use mailstore::message::{EmailId, MessageRecord, MessageState};
use mailstore::reply::Reply;
use mailstore::uid_set::UidSet;
use mailstore::virtual_mailbox::{RefreshKind, RefreshResult, SearchChange, SourceDelta};
pub(super) use source_refs::SourceRefs;

/// Sets or removes a mailbox's saved search. This is a mailbox change; the caller has already allocated its
/// modification sequence.
pub(super) fn set_search(
    work: &mut Workspace<'_>,
    id: MailboxId,
    change: &SearchChange,
) -> Result<(), Abort> {
    let search = match change {
        SearchChange::Show(search) => Some(search),
        SearchChange::Remove => None,
    };
    let before = stored(work, id)?.map(|row| row.search);
    if before.as_ref() == search {
        return Ok(());
    }
    let mailbox = &work.mailbox(id)?.mailbox;
    if mailbox.name.is_inbox() {
        return Err(Rejection::Inbox.into());
    }
    if before.is_none() {
        if mailbox.messages > 0 {
            return Err(Rejection::MailboxHasMessages.into());
        }
        if count(work)? >= VIRTUAL_MAILBOXES_MAX {
            return Err(Rejection::TooManyMailboxes.into());
        }
    }
    let modseq = work.counters.modseq;
    let shown = work.select(id, &UidSet::range(Uid::MIN, Uid::MAX))?;
    if !shown.is_empty() {
        let shown = shown.iter().map(|state| state.uid).collect();
        hide(work, id, &shown, modseq)?;
    }
    match search {
        Some(search) => {
            // Sharing it would expose source mailboxes that are not shared.
            rights::withdraw(work, id)?;
            work.delete(key::access_key(id));
            let row = VirtualMailboxRow {
                search: search.clone(),
                refreshed_at: modseq,
                pruned_at: modseq,
                sources: BTreeSet::new(),
                parser_version: 0,
            };
            work.put(key::virtual_mailbox(id), row.encode());
        }
        None => work.delete(key::virtual_mailbox(id)),
    }
    let mailbox = &mut work.mailbox_mut(id)?.mailbox;
    mailbox.is_virtual = search.is_some();
    // Messages are `\Recent` only in their source mailbox.
    mailbox.first_recent_uid = if search.is_some() { None } else { mailbox.uid_next };
    Ok(())
}

fn stored(work: &Workspace<'_>, id: MailboxId) -> Result<Option<VirtualMailboxRow>, TableError> {
    let row = work.stored().get(&key::virtual_mailbox(id))?;
    Ok(row.map(|row| VirtualMailboxRow::decode(&row)).transpose()?)
}

/// Counts the virtual mailboxes of the account.
fn count(work: &Workspace<'_>) -> Result<usize, TableError> {
    let range = key::virtual_mailboxes();
    let mut count = 0;
    work.stored().scan(&range.start, &range.end, &mut |_, _| {
        count += 1;
        true
    })?;
    Ok(count)
}

/// Rejects a virtual mailbox, including that of deleted messages, as the target of new messages or of sharing.
pub(super) fn check_real(work: &mut Workspace<'_>, id: MailboxId) -> Result<(), Abort> {
    if work.mailbox(id)?.mailbox.is_virtual { Err(Rejection::VirtualMailbox.into()) } else { Ok(()) }
}

/// Groups messages by the mailbox that stores them: their own, or the sources of a virtual mailbox.
pub(super) fn locations(
    work: &mut Workspace<'_>,
    id: MailboxId,
    uids: &UidSet,
) -> Result<BTreeMap<MailboxId, UidSet>, Abort> {
    if !work.mailbox(id)?.mailbox.is_saved_search() {
        return Ok([(id, uids.clone())].into());
    }
    let mut links = SourceRefs::of(id);
    let mut locations: BTreeMap<MailboxId, BTreeSet<Uid>> = BTreeMap::new();
    for uid in uids.iter() {
        if let Some(location) = links.location(work, uid)? {
            locations.entry(location.mailbox).or_default().insert(location.uid);
        }
    }
    let locations = locations.into_iter();
    Ok(locations.map(|(mailbox, uids)| (mailbox, uids.into_iter().collect())).collect())
}

/// Returns the current states of messages. For a virtual mailbox, the source messages may have changed since the last
/// refresh; expunged ones are omitted.
pub(super) fn current(
    work: &mut Workspace<'_>,
    id: MailboxId,
    states: Vec<MessageState>,
) -> Result<Vec<MessageState>, Abort> {
    if !work.mailbox(id)?.mailbox.is_saved_search() {
        return Ok(states);
    }
    let uids = states.iter().map(|state| state.uid).collect();
    let mut known = BTreeMap::new();
    for (mailbox, uids) in locations(work, id, &uids)? {
        known.insert(mailbox, existing(work, id, mailbox, &uids)?);
    }
    let mut links = SourceRefs::of(id);
    let mut current = Vec::with_capacity(states.len());
    for shown in states {
        let Some(location) = links.location(work, shown.uid)? else {
            continue;
        };
        let source = known.get(&location.mailbox);
        let source = source.and_then(|states| states.get(&location.uid));
        current.extend(source.map(|source| MessageState {
            uid: shown.uid,
            flags: source.flags,
            modseq: source.modseq.max(shown.modseq),
        }));
    }
    Ok(current)
}

/// Returns the source messages' flags, translated to the target's keyword table. The virtual mailbox's own table may
/// lack some of their keywords.
pub(super) fn flags_in(
    work: &mut Workspace<'_>,
    id: MailboxId,
    shown: &[MessageState],
    target: MailboxId,
) -> Result<Vec<FlagBits>, Abort> {
    let uids = shown.iter().map(|state| state.uid).collect();
    let mut known = BTreeMap::new();
    for (mailbox, uids) in locations(work, id, &uids)? {
        let states = work.select(mailbox, &uids)?;
        let flags = copy_move::flags_in(work, mailbox, &states, target)?;
        let location = |state: &MessageState| MessageLocation { mailbox, uid: state.uid };
        known.extend(states.iter().map(location).zip(flags));
    }
    let mut links = SourceRefs::of(id);
    let mut flags = Vec::with_capacity(shown.len());
    for state in shown {
        let location = links.location(work, state.uid)?;
        let source = location.and_then(|location| known.get(&location).copied());
        flags.push(source.unwrap_or_default());
    }
    Ok(flags)
}

/// Returns those messages of a source mailbox that exist, with flags translated to the virtual mailbox's keyword table.
fn existing(
    work: &mut Workspace<'_>,
    id: MailboxId,
    mailbox: MailboxId,
    uids: &UidSet,
) -> Result<BTreeMap<Uid, MessageState>, Abort> {
    if !mailbox_exists(work, mailbox)? {
        return Ok(BTreeMap::new());
    }
    let table = work.mailbox(mailbox)?.mailbox.keywords.clone();
    let states = work.select(mailbox, uids)?;
    let translated = |state: MessageState| {
        let flags = keywords::translated_lossy(work, &table, id, state.flags)?;
        Ok((state.uid, MessageState { flags, ..state }))
    };
    states.into_iter().map(translated).collect()
}

/// Returns whether a source mailbox still exists.
fn mailbox_exists(work: &Workspace<'_>, mailbox: MailboxId) -> Result<bool, TableError> {
    Ok(work.stored().get(&key::mailbox(mailbox))?.is_some())
}

/// Returns the shown messages whose source message has `\Deleted`.
pub(super) fn deleted(work: &mut Workspace<'_>, id: MailboxId) -> Result<UidSet, Abort> {
    let sources = stored(work, id)?.map(|row| row.sources).unwrap_or_default();
    let mut links = SourceRefs::of(id);
    let mut deleted = BTreeSet::new();
    for mailbox in sources {
        let all = UidSet::range(Uid::MIN, Uid::MAX);
        for state in read::counted_states(work.stored(), mailbox, CountedFlag::Deleted, &all)? {
            let uid = state.uid;
            deleted.extend(links.shown(work, MessageLocation { mailbox, uid })?);
        }
    }
    Ok(deleted.into_iter().collect())
}

/// Removes existing messages from a mailbox and, for a virtual mailbox, from their source mailboxes too.
pub(super) fn remove(
    work: &mut Workspace<'_>,
    id: MailboxId,
    uids: &UidSet,
    modseq: ModSeq,
) -> Result<(), Abort> {
    if id == MailboxId::DELETED {
        return undelete::remove(work, uids, modseq);
    }
    if !work.mailbox(id)?.mailbox.is_saved_search() {
        return work.remove(id, uids, modseq);
    }
    for (mailbox, uids) in locations(work, id, uids)? {
        work.remove(mailbox, &uids, modseq)?;
    }
    hide(work, id, uids, modseq)
}

/// Removes messages from a virtual mailbox only.
fn hide(work: &mut Workspace<'_>, id: MailboxId, uids: &UidSet, modseq: ModSeq) -> Result<(), Abort> {
    let mut links = SourceRefs::of(id);
    for uid in uids.iter() {
        links.unlink(work, uid)?;
    }
    links.write(work);
    work.remove(id, uids, modseq)
}

/// Applies the result of a refresh. If another refresh has committed since, that one is newer and this is a no-op.
pub(super) fn apply_refresh(work: &mut Workspace<'_>, result: &RefreshResult) -> Result<Reply, Abort> {
    let id = result.mailbox;
    work.mailbox(id)?;
    let row = stored(work, id)?.filter(|row| row.refreshed_at == result.last);
    let Some(mut row) = row else {
        return Ok(Reply::Done);
    };
    let mut links = SourceRefs::of(id);
    let mut delta = Delta::default();
    for left in row.sources.difference(&result.sources) {
        let all = UidSet::range(Uid::MIN, Uid::MAX);
        let shown = read::shown_of(work.stored(), id, *left, &all)?;
        delta.gone.extend(shown.into_values());
    }
    for found in &result.found {
        delta.merge(work, &mut links, found)?;
    }
    let is_newest = work.counters.modseq == result.until;
    if !delta.is_empty() {
        let modseq = work.next_modseq()?;
        show(work, links, delta, modseq)?;
    }
    row.refreshed_at = if is_newest {
        // This entry's own changes need no evaluation.
        work.counters.modseq
    } else {
        result.until
    };
    if result.kind == RefreshKind::Opening {
        row.pruned_at = row.refreshed_at;
    }
    row.parser_version = row.parser_version.max(result.parser_version);
    row.sources.clone_from(&result.sources);
    work.put(key::virtual_mailbox(id), row.encode());
    Ok(Reply::Done)
}

/// The changes to a virtual mailbox's messages.
#[derive(Default)]
struct Delta {
    /// The messages to remove.
    gone: BTreeSet<Uid>,
    /// The messages with new flags.
    changed: BTreeMap<Uid, FlagBits>,
    /// The messages to add.
    added: Vec<(MessageLocation, FlagBits)>,
}

impl Delta {
    fn is_empty(&self) -> bool {
        self.gone.is_empty() && self.changed.is_empty() && self.added.is_empty()
    }

    /// Merges the result for one source mailbox, rechecking it because messages may have changed since.
    fn merge(
        &mut self,
        work: &mut Workspace<'_>,
        links: &mut SourceRefs,
        found: &SourceDelta,
    ) -> Result<(), Abort> {
        let id = links.mailbox;
        let mailbox = found.mailbox;
        let location = |uid| MessageLocation { mailbox, uid };
        for (uid, state) in existing(work, id, mailbox, &found.added)? {
            if links.shown(work, location(uid))?.is_none() {
                self.added.push((location(uid), state.flags));
            }
        }
        let changed = existing(work, id, mailbox, &found.changed)?;
        for uid in found.changed.iter() {
            let Some(shown) = links.shown(work, location(uid))? else {
                continue;
            };
            match changed.get(&uid) {
                Some(state) => {
                    self.changed.insert(shown, state.flags);
                }
                None => {
                    self.gone.insert(shown);
                }
            }
        }
        for uid in found.removed.iter() {
            self.gone.extend(links.shown(work, location(uid))?);
        }
        Ok(())
    }

    /// Preserves the UIDs of messages that moved between source mailboxes: a removal and an addition with the same
    /// EMAILID (RFC 8474 §5.1).
    fn follow_moved(&mut self, work: &mut Workspace<'_>, links: &mut SourceRefs) -> Result<(), Abort> {
        if self.gone.is_empty() || self.added.is_empty() {
            return Ok(());
        }
        let mut gone: BTreeMap<EmailId, Vec<Uid>> = BTreeMap::new();
        for uid in &self.gone {
            let email_id = work.record(links.mailbox, *uid)?.email_id;
            gone.entry(email_id).or_default().push(*uid);
        }
        for (location, flags) in std::mem::take(&mut self.added) {
            let email_id = work.record(location.mailbox, location.uid)?.email_id;
            let Some(uid) = gone.get_mut(&email_id).and_then(Vec::pop) else {
                self.added.push((location, flags));
                continue;
            };
            links.unlink(work, uid)?;
            links.link(work, uid, location)?;
            self.gone.remove(&uid);
            self.changed.insert(uid, flags);
        }
        Ok(())
    }
}

fn show(
    work: &mut Workspace<'_>,
    mut links: SourceRefs,
    mut delta: Delta,
    modseq: ModSeq,
) -> Result<(), Abort> {
    let id = links.mailbox;
    delta.follow_moved(work, &mut links)?;
    let gone: UidSet = delta.gone.into_iter().collect();
    for uid in gone.iter() {
        links.unlink(work, uid)?;
    }
    if !gone.is_empty() {
        work.remove(id, &gone, modseq)?;
    }
    let changed = delta.changed.into_iter();
    let changed: Vec<_> = changed.map(|(uid, flags)| MessageState { uid, flags, modseq }).collect();
    work.change(id, &changed)?;
    if !delta.added.is_empty() {
        add(work, &mut links, delta.added, modseq)?;
    }
    links.write(work);
    work.touch(id, modseq)
}

/// Adds messages under new UIDs: in source order, or by INTERNALDATE if they come from several mailboxes.
fn add(
    work: &mut Workspace<'_>,
    links: &mut SourceRefs,
    added: Vec<(MessageLocation, FlagBits)>,
    modseq: ModSeq,
) -> Result<(), Abort> {
    if added.len() > COMMAND_MESSAGES_MAX {
        return Err(Rejection::TooManyMessages.into());
    }
    let mut messages: Vec<(MessageRecord, MessageLocation, FlagBits)> = Vec::with_capacity(added.len());
    for (location, flags) in added {
        messages.push((work.record(location.mailbox, location.uid)?, location, flags));
    }
    let mut mailboxes = messages.iter().map(|(_, location, _)| location.mailbox);
    if mailboxes.next() != mailboxes.next_back() {
        messages.sort_by_key(|(record, location, _)| (record.internal_date.seconds, *location));
    }
    let locations: Vec<MessageLocation> = messages.iter().map(|(_, location, _)| *location).collect();
    let incoming = messages.iter().map(|(record, _, flags)| Incoming::from_record(record, *flags));
    let uids = work.add(links.mailbox, incoming.collect(), modseq)?;
    for (uid, location) in uids.iter().zip(locations) {
        links.link(work, uid, location)?;
    }
    Ok(())
}
