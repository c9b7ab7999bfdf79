//! The state of a node's backups, as reported to peers and administrators.

use proto_convert::messages;

use crate::generated::node as proto;
use crate::wire::Wire;

/// The state of a node's backups. The default is that of a node without a backup destination.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct BackupHealth {
    /// Whether the node has a backup destination.
    pub is_configured: bool,
    /// Name of the marker file that the node has written to the destination; `None` while it cannot write.
    pub marker: Option<String>,
    /// Why the node's backups do not work.
    pub problem: Option<String>,
    /// Whether the problem is that other nodes use a different destination.
    pub is_split: bool,
    /// Whether the only problem is an unfinished restore.
    pub is_restoring: bool,
    /// Whether neither the backup nor a peer has confirmed the node's data since its start.
    pub is_unconfirmed: bool,
}

messages! {
    BackupHealth => BackupHealth { is_configured, marker, problem, is_split, is_restoring, is_unconfirmed };
}
