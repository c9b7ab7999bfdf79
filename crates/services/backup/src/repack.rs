//! Reads selected items pack by pack, and copies them out of packs that are to be deleted.

use std::cmp::Reverse;
use std::collections::{HashSet, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use futures::future::try_join_all;
use futures::{StreamExt, stream};
use mailstore::BlobId;
use packs::file::{FileId, FrameReader, Kind};

use crate::error::Result;
use crate::names;
use crate::pack::{HashPrefix, ItemLocation, PACK_BYTES, PackBuilder, PackIndex, short};
use crate::repository::{GroupFiles, PackFile, REQUESTS_MAX};

/// A pack whose index can be read.
pub(crate) struct Pack {
    pub(crate) file: PackFile,
    pub(crate) index: PackIndex,
}

impl Pack {
    pub(crate) fn has_any(&self, items: &HashSet<HashPrefix>) -> bool {
        self.index.names().any(|name| items.contains(&short(&name)))
    }
}

/// What repacking found.
pub(crate) struct Repacked {
    /// The live items without an intact copy in a kept pack. Unless lost, they have a new copy that is not read back yet.
    pub(crate) unverified: HashSet<HashPrefix>,
    /// The items without any intact copy.
    pub(crate) lost: HashSet<HashPrefix>,
    /// The kept packs with a damaged copy.
    pub(crate) damaged: HashSet<FileId>,
}

impl GroupFiles {
    /// Reads the indexes of packs, and returns the largest pack first. Omits those with an unreadable index, which pruning
    /// therefore keeps: they may become readable again, and `verify` reports them.
    pub(crate) async fn readable_packs(&self, files: Vec<PackFile>) -> Result<Vec<Pack>> {
        let reads = stream::iter(files).map(|file| async move {
            let index = self.pack_index(&file).await?;
            Result::Ok(Pack { file, index })
        });
        let mut reads = reads.buffer_unordered(REQUESTS_MAX);
        let mut packs = Vec::new();
        while let Some(pack) = reads.next().await {
            match pack {
                Err(error) if error.is_loss() => {}
                pack => packs.push(pack?),
            }
        }
        packs.sort_unstable_by_key(|pack| (Reverse(pack.file.bytes), pack.file.written, pack.file.id));
        Ok(packs)
    }

    /// Copies the live items of `sources` to new packs, unless `kept` has an intact copy.
    pub(crate) async fn repack(
        &self,
        sources: &[Pack],
        kept: &[Pack],
        live: &HashSet<HashPrefix>,
    ) -> Result<Repacked> {
        let names = sources.iter().flat_map(|pack| pack.index.names());
        let wanted = names.map(|name| short(&name)).filter(|name| live.contains(name));
        let mut copies = ItemScan::new(self, kept, wanted.collect());
        while copies.next().await?.is_some() {}
        let mut scan = ItemScan::new(self, sources, copies.unread.clone());
        let mut next = scan.next().await?;
        while next.is_some() {
            let mut pack = PackBuilder::new(self.key());
            // By stored size: otherwise a full pack that compresses well would count as small, and be merged every day.
            while pack.stored_bytes < PACK_BYTES
                && let Some((name, item)) = next.take()
            {
                pack.add(name, &item);
                next = scan.next().await?;
            }
            let (index, data) = pack.finish();
            self.put(&names::pack(index.id), data).await?;
        }
        let damaged = kept.iter().filter(|pack| pack.has_any(&copies.unread));
        Ok(Repacked {
            damaged: damaged.map(|pack| pack.file.id).collect(),
            unverified: copies.unread,
            lost: scan.unread,
        })
    }
}

/// Yields one intact copy of each of a set of items, in the order of their packs. Decompresses one item at a time.
pub(crate) struct ItemScan<'a> {
    files: &'a GroupFiles,
    packs: std::slice::Iter<'a, Pack>,
    frames: VecDeque<Frame>,
    /// The items that have not been yielded. At the end, those that are damaged or missing.
    pub(crate) unread: HashSet<HashPrefix>,
}

struct Frame {
    reader: Arc<FrameReader>,
    name: BlobId,
    number: u32,
    data: Bytes,
}

impl<'a> ItemScan<'a> {
    pub(crate) fn new(files: &'a GroupFiles, packs: &'a [Pack], unread: HashSet<HashPrefix>) -> Self {
        Self { files, packs: packs.iter(), frames: VecDeque::new(), unread }
    }

    pub(crate) async fn next(&mut self) -> Result<Option<(BlobId, Bytes)>> {
        while !self.unread.is_empty() {
            // Log archiving shares this thread.
            tokio::task::yield_now().await;
            match self.frames.pop_front() {
                Some(frame) => {
                    if let Some(item) = frame.reader.open(frame.data, frame.number, false)
                        && BlobId::of(&item) == frame.name
                        && self.unread.remove(&short(&frame.name))
                    {
                        return Ok(Some((frame.name, item)));
                    }
                }
                None if self.packs.as_slice().is_empty() => break,
                None => self.fetch().await?,
            }
        }
        Ok(None)
    }

    /// Fetches the unread items of the next large pack, or of several small ones concurrently.
    async fn fetch(&mut self) -> Result<()> {
        let mut reads = Vec::new();
        let mut bytes = 0;
        while reads.len() < REQUESTS_MAX
            && bytes < PACK_BYTES as u64
            && let Some(pack) = self.packs.next()
        {
            let mut items: Vec<_> = pack.index.locations(0).collect();
            items.retain(|(name, _)| self.unread.contains(&short(name)));
            if !items.is_empty() {
                bytes += pack.file.bytes;
                reads.push(read_frames(self.files, pack, items));
            }
        }
        self.frames.extend(try_join_all(reads).await?.into_iter().flatten());
        Ok(())
    }
}

async fn read_frames(
    files: &GroupFiles,
    pack: &Pack,
    items: Vec<(BlobId, ItemLocation)>,
) -> Result<Vec<Frame>> {
    let ranges: Vec<_> = items.iter().map(|(_, location)| location.range()).collect();
    let frames = match files.get_ranges(&names::pack(pack.file.id), &ranges).await {
        Err(error) if error.is_loss() => Vec::new(),
        frames => frames?,
    };
    let reader = Arc::new(FrameReader::new(files.key(), Kind::Pack, pack.file.id));
    let frames = items.into_iter().zip(frames).map(|((name, location), data)| Frame {
        reader: Arc::clone(&reader),
        name,
        number: location.number,
        data,
    });
    Ok(frames.collect())
}
