//! What the loss of the primary site would lose, and whether the sites may change.

use mailstore::GroupId;
use rpc::RecoveryPoint;
use topology::{Command, NodeState, SiteChange, apply};

use crate::plans::UNBALANCED;
use crate::refusal::{Refusal, format_groups};
use crate::state::ClusterState;

/// How much of a group the second site has.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Standby {
    /// The group has no standby.
    Absent,
    /// The group's standby has never been complete.
    Filling,
    /// The group's standby does not respond, and no voter that does has heard from it.
    Unknown,
    /// The group's standby is complete up to this point.
    Filled(RecoveryPoint),
}

impl Standby {
    /// Returns the recovery point, if there is one.
    #[must_use]
    pub fn recovery_point(self) -> Option<RecoveryPoint> {
        match self {
            Self::Filled(point) => Some(point),
            Self::Absent | Self::Filling | Self::Unknown => None,
        }
    }

    /// Returns whether the standby is filled and keeps up.
    #[must_use]
    pub fn is_current(self) -> bool {
        self.recovery_point().is_some_and(RecoveryPoint::is_current)
    }

    /// Returns the name used in output.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Absent => "absent",
            Self::Filling => "filling",
            Self::Unknown => "unknown",
            Self::Filled(point) if point.is_current() => "current",
            Self::Filled(_) => "behind",
        }
    }
}

impl ClusterState {
    /// Returns the state of a majority of a group's standbys. If one does not respond, its last report to the voters counts.
    #[must_use]
    pub fn standby(&self, id: GroupId) -> Standby {
        let Some(group) = self.topology.groups.get(&id) else {
            return Standby::Absent;
        };
        let mut standbys = group.standbys.clone();
        standbys.retain(|_, node| !self.has_diverged(id, *node));
        let is_silent = standbys.iter().any(|(replica, node)| self.replica(*node, *replica).is_none());
        let point = |replica, node| self.replica(node, replica)?.recovery_point;
        let reported = if is_silent {
            group.replicas.iter().filter_map(|(replica, node)| point(*replica, *node)).max()
        } else {
            None
        };
        match reported.max(self.topology.quorum_point(group, point)) {
            Some(point) => Standby::Filled(point),
            None if standbys.is_empty() => Standby::Absent,
            None if standbys.values().all(|node| self.is_reachable(*node)) => Standby::Filling,
            None => Standby::Unknown,
        }
    }

    /// Returns the groups that have fewer filled standbys which keep up than they should.
    #[must_use]
    pub fn groups_short_of_standbys(&self) -> Vec<GroupId> {
        let current = self.observed().current_standbys;
        let groups = self.topology.groups.values().zip(self.topology.standbys_wanted());
        let short = groups.filter(|(group, (_, wanted))| {
            group.filled_standbys().keys().filter(|standby| current.contains(standby)).count() < *wanted
        });
        short.map(|(_, (id, _))| id).collect()
    }

    /// Returns the groups whose standby is in such a state.
    #[must_use]
    pub fn groups_with_standby(&self, is_wanted: impl Fn(Standby) -> bool) -> Vec<GroupId> {
        let groups = self.topology.groups.keys().copied();
        groups.filter(|id| is_wanted(self.standby(*id))).collect()
    }

    /// Returns the oldest recovery point of the groups that have one.
    #[must_use]
    pub fn recovery_point(&self) -> Option<RecoveryPoint> {
        let points = self.topology.groups.keys().filter_map(|id| self.standby(*id).recovery_point());
        points.min_by_key(|point| point.time)
    }

    /// Returns how many bodies a group's standby is known to lack, among those of the entries that it has.
    #[must_use]
    pub fn bodies_in_transit(&self, id: GroupId) -> Option<u64> {
        let standbys = self.topology.groups.get(&id)?.standbys.iter();
        standbys.filter_map(|(replica, node)| self.replica(*node, *replica)?.missing_blobs).min()
    }

    /// Describes what the loss of the primary site would lose, as the object of a sentence. `None` without a second site.
    #[must_use]
    pub fn describe_loss(&self) -> Option<String> {
        self.topology.sites.standby.as_ref()?;
        // Such a group still has voters in the standby site.
        let mut switching = self.topology.switching_groups();
        switching.retain(|_| !self.topology.sites.is_preparing);
        let settled = |is_wanted: fn(Standby) -> bool| {
            let mut groups = self.groups_with_standby(is_wanted);
            groups.retain(|id| !switching.contains(id));
            groups
        };
        let unfilled = settled(|standby| matches!(standby, Standby::Absent | Standby::Filling));
        if unfilled.contains(&GroupId(0)) {
            return Some("everything, because the standby of group 0 is not filled".to_owned());
        }
        let unknown = settled(|standby| standby == Standby::Unknown);
        let others = if unfilled.is_empty() && unknown.is_empty() && switching.is_empty() {
            ""
        } else {
            " in the other groups"
        };
        let recent = |point: RecoveryPoint| match point.age().as_millis().div_ceil(1000) {
            0..=1 => format!("the changes of at most the last second{others}"),
            seconds => format!("the changes of at most the last {seconds} seconds{others}"),
        };
        let parts = [
            format_groups(&unfilled).map(|groups| format!("all mail of {groups}")),
            format_groups(&unknown).map(|groups| format!("an unknown part of {groups}")),
            format_groups(&switching).map(|groups| {
                format!("possibly the last changes of {groups}, whose switchover is under way")
            }),
            if switching.len() < self.topology.groups.len() {
                self.recovery_point().map(recent)
            } else {
                None
            },
        ];
        Some(parts.into_iter().flatten().collect::<Vec<_>>().join(", and "))
    }

    /// Returns why the filling of the standbys, or a switchover, cannot end until something changes.
    #[must_use]
    pub fn obstacle_to_sites(&self) -> Option<String> {
        if let Some((site, _)) = self.silent_site() {
            return Some(format!("site {site} does not respond"));
        }
        let hosts = self.topology.groups.values().flat_map(topology::Group::members);
        let mut silent =
            hosts.map(|(_, node)| node).filter(|node| self.is_usable(*node) && !self.is_reachable(*node));
        match silent.next() {
            Some(node) => Some(format!("{} does not respond", self.name(node))),
            None => self.check_placement().err().map(|refusal| refusal.cause()),
        }
    }

    /// Fails unless the planner can give every group its voters in the primary site, and its standbys.
    fn check_placement(&self) -> Result<(), Unplaced> {
        let sites = &self.topology.sites;
        let unplaced = |observed| {
            let end = self.simulate(&observed, UNBALANCED).end;
            let wanted = end.standbys_wanted();
            let lacking = end.groups.iter().filter(|(id, group)| {
                wanted.get(id) > Some(&group.standbys.len()) && group.founder.is_none()
            });
            let lacking = format_groups(&lacking.map(|(id, _)| *id).collect::<Vec<_>>());
            let switching =
                format_groups(&end.switching_groups()).map(|groups| (sites.destination().to_owned(), groups));
            switching.or(sites.standby.clone().zip(lacking))
        };
        let Some((site, groups)) = unplaced(self.observed()) else {
            return Ok(());
        };
        let lacks_space = unplaced(self.observed().ignoring_space()).is_none();
        Err(Unplaced { site, groups, lacks_space })
    }

    /// Fails if a change of the sites could not be completed. One that the topology rejects anyway passes.
    pub(crate) fn check_sites(&self, change: &SiteChange) -> Result<(), Refusal> {
        let site = change.site();
        if self.topology.sites.is_standby(site)
            && self.silent_site().is_some_and(|(_, other)| other == site)
            && self.leader(GroupId(0)).is_none()
        {
            let primary = self.topology.sites.primary.clone();
            let site = site.to_owned();
            return Err(Refusal::PrimarySilent { primary, site });
        }
        let sites = &self.topology.sites;
        let mut changed = Some(self.topology.clone());
        let switching = format_groups(&self.topology.switching_groups());
        match (change, apply(&mut changed, Command::ChangeSites(change.clone())), switching) {
            (SiteChange::Finish(_), ..) => return Ok(()),
            (_, Err(topology::Rejection::NoSuchSite), _) => return Err(self.no_such_site(site)),
            (SiteChange::Remove(_), Err(_), Some(groups)) => return Err(Refusal::Switching { groups }),
            (SiteChange::Remove(_), Ok(_), _) => return self.check_standbys_dispensable(),
            // Turning back must remain possible, whatever has failed.
            (_, Err(_), _) | (_, _, Some(_)) => return Ok(()),
            (SiteChange::Add(_) | SiteChange::AddWith(..) | SiteChange::SwitchOver(_), Ok(_), None) => {}
        }
        let Some(changed) = changed.filter(|changed| changed.sites != *sites) else {
            return Ok(());
        };
        self.check_nodes_of(site)?;
        if matches!(change, SiteChange::SwitchOver(_)) {
            self.check_standbys(self.topology.groups.keys().copied())?;
        }
        let then = Self { topology: changed, reports: self.reports.clone() };
        then.check_placement().map_err(|unplaced| Refusal::Unplaced { cause: unplaced.cause() })
    }

    /// Fails unless these groups have current standbys, or there is one site.
    pub(crate) fn check_standbys(&self, groups: impl Iterator<Item = GroupId>) -> Result<(), Refusal> {
        let mut behind: Vec<GroupId> = groups.filter(|id| !self.standby(*id).is_current()).collect();
        behind.sort_unstable();
        match self.topology.sites.standby.clone().zip(format_groups(&behind)) {
            Some((site, groups)) => Err(Refusal::NotFilled { site, groups }),
            None => Ok(()),
        }
    }

    /// Fails if a standby may have a body that all voters of its group lack.
    fn check_standbys_dispensable(&self) -> Result<(), Refusal> {
        let is_needed = |id: &GroupId, group: &topology::Group| {
            let voters = group
                .replicas
                .iter()
                .filter_map(|(replica, node)| self.replica(*node, *replica)?.missing_blobs);
            let lacking = voters.min().unwrap_or(0);
            !group.standbys.is_empty() && self.bodies_in_transit(*id).unwrap_or(0) < lacking
        };
        let needed = self.topology.groups.iter().filter(|(id, group)| is_needed(id, group));
        format_groups(&needed.map(|(id, _)| *id).collect::<Vec<_>>())
            .map_or(Ok(()), |groups| Err(Refusal::StandbyNeeded { groups }))
    }

    /// Returns the number of the standby site's active nodes, and of those that a switchover needs, if it has too few.
    #[must_use]
    pub fn standby_nodes_lacking(&self) -> Option<(usize, usize)> {
        let site = self.topology.sites.standby.as_ref()?;
        let stays = |node: &&topology::Node| {
            node.site == *site && !matches!(node.state, NodeState::Leaving | NodeState::Lost)
        };
        let count = self.topology.nodes.values().filter(stays).count();
        let wanted = self.topology.groups.values().map(|group| group.voters().len()).max()?;
        (count < wanted).then_some((count, wanted))
    }

    /// Fails unless a site could take all voters of a group.
    fn check_nodes_of(&self, site: &str) -> Result<(), Refusal> {
        let is_active =
            |node| self.topology.nodes.get(&node).is_some_and(|node| node.state == NodeState::Active);
        let nodes =
            || self.topology.nodes_in(site).filter(|node| is_active(*node) && self.is_reachable(*node));
        let voters = self.topology.groups.values().map(|group| group.voters().len());
        let count = nodes().count();
        let wanted = voters.max().unwrap_or(1);
        if count < wanted {
            let site = site.to_owned();
            return Err(Refusal::TooFewNodes { site, count, wanted });
        }
        let mismatch = nodes().find_map(|node| self.settings_mismatch(node));
        mismatch.map_or(Ok(()), |mismatch| Err(Refusal::Misconfigured { mismatch }))
    }

    pub(crate) fn no_such_site(&self, site: &str) -> Refusal {
        let described = self
            .topology
            .site_names()
            .into_iter()
            .map(|site| format!("{site} ({})", self.topology.sites.role(site)));
        Refusal::NoSuchSite {
            site: site.to_owned(),
            known: described.into_iter().collect::<Vec<_>>().join(", "),
        }
    }
}

/// Groups for which a site has no place.
struct Unplaced {
    site: String,
    groups: String,
    lacks_space: bool,
}

impl Unplaced {
    fn cause(&self) -> String {
        let Self { site, groups, .. } = self;
        if self.lacks_space {
            format!("the nodes of site {site} lack the disk space for {groups}")
        } else {
            format!("site {site} has too few active nodes for {groups}, or their voters have no quorum")
        }
    }
}
