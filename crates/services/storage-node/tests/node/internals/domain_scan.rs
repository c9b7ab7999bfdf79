use std::sync::atomic::{AtomicUsize, Ordering};

use accounts::internals::CONCURRENT_CALLS_MAX;
use accounts::internals::Scan;
use futures::FutureExt;
use mailstore::{GroupId, StoreError};

#[test]
fn unavailable_group_is_skipped_and_a_bad_item_stops_nothing() {
    let outcomes = [Ok(()), Err(StoreError::unavailable("no leader")), Ok(()), Err(StoreError::Unauthorized)];
    let counts = [0; 4].map(AtomicUsize::new);
    let mut scan = Scan::default();
    for _ in 0..2 {
        let checks =
            (0..4).zip(counts.iter().zip(&outcomes)).cycle().take(200).map(|(group, (count, outcome))| {
                let check = async move {
                    count.fetch_add(1, Ordering::Relaxed);
                    outcome.clone()
                };
                (GroupId(group), check.boxed())
            });
        scan.run(checks.collect()).now_or_never().expect("no check waits");
    }
    assert_eq!(counts.map(AtomicUsize::into_inner), [100, CONCURRENT_CALLS_MAX / 4, 100, 100]);
    assert_eq!(scan.finish(), outcomes[1]);
}

#[test]
fn bad_domain_fails_the_scan_only_at_its_end() {
    let mut scan = Scan::default();
    assert_eq!(scan.note(Err(StoreError::Unauthorized)), Ok(()));
    assert!(scan.note(Err(StoreError::unavailable("no leader"))).is_err());
    assert_eq!(scan.finish(), Err(StoreError::Unauthorized));
}
