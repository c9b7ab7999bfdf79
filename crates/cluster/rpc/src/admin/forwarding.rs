//! The calls for team addresses, forwards and vacation replies.

use mailstore::error::DecodeError;
use mailstore::forwarding::parse_target;
use mailstore::target::{Binding, Target, TargetList};
use proto_convert::{formats, messages};

use super::accounts::NewAddress;
use crate::call::{Items, admin_service};
use crate::generated::admin as proto;
use crate::wire::{Required, Wire};

mailstore::forwarding_calls!(admin_service {
    via calls;

    team_add(address, targets) = admin::TEAM_ADD(TeamAddRequest { address as NewAddress, targets as Parsed });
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
    TargetChange => TargetChange { replaces, added as Parsed, removed as Parsed };
    Forward => Forward { targets as Parsed, keeps_copy; pending: Vec::new(), inactive: Vec::new() };
    Vacation => Vacation { subject, text, start, end };
}

formats! {
    /// The targets of a team address or a forward.
    Parsed: Targets => Vec<String>, |targets| targets.to_wire(), |wire| parse_targets(&wire);
    /// A vacation reply that is to be stored.
    Checked: Vacation => proto::Vacation, |vacation| vacation.to_wire(),
        |wire, field| Vacation::from_wire(wire)?.checked().map_err(|_| DecodeError::Invalid(field));
}

/// The accounts of the targets are not sent.
impl Wire<proto::Forward> for Forward<Target> {
    fn to_wire(&self) -> proto::Forward {
        let TargetList { targets, pending, inactive } = TargetList::from(&self.targets);
        let keeps_copy = self.keeps_copy;
        proto::Forward { targets, keeps_copy, pending, inactive }
    }

    fn from_wire(wire: proto::Forward) -> Result<Self, DecodeError> {
        let pending = parse_targets(&wire.pending)?;
        let listed = parse_targets(&wire.targets)?.into_iter().map(|address| {
            let binding = if pending.contains(&address) { Binding::Pending } else { Binding::Unbound };
            Target { address, binding }
        });
        let inactive = parse_targets(&wire.inactive)?
            .into_iter()
            .map(|address| Target { address, binding: Binding::Orphaned });
        Ok(Self { targets: listed.chain(inactive).collect(), keeps_copy: wire.keeps_copy })
    }
}

fn parse_targets(texts: &[String]) -> Result<Targets, DecodeError> {
    texts.iter().map(|text| parse_target(text).ok_or(DecodeError::Invalid("target"))).collect()
}
