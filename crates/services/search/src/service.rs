//! The state that all searches of a node share.

use std::sync::Arc;
use std::time::Duration;

use account_store::AccountStore;
use opentelemetry::metrics::Meter;
use replicas::Pool;

use crate::attachments::{AttachmentOptions, Attachments};
use crate::cpu_budget::CpuBudget;
use crate::key_cache::MessageKeyCache;
use crate::message_keys::ThreadKeyTable;
use crate::order::SortKeyTable;
use crate::search_times::SearchTimes;
use crate::text_indexes::TextIndexes;

/// Maximum number of queued full-text index updates.
const TEXT_INDEX_QUEUE_MAX: usize = 16;

/// Limits of searches.
#[derive(Clone, Copy, Debug)]
pub struct SearchOptions {
    /// CPU time budget of one search.
    pub budget: Duration,
    /// Time limit of the refresh of a virtual mailbox.
    pub refresh_timeout: Duration,
    /// Total size of the sort and threading key caches, in bytes.
    pub key_cache_bytes_max: usize,
    /// Number of groups whose text is indexed at once.
    pub indexers: usize,
}

/// Searches, sorts and threads the mail of a store, and maintains its full-text indexes.
pub struct SearchService {
    pub(crate) store: AccountStore,
    budget: Duration,
    pub(crate) refresh_timeout: Duration,
    pub(crate) sort_key_cache: MessageKeyCache<SortKeyTable>,
    pub(crate) thread_key_cache: MessageKeyCache<ThreadKeyTable>,
    text_indexes: Option<Arc<TextIndexes>>,
    /// `None` if attachments are not searched.
    pub(crate) attachments: Option<Attachments>,
    /// The threads for index updates, which keep them from delaying reads.
    pub(crate) text_pool: Pool,
    pub(crate) indexers: usize,
    /// Shared by batches, and exclusive while indexes are compacted or removed.
    pub(crate) index_turns: tokio::sync::RwLock<()>,
    pub(crate) times: SearchTimes,
}

impl SearchService {
    /// Creates the service. Without indexes, every search scans the messages.
    #[must_use]
    pub fn new(
        store: AccountStore,
        options: SearchOptions,
        text_indexes: Option<TextIndexes>,
        attachments: Option<AttachmentOptions>,
    ) -> Self {
        let text_indexes = text_indexes.map(|indexes| indexes.with_attachments(attachments.is_some()));
        Self {
            budget: options.budget,
            refresh_timeout: options.refresh_timeout,
            sort_key_cache: MessageKeyCache::new(options.key_cache_bytes_max / 2),
            thread_key_cache: MessageKeyCache::new(options.key_cache_bytes_max / 2),
            text_indexes: text_indexes.map(Arc::new),
            attachments: attachments.map(|options| Attachments::new(store.clone(), options)),
            text_pool: Pool::new(store.environment().blocking_work(), options.indexers, TEXT_INDEX_QUEUE_MAX),
            indexers: options.indexers,
            index_turns: tokio::sync::RwLock::new(()),
            times: SearchTimes::default(),
            store,
        }
    }

    /// Returns the budget of a new search.
    pub(crate) fn new_budget(&self) -> CpuBudget {
        CpuBudget::new(self.budget, self.store.environment().cpu_clock())
    }

    /// Returns the full-text indexes, if they are enabled.
    #[must_use]
    pub fn text_indexes(&self) -> Option<Arc<TextIndexes>> {
        self.text_indexes.clone()
    }

    /// Registers the metrics of text searches.
    pub fn measure(&self, meter: &Meter) {
        self.times.record_into(meter);
        if let Some(attachments) = &self.attachments {
            attachments.measure(meter);
        }
    }
}
