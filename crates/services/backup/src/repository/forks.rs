//! The abandoned histories that a cluster has yet to merge, for a restore after that cluster is lost too.
//!
//! `clusters/ID/forks/` holds empty files. `TAKEOVER-GROUP-TERM-INDEX` is a fork, and `TAKEOVER-closed` ends those of a takeover.
//! `TAKEOVER-recording` shows that a history records its forks, which version 0.3.0 does not.

use std::collections::BTreeMap;

use bytes::Bytes;
use mailstore::{GroupId, Takeover};

use super::Repository;
use crate::error::Result;
use crate::names::Position;

const FORKS: &str = "forks";
const CLOSED: &str = "-closed";
const RECORDING: &str = "-recording";

/// What a backup knows of its cluster's forks.
#[derive(Clone, Debug, Default)]
pub struct RecordedForks {
    /// The abandoned histories that are neither merged nor discarded.
    pub open: BTreeMap<Takeover, BTreeMap<GroupId, Position>>,
    /// Whether the last takeover may have left some without a record.
    pub may_lack_some: bool,
}

impl Repository {
    /// Returns the forks.
    pub async fn recorded_forks(&self) -> Result<RecordedForks> {
        let names = self.cluster_files(FORKS).await?;
        let takeovers = self.takeovers().await?;
        let has = |takeover: Takeover, suffix| names.contains(&format!("{}{suffix}", takeover.0));
        let last = takeovers.highest();
        let mut recorded = RecordedForks {
            open: BTreeMap::new(),
            may_lack_some: last.0 > 0 && !has(last, RECORDING) && !takeovers.is_caught_up(last.0 - 1),
        };
        for (takeover, group, fork) in names.iter().filter_map(|name| parse(name)) {
            if !has(takeover, CLOSED) {
                recorded.open.entry(takeover).or_default().insert(group, fork);
            }
        }
        Ok(recorded)
    }

    /// Records that a history records its forks.
    pub async fn begin_recording_forks(&self, history: Takeover) -> Result<()> {
        self.put_fork_file(&format!("{}{RECORDING}", history.0)).await
    }

    /// Records where a takeover has left a group's backup behind.
    pub async fn record_fork(&self, takeover: Takeover, group: GroupId, fork: Position) -> Result<()> {
        self.put_fork_file(&format!("{}-{}-{}-{}", takeover.0, group.0, fork.term, fork.index)).await
    }

    /// Records that the backup has the merged state of a takeover's forks, or that an operator has discarded them.
    pub async fn close_forks(&self, takeover: Takeover) -> Result<()> {
        self.put_fork_file(&format!("{}{CLOSED}", takeover.0)).await
    }

    async fn put_fork_file(&self, name: &str) -> Result<()> {
        self.put(&self.cluster_path(FORKS, name), Bytes::new()).await
    }
}

fn parse(name: &str) -> Option<(Takeover, GroupId, Position)> {
    let numbers: Vec<u64> = name.split('-').map(|number| number.parse().ok()).collect::<Option<_>>()?;
    let [takeover, group, term, index] = numbers[..] else {
        return None;
    };
    Some((Takeover(takeover), GroupId(group.try_into().ok()?), Position { term, index }))
}
