//! Runs the checks of a periodic scan concurrently, and goes on past those that fail.

use std::collections::BTreeSet;

use futures::future::{BoxFuture, join_all};
use mailstore::{GroupId, StoreError};

use crate::domain_index::CONCURRENT_CALLS_MAX;

/// A check, and the group that it reads.
type Check<'a> = (GroupId, BoxFuture<'a, Result<(), StoreError>>);

#[derive(Default)]
pub struct Scan {
    /// Each further check of these groups would wait until its deadline.
    unavailable: BTreeSet<GroupId>,
    first_error: Option<StoreError>,
}

impl Scan {
    pub async fn run(&mut self, mut checks: Vec<Check<'_>>) {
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
    pub fn note(&mut self, outcome: Result<(), StoreError>) -> Result<(), StoreError> {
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
    pub fn finish(self) -> Result<(), StoreError> {
        self.first_error.map_or(Ok(()), Err)
    }
}
