//! Moves slots between groups while both keep serving.
//!
//! [`SlotMover`] runs on the leader of group 0 and executes a move in idempotent steps; this module also serves its
//! requests on each node. Rows are copied from leader to leader (`copy.rs`), and blobs from any node that has them to
//! each replica of the target (`content.rs`). The safety rules are in `mailstore::slots`.

mod content;
mod control;
mod copy;
mod leader;
mod mover;
mod pass_fence;
mod refusal;
mod second_site;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use consensus::NodeId;
use mailstore::GroupId;
use mailstore::command::Subject;
use mailstore::slots::{MoveId, SlotSet};
use parking_lot::Mutex;
use tokio::sync::watch;

pub use mover::{RecordedMove, SlotLedger, SlotMover, SlotStage};

pub use refusal::{is_not_here, refusal};

use content::ArrivalScan;
use copy::Cursor;
use pass_fence::PassFence;

/// The slots that are being copied away from each group that this node leads.
pub type Departures = BTreeMap<GroupId, SlotSet>;

type SharedArrivalScan = Arc<tokio::sync::Mutex<ArrivalScan>>;

/// A node's in-memory state for slot moves. It may be lost with the process, whose passes end with it.
#[derive(Default)]
pub(crate) struct SlotMoveCache {
    /// The last known leader of each group.
    leaders: Mutex<BTreeMap<GroupId, NodeId>>,
    /// For each local target group, the scan state of its latest move.
    scans: Mutex<BTreeMap<GroupId, (MoveId, SharedArrivalScan)>>,
    /// The number of copies started by this process.
    copies: AtomicU32,
    /// The copies that a call has left unfinished, by their target group.
    cursors: Mutex<BTreeMap<(GroupId, Subject), Cursor>>,
    /// The fence of the latest move to each local group.
    fences: Mutex<BTreeMap<(GroupId, MoveId), Arc<PassFence>>>,
    departures: watch::Sender<Departures>,
}

impl SlotMoveCache {
    /// Returns a copy id above all earlier ones of a group's leaders. A restarted process leads in a later term.
    pub(crate) fn new_copy(&self, term: u64) -> u64 {
        (term << u32::BITS) | u64::from(self.copies.fetch_add(1, Ordering::Relaxed))
    }

    pub(crate) fn departures(&self) -> watch::Receiver<Departures> {
        self.departures.subscribe()
    }

    fn note_departure(&self, group: GroupId, slots: &SlotSet) {
        self.departures.send_if_modified(|all| all.insert(group, slots.clone()).as_ref() != Some(slots));
    }

    /// Forgets what a group's move has needed for its copy.
    fn end_copy(&self, group: GroupId) {
        self.cursors.lock().retain(|(to, _), _| *to != group);
        self.departures.send_if_modified(|all| all.remove(&group).is_some());
    }

    /// Returns the fence of a move, discarding those of earlier moves to the same group.
    fn fence(&self, group: GroupId, moving: MoveId) -> Arc<PassFence> {
        let mut all = self.fences.lock();
        all.retain(|(to, of), _| *to != group || *of >= moving);
        Arc::clone(all.entry((group, moving)).or_default())
    }

    /// Returns the scan state of a move, discarding that of an earlier move to the same group.
    fn scans(&self, group: GroupId, moving: MoveId) -> SharedArrivalScan {
        let mut all = self.scans.lock();
        let (of, scans) = all.entry(group).or_insert_with(|| (moving, Arc::default()));
        if *of != moving {
            *of = moving;
            *scans = Arc::default();
        }
        Arc::clone(scans)
    }
}
