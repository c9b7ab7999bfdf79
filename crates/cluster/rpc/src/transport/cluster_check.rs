//! Keeps the processes of two clusters apart.
//!
//! Certificates do not: nodes that have lost their disks can bootstrap a second cluster under the same names and addresses.
//! So a process names its cluster in every call, and a storage node refuses the calls of any other.

use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use mailstore::{ClusterId, StoreError};
use tonic::metadata::{AsciiMetadataValue, MetadataMap};

/// The request header with the caller's cluster ID. Administrators and older versions send none.
const HEADER: &str = "facteur-cluster";

/// The cluster of this process, which never changes once it is known. Cheap to clone; clones share state.
#[derive(Clone)]
pub struct OwnCluster {
    look_up: Arc<dyn Fn() -> Option<ClusterId> + Send + Sync>,
    id: Arc<OnceLock<AsciiMetadataValue>>,
    has_heard_of_one: Arc<AtomicBool>,
}

impl OwnCluster {
    /// Calls `look_up` whenever the ID is needed, until it returns one.
    pub fn new(look_up: impl Fn() -> Option<ClusterId> + Send + Sync + 'static) -> Self {
        Self {
            look_up: Arc::new(look_up),
            id: Arc::default(),
            has_heard_of_one: Arc::default(),
        }
    }

    /// Returns whether a process of some cluster has called while this one knew of none.
    #[must_use]
    pub fn has_heard_of_one(&self) -> bool {
        self.has_heard_of_one.load(Ordering::Relaxed)
    }

    fn id(&self) -> Option<&AsciiMetadataValue> {
        self.id.get().or_else(|| {
            let id = (self.look_up)()?.to_string().try_into().ok()?;
            Some(self.id.get_or_init(|| id))
        })
    }

    /// Names the cluster in an outgoing call.
    pub(super) fn add_to(&self, headers: &mut MetadataMap) {
        if let Some(id) = self.id() {
            headers.insert(HEADER, id.clone());
        }
    }

    /// Fails if an incoming call names another cluster.
    pub(super) fn check(&self, headers: &MetadataMap) -> Result<(), StoreError> {
        let Some(sent) = headers.get(HEADER) else {
            return Ok(());
        };
        let Some(own) = self.id() else {
            self.has_heard_of_one.store(true, Ordering::Relaxed);
            return Ok(());
        };
        if own == sent {
            return Ok(());
        }
        let [own, sent] = [own, sent].map(|id| id.to_str().unwrap_or_default());
        let cause = format!("the storage node belongs to cluster {own}, and the caller to cluster {sent}");
        Err(StoreError::Unavailable(cause.into()))
    }
}

impl Default for OwnCluster {
    fn default() -> Self {
        Self::new(|| None)
    }
}

impl fmt::Debug for OwnCluster {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.id.fmt(formatter)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn call_is_refused_only_if_both_sides_know_different_clusters() {
        let cluster = |id: Option<u8>| OwnCluster::new(move || id.map(|id| ClusterId([id; 16])));
        for (caller, server, is_admitted) in [
            (Some(1), Some(1), true),
            (Some(1), Some(2), false),
            (None, Some(2), true),
            (Some(1), None, true),
        ] {
            let mut headers = MetadataMap::new();
            cluster(caller).add_to(&mut headers);
            assert_eq!(cluster(server).check(&headers).is_ok(), is_admitted, "{caller:?}");
        }
    }
}
