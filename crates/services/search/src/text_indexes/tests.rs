//! Tests of index results on a varied corpus, and of the index lifecycle.

mod programs;

use std::collections::{BTreeSet, HashMap};
use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use mail_message::Summary;
use mailstore::flags::FlagBits;
use mailstore::message::{EmailId, MessageRecord, MessageState};
use mailstore::search::{Comparator, SearchKey, TextScope};
use mailstore::time::{InternalDate, Timestamp};
use mailstore::{StoreError, Uid};

use super::compaction::FORGET_INTERVAL;
use super::*;
use crate::candidate::Candidate;
use crate::matcher::Matcher;

const ACCOUNT: AccountId = AccountId([7; 16]);
const GROUP: GroupId = GroupId(3);

/// Messages in memory.
#[derive(Clone, Default)]
struct Messages(HashMap<BlobId, Bytes>);

impl ContentReader for Messages {
    fn summary(&self, blob: BlobId) -> Result<Bytes, StoreError> {
        let message = self.0.get(&blob).ok_or(StoreError::ContentUnavailable)?;
        Ok(Summary::of(message).expect("a summary").into_bytes().into())
    }

    fn read(&self, blob: BlobId, offset: u32, length: u32) -> Result<Bytes, StoreError> {
        let message = self.0.get(&blob).ok_or(StoreError::ContentUnavailable)?;
        let end = message.len().min((offset + length) as usize);
        Ok(message.slice((offset as usize).min(end)..end))
    }
}

/// Messages of all kinds, most of them malformed in some way.
fn corpus() -> Messages {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../model/mail-message/corpus/messages");
    let files = fs::read_dir(directory).expect("the corpus").flatten();
    let messages = files.filter_map(|file| fs::read(file.path()).ok());
    let named = messages.map(|message| (BlobId(*blake3::hash(&message).as_bytes()), message.into()));
    Messages(named.collect())
}

/// Indexes messages as if a search had queued them.
fn index_all(indexes: &TextIndexes, messages: &Messages, blobs: &[BlobId]) {
    indexes.enqueue_searched(GROUP, ACCOUNT, blobs);
    while let Some((batch, _)) = indexes.take() {
        let added = indexes.add(&batch, |_| messages.clone(), None, &CancellationToken::new());
        added.expect("indexed");
    }
    assert_eq!(indexes.waiting(), 0);
}

fn record(blob: BlobId) -> MessageRecord {
    MessageRecord {
        joined_thread: None,
        uid: Uid::MIN,
        blob,
        size: 0,
        internal_date: InternalDate { seconds: 0, zone_minutes: 0 },
        saved: Timestamp(0),
        email_id: EmailId([0; 12]),
    }
}

fn matches(matcher: &Matcher, messages: &Messages, blob: BlobId) -> bool {
    let state = MessageState { uid: Uid::MIN, flags: FlagBits::default(), modseq: ModSeq::ZERO };
    let mut candidate = Candidate::new(state, record(blob), messages);
    matcher.matches(&mut candidate).expect("the query succeeds")
}

/// Returns search terms sampled from the messages.
fn search_terms(messages: &Messages) -> BTreeSet<String> {
    let texts = messages.0.values().map(|message| String::from_utf8_lossy(message));
    let words = texts.flat_map(|text| {
        let words = text.split_inclusive([' ', '<', ';']).map(str::trim_end);
        let words = words.filter(|word| word.len() > 2 && !word.contains(['\r', '\n', '\0']));
        words.step_by(17).take(8).map(str::to_owned).collect::<Vec<_>>()
    });
    words.collect()
}

#[test]
fn search_results_are_the_same_with_and_without_index() {
    let (directory, messages) = (tempfile::tempdir().expect("a directory"), corpus());
    let indexes = TextIndexes::new(directory.path().join("text"));
    index_all(&indexes, &messages, &Vec::from_iter(messages.0.keys().copied()));
    let (mut found, mut spared) = (0, 0);
    for text in search_terms(&messages) {
        let keys = [
            SearchKey::Text(text.clone()),
            SearchKey::Not(Box::new(SearchKey::Body(text.clone()))),
            SearchKey::Header { name: "Subject".to_owned(), value: text.clone() },
        ];
        // Fuzzy words are folded the same way for every comparator.
        let words = [
            SearchKey::Fuzzy(TextScope::Text, text.clone()),
            SearchKey::Fuzzy(TextScope::Header("From".to_owned()), text.clone()),
        ];
        let comparators = [Comparator::UnicodeCasemap, Comparator::AsciiCasemap];
        let conditions = keys.iter().flat_map(|key| comparators.map(|comparator| (key, comparator)));
        let of_words = words.iter().map(|key| (key, Comparator::default()));
        for (key, comparator) in conditions.chain(of_words) {
            let matcher = || Matcher::new(key, comparator, &[]);
            let (plain, mut helped) = (matcher(), matcher());
            let lookup = indexes.lookup(GROUP, ACCOUNT, helped.queries());
            let lookup = lookup.expect("the query succeeds");
            spared += messages
                .0
                .keys()
                .filter_map(|blob| lookup.hint(key_of(*blob)))
                .filter(|hint| hint.rules_out(0))
                .count();
            helped.set_index_response(lookup);
            for blob in messages.0.keys() {
                let expected = matches(&plain, &messages, *blob);
                let helped_answer = matches(&helped, &messages, *blob);
                assert_eq!(helped_answer, expected, "{key:?} by {comparator:?}");
                assert!(!helped.is_unindexed(*blob));
                found += usize::from(expected);
            }
        }
    }
    assert!(found > 1000 && spared > 1000, "{found} found, {spared} spared");
}

#[test]
fn index_and_scan_find_the_source_and_the_rendered_text_of_html() {
    let html = b"Content-Type: text/html\r\n\r\n<meta charset=cp1251><a href=link>\xec\xe8\xf0</a> caf&eacute; cr&#232;<b>me";
    let blob = BlobId([1; 32]);
    let messages = Messages(HashMap::from([(blob, Bytes::from_static(html))]));
    let directory = tempfile::tempdir().expect("a directory");
    let indexes = TextIndexes::new(directory.path().join("text"));
    index_all(&indexes, &messages, &[blob]);
    let present = ["мир café crème", "café", "мир", "href=link", "eacute"].map(|text| (text, true));
    let absent = ["creme", "link>мир café"].map(|text| (text, false));
    for (text, expected) in present.into_iter().chain(absent) {
        let key = SearchKey::Body(text.to_owned());
        let mut matcher = Matcher::new(&key, Comparator::default(), &[]);
        assert_eq!(matches(&matcher, &messages, blob), expected, "scan: {text}");
        let lookup = indexes.lookup(GROUP, ACCOUNT, matcher.queries());
        matcher.set_index_response(lookup.expect("the query succeeds"));
        assert!(!matcher.is_unindexed(blob));
        assert_eq!(matches(&matcher, &messages, blob), expected, "index: {text}");
    }
}

/// An index of different text would exclude matches. A change to the text must raise `mail_message::PARSER_VERSION`.
#[test]
fn indexed_text_matches_declared_version() {
    let (messages, mut grams) = (corpus(), Grams::default());
    let mut blobs: Vec<BlobId> = messages.0.keys().copied().collect();
    blobs.sort_unstable();
    let mut hasher = blake3::Hasher::new();
    for blob in blobs {
        let text = indexed_text(&mut Content::new(blob, &messages), &mut grams);
        hasher.update(format!("{:?}", text.expect("a text")).as_bytes());
    }
    let hash = hasher.finalize().to_hex();
    assert_eq!((text_version().as_str(), &hash[..16]), ("3-18.0", "fc1b44bfff9c545e"));
}

#[test]
fn index_version_changes_only_with_attachment_search() {
    let directory = tempfile::tempdir().expect("a directory");
    let version = |has_attachments: bool| {
        let indexes = TextIndexes::new(directory.path().to_owned());
        indexes.with_attachments(has_attachments).version
    };
    assert_eq!(version(false), text_version());
    assert_ne!(version(true), text_version());
}

#[test]
fn compaction_drops_departed_accounts_and_deleted_messages() {
    let (directory, messages) = (tempfile::tempdir().expect("a directory"), corpus());
    let indexes = TextIndexes::new(directory.path().to_owned());
    let other = AccountId([8; 16]);
    let some: Vec<BlobId> = messages.0.keys().copied().take(10).collect();
    for account in [ACCOUNT, other] {
        indexes.enqueue_searched(GROUP, account, &some);
        let (batch, _) = indexes.take().expect("a batch");
        let added = indexes.add(&batch, |_| messages.clone(), None, &CancellationToken::new());
        added.expect("indexed");
    }
    let known = |account| {
        let lookup = indexes.lookup(GROUP, account, &[]).expect("the query succeeds");
        lookup.messages().count()
    };
    indexes.compact(GROUP, |_, indexed| indexed.len()).expect("compacted");
    assert_eq!((known(ACCOUNT), known(other)), (10, 10));
    let is_there = |account| account == ACCOUNT;
    indexes
        .compact(GROUP, |account, indexed| if is_there(account) { indexed.len() } else { 0 })
        .expect("compacted");
    assert_eq!((known(ACCOUNT), known(other)), (10, 0));
    indexes.compact(GROUP, |_, indexed| indexed.len() / 2 - 1).expect("compacted");
    assert_eq!(known(ACCOUNT), 0);
    indexes.retain(&[GROUP]);
    assert!(indexes.has(GROUP));
    indexes.retain(&[]);
    assert!(!indexes.has(GROUP));
}

/// Dropping messages rewrites the data stored with them, which must not happen for every departed account.
#[tokio::test(start_paused = true)]
async fn small_compactions_run_once_a_day() {
    let (directory, messages) = (tempfile::tempdir().expect("a directory"), corpus());
    let indexes = TextIndexes::new(directory.path().to_owned());
    let accounts = [(ACCOUNT, 20), (AccountId([1; 16]), 2), (AccountId([2; 16]), 2)];
    for (account, count) in accounts {
        let some: Vec<BlobId> = messages.0.keys().copied().take(count).collect();
        indexes.enqueue_searched(GROUP, account, &some);
    }
    let (batch, _) = indexes.take().expect("one batch for all");
    let added = indexes.add(&batch, |_| messages.clone(), None, &CancellationToken::new());
    added.expect("indexed");
    let known = || {
        accounts.map(|(account, _)| {
            let lookup = indexes.lookup(GROUP, account, &[]).expect("the query succeeds");
            lookup.messages().count()
        })
    };
    let tidy = |gone: &[u8]| {
        let is_there = |account: AccountId| !gone.contains(&account.0[0]);
        indexes
            .compact(GROUP, |account, indexed| if is_there(account) { indexed.len() } else { 0 })
            .expect("compacted");
    };
    tidy(&[1]);
    assert_eq!(known(), [20, 0, 2]);
    tidy(&[1, 2]);
    assert_eq!(known(), [20, 0, 2]);
    tokio::time::advance(FORGET_INTERVAL).await;
    tidy(&[1, 2]);
    assert_eq!(known(), [20, 0, 0]);
}

/// An index that is discarded during a write must not take its replacement with it.
#[test]
fn only_the_failed_index_is_discarded() {
    let (directory, messages) = (tempfile::tempdir().expect("a directory"), corpus());
    let indexes = TextIndexes::new(directory.path().to_owned());
    let some: Vec<BlobId> = messages.0.keys().copied().take(5).collect();
    let fill = || {
        indexes.enqueue_searched(GROUP, ACCOUNT, &some);
        let (batch, _) = indexes.take().expect("a batch");
        indexes.add(&batch, |_| messages.clone(), None, &CancellationToken::new())
    };
    let failed: Result<(), Error> = indexes.with(GROUP, |_| {
        indexes.retain(&[]);
        fill().expect("indexed again");
        Err(Error::Damaged("the last one".to_owned()))
    });
    assert!(failed.is_err());
    let known = || indexes.with(GROUP, |index| Ok(index.len())).expect("an index");
    assert_eq!(known(), 5);
    let failed: Result<(), Error> = indexes.with(GROUP, |_| Err(Error::Damaged("this one".to_owned())));
    assert!(failed.is_err());
    assert_eq!(known(), 0);
}

fn complete(indexes: &TextIndexes, messages: &[BlobId]) {
    let queued = indexes.complete(GROUP, ACCOUNT, ModSeq(1), messages.to_vec(), |_| true);
    queued.expect("queued");
}

/// Searched messages come first, and the rest of the account follows.
#[test]
fn searched_account_is_fully_indexed() {
    let (directory, messages) = (tempfile::tempdir().expect("a directory"), corpus());
    let indexes = TextIndexes::new(directory.path().to_owned());
    let all: Vec<BlobId> = messages.0.keys().copied().collect();
    complete(&indexes, &all);
    indexes.enqueue_searched(GROUP, ACCOUNT, &all[..10]);
    let mut served = Vec::new();
    while let Some((batch, priority)) = indexes.take() {
        served.push(priority);
        let added = indexes.add(&batch, |_| messages.clone(), None, &CancellationToken::new());
        added.expect("indexed");
    }
    assert_eq!(served, [IndexPriority::Searched, IndexPriority::None]);
    assert!(indexes.may_be_incomplete(GROUP, ACCOUNT, ModSeq(1)));
    complete(&indexes, &all);
    assert_eq!(indexes.waiting(), 0, "nothing is missing");
    let may_be_incomplete = [1, 2].map(|modseq| indexes.may_be_incomplete(GROUP, ACCOUNT, ModSeq(modseq)));
    assert_eq!(may_be_incomplete, [false, true], "only changed accounts are scanned");
    let accounts = indexes.accounts(GROUP).expect("a list");
    assert_eq!(accounts, BTreeSet::from([ACCOUNT]));
    indexes.discard_largest();
    assert!(!indexes.has(GROUP) && indexes.may_be_incomplete(GROUP, ACCOUNT, ModSeq(1)));
    let kept = indexes.accounts(GROUP).expect("a list");
    assert_eq!(kept, accounts, "the account list survives the index");
    complete(&indexes, &all);
    assert_eq!(indexes.waiting(), all.len());
}

#[test]
fn new_messages_are_queued_once_reading_them_has_cost_a_commit() {
    let directory = tempfile::tempdir().expect("a directory");
    let indexes = TextIndexes::new(directory.path().to_owned());
    let blobs: Vec<BlobId> = (0_u8..20).map(|number| BlobId::of(&[number])).collect();
    // Each arrival is followed by a search, which reads all that have not been indexed.
    let mut indexed = 0;
    let mut commits = Vec::new();
    for arrived in 1..=blobs.len() {
        indexes.defer_searched(GROUP, ACCOUNT, &blobs[indexed..arrived], 0);
        if let Some((batch, _)) = indexes.take() {
            commits.extend(batch.messages.iter().map(|(_, messages)| messages.len()));
            indexed = arrived;
        }
    }
    assert_eq!(commits, [16]);
    indexes.defer_searched(GROUP, AccountId([8; 16]), &blobs[..1], 10 << 20);
    assert_eq!(indexes.waiting(), 1 + 4, "a large message is worth a commit, and the others share it");
}

#[tokio::test(start_paused = true)]
async fn searched_messages_interrupt_background_throttling() {
    let directory = tempfile::tempdir().expect("a directory");
    let indexes = TextIndexes::new(directory.path().to_owned());
    let message = [BlobId::of(b"a message")];
    complete(&indexes, &message);
    let has_searched = async || {
        let wait_for_searched = tokio::time::timeout(Duration::from_secs(60), indexes.wait_for_searched());
        wait_for_searched.await.is_ok()
    };
    assert!(!has_searched().await);
    indexes.enqueue_searched(GROUP, ACCOUNT, &message);
    assert!(has_searched().await);
}

/// A search repeats its queries for all mailboxes of an account. The response is valid until the index grows.
#[test]
fn recent_query_is_cached_until_index_grows() {
    let (directory, messages) = (tempfile::tempdir().expect("a directory"), corpus());
    let indexes = TextIndexes::new(directory.path().to_owned());
    let queries = [IndexQuery::body(b"HELLO")];
    assert!(indexes.cached_response(GROUP, ACCOUNT, &queries).is_none());
    indexes.lookup(GROUP, ACCOUNT, &queries).expect("the query succeeds");
    assert!(!indexes.has(GROUP), "a query creates no index");
    assert!(indexes.cached_response(GROUP, ACCOUNT, &queries).is_some());
    let some: Vec<BlobId> = messages.0.keys().copied().take(5).collect();
    indexes.enqueue_searched(GROUP, ACCOUNT, &some);
    let (batch, _) = indexes.take().expect("a batch");
    let added = indexes.add(&batch, |_| messages.clone(), None, &CancellationToken::new());
    added.expect("indexed");
    assert!(indexes.cached_response(GROUP, ACCOUNT, &queries).is_none());
}

/// One of an index's messages may cause its failure, so it must not be rebuilt endlessly.
#[test]
fn repeatedly_failing_index_is_not_completed() {
    let directory = tempfile::tempdir().expect("a directory");
    let indexes = TextIndexes::new(directory.path().to_owned());
    let waits = |failures: u32| {
        let message = BlobId::of(&failures.to_be_bytes());
        complete(&indexes, &[message]);
        indexes.take().is_some()
    };
    for failures in 0..FAILURES_MAX {
        assert!(waits(failures), "{failures}");
        let failed: Result<(), Error> = indexes.with(GROUP, |_| Err(Error::Damaged("a file".to_owned())));
        assert!(failed.is_err());
    }
    assert!(!waits(FAILURES_MAX));
}

#[test]
fn groups_are_indexed_in_parallel_but_each_by_one_worker() {
    let directory = tempfile::tempdir().expect("a directory");
    let indexes = TextIndexes::new(directory.path().to_owned());
    let enqueue =
        |group| indexes.enqueue_searched(GroupId(group), AccountId([1; 16]), &[BlobId::of(b"text")]);
    let next = || indexes.next().now_or_never().map(|(batch, _)| batch.group.0);
    enqueue(1);
    assert_eq!(next(), Some(1));
    enqueue(1);
    enqueue(2);
    assert_eq!([next(), next()], [Some(2), None]);
    indexes.finish(GroupId(1));
    assert_eq!(next(), Some(1));
}
