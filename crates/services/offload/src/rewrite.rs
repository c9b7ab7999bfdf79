//! Replaces packs by a new one with their referenced bodies, from wherever each can still be read.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use account_store::{GroupContent, Owner};
use bytes::Bytes;
use mailstore::offload::PackId;
use mailstore::{BlobId, StoreError};
use mailstore_engine::read;
use mailstore_engine::rows::ReadRows;
use packs::mail::open;

use crate::error::OffloadError;
use crate::offloader::Offloader;
use crate::plan::OldPack;
use crate::tally::Tally;
use crate::write::{NewPack, Origin};

/// The most bodies of one failing object that are requested singly after the last that this has saved.
const SINGLE_FAILURES_MAX: usize = 16;

impl Offloader {
    /// Rewrites packs. One with an unreadable body stays live for that body alone, and is recorded as damaged.
    pub(crate) async fn rewrite(
        &self,
        owner: Owner,
        packs: Vec<OldPack>,
        tally: &Tally,
    ) -> Result<(), OffloadError> {
        let mut pack = self.new_pack(owner).await?;
        let mut replaces = Vec::new();
        let mut outcome = Ok(());
        for old in packs {
            let id = old.id;
            let lacking;
            (pack, lacking) = self.add_kept(owner, pack, old).await?;
            if lacking.is_empty() {
                replaces.push(id);
                continue;
            }
            self.record_damage(owner.account, id, true).await?;
            self.name_unreadable(owner, id, lacking, tally).await?;
            outcome = Err(OffloadError::Damaged(owner.account, id));
        }
        if pack.len() > 0 || !replaces.is_empty() {
            self.commit(owner, pack, Origin::Packs(replaces.clone())).await?;
            self.forget_damage(owner.account, |id| replaces.contains(&id));
        }
        outcome
    }

    /// Adds the referenced bodies of another pack, and returns those that are nowhere. They keep their order, on which reading ahead depends.
    async fn add_kept(
        &self,
        owner: Owner,
        mut pack: NewPack,
        old: OldPack,
    ) -> Result<(NewPack, BTreeSet<BlobId>), OffloadError> {
        if old.kept.is_empty() {
            return Ok((pack, BTreeSet::new()));
        }
        let kept = old.kept.clone();
        let summaries = move |content: &GroupContent| {
            kept.iter().map(|blob| Ok((*blob, content.current_summary(*blob)?))).collect()
        };
        let summaries: Vec<(BlobId, Bytes)> = self.store.with_content(owner, summaries).await?;
        let frames = self.read_frames(owner.account, old.id, &old.contents).await?;
        // Unpacked twice, because all bodies together can be much larger than their object.
        let old = Arc::new(old);
        let first = Arc::clone(&old);
        let first_frames = frames.clone();
        let check = move || intact(&first, first_frames).map(|(blob, _)| blob).collect();
        let in_object: BTreeSet<BlobId> = self.store.content_pool().run(check).await?;
        let absent = old.kept.iter().filter(|blob| !in_object.contains(blob));
        let gathered = self.gather(owner, absent.copied().collect()).await;
        let add = move || {
            let mut unpacked = intact(&old, frames);
            let mut lacking = BTreeSet::new();
            for (blob, summary) in summaries {
                let body = if in_object.contains(&blob) {
                    unpacked.find(|(found, _)| *found == blob).map(|(_, body)| body)
                } else {
                    gathered.get(&blob).filter(|body| BlobId::of(body) == blob).cloned()
                };
                match body {
                    Some(body) => pack.add(blob, &body, &summary),
                    None => {
                        lacking.insert(blob);
                    }
                }
            }
            (pack, lacking)
        };
        Ok(self.store.content_pool().run(add).await?)
    }

    async fn read_local(&self, owner: Owner, blob: BlobId) -> Option<Bytes> {
        if !self.store.content_store().has(owner.group, blob) {
            return None;
        }
        let read = move |content: &GroupContent| content.read_as_stored(blob);
        self.store.with_content(owner, read).await.ok()
    }

    /// Returns what this node, the backup or another replica has of some bodies, and what their object yields if each is requested
    /// alone.
    async fn gather(&self, owner: Owner, wanted: Vec<BlobId>) -> BTreeMap<BlobId, Bytes> {
        let mut bodies = BTreeMap::new();
        let mut blobs = Vec::new();
        for blob in wanted {
            match self.read_local(owner, blob).await {
                Some(body) => {
                    bodies.insert(blob, body);
                }
                None => blobs.push(blob),
            }
        }
        if blobs.is_empty() {
            return bodies;
        }
        let saved = self.backup.bodies(owner, &blobs).await.unwrap_or_else(|error| {
            tracing::error!(account = %owner.account, %error, "failed to read the backup to repair offloaded mail");
            vec![None; blobs.len()]
        });
        let mut failures = 0;
        for (blob, mut body) in blobs.into_iter().zip(saved) {
            if body.is_none() && self.store.content_store().repair(owner.group, blob).await.is_ok() {
                body = self.read_local(owner, blob).await;
            }
            if body.is_none() && failures < SINGLE_FAILURES_MAX {
                body = self.store.read_offloaded(owner.group, owner.account, blob).await.ok().flatten();
                failures = if body.is_some() { 0 } else { failures + 1 };
            }
            bodies.extend(body.map(|body| (blob, body)));
        }
        bodies
    }

    async fn name_unreadable(
        &self,
        owner: Owner,
        id: PackId,
        blobs: BTreeSet<BlobId>,
        tally: &Tally,
    ) -> Result<(), StoreError> {
        let find = move |rows: &dyn ReadRows| Ok((read::account(rows)?, read::messages_with(rows, &blobs)?));
        let (account, messages) = self.query(owner, find).await?;
        let address =
            account.map_or_else(|| owner.account.to_string(), |account| account.address.to_string());
        for (mailbox, uids) in messages {
            let ranges = uids.ranges().map(|(first, last)| {
                if first == last {
                    first.get().to_string()
                } else {
                    format!("{}:{}", first.get(), last.get())
                }
            });
            let uids = ranges.into_iter().collect::<Vec<_>>().join(",");
            tracing::error!(account = %owner.account, pack = %id, uids, "offloaded mail is neither in its object nor in the backup");
            tally.lock().fail(format!(
                "{address}: UID {uids} of {mailbox} cannot be read: the object of pack {id} is missing or damaged, and the backup cannot replace it"
            ));
        }
        Ok(())
    }
}

/// Returns the undamaged bodies of an object, in order.
fn intact(pack: &OldPack, frames: Bytes) -> impl Iterator<Item = (BlobId, Bytes)> {
    open(pack.id, &pack.contents.key, 0, &pack.contents.bodies, frames).flatten()
}
