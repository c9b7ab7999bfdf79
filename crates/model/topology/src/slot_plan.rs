//! Chooses the slots to move to a group.

use std::collections::BTreeMap;

use mailstore::ids::SLOT_COUNT;
use mailstore::slots::SlotSet;
use mailstore::{GroupId, Slot};

use crate::command::Command;
use crate::model::Topology;
use crate::moves::{MOVES_MAX, MoveOutcome};

/// Minimum batch size when a move is split, since each batch has a fixed cost.
const BATCH_SLOTS_MIN: usize = 256;

/// A request to move slots.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SlotMoveRequest {
    /// The target group.
    pub to: GroupId,
    /// The slots to move.
    pub choice: SlotChoice,
}

/// How the slots are selected.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum SlotChoice {
    /// The planner picks them.
    Share {
        /// The source group; `None` for all other groups, largest first.
        from: Option<GroupId>,
        /// The number of slots; `None` to even out the target with the sources.
        count: Option<usize>,
    },
    /// Exactly these slots, from whichever groups own them.
    These(SlotSet),
}

/// A batch of one group's slots that move together and are frozen together at the end.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SlotBatch {
    /// The source group.
    pub from: GroupId,
    /// The target group.
    pub to: GroupId,
    /// The slots.
    pub slots: SlotSet,
}

impl From<SlotBatch> for Command {
    fn from(part: SlotBatch) -> Self {
        Self::BeginSlotMove { slots: part.slots, to: part.to }
    }
}

/// Returns the moves for a request, in batches large enough that all can be recorded at once. Skips slots that are
/// already moving.
#[must_use]
pub fn plan_slots(topology: &Topology, request: &SlotMoveRequest) -> Vec<SlotBatch> {
    let mut given = match &request.choice {
        SlotChoice::Share { from, count } => share(topology, request.to, *from, *count),
        SlotChoice::These(slots) => holders(topology, request.to, |slot| slots.contains(slot)),
    };
    let total: usize = given.values().map(Vec::len).sum();
    let part = total.div_ceil(MOVES_MAX / 4).max(BATCH_SLOTS_MIN);
    let mut parts = Vec::new();
    for (from, slots) in &mut given {
        slots.sort_unstable();
        parts.extend(slots.chunks(part).map(|slots| SlotBatch {
            from: *from,
            to: request.to,
            slots: slots.iter().copied().collect(),
        }));
    }
    parts
}

/// Returns the slots that can be moved to a group, by current owner.
fn holders(topology: &Topology, to: GroupId, wanted: impl Fn(Slot) -> bool) -> BTreeMap<GroupId, Vec<Slot>> {
    let mut held: BTreeMap<GroupId, Vec<Slot>> = BTreeMap::new();
    for slot in (0..SLOT_COUNT).map(Slot).filter(|slot| wanted(*slot)) {
        let holder = topology.slots.group_of(slot);
        let moving = topology.moves.values().any(|moved| moved.slots.contains(slot));
        if holder != to && !moving {
            held.entry(holder).or_default().push(slot);
        }
    }
    held
}

/// Takes slots one at a time from the source group that has the most.
fn share(
    topology: &Topology,
    to: GroupId,
    from: Option<GroupId>,
    count: Option<usize>,
) -> BTreeMap<GroupId, Vec<Slot>> {
    let gives = |slot| from.is_none_or(|from| topology.slots.group_of(slot) == from);
    let mut held = holders(topology, to, gives);
    let moves = topology.moves.values();
    let arriving = moves.filter(|moved| moved.to == to && moved.outcome == MoveOutcome::Open);
    let arriving: usize = arriving.map(|moved| moved.slots.len()).sum();
    let has = topology.slots.count(to) + arriving;
    let mut given: BTreeMap<GroupId, Vec<Slot>> = BTreeMap::new();
    for taken in 0..count.unwrap_or(usize::MAX) {
        let largest = held.iter_mut().max_by_key(|(_, slots)| slots.len());
        let Some((from, slots)) = largest else { break };
        if count.is_none() && slots.len() <= has + taken + 1 {
            break;
        }
        let Some(slot) = slots.pop() else { break };
        given.entry(*from).or_default().push(slot);
    }
    given
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{apply_ok, bootstrapped, one_node};

    fn check(topology: &Topology, request: SlotMoveRequest, expected: &[(u32, usize)]) {
        let parts = plan_slots(topology, &request);
        let mut given: BTreeMap<u32, usize> = BTreeMap::new();
        for part in &parts {
            assert!(part.slots.iter().all(|slot| topology.slots.group_of(slot) == part.from));
            *given.entry(part.from.0).or_default() += part.slots.len();
        }
        assert!(parts.len() <= MOVES_MAX);
        assert_eq!(given.into_iter().collect::<Vec<_>>(), expected, "{request:?}");
    }

    fn request(to: u32, from: Option<u32>, count: Option<usize>) -> SlotMoveRequest {
        let from = from.map(GroupId);
        SlotMoveRequest { to: GroupId(to), choice: SlotChoice::Share { from, count } }
    }

    #[test]
    fn share_comes_from_largest_groups() {
        let mut topology = one_node(4);
        check(&topology, request(5, None, None), &[(1, 819), (2, 819), (3, 819), (4, 819)]);
        check(&topology, request(5, Some(2), None), &[(2, 2048)]);
        check(&topology, request(5, Some(2), Some(100)), &[(2, 100)]);
        check(&topology, request(1, None, None), &[]);
        check(&topology, request(1, Some(1), None), &[]);
        topology.slots = crate::SlotMap::even(1);
        check(&topology, request(2, None, Some(20_000)), &[(1, 16_384)]);
    }

    #[test]
    fn named_slots_come_from_their_owners() {
        let these = [0, 1, 4, 5].map(Slot).into_iter().collect();
        let request = SlotMoveRequest { to: GroupId(2), choice: SlotChoice::These(these) };
        check(&one_node(4), request, &[(1, 2)]);
    }

    #[test]
    fn moving_slots_are_counted_and_skipped() {
        let mut topology = bootstrapped(2);
        let first = plan_slots(topology.as_ref().expect("founded"), &request(2, Some(1), Some(64)));
        assert_eq!(first.len(), 1);
        for part in first {
            apply_ok(&mut topology, part.into());
        }
        let known = topology.as_ref().expect("founded");
        check(known, request(2, Some(1), None), &[]);
        check(known, request(2, Some(1), Some(9_000)), &[(1, 8_128)]);
    }
}
