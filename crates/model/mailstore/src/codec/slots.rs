//! Slot move commands and slot sets.

use proto_convert::{messages, oneofs};

use super::{Required, Wire, proto};
use crate::error::DecodeError;
use crate::ids::Slot;
use crate::slots::{Amendment, CopiedRow, InstallProgress, InstallRows, SlotCommand, SlotSet, SlotStep};

messages! {
    SlotCommand => SlotCommand { move_id => moving, slots as Required, step };
    InstallRows => InstallRows { move_id => moving, copy, source_index, piece, last, rows, amends, is_ordered };
    InstallProgress => ArrivalRow { move_id => moving, copy, source_index, next_piece, complete, index };
    CopiedRow => CopiedRow { key, value, append };
    Amendment => Amendment { base, removed };
}

oneofs! {
    SlotStep => slot_command::Step, "slot move step" {
        Accept { from } => AcceptFrom(from),
        Freeze { to } => FreezeFor(to),
        Thaw => Thaw,
        Release => Release(SlotReleased { epoch, to as Required }),
        Own => Own,
        Refuse => Refuse,
    };
}

impl Wire<proto::SlotSet> for SlotSet {
    fn to_wire(&self) -> proto::SlotSet {
        proto::SlotSet { slots: self.iter().map(|slot| slot.to_wire()).collect() }
    }

    fn from_wire(wire: proto::SlotSet) -> Result<Self, DecodeError> {
        let slots = wire.slots.iter().map(|slot| Slot::from_wire(*slot)).collect::<Result<Self, _>>();
        slots.ok().filter(|slots| slots.len() == wire.slots.len()).ok_or(DecodeError::Invalid("slots"))
    }
}
