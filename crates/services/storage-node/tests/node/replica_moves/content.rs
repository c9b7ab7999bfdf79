//! Message bodies while the voters change.

use super::*;

/// Otherwise the entry that references it could be committed while only one voter has it.
#[tokio::test(start_paused = true)]
async fn content_is_replicated_only_while_its_holders_are_voters() {
    let (mut fixture, _) = Fixture::new().await;
    let leader = fixture.leader().await.placement().this.0;
    let others: Vec<u64> = (1..=3).filter(|node| *node != leader).collect();
    let (late, replaced) = (others[0], others[1]);
    fixture.world.cut_power(&name(late)).await;
    let content = fixture.world.running(&name(leader)).expect("the node is running").content.clone();
    let data = Bytes::from(mail("large", &"text ".repeat(20_000)));
    let mut upload = content.begin(fixture.group, data.len() as u64).await.expect("started");
    upload.push(data).await.expect("taken");
    let blob = upload.finish().await.expect("two have it").blob;
    assert!(content.is_replicated(fixture.group, blob));
    fixture.world.boot(&name(late)).await.expect("the node restarts");
    let mut members = fixture.first_members();
    members.insert(4, ReplicaId(NEW));
    fixture.set_placement(1, &members).await;
    fixture.add_learner(4, ReplicaId(NEW)).await;
    members.remove(&replaced);
    fixture.change_voters(&members).await;
    assert_eq!(fixture.leader().await.placement().this.0, leader);
    assert!(!content.is_replicated(fixture.group, blob));
}

/// Writes three messages and loses their content on all nodes.
async fn without_content() -> (Fixture, Session) {
    let (mut fixture, mut session) = Fixture::new().await;
    fixture.write(&mut session, 3).await;
    for node in [1, 2, 3] {
        let running = fixture.world.running(&name(node)).expect("the node is running");
        let lost = running.content.reconcile(fixture.group, &ReferencedBlobs::default(), Timestamp(u64::MAX));
        assert_eq!(lost.expect("the disk works").removed, 3);
    }
    (fixture, session)
}

/// Otherwise no voter could ever be added to the sole survivor of a disaster.
#[tokio::test(start_paused = true)]
async fn content_lost_everywhere_does_not_block_promotion() {
    let (fixture, _) = without_content().await;
    for step in 0..3 {
        fixture.step(step).await;
    }
    let view = fixture.replicas(4).group_status(fixture.group).await;
    assert_eq!(view.expect("a replica").missing_blobs, Some(3), "the missing content is reported");
}

#[tokio::test(start_paused = true)]
async fn a_learner_that_lacks_content_may_not_vote() {
    let (fixture, session) = without_content().await;
    // The learner cannot rule out that this node has the content.
    fixture.world.network.cut("node-4", "node-3");
    fixture.step(0).await;
    fixture.step(1).await;
    let leader = fixture.leader().await;
    let committed = leader.group_status(fixture.group).await.expect("a leader").committed_index;
    let progress = fixture.replicas(4).replica_progress(fixture.group, committed.unwrap_or(0)).await;
    assert_eq!(progress.expect("a replica").missing_blobs, 3);
    let voters: Vec<u64> = leader
        .group_status(fixture.group)
        .await
        .expect("a leader")
        .members
        .iter()
        .filter(|member| member.node != 1)
        .map(|member| member.replica)
        .collect();
    let refused = leader.change_voters(fixture.group, voters.clone(), None).await;
    assert!(matches!(refused, Err(StoreError::Unavailable(_))), "{refused:?}");
    // A client uploads the content again.
    for data in fixture.written.values() {
        session.upload(data).await.expect("stored");
    }
    fixture.step(2).await;
    fixture.assert_content(4);
}

#[tokio::test(start_paused = true)]
async fn replica_reports_progress_while_fetching_content() {
    let (mut fixture, mut session) = Fixture::new().await;
    fixture.write(&mut session, 3).await;
    fixture.step(0).await;
    fixture.step(1).await;
    let learner = fixture.replicas(4);
    until("the rows have arrived", async || {
        let named = learner.referenced_blobs(fixture.group, None, usize::MAX).await.ok()?;
        (named.iter().count() == 3).then_some(())
    })
    .await;
    for node in 1..=3 {
        fixture.world.network.hold(&name(node));
    }
    let filling = learner.fill_learners(CancellationToken::new());
    let asking = async {
        // Let the content fetch start first.
        tokio::time::sleep(PAUSE).await;
        let progress = learner.replica_progress(fixture.group, 0);
        tokio::time::timeout(Duration::from_secs(10), progress).await
    };
    let progress = tokio::select! {
        progress = asking => progress.expect("the progress query does not wait for the fetch"),
        () = filling => unreachable!("it is never cancelled"),
    };
    let progress = progress.expect("a replica");
    assert_eq!((progress.checked_index, progress.missing_blobs), (None, 3));
}

/// A voter is replaced during a long upload.
#[tokio::test(start_paused = true)]
async fn upload_needs_majority_of_current_voters() {
    let (fixture, _) = Fixture::new().await;
    let data = mail("long", "text");
    let second = fixture.first_members()[&2];
    until("the second node leads", async || {
        let leader = fixture.leader().await;
        leader.transfer_leader(fixture.group, second.0).await.ok();
        (leader.placement().this == NodeId(2)).then_some(())
    })
    .await;
    let running = fixture.world.running("node-2").expect("the node is running");
    let begin = async || {
        let size = data.len() as u64;
        let mut upload = running.content.begin(fixture.group, size).await.expect("it leads");
        let pushed = upload.push(data.clone().into()).await;
        pushed.expect("taken");
        upload
    };
    let upload = begin().await;
    for step in 0..3 {
        fixture.step(step).await;
    }
    fixture.world.network.cut("node-2", "node-3");
    // Apart from the leader, only the removed voter would have it.
    let stored = upload.finish().await;
    assert!(matches!(stored, Err(StoreError::Unavailable(_))), "{stored:?}");
    begin().await.finish().await.expect("the new voter has it");
}
