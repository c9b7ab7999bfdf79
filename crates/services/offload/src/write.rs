//! Makes one pack: announces it in the log, uploads it, reads it back, and only then commits it.
//!
//! Nothing here deletes, because a commit that has failed may take effect nevertheless.

use std::ops::Range;

use account_store::{GroupContent, Owner, Proposal};
use bytes::Bytes;
use mailstore::command::{AccountCommand, Command, InlineBlob};
use mailstore::offload::{BodyName, PackCommand, PackCommit, PackContents, PackId, PackKey, PackedBody};
use mailstore::ports::store_content;
use mailstore::{AccountId, BlobId, GroupId, Rejection, StoreError};
use mailstore_engine::read;
use packs::mail::{FIRST_FRAME, PackWriter, is_intact};
use packs::{BucketError, ObjectName};
use replicas::random;
use throttle::{DiskJob, DiskPace};
use topology::OffloadPhase;

use crate::error::OffloadError;
use crate::offloader::Offloader;

/// An object counts as damaged after this many failed reads.
const READ_ATTEMPTS: u32 = 2;
/// Maximum size of the summaries that travel in the log. A disk at its reserve accepts entries, but no upload.
const INLINE_BYTES_MAX: usize = 1024 * 1024;

/// A pack that is being built in memory.
pub(crate) struct NewPack {
    id: PackId,
    key: PackKey,
    writer: PackWriter,
    bodies: Vec<PackedBody>,
    summaries: Vec<u8>,
}

/// Where the bodies of a commit were.
pub(crate) enum Origin {
    Nodes,
    /// In live packs, of which these have no others that are referenced.
    Packs(Vec<PackId>),
    /// In this pack. They are on the nodes again, and the new pack is empty.
    Recalled(PackId, Vec<BlobId>),
}

impl NewPack {
    /// Returns the number of the pack's bodies.
    pub(crate) fn len(&self) -> u64 {
        self.bodies.len() as u64
    }

    pub(crate) fn add(&mut self, blob: BlobId, body: &[u8], summary: &[u8]) {
        self.summaries.extend_from_slice(summary);
        self.bodies.push(PackedBody {
            name: BodyName::of(blob),
            frame_bytes: self.writer.add(body),
            summary_bytes: u32::try_from(summary.len()).unwrap_or(u32::MAX),
        });
    }
}

impl Offloader {
    /// Offloads bodies that the backup is shown to hold, and returns how many.
    pub(crate) async fn write_local(
        &self,
        owner: Owner,
        mut blobs: Vec<BlobId>,
    ) -> Result<u64, OffloadError> {
        let unsaved = self.secure(owner, &blobs).await?;
        blobs.retain(|blob| !unsaved.contains(blob));
        let is_short = self.short_replica(owner.group).await?.is_some();
        let mut count = 0;
        // A replica that is short of space needs the room more than users need the disk.
        let job = (!is_short).then_some(DiskJob::Offload);
        let pace = self.store.content_store().pacer().pace(job);
        let mut rest = blobs.into_iter().peekable();
        while rest.peek().is_some() {
            let mut pack = self.new_pack(owner).await?;
            while let Some(blob) = rest.next_if(|_| !is_short || pack.summaries.len() < INLINE_BYTES_MAX / 2)
            {
                pack = self.add_local(owner, pack, blob, pace.clone()).await?;
            }
            count += pack.len();
            if pack.len() > 0 {
                self.commit(owner, pack, Origin::Nodes).await?;
            }
        }
        Ok(count)
    }

    pub(crate) async fn new_pack(&self, owner: Owner) -> Result<NewPack, StoreError> {
        let newest = self.query(owner, |rows| Ok(read::pack_counters(rows)?.newest)).await?;
        let id = PackId::new(newest.saturating_add(1), random(self.store.environment()));
        let key = PackKey(random(self.store.environment()));
        Ok(NewPack { writer: PackWriter::new(id, &key), id, key, bodies: Vec::new(), summaries: Vec::new() })
    }

    /// Adds a body from the nodes, unless no replica has it.
    async fn add_local(
        &self,
        owner: Owner,
        mut pack: NewPack,
        blob: BlobId,
        pace: DiskPace,
    ) -> Result<NewPack, StoreError> {
        pace.ready().await;
        let read = move |content: &GroupContent| {
            pace.step(|| Ok((content.read_as_stored(blob)?, content.current_summary(blob)?)))
        };
        let (body, summary) = match self.store.with_content(owner, read).await {
            Err(StoreError::ContentUnavailable) => return Ok(pack),
            read => read?,
        };
        let add = move || {
            pack.add(blob, &body, &summary);
            pack
        };
        self.store.content_pool().run(add).await
    }

    pub(crate) async fn commit(
        &self,
        owner: Owner,
        pack: NewPack,
        origin: Origin,
    ) -> Result<(), OffloadError> {
        let id = pack.id;
        let Owner { group, account } = owner;
        let contents =
            PackContents { key: pack.key, summaries: BlobId::of(&pack.summaries), bodies: pack.bodies };
        // First, so that a full disk wastes no upload.
        let inline_blobs = if contents.bodies.is_empty() {
            Vec::new()
        } else {
            self.stage_summaries(group, pack.summaries.into()).await?
        };
        self.change(account, PackCommand::Begin(id)).await?;
        // After `Begin`: a recall that this node does not know yet will find the pack.
        if matches!(origin, Origin::Nodes) && self.known_claim().phase != OffloadPhase::Offloading {
            self.change(account, PackCommand::Abandon(id)).await?;
            return Err(StoreError::from(Rejection::NotPermitted).into());
        }
        if !contents.bodies.is_empty() {
            self.put(ObjectName::Pack(account, id), pack.writer.finish()).await?;
            let frames = self.get(ObjectName::Pack(account, id), frame_range(&contents)).await?;
            if !self.is_intact(id, &contents, frames).await? {
                return Err(BucketError::Failed("a pack could not be read back".to_owned()).into());
            }
        }
        let (is_rewrite, replaces, returned) = match origin {
            Origin::Nodes => (false, Vec::new(), Vec::new()),
            Origin::Packs(replaces) => (true, replaces, Vec::new()),
            Origin::Recalled(old, returned) => (true, vec![old], returned),
        };
        let commit = PackCommit { id, contents, replaces, returned, is_rewrite };
        let command = Command::Account(AccountCommand::Pack(PackCommand::Commit(Box::new(commit))));
        self.store.propose(Proposal::with_content(account, command, inline_blobs)).await?;
        Ok(())
    }

    async fn stage_summaries(&self, group: GroupId, summaries: Bytes) -> Result<Vec<InlineBlob>, StoreError> {
        let content = self.store.content_store();
        if summaries.len() <= INLINE_BYTES_MAX && self.short_replica(group).await?.is_some() {
            return Ok(vec![content.inline_blob(&summaries)?]);
        }
        let upload = content.begin(group, summaries.len() as u64).await?;
        store_content(upload, summaries).await.map(|_| Vec::new())
    }

    /// Reads the frames of all bodies of a pack, unverified. An object that is missing, or that fails while the bucket works, has none.
    pub(crate) async fn read_frames(
        &self,
        account: AccountId,
        id: PackId,
        contents: &PackContents,
    ) -> Result<Bytes, OffloadError> {
        for _ in 0..READ_ATTEMPTS {
            match self.get(ObjectName::Pack(account, id), frame_range(contents)).await {
                Err(OffloadError::Bucket(BucketError::Missing)) => break,
                Err(OffloadError::Bucket(error)) => {
                    // No status tells a rotten object from an outage, but the claim does.
                    self.check_claim().await?;
                    tracing::warn!(%account, pack = %id, %error, "failed to read an object of offloaded mail, although the bucket works");
                }
                frames => return frames,
            }
        }
        Ok(Bytes::new())
    }

    pub(crate) async fn is_intact(
        &self,
        id: PackId,
        contents: &PackContents,
        frames: Bytes,
    ) -> Result<bool, StoreError> {
        let contents = contents.clone();
        self.store.content_pool().run(move || is_intact(id, &contents, frames)).await
    }
}

fn frame_range(contents: &PackContents) -> Range<u64> {
    FIRST_FRAME..FIRST_FRAME + contents.frame_bytes()
}
