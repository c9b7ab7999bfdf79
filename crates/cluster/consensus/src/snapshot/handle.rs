//! The snapshot handle that openraft passes around.

use std::sync::Arc;

use super::store::{SnapshotStore, StagedSnapshot, StoredSnapshot};
use super::{IncomingSnapshot, OutgoingSnapshot, SnapshotError};

/// A snapshot that can be read.
#[derive(Clone)]
pub(crate) struct SnapshotHandle {
    pub(crate) store: Arc<SnapshotStore>,
    pub(crate) stored: Arc<StoredSnapshot>,
    // Present while the snapshot has been received but is not yet the current one.
    staged: Option<Arc<StagedSnapshot>>,
}

impl SnapshotHandle {
    /// Returns a handle on a snapshot that the store has published.
    pub(crate) fn published(store: Arc<SnapshotStore>, stored: Arc<StoredSnapshot>) -> Self {
        Self { store, stored, staged: None }
    }

    /// Returns a handle on a snapshot that is complete but not yet published.
    pub(super) fn staged(store: Arc<SnapshotStore>, staged: StagedSnapshot) -> Self {
        Self { store, stored: Arc::clone(&staged.stored), staged: Some(Arc::new(staged)) }
    }

    /// Durably makes the snapshot the current one of `store`.
    ///
    /// This happens only when openraft installs it. If it happened on arrival, a crash before conflicting entries are
    /// truncated would leave a log that contradicts the snapshot.
    pub(crate) fn adopt(&self, store: &Arc<SnapshotStore>) -> Result<Arc<StoredSnapshot>, SnapshotError> {
        if !Arc::ptr_eq(&self.store, store) {
            return self.copy_to(store)?.adopt(store);
        }
        match &self.staged {
            Some(staged) => store.publish(staged),
            None => Ok(Arc::clone(&self.stored)),
        }
    }

    /// Stages the snapshot in another store, as a transfer does.
    pub(crate) fn copy_to(&self, store: &Arc<SnapshotStore>) -> Result<Self, SnapshotError> {
        let mut outgoing = OutgoingSnapshot::new(self.clone());
        let mut incoming = IncomingSnapshot::begin(Arc::clone(store))?;
        while let Some((bytes, completes)) = outgoing.read()? {
            incoming = incoming.add(&bytes, completes)?;
        }
        incoming.finish()
    }
}
