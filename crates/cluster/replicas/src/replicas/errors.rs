//! Maps consensus errors to port errors, and defines the errors of starting replicas.

use consensus::NodeId;
use mailstore::{GroupId, StoreError};

/// Converts a consensus error to a port error. `name` resolves node ids to names.
pub(super) fn store_error(
    error: &consensus::Error,
    name: impl FnOnce(NodeId) -> Option<String>,
) -> StoreError {
    use consensus::Error;
    match error {
        Error::NotLeader { hint } => {
            let node = hint.as_ref().and_then(|hint| hint.node);
            StoreError::NotLeader { hint: node.and_then(name) }
        }
        Error::NoSuchGroup { .. } | Error::WrongReplica { .. } | Error::DiskHung => {
            StoreError::NotLeader { hint: None }
        }
        Error::NoQuorum | Error::VoteWithheld | Error::LeaderAlive => StoreError::unavailable("no quorum"),
        Error::OutcomeUnknown | Error::Timeout => StoreError::OutcomeUnknown,
        Error::Stopped | Error::Unreachable { .. } | Error::Refused { .. } => {
            StoreError::unavailable("the replica has stopped")
        }
        Error::EntryTooLarge { .. } => mailstore::Rejection::TooManyMessages.into(),
        Error::Log(wal::Error::NoSpace) => StoreError::NoSpace,
        // The replica has stopped or is about to. It will be rebuilt, or the process restarts or fails over. The repair
        // task logs the cause.
        Error::Log(_)
        | Error::LogGap(_)
        | Error::Diverged(_)
        | Error::Failed { .. }
        | Error::Tables(_)
        | Error::DamagedTables { .. }
        | Error::Snapshot(_) => StoreError::unavailable("the replica has failed"),
        Error::Malformed { .. }
        | Error::Options { .. }
        | Error::Membership { .. }
        | Error::Machine { .. } => StoreError::Internal(error.to_string()),
    }
}

/// Why replicas could not be started, changed or repaired.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// A replica list names a node that does not exist.
    #[error("replicas are placed on unknown storage node {node}")]
    UnknownNode {
        /// The node's name.
        node: String,
    },
    /// The placement belongs to another node.
    #[error("a placement for node {owner} was given to node {this}")]
    OtherNode {
        /// This node.
        this: NodeId,
        /// The node that the placement belongs to.
        owner: NodeId,
    },
    /// A replica cannot run.
    #[error("failed to run the replica of group {}: {source}", .group.0)]
    Replica {
        /// The group.
        group: GroupId,
        /// The cause.
        source: consensus::Error,
    },
    /// A departed replica's data could not be removed.
    #[error("failed to remove a departed replica of group {}: {source}", .group.0)]
    Removal {
        /// The group.
        group: GroupId,
        /// The cause.
        source: consensus::Error,
    },
    /// The content of a group that is no longer placed here could not be removed.
    #[error("failed to remove the content of departed group {}: {source}", .group.0)]
    Content {
        /// The group.
        group: GroupId,
        /// The cause.
        source: StoreError,
    },
    /// This node was removed from the cluster, and its replicas were replaced.
    #[error(
        "this node was removed from the cluster and its data is obsolete; to rejoin, move its data directory aside, and start it with an \
         empty data directory. Keep the old one until `facteur doctor` finds all well"
    )]
    TakenOut,
    /// This node was removed from the cluster, and another node now has its name.
    #[error(
        "this node was removed from the cluster, and another machine is now {name}; leave this one off, \
         or give it another `cluster.node_id` and an empty data directory"
    )]
    Replaced {
        /// The shared name.
        name: String,
    },
    /// A peer has seen this node with later data.
    #[error(
        "this data directory is an older copy: another node has seen this one with later data. Start it with its current \
         directory if that still exists. Otherwise, if the other nodes are healthy, run `facteur node replace` for it on \
         one of them, and start it with an empty data directory. If all nodes were restored from copies, stop them, and \
         run `facteur recover` on the one with the newest copy, or `facteur salvage --to DIR` on each"
    )]
    Outdated,
    /// The cluster's feature level is higher than this version supports.
    #[error("the cluster's feature level is higher than this version supports; start a newer version")]
    UnsupportedFeatureLevel,
    /// The cluster accepted this node without assigning an id.
    #[error("the cluster did not assign this node an id")]
    NoNodeId,
    /// The cluster accepted this node, but watching the topology failed.
    #[error("failed to watch the cluster topology")]
    TopologyUnavailable,
    /// The topology group rejected this node.
    #[error("the cluster rejected this node: {0}")]
    Refused(topology::Rejection),
    /// The placement was not written because the node is stopping.
    #[error("persisting the placement was interrupted: {0}")]
    PersistInterrupted(#[source] consensus::Error),
    /// A disk error while accessing the persisted placement.
    #[error("failed to read or write the placement: {0}")]
    Disk(#[from] disk::Error),
    /// The persisted placement is corrupt.
    #[error("the placement file {file} is corrupt: {detail}")]
    Damaged {
        /// The file.
        file: String,
        /// What is wrong with it.
        detail: String,
    },
}

impl StartError {
    /// Returns the error's category.
    #[must_use]
    pub fn kind(&self) -> mailstore::ErrorKind {
        match self {
            Self::UnknownNode { .. }
            | Self::OtherNode { .. }
            | Self::TakenOut
            | Self::Outdated
            | Self::Replaced { .. }
            | Self::UnsupportedFeatureLevel
            | Self::Refused(_) => mailstore::ErrorKind::Client,
            Self::Replica { .. }
            | Self::Removal { .. }
            | Self::Content { .. }
            | Self::PersistInterrupted(_)
            | Self::NoNodeId
            | Self::TopologyUnavailable
            | Self::Disk(_)
            | Self::Damaged { .. } => mailstore::ErrorKind::Internal,
        }
    }

    /// Returns whether files are corrupt. Every restart fails the same way until an operator intervenes.
    #[must_use]
    pub fn is_damage(&self) -> bool {
        use consensus::{Error, SnapshotError};
        match self {
            Self::Damaged { .. } => true,
            Self::Replica { source, .. } => {
                matches!(source, Error::Snapshot(SnapshotError::Damaged { .. }) | Error::LogGap(_))
            }
            Self::UnknownNode { .. }
            | Self::OtherNode { .. }
            | Self::Removal { .. }
            | Self::Content { .. }
            | Self::TakenOut
            | Self::Outdated
            | Self::Replaced { .. }
            | Self::UnsupportedFeatureLevel
            | Self::NoNodeId
            | Self::TopologyUnavailable
            | Self::Refused(_)
            | Self::PersistInterrupted(_)
            | Self::Disk(_) => false,
        }
    }

    /// Returns whether a retry may succeed; never without operator action.
    #[must_use]
    pub fn is_retryable(&self) -> bool {
        false
    }
}
