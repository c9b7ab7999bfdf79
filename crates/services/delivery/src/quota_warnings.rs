//! Quota warnings: stores one message in INBOX each time an account reaches a threshold.
//!
//! Commits on this node show which accounts grow. The last warning is recorded in the account
//! ([`read::quota_warning`]), so the owner is warned once across leader changes. If a leader fails before it has sent a
//! warning, the next incoming message triggers it.

use std::sync::OnceLock;

use account_store::{AccountStore, Proposal, tables};
use futures::future::BoxFuture;
use mailstore::command::{Command, MessageCommand, NewDelivery};
use mailstore::message::EmailId;
use mailstore::{AccountId, StoreError};
use mailstore_engine::read;
use opentelemetry::metrics::{Counter, Meter};
use replicas::random;
use tokio_util::sync::CancellationToken;

use crate::copies::copy_for;
use crate::decision::Keep;
use crate::owner_notices::OwnerNotifier;
use crate::work_queue::WorkQueue;

/// Maximum number of grown accounts waiting to be checked. One that does not fit is checked when it grows again.
const GROWN_MAX: usize = 4_096;

/// The thresholds and text of quota warnings.
#[derive(Clone, Debug)]
pub struct QuotaWarnings {
    /// The thresholds, in percent of the quota.
    pub levels: Vec<u8>,
    /// The subject. `{percent}` is replaced by the usage.
    pub subject: String,
    /// The body, with the same placeholder.
    pub text: String,
    /// The feature level from which they are sent. Default warnings wait until no node has another default.
    pub feature_level: u32,
}

impl QuotaWarnings {
    /// Returns the subject and body for a given usage.
    fn render(&self, percent: u8) -> [String; 2] {
        [&self.subject, &self.text].map(|text| text.replace("{percent}", &percent.to_string()))
    }
}

/// Warns the owners of accounts that are filling up.
pub struct QuotaWarner {
    store: AccountStore,
    notifier: OwnerNotifier,
    /// The warnings and the accounts to check, if warnings are enabled.
    enabled: Option<(QuotaWarnings, WorkQueue<AccountId>)>,
    counter: OnceLock<Counter<u64>>,
}

impl QuotaWarner {
    pub(crate) fn new(store: AccountStore, notifier: OwnerNotifier, warnings: Option<QuotaWarnings>) -> Self {
        let enabled = warnings.map(|warnings| (warnings, WorkQueue::new(GROWN_MAX)));
        if let Some((_, grown)) = &enabled {
            store.subscribe_to_growth(grown.sender());
        }
        Self { store, notifier, enabled, counter: OnceLock::new() }
    }

    /// Registers the metric. Only the first call has an effect.
    pub(crate) fn measure(&self, meter: &Meter) {
        let counter = || meter.u64_counter("facteur_quota_warnings").build();
        // Exported from the start, so that the first increase is visible.
        self.counter.get_or_init(counter).add(0, &[]);
    }

    /// Sends quota warnings until the token is cancelled, if they are enabled.
    pub fn run<'a>(&'a self, stop: &'a CancellationToken) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let Some((warnings, grown)) = &self.enabled else {
                return;
            };
            let Some(mut grown) = grown.take_receiver() else {
                return;
            };
            while let Some(Some(account)) = stop.run_until_cancelled(grown.recv()).await {
                if let Err(error) = self.warn_owner(account, warnings).await {
                    tracing::debug!(%account, %error, "failed to send a quota warning; will retry when the account grows");
                }
            }
        })
    }

    async fn warn_owner(&self, account: AccountId, warnings: &QuotaWarnings) -> Result<(), StoreError> {
        if self.store.feature_level().0 < warnings.feature_level {
            return Ok(());
        }
        let levels = warnings.levels.clone();
        let due = self.store.read_account(account, move |rows| {
            let used = read::quota_warning(rows, &levels).map_err(StoreError::from)?;
            used.map(|percent| Ok((percent, tables::account(rows)?.address))).transpose()
        });
        let Some((percent, address)) = due.await? else {
            return Ok(());
        };
        let [subject, text] = warnings.render(percent);
        let message = self.notifier.compose_notice(&address, &subject, &text);
        let (content, inline_blobs) = self.store.stage_content(self.store.group_of(account), message).await?;
        let email_id = EmailId(random(self.store.environment()));
        let delivery = NewDelivery {
            copies: vec![copy_for(&self.store, Keep::inbox(), content, email_id)?],
            quota_warning: Some(percent),
            ..NewDelivery::default()
        };
        let command = Command::Message(MessageCommand::Deliver(delivery));
        self.store.propose(Proposal::with_content(account, command, inline_blobs)).await?;
        if let Some(counter) = self.counter.get() {
            counter.add(1, &[]);
        }
        Ok(())
    }
}
