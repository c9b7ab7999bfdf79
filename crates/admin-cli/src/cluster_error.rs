//! Why a `node`, `group` or `layout` command refused or failed.

use crate::error::Exit;

/// An error of a cluster command. Nodes and lists of groups are given as they are printed.
#[derive(Debug, thiserror::Error)]
pub enum ClusterError {
    /// Too few up-to-date voters would remain.
    #[error(
        "{groups} would have no quorum of up-to-date voters: {causes}; nothing was changed. Retry once `facteur cluster \
         status` no longer reports this, or use --force"
    )]
    QuorumAtRisk {
        /// The affected groups.
        groups: String,
        /// The voters that do not count, each with the reason.
        causes: String,
    },
    /// No replica would remain.
    #[error(
        "{node} has the last copy of {groups}; nothing was changed. Move it to another active node first (`facteur node \
         add`), or use --force"
    )]
    LastCopy {
        /// The node that would be removed.
        node: String,
        /// The affected groups.
        groups: String,
    },
    /// A node's settings differ from the cluster's.
    #[error("{mismatch}; compare `facteur config show` on both, then correct and restart the wrong one")]
    Misconfigured {
        /// The two nodes and the keys.
        mismatch: String,
    },
    /// A node cannot play its part in a change of a group.
    #[error("{node} {problem} group {group}; see `facteur group show {group}` and `facteur cluster members`")]
    Replica {
        /// The node.
        node: String,
        /// What is wrong, such as "has no replica of".
        problem: &'static str,
        /// The group's number.
        group: u32,
        /// The exit code.
        exit: Exit,
    },
    /// Slots were to be moved to the topology group.
    #[error("group 0 holds the topology and takes no slots; `facteur group list` shows the other groups")]
    TopologyGroup,
}

impl ClusterError {
    pub(crate) fn exit(&self) -> Exit {
        match self {
            Self::QuorumAtRisk { .. } | Self::LastCopy { .. } => Exit::TemporaryFailure,
            Self::Misconfigured { .. } => Exit::Configuration,
            Self::Replica { exit, .. } => *exit,
            Self::TopologyGroup => Exit::Data,
        }
    }
}
