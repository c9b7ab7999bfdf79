//! Either site is lost at any step of a switchover. A step is a new topology, or a new membership in the log of any group.

use replicas::{Replicas, Replication};
use topology::DEFAULT_SITE;

use super::*;

/// More steps than a switchover has with one standby, and with three.
const STEPS: [u64; 2] = [67, 43];

/// Returns after this many steps, or once nothing has happened for a while.
async fn await_steps(nodes: &[Replicas], steps: u64) {
    let mut seen = BTreeSet::new();
    let mut wanted = None;
    let mut changed = tokio::time::Instant::now();
    while changed.elapsed() < 8 * SECOND {
        let before = seen.len();
        for node in nodes {
            seen.extend(node.known_topology().map(|known| (None, known.epoch.0)));
            for group in (0..=GROUPS).map(GroupId) {
                let membership = node.group_status(group).await.ok().and_then(|view| view.membership);
                seen.extend(membership.map(|membership| (Some(group), membership.index)));
            }
        }
        if seen.len() as u64 >= *wanted.get_or_insert(seen.len() as u64 + steps) {
            return;
        }
        if seen.len() > before {
            changed = tokio::time::Instant::now();
        }
        // The steps of a swap follow each other within a round trip.
        let is_swapping = nodes
            .iter()
            .filter_map(Replication::known_topology)
            .any(|known| known.groups.values().any(topology::Group::is_swapping));
        sleep(Duration::from_millis(if is_swapping { 2 } else { 20 })).await;
    }
}

impl Disaster {
    async fn work_until(&mut self, end: impl Future<Output = ()>) {
        let work = async {
            loop {
                drop(timeout(3 * SECOND, self.step()).await);
                sleep(Duration::from_millis(self.random.below(400))).await;
            }
        };
        tokio::select! {
            biased;
            () = end => {}
            () = Box::pin(work) => {}
        }
    }

    async fn work_for(&mut self, steps: u64) {
        let nodes = Vec::from_iter(self.cluster.running().cloned());
        self.work_until(await_steps(&nodes, steps)).await;
    }

    /// Begins a switchover, and loses a site after some steps. Before that, a survivor may die, or the link fail for bodies or entirely.
    async fn interrupt_switchover(&mut self, steps: u64, lost: [u64; 3], survivors: &mut Vec<u64>) {
        self.work_until(sleep(2 * SECOND)).await;
        assert_eq!(self.cluster.submit(&change(SiteChange::SwitchOver, SECOND_SITE), false).await, Ok(()));
        let last_steps = self.random.below(8).min(steps);
        self.work_for(steps - last_steps).await;
        if self.random.chance(30) {
            let dead = survivors.remove(usize::try_from(self.random.below(3)).expect("small"));
            self.cluster.world.cut_power(&name(dead)).await;
        }
        if self.random.chance(30) {
            survivors.iter().for_each(|node| self.cluster.world.network.withhold_content(&name(*node)));
        }
        if self.random.chance(15) {
            drop(
                timeout(SECOND, self.cluster.submit(&change(SiteChange::SwitchOver, DEFAULT_SITE), false))
                    .await,
            );
        }
        self.work_for(last_steps).await;
        self.cluster.world.cut_sites(Cut::Silent);
        if self.random.chance(30) {
            self.work_until(sleep(8 * SECOND)).await;
        }
        for node in lost {
            self.cluster.world.cut_power(&name(node)).await;
        }
        self.cluster.world.network.heal();
        sleep(6 * SECOND).await;
    }
}

/// Returns how the run has ended.
async fn check_interruption(seed: u64) -> &'static str {
    let (site, lost, mut survivors) = match seed % 2 {
        0 => (SECOND_SITE, [1, 2, 3], vec![4, 5, 6]),
        _ => (DEFAULT_SITE, [4, 5, 6], vec![1, 2, 3]),
    };
    let (standbys, steps) = if seed % 4 < 2 { (1, STEPS[0]) } else { (3, STEPS[1]) };
    let mut disaster = Disaster::new(seed, standbys, None).await;
    // Both counts are prime, so consecutive seeds reach every step.
    disaster.interrupt_switchover((seed / 4 + 1) * 14 % steps, lost, &mut survivors).await;
    let cluster = &disaster.cluster;
    let known = cluster.topology();
    let has_copy = |group: &topology::Group| {
        group
            .members()
            .any(|(replica, node)| survivors.contains(&node.0) && !group.filling.contains(&replica))
    };
    if !known.groups.values().all(has_copy) {
        return "no copy";
    }
    let request = TakeoverRequest { site: site.to_owned(), accepts_risk: true, ..TakeoverRequest::default() };
    if let Err(refusal) = Reporter::new(cluster.replicas(survivors[0])).take_over(request).await {
        assert!(refusal.to_string().contains("serves without a takeover"), "{refusal}");
        let remove = change(SiteChange::Remove, known.sites.standby.as_ref().expect("the lost site"));
        assert_eq!(cluster.submit(&remove, false).await, Ok(()));
        sleep(60 * SECOND).await;
        disaster.seen.clear();
        count_losses(&mut disaster, Timestamp(u64::MAX)).await;
        return "no takeover needed";
    }
    check_takeover(&mut disaster).await
}

async fn check_takeover(disaster: &mut Disaster) -> &'static str {
    let Disaster { cluster, random, seen, accounts, .. } = disaster;
    cluster.execute_takeover(|| random.below(120)).await;
    until("the reconciliation", async || {
        (cluster.topology().sites.reconciliation.is_done() && cluster.topology().moves.is_empty())
            .then_some(())
    })
    .await;
    if cluster.running().count() == 3 {
        cluster.at_rest().await;
    }
    sleep(60 * SECOND).await;
    let kept = Vec::from_iter((1..=GROUPS).map(GroupId).filter(|group| cluster.topology().was_kept(*group)));
    seen.retain(|(account, _), _| !kept.contains(&cluster.group_of(accounts[*account].1)));
    let point = cluster.reported_point();
    count_losses(disaster, point).await;
    match u32::try_from(kept.len()) {
        Ok(0) => "no group kept",
        Ok(GROUPS) => "all groups kept",
        _ => "some groups kept",
    }
}

#[test]
fn either_site_continues_alone_from_any_step_of_a_switchover() {
    let mut outcomes = BTreeMap::<_, Vec<u64>>::new();
    for seed in seeds("0..12") {
        outcomes.entry(run_seed(seed, move || check_interruption(seed)).ok()).or_default().push(seed);
    }
    let kinds = ["no group kept", "all groups kept"];
    assert!(
        !outcomes.contains_key(&None) && kinds.iter().all(|kind| outcomes.contains_key(&Some(kind))),
        "{outcomes:?}"
    );
    println!("{outcomes:?}");
}
