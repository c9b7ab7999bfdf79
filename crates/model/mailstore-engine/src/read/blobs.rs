//! Queries over all rows of a subject: live blobs and the state hash.

use std::collections::BTreeSet;

use xxhash_rust::xxh3::Xxh3;

use super::ReadError;
use super::changes::{mailbox, scan};
use super::messages::states;
use crate::layout::fixed::{FixedBlock, decode_removed};
use crate::layout::{key, outgoing, transfer};
use crate::rows::ReadRows;
use mailstore::flags::SystemFlag;
use mailstore::ids::{BlobId, MailboxId};
use mailstore::query::MailboxRef;
use mailstore::uid_set::UidSet;

/// Calls `visit` with the blob of every message of the account, once per message. This includes expunged messages that
/// sessions may still fetch, queued transfers and outgoing mail. Some of them may be [offloaded](super::local_blobs).
pub fn live_blobs(rows: &dyn ReadRows, visit: &mut dyn FnMut(BlobId)) -> Result<(), ReadError> {
    // A virtual mailbox's messages are stored in their source mailboxes, or have been expunged there.
    let mut virtual_mailboxes = BTreeSet::new();
    scan(rows, &key::virtual_mailboxes(), &mut |key, _| {
        virtual_mailboxes.insert(key::mailbox_in(key)?);
        Ok(true)
    })?;
    scan(rows, &key::all_fixed(), &mut |key, value| {
        if !virtual_mailboxes.is_empty() && virtual_mailboxes.contains(&key::owner_in(key)?) {
            return Ok(true);
        }
        let block = FixedBlock::decode(key::block_in(key)?, value)?;
        block.records.iter().for_each(|record| visit(record.blob));
        Ok(true)
    })?;
    scan(rows, &key::all_expunged(), &mut |_, value| {
        let removed = decode_removed(value)?;
        removed.iter().for_each(|message| visit(message.record.blob));
        Ok(true)
    })?;
    scan(rows, &key::all_transfers(), &mut |_, value| {
        let transfer = transfer::decode(value)?;
        transfer.payload.messages.iter().for_each(|message| visit(message.blob));
        if let Some(blob) = transfer.fallback.and_then(|fallback| fallback.blob()) {
            visit(blob);
        }
        Ok(true)
    })?;
    scan(rows, &key::all_outgoing(), &mut |_, value| {
        outgoing::decode(value)?.mail.blobs().for_each(&mut *visit);
        Ok(true)
    })
}

/// Returns whether a mailbox of the account holds a message with this blob that is not flagged `\Deleted`. Reads the
/// records of all messages.
pub fn holds_message(rows: &dyn ReadRows, blob: BlobId) -> Result<bool, ReadError> {
    let mut found = Vec::new();
    scan(rows, &key::all_fixed(), &mut |key, value| {
        let block = FixedBlock::decode(key::block_in(key)?, value)?;
        for record in block.records.iter().filter(|record| record.blob == blob) {
            found.push((key::owner_in(key)?, record.uid));
        }
        Ok(true)
    })?;
    for (id, uid) in found {
        let is_real = mailbox(rows, &MailboxRef::Id(id))?.is_some_and(|mailbox| !mailbox.is_virtual);
        if is_real && id != MailboxId::DELETED {
            let state = states(rows, id, &UidSet::range(uid, uid))?.pop();
            if state.is_some_and(|state| !state.flags.has(SystemFlag::Deleted)) {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

/// Returns a hash over all rows of the subject in key order. It is equal on all replicas that have applied the same
/// entries to the subject.
pub fn state_hash(rows: &dyn ReadRows) -> Result<u128, ReadError> {
    let mut hash = Xxh3::new();
    scan(rows, &key::everything(), &mut |key, value| {
        for part in [key, value.as_ref()] {
            hash.update(&(part.len() as u64).to_le_bytes());
            hash.update(part);
        }
        Ok(true)
    })?;
    Ok(hash.digest128())
}
