//! Packs: files that bundle a repository's bulk data, message bodies and account rows.
//!
//! Like bodies everywhere else, each item is addressed by its BLAKE3 hash. The last frame of a pack is its index.

use std::collections::HashMap;
use std::ops::Range;

use bytes::Bytes;
use mailstore::BlobId;
use packs::file::{FileId, FileWriter, FrameReader, HEADER_BYTES, Kind, LENGTH_BYTES, new_id};
use prost::Message;

use crate::BackupKey;

/// A pack is closed when its items reach this size in bytes.
pub(crate) const PACK_BYTES: usize = 16 * 1024 * 1024;

/// The encoded index of a pack.
#[derive(Clone, PartialEq, Message)]
struct WirePackIndex {
    /// The item hashes, 32 bytes each.
    #[prost(bytes = "bytes", tag = "1")]
    names: Bytes,
    /// The stored size of each item in bytes.
    #[prost(uint32, repeated, tag = "2")]
    lengths: Vec<u32>,
}

/// The items of one pack, in order, with their stored sizes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PackIndex {
    pub(crate) id: FileId,
    items: Vec<(BlobId, u32)>,
}

/// The location of an item.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ItemLocation {
    /// The index of the item's pack in [`Index::packs`].
    pub(crate) pack: u32,
    /// The number of the item's frame.
    pub(crate) number: u32,
    pub(crate) offset: u32,
    pub(crate) length: u32,
}

impl ItemLocation {
    pub(crate) fn range(&self) -> Range<u64> {
        u64::from(self.offset)..u64::from(self.offset) + u64::from(self.length)
    }
}

/// Builds a pack.
pub(crate) fn build(key: Option<&BackupKey>, items: &[(BlobId, Bytes)]) -> (PackIndex, Bytes) {
    let mut pack = PackBuilder::new(key);
    items.iter().for_each(|(name, data)| pack.add(*name, data));
    pack.finish()
}

/// Builds a pack item by item.
pub(crate) struct PackBuilder {
    file: FileWriter,
    index: PackIndex,
    pub(crate) stored_bytes: usize,
}

impl PackBuilder {
    pub(crate) fn new(key: Option<&BackupKey>) -> Self {
        let id = new_id();
        let items = Vec::new();
        Self { file: FileWriter::new(key, Kind::Pack, id), index: PackIndex { id, items }, stored_bytes: 0 }
    }

    pub(crate) fn add(&mut self, name: BlobId, data: &[u8]) {
        let length = self.file.add(data);
        self.index.items.push((name, length));
        self.stored_bytes += length as usize;
    }

    pub(crate) fn finish(self) -> (PackIndex, Bytes) {
        let data = self.file.finish(&self.index.encode());
        (self.index, data)
    }
}

impl PackIndex {
    fn encode(&self) -> Vec<u8> {
        let names: Vec<u8> = self.items.iter().flat_map(|(name, _)| name.0).collect();
        let wire = WirePackIndex {
            names: names.into(),
            lengths: self.items.iter().map(|(_, length)| *length).collect(),
        };
        wire.encode_to_vec()
    }

    pub(crate) fn decode(id: FileId, data: Bytes) -> Option<Self> {
        let wire = WirePackIndex::decode(data).ok()?;
        let (names, rest) = wire.names.as_chunks();
        if !rest.is_empty() || names.len() != wire.lengths.len() {
            return None;
        }
        let names = names.iter().copied().map(BlobId);
        Some(Self { id, items: names.zip(wire.lengths).collect() })
    }

    /// Rebuilds the index of a pack that has lost it from the frames that remain: an item's name is its hash.
    pub(crate) fn rebuild(key: Option<&BackupKey>, id: FileId, pack: &Bytes) -> Self {
        let reader = FrameReader::new(key, Kind::Pack, id);
        let mut items = Vec::new();
        let mut offset = HEADER_BYTES;
        for number in 0.. {
            let prefix = pack.get(offset..).and_then(|rest| rest.first_chunk::<LENGTH_BYTES>());
            let length = prefix.and_then(|prefix| u32::from_be_bytes(*prefix).checked_add(u32::BITS / 8));
            let fits =
                |length: &u32| *length as usize > LENGTH_BYTES && offset + *length as usize <= pack.len();
            let Some(length) = length.filter(fits) else { break };
            let end = offset + length as usize;
            let item = reader.open(pack.slice(offset..end), number, false);
            // A damaged frame keeps its number, under a hash that matches no item.
            items.push((item.map_or(BlobId([0; 32]), |item| BlobId::of(&item)), length));
            offset = end;
        }
        Self { id, items }
    }

    /// Returns the names of the items that can be read from the whole pack.
    pub(crate) fn intact(&self, key: Option<&BackupKey>, pack: &Bytes) -> Vec<BlobId> {
        let reader = FrameReader::new(key, Kind::Pack, self.id);
        let is_intact = |(name, location): &(BlobId, ItemLocation)| {
            let range = location.offset as usize..location.offset as usize + location.length as usize;
            let frame = (range.end <= pack.len()).then(|| pack.slice(range));
            let item = frame.and_then(|frame| reader.open(frame, location.number, false));
            item.is_some_and(|item| BlobId::of(&item) == *name)
        };
        self.locations(0).filter(is_intact).map(|(name, _)| name).collect()
    }

    pub(crate) fn names(&self) -> impl Iterator<Item = BlobId> {
        self.items.iter().map(|(name, _)| *name)
    }

    /// Returns the fraction of bytes in items that match `is_counted`.
    pub(crate) fn share_of(&self, mut is_counted: impl FnMut(&BlobId) -> bool) -> f64 {
        let mut counted = 0_u64;
        let mut all = 0_u64;
        for (name, length) in &self.items {
            all += u64::from(*length);
            counted += u64::from(is_counted(name)) * u64::from(*length);
        }
        counted as f64 / all.max(1) as f64
    }

    /// Returns the items with their locations. `pack` is this pack's number in the index.
    pub(crate) fn locations(&self, pack: u32) -> impl Iterator<Item = (BlobId, ItemLocation)> {
        let mut offset = u32::try_from(HEADER_BYTES).expect("invariant: the header size fits in u32");
        self.items.iter().zip(0..).map(move |((name, length), number)| {
            let location = ItemLocation { pack, number, offset, length: *length };
            offset = offset.saturating_add(*length);
            (*name, location)
        })
    }
}

/// A hash prefix: long enough to be unique, in half the memory.
pub(crate) type HashPrefix = u128;

pub(crate) fn short(name: &BlobId) -> HashPrefix {
    let (beginning, _) = name.0.split_at(16);
    beginning.iter().fold(0, |short, byte| short << 8 | u128::from(*byte))
}

/// Maps items to their locations in a group's packs.
#[derive(Clone, Debug, Default)]
pub(crate) struct Index {
    pub(crate) packs: Vec<FileId>,
    items: HashMap<HashPrefix, ItemLocation>,
    /// Further copies. The log and a run often save the same body.
    copies: HashMap<HashPrefix, Vec<ItemLocation>>,
}

impl Index {
    pub(crate) fn add(&mut self, pack: &PackIndex) {
        let number = u32::try_from(self.packs.len()).expect("invariant: the pack count fits in u32");
        self.packs.push(pack.id);
        for (name, location) in pack.locations(number) {
            if let Some(other) = self.items.insert(short(&name), location) {
                self.copies.entry(short(&name)).or_default().push(other);
            }
        }
    }

    /// Returns the location of every copy of an item.
    pub(crate) fn find(&self, name: &BlobId) -> impl Iterator<Item = ItemLocation> {
        let copies = self.copies.get(&short(name)).into_iter().flatten();
        self.items.get(&short(name)).into_iter().chain(copies).copied()
    }

    pub(crate) fn contains(&self, name: &BlobId) -> bool {
        self.items.contains_key(&short(name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use packs::file;

    #[test]
    fn index_locates_every_item() {
        let items = [b"one".as_slice(), b"", &[7; 70_000]].map(|data| {
            let data = Bytes::copy_from_slice(data);
            (BlobId::of(&data), data)
        });
        let (built, data) = build(None, &items);
        let (id, frames) = file::read(None, Kind::Pack, "pack", data.clone()).expect("whole");
        assert_eq!(PackIndex::decode(id, frames[3].clone()), Some(built.clone()));
        let mut index = Index::default();
        index.add(&built);
        let reader = file::FrameReader::new(None, Kind::Pack, id);
        for (name, content) in &items {
            let location = index.find(name).next().expect("exists");
            let (start, end) = (location.offset as usize, (location.offset + location.length) as usize);
            let read = reader.open(data.slice(start..end), location.number, false);
            assert_eq!(read.as_ref(), Some(content));
        }
        assert!(!index.contains(&BlobId::of(b"two")));
    }
}
