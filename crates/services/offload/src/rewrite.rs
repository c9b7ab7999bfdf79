//! Replaces packs by a new one with their referenced bodies, from wherever each can still be read.

use std::collections::{BTreeMap, BTreeSet};

use account_store::GroupContent;
use bytes::Bytes;
use mailstore::offload::PackId;
use mailstore::{BlobId, StoreError};
use mailstore_engine::read;
use mailstore_engine::rows::ReadRows;
use packs::mail::open;

use crate::error::OffloadError;
use crate::offloader::{Offloader, Owner};
use crate::plan::OldPack;
use crate::run::Tally;
use crate::write::{NewPack, Origin};

/// The most bodies of one failing object that are requested singly after the last that this has saved.
const SINGLE_FAILURES_MAX: usize = 16;

/// Bodies that a new pack still needs, with their summaries.
type Wanted = BTreeMap<BlobId, Bytes>;

impl Offloader {
    /// Rewrites packs. One with an unreadable body stays live for that body alone, and is recorded as damaged.
    pub(crate) async fn rewrite(
        &self,
        owner: Owner,
        packs: Vec<OldPack>,
        tally: &Tally,
    ) -> Result<(), OffloadError> {
        let (mut pack, mut replaces, mut outcome) = (self.new_pack(owner).await?, Vec::new(), Ok(()));
        for old in packs {
            let (id, lacking);
            (id, (pack, lacking)) = (old.id, self.add_kept(owner, pack, old).await?);
            if lacking.is_empty() {
                replaces.push(id);
                continue;
            }
            self.record_damage(owner.1, id, true).await?;
            self.name_unreadable(owner, id, lacking, tally).await?;
            outcome = Err(OffloadError::Damaged(owner.1, id));
        }
        if (pack.len() > 0 || !replaces.is_empty()) && (outcome.is_ok() || self.repairs_in_part()) {
            self.commit(owner, pack, Origin::Packs(replaces.clone())).await?;
            self.forget_damage(owner.1, |id| replaces.contains(&id));
        }
        outcome
    }

    /// Adds the referenced bodies of another pack, and returns those that are nowhere.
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
            kept.iter()
                .map(|blob| Ok((*blob, content.current_summary(*blob)?)))
                .collect()
        };
        let mut wanted: Wanted = self.store.with_content(owner, summaries).await?;
        let frames = self.read_frames(owner, old.id, &old.contents).await?;
        let add = move || {
            let intact = open((old.id, &old.contents.key), (0, &old.contents.bodies), frames).flatten();
            add_wanted(&mut pack, &mut wanted, intact.map(|(_, body)| body));
            (pack, wanted)
        };
        let (mut pack, mut wanted) = self.store.content_pool().run(add).await?;
        for blob in Vec::from_iter(wanted.keys().copied()) {
            let count = pack.len();
            if self.store.content_store().has(owner.0, blob) {
                pack = self.add_local(owner, pack, blob).await?;
            }
            if pack.len() > count {
                wanted.remove(&blob);
            }
        }
        let bodies = self.gather(owner, wanted.keys().copied().collect()).await;
        let add = move || {
            add_wanted(&mut pack, &mut wanted, bodies.into_iter());
            (pack, wanted.into_keys().collect())
        };
        Ok(self.store.content_pool().run(add).await?)
    }

    /// Returns what the backup or another replica has of some bodies, and what their object yields if each is requested alone.
    async fn gather(&self, owner: Owner, blobs: Vec<BlobId>) -> Vec<Bytes> {
        if blobs.is_empty() {
            return Vec::new();
        }
        let saved = self.backup.bodies(owner, &blobs).await.unwrap_or_else(|error| {
            tracing::error!(account = %owner.1, %error, "failed to read the backup to repair offloaded mail");
            vec![None; blobs.len()]
        });
        let (mut bodies, mut failures) = (Vec::new(), 0);
        for (blob, mut body) in blobs.into_iter().zip(saved) {
            if body.is_none() && self.store.content_store().repair(owner.0, blob).await.is_ok() {
                let read = move |content: &GroupContent| content.read_as_stored(blob);
                body = self.store.with_content(owner, read).await.ok();
            }
            if body.is_none() && failures < SINGLE_FAILURES_MAX {
                body = self.store.read_offloaded(owner, blob).await.ok().flatten();
                failures = if body.is_some() { 0 } else { failures + 1 };
            }
            bodies.extend(body);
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
        let address = account.map_or_else(|| owner.1.to_string(), |account| account.address.to_string());
        for (mailbox, uids) in messages {
            let ranges = uids.ranges().map(|(first, last)| match first == last {
                true => first.get().to_string(),
                false => format!("{}:{}", first.get(), last.get()),
            });
            let uids = Vec::from_iter(ranges).join(",");
            tracing::error!(account = %owner.1, pack = %id, uids, "offloaded mail is neither in its object nor in the backup");
            tally.lock().fail(format!(
                "{address}: UID {uids} of {mailbox} cannot be read: the object of pack {id} is missing or damaged, and the backup cannot replace it"
            ));
        }
        Ok(())
    }
}

fn add_wanted(pack: &mut NewPack, wanted: &mut Wanted, bodies: impl Iterator<Item = Bytes>) {
    for body in bodies {
        let blob = BlobId::of(&body);
        if let Some(summary) = wanted.remove(&blob) {
            pack.add(blob, &body, &summary);
        }
    }
}
