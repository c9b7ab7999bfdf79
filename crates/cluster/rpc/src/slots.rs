//! The service that migrates slots between groups.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use mailstore::command::Subject;
use mailstore::slots::{MoveId, SlotCommand, SlotSet};
use mailstore::{GroupId, StoreError};
use proto_convert::messages;

use crate::call::{Channel, calls};
use crate::generated::node as proto;
use crate::transport::{Dialer, Services};
use crate::wire::{Wire, required_fields, wrappers};

/// Timeout for a response. The server splits longer work across calls.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum size of a response: a list of a million accounts, or a batch that includes a row of maximum size.
const RESPONSE_BYTES_MAX: usize = 64 * 1024 * 1024;

/// A move of slots from one group to another.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SlotMove {
    /// The move's ID.
    pub moving: MoveId,
    /// The source group.
    pub from: GroupId,
    /// The target group.
    pub to: GroupId,
    /// The slots to move.
    pub slots: SlotSet,
}

/// An account or address record in a slot.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SlotSubject {
    /// The account or address record.
    pub subject: Subject,
    /// Index of the log entry that last changed the subject.
    pub index: u64,
}

/// A batch of rows of an account or address record. Batches with the same index belong to the same version of it.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct SubjectRows {
    /// Index of the entry that last changed the subject; `None` if it does not exist.
    pub index: Option<u64>,
    /// Keys and values, in ascending key order.
    pub rows: Vec<(Bytes, Bytes)>,
    /// Whether this is the last batch.
    pub is_last: bool,
    /// Whether the batch has only rows that have changed.
    pub amends: bool,
    /// The keys of the rows that have been deleted, in ascending order.
    pub removed: Vec<Bytes>,
}

/// The target's progress in copying.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct CopyProgress {
    /// Number of accounts and address records copied by this call. A large one counts once for each entry.
    pub copied: u64,
    /// Number of accounts and address records still to be copied when the call ended.
    pub remaining: u64,
    /// The target's last log index when the call ended.
    pub upto: u64,
}

/// A target replica's progress in fetching the content that rows in the moving slots reference.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ContentProgress {
    /// Whether all rows up to the requested index have been scanned.
    pub is_scanned: bool,
    /// Number of referenced blobs that are missing.
    pub missing: u64,
}

impl ContentProgress {
    /// Returns whether nothing is missing.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.is_scanned && self.missing == 0
    }
}

/// Slot migration on the replicas of one storage node, local or remote. Every call is idempotent.
#[async_trait]
pub trait SlotControl: Send + Sync + 'static {
    /// Commits a step of a move in the source or target group.
    ///
    /// # Errors
    ///
    /// [`StoreError::NotLeader`], or a rejection if the slots are in the wrong state for the step.
    async fn take_slot_step(&self, group: GroupId, command: SlotCommand) -> Result<(), StoreError>;

    /// Lists the accounts and address records in the slots.
    ///
    /// # Errors
    ///
    /// [`StoreError::NotLeader`].
    async fn slot_subjects(&self, group: GroupId, slots: SlotSet) -> Result<Vec<SlotSubject>, StoreError>;

    /// Reads the rows after a key. For a move, the node notes the subject's changes from then on, and returns only those after the
    /// index `since` if it knows them.
    ///
    /// # Errors
    ///
    /// [`StoreError::NotLeader`].
    async fn subject_rows(
        &self,
        group: GroupId,
        subject: Subject,
        after: Option<Bytes>,
        moving: Option<MoveId>,
        since: Option<u64>,
    ) -> Result<SubjectRows, StoreError>;

    /// Copies what the target lacks from the source, for a bounded time. An `urgent` copy is not rate-limited, because
    /// the source is frozen.
    ///
    /// # Errors
    ///
    /// [`StoreError::NotLeader`] if this node does not lead the target, the source's errors, or a rejection if the
    /// target does not accept the slots.
    async fn copy_slots(&self, slots: SlotMove, urgent: bool) -> Result<CopyProgress, StoreError>;

    /// Fetches the content that copied rows reference, for a bounded time, and reports what is still missing.
    ///
    /// # Errors
    ///
    /// [`StoreError::NotLeader`] if the node has no replica of the target.
    async fn fetch_slot_content(
        &self,
        slots: SlotMove,
        upto: u64,
        may_yield: bool,
    ) -> Result<ContentProgress, StoreError>;

    /// Deletes leftover data in slots that another group owns, for a bounded time. Returns whether all of it is gone.
    ///
    /// # Errors
    ///
    /// [`StoreError::NotLeader`], or a rejection if the group may still be asked for the data.
    async fn clear_slots(&self, group: GroupId, slots: SlotSet) -> Result<bool, StoreError>;
}

impl Services {
    /// Registers the slot migration service.
    pub fn add_slots(&mut self, slots: Arc<dyn SlotControl>) {
        routes(self, slots);
    }
}

/// Slot migration client for one peer.
#[derive(Clone)]
pub struct SlotsClient {
    channel: Channel,
}

impl SlotsClient {
    /// Returns a client that connects when first used.
    #[must_use]
    pub fn new(dialer: &Dialer) -> Self {
        let channel = Channel::new(dialer.quiet_channel()).timeout(RESPONSE_TIMEOUT);
        Self { channel: channel.response_bytes_max(RESPONSE_BYTES_MAX) }
    }
}

calls! {
    impl SlotControl for SlotsClient, served by routes;

    fn take_slot_step(group: GroupId, command: SlotCommand) -> ()
        = slots::TAKE_SLOT_STEP(TakeSlotStepRequest { group, command }) for Replication via channel;
    fn slot_subjects(group: GroupId, slots: SlotSet) -> Vec<SlotSubject>
        = slots::LIST_SLOT_SUBJECTS(ListSlotSubjectsRequest { group, slots }) for Replication via channel;
    fn subject_rows(group: GroupId, subject: Subject, after: Option<Bytes>, moving: Option<MoveId>, since: Option<u64>)
        -> SubjectRows
        = slots::READ_SUBJECT_ROWS(ReadSubjectRowsRequest { group, subject, after, moving, since })
        for Replication via channel;
    fn copy_slots(slots: SlotMove, urgent: bool) -> CopyProgress
        = slots::COPY_SLOTS(CopySlotsRequest { slots => r#move, urgent }) for Replication via channel;
    fn fetch_slot_content(slots: SlotMove, upto: u64, may_yield: bool) -> ContentProgress
        = slots::FETCH_SLOT_CONTENT(FetchSlotContentRequest { slots => r#move, upto => upto_index, may_yield })
        for Replication via channel;
    fn clear_slots(group: GroupId, slots: SlotSet) -> bool
        = slots::CLEAR_SLOTS(ClearSlotsRequest { group, slots }) for Replication via channel;
}

messages! {
    SlotMove => SlotMove { moving, from, to, slots };
    SlotSubject => SlotSubject { subject, index };
    SubjectRows => ReadSubjectRowsResponse { index, rows, is_last, amends, removed };
    (Bytes, Bytes) [(key, value)] => SubjectRow { key, value };
    CopyProgress => CopySlotsResponse { copied, remaining, upto => upto_index };
    ContentProgress => FetchSlotContentResponse { is_scanned => complete, missing => missing_blobs };
    () [()] => TakeSlotStepResponse {};
}

wrappers! {
    ListSlotSubjectsResponse { subjects: Vec<proto::SlotSubject> };
    ClearSlotsResponse { done: bool };
}

required_fields! {
    SlotMove => SlotMove: "move";
}
