//! The encoding of sites. A cluster that names none is encoded as by earlier versions.

use std::collections::BTreeSet;

use mailstore::GroupId;
use mailstore::ids::{NodeId, ReplicaId};
use mailstore::time::Timestamp;

use super::{DecodeError, proto};
use crate::command::Command;
use crate::reconciliation::{Reconciliation, ReconciliationStep};
use crate::sites::{DEFAULT_SITE, SiteChange, Sites, StandbyChange};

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
    })
}

impl From<proto::Sites> for Sites {
    fn from(wire: proto::Sites) -> Self {
        let groups = |numbers: Vec<u32>| numbers.into_iter().map(GroupId).collect();
        Self {
            primary: wire.primary,
            standby: wire.standby,
            former: wire.former,
            salvage_since: wire.salvage_since.map(Timestamp),
            reconciliation: Reconciliation {
                lost: groups(wire.lost_groups),
                incomplete: groups(wire.incomplete_groups),
                unchecked: groups(wire.unchecked_groups),
            },
        }
    }
}

impl From<&SiteChange> for proto::SiteChange {
    fn from(change: &SiteChange) -> Self {
        use proto::site_change::Kind;
        let kind = match change.clone() {
            SiteChange::Add(site) => Kind::Add(site),
            SiteChange::Remove(site) => Kind::Remove(site),
            SiteChange::SwitchOver(site) => Kind::SwitchOver(site),
            SiteChange::Finish(site) => Kind::Finish(site),
        };
        Self { kind: Some(kind) }
    }
}

impl TryFrom<proto::SiteChange> for Command {
    type Error = DecodeError;

    fn try_from(wire: proto::SiteChange) -> Result<Self, DecodeError> {
        use proto::site_change::Kind;
        Ok(Self::ChangeSites(
            match wire.kind.ok_or(DecodeError::Field("site change"))? {
                Kind::Add(site) => SiteChange::Add(site),
                Kind::Remove(site) => SiteChange::Remove(site),
                Kind::SwitchOver(site) => SiteChange::SwitchOver(site),
                Kind::Finish(site) => SiteChange::Finish(site),
            },
        ))
    }
}

impl From<(GroupId, StandbyChange)> for proto::StandbyChange {
    fn from((group, change): (GroupId, StandbyChange)) -> Self {
        use proto::standby_change::Kind;
        let kind = match change {
            StandbyChange::Add(node) => Kind::AddOn(node.0),
            StandbyChange::Drop(replica) => Kind::Drop(replica.0),
        };
        Self {
            group: group.0,
            kind: Some(kind),
        }
    }
}

impl TryFrom<proto::StandbyChange> for Command {
    type Error = DecodeError;

    fn try_from(wire: proto::StandbyChange) -> Result<Self, DecodeError> {
        use proto::standby_change::Kind;
        let change = match wire.kind.ok_or(DecodeError::Field("standby change"))? {
            Kind::AddOn(node) => StandbyChange::Add(NodeId(node)),
            Kind::Drop(replica) => StandbyChange::Drop(ReplicaId(replica)),
        };
        Ok(Self::ChangeStandbys(GroupId(wire.group), change))
    }
}

impl From<(GroupId, ReconciliationStep)> for proto::ReconciliationStep {
    fn from((group, step): (GroupId, ReconciliationStep)) -> Self {
        use proto::reconciliation_step::Kind;
        let kind = match step {
            ReconciliationStep::Restored(as_of) => Kind::RestoredAsOf(as_of.0),
            ReconciliationStep::Checked(lost) => Kind::CheckedWithout(lost),
        };
        Self {
            group: group.0,
            kind: Some(kind),
        }
    }
}

impl TryFrom<proto::ReconciliationStep> for Command {
    type Error = DecodeError;

    fn try_from(wire: proto::ReconciliationStep) -> Result<Self, DecodeError> {
        use proto::reconciliation_step::Kind;
        let step = match wire.kind.ok_or(DecodeError::Field("reconciliation step"))? {
            Kind::RestoredAsOf(time) => ReconciliationStep::Restored(Timestamp(time)),
            Kind::CheckedWithout(lost) => ReconciliationStep::Checked(lost),
        };
        Ok(Self::Reconcile(GroupId(wire.group), step))
    }
}
