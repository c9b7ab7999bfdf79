//! Keeps two copies of a cluster from extending one timeline. A writer compares each log file that is not its own with its Raft log, which
//! tells the file of an earlier leader from that of a copy.

use mailstore::log_tail::{Fingerprint, LogTail, Logged};

use crate::error::{Error, Result};
use crate::names::{SegmentName, Timeline};
use crate::repository::{GroupFiles, Takeovers};
use crate::source::Source;

impl GroupFiles {
    /// Compares the current history with entries that the log may since have purged.
    ///
    /// # Errors
    /// [`Error::Rival`] if it has others in their place, or when the destination does not respond.
    pub async fn check_log_head(&self, head: &LogTail, takeovers: &Takeovers) -> Result<()> {
        let kept = head.after + 1..=head.end;
        for line in self.timelines().await? {
            for name in self.segments(line).await? {
                if name.last.index <= head.after
                    || name.first > head.end
                    || !takeovers.is_current(line, name.last, name.time)
                {
                    continue;
                }
                for saved in self.readable_segment(line, &name).await?.unwrap_or_default() {
                    if kept.contains(&saved.index)
                        && head.entries.get(&saved.index) != Some(&Fingerprint::of(&saved.entry()?))
                    {
                        return Err(self.foreign_entry(saved.index));
                    }
                }
            }
        }
        Ok(())
    }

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
        let last = self.readable_segment(line, name).await?.unwrap_or_default().pop();
        let Some(last) = last else { return Ok(()) };
        let logged = source.logged(last.index).await;
        if logged == Logged::Unknown || logged == Logged::Entry(Fingerprint::of(&last.entry()?)) {
            return Ok(());
        }
        Err(self.foreign_entry(last.index))
    }

    fn foreign_entry(&self, index: u64) -> Error {
        tracing::error!(
            group = self.group().0,
            index,
            "the backup has an entry that this cluster has not committed"
        );
        Error::Rival
    }
}
