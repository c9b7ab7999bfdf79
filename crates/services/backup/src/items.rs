//! Writes items to packs and reads them back.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use bytes::Bytes;
use mailstore::BlobId;
use packs::file::{FileId, FrameReader, Kind};
use tokio::task::JoinSet;

use crate::compute::compute;
use crate::error::{Error, Result};
use crate::names;
use crate::pack::{self, HashPrefix, Index, ItemLocation, PACK_BYTES, PackIndex, short};
use crate::repository::GroupFiles;

/// Maximum number of concurrent pack writes. Each pack is held in memory.
const CONCURRENT_PACKS_MAX: usize = 3;

/// Writes items into packs. Nothing is durable until [`finish`](Self::finish) returns.
pub(crate) struct PackWriter {
    files: GroupFiles,
    items: Vec<(BlobId, Bytes)>,
    bytes: usize,
    added: HashSet<HashPrefix>,
    writing: JoinSet<Result<(PackIndex, u64)>>,
    written: Written,
}

/// The packs that a writer produced.
#[derive(Debug, Default)]
pub(crate) struct Written {
    pub(crate) packs: Vec<PackIndex>,
    /// The items' total size in bytes.
    pub(crate) bytes: u64,
}

impl PackWriter {
    pub(crate) fn new(files: &GroupFiles) -> Self {
        Self {
            files: files.clone(),
            items: Vec::new(),
            bytes: 0,
            added: HashSet::new(),
            writing: JoinSet::new(),
            written: Written::default(),
        }
    }

    /// Returns whether an item was added.
    pub(crate) fn has(&self, name: &BlobId) -> bool {
        self.added.contains(&short(name))
    }

    /// Adds an item, ignoring duplicates.
    pub(crate) async fn add(&mut self, name: BlobId, data: Bytes) -> Result<()> {
        if !self.added.insert(short(&name)) {
            return Ok(());
        }
        self.bytes += data.len();
        self.items.push((name, data));
        if self.bytes >= PACK_BYTES {
            self.close();
        }
        while self.writing.len() >= CONCURRENT_PACKS_MAX {
            self.join_next_write().await?;
        }
        Ok(())
    }

    fn close(&mut self) {
        let files = self.files.clone();
        let items = std::mem::take(&mut self.items);
        self.bytes = 0;
        self.writing.spawn(async move {
            let key = files.key().cloned();
            let built = compute(move || pack::build(key.as_ref(), &items));
            let (index, data) = built.await?;
            let bytes = data.len() as u64;
            files.put(&names::pack(index.id), data).await?;
            Ok((index, bytes))
        });
    }

    async fn join_next_write(&mut self) -> Result<()> {
        if let Some(written) = self.writing.join_next().await {
            let (index, bytes) = written??;
            self.written.packs.push(index);
            self.written.bytes += bytes;
        }
        Ok(())
    }

    /// Writes the remaining items and waits until all packs are durable.
    pub(crate) async fn finish(mut self) -> Result<Written> {
        if !self.items.is_empty() {
            self.close();
        }
        while !self.writing.is_empty() {
            self.join_next_write().await?;
        }
        Ok(self.written)
    }
}

/// Reads items from packs. Cheap to clone.
#[derive(Clone)]
pub(crate) struct ItemReader {
    files: GroupFiles,
    index: Arc<Index>,
}

impl ItemReader {
    pub(crate) fn new(files: GroupFiles, index: Arc<Index>) -> Self {
        Self { files, index }
    }

    /// Returns the items in the order of `names`, with `None` for damaged or missing ones.
    pub(crate) async fn read(&self, names: &[BlobId]) -> Result<Vec<Option<Bytes>>> {
        let mut items: Vec<Option<Bytes>> = vec![None; names.len()];
        // Each round tries the next copy of the items that are still unread.
        for copy in 0.. {
            let mut by_pack: BTreeMap<u32, Vec<(usize, ItemLocation)>> = BTreeMap::new();
            for (at, (name, item)) in names.iter().zip(&items).enumerate() {
                if let (None, Some(location)) = (item, self.index.find(name).nth(copy)) {
                    by_pack.entry(location.pack).or_default().push((at, location));
                }
            }
            if by_pack.is_empty() {
                break;
            }
            let reads = by_pack.into_iter().map(|(pack, locations)| self.read_pack(pack, locations, names));
            for (at, item) in futures::future::try_join_all(reads).await?.into_iter().flatten() {
                if let Some(location) = items.get_mut(at) {
                    *location = item;
                }
            }
        }
        Ok(items)
    }

    /// Returns the packs whose index lists an item.
    pub(crate) fn packs_with(&self, name: &BlobId) -> Vec<FileId> {
        self.index
            .find(name)
            .filter_map(|location| self.index.packs.get(location.pack as usize))
            .copied()
            .collect()
    }

    async fn read_pack(
        &self,
        pack: u32,
        locations: Vec<(usize, ItemLocation)>,
        names: &[BlobId],
    ) -> Result<Vec<(usize, Option<Bytes>)>> {
        let id = self.index.packs.get(usize::try_from(pack).unwrap_or(usize::MAX));
        let id = *id.expect("invariant: a location refers to a pack in the index");
        let ranges: Vec<_> = locations.iter().map(|(_, location)| location.range()).collect();
        let frames = match self.files.get_ranges(&names::pack(id), &ranges).await {
            Ok(frames) => frames,
            Err(error) if error.is_loss() => {
                tracing::warn!(%error, "failed to read a backup pack; trying other copies of its items");
                return Ok(locations.into_iter().map(|(at, _)| (at, None)).collect());
            }
            Err(error) => return Err(error),
        };
        let reader = FrameReader::new(self.files.key(), Kind::Pack, id);
        let wanted: Vec<_> = locations
            .into_iter()
            .zip(frames)
            .map(|((at, location), frame)| (at, location.number, names.get(at).copied(), frame))
            .collect();
        let open = move || {
            let opened = wanted.into_iter().map(|(at, number, name, frame)| {
                let item = reader.open(frame, number, false);
                (at, item.filter(|data| Some(BlobId::of(data)) == name))
            });
            opened.collect::<Vec<_>>()
        };
        compute(open).await.map_err(Error::from)
    }

    /// Returns all items in order, or an error for the first one that is lost.
    pub(crate) async fn read_all(&self, names: &[BlobId]) -> Result<Vec<Bytes>> {
        let items = self.read(names).await?.into_iter().zip(names);
        items
            .map(|(item, name)| {
                item.ok_or_else(|| Error::Missing {
                    object: format!("item {name} of group {}", self.files.group().0),
                })
            })
            .collect()
    }
}
