//! Makes one pack: announces it in the log, uploads it, reads it back, and only then commits it.
//!
//! Nothing here deletes, because a commit that has failed may take effect nevertheless.

use std::collections::BTreeMap;

use account_store::GroupContent;
use bytes::Bytes;
use mailstore::offload::{BodyName, PackCommand, PackCommit, PackContents, PackId, PackKey, PackedBody};
use mailstore::ports::store_content;
use mailstore::{BlobId, Rejection, StoreError};
use mailstore_engine::read;
use packs::mail::{FIRST_FRAME, PackWriter, open};
use packs::{BucketError, ObjectName};
use replicas::random;
use topology::OffloadPhase;

use crate::error::OffloadError;
use crate::offloader::{Offloader, Owner};
use crate::plan::{OldPack, Source};

/// A pack that is being built in memory.
pub(crate) struct NewPack {
    id: PackId,
    key: PackKey,
    writer: PackWriter,
    bodies: Vec<PackedBody>,
    summaries: Vec<u8>,
}

impl NewPack {
    fn add(&mut self, blob: BlobId, body: &[u8], summary: &[u8]) {
        self.summaries.extend_from_slice(summary);
        self.bodies.push(PackedBody {
            name: BodyName::of(blob),
            frame_bytes: self.writer.add(body),
            summary_bytes: u32::try_from(summary.len()).unwrap_or(u32::MAX),
        });
    }
}

impl Offloader {
    /// Writes a pack, and returns the number of its bodies.
    pub(crate) async fn write_pack(&self, owner: Owner, source: Source) -> Result<u64, OffloadError> {
        let mut pack = self.new_pack(owner).await?;
        let mut replaces = Vec::new();
        match source {
            Source::Local(blobs) => {
                for (blob, _) in blobs {
                    pack = self.add_local(owner, pack, blob).await?;
                }
            }
            Source::Packs(packs) => {
                for old in packs {
                    replaces.push(old.id);
                    pack = self.add_kept(owner, pack, old).await?;
                }
            }
        }
        let bodies = pack.bodies.len() as u64;
        if bodies > 0 || !replaces.is_empty() {
            self.commit(owner, pack, replaces, Vec::new()).await?;
        }
        Ok(bodies)
    }

    pub(crate) async fn new_pack(&self, owner: Owner) -> Result<NewPack, StoreError> {
        let newest = self
            .query(owner, |rows| Ok(read::pack_counters(rows)?.newest))
            .await?;
        let id = PackId::new(newest.saturating_add(1), random(self.store.environment()));
        let key = PackKey(random(self.store.environment()));
        Ok(NewPack {
            writer: PackWriter::new(id, &key),
            id,
            key,
            bodies: Vec::new(),
            summaries: Vec::new(),
        })
    }

    /// Adds a body from the nodes, unless no replica has it.
    async fn add_local(&self, owner: Owner, mut pack: NewPack, blob: BlobId) -> Result<NewPack, StoreError> {
        let read =
            move |content: &GroupContent| Ok((content.read_as_stored(blob)?, content.current_summary(blob)?));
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

    /// Adds the referenced bodies of another pack. This node or the backup supplies those that its object lacks.
    async fn add_kept(&self, owner: Owner, mut pack: NewPack, old: OldPack) -> Result<NewPack, OffloadError> {
        if old.kept.is_empty() {
            return Ok(pack);
        }
        let (kept, damaged) = (old.kept.clone(), OffloadError::Damaged(owner.1, old.id));
        let summaries =
            move |content: &GroupContent| kept.iter().map(|blob| content.current_summary(*blob)).collect();
        let summaries: Vec<Bytes> = self.store.with_content(owner, summaries).await?;
        let frames = self.read_frames(owner, old.id, &old.contents).await?;
        let add = move || {
            let mut wanted: BTreeMap<_, _> = old.kept.iter().copied().zip(summaries).collect();
            for (blob, body) in open((old.id, &old.contents.key), (0, &old.contents.bodies), frames).flatten()
            {
                if let Some(summary) = wanted.remove(&blob) {
                    pack.add(blob, &body, &summary);
                }
            }
            (pack, wanted)
        };
        let (mut pack, mut lacking) = self.store.content_pool().run(add).await?;
        for blob in lacking.keys().copied().collect::<Vec<_>>() {
            let count = pack.bodies.len();
            if self.store.content_store().has(owner.0, blob) {
                pack = self.add_local(owner, pack, blob).await?;
            }
            if pack.bodies.len() > count {
                lacking.remove(&blob);
            }
        }
        if lacking.is_empty() {
            return Ok(pack);
        }
        let blobs: Vec<_> = lacking.keys().copied().collect();
        let mut saved = self.backup.bodies(owner.1, &blobs).await.map_err(|error| {
            tracing::error!(account = %owner.1, %error, "failed to read the backup to repair offloaded mail");
            damaged.clone()
        })?.into_iter();
        let add = move || {
            for (blob, summary) in lacking {
                let body = saved.next().flatten().filter(|body| BlobId::of(body) == blob)?;
                pack.add(blob, &body, &summary);
            }
            Some(pack)
        };
        self.store.content_pool().run(add).await?.ok_or(damaged)
    }

    pub(crate) async fn commit(
        &self,
        owner: Owner,
        pack: NewPack,
        replaces: Vec<PackId>,
        returned: Vec<BlobId>,
    ) -> Result<(), OffloadError> {
        let (id, (group, account)) = (pack.id, owner);
        let contents = PackContents {
            key: pack.key,
            summaries: BlobId::of(&pack.summaries),
            bodies: pack.bodies,
        };
        self.change(account, PackCommand::Begin(id)).await?;
        // After `Begin`: a recall that this node does not know yet will find the pack.
        if replaces.is_empty() && self.known_claim().phase != OffloadPhase::Offloading {
            return Ok(self
                .change(account, PackCommand::Abandon(id))
                .await
                .and(Err(Rejection::NotPermitted.into()))?);
        }
        if !contents.bodies.is_empty() {
            self.put(ObjectName::Pack(account, id), pack.writer.finish())
                .await?;
            let frames = self.read_frames(owner, id, &contents).await?;
            let expected = contents.clone();
            let verify =
                move || open((id, &expected.key), (0, &expected.bodies), frames).all(|body| body.is_some());
            if !self.store.content_pool().run(verify).await? {
                return Err(BucketError::Failed("a pack could not be read back".to_owned()).into());
            }
            let upload = self
                .store
                .content_store()
                .begin(group, pack.summaries.len() as u64)
                .await?;
            store_content(upload, pack.summaries.into()).await?;
        }
        let commit = PackCommit {
            id,
            contents,
            replaces,
            returned,
        };
        Ok(self
            .change(account, PackCommand::Commit(Box::new(commit)))
            .await?)
    }

    /// Reads the frames of all bodies of a pack, unverified. A missing object has none.
    pub(crate) async fn read_frames(
        &self,
        (_, account): Owner,
        id: PackId,
        contents: &PackContents,
    ) -> Result<Bytes, OffloadError> {
        let length = contents.frame_bytes();
        match self
            .get(ObjectName::Pack(account, id), FIRST_FRAME..FIRST_FRAME + length)
            .await
        {
            Err(OffloadError::Bucket(BucketError::Missing)) => Ok(Bytes::new()),
            frames => frames,
        }
    }
}
