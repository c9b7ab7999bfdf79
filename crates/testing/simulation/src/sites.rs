//! Runs with a second site: the operator adds it and switches over, the link between the sites fails, and every recovery point is
//! checked against what had been committed by then.

use std::collections::BTreeMap;
use std::time::Duration;

use mailstore::GroupId;
use rpc::GroupView;
use tokio::time::Instant;
use topology::{Command, SiteChange};

use crate::cluster::ClusterRun;
use crate::nemesis::{Event, Plan, millis};
use crate::network::Cut;
use crate::random::Random;
use crate::run::AbortReason;
use crate::world::World;

/// The name of the site that is added.
pub const SECOND_SITE: &str = "second";
/// Machines in each site.
pub(crate) const SITE_MACHINES: usize = 4;
/// How far the clocks of two processes on one machine may differ.
const CLOCK_ERROR_MAX: Duration = Duration::from_millis(100);
const FILL_TIMEOUT: Duration = Duration::from_secs(60);

impl World {
    /// Cuts all links between machines of different sites.
    pub fn cut_sites(&self, cut: Cut) {
        for (from, to) in self.links_between_sites() {
            self.network.cut_with(from, to, cut);
        }
    }

    /// Ends [`cut_sites`](Self::cut_sites).
    pub fn join_sites(&self) {
        for (from, to) in self.links_between_sites() {
            self.network.heal_link(from, to);
        }
    }

    fn links_between_sites(&self) -> impl Iterator<Item = (&String, &String)> {
        let links = self.names().iter().flat_map(|from| self.names().iter().map(move |to| (from, to)));
        links.filter(|(from, to)| self.machine(from).options.site != self.machine(to).options.site)
    }
}

/// Adds outages of the link and switchovers throughout a plan. Some switchovers are reversed while they are under way.
pub(crate) fn with_sites(random: &mut Random, mut plan: Plan) -> Plan {
    let end = plan.last().map_or(Duration::ZERO, |(at, _)| *at);
    let mut at = millis(random, 0, 6000);
    while at < end {
        let cut = if random.chance(50) { Cut::Refused } else { Cut::Silent };
        plan.push((at, Event::CutSites(cut)));
        at += millis(random, 200, 4000);
        plan.push((at, Event::JoinSites));
        at += millis(random, 3000, 12_000);
    }
    at = millis(random, 0, 5000);
    while at < end {
        plan.push((at, Event::SwitchOver));
        at += if random.chance(40) { millis(random, 200, 3000) } else { millis(random, 5000, 15_000) };
    }
    plan.sort_by_key(|(at, _)| *at);
    plan
}

impl ClusterRun {
    /// Joins three machines of the second site, and adds it while the clients work. Most runs wait until it is filled.
    pub(crate) async fn add_second_site(&mut self) -> Result<(), AbortReason> {
        let (deadline, awaits_fill) = (Instant::now() + FILL_TIMEOUT, self.fixture.random.chance(80));
        let standbys = if self.fixture.random.chance(60) { 3 } else { 1 };
        while Instant::now() < deadline {
            if let Some(topology) = self.fixture.world.topology() {
                let is_filled = topology.groups.values().all(|group| !group.filled_standbys().is_empty());
                match topology.sites.standby {
                    Some(_) if is_filled || !awaits_fill => return Ok(()),
                    Some(_) => {}
                    None => {
                        self.restore_nodes_of(&topology, SECOND_SITE);
                        self.submit(
                            Duration::ZERO,
                            Command::ChangeSites(SiteChange::AddWith(SECOND_SITE.to_owned(), standbys)),
                        );
                    }
                }
            }
            self.advance_to(Instant::now() + Duration::from_millis(400)).await?;
        }
        Err("the second site was not filled".to_owned())
    }

    pub(crate) fn switch_over(&mut self) {
        if let Some(site) = self.fixture.world.topology().and_then(|topology| {
            if topology.sites.is_preparing {
                Some(topology.sites.primary.clone())
            } else {
                topology.sites.standby.clone()
            }
        }) {
            self.submit(Duration::ZERO, Command::ChangeSites(SiteChange::SwitchOver(site)));
        }
    }
}

/// When each group's commit index was seen to rise.
#[derive(Default)]
pub(crate) struct Commits(BTreeMap<GroupId, Vec<(Instant, u64)>>);

impl Commits {
    /// Records the views of a group's replicas, and describes one that claims more than it has.
    pub(crate) fn check(&mut self, id: GroupId, views: &[GroupView]) -> Option<String> {
        let (seen, now) = (self.0.entry(id).or_default(), Instant::now());
        let committed = views.iter().filter_map(|view| view.committed_index).max()?;
        if seen.last().is_none_or(|(_, index)| *index < committed) {
            seen.push((now, committed));
        }
        views.iter().find_map(|view| {
            let age = view.fitness?.own_point?.age() + CLOCK_ERROR_MAX;
            let (_, needed) = seen.iter().rfind(|(at, _)| now - *at > age)?;
            let (replica, has) = (view.replica, view.last_index.max(view.applied_index));
            (has < Some(*needed)).then(|| {
                format!("replica {replica} of {id:?} lacks entry {needed} from before its recovery point")
            })
        })
    }
}
