//! The primary site, which has all voters, and an optional second site, which has standbys of each group.
//!
//! A switchover first *prepares*: it gives each group as many standbys as voters. Then the sites change roles, and each group *swaps* its
//! voters for its standbys. Below [`FeatureLevel::STANDBY_SETS`], the roles change at once, and the planner moves each voter separately.

use std::collections::BTreeSet;

use mailstore::GroupId;
use mailstore::ids::NodeId;
use mailstore::time::Timestamp;

use crate::command::Rejection;
use crate::feature_level::FeatureLevel;
use crate::model::{ChangeReason, Group, NodeState, Topology, VOTERS_MAX};
use crate::reconciliation::Reconciliation;

/// The name of a site whose nodes have no `cluster.site`.
pub const DEFAULT_SITE: &str = "main";

/// The roles of the sites. A node in any other site gets no replicas.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Sites {
    /// The site of the voters.
    pub primary: String,
    /// The site of the standbys.
    pub standby: Option<String>,
    /// The standbys of each mail group, given enough nodes.
    pub standbys: u32,
    /// Whether a switchover to the standby site is filling its standbys.
    pub is_preparing: bool,
    /// The last site that was removed or lost.
    pub former: Option<String>,
    /// After a takeover, only mail that was saved since this time can be missing. `None` once an operator has brought it back.
    pub salvage_since: Option<Timestamp>,
    /// What the last takeover has left to do.
    pub reconciliation: Reconciliation,
}

/// An operator's change of the sites, with the name of the one that it concerns.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum SiteChange {
    /// Makes the site the standby site.
    Add(String),
    /// As [`Add`](Self::Add), and sets [`Sites::standbys`].
    AddWith(String, u32),
    /// Drops all its standbys.
    Remove(String),
    /// Makes the site the primary site, and the other the standby site.
    SwitchOver(String),
    /// Declares that nothing more is needed of it, after a takeover.
    Finish(String),
}

impl SiteChange {
    /// Returns the name of the site.
    #[must_use]
    pub fn site(&self) -> &str {
        let (Self::Add(site)
        | Self::AddWith(site, _)
        | Self::Remove(site)
        | Self::SwitchOver(site)
        | Self::Finish(site)) = self;
        site
    }
}

impl Default for Sites {
    fn default() -> Self {
        Self {
            primary: DEFAULT_SITE.to_owned(),
            standby: None,
            standbys: 1,
            is_preparing: false,
            former: None,
            salvage_since: None,
            reconciliation: Reconciliation::default(),
        }
    }
}

impl Sites {
    pub(crate) fn change_roles(&mut self) {
        self.is_preparing = false;
        if let Some(standby) = &mut self.standby {
            std::mem::swap(standby, &mut self.primary);
        }
    }

    /// Returns the site that has the voters once any switchover has finished.
    #[must_use]
    pub fn destination(&self) -> &str {
        match &self.standby {
            Some(standby) if self.is_preparing => standby,
            _ => &self.primary,
        }
    }

    /// Returns whether a site has a role.
    #[must_use]
    pub fn contains(&self, site: &str) -> bool {
        self.primary == site || self.is_standby(site)
    }

    /// Returns the role of a site, as it is printed.
    #[must_use]
    pub fn role(&self, site: &str) -> &'static str {
        if !self.contains(site) {
            "not added"
        } else if self.is_standby(site) {
            "standby"
        } else {
            "primary"
        }
    }

    /// Returns whether a site is the standby site.
    #[must_use]
    pub fn is_standby(&self, site: &str) -> bool {
        self.standby.as_deref() == Some(site)
    }
}

impl Topology {
    /// Returns the site of a node.
    #[must_use]
    pub fn site_of(&self, node: NodeId) -> Option<&str> {
        self.nodes.get(&node).map(|node| node.site.as_str())
    }

    /// Returns the sites that have a role or a node that is not lost.
    #[must_use]
    pub fn site_names(&self) -> BTreeSet<&str> {
        let present = self.nodes.values().filter(|node| node.state != NodeState::Lost);
        let names = present.map(|node| &node.site).chain([&self.sites.primary]).chain(&self.sites.standby);
        names.map(String::as_str).collect()
    }

    /// Returns the nodes of a site, in any state.
    pub fn nodes_in<'a>(&'a self, site: &'a str) -> impl Iterator<Item = NodeId> {
        let nodes = self.nodes.iter();
        nodes.filter_map(move |(id, node)| (node.site == site).then_some(*id))
    }

    /// Returns the nodes that may be given voters, in any state.
    pub fn primary_nodes(&self) -> impl Iterator<Item = NodeId> {
        self.nodes_in(&self.sites.primary)
    }

    /// Returns whether a node is known, and not in the primary site.
    #[must_use]
    pub fn is_remote(&self, node: NodeId) -> bool {
        self.site_of(node).is_some_and(|site| site != self.sites.primary)
    }

    /// Returns whether a switchover has yet to move a voter of the group.
    #[must_use]
    pub fn is_switching(&self, group: &Group) -> bool {
        group.replicas.values().any(|node| self.is_remote(*node))
    }

    /// Returns the groups that a switchover has yet to finish.
    #[must_use]
    pub fn switching_groups(&self) -> Vec<GroupId> {
        let switching =
            self.groups.iter().filter(|(_, group)| self.sites.is_preparing || self.is_switching(group));
        switching.map(|(id, _)| *id).collect()
    }

    /// Returns the site to record for a node that announces itself. An announcement without a site changes none.
    pub(crate) fn settle_site(
        &mut self,
        node: NodeId,
        announced: Option<String>,
    ) -> Result<String, Rejection> {
        let recorded = self.site_of(node).map(str::to_owned);
        // Earlier versions ignore it, and all replicas must compute the same result.
        let announced = if self.feature_level >= FeatureLevel::SECOND_SITE { announced } else { None };
        // Once there have been two sites, a node without a name may be in either.
        let has_had_two = self.sites.standby.is_some() || self.sites.former.is_some();
        let unnamed = if has_had_two { DEFAULT_SITE } else { &self.sites.primary };
        let site = announced.or(recorded.clone()).unwrap_or_else(|| unnamed.to_owned());
        let is_founder = self.nodes.get(&node).is_some_and(|node| node.disk.is_none());
        let is_bound = is_founder || self.replicas_on(node).next().is_some();
        match (is_bound, &self.sites.standby) {
            _ if recorded.as_ref() == Some(&site) => {}
            (true, None) => self.name_primary(&site)?,
            (false, None) => {}
            (false, Some(_)) if self.sites.contains(&site) => {}
            (_, Some(_)) => return Err(Rejection::OtherSite),
        }
        Ok(site)
    }

    /// Gives the only site its name, once. A second name would hide that its nodes are in two places.
    fn name_primary(&mut self, site: &str) -> Result<(), Rejection> {
        if self.sites.primary != DEFAULT_SITE || self.nodes_in(site).next().is_some() {
            return Err(Rejection::OtherSite);
        }
        for node in self.nodes.values_mut().filter(|node| node.site == DEFAULT_SITE) {
            site.clone_into(&mut node.site);
        }
        site.clone_into(&mut self.sites.primary);
        Ok(())
    }

    pub(crate) fn change_sites(&mut self, change: SiteChange) -> Result<(), Rejection> {
        match change {
            SiteChange::AddWith(_, count) if !(1..=VOTERS_MAX).contains(&count) => {
                return Err(Rejection::Invalid);
            }
            SiteChange::AddWith(site, count) => {
                self.change_sites(SiteChange::Add(site))?;
                self.sites.standbys = count;
            }
            SiteChange::Add(site) if self.sites.is_standby(&site) => {}
            SiteChange::Add(site) if self.sites.standby.is_some() || self.sites.primary == site => {
                return Err(Rejection::SiteExists);
            }
            SiteChange::Add(site) if self.nodes_in(&site).next().is_some() => self.sites.standby = Some(site),
            SiteChange::SwitchOver(site) if self.sites.primary == site => self.sites.is_preparing = false,
            SiteChange::SwitchOver(site) if self.sites.is_standby(&site) => {
                let is_reversal = self.groups.values().any(|group| self.is_switching(group));
                if is_reversal || self.feature_level < FeatureLevel::STANDBY_SETS {
                    self.sites.change_roles();
                } else {
                    self.sites.is_preparing = true;
                }
            }
            SiteChange::Remove(site) if self.sites.is_standby(&site) => {
                if !self.switching_groups().is_empty() {
                    return Err(Rejection::Busy);
                }
                // The site of an unfinished takeover keeps its place.
                if let Some(removed) = self.sites.standby.take()
                    && self.sites.salvage_since.is_none()
                {
                    self.sites.former = Some(removed);
                }
                self.sites.standbys = 1;
                self.groups.values_mut().for_each(Group::drop_standbys);
            }
            SiteChange::Finish(site) if self.sites.former.as_ref() == Some(&site) => {
                self.sites.salvage_since = None;
                let left = &mut self.sites.reconciliation;
                left.earlier_salvage_since = None;
                if left.lost.is_empty() {
                    left.given_up.clear();
                    left.lost_domains.clear();
                }
            }
            SiteChange::Add(_)
            | SiteChange::SwitchOver(_)
            | SiteChange::Remove(_)
            | SiteChange::Finish(_) => {
                return Err(Rejection::NoSuchSite);
            }
        }
        Ok(())
    }

    /// Returns whether a replica that leaves a group without a standby becomes one, so that its mail need not cross the link.
    pub(crate) fn may_demote(&self, node: NodeId, reason: ChangeReason) -> bool {
        let is_there = self.nodes.get(&node).is_some_and(|node| node.state != NodeState::Lost);
        is_there
            && self.sites.standby.is_some()
            && (self.is_remote(node) || reason == ChangeReason::Switchover)
    }
}

#[cfg(test)]
mod tests;
