//! Wires the parts of delivery together.

use std::sync::Arc;
use std::time::Duration;

use account_store::AccountStore;
use mailstore::name_style::NameStyle;
use opentelemetry::metrics::Meter;
use smarthost::Smarthost;

use crate::access_notices::AccessNotices;
use crate::fallback::Fallbacks;
use crate::filter::DeliveryFilter;
use crate::imapsieve::ImapSieve;
use crate::inbound::Inbound;
use crate::outgoing::{CopyCheck, Outbox, OutgoingOptions};
use crate::owner_notices::OwnerNotifier;
use crate::quota_warnings::{QuotaWarner, QuotaWarnings};
use crate::script_failures::ScriptFailures;
use crate::share::DeliveryShare;
use crate::spam_training::{SpamFilter, SpamTraining};
use crate::transfers::Transfers;
use crate::webhooks::Webhooks;

/// Limits and policies of delivery.
#[derive(Clone, Debug)]
pub struct DeliveryOptions {
    /// Maximum message size, in bytes.
    pub message_bytes_max: u64,
    /// Bytes by which the last delivered message may exceed the quota.
    pub grace_bytes: u64,
    /// The quota warnings sent to owners, if any.
    pub quota_warnings: Option<QuotaWarnings>,
    /// Whether users are notified by mail when their scripts fail.
    pub notifies_script_failures: bool,
    /// Whether the mail log shows Message-IDs, for which a stored body is read again.
    pub logs_message_ids: bool,
    /// How the detail of a subaddress spells the mailbox that keeps the message; with `None`, it selects no mailbox.
    pub detail_filing: Option<NameStyle>,
    /// Time budget of one FILTER command.
    pub filter_budget: Duration,
    /// How long a delivery waits for its turn at a busy node.
    pub wait_max: Duration,
    /// Options for outgoing mail.
    pub outgoing: OutgoingOptions,
}

/// The external components of delivery.
pub struct DeliveryParts {
    /// Decides the disposition of delivered mail.
    pub filter: Arc<dyn DeliveryFilter>,
    /// Relays the mail that scripts send. Without one, such messages are kept instead.
    pub smarthost: Option<Arc<dyn Smarthost>>,
    /// Trained when users move messages into or out of Junk.
    pub spam_filter: Option<Arc<dyn SpamFilter>>,
    /// Says which queued mail a copy of the cluster may send instead.
    pub copy_check: Box<dyn CopyCheck>,
}

/// The parts of delivery. Each owns its state and is given only the parts that it uses; each has a
/// background task, `run`.
pub struct DeliveryService {
    /// Delivers incoming messages.
    pub inbound: Inbound,
    /// Runs scripts on stored messages.
    pub imapsieve: ImapSieve,
    /// Sends outgoing mail.
    pub outbox: Arc<Outbox>,
    /// Moves messages to other accounts.
    pub transfers: Transfers,
    /// Sends quota warnings.
    pub quota_warner: QuotaWarner,
    /// Tells owners of a new app password or forward.
    pub access_notices: AccessNotices,
    /// Notifies users of failing scripts.
    pub script_failures: Arc<ScriptFailures>,
    /// Trains the spam filter.
    pub spam_training: SpamTraining,
    /// Sends events to the operator's receiver.
    pub webhooks: Arc<Webhooks>,
}

impl DeliveryService {
    /// Creates the service.
    #[must_use]
    pub fn new(store: &AccountStore, options: DeliveryOptions, parts: DeliveryParts) -> Self {
        let outgoing = options.outgoing;
        let notifier = OwnerNotifier { store: store.clone(), host_name: outgoing.host_name.clone() };
        let fallbacks = Fallbacks {
            store: store.clone(),
            queued_max: outgoing.lifetime.saturating_add(outgoing.pause_max),
        };
        let outbox = Arc::new(Outbox::new(
            store.clone(),
            outgoing,
            parts.smarthost,
            fallbacks.clone(),
            notifier.clone(),
            parts.copy_check,
        ));
        let script_failures =
            Arc::new(ScriptFailures::new(store.clone(), notifier.clone(), options.notifies_script_failures));
        Self {
            inbound: Inbound {
                store: store.clone(),
                filter: Arc::clone(&parts.filter),
                outbox: Arc::clone(&outbox),
                fallbacks: fallbacks.clone(),
                script_failures: Arc::clone(&script_failures),
                detail_filing: options.detail_filing,
                logs_message_ids: options.logs_message_ids,
                message_bytes_max: options.message_bytes_max,
                grace_bytes: options.grace_bytes,
                share: DeliveryShare::new(options.wait_max),
            },
            imapsieve: ImapSieve {
                store: store.clone(),
                filter: parts.filter,
                outbox: Arc::clone(&outbox),
                grace_bytes: options.grace_bytes,
                filter_budget: options.filter_budget,
            },
            outbox,
            transfers: Transfers { store: store.clone(), fallbacks },
            access_notices: AccessNotices(notifier.clone()),
            quota_warner: QuotaWarner::new(store.clone(), notifier, options.quota_warnings),
            script_failures,
            spam_training: SpamTraining::new(store.clone(), parts.spam_filter),
            webhooks: Arc::new(Webhooks::new(store.clone())),
        }
    }

    /// Registers the metrics of quota warnings, spam training and script failures.
    pub fn measure_maintenance(&self, meter: &Meter) {
        self.quota_warner.measure(meter);
        self.spam_training.measure(meter);
        self.script_failures.measure(meter);
    }
}
