//! Stores a snapshot received from another replica.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;

use super::manifest::{Manifest, Part};
use super::pack::PackWriter;
use super::store::{SnapshotStore, StoredSnapshot};
use super::{SnapshotError, SnapshotHandle};

/// Writes the parts of a sender's manifest, in manifest order, into a local pack.
pub(crate) struct IncomingSnapshot {
    store: Arc<SnapshotStore>,
    manifest: Manifest,
    missing: VecDeque<Part>,
    written: Vec<Part>,
    pack: Option<PackWriter>,
}

impl IncomingSnapshot {
    /// Starts receiving the snapshot that the manifest describes.
    pub(crate) fn begin(store: Arc<SnapshotStore>, manifest: Manifest) -> Result<Self, SnapshotError> {
        let missing = manifest.parts().copied().collect();
        let pack = store.create_pack()?;
        Ok(Self {
            store,
            manifest,
            missing,
            written: Vec::new(),
            pack: Some(pack),
        })
    }

    /// Adds the next part and verifies it against the manifest.
    pub(crate) fn add(&mut self, bytes: &Bytes) -> Result<(), SnapshotError> {
        let incomplete = |detail: &str| SnapshotError::Incomplete {
            detail: detail.to_owned(),
        };
        let expected = self
            .missing
            .pop_front()
            .ok_or_else(|| incomplete("more parts than the manifest lists"))?;
        let pack = self
            .pack
            .as_mut()
            .ok_or_else(|| incomplete("the transfer has already ended"))?;
        let part = pack.add(bytes)?;
        if (part.length, part.crc) != (expected.length, expected.crc) {
            return Err(incomplete("a part does not match the manifest"));
        }
        self.written.push(part);
        Ok(())
    }

    /// Makes the parts durable and returns a snapshot that can be adopted.
    pub(crate) fn finish(mut self) -> Result<SnapshotHandle, SnapshotError> {
        if !self.missing.is_empty() {
            let detail = format!("{} parts are missing", self.missing.len());
            return Err(SnapshotError::Incomplete { detail });
        }
        let mut manifest = std::mem::take(&mut self.manifest);
        let mut written = self.written.iter();
        for part in manifest
            .sections
            .values_mut()
            .flat_map(|section| section.parts.iter_mut())
        {
            *part = *written
                .next()
                .expect("invariant: every part in the manifest was written");
        }
        let mut pack = self
            .pack
            .take()
            .expect("invariant: the pack is present until `finish`");
        let id = pack.id();
        let handle = SnapshotHandle::staged(Arc::clone(&self.store), StoredSnapshot { manifest }, id);
        pack.finish()?;
        Ok(handle)
    }
}

impl Drop for IncomingSnapshot {
    fn drop(&mut self) {
        if let Some(pack) = &self.pack {
            self.store.abandon_pack(pack.id());
        }
    }
}
