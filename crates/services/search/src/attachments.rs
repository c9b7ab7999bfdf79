//! Search inside attachments: turns the documents of a message into one stored text, its *extract*.
//!
//! An extract is made when a search or the index first needs it, never at delivery. A document that the extractor cannot read has no text, and
//! that is stored too. If the extractor itself fails, nothing is stored and the search fails, because its answer would be incomplete.

mod documents;
mod excerpt;
mod omission;
mod sweep;
mod unpack;

use std::collections::BTreeMap;
use std::fmt;
use std::num::NonZeroUsize;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use account_store::{AccountStore, GroupContent, Owner};
use async_trait::async_trait;
use bytes::Bytes;
use jobs::{JobName, Round, Runner, Schedule};
use lru::LruCache;
use mailstore::{AccountId, BlobId, GroupId, Rejection, StoreError};
use opentelemetry::KeyValue;
use opentelemetry::metrics::{Histogram, Meter};
use parking_lot::Mutex;
use tokio::sync::{Semaphore, watch};
use tokio::time::Instant;

use crate::candidate::Content;
use crate::cpu_budget::CpuBudget;

pub(crate) use documents::Attachment;
use documents::Kind;
pub use omission::Omission;
use unpack::Item;

/// Raise this version when the text of a message's documents changes. Extracts and full-text indexes of another version are made again.
pub(crate) const EXTRACT_VERSION: u16 = 2;

/// Maximum size of the text of one message's documents.
const EXTRACT_BYTES_MAX: usize = 4 * 1024 * 1024;
/// Maximum size of the text of one document.
const DOCUMENT_TEXT_BYTES_MAX: usize = 1024 * 1024;
/// Maximum number of a message's documents that the extractor reads.
const DOCUMENTS_MAX: usize = 10;
/// No further document of a message is started once its documents have taken this much CPU time.
const MESSAGE_CPU_MAX: Duration = Duration::from_secs(10);
/// After a message whose documents have taken this much CPU time, an account leaves a busy extractor to the others for as long.
const SLOW_MESSAGE_CPU: Duration = Duration::from_secs(1);
/// Number of unreadable documents that are remembered.
const UNREADABLE_MAX: NonZeroUsize = NonZeroUsize::new(1024).expect("invariant: not zero");

const CHECK_INTERVAL: Duration = Duration::from_secs(60);
const CHECK: Schedule = Schedule::new(JobName::ExtractorCheck, Duration::from_secs(5), CHECK_INTERVAL);

/// Reads documents that anybody may have sent, in such a way that none can harm this process.
#[async_trait]
pub trait TextExtractor: fmt::Debug + Send + Sync {
    /// Returns the first `bytes_max` of a document's text.
    ///
    /// # Errors
    /// If it has failed for a reason other than the document, so that another attempt may succeed.
    async fn extract(&self, document: Bytes, bytes_max: usize) -> Result<Extraction, ExtractorError>;
}

/// What an extractor has made of a document.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Extraction {
    /// The text, as far as it was read.
    pub text: String,
    /// Why the text is incomplete.
    pub omission: Option<Omission>,
    /// The CPU time that it has taken.
    pub cpu_time: Duration,
}

/// Why an extractor has not finished.
#[derive(Debug, thiserror::Error)]
pub enum ExtractorError {
    /// The extractor could not be started.
    #[error("failed to start the text extractor: {0}")]
    Start(std::io::Error),
    /// The extractor has ended before it read the document, or was killed.
    #[error("the text extractor was interrupted ({0})")]
    Interrupted(std::process::ExitStatus),
    /// The extractor has had too little of the CPU to finish or to reach its limit.
    #[error("the text extractor did not finish in time")]
    Deadline,
}

/// How a node searches attachments.
#[derive(Clone, Debug)]
pub struct AttachmentOptions {
    /// Reads the documents.
    pub extractor: Arc<dyn TextExtractor>,
    /// Maximum number of documents that are read at once. An account reads one at a time, so with two or more it cannot delay the others.
    pub concurrency: usize,
}

/// Makes the extracts of a node.
pub(crate) struct Attachments {
    store: AccountStore,
    extractor: Arc<dyn TextExtractor>,
    /// One permit for each message of which a document and the text so far are in memory.
    running: Semaphore,
    /// An account, and the indexers together, extract one message at a time, so that none of them takes all permits.
    account_turns: Mutex<BTreeMap<AccountId, Arc<tokio::sync::Mutex<()>>>>,
    indexer_turn: tokio::sync::Mutex<()>,
    /// Has a receiver for each search that is waiting for extracts.
    searches: watch::Sender<()>,
    /// The hashes of unreadable documents. Many users may get the same one, and a short disk stores no extract.
    unreadable: Mutex<LruCache<blake3::Hash, Omission>>,
    /// Whether the last extraction was interrupted. Proxies retry a failed search many times, so only the first failure is a warning.
    is_failing: AtomicBool,
    durations: OnceLock<Histogram<f64>>,
}

/// A message whose extract is needed.
#[derive(Clone, Copy)]
pub(crate) struct MessageBody {
    pub(crate) group: GroupId,
    pub(crate) account: AccountId,
    pub(crate) blob: BlobId,
}

/// An extract in the making.
#[derive(Default)]
struct Draft {
    text: String,
    /// The number of documents that were given to the extractor.
    documents: usize,
    cpu_time: Duration,
}

impl Draft {
    /// Returns how much text the next attachment may add.
    fn bytes_left(&self) -> usize {
        EXTRACT_BYTES_MAX.saturating_sub(self.text.len() + 1).min(DOCUMENT_TEXT_BYTES_MAX)
    }

    fn has_room_for(&self, kind: Kind) -> bool {
        let may_start_extractor = self.documents < DOCUMENTS_MAX && self.cpu_time < MESSAGE_CPU_MAX;
        self.bytes_left() > 0 && (kind != Kind::Document || may_start_extractor)
    }
}

impl Attachments {
    pub(crate) fn new(store: AccountStore, options: AttachmentOptions) -> Self {
        Self {
            store,
            extractor: options.extractor,
            running: Semaphore::new(options.concurrency),
            account_turns: Mutex::default(),
            indexer_turn: tokio::sync::Mutex::new(()),
            searches: watch::Sender::new(()),
            unreadable: Mutex::new(LruCache::new(UNREADABLE_MAX)),
            is_failing: AtomicBool::new(false),
            durations: OnceLock::new(),
        }
    }

    /// Registers the metric of extractions. Only the first call has an effect.
    pub(crate) fn measure(&self, meter: &Meter) {
        let histogram = || meter.f64_histogram("facteur_attachment_extraction_duration").build();
        self.durations.get_or_init(histogram);
    }

    /// Starts the job that fails while the extractor does not start, so that the operator knows before a user searches.
    pub(crate) fn spawn_check(&self, runner: &mut Runner) {
        let extractor = Arc::clone(&self.extractor);
        runner.spawn(CHECK, move || check(Arc::clone(&extractor)));
    }

    /// Makes the indexers start no extraction until the result is dropped.
    pub(crate) fn pause_indexers(&self) -> watch::Receiver<()> {
        self.searches.subscribe()
    }

    /// As [`extract`](Self::extract), once no search is waiting.
    pub(crate) async fn extract_for_index(&self, message: MessageBody) -> Result<Bytes, StoreError> {
        let _turn = self.indexer_turn.lock().await;
        self.searches.closed().await;
        self.extract(message, None).await
    }

    /// Returns a message's extract, which it makes and stores if necessary. The extractor's time is deducted from the budget.
    ///
    /// # Errors
    /// [`StoreError::Unavailable`] if the extractor fails, and those of reading the message.
    pub(crate) async fn extract(
        &self,
        message: MessageBody,
        budget: Option<&CpuBudget>,
    ) -> Result<Bytes, StoreError> {
        let MessageBody { group, account, blob } = message;
        let _turn = self.turn_of(account).lock_owned().await;
        let extracts = self.store.content_store().extracts(group);
        // Another search may have had its turn with the same message.
        let stored = extracts.clone();
        let read = move |_: &GroupContent| Ok(stored.read(blob, EXTRACT_VERSION));
        if let Some(text) = self.store.search_content(Owner { group, account }, read).await? {
            return Ok(text);
        }
        let Draft { text, cpu_time, .. } = match self.read_attachments(message).await {
            Ok(Some(draft)) => draft,
            // A lost body reads as empty or short, but a restore may bring it back. So nothing is stored.
            Ok(None) | Err(StoreError::Rejected(Rejection::ContentLost)) => return Ok(Bytes::new()),
            Err(error) => return Err(error),
        };
        debug_assert!(text.len() <= EXTRACT_BYTES_MAX, "each attachment is cut to what is left");
        // The permit is back, so only other accounts can have them all.
        let has_delayed_others = cpu_time >= SLOW_MESSAGE_CPU && self.running.available_permits() == 0;
        if let Some(budget) = budget {
            budget.deduct(cpu_time);
        }
        let text = Bytes::from(text);
        let copy = text.clone();
        let write = move |_: &GroupContent| extracts.write(blob, EXTRACT_VERSION, copy.clone());
        if let Err(error) = self.store.search_content(Owner { group, account }, write).await {
            tracing::debug!(%account, %blob, %error, "failed to store the text of attachments; the next search extracts it again");
        }
        // Otherwise accounts alternate, and each ordinary document of another account waits for a slow one of this account.
        if has_delayed_others {
            tokio::time::sleep(cpu_time).await;
        }
        Ok(text)
    }

    fn turn_of(&self, account: AccountId) -> Arc<tokio::sync::Mutex<()>> {
        let mut turns = self.account_turns.lock();
        turns.retain(|_, turn| Arc::strong_count(turn) > 1);
        Arc::clone(turns.entry(account).or_default())
    }

    /// Returns the text of a message's attachments, or `None` if it has none.
    async fn read_attachments(&self, message: MessageBody) -> Result<Option<Draft>, StoreError> {
        let MessageBody { group, account, blob } = message;
        let find = move |content: &GroupContent| documents::find(&mut Content::new(blob, content));
        let attachments = self.store.search_content(Owner { group, account }, find).await?;
        if attachments.is_empty() {
            return Ok(None);
        }
        // The semaphore is never closed.
        let _permit = self.running.acquire().await;
        let mut draft = Draft::default();
        for (kind, attachment) in attachments {
            let items = if draft.has_room_for(kind) {
                let read = move |content: &GroupContent| {
                    let mut items = Vec::new();
                    unpack::unpack(kind, &attachment, &mut Content::new(blob, content), 0, &mut items)?;
                    Ok(items)
                };
                self.store.search_content(Owner { group, account }, read).await?
            } else {
                vec![Item::Text(String::new(), Some(Omission::MessageLimit))]
            };
            for item in items {
                self.add_item(message, item, &mut draft).await?;
            }
        }
        Ok(Some(draft))
    }

    /// Appends an item's text as far as the limits allow, and counts the outcome.
    async fn add_item(&self, message: MessageBody, item: Item, draft: &mut Draft) -> Result<(), StoreError> {
        let began = Instant::now();
        let bytes_max = draft.bytes_left();
        let (mut text, mut omission) = match item {
            Item::Text(text, omission) => (text, omission),
            Item::Document(document, hash) if draft.has_room_for(Kind::Document) => {
                let extraction = self.read_document(message, document, hash, bytes_max).await?;
                draft.documents += 1;
                draft.cpu_time += extraction.cpu_time;
                (extraction.text, extraction.omission)
            }
            Item::Document(..) => (String::new(), Some(Omission::MessageLimit)),
        };
        if text.len() > bytes_max {
            text.truncate(text.floor_char_boundary(bytes_max));
            omission = Some(Omission::TextLimit);
        }
        let outcome = omission::outcome(&text, omission);
        self.record(outcome, began);
        let MessageBody { account, blob, .. } = message;
        match omission {
            None => {}
            // A message may have thousands of parts.
            Some(reason) if outcome == "skipped" => {
                tracing::debug!(%account, %blob, %reason, "skipping an attachment")
            }
            Some(reason) => {
                tracing::info!(%account, %blob, outcome, %reason, "searches miss text of an attachment")
            }
        }
        if !text.is_empty() {
            draft.text.push_str(&text);
            draft.text.push('\n');
        }
        Ok(())
    }

    /// Runs the extractor, unless the document is known to be unreadable.
    async fn read_document(
        &self,
        message: MessageBody,
        document: Bytes,
        hash: blake3::Hash,
        bytes_max: usize,
    ) -> Result<Extraction, StoreError> {
        let MessageBody { account, blob, .. } = message;
        let omission = self.unreadable.lock().get(&hash).copied();
        if omission.is_some() {
            return Ok(Extraction { omission, ..Extraction::default() });
        }
        let began = Instant::now();
        let extraction = match self.extractor.extract(document, bytes_max).await {
            Ok(extraction) => extraction,
            Err(error) => {
                self.record("interrupted", began);
                if !self.is_failing.swap(true, Ordering::Relaxed) {
                    tracing::warn!(%account, %blob, %error, "failed to extract the text of an attachment; searches that need it fail");
                }
                return Err(StoreError::unavailable("the text of an attachment could not be extracted"));
            }
        };
        self.is_failing.store(false, Ordering::Relaxed);
        // Another message may have more room for the same document.
        if let Some(omission) = extraction.omission
            && omission != Omission::TextLimit
            && extraction.text.is_empty()
        {
            self.unreadable.lock().put(hash, omission);
        }
        Ok(extraction)
    }

    fn record(&self, outcome: &'static str, began: Instant) {
        if let Some(durations) = self.durations.get() {
            durations.record(began.elapsed().as_secs_f64(), &[KeyValue::new("outcome", outcome)]);
        }
    }
}

async fn check(extractor: Arc<dyn TextExtractor>) -> Round {
    extractor.extract(Bytes::new(), 0).await?;
    Ok(CHECK_INTERVAL)
}
