//! Gives the domains that lack their ordered lists of accounts these lists, without waiting for the daily scan. A domain lacks them if an
//! earlier release has filled it, or if it has just grown large.

use std::time::Duration;

use accounts::AccountRouter;
use async_trait::async_trait;
use jobs::{EARLY_RETRY, Job, JobName, Round, Runner, Schedule};
use mailstore::StoreError;
use mailstore::account_lists::SMALL_DOMAIN_ACCOUNTS_MAX;
use mailstore::command::Subject;
use mailstore::domain::Domain;
use mailstore_engine::read;
use replicas::GroupFailures;
use tokio::time::{Instant, sleep_until};

use crate::node::Node;

/// Pause between the searches for such domains.
const PAUSE: Duration = Duration::from_mins(10);
/// Pause between the checks whether the accounts have been sorted into domains.
const INDEX_POLL_INTERVAL: Duration = Duration::from_secs(5);
const SCHEDULE: Schedule = Schedule::new(JobName::DomainLists, EARLY_RETRY, PAUSE);

struct MissingLists {
    node: Node,
    router: AccountRouter,
    not_before: Instant,
}

#[async_trait]
impl Job for MissingLists {
    async fn round(&mut self) -> Round {
        let node = &self.node;
        if !node.has_domain_index() {
            return Ok(INDEX_POLL_INTERVAL);
        }
        sleep_until(self.not_before).await;
        let mut failures = GroupFailures::default();
        let mut wasted = Duration::ZERO;
        for (group, domain) in node.led_domains(&mut failures).await {
            let began = Instant::now();
            if node.store.replication().leads(group)
                && let Err(error) = node.complete_lists_of(&self.router, &domain).await
            {
                wasted += began.elapsed();
                failures.add(group, format_args!("{}: {error}", domain.name));
            }
        }
        // Scans that keep failing take at most a tenth of the time.
        self.not_before = Instant::now() + wasted * 9;
        failures.into_round(PAUSE)
    }
}

impl Node {
    pub(super) fn spawn_missing_lists(&self, runner: &mut Runner, router: &AccountRouter) {
        let job = MissingLists { node: self.clone(), router: router.clone(), not_before: Instant::now() };
        runner.spawn(SCHEDULE, job);
    }

    async fn complete_lists_of(&self, router: &AccountRouter, domain: &Domain) -> Result<(), StoreError> {
        let needs_survey = domain.accounts > SMALL_DOMAIN_ACCOUNTS_MAX;
        let has_lists = self.store.read_subject(Subject::Domain(domain.name.id()), move |rows| {
            Ok(read::has_address_index(rows)? && (!needs_survey || read::domain_survey(rows)?.is_some()))
        });
        if !has_lists.await? {
            router.reconcile_domain(domain).await?;
            tracing::info!(domain = %domain.name, accounts = domain.accounts, "listed a domain's accounts in order");
        }
        Ok(())
    }
}
