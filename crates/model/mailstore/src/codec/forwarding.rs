//! Team addresses, forwards and vacation replies.

use super::field::{account_id, address, bytes_of, required};
use super::proto;
use super::proto::forwarding_command::Kind;
use super::proto::target::Binding as WireBinding;
use super::table::messages;
use crate::error::DecodeError;
use crate::forwarding::{
    Forward, Forwarding, ForwardingCommand, TargetChange, Vacation, VacationState, VacationSwap,
};
use crate::target::{Binding, BoundTargets, Target};

messages! {
    Forwarding => Forwarding { forward as Required, vacation as Optional };
    Vacation => Vacation { subject, text, start, end };
    VacationState => VacationState { enabled as Optional, saved };
}

impl From<&Forward<Target>> for proto::Forward {
    fn from(forward: &Forward<Target>) -> Self {
        Self {
            targets: unbound(&forward.targets),
            bound: bound(&forward.targets),
            keeps_copy: forward.keeps_copy,
        }
    }
}

impl TryFrom<proto::Forward> for Forward<Target> {
    type Error = DecodeError;

    fn try_from(forward: proto::Forward) -> Result<Self, DecodeError> {
        Ok(Self { targets: targets(&forward.targets, forward.bound)?, keeps_copy: forward.keeps_copy })
    }
}

impl From<&Target> for proto::Target {
    fn from(target: &Target) -> Self {
        let binding = match &target.binding {
            Binding::Unbound => WireBinding::Unbound(proto::Unit {}),
            Binding::Elsewhere => WireBinding::Elsewhere(proto::Unit {}),
            Binding::Pending => WireBinding::Pending(proto::Unit {}),
            Binding::Orphaned => WireBinding::Orphaned(proto::Unit {}),
            Binding::Lapsed => WireBinding::Lapsed(proto::Unit {}),
            Binding::Account { id, detail } => {
                WireBinding::Account(proto::TargetAccount { id: bytes_of(&id.0), detail: detail.clone() })
            }
        };
        Self { address: target.address.to_string(), binding: Some(binding) }
    }
}

impl TryFrom<proto::Target> for Target {
    type Error = DecodeError;

    fn try_from(target: proto::Target) -> Result<Self, DecodeError> {
        Ok(Self {
            address: address(&target.address)?,
            binding: match target.binding.ok_or(DecodeError::Unknown("binding of a target"))? {
                WireBinding::Unbound(_) => Binding::Unbound,
                WireBinding::Elsewhere(_) => Binding::Elsewhere,
                WireBinding::Pending(_) => Binding::Pending,
                WireBinding::Orphaned(_) => Binding::Orphaned,
                WireBinding::Lapsed(_) => Binding::Lapsed,
                WireBinding::Account(account) => {
                    Binding::Account { id: account_id(&account.id)?, detail: account.detail }
                }
            },
        })
    }
}

/// Returns the targets that are written as plain addresses, which every version reads.
fn unbound(targets: &BoundTargets) -> Vec<String> {
    let unbound = targets.iter().filter(|target| target.binding == Binding::Unbound);
    unbound.map(|target| target.address.to_string()).collect()
}

fn bound(targets: &BoundTargets) -> Vec<proto::Target> {
    let bound = targets.iter().filter(|target| target.binding != Binding::Unbound);
    bound.map(Into::into).collect()
}

fn targets(unbound: &[String], bound: Vec<proto::Target>) -> Result<BoundTargets, DecodeError> {
    let unbound = unbound.iter().map(|text| address(text).map(Target::from));
    unbound.chain(bound.into_iter().map(Target::try_from)).collect()
}

impl From<&TargetChange<Target>> for proto::TargetChange {
    fn from(change: &TargetChange<Target>) -> Self {
        Self {
            replaces: change.replaces,
            added: unbound(&change.added),
            removed: unbound(&change.removed),
            added_bound: bound(&change.added),
            removed_bound: bound(&change.removed),
        }
    }
}

impl TryFrom<proto::TargetChange> for TargetChange<Target> {
    type Error = DecodeError;

    fn try_from(wire: proto::TargetChange) -> Result<Self, DecodeError> {
        Ok(Self {
            replaces: wire.replaces,
            added: targets(&wire.added, wire.added_bound)?,
            removed: targets(&wire.removed, wire.removed_bound)?,
        })
    }
}

impl From<&ForwardingCommand> for proto::ForwardingCommand {
    fn from(command: &ForwardingCommand) -> Self {
        let kind = match command {
            ForwardingCommand::SetForward(forward) => Kind::SetForward(forward.into()),
            ForwardingCommand::SetVacation(Some(vacation)) => Kind::SetVacation(vacation.into()),
            ForwardingCommand::SetVacation(None) => Kind::EndVacation(proto::Unit {}),
            ForwardingCommand::SwapVacation(swap) => Kind::SwapVacation(proto::VacationSwap {
                expected: Some((&swap.expected).into()),
                new: Some((&swap.new).into()),
            }),
            ForwardingCommand::MakeTeam { creates, targets, is_from_source } => Kind::MakeTeam(proto::Team {
                creates: creates.as_ref().map(ToString::to_string),
                targets: unbound(targets),
                bound: bound(targets),
                from_source: *is_from_source,
            }),
            ForwardingCommand::ChangeTargets(change) => Kind::ChangeTargets(change.into()),
            ForwardingCommand::ChangeForward { change, keeps_copy } => {
                Kind::ChangeForward(proto::ForwardChange {
                    targets: Some(change.into()),
                    keeps_copy: *keeps_copy,
                })
            }
            ForwardingCommand::Rebind(pairs) => {
                let pairs = pairs
                    .iter()
                    .map(|(from, to)| proto::Rebinding { from: Some(from.into()), to: Some(to.into()) });
                Kind::Rebind(proto::Rebindings { pairs: pairs.collect() })
            }
            ForwardingCommand::MarkAsTarget => Kind::MarkAsTarget(proto::Unit {}),
        };
        Self { kind: Some(kind) }
    }
}

impl TryFrom<proto::ForwardingCommand> for ForwardingCommand {
    type Error = DecodeError;

    fn try_from(command: proto::ForwardingCommand) -> Result<Self, DecodeError> {
        Ok(match command.kind.ok_or(DecodeError::Unknown("forwarding command"))? {
            Kind::SetForward(forward) => Self::SetForward(forward.try_into()?),
            Kind::SetVacation(vacation) => Self::SetVacation(Some(vacation.try_into()?)),
            Kind::EndVacation(_) => Self::SetVacation(None),
            Kind::SwapVacation(swap) => Self::SwapVacation(Box::new(VacationSwap {
                expected: required(swap.expected, "expected")?,
                new: required(swap.new, "new")?,
            })),
            Kind::MakeTeam(team) => Self::MakeTeam {
                creates: team.creates.as_deref().map(address).transpose()?,
                targets: targets(&team.targets, team.bound)?,
                is_from_source: team.from_source,
            },
            Kind::ChangeTargets(change) => Self::ChangeTargets(change.try_into()?),
            Kind::ChangeForward(wire) => Self::ChangeForward {
                change: super::required(wire.targets, "targets")?,
                keeps_copy: wire.keeps_copy,
            },
            Kind::Rebind(all) => {
                let pair =
                    |pair: proto::Rebinding| Ok((required(pair.from, "from")?, required(pair.to, "to")?));
                Self::Rebind(all.pairs.into_iter().map(pair).collect::<Result<_, DecodeError>>()?)
            }
            Kind::MarkAsTarget(_) => Self::MarkAsTarget,
        })
    }
}
