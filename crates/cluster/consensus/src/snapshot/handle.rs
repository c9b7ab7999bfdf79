//! The snapshot handle that openraft passes around.

use std::sync::Arc;

use super::store::{SnapshotStore, StoredSnapshot};
use super::{IncomingSnapshot, SnapshotError};

/// A snapshot that can be read.
#[derive(Clone)]
pub(crate) struct SnapshotHandle {
    pub(crate) store: Arc<SnapshotStore>,
    pub(crate) stored: Arc<StoredSnapshot>,
    // Present while the snapshot has been received but is not yet the current one.
    staged: Option<Arc<StagedPack>>,
    _held: Option<Arc<dyn Send + Sync>>,
}

/// Keeps the pack of a received snapshot until it is published or dropped.
struct StagedPack {
    store: Arc<SnapshotStore>,
    id: u64,
}

impl Drop for StagedPack {
    fn drop(&mut self) {
        self.store.abandon_pack(self.id);
    }
}

impl SnapshotHandle {
    /// Returns a handle on a snapshot that the store has published.
    pub(crate) fn published(store: Arc<SnapshotStore>, stored: Arc<StoredSnapshot>) -> Self {
        Self {
            store,
            stored,
            staged: None,
            _held: None,
        }
    }

    /// Returns a handle on a snapshot whose pack is complete but not yet referenced by a manifest.
    pub(super) fn staged(store: Arc<SnapshotStore>, stored: StoredSnapshot, pack: u64) -> Self {
        let staged = StagedPack {
            store: Arc::clone(&store),
            id: pack,
        };
        Self {
            store,
            stored: Arc::new(stored),
            staged: Some(Arc::new(staged)),
            _held: None,
        }
    }

    /// Attaches a value that is dropped with the last clone of the handle.
    pub(crate) fn holding(self, held: impl Send + Sync + 'static) -> Self {
        Self {
            _held: Some(Arc::new(held)),
            ..self
        }
    }

    /// Durably makes the snapshot the current one of `store`.
    ///
    /// This happens only when openraft installs it. If it happened on arrival, a crash before conflicting entries are
    /// truncated would leave a log that contradicts the snapshot.
    pub(crate) fn adopt(&self, store: &Arc<SnapshotStore>) -> Result<Arc<StoredSnapshot>, SnapshotError> {
        if !Arc::ptr_eq(&self.store, store) {
            let mut incoming = IncomingSnapshot::begin(Arc::clone(store), self.stored.manifest.clone())?;
            for part in self.stored.manifest.parts() {
                incoming.add(&self.store.read_part(part)?)?;
            }
            return incoming.finish()?.adopt(store);
        }
        match &self.staged {
            Some(staged) => store.publish(self.stored.manifest.clone(), staged.id),
            None => Ok(Arc::clone(&self.stored)),
        }
    }
}
