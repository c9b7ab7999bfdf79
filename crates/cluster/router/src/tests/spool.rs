//! Tests of spool usage and upload concurrency.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use mailstore::address::Address;
use mailstore::ids::AccountId;
use mailstore::ports::{DeliveryEnvelope, DeliveryUpload, Recipient};

use super::fake::{FakeNode, STEP};
use super::router;
use crate::{Router, SpoolOptions};

const CHUNK_BYTES: usize = 64 * 1024;
const MESSAGE_BYTES_MAX: u64 = 150 * 1024 * 1024;

fn recipient(number: u8) -> Recipient {
    Recipient {
        address: Address::parse("demo@example.org").expect("an address").into(),
        account: AccountId([number; 16]),
        detail: None,
        backend: None,
        passes_on: false,
    }
}

async fn begin(router: &Router, recipients: &[Recipient]) -> Box<dyn DeliveryUpload> {
    let begun = router.begin_delivery(recipients, MESSAGE_BYTES_MAX).await;
    begun.expect("the spool has free space")
}

/// A sending MTA need not announce the message size.
#[tokio::test(start_paused = true)]
async fn spool_reserves_only_received_bytes() {
    let router = router(&[&Arc::new(FakeNode::leading())]);
    let piece = Bytes::from(vec![b'x'; CHUNK_BYTES]);
    let mut uploads = Vec::new();
    for _ in 0..100 {
        uploads.push(begin(&router, &[recipient(1)]).await);
    }
    assert!(MESSAGE_BYTES_MAX * 100 > SpoolOptions::default().total_bytes_max);
    for upload in &mut uploads {
        for _ in 0..6 {
            assert_eq!(upload.push(piece.clone()).await, Ok(()));
        }
    }
    assert_eq!(router.spooled_bytes(), 100 * 6 * CHUNK_BYTES as u64);
    drop(uploads);
    assert_eq!(router.spooled_bytes(), 0);
}

#[tokio::test(start_paused = true)]
async fn uploads_to_groups_run_concurrently() {
    let router = router(&[&Arc::new(FakeNode::leading())]);
    let recipients: Vec<_> = (0..20).map(recipient).collect();
    let groups: BTreeSet<_> = recipients.iter().map(|one| router.group_at(one.account)).collect();
    assert!(groups.len() > 2);
    let began = tokio::time::Instant::now();
    let mut upload = begin(&router, &recipients).await;
    assert_eq!(upload.push(Bytes::from_static(b"x")).await, Ok(()));
    assert!(upload.deliver(DeliveryEnvelope::default()).await.is_ok());
    assert!(began.elapsed() < STEP * 4, "{:?}", began.elapsed());
}
