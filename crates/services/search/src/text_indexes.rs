//! Full-text indexes, one for each group that has a replica on this node.
//!
//! A large account is indexed once it has been searched: first the messages that this search scanned, then the rest and
//! all later mail (`text_maintenance.rs`). Searches read what is not indexed yet (`deferred.rs`). Accounts that are never
//! searched cost nothing. Each replica has its own index.

mod accounts;
mod compaction;
mod deferred;
mod queue;
mod response_cache;
mod scan_counts;
mod stats;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::sync::Arc;
use std::{fs, io};

use account_store::ContentReader;
use disk::{Disk, DiskPath};
use fts::{ContentKey, Error, Grams, IndexLookup, IndexQuery, OwnerKey, TextIndex};
use lru::LruCache;
use mail_message::search::text_version;
use mailstore::{AccountId, BlobId, GroupId, ModSeq};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use crate::attachments::{EXTRACT_VERSION, MessageBody};
use crate::candidate::{Content, ReadExtract};
use crate::text::indexed_text;
use accounts::CompleteAccounts;
use compaction::CompactionState;
use deferred::DeferredMessages;
use queue::Queue;
use response_cache::ResponseCache;
use scan_counts::ScanCounts;
use stats::IndexStats;

pub(crate) use deferred::SCANS_PER_COMMIT;
pub(crate) use queue::Batch;
pub use stats::TextIndexMetrics;

/// Maximum number of indexes kept open besides those in use. Each holds a few open files and little memory.
const OPEN_MAX: usize = 64;
/// Maximum number of encrypted indexes kept open. Each holds part of its files in memory.
const ENCRYPTED_OPEN_MAX: usize = 8;

/// Capacity of each of the two indexing queues: 32 MiB of blob ids. Messages that do not fit are indexed later.
const WAITING_MAX: usize = 1024 * 1024;

/// Number of failures after which only searches add to an index, since one of its messages may be the cause.
const FAILURES_MAX: u32 = 3;

/// The full-text indexes of a node.
pub struct TextIndexes {
    directory: PathBuf,
    /// The encrypting disk, and the directory's path on it.
    encrypted: Option<(Arc<dyn Disk>, DiskPath)>,
    /// Identifies the indexed text. An index of another version is discarded.
    version: String,
    opened: Mutex<LruCache<GroupId, Arc<TextIndex>>>,
    compactions: Mutex<CompactionState>,
    stats: Mutex<IndexStats>,
    complete_accounts: Mutex<CompleteAccounts>,
    responses: Mutex<ResponseCache>,
    scan_counts: Mutex<ScanCounts>,
    deferred: Mutex<DeferredMessages>,
    waiting: Mutex<Waiting>,
    arrived: Notify,
    /// Groups whose indexes should be completed immediately.
    rebuild_requests: Mutex<BTreeSet<GroupId>>,
    order: Notify,
}

/// Messages queued for indexing.
struct Waiting {
    /// Messages that searches had to scan.
    searched: Queue,
    /// The remaining messages of searched accounts.
    others: Queue,
    /// The groups that are being indexed. An index takes one batch at a time.
    busy: BTreeSet<GroupId>,
}

/// The priority of messages queued for indexing.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum IndexPriority {
    /// The messages were searched, and probably will be again.
    Searched,
    /// Background indexing.
    None,
}

/// Returns the index key of a blob.
pub(crate) fn key_of(blob: BlobId) -> ContentKey {
    let (prefix, _) = blob.0.split_first_chunk().expect("invariant: a hash is longer than a key");
    ContentKey(u128::from_be_bytes(*prefix))
}

impl TextIndexes {
    /// The place of the indexes in the data directory. They can be rebuilt at any time.
    pub const DIRECTORY: &str = "text";

    /// Creates the indexes below a directory, which may be missing, and measures their sizes.
    #[must_use]
    pub fn new(directory: PathBuf) -> Self {
        Self::with_storage(directory, None)
    }

    /// Creates the indexes below a directory, encrypted by a disk that has the directory at the given path.
    #[must_use]
    pub fn encrypted(directory: PathBuf, disk: Arc<dyn Disk>, path: DiskPath) -> Self {
        Self::with_storage(directory, Some((disk, path)))
    }

    fn with_storage(directory: PathBuf, encrypted: Option<(Arc<dyn Disk>, DiskPath)>) -> Self {
        let indexes = Self {
            directory,
            encrypted,
            version: text_version(),
            opened: Mutex::new(LruCache::unbounded()),
            compactions: Mutex::default(),
            stats: Mutex::default(),
            complete_accounts: Mutex::default(),
            responses: Mutex::default(),
            scan_counts: Mutex::default(),
            deferred: Mutex::default(),
            waiting: Mutex::new(Waiting {
                searched: Queue::new(WAITING_MAX),
                others: Queue::new(WAITING_MAX),
                busy: BTreeSet::new(),
            }),
            arrived: Notify::new(),
            rebuild_requests: Mutex::default(),
            order: Notify::new(),
        };
        indexes.present().for_each(|group| indexes.measure(group));
        indexes
    }

    /// Says whether the indexes have the text of attachments.
    pub(crate) fn with_attachments(mut self, has_attachments: bool) -> Self {
        if has_attachments {
            self.version = format!("{}-attachments{EXTRACT_VERSION}", self.version);
        }
        self
    }

    /// Queries which messages of an account cannot contain some texts. Blocks. On an error, the caller scans all
    /// messages.
    pub(crate) fn lookup(
        &self,
        group: GroupId,
        account: AccountId,
        queries: &[IndexQuery],
    ) -> Result<Arc<IndexLookup>, Error> {
        let before = self.responses.lock().last((group, account)).unwrap_or_default();
        let lookup = if self.has(group) {
            self.with(group, |index| index.lookup_again(OwnerKey(account.0), queries, &before))?
        } else {
            // The index is created on the first addition: the disk may have no space even for an empty one.
            IndexLookup::default()
        };
        let lookup = Arc::new(lookup);
        if !queries.is_empty() {
            self.responses.lock().insert((group, account), queries, &lookup);
        }
        Ok(lookup)
    }

    /// Returns the cached response to these queries if they were just run. A search of all mailboxes of an account
    /// repeats them for each mailbox.
    pub(crate) fn cached_response(
        &self,
        group: GroupId,
        account: AccountId,
        queries: &[IndexQuery],
    ) -> Option<Arc<IndexLookup>> {
        self.responses.lock().find((group, account), queries)
    }

    /// Counts messages that a search would scan without the index, and returns their sum over the recent searches with
    /// the same queries.
    pub(crate) fn count_scans(&self, account: AccountId, queries: &[IndexQuery], messages: u64) -> u64 {
        self.scan_counts.lock().add(account, queries, messages)
    }

    /// Queues messages that a search had to scan.
    pub(crate) fn enqueue_searched(&self, group: GroupId, account: AccountId, messages: &[BlobId]) {
        self.waiting.lock().searched.add(group, account, messages);
        self.arrived.notify_waiters();
    }

    /// Notes a few messages that a search had to scan, with their total size, and queues them once the scans in their group
    /// have cost as much as a commit.
    pub(crate) fn defer_searched(
        &self,
        group: GroupId,
        account: AccountId,
        messages: &[BlobId],
        bytes: usize,
    ) {
        let due = self.deferred.lock().add(group, account, messages, bytes);
        if due.is_empty() {
            return;
        }
        tracing::debug!(
            group = group.0,
            scans = due.len(),
            "queueing messages that searches keep reading for indexing"
        );
        // One lock for all, so that they make one batch.
        let mut waiting = self.waiting.lock();
        for (account, blob) in due {
            waiting.searched.add(group, account, &[blob]);
        }
        self.arrived.notify_waiters();
    }

    /// Queues a message again whose batch had no time left for its attachments.
    pub(crate) fn postpone(&self, message: MessageBody) {
        self.waiting.lock().others.add(message.group, message.account, &[message.blob]);
        self.arrived.notify_waiters();
    }

    /// Returns the persisted list of a group's indexed accounts. Blocks.
    pub(crate) fn listed(&self, group: GroupId) -> BTreeSet<AccountId> {
        accounts::read(&self.list(group))
    }

    /// Returns a group's indexed accounts, including recently searched ones. Blocks.
    pub(crate) fn accounts(&self, group: GroupId) -> Result<BTreeSet<AccountId>, Error> {
        let mut accounts = self.listed(group);
        if self.has(group) {
            let owners = self.with(group, TextIndex::owners)?;
            accounts.extend(owners.into_iter().map(|owner| AccountId(owner.0)));
        }
        Ok(accounts)
    }

    /// Persists the list of a group's indexed accounts. Blocks.
    pub(crate) fn persist_accounts(&self, group: GroupId, accounts: &BTreeSet<AccountId>) {
        self.complete_accounts.lock().retain(group, |account| accounts.contains(&account));
        if *accounts == self.listed(group) {
            return;
        }
        let kept = fs::create_dir_all(self.index_directory(group));
        let kept = kept.and_then(|()| accounts::write(&self.list(group), accounts));
        if let Err(error) = kept {
            tracing::debug!(group = group.0, %error, "failed to write the list of indexed accounts; will retry");
        }
    }

    /// Returns whether an account has to be [completed](Self::complete): not if it was complete at this modification
    /// sequence, and not while the queue is full.
    pub(crate) fn may_be_incomplete(&self, group: GroupId, account: AccountId, modseq: ModSeq) -> bool {
        !self.complete_accounts.lock().has((group, account), modseq)
            && self.waiting.lock().others.has_capacity()
    }

    /// Queues an account's unindexed messages at low priority. `messages` are all that it has at this modification
    /// sequence; those without local content are skipped. Blocks.
    pub(crate) fn complete(
        &self,
        group: GroupId,
        account: AccountId,
        modseq: ModSeq,
        mut messages: Vec<BlobId>,
        is_here: impl Fn(BlobId) -> bool,
    ) -> Result<(), Error> {
        if messages.is_empty() || self.stats.lock().failures_of(group) >= FAILURES_MAX {
            return Ok(());
        }
        let losses = self.complete_accounts.lock().losses();
        let known = self.lookup(group, account, &[])?;
        messages.retain(|blob| !known.knows(key_of(*blob)));
        if messages.is_empty() {
            self.complete_accounts.lock().mark_complete((group, account), modseq, losses);
            return Ok(());
        }
        messages.retain(|blob| is_here(*blob));
        self.waiting.lock().others.add(group, account, &messages);
        self.arrived.notify_waiters();
        Ok(())
    }

    /// Returns whether a group has an index.
    pub(crate) fn has(&self, group: GroupId) -> bool {
        TextIndex::is_in(&self.index_directory(group))
    }

    /// Returns the number of messages queued for indexing.
    #[must_use]
    pub fn waiting(&self) -> usize {
        let waiting = self.waiting.lock();
        waiting.searched.len() + waiting.others.len()
    }

    /// Waits for the next batch to index. Its group gets no other until it is [finished](Self::finish).
    pub(crate) async fn next(&self) -> (Batch, IndexPriority) {
        loop {
            let arrived = self.arrived.notified();
            if let Some((batch, priority)) = self.take() {
                self.waiting.lock().busy.insert(batch.group);
                return (batch, priority);
            }
            arrived.await;
        }
    }

    pub(crate) fn finish(&self, group: GroupId) {
        self.waiting.lock().busy.remove(&group);
        self.arrived.notify_waiters();
    }

    /// Waits until searched messages are queued, and leaves them for [`next`](Self::next).
    pub(crate) async fn wait_for_searched(&self) {
        loop {
            let arrived = self.arrived.notified();
            if self.waiting.lock().searched.len() > 0 {
                return;
            }
            arrived.await;
        }
    }

    fn take(&self) -> Option<(Batch, IndexPriority)> {
        let Waiting { searched, others, busy } = &mut *self.waiting.lock();
        match searched.take(busy) {
            Some(batch) => Some((batch, IndexPriority::Searched)),
            None => others.take(busy).map(|batch| (batch, IndexPriority::None)),
        }
    }

    /// Indexes messages, skipping those whose content cannot be read locally. Blocks for a time proportional to their
    /// size. If `stop` is cancelled, the batch is left for later. Returns the messages that it has skipped for lack of an extract.
    pub(crate) fn add<R: ContentReader>(
        &self,
        batch: &Batch,
        reader_of: impl Fn(AccountId) -> R,
        read_extract: Option<ReadExtract<'_>>,
        stop: &CancellationToken,
    ) -> Result<Vec<MessageBody>, Error> {
        let mut skipped = Vec::new();
        self.with(batch.group, |index| {
            let mut unknown = Vec::new();
            for (account, messages) in &batch.messages {
                let owner = OwnerKey(account.0);
                let known = index.lookup(owner, &[])?;
                let messages: Vec<_> =
                    messages.iter().filter(|blob| !known.knows(key_of(**blob))).copied().collect();
                if !messages.is_empty() {
                    unknown.push((*account, messages));
                }
            }
            if unknown.is_empty() {
                return Ok(());
            }
            let mut change = index.change()?;
            let mut grams = Grams::default();
            for (account, messages) in unknown {
                let reader = reader_of(account);
                for blob in messages {
                    if stop.is_cancelled() {
                        return Ok(());
                    }
                    let mut content = Content::new(blob, &reader);
                    content.read_extract = read_extract;
                    let text = indexed_text(&mut content, &mut grams);
                    if content.lacks_extract {
                        let group = batch.group;
                        skipped.push(MessageBody { group, account, blob });
                    } else if let Ok((header, body)) = text {
                        change.add(OwnerKey(account.0), key_of(blob), &header, &body)?;
                    }
                }
            }
            change.commit()
        })?;
        self.responses.lock().invalidate(batch.group);
        self.measure(batch.group);
        Ok(skipped)
    }

    /// Removes the indexes of groups that no longer have a replica on this node. Blocks.
    pub(crate) fn retain(&self, groups: &[GroupId]) {
        for group in self.present().filter(|group| !groups.contains(group)) {
            self.discard(group);
            if let Err(error) = fs::remove_dir_all(self.index_directory(group)) {
                tracing::debug!(group = group.0, %error, "failed to remove a full-text index; will retry");
            }
        }
    }

    /// Discards the largest index, but keeps its list of accounts. Blocks.
    pub(crate) fn discard_largest(&self) {
        let largest = self.stats.lock().largest();
        if let Some(group) = largest {
            tracing::info!(group = group.0, "discarding a full-text index to free disk space for mail");
            self.list_searched(group);
            self.discard(group);
        }
    }

    /// Adds recently searched accounts to the persisted list, before a readable index is discarded.
    fn list_searched(&self, group: GroupId) {
        // If the index is unreadable, the list of the last hourly run remains.
        if let Ok(accounts) = self.accounts(group) {
            self.persist_accounts(group, &accounts);
        }
    }

    /// Lists the groups that have a directory.
    fn present(&self) -> impl Iterator<Item = GroupId> {
        fs::read_dir(&self.directory)
            .into_iter()
            .flatten()
            .flatten()
            .filter_map(|location| location.file_name().to_str()?.parse().ok().map(GroupId))
    }

    /// Discards a group's index and requests a rebuild for the same accounts. Blocks.
    pub(crate) fn rebuild(&self, group: GroupId) {
        self.list_searched(group);
        self.discard(group);
        self.stats.lock().reset_failures(group);
        self.request_completion(group);
    }

    /// Has the messages that a group's index lacks queued without waiting for the next periodic completion.
    pub(crate) fn request_completion(&self, group: GroupId) {
        self.rebuild_requests.lock().insert(group);
        self.order.notify_one();
    }

    /// Waits for a group whose index should be completed immediately.
    pub(crate) async fn next_rebuild(&self) -> GroupId {
        loop {
            let rebuild_requests = self.rebuild_requests.lock().pop_first();
            if let Some(group) = rebuild_requests {
                return group;
            }
            self.order.notified().await;
        }
    }

    /// Runs an operation on a group's index, and discards the index if it fails.
    fn with<T>(&self, group: GroupId, act: impl FnOnce(&TextIndex) -> Result<T, Error>) -> Result<T, Error> {
        let index = self.open(group)?;
        // Corruption can also surface as a panic in the library.
        let done = catch_unwind(AssertUnwindSafe(|| act(&index)));
        let done = done.unwrap_or_else(|_| Err(Error::Damaged("a file".to_owned())));
        done.inspect_err(|error| self.discard_failed(group, &index, error))
    }

    fn open(&self, group: GroupId) -> Result<Arc<TextIndex>, Error> {
        let mut opened = self.opened.lock();
        if let Some(index) = opened.get(&group) {
            return Ok(Arc::clone(index));
        }
        let index = self.open_from_disk(group);
        let index = Arc::new(index.inspect_err(|_| self.stats.lock().failed(group))?);
        self.stats.lock().opened(group, index.origin());
        opened.put(group, Arc::clone(&index));
        // An index in use stays open: a group must not have two instances.
        let mut unused = opened.iter().rev().filter(|(_, index)| Arc::strong_count(index) == 1);
        let open_max = match self.encrypted {
            Some(_) => ENCRYPTED_OPEN_MAX,
            None => OPEN_MAX,
        };
        if opened.len() > open_max
            && let Some(unused) = unused.next().map(|(group, _)| *group)
        {
            opened.pop(&unused);
        }
        Ok(index)
    }

    fn open_from_disk(&self, group: GroupId) -> Result<TextIndex, Error> {
        let location = self.index_directory(group);
        let Some((disk, path)) = &self.encrypted else {
            return TextIndex::open(&location, &self.version);
        };
        let path = path.join(&group.0.to_string()).map_err(io::Error::other)?;
        TextIndex::open_on(disk, &path, &location, &self.version)
    }

    /// Discards a failed index, unless that has already happened. In that case the failure was expected, and does not
    /// count against its replacement.
    fn discard_failed(&self, group: GroupId, index: &Arc<TextIndex>, error: &Error) {
        let mut opened = self.opened.lock();
        if !opened.peek(&group).is_some_and(|known| Arc::ptr_eq(known, index)) {
            return;
        }
        tracing::warn!(group = group.0, %error, "full-text index failed; rebuilding it");
        self.stats.lock().failed(group);
        self.remove(group, &mut opened);
    }

    /// Discards the index of a group.
    fn discard(&self, group: GroupId) {
        self.remove(group, &mut self.opened.lock());
    }

    /// The caller holds the lock on `opened`, so no index is opened concurrently.
    fn remove(&self, group: GroupId, opened: &mut LruCache<GroupId, Arc<TextIndex>>) {
        opened.pop(&group);
        self.deferred.lock().take(group);
        self.compactions.lock().forget(group);
        self.complete_accounts.lock().lost(group);
        if let Err(error) = TextIndex::remove(&self.index_directory(group)) {
            tracing::debug!(group = group.0, %error, "failed to remove a full-text index; will retry");
        }
        self.measure(group);
    }

    fn measure(&self, group: GroupId) {
        let usage = TextIndex::usage(&self.index_directory(group));
        self.stats.lock().measured(group, usage.bytes);
    }

    fn index_directory(&self, group: GroupId) -> PathBuf {
        self.directory.join(group.0.to_string())
    }

    fn list(&self, group: GroupId) -> PathBuf {
        self.index_directory(group).join("accounts")
    }
}
