//! Runs the checks of a periodic scan concurrently, and goes on past those that fail.

use std::collections::BTreeSet;

use futures::future::{BoxFuture, join_all};
use mailstore::{GroupId, StoreError};

use crate::domain_index::CONCURRENT_CALLS_MAX;

/// A check, and the group that it reads.
type Check<'a> = (GroupId, BoxFuture<'a, Result<(), StoreError>>);

#[derive(Default)]
pub(crate) struct Scan {
    /// Each further check of these groups would wait until its deadline.
    unavailable: BTreeSet<GroupId>,
    first_error: Option<StoreError>,
}

impl Scan {
    pub(crate) async fn run(&mut self, mut checks: Vec<Check<'_>>) {
        while !checks.is_empty() {
            checks.retain(|(group, _)| !self.unavailable.contains(group));
            let (groups, round): (Vec<_>, Vec<_>) =
                checks.drain(..checks.len().min(CONCURRENT_CALLS_MAX)).unzip();
            for (outcome, group) in join_all(round).await.into_iter().zip(groups) {
                let Err(error) = outcome else { continue };
                if error.is_retryable() && self.unavailable.insert(group) {
                    tracing::info!(group = group.0, %error, "a scan of a domain's index skips an unavailable group");
                }
                self.first_error.get_or_insert(error);
            }
        }
    }

    /// Keeps the error of one domain for the end. It fails at once in an outage, for which each further domain would wait too.
    pub(crate) fn note(&mut self, outcome: Result<(), StoreError>) -> Result<(), StoreError> {
        match outcome {
            Err(error) if !error.is_retryable() => {
                self.first_error.get_or_insert(error);
                Ok(())
            }
            outcome => outcome,
        }
    }

    pub(crate) fn has_skipped(&self) -> bool {
        !self.unavailable.is_empty()
    }

    /// Fails unless every check has run and succeeded.
    pub(crate) fn finish(self) -> Result<(), StoreError> {
        self.first_error.map_or(Ok(()), Err)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use futures::FutureExt;

    use super::*;

    #[test]
    fn unavailable_group_is_skipped_and_a_bad_item_stops_nothing() {
        let outcomes = [
            Ok(()),
            Err(StoreError::unavailable("no leader")),
            Ok(()),
            Err(StoreError::Unauthorized),
        ];
        let counts = [0; 4].map(AtomicUsize::new);
        let mut scan = Scan::default();
        for _ in 0..2 {
            let checks = (0..4).zip(counts.iter().zip(&outcomes)).cycle().take(200).map(
                |(group, (count, outcome))| {
                    let check = async move {
                        count.fetch_add(1, Ordering::Relaxed);
                        outcome.clone()
                    };
                    (GroupId(group), check.boxed())
                },
            );
            scan.run(checks.collect()).now_or_never().expect("no check waits");
        }
        assert_eq!(
            counts.map(AtomicUsize::into_inner),
            [100, CONCURRENT_CALLS_MAX / 4, 100, 100]
        );
        assert_eq!(scan.finish(), outcomes[1]);
    }

    #[test]
    fn bad_domain_fails_the_scan_only_at_its_end() {
        let mut scan = Scan::default();
        assert_eq!(scan.note(Err(StoreError::Unauthorized)), Ok(()));
        assert!(scan.note(Err(StoreError::unavailable("no leader"))).is_err());
        assert_eq!(scan.finish(), Err(StoreError::Unauthorized));
    }
}
