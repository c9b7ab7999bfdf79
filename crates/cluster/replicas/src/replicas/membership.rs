//! Checks whether a restarting node is still a member.

use disk::Disk;
use topology::{Announcement, MembershipStatus, Topology};

use super::{Placement, StartError, topology_group::read_persisted};

/// Fails if the topology shows that this node was removed. A topology older than the node's placement is ignored.
///
/// # Errors
/// [`StartError::TakenOut`] and [`StartError::Replaced`].
pub fn check_membership(
    known: &Topology,
    placement: &Placement,
    announcement: &Announcement,
) -> Result<(), StartError> {
    if known.epoch.0 < placement.epoch.0 {
        return Ok(());
    }
    match known.membership_status(placement.this, &announcement.name, announcement.disk) {
        MembershipStatus::Member => Ok(()),
        MembershipStatus::Removed => Err(StartError::TakenOut),
        MembershipStatus::Replaced => Err(StartError::Replaced { name: announcement.name.clone() }),
    }
}

/// Reads the persisted topology, if any. Blocks.
pub fn persisted_topology(disk: &dyn Disk) -> Result<Option<Topology>, StartError> {
    read_persisted(disk)
}
