//! The encoding of sites, standbys and the reconciliation after a takeover.

use mailstore::AccountId;
use mailstore::slots::SlotSet;
use proto_convert::{formats, messages, oneofs};

use super::proto::{reconciliation_step, site_change};
use super::{DecodeError, Required, Wire, proto};
use crate::reconciliation::{Duplicate, Reconciliation, ReconciliationStep};
use crate::sites::{DEFAULT_SITE, SiteChange, Sites};
use crate::standbys::StandbyChange;

messages! {
    Sites [Self {
        primary, standby, former, salvage_since, standbys, is_preparing,
        reconciliation: Reconciliation {
            lost, incomplete, unchecked, kept, given_up, lost_domains, earlier_salvage_since, keeps_caches, duplicates,
        },
    }] => Sites {
        primary, standby, former, salvage_since, standbys as UnlessOne, is_preparing, lost => lost_groups,
        incomplete => incomplete_groups, unchecked => unchecked_groups, kept, given_up => given_up_groups, lost_domains,
        earlier_salvage_since, keeps_caches, duplicates,
    };
    SlotSet [slots] => KeptSlots { slots };
    (AccountId, Duplicate) [(account, Duplicate { address, holder })] => Duplicate { account, holder as Required, address };
}

oneofs! {
    StandbyChange => standby_change::Kind, "standby change" {
        Add(node) => AddOn(node),
        Drop(replica) => Drop(replica),
        MarkFilled(replica) => MarkFilled(replica),
        Promote => Promote = true,
    };
    ReconciliationStep => reconciliation_step::Kind, "reconciliation step" {
        Restored(as_of) => RestoredAsOf(as_of),
        Checked(lost) => CheckedWithout(lost),
        LostDomains(names) => LostDomains(LostDomains { names }),
        Duplicate(account, Some(Duplicate { address, holder })) => Duplicate(Duplicate { account, holder as Required, address }),
    }
    to_wire {
        Self::Duplicate(account, None) => {
            reconciliation_step::Kind::Duplicate(proto::Duplicate { account: account.to_wire(), ..Default::default() })
        }
    }
    from_wire {
        reconciliation_step::Kind::Duplicate(proto::Duplicate { account, holder: None, .. }) => {
            Self::Duplicate(Wire::from_wire(account)?, None)
        }
    };
}

formats! {
    /// The name of a node's site, which is left out for the default site.
    pub(super) SiteName: String => Option<String>, |site| (site != DEFAULT_SITE).then(|| site.clone()),
        |wire| Ok(wire.unwrap_or_else(|| DEFAULT_SITE.to_owned()));
    /// A count that is left out if it is one.
    UnlessOne: u32 => Option<u32>, |count| (*count != 1).then_some(*count), |wire| Ok(wire.unwrap_or(1));
}

impl Wire<proto::SiteChange> for SiteChange {
    fn to_wire(&self) -> proto::SiteChange {
        use site_change::Kind;
        let (kind, standbys) = match self.clone() {
            Self::Add(site) => (Kind::Add(site), None),
            Self::AddWith(site, count) => (Kind::Add(site), Some(count)),
            Self::Remove(site) => (Kind::Remove(site), None),
            Self::SwitchOver(site) => (Kind::SwitchOver(site), None),
            Self::Finish(site) => (Kind::Finish(site), None),
        };
        proto::SiteChange { kind: Some(kind), standbys }
    }

    fn from_wire(wire: proto::SiteChange) -> Result<Self, DecodeError> {
        use site_change::Kind;
        Ok(match (wire.kind.ok_or(DecodeError::Unknown("site change"))?, wire.standbys) {
            (Kind::Add(site), None) => Self::Add(site),
            (Kind::Add(site), Some(count)) => Self::AddWith(site, count),
            (Kind::Remove(site), _) => Self::Remove(site),
            (Kind::SwitchOver(site), _) => Self::SwitchOver(site),
            (Kind::Finish(site), _) => Self::Finish(site),
        })
    }
}
