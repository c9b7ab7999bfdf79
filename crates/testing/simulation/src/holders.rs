//! Inspects which running machines hold a blob.

use std::collections::BTreeMap;
use std::sync::Arc;

use mailstore::{AccountId, BlobId};
use parking_lot::Mutex;
use replicas::{Content, StoredContent};
use router::Layout;

/// The blob stores of the running machines. Cheap to clone.
#[derive(Clone)]
pub struct BlobHolders {
    layout: Layout,
    /// Whether replicas stay where the layout puts them.
    is_fixed: bool,
    running: Arc<Mutex<BTreeMap<String, StoredContent>>>,
}

impl BlobHolders {
    pub(crate) fn new(layout: &Layout, is_fixed: bool) -> Self {
        Self { is_fixed, layout: layout.clone(), running: Arc::default() }
    }

    pub(crate) fn started(&self, name: &str, content: &StoredContent) {
        self.running.lock().insert(name.to_owned(), content.clone());
    }

    pub(crate) fn gone(&self, name: &str) {
        self.running.lock().remove(name);
    }

    /// Checks that a just-acknowledged blob is on a majority of its group's replicas (docs/internals/invariants.md,
    /// "Acknowledgement"). Skips the check if a replica is down, since it may hold the blob, or if replicas can move.
    ///
    /// # Errors
    /// Fails if too few replicas hold it.
    pub(crate) fn check(&self, account: AccountId, blob: BlobId) -> Result<(), String> {
        if !self.is_fixed {
            return Ok(());
        }
        let group = self.layout.slots().group_of(account.slot());
        let replicas = self.layout.replicas(group);
        let running = self.running.lock();
        let Some(contents) = replicas.iter().map(|name| running.get(name)).collect::<Option<Vec<_>>>() else {
            return Ok(());
        };
        let holding = contents.iter().filter(|content| content.read(group, blob, 0, 1).is_ok());
        let holding = holding.count();
        if holding > replicas.len() / 2 {
            Ok(())
        } else {
            Err(format!("{blob} was acknowledged but is on only {holding} of {} replicas", replicas.len()))
        }
    }
}
