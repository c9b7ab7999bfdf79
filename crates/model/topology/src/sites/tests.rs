use std::time::Duration;

use super::*;
use crate::testing::{announcement, apply_ok, bootstrapped};
use crate::{
    Announcement, Command, DiskSpace, NodeLiveness, PlanLimits, StandbyChange, apply, plan, plan_standbys,
};

const LIMITS: PlanLimits =
    PlanLimits { gone_after: Duration::from_secs(600), changes_per_node_max: 2, balances: false };
const SECOND: &str = "second";

fn announce(number: u8, site: &str) -> Command {
    Command::Announce(Announcement { site: Some(site.to_owned()), ..announcement(number, "") })
}

fn change(change: fn(String) -> SiteChange, site: &str) -> Command {
    Command::ChangeSites(change(site.to_owned()))
}

fn known(topology: &Option<Topology>) -> &Topology {
    topology.as_ref().expect("founded")
}

/// Executes one round of both planners, with all standbys current. Returns whether anything changed.
fn step(topology: &mut Option<Topology>, observed: &NodeLiveness) -> bool {
    let standbys =
        known(topology).groups.values().flat_map(|group| group.standbys.keys().chain(group.replicas.keys()));
    let observed = NodeLiveness { current_standbys: standbys.copied().collect(), ..observed.clone() };
    let before = known(topology).epoch;
    for change in plan(known(topology), &observed, &LIMITS) {
        let group = change.group;
        apply_ok(topology, change.into());
        apply_ok(topology, Command::FinishChange(group));
    }
    for (group, change) in plan_standbys(known(topology), &observed, &LIMITS) {
        apply_ok(topology, Command::ChangeStandbys(group, change));
        if change == StandbyChange::Promote {
            apply_ok(topology, Command::FinishChange(group));
        }
    }
    known(topology).epoch != before
}

fn converge(topology: &mut Option<Topology>, observed: &NodeLiveness) {
    assert!((0..1000).any(|_| !step(topology, observed)), "planning does not converge");
}

/// Returns twelve groups on nodes 1 to 3. Nodes 4 to 6 are in a site that has not been added. The feature level is 12.
fn six_nodes() -> Option<Topology> {
    let mut topology = bootstrapped(11);
    topology.as_mut().expect("founded").feature_level = FeatureLevel::SECOND_SITE;
    for number in 2..=6 {
        apply_ok(&mut topology, announce(number, if number > 3 { SECOND } else { DEFAULT_SITE }));
    }
    apply_ok(&mut topology, Command::SetBalancing(true));
    converge(&mut topology, &NodeLiveness::default());
    apply_ok(&mut topology, Command::SetBalancing(false));
    topology
}

fn two_sites() -> Option<Topology> {
    let mut topology = six_nodes();
    apply_ok(&mut topology, change(SiteChange::Add, SECOND));
    converge(&mut topology, &NodeLiveness::default());
    topology
}

/// Returns the number of voters and of standbys on each node.
fn loads(topology: &Option<Topology>) -> Vec<(usize, usize)> {
    let groups = || known(topology).groups.values();
    let load = |node: &NodeId| {
        let voters = groups().filter_map(|group| group.on(*node));
        (voters.count(), groups().filter_map(|group| group.standby_on(*node)).count())
    };
    known(topology).nodes.keys().map(load).collect()
}

#[test]
fn a_site_gets_nothing_until_it_is_added_and_then_only_standbys() {
    assert_eq!(loads(&six_nodes())[3..], [(0, 0); 3]);
    let mut topology = two_sites();
    assert_eq!(loads(&topology), [[(12, 0); 3], [(0, 4); 3]].concat());
    apply_ok(&mut topology, change(SiteChange::Remove, SECOND));
    converge(&mut topology, &NodeLiveness::default());
    assert_eq!(loads(&topology), [[(12, 0); 3], [(0, 0); 3]].concat());
}

#[test]
fn a_lost_voter_is_not_repaired_in_the_other_site() {
    let mut topology = two_sites();
    apply_ok(&mut topology, Command::SetNodeState(NodeId(3), NodeState::Lost));
    converge(&mut topology, &NodeLiveness::default());
    assert_eq!(loads(&topology)[3..], [(0, 4); 3]);
    let order = Command::BeginChange {
        group: GroupId(1),
        add_on: Some(NodeId(4)),
        remove: None,
        reason: ChangeReason::Order,
    };
    assert_eq!(apply(&mut topology, order), Err(Rejection::RemoteNode));
}

#[test]
fn a_switchover_can_be_reversed_after_any_step() {
    for steps in 0..12 {
        let mut topology = two_sites();
        apply_ok(&mut topology, change(SiteChange::SwitchOver, SECOND));
        for _ in 0..steps {
            step(&mut topology, &NodeLiveness::default());
        }
        apply_ok(&mut topology, change(SiteChange::SwitchOver, DEFAULT_SITE));
        converge(&mut topology, &NodeLiveness::default());
        let (voters, standbys): (Vec<_>, Vec<_>) = loads(&topology).into_iter().unzip();
        assert_eq!(voters, [12, 12, 12, 0, 0, 0], "after {steps} steps");
        assert_eq!((&standbys[..3], standbys.iter().sum()), (&[0; 3][..], 12), "after {steps} steps");
    }
}

#[test]
fn a_switchover_promotes_the_standby_and_keeps_a_voter_as_the_new_one() {
    let mut topology = two_sites();
    let before = known(&topology).clone();
    apply_ok(&mut topology, change(SiteChange::SwitchOver, SECOND));
    assert_eq!(apply(&mut topology, change(SiteChange::Remove, DEFAULT_SITE)), Err(Rejection::Busy));
    converge(&mut topology, &NodeLiveness::default());
    assert!(
        loads(&topology)[..3].iter().all(|(_, standbys)| (3..=5).contains(standbys)),
        "{:?}",
        loads(&topology)
    );
    for (old, new) in before.groups.values().zip(known(&topology).groups.values()) {
        assert!(old.standbys.keys().all(|standby| new.replicas.contains_key(standby)), "{old:?} {new:?}");
        assert!(new.standbys.keys().all(|standby| old.replicas.contains_key(standby)), "{old:?} {new:?}");
        assert_eq!((new.replicas.len(), new.standbys.len()), (3, 1));
        assert!(!known(&topology).is_switching(new));
    }
}

#[test]
fn a_silent_standby_is_dropped_only_once_its_successor_is_current() {
    let mut topology = two_sites();
    let gone = |nodes: &[u64]| NodeLiveness {
        unreachable: nodes.iter().map(|node| (NodeId(*node), LIMITS.gone_after)).collect(),
        ..NodeLiveness::default()
    };
    assert_eq!(plan_standbys(known(&topology), &gone(&[4, 5, 6]), &LIMITS), []);
    let planned = plan_standbys(known(&topology), &gone(&[4]), &LIMITS);
    assert_eq!(planned.len(), 4);
    for (group, change) in planned {
        assert!(matches!(change, StandbyChange::Add(_)));
        apply_ok(&mut topology, Command::ChangeStandbys(group, change));
    }
    assert_eq!(plan_standbys(known(&topology), &gone(&[4]), &LIMITS), []);
    converge(&mut topology, &gone(&[4]));
    assert_eq!(loads(&topology)[3..], [(0, 0), (0, 6), (0, 6)]);
}

#[test]
fn standbys_go_only_where_they_fit() {
    let mut topology = six_nodes();
    apply_ok(&mut topology, change(SiteChange::Add, SECOND));
    let groups = (0..12).map(|group| (GroupId(group), 800)).collect();
    let disks = [(1, 0, groups), (4, 0, Vec::new()), (5, 1000, Vec::new()), (6, 2800, Vec::new())];
    let disks = disks
        .map(|(node, spare_bytes, groups)| (NodeId(node), DiskSpace { spare_bytes, groups, usage: None }));
    converge(&mut topology, &NodeLiveness { disks: disks.into(), ..NodeLiveness::default() });
    assert_eq!(loads(&topology)[3..], [(0, 0), (0, 1), (0, 3)]);
}

#[test]
fn changes_that_name_the_wrong_site_are_rejected() {
    for (mut topology, command, rejection) in [
        (six_nodes(), change(SiteChange::Add, "secnod"), Rejection::NoSuchSite),
        (six_nodes(), change(SiteChange::Add, DEFAULT_SITE), Rejection::SiteExists),
        (six_nodes(), change(SiteChange::SwitchOver, SECOND), Rejection::NoSuchSite),
        (two_sites(), change(SiteChange::Remove, DEFAULT_SITE), Rejection::NoSuchSite),
        (two_sites(), change(SiteChange::Add, "third"), Rejection::SiteExists),
        (two_sites(), announce(7, "third"), Rejection::OtherSite),
        (two_sites(), announce(2, SECOND), Rejection::OtherSite),
        (six_nodes(), announce(2, SECOND), Rejection::OtherSite),
    ] {
        let before = topology.clone();
        assert_eq!(apply(&mut topology, command.clone()), Err(rejection), "{command:?}");
        assert_eq!(topology, before);
    }
}

#[test]
fn the_only_site_is_named_once_by_any_of_its_nodes() {
    let mut topology = six_nodes();
    apply_ok(&mut topology, announce(2, "paris"));
    apply_ok(&mut topology, Command::Announce(announcement(3, "")));
    assert_eq!(Vec::from_iter(known(&topology).nodes_in("paris")), [1, 2, 3].map(NodeId));
    assert_eq!(known(&topology).sites.primary, "paris");
    assert_eq!(apply(&mut topology, announce(3, "lyon")), Err(Rejection::OtherSite));
}

fn finalize(topology: &mut Option<Topology>) {
    topology.as_mut().expect("founded").feature_level = FeatureLevel::STANDBY_SETS;
}

fn with_standbys(count: u32) -> Option<Topology> {
    let mut topology = two_sites();
    finalize(&mut topology);
    apply_ok(&mut topology, Command::ChangeSites(SiteChange::AddWith(SECOND.to_owned(), count)));
    converge(&mut topology, &NodeLiveness::default());
    topology
}

fn standby_counts(topology: &Option<Topology>) -> Vec<usize> {
    known(topology).groups.values().map(|group| group.filled_standbys().len()).collect()
}

#[test]
fn an_existing_site_gets_more_standbys_of_group_0_and_of_the_others_on_request() {
    assert_eq!(standby_counts(&with_standbys(1)), [&[3][..], &[1; 11]].concat());
    let mut topology = with_standbys(3);
    assert_eq!(standby_counts(&topology), [3; 12]);
    apply_ok(&mut topology, announce(7, SECOND));
    apply_ok(&mut topology, Command::SetBalancing(true));
    converge(&mut topology, &NodeLiveness::default());
    assert_eq!(loads(&topology)[3..], [(0, 9); 4]);
}

#[test]
fn no_voter_moves_until_all_standbys_are_filled_and_every_step_can_be_reversed() {
    for (steps, end) in (0..12).flat_map(|steps| [(steps, DEFAULT_SITE), (steps, SECOND)]) {
        let mut topology = with_standbys(1);
        let before = standby_counts(&topology);
        apply_ok(&mut topology, change(SiteChange::SwitchOver, SECOND));
        for _ in 0..steps {
            step(&mut topology, &NodeLiveness::default());
            let now = known(&topology);
            if now.sites.is_preparing {
                assert!(loads(&topology)[..3] == [(12, 0); 3] && now.sites.primary == DEFAULT_SITE);
            } else if !now.switching_groups().is_empty() {
                assert!(standby_counts(&topology) == [3; 12] && now.switching_groups().contains(&GroupId(0)));
            }
        }
        apply_ok(&mut topology, change(SiteChange::SwitchOver, end));
        converge(&mut topology, &NodeLiveness::default());
        assert!(known(&topology).sites.primary == end && known(&topology).switching_groups().is_empty());
        assert_eq!(standby_counts(&topology), before, "after {steps} steps");
    }
}

#[test]
fn a_switchover_ends_if_the_upgrade_is_finalized_during_it() {
    for steps in 0..12 {
        let mut topology = two_sites();
        apply_ok(&mut topology, change(SiteChange::SwitchOver, SECOND));
        (0..steps).for_each(|_| _ = step(&mut topology, &NodeLiveness::default()));
        finalize(&mut topology);
        converge(&mut topology, &NodeLiveness::default());
        assert_eq!(loads(&topology)[3..], [(12, 0); 3], "after {steps} steps");
    }
}

#[test]
fn a_second_takeover_remembers_the_unfinished_salvage() {
    let mut topology = known(&bootstrapped(3)).clone();
    topology.feature_level = FeatureLevel::STANDBY_SETS;
    topology.sites.salvage_since = Some(Timestamp(7));
    let plan = crate::TakeoverPlan { site: SECOND.to_owned(), ..Default::default() };
    let mut after = topology.taken_over(&plan, mailstore::Takeover(1 << 31));
    assert_eq!(after.sites.reconciliation.earlier_salvage_since, Some(Timestamp(7)));
    assert_eq!(after.change_sites(SiteChange::Finish(DEFAULT_SITE.to_owned())), Ok(()));
    assert_eq!(after.sites.reconciliation.earlier_salvage_since, None);
}
