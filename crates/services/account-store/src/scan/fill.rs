//! Brings the pages of a local replica up to date, whether it leads or not.
//!
//! It adds the entries that accounts in use lack, and drops the pages that no mailbox needs: those of deleted mailboxes and of unused
//! accounts, and those that a page of another level has replaced.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use consensus::CallCost;
use futures::future::BoxFuture;
use mailstore::command::Subject;
use mailstore::last_use::UseWatch;
use mailstore::mailbox::Mailbox;
use mailstore::time::Timestamp;
use mailstore::{AccountId, BlobId, GroupId, StoreError, Uid, UidSet};
use mailstore_engine::read;
use mailstore_engine::rows::ReadRows;
use replicas::{
    GroupPages, PAGE_LEVELS, PageId, Purpose, SummaryForm, SummaryReader, VersionedSummary, is_not_here,
};
use throttle::{DiskJob, DiskPace};

use super::placement::{at_level, place};
use super::{FEW_MESSAGES, Listed};
use crate::store::AccountStore;

/// The pages of an account are filled and kept for this many days after its last use.
const ACTIVE_DAYS: u16 = 90;
/// The number of message records that one query reads.
const LISTED_RECORDS: usize = 4096;
/// The number of summaries that one step reads singly.
const STEP_READS: usize = 8;
/// If more accounts of a group fail, the fault is the node's, and no page is dropped. Telling their pages from others costs a read for each.
const FAILED_ACCOUNTS_MAX: usize = 16;

/// What a visit of a group has done.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct FillReport {
    /// Entries that were added to pages.
    pub added: usize,
    /// Pages that were written.
    pub written: usize,
    /// Pages that were dropped.
    pub dropped: u64,
}

/// What happens to the pages of an account. The order is that of the visits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Care {
    /// The account was last used at this time.
    Fill(Reverse<Timestamp>),
    /// No recent use is recorded, but there may have been one.
    Keep,
}

/// A page, compared with the messages that belong in it.
struct PageDiff {
    page: PageId,
    wanted: BTreeSet<BlobId>,
    /// The messages that the page lacks, apart from those whose bodies are not on this node.
    lacking: Vec<Listed>,
    /// Whether most of the page's entries are of messages that have left it.
    is_bloated: bool,
}

/// One visit of a group.
struct Fill {
    store: AccountStore,
    group: GroupId,
    reader: SummaryReader,
    pages: GroupPages,
    pace: DiskPace,
    /// The pages that the mailboxes visited so far need.
    needed: Vec<PageId>,
    /// The accounts whose visit has failed. It is unknown which pages they need, so all of theirs stay.
    failed: BTreeSet<AccountId>,
    /// The first failure of an account.
    outcome: Result<(), StoreError>,
    report: FillReport,
}

impl AccountStore {
    /// Fills and prunes the pages of a group, under the pacer. Stops if the disk is short of space.
    ///
    /// # Errors
    /// If rows cannot be read or pages cannot be written. An account that fails keeps its pages, and the others are still filled and pruned.
    pub fn fill_pages(&self, group: GroupId) -> BoxFuture<'static, Result<FillReport, StoreError>> {
        Box::pin(Fill::new(self, group).run())
    }

    /// Updates the size of a group's pages in the metrics.
    pub fn measure_pages(&self, group: GroupId) -> BoxFuture<'static, Result<(), StoreError>> {
        let fill = Fill::new(self, group);
        Box::pin(async move { fill.step(GroupPages::measure).await? })
    }
}

impl Fill {
    fn new(store: &AccountStore, group: GroupId) -> Self {
        let content = store.content_store();
        let reader = content.summaries(group, Purpose::Any);
        Self {
            store: store.clone(),
            group,
            pages: reader.pages(),
            reader: reader.in_form(SummaryForm::Slim).without_caching(),
            pace: content.pacer().pace(DiskJob::Indexing),
            needed: Vec::new(),
            failed: BTreeSet::new(),
            outcome: Ok(()),
            report: FillReport::default(),
        }
    }

    async fn run(mut self) -> Result<FillReport, StoreError> {
        let began = self.store.steady_now();
        for (care, account) in self.accounts().await? {
            if !self.step(GroupPages::has_room).await? {
                tracing::info!(group = self.group.0, "the disk is short of space; not filling pages");
                return self.outcome.map(|()| self.report);
            }
            if let Err(error) = self.visit_account(account, care).await {
                self.skip_account(account, error);
            }
        }
        if self.failed.len() <= FAILED_ACCOUNTS_MAX {
            let needed = std::mem::take(&mut self.needed);
            let failed = std::mem::take(&mut self.failed);
            let dropped = self.step(move |pages| pages.retain(&needed, &failed, began));
            self.report.dropped = dropped.await??;
        }
        self.outcome.map(|()| self.report)
    }

    /// Notes that an account has failed, unless it has only left the group.
    fn skip_account(&mut self, account: AccountId, error: StoreError) {
        if is_not_here(&error) {
            return;
        }
        if self.failed.len() < FAILED_ACCOUNTS_MAX {
            tracing::warn!(group = self.group.0, %account, %error, "failed to fill the pages of an account; keeping those that it has");
        }
        self.failed.insert(account);
        if self.outcome.is_ok() {
            self.outcome = Err(error);
        }
    }

    /// Lists the accounts that may be in use, the last used first. An unreadable one is skipped.
    async fn accounts(&mut self) -> Result<Vec<(Care, AccountId)>, StoreError> {
        let replication = self.store.replication();
        let now = self.store.steady_now();
        let active_since = now.before(Duration::from_hours(24) * u32::from(ACTIVE_DAYS));
        let watched = replication
            .known_topology()
            .and_then(|topology| topology.use_watched_since())
            .and_then(|since| UseWatch { since, now }.last_days(ACTIVE_DAYS).ok());
        let care_of = move |rows: &dyn ReadRows| -> Result<Option<Care>, StoreError> {
            Ok(read::account_info(rows)?.and_then(|info| match info.last_use {
                Some(used) if used >= active_since => Some(Care::Fill(Reverse(used))),
                _ if watched.is_some_and(|period| period.is_unused(&info)) => None,
                _ => Some(Care::Keep),
            }))
        };
        let mut accounts = Vec::<(Care, AccountId)>::new();
        let mut walk = self.store.walk(self.group, DiskJob::Indexing).on_any_replica();
        while let Some(scanned) = walk.step(care_of).await? {
            for (account, read) in scanned {
                match read {
                    Ok(Ok(care)) => accounts.extend(care.map(|care| (care, account))),
                    Ok(Err(error)) | Err(error) => self.skip_account(account, error),
                }
            }
        }
        accounts.sort_unstable();
        Ok(accounts)
    }

    async fn visit_account(&mut self, account: AccountId, care: Care) -> Result<(), StoreError> {
        let mailboxes = self.query(account, |rows| Ok(read::mailboxes(rows)?)).await?;
        for mailbox in mailboxes {
            if mailbox.messages as usize >= FEW_MESSAGES {
                self.visit_mailbox(account, &mailbox, care).await?;
            }
        }
        Ok(())
    }

    /// Visits the messages of one widest page at a time, which bounds the memory.
    async fn visit_mailbox(
        &mut self,
        account: AccountId,
        mailbox: &Mailbox,
        care: Care,
    ) -> Result<(), StoreError> {
        let id = mailbox.id;
        let widest = |message: &Listed| message.page(account, PAGE_LEVELS - 1);
        let mut messages = Vec::<Listed>::new();
        let mut next = Some(Uid::MIN);
        while let Some(first) = next {
            let uids = UidSet::range(first, Uid::MAX);
            let records =
                self.query(account, move |rows| Ok(read::present_messages(rows, id, &uids, LISTED_RECORDS)?));
            let records = records.await?;
            next = records.get(LISTED_RECORDS - 1).and_then(|last| last.uid.next());
            messages.extend(records.iter().map(|record| Listed::of(id, record)));
            let open = next.and(messages.last()).map(widest);
            let rest = messages.split_off(messages.partition_point(|message| Some(widest(message)) != open));
            let complete = std::mem::replace(&mut messages, rest);
            if care == Care::Keep || mailbox.is_virtual {
                // Readers write these, at the level that suits what they want.
                for level in 0..PAGE_LEVELS {
                    self.needed.extend(at_level(account, &complete, 0..complete.len(), level).into_keys());
                }
            } else {
                self.fill(account, &complete).await?;
            }
        }
        Ok(())
    }

    /// Writes the pages of some messages of a mailbox, as far as that pays.
    async fn fill(&mut self, account: AccountId, messages: &[Listed]) -> Result<(), StoreError> {
        let mut diffs = Vec::<PageDiff>::new();
        for (page, positions) in place(account, messages) {
            self.needed.push(page);
            let members = positions.into_iter().map(|at| messages[at]).collect();
            diffs.push(self.compare(page, members).await?);
        }
        // Fewer cost a reader little, and would have the newest page written every day.
        let is_due = diffs.iter().map(|diff| diff.lacking.len()).sum::<usize>() >= FEW_MESSAGES;
        for diff in diffs {
            if diff.is_bloated || (is_due && !diff.lacking.is_empty()) {
                let summaries = self.summaries(account, diff.page, &diff.lacking).await?;
                self.report.added += summaries.len();
                self.report.written += 1;
                self.step(move |pages| pages.update(diff.page, &diff.wanted, summaries)).await??;
            }
        }
        Ok(())
    }

    async fn compare(&self, page: PageId, mut members: Vec<Listed>) -> Result<PageDiff, StoreError> {
        let store = self.store.clone();
        let group = self.group;
        self.step(move |pages| {
            let stored = pages.blobs_of(page);
            let wanted: BTreeSet<_> = members.iter().map(|message| message.blob).collect();
            members.retain(|message| {
                !stored.contains(&message.blob) && store.content_store().has(group, message.blob)
            });
            PageDiff {
                page,
                is_bloated: 2 * stored.difference(&wanted).count() > stored.len(),
                wanted,
                lacking: members,
            }
        })
        .await
    }

    /// Reads the summaries that a page lacks: from the pages of other levels, or else singly. One that cannot be read is left out.
    async fn summaries(
        &self,
        account: AccountId,
        target: PageId,
        lacking: &[Listed],
    ) -> Result<Vec<(BlobId, VersionedSummary)>, StoreError> {
        let mut found = BTreeMap::<BlobId, VersionedSummary>::new();
        for level in 0..PAGE_LEVELS {
            let misses: Vec<_> =
                (0..lacking.len()).filter(|at| !found.contains_key(&lacking[*at].blob)).collect();
            for (page, positions) in at_level(account, lacking, misses, level) {
                if page != target && positions.len() >= FEW_MESSAGES {
                    let blobs: Vec<_> = positions.into_iter().map(|at| lacking[at].blob).collect();
                    let reader = self.reader.clone();
                    let read = self.step(move |_| {
                        let hits = reader.read_page(page, &blobs).summaries;
                        blobs
                            .into_iter()
                            .zip(hits)
                            .filter_map(|(blob, hit)| Some((blob, hit?)))
                            .collect::<Vec<_>>()
                    });
                    found.extend(read.await?);
                }
            }
        }
        // Their order is that of arrival, and so that of the segments.
        let mut misses: Vec<_> = lacking.iter().map(|message| message.blob).collect();
        misses.retain(|blob| !found.contains_key(blob));
        for blobs in misses.chunks(STEP_READS) {
            let blobs = blobs.to_vec();
            let reader = self.reader.clone();
            let read = self.step(move |_| {
                let read = blobs.into_iter().filter_map(|blob| Some((blob, reader.read(blob)?)));
                read.collect::<Vec<_>>()
            });
            found.extend(read.await?);
        }
        Ok(found.into_iter().collect())
    }

    /// Runs a query on the local rows of an account, when the pacer allows.
    async fn query<T, Q>(&self, account: AccountId, query: Q) -> Result<T, StoreError>
    where
        T: Send + 'static,
        Q: FnOnce(&dyn ReadRows) -> Result<T, StoreError> + Send + 'static,
    {
        let subject = Subject::Account(account);
        let query = self.store.query_local(CallCost::Long, self.group, subject, query);
        self.pace.query(query).await
    }

    /// Runs blocking work, when the pacer allows.
    async fn step<T, W>(&self, work: W) -> Result<T, StoreError>
    where
        T: Send + 'static,
        W: FnOnce(&GroupPages) -> T + Send + 'static,
    {
        self.pace.ready().await;
        let pace = self.pace.clone();
        let pages = self.pages.clone();
        let step = move || pace.step(|| work(&pages));
        self.store.content_pool().run(step).await
    }
}
