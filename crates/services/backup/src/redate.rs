//! Gives the files that were written under a wrong clock their true times.

use mailstore::time::Timestamp;

use crate::error::Result;
use crate::names::{RunName, SegmentName, Timeline};
use crate::repository::GroupFiles;
use crate::{log, run};

const REASON: &str = "replaced by a copy with the corrected time";

impl GroupFiles {
    /// Replaces each file of a timeline whose time `corrected` changes, given its log index. An interruption leaves both copies, which is harmless.
    pub(crate) async fn redate(
        &self,
        line: Timeline,
        corrected: impl Fn(u64, Timestamp) -> Timestamp,
    ) -> Result<()> {
        for old in self.runs(line).await? {
            let new = RunName { ended: corrected(old.from.index, old.ended), ..old };
            if new == old {
                continue;
            }
            let mut run = self.run(line, &old).await?;
            run.began = corrected(old.from.index, run.began);
            run.read_all = corrected(old.from.index, run.read_all);
            self.put_run(line, &new, &run).await?;
            let listed = self.update_manifest(None, |manifest| {
                manifest.lines.entry(line).or_default().runs.remove(&old);
                manifest.add_run(line, new);
            });
            listed.await?;
            self.delete(&run::path(line, &old), REASON).await?;
        }
        for old in self.segments(line).await? {
            if corrected(old.last.index, old.time) == old.time {
                continue;
            }
            let log::Segment { mut entries, packs, link } = self.whole_segment(line, &old).await?;
            entries.iter_mut().for_each(|entry| entry.time = corrected(entry.index, entry.time));
            let time = entries
                .iter()
                .map(|entry| entry.time)
                .fold(corrected(old.last.index, old.time), Timestamp::max);
            let new = SegmentName { time, ..old };
            self.put_segment(line, &new, &entries, &packs, link).await?;
            let listed = self.update_manifest(None, |manifest| {
                manifest.lines.entry(line).or_default().log_ends.retain(|end| *end != old);
                manifest.add_segment(line, new);
            });
            listed.await?;
            self.delete(&log::path(line, &old), REASON).await?;
        }
        Ok(())
    }
}
