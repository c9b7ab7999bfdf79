//! SEARCH, SORT and THREAD in one mailbox.

mod cached_keys;
mod candidates;
mod prefilter;

use std::ops::Range;
use std::sync::Arc;

use account_store::{GroupContent, JointWait, Listed, Owner, ScanKind, SummaryForm};
use fts::IndexQuery;
use futures::future::BoxFuture;
use futures::{StreamExt, TryStreamExt};
use mailstore::ids::{MailboxId, ModSeq};
use mailstore::mailbox::Mailbox;
use mailstore::message::{MessageRecord, MessageState};
use mailstore::ports::Caller;
use mailstore::query::MailboxRef;
use mailstore::rights::Rights;
use mailstore::search::{
    Comparator, SearchKey, SearchProgram, SearchResult, SortCriterion, SortKey, ThreadMember, ThreadProgram,
};
use mailstore::{AccountId, BlobId, GroupId, StoreError, UidSet};
use tokio::time::Instant;

use crate::attachments::{Attachments, EXTRACT_VERSION, MessageBody};
use crate::candidate::{Candidate, FoundMessage, ReadExtract};
use crate::cpu_budget::CpuBudget;
use crate::matcher::Matcher;
use crate::order::SortForm;
use crate::service::SearchService;
use crate::text::casemap;
use crate::text_indexes::{SCANS_PER_COMMIT, TextIndexes};
use candidates::Candidates;

/// Number of messages prefiltered per row query.
const PREFILTER_BATCH_MESSAGES: usize = 16 * 1024;
/// Number of messages per batch when bodies may have to be read.
const BATCH_MESSAGES: usize = 512;
/// Number of messages per batch when summaries suffice: enough to amortise the thread wake-up.
const BATCH_SUMMARIES: usize = 2048;
/// Number of batches processed concurrently. One search must not occupy every CPU.
const CONCURRENT_BATCHES: usize = 2;

/// Minimum number of messages that a query of the full-text index must serve. Fewer are scanned as quickly, unless the
/// index's response is cached.
const INDEX_QUERY_MESSAGES_MIN: u64 = 500;

/// The index tests the words of about this many messages in the time that a scan of one message takes.
const INDEXED_MESSAGES_PER_SCAN: u64 = 128;

impl SearchService {
    /// Searches a mailbox that the caller may read, and sorts the matches if the program asks for it.
    pub fn search<'a>(
        &'a self,
        caller: &'a Caller,
        mailbox: MailboxId,
        program: SearchProgram,
    ) -> BoxFuture<'a, Result<SearchResult, StoreError>> {
        Box::pin(async move { self.begin_search(caller, mailbox).await?.search(program).await })
    }

    /// Searches a mailbox that the caller may read, and groups the matches into threads.
    pub fn threads<'a>(
        &'a self,
        caller: &'a Caller,
        mailbox: MailboxId,
        program: ThreadProgram,
    ) -> BoxFuture<'a, Result<Vec<ThreadMember>, StoreError>> {
        Box::pin(async move { self.begin_search(caller, mailbox).await?.threads(program).await })
    }

    /// Authorises a search in a mailbox and returns its context.
    async fn begin_search(
        &self,
        caller: &Caller,
        mailbox: MailboxId,
    ) -> Result<MailboxSearch<'_>, StoreError> {
        let reference = MailboxRef::Id(mailbox);
        Ok(MailboxSearch {
            service: self,
            group: self.store.authorise_in(caller, &reference, Rights::READ).await?,
            account: caller.owner,
            mailbox,
            since: ModSeq::ZERO,
            budget: self.new_budget(),
            attachments: self.attachments.as_ref(),
        })
    }
}

/// The scope of a search.
pub(crate) struct MailboxSearch<'a> {
    pub(crate) service: &'a SearchService,
    pub(crate) group: GroupId,
    pub(crate) account: AccountId,
    pub(crate) mailbox: MailboxId,
    /// Only messages changed after this are considered.
    pub(crate) since: ModSeq,
    pub(crate) budget: CpuBudget,
    /// `None` if it leaves out the text of attachments.
    pub(crate) attachments: Option<&'a Attachments>,
}

/// The messages that match a search key.
struct SearchMatches {
    /// Ascending by UID.
    messages: Vec<FoundMessage>,
    /// The mailbox as of the start of the search.
    mailbox: Mailbox,
}

/// The result of scanning the content of a batch.
#[derive(Default)]
struct ScanResult {
    messages: Vec<FoundMessage>,
    /// Messages whose bodies were read because they are not indexed.
    unknown: Vec<BlobId>,
    /// Their total size.
    unknown_bytes: usize,
    /// Messages that cannot be matched until the text of their attachments has been extracted.
    undecided: Vec<(MessageState, MessageRecord)>,
}

/// When the messages that a search had to read are indexed.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Indexing {
    AtOnce,
    /// They are too few to pay for a commit.
    Deferred,
}

impl MailboxSearch<'_> {
    /// Searches the messages that were in the mailbox when the search began.
    pub(crate) async fn search(&self, program: SearchProgram) -> Result<SearchResult, StoreError> {
        let comparator = program.comparator;
        let order = program.order;
        let is_by_relevancy = |criterion: &SortCriterion| criterion.key == SortKey::Relevancy;
        let with_relevancy = program.relevancy || order.iter().any(is_by_relevancy);
        let mut found = self.find(program.key, comparator, program.within, with_relevancy).await?;
        let sorted =
            if order.is_empty() { None } else { Some(self.sorted(&mut found, order, comparator).await?) };
        let messages = &found.messages;
        let mut result = SearchResult {
            uids: messages.iter().map(|message| message.uid).collect(),
            highest_modseq: messages.iter().map(|message| message.modseq).max(),
            ..SearchResult::default()
        };
        if program.relevancy {
            let listed = sorted.as_ref().unwrap_or(messages);
            result.relevancy = listed.iter().map(|message| message.relevancy).collect();
        }
        if let Some(sorted) = sorted {
            result.order = sorted.into_iter().map(|message| message.uid).collect();
        }
        Ok(result)
    }

    /// Returns the matching messages in sort order.
    async fn sorted(
        &self,
        found: &mut SearchMatches,
        order: Vec<SortCriterion>,
        comparator: Comparator,
    ) -> Result<Vec<FoundMessage>, StoreError> {
        let form = SortForm::new(&order, casemap(comparator), found.mailbox.messages);
        let keys = self.keys(&self.service.sort_key_cache, form, found).await?;
        let messages = found.messages.clone();
        let sort = move || keys.sorted(&order, &messages);
        self.service.store.search_pool().run(self.account, sort).await
    }

    /// Searches messages and groups the matches into threads.
    async fn threads(&self, program: ThreadProgram) -> Result<Vec<ThreadMember>, StoreError> {
        let mut found = self.find(program.key, program.comparator, program.within, false).await?;
        let form = casemap(program.comparator);
        let keys = self.keys(&self.service.thread_key_cache, form, &mut found).await?;
        let threads = move || keys.threads(program.algorithm, &found.messages);
        self.service.store.search_pool().run(self.account, threads).await?
    }

    /// Finds the matching messages, with their relevancy if requested.
    async fn find(
        &self,
        key: SearchKey,
        comparator: Comparator,
        within: UidSet,
        with_relevancy: bool,
    ) -> Result<SearchMatches, StoreError> {
        let began = Instant::now();
        let Candidates { mut matcher, mailbox, states, index_scope } =
            self.candidates(key, comparator, within).await?;
        let used_index = self.consult_index(&mut matcher, states.len() as u64, index_scope).await;
        let matcher = Arc::new(matcher);
        let size = if matcher.reads_bodies() { BATCH_MESSAGES } else { BATCH_SUMMARIES };
        let waits = JointWait::new(CONCURRENT_BATCHES);
        let mut messages = Vec::new();
        let mut unindexed = 0;
        for some in states.chunks(PREFILTER_BATCH_MESSAGES) {
            let prefiltered = self.prefilter(&matcher, some.to_vec(), with_relevancy).await?;
            let as_found = |state| FoundMessage::new(state, 0);
            let mut found: Vec<_> = prefiltered.matching.iter().map(as_found).collect();
            let batches: Vec<Arc<[_]>> = prefiltered.open.chunks(size).map(Arc::from).collect();
            unindexed +=
                prefiltered.open.iter().filter(|(_, record)| matcher.is_unindexed(record.blob)).count();
            let indexing = if used_index && unindexed < SCANS_PER_COMMIT {
                Indexing::Deferred
            } else {
                Indexing::AtOnce
            };
            let scan = |batch| self.batch(&matcher, batch, with_relevancy, indexing, &waits);
            let scanned = futures::stream::iter(batches).map(scan).buffered(CONCURRENT_BATCHES);
            found.append(&mut scanned.try_concat().await?);
            found.sort_unstable_by_key(|message| message.uid);
            messages.append(&mut found);
        }
        if !matcher.queries().is_empty() {
            self.service.times.record_search(began.elapsed(), used_index);
        }
        Ok(SearchMatches { messages, mailbox })
    }

    async fn has_packs(&self) -> bool {
        self.service.store.has_packs(self.group, self.account).await == Ok(true)
    }

    /// Returns whether scanning the candidates costs less than querying the index, whose response would serve `scope` messages.
    fn prefers_scan(
        &self,
        indexes: &TextIndexes,
        queries: &[IndexQuery],
        candidates: u64,
        scope: u64,
    ) -> bool {
        if scope < INDEX_QUERY_MESSAGES_MIN {
            return true;
        }
        if !queries.iter().any(IndexQuery::scans_words) {
            return false;
        }
        let scans_per_query = (scope / INDEXED_MESSAGES_PER_SCAN).min(INDEX_QUERY_MESSAGES_MIN);
        indexes.count_scans(self.account, queries, candidates) < scans_per_query
    }

    /// Gives the matcher the full-text index's response, if that is cached or [pays off](Self::prefers_scan). Returns
    /// whether any message of the account is indexed.
    async fn consult_index(&self, matcher: &mut Matcher, candidates: u64, scope: u64) -> bool {
        let queries = matcher.queries().to_vec();
        let group = self.group;
        let account = self.account;
        if queries.is_empty() {
            return false;
        }
        let Some(indexes) = self.service.text_indexes() else {
            return false;
        };
        let lookup = match indexes.cached_response(group, account, &queries) {
            Some(lookup) => lookup,
            // A scan of offloaded mail would download it.
            None if self.prefers_scan(&indexes, &queries, candidates, scope) && !self.has_packs().await => {
                return false;
            }
            None => {
                let ask = move || indexes.lookup(group, account, &queries);
                match self.service.store.search_pool().run(self.account, ask).await {
                    Ok(Ok(lookup)) => lookup,
                    Ok(Err(error)) => {
                        tracing::warn!(group = group.0, %error, "full-text index query failed; scanning messages instead");
                        return false;
                    }
                    Err(error) => {
                        tracing::warn!(
                            group = group.0, %error,
                            "failed to schedule a full-text index query; scanning messages instead"
                        );
                        return false;
                    }
                }
            }
        };
        let used_index = lookup.messages().next().is_some();
        matcher.set_index_response(lookup);
        if self.attachments.is_none() && self.service.attachments.is_some() {
            matcher.ignore_indexed_attachments();
        }
        used_index
    }

    /// Queues messages for indexing whose bodies had to be read.
    fn queue_for_indexing(&self, messages: &[BlobId], bytes: usize, indexing: Indexing) {
        if messages.is_empty() {
            return;
        }
        let Some(indexes) = self.service.text_indexes() else {
            return;
        };
        // Offloaded mail can be indexed only while it is in the cache.
        let is_local = |blob: &BlobId| self.service.store.content_store().has(self.group, *blob);
        if indexing == Indexing::Deferred && messages.iter().all(is_local) {
            indexes.defer_searched(self.group, self.account, messages, bytes);
        } else {
            indexes.enqueue_searched(self.group, self.account, messages);
        }
    }

    /// Returns the matches in a batch of messages.
    async fn batch(
        &self,
        matcher: &Arc<Matcher>,
        messages: Arc<[(MessageState, MessageRecord)]>,
        with_relevancy: bool,
        indexing: Indexing,
        waits: &JointWait,
    ) -> Result<Vec<FoundMessage>, StoreError> {
        let budget = self.budget.clone();
        let form = SummaryForm::slim_if(matcher.accepts_slim());
        let kind = if matcher.reads_bodies() { ScanKind::Bodies } else { ScanKind::Headers };
        let listed = messages.iter().map(|(_, record)| Listed::of(self.mailbox, record)).collect();
        let extracts = self.attachments.map(|_| self.service.store.content_store().extracts(self.group));
        let shared = Arc::clone(matcher);
        let step = move |range: Range<usize>, content: &GroupContent| {
            let stored = |blob: BlobId| extracts.as_ref()?.read(blob, EXTRACT_VERSION);
            let read_extract = extracts.is_some().then_some::<ReadExtract<'_>>(&stored);
            budget.spend(|| scan(&shared, &messages[range], content, read_extract, with_relevancy))
        };
        let steps = self.service.store.scan_in_form(
            Owner { group: self.group, account: self.account },
            kind,
            form,
            listed,
            step,
        );
        let mut scanned = ScanResult::default();
        for mut step in steps.part_of(waits).all().await? {
            scanned.messages.append(&mut step.messages);
            scanned.unknown.append(&mut step.unknown);
            scanned.unknown_bytes += step.unknown_bytes;
            scanned.undecided.append(&mut step.undecided);
        }
        let extracted = self.extract_and_match(matcher, scanned.undecided, with_relevancy).await;
        self.queue_for_indexing(&scanned.unknown, scanned.unknown_bytes, indexing);
        scanned.messages.append(&mut extracted?);
        Ok(scanned.messages)
    }

    /// Returns the matches among messages that lack their extracts. No thread waits for those.
    async fn extract_and_match(
        &self,
        matcher: &Arc<Matcher>,
        messages: Vec<(MessageState, MessageRecord)>,
        with_relevancy: bool,
    ) -> Result<Vec<FoundMessage>, StoreError> {
        let mut found = Vec::new();
        let Some(attachments) = self.attachments else {
            return Ok(found);
        };
        let _paused = attachments.pause_indexers();
        for (state, record) in messages {
            self.budget.check()?;
            let body = MessageBody { group: self.group, account: self.account, blob: record.blob };
            // A short disk has not stored it.
            let extract = attachments.extract(body, Some(&self.budget)).await?;
            let matcher = Arc::clone(matcher);
            let budget = self.budget.clone();
            let rescan = move |content: &GroupContent| {
                let at_hand = |_: BlobId| Some(extract.clone());
                budget.spend(|| scan(&matcher, &[(state, record)], content, Some(&at_hand), with_relevancy))
            };
            let scanned = self
                .service
                .store
                .search_content(Owner { group: self.group, account: self.account }, rescan)
                .await?;
            debug_assert!(scanned.undecided.is_empty(), "the extract is at hand");
            found.extend(scanned.messages);
        }
        Ok(found)
    }
}

/// Scans the content of messages for matches.
fn scan(
    matcher: &Matcher,
    messages: &[(MessageState, MessageRecord)],
    content: &GroupContent,
    read_extract: Option<ReadExtract<'_>>,
    with_relevancy: bool,
) -> Result<ScanResult, StoreError> {
    let mut scanned = ScanResult::default();
    for (state, record) in messages {
        let mut candidate = Candidate::new(*state, *record, content);
        candidate.content.read_extract = read_extract;
        let matches = matcher.matches(&mut candidate)?;
        if candidate.is_body_read && matcher.is_unindexed(record.blob) {
            scanned.unknown.push(record.blob);
            scanned.unknown_bytes += record.size as usize;
        }
        let relevancy = if matches && with_relevancy { matcher.relevancy(&mut candidate)? } else { 0 };
        if candidate.content.lacks_extract {
            scanned.undecided.push((*state, *record));
        } else if matches {
            scanned.messages.push(FoundMessage::new(state, relevancy));
        }
    }
    Ok(scanned)
}
