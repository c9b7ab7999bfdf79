//! Command-line definitions of `cluster`, `node`, `group` and `layout`.

use clap::{Args, Subcommand};
use mailstore::GroupId;
use mailstore::ports::AccountSelector;

use crate::arguments::account;
use crate::consent::ConsentArguments;

/// Subcommands of `cluster`.
#[derive(Clone, Debug, Subcommand)]
pub enum ClusterCommand {
    /// Bootstrap a cluster on a node that was started with only `cluster.seeds`; the other waiting nodes then join it
    Init,
    /// Show problems and a summary of the cluster
    Status,
    /// List the storage nodes
    Members,
    /// Raise the feature level to the highest that all nodes support; this is irreversible
    FinalizeUpgrade,
}

/// Subcommands of `node`.
#[derive(Clone, Debug, Subcommand)]
pub enum NodeCommand {
    /// Print the steps for adding a storage node, or wait for one to join
    Add {
        /// Wait until the node with this name has joined
        #[arg(long, value_name = "NAME")]
        wait: Option<String>,
    },
    /// Stop placing new replicas on a node
    Cordon(NodeArgument),
    /// Return a node to service after `cordon`, `drain` or `decommission`, or allow a removed node to rejoin
    Uncordon(NodeArgument),
    /// Move all leadership off a node for maintenance, and wait for completion
    Drain {
        #[command(flatten)]
        node: NodeArgument,
        #[command(flatten)]
        wait: WaitArguments,
        #[command(flatten)]
        force: ForceArguments,
    },
    /// Move a node's replicas to other nodes, then remove it from the cluster
    Decommission {
        #[command(flatten)]
        node: NodeArgument,
        #[command(flatten)]
        wait: WaitArguments,
        #[command(flatten)]
        consent: ConsentArguments,
        #[command(flatten)]
        reuse: ReuseArguments,
        #[command(flatten)]
        force: ForceArguments,
    },
    /// Declare a node's disk permanently lost, so that its replicas are rebuilt on other nodes
    Replace {
        #[command(flatten)]
        node: NodeArgument,
        #[command(flatten)]
        consent: ConsentArguments,
        #[command(flatten)]
        force: ForceArguments,
    },
}

/// Subcommands of `group`.
#[derive(Clone, Debug, Subcommand)]
pub enum GroupCommand {
    /// List the Raft groups
    List,
    /// Show a group and its replicas
    Show {
        /// Group number
        #[arg(value_parser = group)]
        group: GroupId,
    },
    /// Transfer a group's leadership to another node
    TransferLeader {
        /// Group number
        #[arg(value_parser = group)]
        group: GroupId,
        /// Node that becomes the leader
        #[arg(long, value_name = "NODE")]
        to: String,
    },
    /// Create a group; it stores no mail until slots are moved to it
    Add {
        #[command(flatten)]
        wait: WaitArguments,
    },
    /// Move slots, with all their accounts, from other groups to a group
    MoveSlots(MoveSlotsArguments),
    /// Cancel the slot moves in progress
    CancelMoves,
    /// Show the state of the full-text index on each replica
    ShowTextIndex {
        /// Group number (default: all groups)
        #[arg(value_parser = group)]
        group: Option<GroupId>,
    },
    /// Discard and rebuild a group's full-text indexes; meanwhile searches are slower but return the same results
    RebuildTextIndex {
        /// Group number
        #[arg(value_parser = group)]
        group: GroupId,
        /// Rebuild only on this node (default: every node that has an index)
        #[arg(long, value_name = "NODE")]
        on: Option<String>,
    },
    /// Start moving a replica to another node
    Move {
        /// Group number
        #[arg(value_parser = group)]
        group: GroupId,
        /// Source node
        #[arg(long, value_name = "NODE")]
        from: String,
        /// Destination node
        #[arg(long, value_name = "NODE")]
        to: String,
        #[command(flatten)]
        force: ForceArguments,
    },
}

/// Arguments of `group move-slots`.
#[derive(Clone, Debug, Args)]
pub struct MoveSlotsArguments {
    /// Number of the destination group
    #[arg(value_name = "TO", value_parser = group)]
    pub(crate) to: GroupId,
    /// Source group (default: every group that has more slots)
    #[arg(long, value_name = "GROUP", value_parser = group)]
    pub(crate) from: Option<GroupId>,
    /// Number of slots to move, out of 16384 (default: an equal share)
    #[arg(long, value_name = "COUNT")]
    pub(crate) slots: Option<usize>,
    /// Move the slot of this account, from whichever group owns it; may be repeated
    #[arg(long = "account", value_name = "ACCOUNT", value_parser = account, conflicts_with_all = ["from", "slots"])]
    pub(crate) accounts: Vec<AccountSelector>,
    /// Show the planned moves without changing anything
    #[arg(long)]
    pub(crate) dry_run: bool,
    #[command(flatten)]
    pub(crate) consent: ConsentArguments,
    #[command(flatten)]
    pub(crate) wait: WaitArguments,
}

/// Subcommands of `layout`.
#[derive(Clone, Debug, Subcommand)]
pub enum LayoutCommand {
    /// Show what `apply` would do, without changing anything
    Plan,
    /// Rebalance replicas across nodes and wait for completion
    Apply {
        #[command(flatten)]
        consent: ConsentArguments,
        #[command(flatten)]
        wait: WaitArguments,
        #[command(flatten)]
        force: ForceArguments,
    },
    /// Show the progress and remaining time of repairs and moves until they end, without changing anything
    Watch,
}

/// The node that a command operates on.
#[derive(Clone, Debug, Args)]
pub struct NodeArgument {
    /// Node name
    #[arg(value_name = "NAME")]
    pub(crate) name: String,
}

/// Whether to wait for completion.
#[derive(Clone, Copy, Debug, Args)]
pub struct WaitArguments {
    /// Start the operation without waiting for it to finish
    #[arg(long)]
    pub(crate) no_wait: bool,
}

/// Whether to skip the safety check.
#[derive(Clone, Copy, Debug, Args)]
pub struct ForceArguments {
    /// Proceed even if a group would lose its quorum or its last copy, or move to a node with different settings
    #[arg(long)]
    pub(crate) force: bool,
}

/// Whether the name of a removed node may be reused.
#[derive(Clone, Copy, Debug, Args)]
pub struct ReuseArguments {
    /// Allow a new node with this name to join automatically; this also admits anyone who has the old node's
    /// certificate
    #[arg(long)]
    pub(crate) reuse_name: bool,
}

fn group(text: &str) -> Result<GroupId, &'static str> {
    text.parse().map(GroupId).map_err(|_| "invalid group number")
}
