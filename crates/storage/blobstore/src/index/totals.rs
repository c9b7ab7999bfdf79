//! Sums over all index entries, which would otherwise need a scan.

use std::collections::{BTreeMap, BTreeSet};

use super::entry::{Blob, Key, put_key, read_key};
use crate::format::{Reader, put_varints};
use crate::{GroupId, SegmentId};

/// The totals of a set of blobs. No map holds a zero.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Totals {
    /// The bytes of live records in each segment. They must be exact, because a segment without any is removed.
    live_bytes: BTreeMap<SegmentId, u64>,
    /// The number of blobs with chunks in the first segment and their manifest in the second, different one.
    spanning: BTreeMap<(SegmentId, SegmentId), u64>,
    group_blobs: BTreeMap<GroupId, u64>,
    group_bytes: BTreeMap<GroupId, u64>,
    corrupt: BTreeSet<Key>,
}

impl Totals {
    pub(crate) fn live_bytes(&self, segment: SegmentId) -> u64 {
        self.live_bytes.get(&segment).copied().unwrap_or(0)
    }

    /// Returns the segments that hold live records.
    pub(crate) fn segments(&self) -> impl Iterator<Item = SegmentId> {
        self.live_bytes.keys().copied()
    }

    /// Returns the other segments whose manifests name chunks in this one. Chunk records do not name their blob.
    pub(crate) fn manifest_segments(&self, chunks: SegmentId) -> Vec<SegmentId> {
        let pairs = (chunks, SegmentId(0))..=(chunks, SegmentId(u64::MAX));
        self.spanning.range(pairs).map(|((_, other), _)| *other).collect()
    }

    /// Returns the groups that have blobs.
    pub(crate) fn groups(&self) -> Vec<GroupId> {
        self.group_blobs.keys().copied().collect()
    }

    /// Returns the total length of a group's blobs.
    pub(crate) fn group_bytes(&self, group: GroupId) -> u64 {
        self.group_bytes.get(&group).copied().unwrap_or(0)
    }

    pub(crate) fn blobs(&self) -> u64 {
        self.group_blobs.values().sum()
    }

    pub(crate) fn corrupt(&self) -> Vec<Key> {
        self.corrupt.iter().copied().collect()
    }

    pub(super) fn add(&mut self, key: Key, blob: &Blob) {
        increase(&mut self.live_bytes, blob.uses());
        increase(&mut self.spanning, spans(blob));
        increase(&mut self.group_blobs, [(key.0, 1)]);
        increase(&mut self.group_bytes, [(key.0, blob.len)]);
        if blob.corrupt {
            self.corrupt.insert(key);
        }
    }

    pub(super) fn subtract(&mut self, key: Key, blob: &Blob) {
        decrease(&mut self.live_bytes, blob.uses());
        decrease(&mut self.spanning, spans(blob));
        decrease(&mut self.group_blobs, [(key.0, 1)]);
        decrease(&mut self.group_bytes, [(key.0, blob.len)]);
        self.corrupt.remove(&key);
    }

    /// Removes a group. Its records stay live until they are [released](Self::release).
    pub(super) fn forget_group(&mut self, group: GroupId) {
        self.group_blobs.remove(&group);
        self.group_bytes.remove(&group);
        self.corrupt.retain(|(of, _)| *of != group);
    }

    /// Subtracts the records of a forgotten group.
    pub(super) fn release(&mut self, forgotten: Self) {
        decrease(&mut self.live_bytes, forgotten.live_bytes);
        decrease(&mut self.spanning, forgotten.spanning);
    }

    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        put_varints(out, [self.live_bytes.len() as u64]);
        for (segment, bytes) in &self.live_bytes {
            put_varints(out, [segment.0, *bytes]);
        }
        put_varints(out, [self.spanning.len() as u64]);
        for ((chunks, manifest), blobs) in &self.spanning {
            put_varints(out, [chunks.0, manifest.0, *blobs]);
        }
        for sums in [&self.group_blobs, &self.group_bytes] {
            put_varints(out, [sums.len() as u64]);
            put_varints(out, sums.iter().flat_map(|(group, sum)| [group.0, *sum]));
        }
        put_varints(out, [self.corrupt.len() as u64]);
        self.corrupt.iter().for_each(|key| put_key(out, key));
    }

    pub(super) fn decode(reader: &mut Reader<'_>) -> Option<Self> {
        let segment = |reader: &mut Reader<'_>| reader.varint().map(SegmentId);
        let of_group = |reader: &mut Reader<'_>| Some((GroupId(reader.varint()?), reader.varint()?));
        Some(Self {
            live_bytes: reader.list(|item| Some((segment(item)?, item.varint()?)))?,
            spanning: reader.list(|item| Some(((segment(item)?, segment(item)?), item.varint()?)))?,
            group_blobs: reader.list(of_group)?,
            group_bytes: reader.list(of_group)?,
            corrupt: reader.list(read_key)?,
        })
    }
}

fn spans(blob: &Blob) -> impl Iterator<Item = ((SegmentId, SegmentId), u64)> {
    let manifest = blob.location.segment;
    let others = blob.parts.iter().flatten().filter(move |(part, _)| *part != manifest);
    others.map(move |(part, _)| ((*part, manifest), 1))
}

fn increase<K: Ord>(sums: &mut BTreeMap<K, u64>, amounts: impl IntoIterator<Item = (K, u64)>) {
    for (key, amount) in amounts.into_iter().filter(|(_, amount)| *amount > 0) {
        *sums.entry(key).or_default() += amount;
    }
}

fn decrease<K: Ord>(sums: &mut BTreeMap<K, u64>, amounts: impl IntoIterator<Item = (K, u64)>) {
    for (key, amount) in amounts {
        let sum = sums.get(&key).copied().unwrap_or(0).checked_sub(amount);
        // Continuing with a sum that is too low would remove a segment with live records.
        match sum.expect("invariant: only what was added is subtracted") {
            0 => sums.remove(&key),
            rest => sums.insert(key, rest),
        };
    }
}
