//! The bodies of accounts whose rows have arrived in another group.

use std::sync::Arc;
use std::time::Duration;

use mailstore::BlobId;
use mailstore::command::{Command, Subject};
use mailstore::slots::{SlotCommand, SlotStep};
use mailstore::time::Timestamp;
use parking_lot::Mutex;
use replicas::{Content, ReferencedBlobs, Replication, SlotLedger};
use rpc::{SlotControl, SlotMove};
use simulation::{History, NodeLog};
use tokio_util::sync::CancellationToken;

use crate::slots_fixture::{SlotFixture, name, until};

/// Returns a fixture whose target has the rows of three messages but not their bodies, and the index of the last copy.
async fn with_arrived_rows() -> (SlotFixture, SlotMove, u64) {
    let mut stage = SlotFixture::new(9).await;
    stage.write(3).await;
    stage.begin(1, false);
    let (from, to) = stage.groups;
    // The fixture's client has also tried the target.
    for running in stage.running() {
        let removed = running.content.reconcile(to, &ReferencedBlobs::default(), Timestamp(u64::MAX));
        removed.expect("the disk works");
    }
    let slots = stage.ledger.moves().await.expect("a ledger")[0].slots.clone();
    let accept =
        SlotCommand { move_id: slots.moving, slots: slots.slots.clone(), step: SlotStep::Accept { from } };
    stage.propose_at(to, Subject::Header, Command::Slots(accept)).await;
    let leader = stage.leader_of(to).and_then(|node| stage.replicas(node)).expect("a leader");
    let upto = leader.copy_slots(slots.clone(), false).await.expect("the rows are copied").upto;
    assert_eq!(leader.applied(to).map(|applied| applied.index), Some(upto));
    (stage, slots, upto)
}

#[tokio::test(start_paused = true)]
async fn target_is_incomplete_until_it_has_a_body_or_every_source_lacks_it() {
    for is_lost in [false, true] {
        let (stage, slots, upto) = with_arrived_rows().await;
        for running in stage.running().take(if is_lost { 3 } else { 1 }) {
            let removed =
                running.content.reconcile(slots.from, &ReferencedBlobs::default(), Timestamp(u64::MAX));
            assert_eq!(removed.expect("the disk works").removed, 3);
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
        for other in [2, 3] {
            stage.world.network.cut(&name(1), &name(other));
        }
        let first = stage.replicas(1).expect("the node is running");
        let progress = async || first.fetch_slot_content(slots.clone(), upto, true).await.expect("a replica");
        assert_eq!(progress().await.missing, 3);
        stage.world.network.heal();
        until("the target is complete", async || progress().await.is_complete().then_some(())).await;
    }
}

#[tokio::test(start_paused = true)]
async fn bodies_of_arriving_rows_are_not_reported_as_lost() {
    let (stage, SlotMove { from, to, .. }, _) = with_arrived_rows().await;
    let history = Arc::new(Mutex::new(History::new()));
    let _logging = tracing::subscriber::set_default(NodeLog(Arc::clone(&history)));
    let losses = || std::mem::replace(&mut *history.lock(), History::new()).into_parts().1.len();
    let running = stage.running().next().expect("a node");
    let backfill = || {
        let filling = running.replicas.fill_voters(CancellationToken::new());
        tokio::time::timeout(Duration::from_secs(5), filling)
    };
    for data in &stage.client.written {
        assert_eq!(running.node.reconcile_content().await.missing, 0);
        running.content.report_missing(to, BlobId::of(data));
        backfill().await.expect_err("it never ends");
    }
    assert_eq!(losses(), 0);

    for running in stage.running() {
        let removed = running.content.reconcile(from, &ReferencedBlobs::default(), Timestamp(u64::MAX));
        assert_eq!(removed.expect("the disk works").removed, 3);
    }
    running.content.report_missing(from, BlobId::of(&stage.client.written[0]));
    backfill().await.expect_err("it never ends");
    assert!(losses() > 0, "a real loss is reported");
}
