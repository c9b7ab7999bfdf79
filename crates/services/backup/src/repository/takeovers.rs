//! The destination as a witness of which history of a cluster is current.
//!
//! `clusters/ID/takeovers/` holds empty files. Each recovery leaves its number, which is also the first term of the new history, so the
//! term in a file's name tells which history wrote it. A recovery also asks there whether a node still uses the destination.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use futures::TryStreamExt;
use mailstore::Takeover;
use mailstore::time::Timestamp;
use object_store::ObjectStoreExt;
use object_store::path::Path;
use packs::file::new_id;

use super::{CLUSTERS, GroupFiles, Repository, unreachable};
use crate::error::{Error, Result};
use crate::names::{Position, RunName, Timeline};

/// Follows the number of a recovery below feature level 12. No node has that number, so it must stop none.
const UNNUMBERED: &str = "-unnumbered";
const QUESTION: &str = "question-";
const ANSWER: &str = "answer-";
const ANSWER_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The recoveries that a destination knows of.
#[derive(Clone, Debug, Default)]
pub struct Takeovers {
    /// Each with whether the nodes have its number.
    numbers: BTreeMap<Takeover, bool>,
}

/// When each later history of a group began to write. What an earlier one wrote afterwards is *superseded*.
#[derive(Debug, Default)]
pub(crate) struct Succession(BTreeMap<Takeover, Timestamp>);

impl Takeovers {
    fn of(names: &BTreeSet<String>) -> Self {
        let parse = |name: &String| {
            let number = name.strip_suffix(UNNUMBERED);
            Some((Takeover(number.unwrap_or(name).parse().ok()?), number.is_none()))
        };
        Self {
            numbers: names.iter().filter_map(parse).collect(),
        }
    }

    /// Returns the highest number, or zero.
    #[must_use]
    pub fn highest(&self) -> Takeover {
        self.of_term(u64::MAX)
    }

    /// Fails if nodes have a higher number than this one.
    ///
    /// # Errors
    /// [`Error::Superseded`].
    pub fn check_current(&self, own: Takeover) -> Result<()> {
        let later = self
            .numbers
            .iter()
            .rfind(|(number, is_numbered)| **is_numbered && **number > own);
        later.map_or(Ok(()), |(number, _)| Err(Error::Superseded(*number)))
    }

    /// Returns the history that a term belongs to.
    pub(crate) fn of_term(&self, term: u64) -> Takeover {
        let found = self.numbers.range(..=Takeover(term)).next_back();
        found.map(|(number, _)| *number).unwrap_or_default()
    }

    /// Counts only histories with a complete run, since nothing else can replace an earlier one.
    pub(crate) fn succession<'a>(
        &self,
        runs: impl IntoIterator<Item = &'a (Timeline, RunName)>,
    ) -> Succession {
        let mut began = BTreeMap::new();
        for (line, run) in runs.into_iter().filter(|(_, run)| run.is_complete) {
            let time = began.entry(self.of_term(run.from.term)).or_insert(line.began);
            *time = line.began.min(*time);
        }
        began.remove(&Takeover::default());
        Succession(began)
    }
}

impl Succession {
    /// Returns whether something that was written at a time and in a term is superseded.
    pub(crate) fn supersedes(&self, term: u64, time: Timestamp) -> bool {
        self.0
            .iter()
            .any(|(number, began)| term < number.0 && time >= *began)
    }
}

impl Repository {
    /// Returns the recoveries of the cluster.
    ///
    /// # Errors
    /// When the destination does not respond.
    pub async fn takeovers(&self) -> Result<Takeovers> {
        Ok(Takeovers::of(&self.takeover_files().await?))
    }

    /// Records a recovery. `is_numbered` says whether the nodes have its number.
    ///
    /// # Errors
    /// When the destination is not writable.
    pub async fn record_takeover(&self, number: Takeover, is_numbered: bool) -> Result<()> {
        let name = format!("{}{}", number.0, if is_numbered { "" } else { UNNUMBERED });
        self.put(&self.takeover_path(&name), Bytes::new()).await
    }

    /// Makes this handle that of a node with this number; see [`renew_takeover`](Self::renew_takeover).
    pub(super) async fn written_by(self, takeover: Takeover) -> Result<Self> {
        let repository = Self {
            writer: Some(takeover),
            ..self
        };
        repository.renew_takeover().await?;
        Ok(repository)
    }

    /// Checks that the writer is not superseded, records its number if that is missing, and answers a recovery's question.
    ///
    /// # Errors
    /// [`Error::Superseded`], or when the destination is not writable.
    pub async fn renew_takeover(&self) -> Result<()> {
        let (names, own) = (self.takeover_files().await?, self.writer.unwrap_or_default());
        let takeovers = Takeovers::of(&names);
        takeovers.check_current(own)?;
        if own > Takeover::default() && !takeovers.numbers.contains_key(&own) {
            self.record_takeover(own, true).await?;
        }
        let questions = names.iter().filter_map(|name| name.strip_prefix(QUESTION));
        for answer in questions
            .map(|id| format!("{ANSWER}{id}"))
            .filter(|answer| !names.contains(answer))
        {
            tracing::warn!(
                "`facteur recover` is running on a copy of this cluster's data; telling it that this node is alive"
            );
            self.put(&self.takeover_path(&answer), Bytes::new()).await?;
        }
        Ok(())
    }

    /// Returns whether a node of the cluster answers or saves a change within `patience`.
    ///
    /// # Errors
    /// When the destination is not writable.
    pub async fn is_in_use(&self, patience: Duration) -> Result<bool> {
        if self.node_markers().await?.is_empty() {
            return Ok(false);
        }
        let id = format!("{:032x}", u128::from_be_bytes(new_id()));
        let (question, answer) = (format!("{QUESTION}{id}"), format!("{ANSWER}{id}"));
        let before = self.ends().await?;
        self.put(&self.takeover_path(&question), Bytes::new()).await?;
        let answered = async {
            while !self.takeover_files().await?.contains(&answer) {
                tokio::time::sleep(ANSWER_POLL_INTERVAL).await;
            }
            Result::Ok(())
        };
        let is_answered = tokio::time::timeout(patience, answered)
            .await
            .ok()
            .transpose()?
            .is_some();
        for name in [question, answer] {
            // Backups work without the permission to delete.
            drop(self.files.delete(&self.takeover_path(&name)).await);
        }
        // Earlier versions do not answer.
        Ok(is_answered || self.ends().await? != before)
    }

    async fn ends(&self) -> Result<Vec<Option<Position>>> {
        let (takeovers, mut ends) = (self.takeovers().await?, Vec::new());
        for group in self.groups().await? {
            ends.push(self.group(group).end(&takeovers).await?);
        }
        Ok(ends)
    }

    async fn takeover_files(&self) -> Result<BTreeSet<String>> {
        let path = self.takeover_path("");
        let names = self.files.list(Some(&path));
        let names = names.map_ok(|file| file.location.filename().unwrap_or_default().to_owned());
        names
            .try_collect()
            .await
            .map_err(|source| unreachable(path, source))
    }

    fn takeover_path(&self, name: &str) -> Path {
        Path::from(format!("{CLUSTERS}/{}/takeovers/{name}", self.cluster))
    }
}

impl GroupFiles {
    /// Returns the recoveries of the cluster. Fails for a node that one of them has superseded.
    pub(crate) async fn check_writer(&self) -> Result<Takeovers> {
        let takeovers = self.repository.takeovers().await?;
        self.repository
            .writer
            .map_or(Ok(()), |own| takeovers.check_current(own))?;
        Ok(takeovers)
    }

    pub(crate) async fn takeovers(&self) -> Result<Takeovers> {
        self.repository.takeovers().await
    }

    /// Returns the last position of the group's current history in the manifest, which its replicas must have committed.
    ///
    /// # Errors
    /// When the destination does not respond.
    pub async fn end(&self, takeovers: &Takeovers) -> Result<Option<Position>> {
        let manifest = match self.manifest().await {
            Err(error) if error.is_loss() => return Ok(None),
            manifest => manifest?,
        };
        let ends = manifest.lines.iter().flat_map(|(line, recorded)| {
            let runs = recorded.runs.iter().map(|run| (run.from, run.ended));
            let segments = recorded
                .log_ends
                .iter()
                .map(|segment| (segment.last, segment.time));
            runs.chain(segments)
                .map(move |(at, time)| (takeovers.of_term(at.term), line, at, time))
        });
        // A recovery may lack a whole group, whose ID is then used again from term 1.
        let newest = takeovers.highest();
        let end = ends
            .max()
            .filter(|(history, _, _, time)| *history == newest || time.seconds() > newest.0);
        Ok(end.map(|(_, _, at, _)| at))
    }
}
