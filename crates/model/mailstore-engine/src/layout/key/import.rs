//! Keys of the import state.

use super::{KeyRange, block_key, kind, of_kind, starting_with, with_mailbox};
use mailstore::error::DecodeError;
use mailstore::ids::{MailboxId, Uid};
use mailstore::import::tracked::OriginKey;

/// Log2 of the number of UIDs that one row covers.
const IMPORTED_BITS: u32 = 12;

/// Returns the key of the row that records whether a UID was imported, and the last UID that the row covers.
pub(crate) fn imported(mailbox: MailboxId, uid: Uid) -> (Vec<u8>, Uid) {
    let block = uid.get() >> IMPORTED_BITS;
    let last = uid.get() | ((1 << IMPORTED_BITS) - 1);
    (block_key(kind::IMPORTED, mailbox, block), Uid::new(last).unwrap_or(Uid::MAX))
}

/// All such rows of a mailbox.
pub(crate) fn all_imported(mailbox: MailboxId) -> KeyRange {
    block_key(kind::IMPORTED, mailbox, 0)..block_key(kind::IMPORTED, mailbox, u32::MAX)
}

/// The imported POP3 unique-ids of a block.
pub(crate) fn uidls(mailbox: MailboxId, block: u32) -> Vec<u8> {
    block_key(kind::UIDLS, mailbox, block)
}

/// The keys of the UIDLs from block `first` to block `last`, both included.
pub(crate) fn uidls_between(mailbox: MailboxId, first: u32, last: u32) -> KeyRange {
    uidls(mailbox, first)..uidls(mailbox, last.saturating_add(1))
}

/// Number of an origin's UIDs that one row maps.
pub(crate) const UID_MAP_UIDS: u32 = 1024;

/// The row that describes an origin. The rows of its UID map follow it.
pub(crate) fn origin(mailbox: MailboxId, origin: &OriginKey) -> Vec<u8> {
    let mut key = with_mailbox(kind::IMPORT_ORIGIN, mailbox, origin.len() + 4);
    key.extend(origin);
    key
}

/// The row that maps this UID of an origin.
pub(crate) fn uid_map(mailbox: MailboxId, of: &OriginKey, source: Uid) -> Vec<u8> {
    let mut key = origin(mailbox, of);
    key.extend((source.get() / UID_MAP_UIDS).to_be_bytes());
    key
}

pub(crate) fn rows_of_origin(mailbox: MailboxId, of: &OriginKey) -> KeyRange {
    starting_with(origin(mailbox, of))
}

/// The rows of all origins of a mailbox, or of the account.
pub(crate) fn import_origins(mailbox: Option<MailboxId>) -> KeyRange {
    match mailbox {
        Some(mailbox) => starting_with(with_mailbox(kind::IMPORT_ORIGIN, mailbox, 0)),
        None => of_kind(kind::IMPORT_ORIGIN),
    }
}

/// Decodes such a key: the mailbox, the origin, and whether the row is part of a UID map.
pub(crate) fn origin_in(key: &[u8]) -> Result<(MailboxId, OriginKey, bool), DecodeError> {
    const INVALID: DecodeError = DecodeError::Invalid("origin key");
    let ([_, mailbox @ ..], rest) = key.split_first_chunk::<5>().ok_or(INVALID)?;
    let (origin, block) = rest.split_first_chunk().ok_or(INVALID)?;
    Ok((MailboxId(u32::from_be_bytes(*mailbox)), *origin, !block.is_empty()))
}
