//! The encoding of invitations and refused names.

use std::collections::BTreeMap;

use proto_convert::{formats, messages, oneofs};

use super::{Required, Wire, proto};
use crate::enrolment::{Enrolment, EnrolmentStep, Invitation};

messages! {
    Enrolment => Enrolment { invitations as ByName, mail_hosts, refused };
    Invitation => Invitation { id, name, address, zone, site, expires, redeemed_by };
}

formats! {
    /// Invitations, each of which contains its key.
    ByName: BTreeMap<String, Invitation> => Vec<proto::Invitation>, |invitations| invitations.values().map(Wire::to_wire).collect(),
        |wire| Ok(Vec::<Invitation>::from_wire(wire)?.into_iter().map(|invitation| (invitation.name.clone(), invitation)).collect());
}

oneofs! {
    EnrolmentStep => enrolment_step::Kind in EnrolmentStep.kind, "enrolment step" {
        Invite => Invite(NewInvitation { invitation as Required, now }),
        Redeem => Redeem(Redemption { id, machine, now }),
        AddMailHost(name) => AddMailHost(name),
        Refuse(name) => Refuse(name),
        Allow(name) => Allow(name),
    };
}
