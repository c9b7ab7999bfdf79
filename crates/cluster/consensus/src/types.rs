//! This crate's choice of openraft's type parameters.

use std::any::Any;
use std::fmt;

use bytes::Bytes;
use openraft::impls::leader_id_std;

use tracing::Span;

use crate::ids::{NodeId, ReplicaId};
use crate::log_store::prefetch::Prefetch;
use crate::runtime::Runtime;

openraft::declare_raft_types!(
    /// openraft's type configuration. Standard leader ids make a log id the (term, index) pair of the Raft paper, which
    /// is also what a log record carries.
    pub(crate) TypeConfig:
        D = Command,
        R = Outcome,
        NodeId = ReplicaId,
        Node = Host,
        Term = u64,
        LeaderId = leader_id_std::LeaderId<u64, ReplicaId>,
        AsyncRuntime = Runtime,
);

pub(crate) type Entry = openraft::alias::EntryOf<TypeConfig>;
pub(crate) type EntryPayload = openraft::EntryPayload<Command, Membership>;
pub(crate) type LogId = openraft::alias::LogIdOf<TypeConfig>;
pub(crate) type Vote = openraft::alias::VoteOf<TypeConfig>;
pub(crate) type Membership = openraft::Membership<ReplicaId, Host>;
pub(crate) type StoredMembership = openraft::alias::StoredMembershipOf<TypeConfig>;
pub(crate) type SnapshotMeta = openraft::alias::SnapshotMetaOf<TypeConfig>;

/// Returns the log id of this term and index.
pub(crate) fn log_id(term: u64, index: u64) -> LogId {
    LogId::new(openraft::alias::CommittedLeaderIdOf::<TypeConfig>::new(term), index)
}

/// The node that hosts a replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Host {
    pub(crate) node: NodeId,
}

/// An encoded entry of the state machine, opaque to this crate.
#[derive(Clone)]
pub(crate) struct Command {
    /// The entry.
    pub(crate) bytes: Bytes,
    /// The proposer's tracing span, on the proposing node only. Never stored or sent.
    pub(crate) proposed: Span,
    /// Set if the command was read ahead of the state machine.
    pub(crate) prefetch: Option<Prefetch>,
}

impl Command {
    /// Returns a command that came from the log or another node.
    pub(crate) fn new(bytes: Bytes) -> Self {
        Self { bytes, proposed: Span::none(), prefetch: None }
    }

    /// Returns a command that is proposed now.
    pub(crate) fn proposed(bytes: Bytes) -> Self {
        Self { bytes, proposed: Span::current(), prefetch: None }
    }
}

impl PartialEq for Command {
    fn eq(&self, other: &Self) -> bool {
        self.bytes == other.bytes
    }
}

impl Eq for Command {}

impl fmt::Debug for Command {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The content is a user's mail, so only its size is ever printed.
        write!(formatter, "{} bytes", self.bytes.len())
    }
}

impl fmt::Display for Command {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, formatter)
    }
}

/// The result of applying an entry.
pub(crate) enum Outcome {
    /// The machine's reply, of the type that the machine declares.
    Reply(Box<dyn Any + Send + Sync>),
    /// A Raft-internal entry: a blank or a membership change.
    Internal,
    /// The tables already held the effect of this entry, so its reply is not known.
    Skipped,
}

impl fmt::Debug for Outcome {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Reply(_) => "reply",
            Self::Internal => "internal",
            Self::Skipped => "skipped",
        })
    }
}
