//! Defects that are deliberately injected into nodes and proxies, to prove that the checkers find them.

mod content;
mod controller;
mod disk;
mod replication;

use std::sync::Arc;

use ::disk::Disk;
use consensus::GroupOptions;
use mailstore::query::{MailboxChanges, Vanished};
use replicas::{Content, ContentPlacement, Replication};
use storage_node::NodeOptions;

use self::content::{LeaderOnly, MutatedContent, OneHolder};
use self::disk::LazyDisk;
use self::replication::{LastStore, MutatedReplication};
use crate::environment::SimEnvironment;

/// A defect.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Mutation {
    /// Fsyncs of the log are skipped.
    SkipLogSync,
    /// Some changes are acknowledged before they are committed.
    AcknowledgeEarly,
    /// Some blobs are acknowledged but not stored.
    LoseBlob,
    /// Fsyncs of the blob store are skipped.
    SkipContentSync,
    /// Blobs are acknowledged when only the leader has them.
    ContentOnLeaderOnly,
    /// Blobs are garbage-collected without checking for references.
    SweepBlindly,
    /// Some messages are acknowledged under the UID of another.
    ReuseUid,
    /// The first message after a restart is acknowledged under the UID of another.
    ReuseUidAfterCrash,
    /// Some changes are committed twice, without the request id that would deduplicate them.
    RetryBlindly,
    /// Each retry of a change gets a new request id.
    RetryUnderNewId,
    /// Nodes serve reads without confirming their leadership.
    ServeFollowerReads,
    /// A restarted voter forgets the lease that it granted.
    VoteAtOnce,
    /// Flag changes are resolved by wall clock (last write wins).
    LastWriteByClock,
    /// MOVE is a copy followed by a separate expunge.
    MoveInTwoSteps,
    /// One of several expunged messages is not reported.
    SwallowExpunge,
    /// A replica change is abandoned and ended in the topology, but carried out in Raft.
    AbandonUnchecked,
    /// A new replica is promoted before the old one is removed.
    PromoteFirst,
    /// A pack is committed without reading what the bucket has stored.
    SkipReadBack,
    /// A pack is deleted as soon as it is retired.
    DeleteEarly,
    /// The events of `\Seen` being set are confirmed but lost.
    LoseEvent,
    /// The events of deliveries are numbered below their predecessors.
    ReorderEvents,
    /// A repeated event has another time.
    AlterRepeatedEvent,
    /// No event is ever confirmed.
    NeverConfirmEvents,
    /// A nested team leaves out a member.
    SkipTeamMember,
    /// An MTA's retry cannot be told from a new message.
    RenewQueueId,
    /// Only one node is asked for a body of another group.
    AskOneHolder,
    /// A takeover renews UIDVALIDITY, but skips no counter.
    NoSkipAhead,
    /// Nothing waits for a standby before it relies on it.
    NoBarrier,
}

/// The node state that mutations need.
#[derive(Clone, Default)]
pub(crate) struct MutatedNode {
    /// Whether this process is a restart.
    pub(crate) restarted: bool,
    /// Shared by all nodes.
    pub(crate) last_store: LastStore,
}

impl Mutation {
    /// All mutations that need no takeover.
    pub const ALL: [Self; 26] = [
        Self::SkipLogSync,
        Self::AcknowledgeEarly,
        Self::LoseBlob,
        Self::SkipContentSync,
        Self::ContentOnLeaderOnly,
        Self::SweepBlindly,
        Self::ReuseUid,
        Self::ReuseUidAfterCrash,
        Self::RetryBlindly,
        Self::RetryUnderNewId,
        Self::ServeFollowerReads,
        Self::VoteAtOnce,
        Self::LastWriteByClock,
        Self::MoveInTwoSteps,
        Self::SwallowExpunge,
        Self::AbandonUnchecked,
        Self::PromoteFirst,
        Self::SkipReadBack,
        Self::DeleteEarly,
        Self::LoseEvent,
        Self::ReorderEvents,
        Self::AlterRepeatedEvent,
        Self::NeverConfirmEvents,
        Self::SkipTeamMember,
        Self::RenewQueueId,
        Self::AskOneHolder,
    ];

    pub(crate) fn of_disk(mutation: Option<Self>, disk: Arc<dyn Disk>) -> Arc<dyn Disk> {
        match mutation {
            Some(Self::SkipLogSync) => Arc::new(LazyDisk { disk, lazy: "wal/" }),
            Some(Self::SkipContentSync) => Arc::new(LazyDisk { disk, lazy: "blobs/" }),
            _ => disk,
        }
    }

    pub(crate) fn of_replication(
        mutation: Option<Self>,
        inner: Arc<dyn Replication>,
        (node, wall_clock): (&MutatedNode, &Arc<SimEnvironment>),
    ) -> Arc<dyn Replication> {
        match mutation {
            Some(
                mutation @ (Self::AcknowledgeEarly
                | Self::ReuseUid
                | Self::ReuseUidAfterCrash
                | Self::RetryBlindly
                | Self::ServeFollowerReads
                | Self::LastWriteByClock
                | Self::NoSkipAhead
                | Self::NoBarrier
                | Self::MoveInTwoSteps),
            ) => Arc::new(MutatedReplication::new(inner, mutation, (node, wall_clock))),
            _ => inner,
        }
    }

    pub(crate) fn of_content(mutation: Option<Self>, inner: Arc<dyn Content>) -> Arc<dyn Content> {
        match mutation {
            Some(mutation @ (Self::LoseBlob | Self::SweepBlindly)) => {
                Arc::new(MutatedContent::new(inner, mutation))
            }
            _ => inner,
        }
    }

    pub(crate) fn of_placement(
        mutation: Option<Self>,
        inner: Arc<dyn ContentPlacement>,
    ) -> Arc<dyn ContentPlacement> {
        match mutation {
            Some(Self::ContentOnLeaderOnly) => Arc::new(LeaderOnly(inner)),
            Some(Self::AskOneHolder) => Arc::new(OneHolder(inner)),
            _ => inner,
        }
    }

    /// Disables inline blobs for the mutations that affect blob replication.
    pub(crate) fn of_node(mutation: Option<Self>, node: NodeOptions) -> NodeOptions {
        let inline_blob_bytes_max = match mutation {
            Some(Self::LoseBlob | Self::ContentOnLeaderOnly) => 0,
            _ => node.inline_blob_bytes_max,
        };
        NodeOptions { inline_blob_bytes_max, ..node }
    }

    /// Lets a restarted voter vote immediately.
    pub(crate) fn of_groups(mutation: Option<Self>, groups: GroupOptions) -> GroupOptions {
        GroupOptions { remembers_leases: mutation != Some(Self::VoteAtOnce), ..groups }
    }
}

/// Removes one expunged message from the response.
pub(crate) fn without_one_expunge(mut changes: MailboxChanges) -> MailboxChanges {
    if let Vanished::Exactly(gone) = &mut changes.vanished
        && let Some(last) = gone.last()
    {
        *gone = gone.difference(&std::iter::once(last).collect());
    }
    changes
}
