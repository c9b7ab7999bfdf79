//! Tests of lookup timeouts.

use std::time::Duration;

use crate::harness::{FakeMta, lookups};

#[tokio::test(start_paused = true)]
async fn hanging_storage_times_out() {
    let mut agent = FakeMta::connect(&lookups());
    let (received, _) = agent.ask("28:recipients stuck@example.org,").await;
    assert_eq!(received, "");
    tokio::time::sleep(Duration::from_secs(60)).await;
    let (received, is_closed) = agent.receive().await;
    assert!(received.contains(":TIMEOUT ") && !is_closed, "{received}");
}
