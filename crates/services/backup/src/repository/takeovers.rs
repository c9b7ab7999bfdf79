//! The destination as a witness of which history of a cluster is current.
//!
//! `clusters/ID/takeovers/` holds empty files. Each recovery leaves its number, which is also the first term of the new history, so the
//! term in a file's name tells which history wrote it. A recovery also asks there whether a node still uses the destination.
//! An operator's choice between two copies of one history leaves a *claim*, and a node that has yielded to a copy says so.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use bytes::Bytes;
use futures::TryStreamExt;
use mailstore::time::Timestamp;
use mailstore::{NodeId, Takeover};
use object_store::ObjectStoreExt;
use object_store::path::Path;
use packs::file::new_id;

use super::{CLUSTERS, GroupFiles, Repository, unreachable};
use crate::error::{Error, Result};
use crate::names::{Position, RunName, Timeline};

/// Follows the number of a recovery below feature level 12. No node has that number, so it must stop none.
const UNNUMBERED: &str = "-unnumbered";
const QUESTION: &str = "question-";
/// Precedes a node's ID in a question that only that node answers.
const NODE_QUESTION: &str = "node-";
const CLAIM: &str = "claim-";
/// Precedes the number of an abandoned history that a later one has caught up with.
const CAUGHT_UP: &str = "caught-up-";
/// Precedes the number of a takeover whose cluster has merged or given up all earlier histories.
const SETTLED: &str = "settled-";
/// Precedes a [`WriterId`].
const YIELDED: &str = "yielded-";
const ANSWER: &str = "answer-";
const ANSWER_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The rank of a cluster among those with the same ID. Only the highest may write.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct Writer {
    /// The writer's takeover number.
    pub takeover: Takeover,
    /// The writer's last claim since that takeover, or zero. Its timelines begin no earlier.
    pub claim: Timestamp,
}

impl fmt::Display for Writer {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}.{}", self.takeover.0, self.claim.0)
    }
}

impl Writer {
    fn parse(name: &str) -> Option<Self> {
        let (takeover, claim) = name.split_once('.')?;
        Some(Self { takeover: Takeover(takeover.parse().ok()?), claim: Timestamp(claim.parse().ok()?) })
    }
}

/// Identifies a data directory during one boot of its machine, which tells a node from its copies.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct WriterId(pub(crate) u64);

/// The recoveries that a destination knows of.
#[derive(Clone, Debug, Default)]
pub struct Takeovers {
    /// Each with whether the nodes have its number.
    numbers: BTreeMap<Takeover, bool>,
    /// The highest claim.
    claimant: Writer,
    caught_up: BTreeSet<Takeover>,
    settled: BTreeSet<Takeover>,
    yielded: BTreeSet<WriterId>,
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
        let after = |prefix| names.iter().filter_map(move |name| name.strip_prefix(prefix));
        let numbers = |prefix| after(prefix).filter_map(|number| number.parse().ok());
        Self {
            claimant: after(CLAIM).filter_map(Writer::parse).max().unwrap_or_default(),
            caught_up: numbers(CAUGHT_UP).map(Takeover).collect(),
            settled: numbers(SETTLED).map(Takeover).collect(),
            yielded: numbers(YIELDED).map(WriterId).collect(),
            numbers: names.iter().filter_map(parse).collect(),
        }
    }

    /// Returns the highest number, or zero.
    #[must_use]
    pub fn highest(&self) -> Takeover {
        self.of_term(u64::MAX)
    }

    /// Returns whether a later history has caught up with the one that a term belongs to.
    #[must_use]
    pub fn is_caught_up(&self, term: u64) -> bool {
        self.caught_up.contains(&self.of_term(term))
    }

    /// Returns whether a history was merged or given up before a takeover.
    pub(crate) fn is_settled(&self, history: Takeover, before: Takeover) -> bool {
        self.is_caught_up(history.0)
            || self.settled.iter().any(|number| history < *number && *number < before)
    }

    pub(crate) fn has_yielded(&self, writer: Option<WriterId>) -> bool {
        writer.is_some_and(|writer| self.yielded.contains(&writer))
    }

    /// Returns whether the destination knows of a takeover.
    #[must_use]
    pub fn contains(&self, number: Takeover) -> bool {
        self.numbers.contains_key(&number)
    }

    /// Fails if nodes have a higher rank than this one.
    ///
    /// # Errors
    /// [`Error::Superseded`] or [`Error::Rival`].
    pub fn check_current(&self, own: Writer) -> Result<()> {
        let later =
            self.numbers.iter().rfind(|(number, is_numbered)| **is_numbered && **number > own.takeover);
        match later {
            Some((number, _)) => Err(Error::Superseded(*number)),
            None if self.claimant > own => Err(Error::Rival),
            None => Ok(()),
        }
    }

    /// Returns whether a file in a timeline belongs to the current history and its writer, given the file's last position and time.
    pub(crate) fn is_current(&self, line: Timeline, at: Position, time: Timestamp) -> bool {
        // A recovery may lack a whole group, whose ID is then used again from term 1.
        let newest = self.highest();
        (self.of_term(at.term) == newest || time.seconds() > newest.0) && line.began >= self.claimant.claim
    }

    /// Returns the time before which no timeline of the current writer begins.
    #[must_use]
    pub fn claim(&self) -> Timestamp {
        self.claimant.claim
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
        self.0.iter().any(|(number, began)| term < number.0 && time >= *began)
    }
}

impl Repository {
    /// Returns the recoveries of the cluster.
    pub async fn takeovers(&self) -> Result<Takeovers> {
        Ok(Takeovers::of(&self.takeover_files().await?))
    }

    /// Records a recovery. `is_numbered` says whether the nodes have its number.
    pub async fn record_takeover(&self, number: Takeover, is_numbered: bool) -> Result<()> {
        let name = format!("{}{}", number.0, if is_numbered { "" } else { UNNUMBERED });
        self.put(&self.takeover_path(&name), Bytes::new()).await
    }

    /// Records that a later history has what an abandoned one had.
    pub async fn record_caught_up(&self, history: Takeover) -> Result<()> {
        self.put(&self.takeover_path(&format!("{CAUGHT_UP}{}", history.0)), Bytes::new()).await
    }

    /// Records that the cluster of a takeover needs nothing more of the earlier histories, so that a later recovery merges none of them.
    pub async fn record_settled(&self, number: Takeover) -> Result<()> {
        self.put(&self.takeover_path(&format!("{SETTLED}{}", number.0)), Bytes::new()).await
    }

    pub(crate) async fn record_yield(&self, writer: WriterId) -> Result<()> {
        self.put(&self.yield_path(writer), Bytes::new()).await
    }

    pub(super) async fn withdraw_yield(&self, writer: WriterId) {
        // Backups work without the permission to delete.
        drop(self.files.delete(&self.yield_path(writer)).await);
    }

    fn yield_path(&self, writer: WriterId) -> Path {
        self.takeover_path(&format!("{YIELDED}{}", writer.0))
    }

    /// Returns a claim that outranks all others, and follows all timelines.
    pub async fn next_claim(&self, now: Timestamp) -> Result<Timestamp> {
        let mut last = now.max(self.takeovers().await?.claim());
        for group in self.groups().await? {
            last =
                self.group(group).timelines().await?.iter().map(|line| line.began).fold(last, Timestamp::max);
        }
        Ok(Timestamp(last.0.saturating_add(1)))
    }

    /// Returns the rank of the node that writes through this handle, if one does.
    #[must_use]
    pub fn writer(&self) -> Option<Writer> {
        self.writer
    }

    /// Makes this handle that of a node with this rank; see [`renew_takeover`](Self::renew_takeover).
    pub(super) async fn written_by(self, writer: Writer) -> Result<Self> {
        let repository = Self { writer: Some(writer), ..self };
        repository.renew_takeover().await?;
        Ok(repository)
    }

    /// Checks that the writer is not superseded, records its rank if that is missing, and answers the questions of copies.
    ///
    /// # Errors
    /// [`Error::Superseded`], or when the destination is not writable.
    pub async fn renew_takeover(&self) -> Result<()> {
        let names = self.takeover_files().await?;
        let own = self.writer.unwrap_or_default();
        let takeovers = Takeovers::of(&names);
        takeovers.check_current(own)?;
        if own.takeover > Takeover::default() && !takeovers.contains(own.takeover) {
            self.record_takeover(own.takeover, true).await?;
        }
        if own.claim > Timestamp(0) && own > takeovers.claimant {
            self.put(&self.takeover_path(&format!("{CLAIM}{own}")), Bytes::new()).await?;
        }
        let for_node = self.node_marker.as_ref().map(|marker| node_question(marker.node));
        let questions = names
            .iter()
            .filter_map(|name| name.strip_prefix(QUESTION).or_else(|| name.strip_prefix(for_node.as_ref()?)));
        for answer in questions.map(|id| format!("{ANSWER}{id}")).filter(|answer| !names.contains(answer)) {
            tracing::warn!(
                "a copy of this cluster's data wants to use its backup; telling it that this node is alive"
            );
            self.put(&self.takeover_path(&answer), Bytes::new()).await?;
        }
        Ok(())
    }

    /// Returns whether a node of the cluster answers or saves a change within `patience`.
    pub async fn is_in_use(&self, patience: Duration) -> Result<bool> {
        if self.node_markers().await?.is_empty() {
            return Ok(false);
        }
        let before = self.ends().await?;
        // The other cluster may run a version that does not answer, but its changes give it away.
        Ok(self.is_answered(QUESTION, patience).await? || self.ends().await? != before)
    }

    /// Returns whether a process that writes here as this node answers within `patience`.
    pub async fn is_node_alive(&self, node: NodeId, patience: Duration) -> Result<bool> {
        self.is_answered(&node_question(node), patience).await
    }

    async fn is_answered(&self, prefix: &str, patience: Duration) -> Result<bool> {
        let id = format!("{:032x}", u128::from_be_bytes(new_id()));
        let question = format!("{prefix}{id}");
        let answer = format!("{ANSWER}{id}");
        self.put(&self.takeover_path(&question), Bytes::new()).await?;
        let answered = async {
            while !self.takeover_files().await?.contains(&answer) {
                tokio::time::sleep(ANSWER_POLL_INTERVAL).await;
            }
            Result::Ok(())
        };
        let is_answered = tokio::time::timeout(patience, answered).await.ok().transpose()?.is_some();
        for name in [question, answer] {
            // Backups work without the permission to delete.
            drop(self.files.delete(&self.takeover_path(&name)).await);
        }
        Ok(is_answered)
    }

    async fn ends(&self) -> Result<Vec<Option<Position>>> {
        let takeovers = self.takeovers().await?;
        let mut ends = Vec::new();
        for group in self.groups().await? {
            ends.push(self.group(group).end(&takeovers).await?);
        }
        Ok(ends)
    }

    async fn takeover_files(&self) -> Result<BTreeSet<String>> {
        self.cluster_files("takeovers").await
    }

    fn takeover_path(&self, name: &str) -> Path {
        self.cluster_path("takeovers", name)
    }

    /// Lists a directory of this cluster that belongs to no group.
    pub(super) async fn cluster_files(&self, directory: &str) -> Result<BTreeSet<String>> {
        let path = self.cluster_path(directory, "");
        let names = self.files.list(Some(&path));
        let names = names.map_ok(|file| file.location.filename().unwrap_or_default().to_owned());
        names.try_collect().await.map_err(|source| unreachable(path, source))
    }

    pub(super) fn cluster_path(&self, directory: &str, name: &str) -> Path {
        Path::from(format!("{CLUSTERS}/{}/{directory}/{name}", self.cluster))
    }
}

fn node_question(node: NodeId) -> String {
    format!("{NODE_QUESTION}{}-", node.0)
}

impl GroupFiles {
    /// Returns the recoveries of the cluster. Fails for a node that one of them has superseded.
    pub(crate) async fn check_writer(&self) -> Result<Takeovers> {
        let takeovers = self.repository.takeovers().await?;
        self.repository.writer.map_or(Ok(()), |own| takeovers.check_current(own))?;
        Ok(takeovers)
    }

    pub(crate) async fn takeovers(&self) -> Result<Takeovers> {
        self.repository.takeovers().await
    }

    /// Returns the last position of the group's current history in the manifest, which its replicas must have committed.
    pub async fn end(&self, takeovers: &Takeovers) -> Result<Option<Position>> {
        let manifest = match self.manifest().await {
            Err(error) if error.is_loss() => return Ok(None),
            manifest => manifest?,
        };
        let ends = manifest.lines.iter().flat_map(|(line, recorded)| {
            let runs = recorded.runs.iter().map(|run| (run.from, run.ended));
            let segments = recorded.log_ends.iter().map(|segment| (segment.last, segment.time));
            runs.chain(segments).map(move |(at, time)| (takeovers.of_term(at.term), line, at, time))
        });
        Ok(ends
            .max()
            .filter(|(_, line, at, time)| takeovers.is_current(**line, *at, *time))
            .map(|(_, _, at, _)| at))
    }
}
