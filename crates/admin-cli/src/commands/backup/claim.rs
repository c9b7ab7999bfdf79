//! `facteur backup claim`.

use mailstore::ports::offload::OffloadTask;
use topology::OffloadPhase;

use crate::arguments::consent::{Answer, ConsentArguments};
use crate::cluster_service::Services;
use crate::commands::offload;
use crate::console::Console;
use crate::error::{CliError, Exit};
use crate::output::Format;
use crate::output::views::time;
use crate::snapshot::known;

const EFFECT: &str = "This cluster's mail becomes the newest state of the backup, and what only another copy of it has saved there expires. That \
    copy stops using the backup and the bucket. If this cluster was recovered from it, it stops permanently.";

pub(super) async fn run(
    consent: ConsentArguments,
    format: Format,
    services: Services<'_>,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    // A copy that has got a backup of its own may still have the original's bucket.
    let groups = services.backups.backup_list(None, None).await?.groups;
    let is_shared = groups.iter().any(|group| group.bytes > 0);
    let times =
        groups.iter().flat_map(|group| group.pitr_windows.iter().map(|(_, end)| end).chain(&group.states));
    let last = times
        .max()
        .map(|last| format!("The backup was last written at {}. ", time(*last)))
        .unwrap_or_default();
    consent.obtain(console.prompt, &(last + EFFECT), Answer::Open("claim"))?;
    services.backups.backup_claim().await?;
    let bucket = known(services.cluster).await?.bucket_claim.clone();
    if is_shared && bucket.found.is_some() && bucket.phase != OffloadPhase::Recalled {
        let failures = offload::follow(OffloadTask::TakeOver, services, console).await?.failures;
        if !failures.is_empty() {
            let message = format!("failed to claim the bucket: {}; repeat the command", failures.join("; "));
            return Err(CliError::Explained { message, exit: Exit::TemporaryFailure });
        }
        writeln!(
            console.errors,
            "`facteur offload verify` shows whether the copy has deleted old mail from the bucket."
        )?;
    }
    super::print_saved(&super::save(None, services.backups, console).await?, format, console)
}
