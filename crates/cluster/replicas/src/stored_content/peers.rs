//! Ports for replicating blobs to a group's other replicas.

use std::collections::BTreeSet;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use mailstore::body_key::BodyKey;
use mailstore::ids::ReplicaId;
use mailstore::ports::{BoxStream, Piece};
use mailstore::{AccountId, BlobId, GroupId, StoreError};
use rpc::{ContentPiece, ContentRequest};

/// Another node that hosts a replica.
#[async_trait]
pub trait ContentPeer: Send + Sync + 'static {
    /// Starts an upload to the node.
    fn push(&self, group: GroupId, size: u64) -> Box<dyn ContentPush>;

    /// Downloads a blob from the node.
    ///
    /// # Errors
    /// When the node lacks it or is unreachable.
    async fn fetch(
        &self,
        request: ContentRequest,
    ) -> Result<BoxStream<Result<ContentPiece, StoreError>>, StoreError>;

    /// Downloads those of the blobs that the node has and that are small.
    async fn fetch_batch(&self, group: GroupId, blobs: Vec<BlobId>) -> Result<Vec<Bytes>, StoreError>;
}

/// An upload to one other node.
#[async_trait]
pub trait ContentPush: Send {
    /// Appends bytes.
    ///
    /// # Errors
    /// When the node aborted the upload.
    async fn push(&mut self, data: Piece) -> Result<(), StoreError>;

    /// Finishes the upload of the blob with this id, and waits until it is durable on the node.
    ///
    /// # Errors
    /// When it did not become durable.
    async fn finish(self: Box<Self>, blob: BlobId) -> Result<(), StoreError>;
}

/// The followers of a group that this node leads, and how many must acknowledge a blob.
#[derive(Clone, Default)]
pub struct Followers {
    pub(super) peers: Vec<(ReplicaId, Arc<dyn ContentPeer>)>,
    pub(super) needs: AckRequirements,
}

/// The acknowledgements required from each voter set.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub(super) struct AckRequirements(Vec<(BTreeSet<ReplicaId>, usize)>);

impl Followers {
    /// Adds a follower, which receives all uploads.
    pub fn add(&mut self, replica: ReplicaId, peer: Arc<dyn ContentPeer>) {
        self.peers.push((replica, peer));
    }

    /// Requires `count` acknowledgements from the followers among `replicas`. Requirements accumulate.
    pub fn require(&mut self, replicas: BTreeSet<ReplicaId>, count: usize) {
        self.needs.0.push((replicas, count));
    }
}

impl AckRequirements {
    /// Returns whether acknowledgements from these followers satisfy all requirements.
    pub(super) fn are_met_by(&self, acked_by: &BTreeSet<ReplicaId>) -> bool {
        self.0.iter().all(|(replicas, count)| replicas.intersection(acked_by).count() >= *count)
    }
}

/// Provides replica locations and body keys to the content store.
pub trait ContentPlacement: Send + Sync + 'static {
    /// Returns the followers of a group.
    ///
    /// # Errors
    /// [`StoreError::NotLeader`] when this node does not lead it.
    fn followers(&self, group: GroupId) -> Result<Followers, StoreError>;

    /// Returns the other nodes that may have the group's content, whether or not this node leads.
    fn holders(&self, group: GroupId) -> Vec<Arc<dyn ContentPeer>>;

    /// Returns an account's body keys, as far as the local replica has applied them. Blocks.
    ///
    /// # Errors
    /// When the group does not serve the account, or its rows cannot be read.
    fn body_keys(&self, group: GroupId, account: AccountId) -> Result<Vec<BodyKey>, StoreError>;
}

#[cfg(test)]
mod tests {
    use super::*;

    fn replicas(numbers: &[u64]) -> BTreeSet<ReplicaId> {
        numbers.iter().copied().map(ReplicaId).collect()
    }

    fn needs(sets: &[(&[u64], usize)]) -> AckRequirements {
        let sets = sets.iter();
        AckRequirements(sets.map(|(numbers, count)| (replicas(numbers), *count)).collect())
    }

    fn check(needs: &AckRequirements, acked_by: &[u64], met: bool) {
        let acked_by = replicas(acked_by);
        assert_eq!(needs.are_met_by(&acked_by), met, "{needs:?} by {acked_by:?}");
    }

    #[test]
    fn every_voter_set_needs_its_majority() {
        check(&needs(&[]), &[], true);
        let one_set = needs(&[(&[0, 1], 1)]);
        check(&one_set, &[], false);
        check(&one_set, &[1], true);
        // A learner does not count.
        check(&one_set, &[2], false);
        let two_sets = needs(&[(&[0, 1], 1), (&[1, 2], 2)]);
        check(&two_sets, &[1], false);
        check(&two_sets, &[0, 2], false);
        check(&two_sets, &[1, 2], true);
    }
}
