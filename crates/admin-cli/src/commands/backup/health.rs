//! Backup problems that the storage nodes report, for `backup list`.

use crate::cluster_service::ClusterService;
use crate::commands::backup::{BackupArguments, BackupCommand};
use crate::console::Console;
use crate::error::CliError;
use crate::snapshot::ClusterSnapshot;

/// Prints current backup problems after a listing of this cluster's backups.
///
/// # Errors
///
/// [`CliError::BackupSplit`] if nodes write to different destinations, which makes the list incomplete.
pub(crate) async fn after_list(
    arguments: &BackupArguments,
    service: &dyn ClusterService,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    if !matches!(&arguments.command, Some(BackupCommand::List { cluster, .. }) if cluster.from.is_none()) {
        return Ok(());
    }
    let snapshot = ClusterSnapshot::take(service).await?;
    for problem in diagnosis::backup_problems(&snapshot) {
        writeln!(console.errors, "warning: {problem}")?;
    }
    let mut backups = snapshot.reports.values().filter_map(|report| report.backup.as_ref());
    if backups.any(|backup| backup.is_split) { Err(CliError::BackupSplit) } else { Ok(()) }
}
