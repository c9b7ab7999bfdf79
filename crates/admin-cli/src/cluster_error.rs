//! Why a `node`, `group` or `layout` command refused or failed.

use cluster_state::Refusal;

use crate::error::{CliError, Exit};

/// An error of a cluster command. Nodes and lists of groups are given as they are printed.
#[derive(Debug, thiserror::Error)]
pub enum ClusterError {
    /// The change is unsafe.
    #[error(transparent)]
    Refused(#[from] Refusal),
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
            Self::Refused(Refusal::Misconfigured { .. }) => Exit::Configuration,
            Self::Refused(Refusal::NoSuchSite { .. }) => Exit::Data,
            Self::Refused(_) => Exit::TemporaryFailure,
            Self::Replica { exit, .. } => *exit,
            Self::TopologyGroup => Exit::Data,
        }
    }
}

impl From<Refusal> for CliError {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::LastNode => Self::InvalidState(Refusal::LAST_NODE),
            refusal => ClusterError::Refused(refusal).into(),
        }
    }
}
