//! Team addresses, forwards and vacation replies.

use proto_convert::{messages, oneofs};

use super::{Boxed, Required, Wire, proto};
use crate::address::Address;
use crate::error::DecodeError;
use crate::forwarding::{
    Forward, Forwarding, ForwardingCommand, TargetChange, Vacation, VacationState, VacationSwap,
};
use crate::target::{Binding, BoundTargets, Target};
use proto::forwarding_command::Kind;

messages! {
    Forwarding => Forwarding { forward as Required, vacation };
    Vacation => Vacation { subject, text, start, end };
    VacationState => VacationState { enabled, saved };
    VacationSwap => VacationSwap { expected as Required, new as Required };
    Target => Target { address, binding };
    (Target, Target) [(from, to)] => Rebinding { from as Required, to as Required };
}

oneofs! {
    Binding => target::Binding, "binding of a target" {
        Unbound => Unbound,
        Elsewhere => Elsewhere,
        Pending => Pending,
        Orphaned => Orphaned,
        Lapsed => Lapsed,
        Account => Account(TargetAccount { id, detail }),
    };
    ForwardingCommand => forwarding_command::Kind in ForwardingCommand.kind, "forwarding command" {
        SetForward(forward) => SetForward(forward),
        SetVacation(Some(vacation)) => SetVacation(vacation),
        SetVacation(None) => EndVacation,
        SwapVacation(swap) => SwapVacation(swap as Boxed),
        ChangeTargets(change) => ChangeTargets(change),
        ChangeForward => ChangeForward(ForwardChange { change => targets as Required, keeps_copy }),
        Rebind(pairs) => Rebind(Rebindings { pairs }),
        MarkAsTarget => MarkAsTarget,
    }
    to_wire {
        Self::MakeTeam { creates, targets, is_from_source } => {
            let (targets, bound) = split(targets);
            Kind::MakeTeam(proto::Team { creates: creates.to_wire(), targets, bound, from_source: *is_from_source })
        }
    }
    from_wire {
        Kind::MakeTeam(team) => Self::MakeTeam {
            creates: Wire::from_wire(team.creates)?,
            targets: join(team.targets, team.bound)?,
            is_from_source: team.from_source,
        },
    };
}

impl Wire<proto::Forward> for Forward<Target> {
    fn to_wire(&self) -> proto::Forward {
        let (targets, bound) = split(&self.targets);
        proto::Forward { targets, bound, keeps_copy: self.keeps_copy }
    }

    fn from_wire(wire: proto::Forward) -> Result<Self, DecodeError> {
        Ok(Self { targets: join(wire.targets, wire.bound)?, keeps_copy: wire.keeps_copy })
    }
}

impl Wire<proto::TargetChange> for TargetChange<Target> {
    fn to_wire(&self) -> proto::TargetChange {
        let (added, added_bound) = split(&self.added);
        let (removed, removed_bound) = split(&self.removed);
        proto::TargetChange { replaces: self.replaces, added, removed, added_bound, removed_bound }
    }

    fn from_wire(wire: proto::TargetChange) -> Result<Self, DecodeError> {
        Ok(Self {
            replaces: wire.replaces,
            added: join(wire.added, wire.added_bound)?,
            removed: join(wire.removed, wire.removed_bound)?,
        })
    }
}

/// Returns the unbound targets as plain addresses, which every version reads, and the bound targets.
fn split(targets: &BoundTargets) -> (Vec<String>, Vec<proto::Target>) {
    let unbound = targets.iter().filter(|target| target.binding == Binding::Unbound);
    let bound = targets.iter().filter(|target| target.binding != Binding::Unbound);
    (unbound.map(|target| target.address.to_wire()).collect(), bound.map(Wire::to_wire).collect())
}

fn join(unbound: Vec<String>, bound: Vec<proto::Target>) -> Result<BoundTargets, DecodeError> {
    let unbound = unbound.into_iter().map(|text| Address::from_wire(text).map(Target::from));
    unbound.chain(bound.into_iter().map(Target::from_wire)).collect()
}
