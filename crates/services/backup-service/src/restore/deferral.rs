//! Defers the mail of the accounts that `restore --all` has yet to create.

use std::collections::BTreeSet;

use futures::{StreamExt, TryStreamExt, stream};
use mailstore::StoreError;
use mailstore::domain::DomainName;
use topology::{Awaited, BackupStep, CatchUpStep};

use super::Restorer;
use super::target::Target;
use crate::awaited::{domains_of, new_domains};
use crate::error::store_error;

const STILL_DEFERRING: &str = "mail for unknown addresses stays deferred until this command succeeds, or until `facteur backup catch-up --give-up`";
const CONCURRENT_LOOKUPS: usize = 32;

impl Restorer {
    pub(super) fn defers_mail(&self) -> bool {
        self.service.backups.can_record() && !self.request.is_dry_run
    }

    /// Records the domains that these groups have in the backup, and the cluster lacks. All others are decided by the cluster's own.
    pub(super) async fn await_domains(
        &self,
        coverage: &backup::Coverage,
        forks: &backup::RecordedForks,
    ) -> Result<(), StoreError> {
        if !self.defers_mail() {
            return Ok(());
        }
        let mut saved = BTreeSet::new();
        for handover in &coverage.handovers {
            let state = self.repository.handed_over(handover, self.at).await;
            saved.extend(domains_of(&state.map_err(store_error)?).into_iter().flatten());
        }
        for id in &coverage.groups {
            match self.repository.group(*id).state_at(self.at).await {
                // Reported with the group's accounts.
                Err(error) if error.is_loss() => {}
                state => saved.extend(state.map_err(store_error)?.iter().flat_map(domains_of).flatten()),
            }
        }
        for (&takeover, forks) in &forks.open {
            saved.extend(new_domains(&self.repository, takeover, forks.clone()).await?);
        }
        let lookups = stream::iter(saved).map(|name: DomainName| async move {
            let found = self.service.router.look_up_domain(&name).await?;
            Ok::<_, StoreError>(found.domain.is_none().then_some(name))
        });
        let lacking: Vec<_> = lookups.buffer_unordered(CONCURRENT_LOOKUPS).boxed().try_collect().await?;
        let awaited = Awaited::bounded(lacking.into_iter().flatten().collect(), BTreeSet::new());
        let backups = &self.service.backups;
        let step =
            if backups.is_catching_up() { CatchUpStep::Await(awaited) } else { CatchUpStep::Narrow(awaited) };
        backups.record(BackupStep::CatchUp(step)).await
    }

    /// Ends the deferral, or reports that it goes on.
    pub(super) async fn settle_deferral(
        &self,
        may_lack_accounts: bool,
        has_accounts: bool,
        report: &parking_lot::Mutex<Target>,
    ) -> Result<(), StoreError> {
        if !self.defers_mail() {
            return Ok(());
        }
        if may_lack_accounts {
            report.lock().fail(STILL_DEFERRING.to_owned());
            return Ok(());
        }
        if has_accounts && !self.is_own {
            self.service.backups.forget_predecessor("they are restored").await?;
        }
        self.service.backups.record(BackupStep::FinishRestore(self.repository.cluster())).await
    }
}
