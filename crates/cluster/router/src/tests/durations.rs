//! Tests of per-node latency metrics.

use std::sync::Arc;

use testkit::RecordedMetrics;

use super::fake::FakeNode;
use super::{create_mailbox, router};

/// Returns the latency in seconds of each request to a node.
pub(super) fn durations(recorded: &RecordedMetrics, node: &str) -> Vec<f64> {
    recorded.with_label("facteur_storage_request_duration", "node", node)
}

#[tokio::test(start_paused = true)]
async fn latency_is_recorded_per_node() {
    let recorded = RecordedMetrics::default();
    let (down, leader) = (Arc::new(FakeNode::down()), Arc::new(FakeNode::leading()));
    let router = router(&[&down, &leader]).with_meter(&recorded.meter());
    create_mailbox(&router).await.expect("the leader creates it");
    let asked = leader.requests.lock().len();
    assert_eq!(durations(&recorded, "node-1").len(), asked);
    assert!(!durations(&recorded, "node-0").is_empty(), "the failed request is recorded");
}

#[tokio::test(start_paused = true)]
async fn silent_node_is_asked_last_in_every_group() {
    let recorded = RecordedMetrics::default();
    let (down, leader) = (Arc::new(FakeNode::down()), Arc::new(FakeNode::leading()));
    let router = router(&[&down, &leader]).with_meter(&recorded.meter());
    for group in router.groups() {
        let listed = router.at_leader(group, |node| async move { node.accounts(group).await });
        assert!(listed.await.is_ok());
    }
    assert_eq!(durations(&recorded, "node-0").len(), 1);
}
