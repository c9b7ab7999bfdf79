//! Groups with three standbys.

use replicas::Replication;

use super::*;

async fn with_three_standbys() -> ClusterFixture {
    let mut fixture = ClusterFixture::with_spares().await;
    fixture.add_second_site_with(3).await;
    fixture
}

fn cut_off(fixture: &ClusterFixture, standby: u64) {
    for primary in (1..=3).map(name) {
        fixture.world.network.cut(&primary, &name(standby));
        fixture.world.network.cut(&name(standby), &primary);
    }
}

#[tokio::test(start_paused = true)]
async fn each_body_crosses_the_link_once() {
    let mut fixture = with_three_standbys().await;
    for _ in 0..10 {
        fixture.write_bodies(2).await;
        sleep(SECOND / 3).await;
    }
    fixture.world.cut_sites(Cut::Refused);
    fixture.write_bodies(10).await;
    sleep(100 * SECOND).await;
    fixture.world.join_sites();
    fixture.at_rest().await;
    assert_eq!(fixture.submit(&change(SiteChange::SwitchOver, SECOND_SITE), false).await, Ok(()));
    fixture.at_rest().await;
    let links = (4..=6).flat_map(|by| (1..=3).map(move |from| (name(by), name(from))));
    assert_eq!(
        links.map(|(by, from)| fixture.world.network.fetched_bodies(&by, &from)).sum::<usize>(),
        fixture.written.len()
    );
}

#[tokio::test(start_paused = true)]
async fn a_barrier_and_the_recovery_point_need_a_majority() {
    for first in 4..=6 {
        let mut fixture = with_three_standbys().await;
        let group = fixture.group_of(fixture.account().await);
        for (standby, has_majority) in [(first, true), (4 + first % 3, false)] {
            cut_off(&fixture, standby);
            sleep(8 * SECOND).await;
            fixture.write_bodies(1).await;
            assert_eq!(fixture.replicas(1).is_on_standby(group).await, has_majority);
            assert_eq!(fixture.lag(1, group) < 4 * SECOND, has_majority);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_longest_log_gets_the_bodies_of_the_other_survivor() {
    for (longest, other, dead) in [(4, 5, 6), (5, 6, 4)] {
        let mut fixture = with_three_standbys().await;
        fixture.world.network.withhold_content(&name(longest));
        fixture.write_bodies(2).await;
        sleep(5 * SECOND).await;
        cut_off(&fixture, other);
        fixture.write("in the log", 1).await;
        sleep(SECOND).await;
        fixture.world.cut_power(&name(dead)).await;
        fixture.lose_primary_site().await;
        assert_eq!(fixture.order_takeover().await, Ok(()));
        fixture.execute_takeover(|| u64::MAX).await;
        fixture.assert_all_survived().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_minority_takes_over_only_with_consent() {
    let mut fixture = with_three_standbys().await;
    fixture.world.cut_power("node-4").await;
    fixture.world.cut_power("node-6").await;
    fixture.lose_primary_site().await;
    let refusal = fixture.order_takeover().await.expect_err("refused");
    assert!(
        refusal.contains("no majority of the standbys of groups 0-2") && refusal.contains("--accept-risk"),
        "{refusal}"
    );
    let request =
        TakeoverRequest { site: SECOND_SITE.to_owned(), accepts_risk: true, ..TakeoverRequest::default() };
    assert_eq!(Reporter::new(fixture.replicas(5)).take_over(request).await, Ok(()));
    fixture.execute_takeover(|| u64::MAX).await;
    fixture.assert_all_survived().await;
}

#[tokio::test(start_paused = true)]
async fn the_primary_site_needs_no_link_while_a_switchover_fills_its_standbys() {
    let mut fixture = ClusterFixture::with_two_sites().await;
    (4..=6).for_each(|node| fixture.world.network.withhold_content(&name(node)));
    assert_eq!(fixture.submit(&change(SiteChange::SwitchOver, SECOND_SITE), false).await, Ok(()));
    sleep(60 * SECOND).await;
    fixture.world.cut_sites(Cut::Silent);
    fixture.world.cut_power("node-2").await;
    sleep(10 * SECOND).await;
    fixture.write_bodies(3).await;
    assert_eq!(fixture.submit(&change(SiteChange::SwitchOver, topology::DEFAULT_SITE), false).await, Ok(()));
    sleep(SECOND).await;
    assert!(fixture.topology().switching_groups().is_empty());
}
