//! A new replica fetches bodies in batches, within the rate limit.

use super::*;

/// Returns a group whose new learner has the rows of messages with these sizes, but not their bodies.
async fn with_empty_learner(sizes: &[usize]) -> Fixture {
    let (mut fixture, mut session) = Fixture::new().await;
    for (number, size) in (1..).zip(sizes) {
        let line = format!("{}\r\n", "x".repeat(98));
        let data = mail(&format!("m{number}"), &line.repeat(size / line.len()));
        session.append(&inbox(), &data, no_flags()).await.expect("appended");
        fixture.written.insert(number, data);
    }
    fixture.step(0).await;
    fixture.step(1).await;
    let applied = async |node: Replicas| node.group_status(fixture.group).await.ok()?.applied_index;
    until("the learner has the rows", async || {
        (applied(fixture.replicas(4)).await >= applied(fixture.leader().await).await).then_some(())
    })
    .await;
    fixture
}

#[tokio::test(start_paused = true)]
async fn small_bodies_share_an_fsync_and_survive_a_power_cut() {
    let mut sizes = vec![70_000; 100];
    sizes.extend([300_000, 800_000]);
    let mut fixture = with_empty_learner(&sizes).await;
    let disk = fixture.world.machine("node-4").disk.clone();
    let before = disk.sync_count();
    fixture.complete(4).await;
    let syncs = disk.sync_count() - before;
    assert!((3..30).contains(&syncs), "{syncs}");
    fixture.world.cut_power("node-4").await;
    fixture.world.boot("node-4").await.expect("the node restarts");
    fixture.assert_content(4);
}

#[tokio::test(start_paused = true)]
async fn interrupted_fetches_stay_within_the_rate_limit() {
    // At the simulation's 16 MiB/s, these take a second. The first requests do not wait.
    let fixture = with_empty_learner(&[250_000; 68]).await;
    let (learner, began) = (fixture.replicas(4), tokio::time::Instant::now());
    let fetch = || tokio::time::timeout(PAUSE, learner.replica_progress(fixture.group, 0));
    while fetch().await.is_err() {}
    let seconds = began.elapsed().as_secs_f64();
    assert!((0.6..1.5).contains(&seconds), "{seconds}");
    fixture.assert_content(4);
}
