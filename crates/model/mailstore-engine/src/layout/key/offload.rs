//! Keys of the packs of offloaded bodies.

use super::{KeyRange, everything, kind, of_kind};
use mailstore::error::DecodeError;
use mailstore::offload::PackId;

pub(crate) const PACK_COUNTERS: &[u8] = &[kind::PACK_COUNTERS];

pub(crate) fn pack(id: PackId) -> Vec<u8> {
    [&[kind::PACK][..], &id.0].concat()
}

pub(crate) fn all_packs() -> KeyRange {
    of_kind(kind::PACK)
}

/// Decodes the pack's ID from its key.
pub(crate) fn pack_in(key: &[u8]) -> Result<PackId, DecodeError> {
    let id = key.get(1..).and_then(|id| id.try_into().ok());
    id.map(PackId).ok_or(DecodeError::Invalid("pack key"))
}

/// All rows of an account except its counters, its profile and those of packs.
pub(crate) fn all_but_packs() -> [KeyRange; 2] {
    [of_kind(kind::PROFILE).end..PACK_COUNTERS.to_vec(), all_packs().end..everything().end]
}
