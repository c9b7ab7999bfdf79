//! The encoding of sites. A cluster that names none is encoded as by earlier versions.

use std::collections::BTreeSet;

use mailstore::domain::DomainName;
use mailstore::ids::{NodeId, ReplicaId};
use mailstore::time::Timestamp;
use mailstore::{AccountId, GroupId};

use super::{DecodeError, fixed, proto};
use crate::command::Command;
use crate::reconciliation::{Duplicate, Reconciliation, ReconciliationStep};
use crate::sites::{DEFAULT_SITE, SiteChange, Sites};
use crate::standbys::StandbyChange;

pub(super) fn write_name(site: &str) -> Option<String> {
    (site != DEFAULT_SITE).then(|| site.to_owned())
}

pub(super) fn read_name(site: Option<String>) -> String {
    site.unwrap_or_else(|| DEFAULT_SITE.to_owned())
}

pub(super) fn write(sites: &Sites) -> Option<proto::Sites> {
    let numbers = |groups: &BTreeSet<GroupId>| groups.iter().map(|group| group.0).collect();
    (*sites != Sites::default()).then(|| proto::Sites {
        primary: sites.primary.clone(),
        standby: sites.standby.clone(),
        former: sites.former.clone(),
        salvage_since: sites.salvage_since.map(|time| time.0),
        lost_groups: numbers(&sites.reconciliation.lost),
        incomplete_groups: numbers(&sites.reconciliation.incomplete),
        unchecked_groups: numbers(&sites.reconciliation.unchecked),
        kept: sites
            .reconciliation
            .kept
            .as_ref()
            .map(|slots| proto::KeptSlots { slots: super::numbers(slots) }),
        standbys: (sites.standbys != 1).then_some(sites.standbys),
        is_preparing: sites.is_preparing,
        given_up_groups: numbers(&sites.reconciliation.given_up),
        lost_domains: write_domains(&sites.reconciliation.lost_domains),
        earlier_salvage_since: sites.reconciliation.earlier_salvage_since.map(|time| time.0),
        keeps_caches: sites.reconciliation.keeps_caches,
        duplicates: sites
            .reconciliation
            .duplicates
            .iter()
            .map(|(account, duplicate)| write_duplicate(*account, Some(duplicate)))
            .collect(),
    })
}

fn write_domains(names: &BTreeSet<DomainName>) -> Vec<String> {
    names.iter().map(|name| name.as_str().to_owned()).collect()
}

fn read_domains(names: &[String]) -> Result<BTreeSet<DomainName>, DecodeError> {
    names.iter().map(|name| DomainName::parse(name).ok_or(DecodeError::Field("domain"))).collect()
}

fn write_duplicate(account: AccountId, duplicate: Option<&Duplicate>) -> proto::Duplicate {
    proto::Duplicate {
        account: account.0.to_vec().into(),
        holder: duplicate.map(|duplicate| duplicate.holder.0.to_vec().into()),
        address: duplicate.map(|duplicate| duplicate.address.clone()).unwrap_or_default(),
    }
}

fn read_duplicate(wire: proto::Duplicate) -> Result<(AccountId, Option<Duplicate>), DecodeError> {
    let holder = wire.holder.map(|holder| fixed(&holder, "holder")).transpose()?;
    let duplicate = holder.map(|holder| Duplicate { address: wire.address, holder: AccountId(holder) });
    Ok((AccountId(fixed(&wire.account, "account")?), duplicate))
}

impl TryFrom<proto::Sites> for Sites {
    type Error = DecodeError;

    fn try_from(wire: proto::Sites) -> Result<Self, DecodeError> {
        let groups = |numbers: Vec<u32>| numbers.into_iter().map(GroupId).collect();
        let duplicates = wire.duplicates.into_iter().map(|wire| {
            let (account, duplicate) = read_duplicate(wire)?;
            Ok((account, duplicate.ok_or(DecodeError::Field("holder"))?))
        });
        Ok(Self {
            standbys: wire.standbys.unwrap_or(1),
            is_preparing: wire.is_preparing,
            primary: wire.primary,
            standby: wire.standby,
            former: wire.former,
            salvage_since: wire.salvage_since.map(Timestamp),
            reconciliation: Reconciliation {
                lost: groups(wire.lost_groups),
                given_up: groups(wire.given_up_groups),
                lost_domains: read_domains(&wire.lost_domains)?,
                earlier_salvage_since: wire.earlier_salvage_since.map(Timestamp),
                keeps_caches: wire.keeps_caches,
                incomplete: groups(wire.incomplete_groups),
                unchecked: groups(wire.unchecked_groups),
                kept: wire.kept.map(|kept| super::slots(&kept.slots)).transpose()?,
                duplicates: duplicates.collect::<Result<_, DecodeError>>()?,
            },
        })
    }
}

impl From<&SiteChange> for proto::SiteChange {
    fn from(change: &SiteChange) -> Self {
        use proto::site_change::Kind;
        let kind = match change.clone() {
            SiteChange::Add(site) | SiteChange::AddWith(site, _) => Kind::Add(site),
            SiteChange::Remove(site) => Kind::Remove(site),
            SiteChange::SwitchOver(site) => Kind::SwitchOver(site),
            SiteChange::Finish(site) => Kind::Finish(site),
        };
        let standbys = if let SiteChange::AddWith(_, count) = change { Some(*count) } else { None };
        Self { kind: Some(kind), standbys }
    }
}

impl TryFrom<proto::SiteChange> for Command {
    type Error = DecodeError;

    fn try_from(wire: proto::SiteChange) -> Result<Self, DecodeError> {
        use proto::site_change::Kind;
        Ok(Self::ChangeSites(match wire.kind.ok_or(DecodeError::Field("site change"))? {
            Kind::Add(site) => match wire.standbys {
                Some(count) => SiteChange::AddWith(site, count),
                None => SiteChange::Add(site),
            },
            Kind::Remove(site) => SiteChange::Remove(site),
            Kind::SwitchOver(site) => SiteChange::SwitchOver(site),
            Kind::Finish(site) => SiteChange::Finish(site),
        }))
    }
}

pub(super) fn standby_change(group: GroupId, change: StandbyChange) -> proto::StandbyChange {
    use proto::standby_change::Kind;
    let kind = match change {
        StandbyChange::Add(node) => Kind::AddOn(node.0),
        StandbyChange::Drop(replica) => Kind::Drop(replica.0),
        StandbyChange::MarkFilled(replica) => Kind::MarkFilled(replica.0),
        StandbyChange::Promote => Kind::Promote(true),
    };
    proto::StandbyChange { group: group.0, kind: Some(kind) }
}

impl TryFrom<proto::StandbyChange> for Command {
    type Error = DecodeError;

    fn try_from(wire: proto::StandbyChange) -> Result<Self, DecodeError> {
        use proto::standby_change::Kind;
        let change = match wire.kind.ok_or(DecodeError::Field("standby change"))? {
            Kind::AddOn(node) => StandbyChange::Add(NodeId(node)),
            Kind::Drop(replica) => StandbyChange::Drop(ReplicaId(replica)),
            Kind::MarkFilled(replica) => StandbyChange::MarkFilled(ReplicaId(replica)),
            Kind::Promote(_) => StandbyChange::Promote,
        };
        Ok(Self::ChangeStandbys(GroupId(wire.group), change))
    }
}

pub(super) fn reconciliation_step(group: GroupId, step: &ReconciliationStep) -> proto::ReconciliationStep {
    use proto::reconciliation_step::Kind;
    let kind = match step {
        ReconciliationStep::Restored(as_of) => Kind::RestoredAsOf(as_of.0),
        ReconciliationStep::Checked(lost) => Kind::CheckedWithout(*lost),
        ReconciliationStep::LostDomains(names) => {
            Kind::LostDomains(proto::LostDomains { names: write_domains(names) })
        }
        ReconciliationStep::Duplicate(account, duplicate) => {
            Kind::Duplicate(write_duplicate(*account, duplicate.as_ref()))
        }
    };
    proto::ReconciliationStep { group: group.0, kind: Some(kind) }
}

impl TryFrom<proto::ReconciliationStep> for Command {
    type Error = DecodeError;

    fn try_from(wire: proto::ReconciliationStep) -> Result<Self, DecodeError> {
        use proto::reconciliation_step::Kind;
        let step = match wire.kind.ok_or(DecodeError::Field("reconciliation step"))? {
            Kind::RestoredAsOf(time) => ReconciliationStep::Restored(Timestamp(time)),
            Kind::CheckedWithout(lost) => ReconciliationStep::Checked(lost),
            Kind::LostDomains(lost) => ReconciliationStep::LostDomains(read_domains(&lost.names)?),
            Kind::Duplicate(wire) => {
                let (account, duplicate) = read_duplicate(wire)?;
                ReconciliationStep::Duplicate(account, duplicate)
            }
        };
        Ok(Self::Reconcile(GroupId(wire.group), step))
    }
}
