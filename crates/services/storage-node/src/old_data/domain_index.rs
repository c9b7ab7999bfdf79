//! Sorts the accounts that predate domains into their domains, and then records their links.

use std::sync::Arc;
use std::time::Duration;

use jobs::{JobName, NEVER, Round, Runner, Schedule};
use mailstore::StoreError;
use topology::Command;

use crate::membership::Membership;

/// Pause between the checks whether this node has to do the work.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// A retry reads all accounts again.
const SCHEDULE: Schedule = Schedule::new(JobName::DomainIndex, POLL_INTERVAL, Duration::from_secs(30));

impl Membership {
    /// Starts the job, which only the leader of the topology works on.
    pub(crate) fn spawn_domain_index(&self, runner: &mut Runner) {
        let this = Arc::new(self.clone());
        runner.spawn(SCHEDULE, move || Arc::clone(&this).index_domains());
    }

    async fn index_domains(self: Arc<Self>) -> Round {
        let Some(known) = self.replicas.topology_cache().get() else {
            return Ok(POLL_INTERVAL);
        };
        if known.has_domain_index && known.has_domain_links {
            return Ok(NEVER);
        }
        if !self.replicas.leads_topology() {
            return Ok(POLL_INTERVAL);
        }
        let router = self.node.store.router()?;
        if known.has_domain_index {
            router.link_all_accounts().await?;
            self.mark_done(&Command::MarkDomainsLinked).await?;
        } else {
            let accounts = router.index_all_accounts().await?;
            self.mark_done(&Command::MarkDomainsIndexed).await?;
            if accounts > 0 {
                tracing::info!(accounts, "sorted the existing accounts into domains");
            }
        }
        Ok(POLL_INTERVAL)
    }

    async fn mark_done(&self, mark: &Command) -> Result<(), StoreError> {
        let marked = self.access.submit(mark).await?;
        marked.map(drop).map_err(|rejection| StoreError::Internal(rejection.to_string()))
    }
}
