//! Recorded leaders, pins, the pause and splits.

use mailstore::GroupId;
use mailstore::ids::{NodeId, ReplicaId};

use super::proto::layout_step::Kind;
use super::{DecodeError, numbers, proto, slots};
use crate::layout::{LayoutState, LayoutStep};
use crate::split_setbacks::Setback;
use crate::splits::{NewSplit, Split};

/// Returns `None` for the state of earlier feature levels, whose encoding must not change.
pub(super) fn write(state: &LayoutState) -> Option<proto::LayoutState> {
    let leaders = state
        .leaders
        .iter()
        .map(|(group, replica)| proto::RecordedLeader { group: group.0, replica: replica.0 });
    let setbacks = state.setbacks.iter().map(|(to, setback)| proto::Setback {
        to: to.0,
        suspects: numbers(&setback.suspects),
        tries: setback.tries,
    });
    (*state != LayoutState::default()).then(|| proto::LayoutState {
        leaders: leaders.collect(),
        pinned: state.pinned.iter().map(|group| group.0).collect(),
        is_paused: state.is_paused,
        setbacks: setbacks.collect(),
        stuck_slots: numbers(&state.stuck),
        retired_groups: state.retired.iter().map(|group| group.0).collect(),
        splits: state.splits.iter().map(|(to, split)| write_split(*to, split)).collect(),
    })
}

pub(super) fn read(wire: &proto::LayoutState) -> Result<LayoutState, DecodeError> {
    let leaders = wire.leaders.iter().map(|leader| (GroupId(leader.group), ReplicaId(leader.replica)));
    Ok(LayoutState {
        leaders: leaders.collect(),
        pinned: wire.pinned.iter().copied().map(GroupId).collect(),
        is_paused: wire.is_paused,
        setbacks: wire.setbacks.iter().map(read_setback).collect::<Result<_, _>>()?,
        stuck: slots(&wire.stuck_slots)?,
        retired: wire.retired_groups.iter().copied().map(GroupId).collect(),
        splits: wire.splits.iter().map(read_split).collect::<Result<_, _>>()?,
    })
}

pub(super) fn write_step(step: &LayoutStep) -> proto::LayoutStep {
    let choice = |group: &GroupId, node: &NodeId| proto::LeaderChoice { group: group.0, node: node.0 };
    let kind = match step {
        LayoutStep::PreferLeader(group, node) => Kind::PreferLeader(choice(group, node)),
        LayoutStep::PinLeader(group, node) => Kind::PinLeader(choice(group, node)),
        LayoutStep::Unpin(group) => Kind::Unpin(group.0),
        LayoutStep::SetPaused(is_paused) => Kind::SetPaused(*is_paused),
        LayoutStep::BeginSplit(new) => Kind::BeginSplit(proto::NewSplit {
            split: Some(write_split(new.to, &new.split)),
            nodes: new.nodes.iter().map(|node| node.0).collect(),
        }),
        LayoutStep::EndSplit(group) => Kind::EndSplit(group.0),
        LayoutStep::RetireTarget(group) => Kind::RetireTarget(group.0),
    };
    proto::LayoutStep { kind: Some(kind) }
}

pub(super) fn read_step(wire: proto::LayoutStep) -> Result<LayoutStep, DecodeError> {
    Ok(match wire.kind.ok_or(DecodeError::Field("layout step"))? {
        Kind::PreferLeader(choice) => LayoutStep::PreferLeader(GroupId(choice.group), NodeId(choice.node)),
        Kind::PinLeader(choice) => LayoutStep::PinLeader(GroupId(choice.group), NodeId(choice.node)),
        Kind::Unpin(group) => LayoutStep::Unpin(GroupId(group)),
        Kind::SetPaused(is_paused) => LayoutStep::SetPaused(is_paused),
        Kind::BeginSplit(new) => {
            let (to, split) = read_split(&new.split.ok_or(DecodeError::Field("split"))?)?;
            let nodes = new.nodes.into_iter().map(NodeId).collect();
            LayoutStep::BeginSplit(NewSplit { to, nodes, split })
        }
        Kind::EndSplit(group) => LayoutStep::EndSplit(GroupId(group)),
        Kind::RetireTarget(group) => LayoutStep::RetireTarget(GroupId(group)),
    })
}

fn write_split(to: GroupId, split: &Split) -> proto::Split {
    proto::Split { from: split.from.0, to: to.0, slots: numbers(&split.slots) }
}

fn read_split(wire: &proto::Split) -> Result<(GroupId, Split), DecodeError> {
    let split = Split { from: GroupId(wire.from), slots: slots(&wire.slots)? };
    Ok((GroupId(wire.to), split))
}

fn read_setback(wire: &proto::Setback) -> Result<(GroupId, Setback), DecodeError> {
    let setback = Setback { suspects: slots(&wire.suspects)?, tries: wire.tries };
    Ok((GroupId(wire.to), setback))
}
