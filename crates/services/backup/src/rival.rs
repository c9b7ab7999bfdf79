//! Keeps two copies of a cluster from extending one timeline. A writer compares each log file that is not its own with its Raft log, which
//! tells the file of an earlier leader from that of a copy.

use mailstore::log_tail::{Fingerprint, Logged};

use crate::error::{Error, Result};
use crate::names::{SegmentName, Timeline};
use crate::repository::GroupFiles;
use crate::source::Source;

impl GroupFiles {
    /// Returns the last log file of a timeline, according to the manifest. Fails if a copy has written it; `own` is known not to be such a file.
    pub(crate) async fn check_log_end(
        &self,
        line: Timeline,
        own: Option<SegmentName>,
        source: &dyn Source,
    ) -> Result<Option<SegmentName>> {
        let last = match self.manifest().await {
            Err(error) if error.is_loss() => None,
            manifest => manifest?.log_end(line),
        };
        if let Some(last) = last.filter(|last| Some(*last) != own) {
            self.check_segment(line, &last, source).await?;
        }
        Ok(last)
    }

    /// Fails if a log file ends with an entry that the source's group has not committed.
    pub(crate) async fn check_segment(
        &self,
        line: Timeline,
        name: &SegmentName,
        source: &dyn Source,
    ) -> Result<()> {
        let last = match self.segment(line, name).await {
            Err(error) if error.is_loss() => None,
            entries => entries?.pop(),
        };
        let Some(last) = last else { return Ok(()) };
        let logged = source.logged(last.index).await;
        if logged == Logged::Unknown || logged == Logged::Entry(Fingerprint::of(&last.entry()?)) {
            return Ok(());
        }
        tracing::error!(
            group = self.group().0,
            index = last.index,
            "the backup has an entry that this cluster has not committed"
        );
        Err(Error::Rival)
    }
}
