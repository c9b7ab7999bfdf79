//! Errors of Raft groups.

use mailstore::GroupId;

use crate::{LogPosition, NodeId, ReplicaId};

/// The result of an operation on a group.
pub type Result<T> = std::result::Result<T, Error>;

/// An error of this crate.
#[derive(Debug, Clone, thiserror::Error)]
pub enum Error {
    /// No replica of the group runs on this node.
    #[error("group {} has no replica on this node", .group.0)]
    NoSuchGroup {
        /// The requested group.
        group: GroupId,
    },
    /// The call addressed a different replica than the one on this node.
    #[error("replica {target} does not run on this node")]
    WrongReplica {
        /// The addressed replica.
        target: ReplicaId,
    },
    /// This replica is not the leader. Nothing was proposed.
    #[error("not the leader")]
    NotLeader {
        /// The leader, if one is known.
        hint: Option<LeaderHint>,
    },
    /// The replica takes no part in its group while its disk hangs. Nothing was proposed.
    #[error("the disk is hung")]
    DiskHung,
    /// The leader cannot reach a quorum, so it cannot serve reads.
    #[error("no quorum")]
    NoQuorum,
    /// The entry was appended but it is not known whether it was or will be committed. A retry must carry the
    /// same request id.
    #[error("the outcome of the proposal is unknown")]
    OutcomeUnknown,
    /// The replica restarted recently and does not vote yet.
    #[error("votes are withheld after a restart")]
    VoteWithheld,
    /// The replica refuses to vote because its group is quiesced, so its leader is known to be alive. The request wakes
    /// it.
    #[error("the leader is still alive")]
    LeaderAlive,
    /// The peer responded but rejected the call.
    #[error("node {node} rejected the call: {detail}")]
    Refused {
        /// The node that was called.
        node: NodeId,
        /// The peer's error message.
        detail: String,
    },
    /// The entry exceeds the size limit.
    #[error("an entry of {bytes} bytes exceeds the limit of {bytes_max}")]
    EntryTooLarge {
        /// The entry's size.
        bytes: usize,
        /// The limit.
        bytes_max: usize,
    },
    /// The deadline expired.
    #[error("deadline exceeded")]
    Timeout,
    /// The peer could not be reached.
    #[error("node {node} is unreachable: {detail}")]
    Unreachable {
        /// The node that was called.
        node: NodeId,
        /// The transport's error message.
        detail: String,
    },
    /// A peer sent a message that cannot be decoded.
    #[error("malformed message: {detail}")]
    Malformed {
        /// What is wrong with it.
        detail: String,
    },
    /// The options are inconsistent.
    #[error("invalid Raft options: {detail}")]
    Options {
        /// What is wrong.
        detail: String,
    },
    /// A membership change was rejected.
    #[error("failed to change membership: {detail}")]
    Membership {
        /// The reason.
        detail: String,
    },
    /// The group is stopping or has stopped.
    #[error("the replica has stopped")]
    Stopped,
    /// The replica stopped because its log, tables or snapshot failed.
    #[error("the replica failed: {detail}")]
    Failed {
        /// What failed.
        detail: String,
    },
    /// The write-ahead log failed.
    #[error("write-ahead log error")]
    Log(#[from] wal::Error),
    /// The replica lacks committed entries that precede its log, and must be replaced.
    #[error("{0}")]
    LogGap(LogGap),
    /// The replica's history differs from its leader's. It must not run again, and may hold the only copy of some
    /// entries.
    #[error("the replica has diverged from its leader: {0}")]
    Diverged(Divergence),
    /// An entry could not be applied.
    #[error("failed to apply an entry: {detail}")]
    Machine {
        /// The state machine's error message.
        detail: String,
    },
    /// The rows are inconsistent, so the group's tables must be rebuilt.
    #[error("the tables are corrupt: {detail}")]
    DamagedTables {
        /// What is wrong with them.
        detail: String,
    },
    /// The table engine failed. If [`kv::KvError::lost_shard`] returns a shard, it must be rebuilt.
    #[error("table engine error")]
    Tables(#[from] kv::KvError),
    /// A snapshot operation failed.
    #[error("snapshot error")]
    Snapshot(#[from] crate::snapshot::SnapshotError),
}

/// How a replica's history differs from its leader's.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Divergence {
    /// The replica and its leader have followed different leaders in one term.
    #[error("term {term} has had two leaders")]
    TwoLeaders {
        /// The term.
        term: u64,
    },
    /// The leader lacks an entry that the replica has committed.
    #[error("the leader lacks the committed entry {at}")]
    Committed {
        /// The entry.
        at: LogPosition,
    },
    /// The replica lacks an entry that it has acknowledged to this leader.
    #[error("it has lost the entry {index}, which it had acknowledged")]
    Forgot {
        /// The entry's index.
        index: u64,
    },
}

/// Committed entries that a replica has lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("entries {first} to {last} are in neither the snapshot nor the log")]
pub struct LogGap {
    /// The index of the first.
    pub first: u64,
    /// The index of the last.
    pub last: u64,
}

impl LogGap {
    /// Returns the entries that are missing if the index `found` comes in the place of `expected`.
    pub(crate) fn between(expected: u64, found: u64) -> Option<Self> {
        (found > expected).then(|| Self { first: expected, last: found - 1 })
    }
}

/// A group's leader, as far as the responding replica knows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LeaderHint {
    /// The leading replica.
    pub replica: ReplicaId,
    /// The node that hosts it, if the replica is a member.
    pub node: Option<NodeId>,
}

/// The category of an error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorKind {
    /// The request is invalid.
    Caller,
    /// A transient condition.
    Transient,
    /// Corruption or an internal defect.
    Fault,
}

impl Error {
    /// Returns the category of the error.
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::NoSuchGroup { .. }
            | Self::WrongReplica { .. }
            | Self::NotLeader { .. }
            | Self::DiskHung
            | Self::NoQuorum
            | Self::OutcomeUnknown
            | Self::VoteWithheld
            | Self::LeaderAlive
            | Self::Refused { .. }
            | Self::Timeout
            | Self::Unreachable { .. }
            | Self::Stopped => ErrorKind::Transient,
            Self::EntryTooLarge { .. } | Self::Membership { .. } | Self::Options { .. } => ErrorKind::Caller,
            Self::Malformed { .. }
            | Self::Failed { .. }
            | Self::LogGap(_)
            | Self::Diverged(_)
            | Self::Machine { .. }
            | Self::DamagedTables { .. } => ErrorKind::Fault,
            Self::Tables(error) => match error.kind() {
                kv::ErrorKind::Caller => ErrorKind::Caller,
                kv::ErrorKind::Transient => ErrorKind::Transient,
                kv::ErrorKind::Fault => ErrorKind::Fault,
            },
            Self::Log(error) => disk_kind(error.kind()),
            Self::Snapshot(error) => error.kind(),
        }
    }

    /// Returns the shard that must be rebuilt because of this error, if any.
    pub fn lost_shard(&self) -> Option<kv::ShardId> {
        match self {
            Self::Tables(error)
            | Self::Snapshot(crate::SnapshotError::Tables { engine: Some(error), .. }) => error.lost_shard(),
            _ => None,
        }
    }

    /// Returns whether the same call may succeed later. After [`Error::OutcomeUnknown`] and [`Error::Timeout`] it may
    /// already have succeeded, so the retry must be idempotent.
    pub fn is_retryable(&self) -> bool {
        self.kind() == ErrorKind::Transient
    }
}

impl From<crate::tables::TablesError> for Error {
    fn from(error: crate::tables::TablesError) -> Self {
        match error {
            crate::tables::TablesError::Engine(error) => Self::Tables(error),
            crate::tables::TablesError::Damaged(error) => Self::DamagedTables { detail: error.to_string() },
        }
    }
}

impl From<crate::MachineError> for Error {
    fn from(error: crate::MachineError) -> Self {
        match error {
            crate::MachineError::Engine(error) => Self::Tables(error),
            crate::MachineError::UnknownEntry(source) => {
                Self::Machine { detail: format!("{source}; it may have been written by a later release") }
            }
            crate::MachineError::DamagedRows(source) => Self::DamagedTables { detail: source.to_string() },
            crate::MachineError::InlineBlob(source) => {
                Self::Failed { detail: format!("failed to store an entry's inline blobs: {source}") }
            }
        }
    }
}

/// Maps the category of a disk or log error.
pub(crate) fn disk_kind(kind: disk::ErrorKind) -> ErrorKind {
    match kind {
        disk::ErrorKind::Caller => ErrorKind::Caller,
        disk::ErrorKind::Transient => ErrorKind::Transient,
        disk::ErrorKind::Fault => ErrorKind::Fault,
    }
}
