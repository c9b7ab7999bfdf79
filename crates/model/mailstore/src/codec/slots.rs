//! Slot move commands and slot sets.

use super::proto;
use super::table::messages;
use crate::error::DecodeError;
use crate::ids::{GroupId, Slot};
use crate::slots::{Amendment, CopiedRow, InstallRows, MoveId, SlotCommand, SlotSet, SlotStep};

impl From<&SlotSet> for proto::SlotSet {
    fn from(slots: &SlotSet) -> Self {
        Self { slots: slots.iter().map(|slot| u32::from(slot.0)).collect() }
    }
}

impl TryFrom<proto::SlotSet> for SlotSet {
    type Error = DecodeError;

    fn try_from(set: proto::SlotSet) -> Result<Self, DecodeError> {
        let slot = |slot: &u32| u16::try_from(*slot).map(Slot);
        let slots = set.slots.iter().map(slot).collect::<Result<SlotSet, _>>();
        slots.ok().filter(|slots| slots.len() == set.slots.len()).ok_or(DecodeError::Invalid("slots"))
    }
}

impl From<&SlotCommand> for proto::SlotCommand {
    fn from(command: &SlotCommand) -> Self {
        use proto::slot_command::Step;
        let unit = proto::Unit {};
        Self {
            moving: command.move_id.0,
            slots: Some((&command.slots).into()),
            step: Some(match command.step {
                SlotStep::Accept { from } => Step::AcceptFrom(from.0),
                SlotStep::Freeze { to } => Step::FreezeFor(to.0),
                SlotStep::Thaw => Step::Thaw(unit),
                SlotStep::Release { epoch, to } => {
                    let to = Some(to.0);
                    Step::Release(proto::SlotReleased { epoch, to })
                }
                SlotStep::Own => Step::Own(unit),
                SlotStep::Refuse => Step::Refuse(unit),
            }),
        }
    }
}

impl TryFrom<proto::SlotCommand> for SlotCommand {
    type Error = DecodeError;

    fn try_from(command: proto::SlotCommand) -> Result<Self, DecodeError> {
        use proto::slot_command::Step;
        Ok(Self {
            move_id: MoveId(command.moving),
            slots: super::required(command.slots, "slots")?,
            step: match command.step.ok_or(DecodeError::Unknown("slot move step"))? {
                Step::AcceptFrom(from) => SlotStep::Accept { from: GroupId(from) },
                Step::FreezeFor(to) => SlotStep::Freeze { to: GroupId(to) },
                Step::Thaw(_) => SlotStep::Thaw,
                Step::Release(release) => SlotStep::Release {
                    epoch: release.epoch,
                    to: release.to.map(GroupId).ok_or(DecodeError::Missing("to"))?,
                },
                Step::Own(_) => SlotStep::Own,
                Step::Refuse(_) => SlotStep::Refuse,
            },
        })
    }
}

impl From<&Amendment> for proto::Amendment {
    fn from(amendment: &Amendment) -> Self {
        Self { base: amendment.base, removed: amendment.removed.clone() }
    }
}

impl TryFrom<proto::Amendment> for Amendment {
    type Error = DecodeError;

    fn try_from(proto::Amendment { base, removed }: proto::Amendment) -> Result<Self, DecodeError> {
        Ok(Self { base, removed })
    }
}

messages! {
    InstallRows => InstallRows { move_id => moving, copy, source_index, piece, last, rows as Repeated, amends as Optional, is_ordered };
    CopiedRow => CopiedRow { key, value, append };
}
