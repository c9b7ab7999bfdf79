//! The calls for team addresses, forwards and vacation replies.

use mailstore::error::DecodeError;
use mailstore::forwarding::parse_target;
use mailstore::target::{Binding, Target, TargetList};

use super::accounts::NewAddress;
use crate::call::{Items, admin_service};
use crate::generated::admin as proto;
use crate::wire::{Format, Required, Wire, messages};

mailstore::forwarding_calls!(admin_service {
    via calls;

    team_add(address, targets) = admin::TEAM_ADD(TeamAddRequest { address as NewAddress, targets });
    team_change(team, change) = admin::TEAM_CHANGE(TeamChangeRequest { team, change as Required });
    team_remove(team) = admin::TEAM_REMOVE(team);
    team_convert(team) = admin::TEAM_CONVERT(team);
    domain_teams(name, page) as Items = admin::DOMAIN_TEAMS((name, page));
    forward_set(account, forward) = admin::FORWARD_SET(ForwardSetRequest { account, forward as Required });
    forward_change(account, change, keeps_copy)
        = admin::FORWARD_CHANGE(ForwardChangeRequest { account, change as Required, keeps_copy });
    vacation_set(account, vacation) = admin::VACATION_SET(VacationSetRequest { account, vacation as Option<Checked> });
});

messages! {
    TargetChange => TargetChange { replaces, added, removed };
    Vacation => Vacation { subject, text, start, end };
}

impl Wire<proto::Forward> for Forward {
    fn into_wire(self) -> proto::Forward {
        proto::Forward {
            targets: self.targets.into_wire(),
            keeps_copy: self.keeps_copy,
            ..proto::Forward::default()
        }
    }

    fn from_wire(wire: proto::Forward) -> Result<Self, DecodeError> {
        Ok(Self { targets: Targets::from_wire(wire.targets)?, keeps_copy: wire.keeps_copy })
    }
}

/// The accounts of the targets are not sent.
impl Wire<proto::Forward> for Forward<Target> {
    fn into_wire(self) -> proto::Forward {
        let TargetList { targets, pending, inactive } = TargetList::from(&self.targets);
        let keeps_copy = self.keeps_copy;
        proto::Forward { targets, keeps_copy, pending, inactive }
    }

    fn from_wire(wire: proto::Forward) -> Result<Self, DecodeError> {
        let pending = Targets::from_wire(wire.pending)?;
        let listed = Targets::from_wire(wire.targets)?.into_iter().map(|address| {
            let binding = if pending.contains(&address) { Binding::Pending } else { Binding::Unbound };
            Target { address, binding }
        });
        let inactive = Targets::from_wire(wire.inactive)?
            .into_iter()
            .map(|address| Target { address, binding: Binding::Orphaned });
        Ok(Self { targets: listed.chain(inactive).collect(), keeps_copy: wire.keeps_copy })
    }
}

impl Wire<Vec<String>> for Targets {
    fn into_wire(self) -> Vec<String> {
        self.into_iter().map(Wire::into_wire).collect()
    }

    fn from_wire(wire: Vec<String>) -> Result<Self, DecodeError> {
        wire.iter().map(|text| parse_target(text).ok_or(DecodeError::Invalid("target"))).collect()
    }
}

/// A vacation reply that is to be stored.
struct Checked;

impl Format<Vacation, proto::Vacation> for Checked {
    fn encode(vacation: Vacation) -> proto::Vacation {
        vacation.into_wire()
    }

    fn decode(wire: proto::Vacation, field: &'static str) -> Result<Vacation, DecodeError> {
        Vacation::from_wire(wire)?.checked().map_err(|_| DecodeError::Invalid(field))
    }
}
