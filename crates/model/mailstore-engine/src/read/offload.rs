//! The packs of offloaded bodies, and what they leave to the nodes.

use std::collections::BTreeSet;

use bytes::Bytes;

use super::ReadError;
use super::account::{counters, profile_and_counters};
use super::blobs::live_blobs;
use super::changes::scan;
use super::expiry::first_messages;
use crate::layout::row::MailboxRow;
use crate::layout::{key, offload};
use crate::rows::{ReadRows, RowsError};
use mailstore::account::AccountState;
use mailstore::ids::{BlobId, MailboxId};
use mailstore::limits::EXPUNGED_RETENTION;
use mailstore::mailbox::{Mailbox, SpecialUse};
use mailstore::name::MailboxName;
use mailstore::offload::{BodyName, Pack, PackCounters, PackId, PackState};
use mailstore::time::Timestamp;
use mailstore::uid_set::UidSet;

/// Returns the counters of the account's packs.
pub fn pack_counters(rows: &dyn ReadRows) -> Result<PackCounters, ReadError> {
    let counters = rows.get(key::PACK_COUNTERS)?.map(|row| offload::decode_counters(&row));
    Ok(counters.transpose()?.unwrap_or_default())
}

/// Returns one pack.
pub fn pack(rows: &dyn ReadRows, id: PackId) -> Result<Option<Pack>, ReadError> {
    Ok(rows.get(&key::pack(id))?.map(|row| offload::decode(id, &row)).transpose()?)
}

/// Returns all packs, oldest first.
pub fn packs(rows: &dyn ReadRows) -> Result<Vec<Pack>, ReadError> {
    let mut packs = Vec::new();
    scan(rows, &key::all_packs(), &mut |key, value| {
        packs.push(offload::decode(key::pack_in(key)?, value)?);
        Ok(true)
    })?;
    Ok(packs)
}

/// Calls `visit` with every blob that the nodes must keep: the [live](live_blobs) ones that no live pack holds, and the summaries of
/// those packs. Any other blob may be garbage-collected.
pub fn local_blobs(rows: &dyn ReadRows, visit: &mut dyn FnMut(BlobId)) -> Result<(), ReadError> {
    let packed = packed_bodies(rows, visit)?;
    live_blobs(rows, &mut |blob| {
        if !packed.contains(&BodyName::of(blob)) {
            visit(blob);
        }
    })
}

/// Like [`local_blobs`], but may leave out those that it would also have found before the rows with these keys changed.
pub fn local_blobs_of_changes(
    rows: &dyn ReadRows,
    changed: &[Bytes],
    visit: &mut dyn FnMut(BlobId),
) -> Result<(), ReadError> {
    // These rows decide whether the messages in others count.
    let has_changed =
        |kind: &key::KeyRange| changed.iter().any(|key| *kind.start <= **key && **key < *kind.end);
    if has_changed(&key::all_packs()) || has_changed(&key::virtual_mailboxes()) {
        return local_blobs(rows, visit);
    }
    let mut found = Vec::new();
    live_blobs(&ChangedMessages { rows, changed }, &mut |blob| found.push(blob))?;
    if !found.is_empty() {
        let packed = packed_bodies(rows, &mut |_| {})?;
        found.retain(|blob| !packed.contains(&BodyName::of(*blob)));
    }
    found.into_iter().for_each(visit);
    Ok(())
}

/// Rows of which the records of messages are left out, unless they have changed.
struct ChangedMessages<'a> {
    rows: &'a dyn ReadRows,
    /// Ascending.
    changed: &'a [Bytes],
}

impl ReadRows for ChangedMessages<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, RowsError> {
        self.rows.get(key)
    }

    fn scan(
        &self,
        start: &[u8],
        end: &[u8],
        visit: &mut dyn FnMut(&[u8], &Bytes) -> bool,
    ) -> Result<(), RowsError> {
        if start != key::all_fixed().start && start != key::all_expunged().start {
            return self.rows.scan(start, end, visit);
        }
        for key in self.changed.iter().filter(|key| start <= &key[..] && &key[..] < end) {
            if self.rows.get(key)?.is_some_and(|value| !visit(key, &value)) {
                break;
            }
        }
        Ok(())
    }
}

/// Returns the bodies of the packs that became live after a time, as far as the account references them.
pub fn offloaded_since(rows: &dyn ReadRows, since: Timestamp) -> Result<Vec<BlobId>, ReadError> {
    let mut names = BTreeSet::new();
    let mut blobs = Vec::new();
    for pack in packs(rows)? {
        if let (PackState::Live(contents), true) = (pack.state, pack.since > since) {
            names.extend(contents.bodies.iter().map(|body| body.name));
        }
    }
    if !names.is_empty() {
        live_blobs(rows, &mut |blob| {
            if names.remove(&BodyName::of(blob)) {
                blobs.push(blob);
            }
        })?;
    }
    Ok(blobs)
}

/// Returns the messages that have one of these bodies, by mailbox.
pub fn messages_with(
    rows: &dyn ReadRows,
    blobs: &BTreeSet<BlobId>,
) -> Result<Vec<(MailboxName, UidSet)>, ReadError> {
    let found = messages_where(rows, &|record| blobs.contains(&record.blob))?;
    Ok(found.into_iter().map(|(mailbox, uids)| (mailbox.name, uids)).collect())
}

pub(crate) fn messages_where(
    rows: &dyn ReadRows,
    is_wanted: &dyn Fn(&mailstore::message::MessageRecord) -> bool,
) -> Result<Vec<(Mailbox, UidSet)>, ReadError> {
    let mut found = Vec::new();
    for mailbox in mailboxes(rows)?.into_iter().filter(|mailbox| !mailbox.is_saved_search()) {
        let mut uids = UidSet::new();
        first_messages(rows, mailbox.id, &mut |record| {
            if is_wanted(record) {
                uids.insert(record.uid);
            }
            true
        })?;
        if !uids.is_empty() {
            found.push((mailbox, uids));
        }
    }
    Ok(found)
}

fn mailboxes(rows: &dyn ReadRows) -> Result<Vec<Mailbox>, ReadError> {
    let mut mailboxes = Vec::new();
    scan(rows, &key::mailboxes(), &mut |_, value| {
        mailboxes.push(MailboxRow::decode(value)?.mailbox);
        Ok(true)
    })?;
    Ok(mailboxes)
}

/// Returns whether the account is in use, and a pack could be committed now.
pub fn accepts_packs(rows: &dyn ReadRows) -> Result<bool, ReadError> {
    Ok(profile_and_counters(rows)?.is_some_and(|(profile, counters)| {
        counters.transfers == 0 && !matches!(profile.state, AccountState::Removed { .. })
    }))
}

/// Returns whether the records of expunged messages keep bodies alive only because no entry has come to prune them.
pub fn has_stale_expunged(rows: &dyn ReadRows, now: Timestamp) -> Result<bool, ReadError> {
    let oldest = counters(rows)?.and_then(|counters| counters.expunged_oldest);
    Ok(oldest.is_some_and(|oldest| oldest < now.before(EXPUNGED_RETENTION)))
}

/// Returns the bodies that may be packed, with their sizes, in mailbox and UID order: those whose INTERNALDATE is before a time, except
/// in Trash, Junk and deleted mail.
pub fn offload_candidates(rows: &dyn ReadRows, before: Timestamp) -> Result<Vec<(BlobId, u32)>, ReadError> {
    let mut mailboxes = mailboxes(rows)?;
    mailboxes.retain(|mailbox| {
        let is_discarded =
            [SpecialUse::TRASH, SpecialUse::JUNK].map(|role| mailbox.special_use.contains(role));
        !mailbox.is_virtual && mailbox.id != MailboxId::DELETED && !is_discarded.contains(&true)
    });
    let mut taken = packed_bodies(rows, &mut |_| {})?;
    let mut candidates = Vec::new();
    for mailbox in mailboxes {
        first_messages(rows, mailbox.id, &mut |record| {
            let is_old = i128::from(record.internal_date.seconds) * 1000 < i128::from(before.0);
            if is_old && taken.insert(BodyName::of(record.blob)) {
                candidates.push((record.blob, record.size));
            }
            true
        })?;
    }
    Ok(candidates)
}

/// Returns the bodies of the live packs, and calls `visit` with each one's blob of summaries.
fn packed_bodies(
    rows: &dyn ReadRows,
    visit: &mut dyn FnMut(BlobId),
) -> Result<BTreeSet<BodyName>, ReadError> {
    let mut packed = BTreeSet::new();
    for pack in packs(rows)? {
        if let PackState::Live(contents) = pack.state {
            visit(contents.summaries);
            packed.extend(contents.bodies.iter().map(|body| body.name));
        }
    }
    Ok(packed)
}
