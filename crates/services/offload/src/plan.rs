//! Decides which packs an account needs.

use std::collections::BTreeMap;

use mailstore::offload::{BodyName, PACK_BODIES_MAX, Pack, PackContents, PackId, PackState};
use mailstore::time::Timestamp;
use mailstore::{BlobId, TableError};
use mailstore_engine::read;
use mailstore_engine::rows::ReadRows;

use crate::options::OffloadOptions;

/// A pack is small below the maximum size divided by this, and small ones are merged once there are this many.
const MERGE_COUNT: u64 = 8;

/// A live pack that is to be replaced.
pub struct OldPack {
    pub id: PackId,
    pub contents: PackContents,
    /// The pack's bodies that are still referenced, and their stored size.
    pub kept: Vec<BlobId>,
    pub kept_bytes: u64,
}

/// What goes into one new pack.
pub(crate) enum Source {
    /// Bodies on the nodes, with their sizes.
    Local(Vec<(BlobId, u32)>),
    /// What is left of these packs.
    Packs(Vec<OldPack>),
}

impl Source {
    /// Returns the bytes that would leave the nodes.
    pub(crate) fn local_bytes(&self) -> u64 {
        match self {
            Self::Local(bodies) => bodies.iter().map(|(_, size)| u64::from(*size)).sum(),
            Self::Packs(_) => 0,
        }
    }

    /// Returns the number of packs that would be retired.
    pub(crate) fn replaced(&self) -> u64 {
        match self {
            Self::Local(_) => 0,
            Self::Packs(packs) => packs.len() as u64,
        }
    }
}

/// The part of the options that planning needs.
#[derive(Clone, Copy)]
pub struct Rules {
    /// `None` while no more mail is offloaded.
    pub pack_before: Option<Timestamp>,
    pub rewrite_before: Timestamp,
    pub bytes_min: u64,
    pub bytes_max: u64,
}

impl Rules {
    pub(crate) fn at(now: Timestamp, options: &OffloadOptions, takes_more: bool) -> Self {
        Self {
            pack_before: takes_more.then(|| now.before(options.after)),
            rewrite_before: now.before(options.times.rewrite_after),
            bytes_min: options.pack_bytes_min,
            bytes_max: options.pack_bytes_max,
        }
    }

    /// Returns the packs to write. The rows may be stale: applying a command checks it, and a body may be in several packs.
    pub(crate) fn plan(self, rows: &dyn ReadRows) -> Result<Vec<Source>, TableError> {
        if !read::accepts_packs(rows)? {
            return Ok(Vec::new());
        }
        let rewrites = self.rewrites(live_packs(rows, &|_| true)?).into_iter().map(Source::Packs);
        let candidates = self.pack_before.map(|before| read::offload_candidates(rows, before));
        let portions = self.portions(candidates.transpose()?.unwrap_or_default());
        Ok(rewrites.chain(portions.into_iter().map(Source::Local)).collect())
    }

    /// Divides bodies among packs. A rest that is too small waits for more.
    pub fn portions(self, candidates: Vec<(BlobId, u32)>) -> Vec<Vec<(BlobId, u32)>> {
        let mut portions = Vec::new();
        let mut open = Vec::new();
        let mut bytes = 0;
        for (blob, size) in candidates {
            open.push((blob, size));
            bytes += u64::from(size);
            if bytes >= self.bytes_max || open.len() == PACK_BODIES_MAX {
                portions.push(std::mem::take(&mut open));
                bytes = 0;
            }
        }
        if bytes >= self.bytes_min && !open.is_empty() {
            portions.push(open);
        }
        portions
    }

    /// Groups the packs that are mostly dead, that are old and have a dead body, or that are small and many.
    pub fn rewrites(self, packs: Vec<(OldPack, Timestamp)>) -> Vec<Vec<OldPack>> {
        let is_small = |pack: &OldPack| {
            pack.kept_bytes * MERGE_COUNT < self.bytes_max
                && pack.kept.len() as u64 * MERGE_COUNT < PACK_BODIES_MAX as u64
        };
        let merges = packs.iter().filter(|(pack, _)| is_small(pack)).count() as u64 >= MERGE_COUNT;
        let mut groups = Vec::<Vec<OldPack>>::new();
        let mut group_bytes = 0;
        let mut group_bodies = 0;
        for (pack, since) in packs {
            let bytes = pack.contents.frame_bytes();
            let has_dead = pack.kept.len() < pack.contents.bodies.len();
            let is_mostly_dead = pack.kept_bytes * 2 < bytes;
            let is_overdue = has_dead && since <= self.rewrite_before;
            let is_merged = merges && is_small(&pack);
            if !(is_mostly_dead || is_overdue || is_merged) {
                continue;
            }
            group_bytes += pack.kept_bytes;
            group_bodies += pack.kept.len();
            match groups.last_mut() {
                Some(group) if group_bytes <= self.bytes_max && group_bodies <= PACK_BODIES_MAX => {
                    group.push(pack)
                }
                Some(_) | None => {
                    group_bytes = pack.kept_bytes;
                    group_bodies = pack.kept.len();
                    groups.push(vec![pack]);
                }
            }
        }
        groups
    }
}

/// Returns the chosen live packs, each with the time of its commit.
pub(crate) fn live_packs(
    rows: &dyn ReadRows,
    is_chosen: &dyn Fn(PackId) -> bool,
) -> Result<Vec<(OldPack, Timestamp)>, TableError> {
    let mut packs = read::packs(rows)?;
    let mut referenced = BTreeMap::new();
    packs.retain(|pack| is_chosen(pack.id));
    if !packs.is_empty() {
        read::live_blobs(rows, &mut |blob| {
            referenced.insert(BodyName::of(blob), blob);
        })?;
    }
    let weigh = |Pack { id, state, since, .. }| {
        let PackState::Live(contents) = state else {
            return None;
        };
        let bodies = contents.bodies.iter();
        let kept =
            bodies.filter_map(|body| Some((*referenced.get(&body.name)?, u64::from(body.frame_bytes))));
        let (kept, sizes): (Vec<_>, Vec<_>) = kept.unzip();
        let kept_bytes = sizes.iter().sum();
        Some((OldPack { id, contents, kept, kept_bytes }, since))
    };
    Ok(packs.into_iter().filter_map(weigh).collect())
}
