//! Holds the outgoing mail that is restored from a cluster which still runs, and so sends that mail itself.

use std::time::Duration;

use mailstore::StoreError;
use topology::BackupStep;

use super::Restorer;
use super::target::Target;
use crate::health::visit_interval_max;

/// The least time that the hold covers after an entry's turn. Twice that is recorded, so that few entries change the topology.
const MARGIN: Duration = Duration::from_mins(10);
const ASKING: &str = "asking whether the cluster of this backup still runs";
const HELD: &str =
    "its queued mail is held, because the cluster of this backup still runs; `facteur backup claim` sends it";

impl Restorer {
    /// Holds restored outgoing mail if the backup's cluster still runs. Call it before an entry is queued.
    /// Only a restore that has any asks, because silence takes up to a minute.
    pub(super) async fn hold_if_source_runs(&self, target: &mut Target) -> Result<(), StoreError> {
        let backups = &self.service.backups;
        let agent = backups.agent()?;
        if self.request.is_dry_run || agent.cluster()? == self.repository.cluster() || !backups.can_record() {
            return Ok(());
        }
        let ask = async || {
            target.report_waiting(ASKING).await?;
            let answer =
                self.repository.is_in_use(visit_interval_max(&agent.options.destination.location)).await;
            tracing::info!(?answer, "asked whether the cluster that is being restored still runs");
            // The destination may be read-only.
            Ok::<_, StoreError>(answer.unwrap_or(false))
        };
        if !*self.has_running_source.get_or_try_init(ask).await? {
            return Ok(());
        }
        target.note(HELD);
        let needed = backups.store.steady_now().after(MARGIN);
        if agent.state(|state| state.restored_mail_until) < Some(needed) {
            backups.record(BackupStep::HoldRestoredMail(needed.after(MARGIN))).await?;
        }
        Ok(())
    }
}
