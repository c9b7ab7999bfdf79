//! What an operator can ask of offloading, and what the nodes answer.

use crate::ids::GroupId;

/// Maximum number of failures that are listed.
const FAILURES_MAX: usize = 100;

/// A job on the offloaded mail.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum OffloadTask {
    /// The daily work: deletes, scrubs, rewrites and writes packs.
    Run,
    /// Reads all packs, repairs damaged ones from the backup, and counts the objects without a row.
    Verify,
    /// As [`Verify`](Self::Verify), and deletes the objects without a row.
    DeleteOrphans,
    /// Stops offloading, and brings all bodies back to the nodes.
    Recall,
    /// Lets offloading continue after a recall.
    Resume,
    /// As [`Resume`](Self::Resume), but first declares the bucket this cluster's, whatever it holds.
    TakeOver,
}

/// What a task has done so far.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct OffloadProgress {
    /// Bytes that the task has worked through.
    pub bytes_done: u64,
    /// Bytes that it has found to do, including those.
    pub bytes_total: u64,
    /// Bodies that have moved from the nodes to the bucket.
    pub offloaded: u64,
    /// Bodies that have moved back.
    pub recalled: u64,
    /// Packs that were replaced or recalled.
    pub retired: u64,
    /// Packs whose objects were deleted.
    pub deleted: u64,
    /// Packs that were read and checked.
    pub verified: u64,
    /// The verified packs that were damaged, and have been replaced.
    pub repaired: u64,
    /// Objects without a row.
    pub orphans: u64,
    /// The first distinct failures. Without any, the task is complete when its stream ends.
    pub failures: Vec<String>,
    /// The groups that a node has worked through.
    pub finished: Vec<GroupId>,
}

impl OffloadProgress {
    /// Records a failure.
    pub fn fail(&mut self, failure: String) {
        if self.failures.len() < FAILURES_MAX && !self.failures.contains(&failure) {
            self.failures.push(failure);
        }
    }

    /// Adds the progress of another node.
    #[must_use]
    pub fn plus(mut self, other: &Self) -> Self {
        self.bytes_done += other.bytes_done;
        self.bytes_total += other.bytes_total;
        self.offloaded += other.offloaded;
        self.recalled += other.recalled;
        self.retired += other.retired;
        self.deleted += other.deleted;
        self.verified += other.verified;
        self.repaired += other.repaired;
        self.orphans += other.orphans;
        self.finished.extend(&other.finished);
        other.failures.iter().for_each(|failure| self.fail(failure.clone()));
        self
    }
}

/// Whether a storage node could serve offloaded mail, or take it back.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct BucketAccess {
    /// Whether the node has a bucket in its settings.
    pub is_configured: bool,
    /// Why the node does not find the cluster's claim there, if it was asked to look.
    pub problem: Option<String>,
    /// The epoch of the newest topology that it knows.
    pub epoch: u64,
    /// Whether the node's free disk space is well above the reserve.
    pub has_room: bool,
    /// Why offloading frees no more of its disk, while it lacks room.
    pub stalled_by: Option<String>,
}
