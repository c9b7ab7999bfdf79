//! The storage node: a store and the services that stand on it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use account_store::{AccountLimit, AccountStore, Owner, StoreParts};
use authentication::Authenticator;
use backup_service::{BackupOptions, BackupStats, NodeBackups};
use bytes::Bytes;
use delivery::Webhooks;
use delivery::{AllQueuesDue, DeliveryFilter, DeliveryParts, DeliveryService, SpamFilter};
use futures::future::BoxFuture;
use mailstore::domain::DomainName;
use mailstore::time::Timestamp;
use mailstore::{AccountId, BlobId, GroupId, StoreError};
use offload::{Offloader, SavedBodies};
use opentelemetry::KeyValue;
use opentelemetry::metrics::Meter;
use parking_lot::Mutex;
use replicas::{Content, Environment, Replicas, Replication};
use sasl::{ExternalVerifiers, IdentitySource};
use search::{SearchService, TextIndexes};
use smarthost::Smarthost;
use topology::SlotMap;

use crate::events::NodeEvents;
use crate::maintenance_counters::MaintenanceCounters;
use crate::options::NodeOptions;

/// The components of a node.
pub struct NodeParts {
    /// Time and randomness.
    pub environment: Arc<dyn Environment>,
    /// The node's replicas.
    pub replication: Arc<dyn Replication>,
    /// Message content.
    pub content: Arc<dyn Content>,
    /// Receives the events of the replicas.
    pub events: NodeEvents,
    /// Maps slots to groups.
    pub slots: SlotMap,
    /// Verifies session tokens.
    pub keys: sasl::KeyRing,
    /// Signs session tokens.
    pub signer: sasl::TokenSigner,
    /// Decides the disposition of delivered mail.
    pub filter: Arc<dyn DeliveryFilter>,
    /// Relays the mail that scripts send. Without one, such messages are kept instead.
    pub smarthost: Option<Arc<dyn Smarthost>>,
    /// Trained when users move messages into or out of Junk.
    pub spam_filter: Option<Arc<dyn SpamFilter>>,
    /// Looks up users who log in.
    pub identities: Arc<dyn IdentitySource>,
    /// Verifiers of access tokens and client certificates.
    pub external_verifiers: ExternalVerifiers,
    /// Shared by all nodes of the cluster; salts the responses to unknown users.
    pub decoy: sasl::DecoyCredentials,
    /// Full-text indexes for large searches. With `None`, every search scans the messages.
    pub text_indexes: Option<TextIndexes>,
}

/// One storage node: implements the ports of `mailstore` for the groups that it leads. Cheap to clone.
#[derive(Clone)]
pub struct Node {
    pub(crate) store: AccountStore,
    pub(crate) authenticator: Arc<Authenticator>,
    pub(crate) search: Arc<SearchService>,
    pub(crate) emails: Arc<emails::EmailService>,
    pub(crate) delivery: Arc<DeliveryService>,
    pub(crate) backups: NodeBackups,
    pub(crate) offloader: Option<Arc<Offloader>>,
    pub(crate) queues_due: Arc<AllQueuesDue>,
    pub(crate) counters: Arc<MaintenanceCounters>,
    pub(crate) options: Arc<NodeOptions>,
    pub(crate) started: Timestamp,
    pub(crate) leftovers: Arc<Mutex<BTreeSet<DomainName>>>,
    /// The targets that stand for nobody, by their owner.
    pub(crate) orphans: Arc<Mutex<BTreeMap<AccountId, Vec<String>>>>,
    pub(crate) stranded: Arc<crate::stranded_mail::StrandedMail>,
}

impl Node {
    /// Creates a node from its components.
    #[must_use]
    pub fn new(options: NodeOptions, parts: NodeParts) -> Self {
        let started = parts.environment.now();
        let store_parts = StoreParts {
            environment: parts.environment,
            replication: parts.replication,
            content: parts.content,
            watchers: parts.events.watchers,
            sessions: parts.events.sessions,
            slots: parts.slots,
            keys: parts.keys,
            signer: parts.signer,
        };
        let store = AccountStore::new(options.for_store(), store_parts);
        let authenticator = Authenticator::new(
            store.clone(),
            options.for_logins(),
            parts.identities,
            parts.external_verifiers,
            parts.decoy,
        );
        let search = SearchService::new(
            store.clone(),
            options.for_search(),
            parts.text_indexes,
            options.attachments.clone(),
        );
        let backups = NodeBackups::new(store.clone());
        let delivery_parts = DeliveryParts {
            filter: parts.filter,
            smarthost: parts.smarthost,
            spam_filter: parts.spam_filter,
            copy_check: Box::new(Saved(backups.clone())),
        };
        let delivery = DeliveryService::new(&store, options.for_delivery(), delivery_parts);
        let offloader = options.offload.clone().map(|offload| {
            let saved = Box::new(Saved(backups.clone()));
            Arc::new(Offloader::new(store.clone(), offload, saved, options.blob_grace))
        });
        Self {
            authenticator: Arc::new(authenticator),
            search: Arc::new(search),
            emails: Arc::new(emails::EmailService::new(store.clone(), options.email_views_bytes_max)),
            delivery: Arc::new(delivery),
            backups,
            offloader,
            store,
            queues_due: parts.events.queues_due,
            leftovers: Arc::default(),
            orphans: Arc::default(),
            stranded: Arc::default(),
            counters: Arc::default(),
            options: Arc::new(options),
            started,
        }
    }

    /// Replaces the session token keys and the decoy credentials. Sessions continue as long as the keys that signed
    /// their tokens are trusted.
    pub fn replace_keys(
        &self,
        keys: sasl::KeyRing,
        signer: sasl::TokenSigner,
        decoy: sasl::DecoyCredentials,
    ) {
        self.store.tokens().replace_keys(keys, signer);
        self.authenticator.replace_decoy(decoy);
    }

    /// Replaces the slot map.
    pub fn adopt_slots(&self, slots: SlotMap) {
        self.store.adopt_slots(slots);
    }

    /// Returns the full-text indexes, if they are enabled.
    #[must_use]
    pub fn text_indexes(&self) -> Option<Arc<TextIndexes>> {
        self.search.text_indexes()
    }

    /// Returns the node's offloading, if it is enabled.
    #[must_use]
    pub fn offloader(&self) -> Option<&Offloader> {
        self.offloader.as_deref()
    }

    /// Returns how many reads of offloaded mail have succeeded, and how many have failed.
    #[must_use]
    pub fn offload_reads(&self) -> (u64, u64) {
        self.store.offload_reads()
    }

    /// Registers the metrics of text searches.
    pub fn measure_searches(&self, meter: &Meter) {
        self.search.measure(meter);
    }

    /// Registers the metrics of background maintenance.
    pub fn measure_maintenance(&self, meter: &Meter) {
        self.counters.record_into(meter);
        self.delivery.measure_maintenance(meter);
    }

    /// Returns how often a whole account has been loaded for JMAP.
    #[must_use]
    pub fn view_loads(&self) -> u64 {
        self.emails.loads()
    }

    /// Returns an upper bound on the number of Emails that JMAP's queries have examined.
    #[must_use]
    pub fn emails_examined(&self) -> u64 {
        self.emails.examined()
    }

    /// Returns the pace at which users' downloads read mail.
    #[must_use]
    pub fn download_pace(&self) -> throttle::DiskPace {
        self.store.content_store().pacer().pace(throttle::DiskJob::Download)
    }

    /// Returns the requests that have waited long for reads and searches of messages.
    #[must_use]
    pub fn read_waits(&self) -> &replicas::PoolWaits {
        self.store.read_waits()
    }

    /// Registers the metric of the limits that accounts reach.
    pub fn measure_limits(&self, meter: &Meter) {
        let node = self.clone();
        meter
            .u64_observable_counter("facteur_account_limit_reached")
            .with_callback(move |observer| {
                for limit in AccountLimit::ALL {
                    observer.observe(node.times_reached(limit), &[KeyValue::new("limit", limit.label())]);
                }
            })
            .build();
    }

    /// Returns how often accounts have reached a limit on this node.
    #[must_use]
    pub fn times_reached(&self, limit: AccountLimit) -> u64 {
        self.store.times_reached(limit)
    }

    /// Registers the metrics of outgoing mail.
    pub fn measure_outgoing(&self, meter: &Meter) {
        self.delivery.outbox.measure(meter);
    }

    /// Returns the number of outgoing messages that wait in the groups that this node leads, and the age of the oldest.
    #[must_use]
    pub fn outgoing_waiting(&self) -> (u64, Duration) {
        self.delivery.outbox.outgoing_waiting()
    }

    /// Returns for how long the smarthost has failed to take this node's mail.
    #[must_use]
    pub fn outgoing_stalled_for(&self) -> Duration {
        self.delivery.outbox.stalled_for()
    }

    /// Returns the keys with which the cluster signs tokens and tickets.
    #[must_use]
    pub fn tokens(&self) -> &account_store::Tokens {
        self.store.tokens()
    }

    /// Returns the sender of webhook events. Enable it before maintenance starts.
    #[must_use]
    pub fn webhooks(&self) -> &Arc<Webhooks> {
        &self.delivery.webhooks
    }

    /// Returns the service that checks logins.
    #[must_use]
    pub fn authenticator(&self) -> &Authenticator {
        &self.authenticator
    }

    /// Enables backups. Call it before maintenance starts; only the first call has an effect.
    pub fn enable_backups(&self, options: BackupOptions, replicas: Replicas) {
        self.backups.enable(options, replicas);
    }

    /// Returns the node's backup statistics, if backups are enabled.
    #[must_use]
    pub fn backup_stats(&self) -> Option<BackupStats> {
        self.backups.stats()
    }

    /// Records which groups this node leads. Call it before leadership is handed over for a shutdown, so that
    /// [`flush_backups`](Self::flush_backups) covers a group that was led only briefly.
    pub fn prepare_backup_flush(&self) {
        self.backups.prepare_flush();
    }

    /// Saves the committed entries that are not in the backup yet, for at most `timeout`. Call it after maintenance has
    /// stopped and no more requests are served, while the replicas still run.
    pub async fn flush_backups(&self, timeout: Duration) {
        self.backups.flush(timeout).await;
    }
}

impl AsRef<NodeBackups> for Node {
    fn as_ref(&self) -> &NodeBackups {
        &self.backups
    }
}

/// Lets offloading repair packs from the backup.
struct Saved(NodeBackups);

impl SavedBodies for Saved {
    fn may_be_copy(&self) -> bool {
        self.0.may_be_copy()
    }

    fn await_copy_check(&self) -> BoxFuture<'_, ()> {
        Box::pin(self.0.await_copy_check())
    }

    fn catch_up(&self, group: GroupId) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(self.0.catch_up(group))
    }

    fn secure<'a>(
        &'a self,
        owner: Owner,
        blobs: &'a [BlobId],
    ) -> BoxFuture<'a, Result<Vec<BlobId>, StoreError>> {
        let Owner { group, account } = owner;
        self.0.secure(group, account, blobs)
    }

    fn bodies<'a>(
        &'a self,
        owner: Owner,
        blobs: &'a [BlobId],
    ) -> BoxFuture<'a, Result<Vec<Option<Bytes>>, StoreError>> {
        let Owner { group, account } = owner;
        self.0.bodies(group, account, blobs)
    }
}

impl delivery::CopyCheck for Saved {
    fn may_share_mail(&self, queued: mailstore::time::Timestamp) -> BoxFuture<'_, bool> {
        Box::pin(self.0.may_share_mail(queued))
    }
}
