//! The UIDs that a mailbox reserves for imports, and the POP3 unique-ids of imported messages.

use std::collections::BTreeMap;

use bytes::Bytes;
use proto_convert::{Format, decode, encode, messages};

use super::key::UID_MAP_UIDS;
use super::row::{self, read, write};
use mailstore::codec::field::Fixed;
use mailstore::codec::{UidRuns, Wire, proto};
use mailstore::error::{DecodeError, Rejection};
use mailstore::ids::{ModSeq, Uid, UidValidity};
use mailstore::import::Uidl;
use mailstore::import::tracked::{ImportOrigin, OriginKey, UidMap};
use mailstore::limits::{IMPORT_UID_HEADROOM, IMPORT_UIDS_RESERVED};
use mailstore::uid_set::UidSet;

const INVALID: DecodeError = DecodeError::Invalid("import UID reservation");
/// An owner that is the key of no origin.
const NO_ORIGIN: OriginKey = [0; 16];

/// The UIDs that a mailbox reserves for imports.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct ImportReservations {
    /// The current source, identified by its UIDVALIDITY.
    pub(crate) source: Option<UidValidity>,
    /// The mailbox's HIGHESTMODSEQ after the last import. While it still matches, nothing else has changed the mailbox.
    pub(crate) last_import_modseq: ModSeq,
    /// The spans in creation order. Those of one source cover its UIDs without gaps.
    spans: Vec<UidSpan>,
    /// The origin of a tracked import whose UIDs and UIDVALIDITY the mailbox has.
    pub(crate) owner: Option<OriginKey>,
    /// The first UID after those reserved for the owner.
    pub(crate) reserved: Option<Uid>,
}

/// A range of UIDs reserved for one source, consecutive both at the source and locally.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct UidSpan {
    source: Option<UidValidity>,
    /// The first source UID.
    first: Uid,
    /// The first local UID: equal to the first source UID, or greater.
    local: Uid,
    /// At least 1.
    count: u32,
}

impl UidSpan {
    /// Returns the exclusive end of the local range.
    fn end(&self) -> Uid {
        advance(self.local, self.count)
    }

    /// Returns the exclusive end of the source range.
    fn source_end(&self) -> Uid {
        advance(self.first, self.count)
    }
}

/// Adds `count` to a UID. Spans end below the maximum UID, so this does not saturate.
fn advance(uid: Uid, count: u32) -> Uid {
    Uid::new(uid.get().saturating_add(count)).unwrap_or(Uid::MAX)
}

impl ImportReservations {
    /// Returns the import state of an unused mailbox with this HIGHESTMODSEQ.
    pub(crate) fn beginning_at(last_import_modseq: ModSeq) -> Self {
        Self { last_import_modseq, ..Self::default() }
    }

    /// Returns the first UID that is not reserved for any source.
    pub(crate) fn end(&self) -> Uid {
        let end = self.spans.last().map(UidSpan::end).max(self.reserved);
        end.unwrap_or(Uid::MIN)
    }

    /// Ends the claim of earlier imports to the mailbox's UIDs, so that no tracked import continues their numbering.
    pub(crate) fn disown(&mut self) {
        if self.owner.is_some() || !self.spans.is_empty() {
            self.owner = Some(NO_ORIGIN);
        }
    }

    /// Returns whether untracked imports from a source with this UIDVALIDITY kept their UIDs.
    pub(crate) fn has_kept_uids_of(&self, source: UidValidity) -> bool {
        let mut spans = self.spans.iter().filter(|span| span.source == Some(source)).peekable();
        spans.peek().is_some() && spans.all(|span| span.first == span.local)
    }

    /// Returns, for each untracked source, the map from its UIDs to those of `imported` that fall in its spans.
    pub(crate) fn untracked(&self, imported: &UidSet) -> BTreeMap<UidValidity, UidMap> {
        let mut maps = BTreeMap::<_, UidMap>::new();
        for span in &self.spans {
            let Some(source) = span.source else { continue };
            let local =
                imported.intersection(&UidSet::range(span.local, advance(span.local, span.count - 1)));
            let pairs = local.iter().map(|uid| (advance(span.first, uid.get() - span.local.get()), uid));
            maps.entry(source).or_default().extend(pairs);
        }
        maps
    }

    fn own(&self) -> impl DoubleEndedIterator<Item = &UidSpan> {
        let source = self.source;
        self.spans.iter().filter(move |span| span.source == source)
    }

    /// Returns whether UIDs are reserved for the current source.
    pub(crate) fn has_begun(&self) -> bool {
        self.own().next().is_some()
    }

    /// Returns whether local UIDs equal source UIDs.
    pub(crate) fn preserves_uids(&self) -> bool {
        self.own().all(|span| span.first == span.local)
    }

    /// Returns the local UID reserved for a source UID, if any.
    pub(crate) fn local(&self, uid: Uid) -> Option<Uid> {
        self.to_local(&UidSet::range(uid, uid)).first()
    }

    /// Maps source UIDs to local UIDs, skipping those without a reservation.
    pub(crate) fn to_local(&self, source_uids: &UidSet) -> UidSet {
        let mut local = UidSet::new();
        for span in self.own() {
            shift(source_uids, span.first, span.local, span.count, &mut local);
        }
        local
    }

    /// Maps local UIDs to source UIDs, skipping those that are not from the current source.
    pub(crate) fn to_source(&self, local: &UidSet) -> UidSet {
        let mut source_uids = UidSet::new();
        for span in self.own() {
            shift(local, span.local, span.first, span.count, &mut source_uids);
        }
        source_uids
    }

    /// Reserves UIDs for all source messages up to `uid`, and for some that may still arrive there. `next` is the first
    /// unused local UID.
    pub(crate) fn reserve(&mut self, uid: Uid, next: Uid) -> Result<(), Rejection> {
        if self.local(uid).is_some() {
            return Ok(());
        }
        let newest = self.spans.last();
        // The last span can grow as long as no other mail has a UID after it.
        let can_grow = newest.is_some_and(|span| span.source == self.source && next <= span.end());
        if !can_grow {
            let first = self.own().next_back().map_or(Uid::MIN, UidSpan::source_end);
            let source = self.source;
            let local = next.max(self.end());
            self.spans.push(UidSpan { source, first, local, count: 0 });
        }
        let span = self.spans.last_mut().ok_or(Rejection::UidsExhausted)?;
        let count =
            u64::from(uid.get().saturating_sub(span.first.get())) + 1 + u64::from(IMPORT_UIDS_RESERVED);
        if u64::from(span.local.get()) + count > u64::from(u32::MAX - IMPORT_UID_HEADROOM) {
            return Err(Rejection::UidsExhausted);
        }
        span.count = u32::try_from(count).map_err(|_| Rejection::UidsExhausted)?;
        Ok(())
    }
}

messages! {
    ImportReservations => Imports { source, last_import_modseq => left_at, spans, owner as Option<Fixed>, reserved };
}

impl Wire<proto::ImportSpan> for UidSpan {
    fn to_wire(&self) -> proto::ImportSpan {
        let Self { source, first, local, count } = self;
        encode!(ImportSpan { source, first, local => here, count })
    }

    fn from_wire(wire: proto::ImportSpan) -> Result<Self, DecodeError> {
        if wire.here.checked_add(wire.count).is_none() || wire.count == 0 || wire.here < wire.first {
            return Err(INVALID);
        }
        decode!(wire => ImportSpan { source, first, local => here, count });
        Ok(Self { source, first, local, count })
    }
}

/// Adds the UIDs in `from..from + count` to `shifted`, translated so that `from` maps to `to`.
fn shift(uids: &UidSet, from: Uid, to: Uid, count: u32, shifted: &mut UidSet) {
    let last = advance(from, count.saturating_sub(1));
    let moved = |uid: Uid| advance(to, uid.get() - from.get());
    for (first, last) in uids.intersection(&UidSet::range(from, last)).ranges() {
        shifted.insert_range(moved(first), moved(last));
    }
}

pub(crate) fn encode_origin(origin: &ImportOrigin) -> Bytes {
    row::encode::<proto::ImportOrigin>(origin)
}

pub(crate) fn decode_origin(row: &Bytes) -> Result<ImportOrigin, DecodeError> {
    row::decode::<proto::ImportOrigin, _>(row)
}

type RowRuns = UidRuns<{ UID_MAP_UIDS as usize }>;

pub(crate) fn encode_uid_map(map: &UidMap) -> Bytes {
    write(&proto::UidMapRow { uids: RowRuns::encode(map) })
}

pub(crate) fn decode_uid_map(row: &Bytes) -> Result<UidMap, DecodeError> {
    RowRuns::decode(read::<proto::UidMapRow>(row)?.uids, "uids")
}

/// Encodes a row of POP3 unique-ids.
pub(crate) fn encode_uidls(uidls: &BTreeMap<Uid, Uidl>) -> Bytes {
    write(&proto::UidlsRow { messages: uidls.to_wire() })
}

/// Decodes a row of POP3 unique-ids.
pub(crate) fn decode_uidls(row: &Bytes) -> Result<BTreeMap<Uid, Uidl>, DecodeError> {
    Wire::from_wire(read::<proto::UidlsRow>(row)?.messages)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn uid(number: u32) -> Uid {
        Uid::new(number).expect("nonzero")
    }

    fn imports() -> ImportReservations {
        ImportReservations { source: UidValidity::new(7), ..ImportReservations::default() }
    }

    fn local(imports: &ImportReservations, source_uids: u32) -> Option<u32> {
        imports.local(uid(source_uids)).map(Uid::get)
    }

    #[test]
    fn uids_are_preserved_until_other_mail_takes_them() {
        let mut imports = imports();
        assert_eq!(imports.reserve(uid(100), uid(1)), Ok(()));
        assert_eq!(local(&imports, 100), Some(100));
        assert_eq!(imports.end(), uid(101 + IMPORT_UIDS_RESERVED));
        // No other mail has arrived, so the span keeps growing.
        assert_eq!(imports.reserve(uid(5_000), uid(101)), Ok(()));
        assert_eq!(local(&imports, 5_000), Some(5_000));
        assert!(imports.preserves_uids());
        let end = imports.end().get();
        // Mail has arrived after the span, but this UID is still within it.
        assert_eq!(imports.reserve(uid(end - 1), uid(end + 3)), Ok(()));
        assert!(imports.preserves_uids());
        assert_eq!(imports.reserve(uid(end), uid(end + 3)), Ok(()));
        assert!(!imports.preserves_uids());
        assert_eq!((local(&imports, end - 1), local(&imports, end)), (Some(end - 1), Some(end + 3)));
        let all = UidSet::range(uid(1), uid(end + 1));
        assert_eq!(imports.to_local(&all).len(), all.len());
        assert_eq!(imports.to_source(&imports.to_local(&all)), all);
    }

    #[test]
    fn sources_get_disjoint_uids() {
        let mut imports = imports();
        assert_eq!(imports.reserve(uid(9), uid(4)), Ok(()));
        assert_eq!(local(&imports, 9), Some(12), "three UIDs were already used");
        imports.source = UidValidity::new(8);
        assert_eq!(local(&imports, 9), None);
        assert_eq!(imports.reserve(uid(9), uid(13)), Ok(()));
        assert_eq!(local(&imports, 1), Some(13 + IMPORT_UIDS_RESERVED));
        imports.source = UidValidity::new(7);
        assert_eq!(local(&imports, 9), Some(12));
        assert_eq!(ImportReservations::from_wire(imports.to_wire()), Ok(imports));
    }

    #[test]
    fn headroom_is_left_for_new_mail() {
        let mut imports = imports();
        let refused = imports.reserve(uid(u32::MAX - IMPORT_UID_HEADROOM), uid(1));
        assert_eq!(refused, Err(Rejection::UidsExhausted));
    }
}
