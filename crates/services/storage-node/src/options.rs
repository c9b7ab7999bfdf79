//! Limits and policies of a storage node.

use std::collections::BTreeSet;
use std::time::Duration;

use account_store::{BudgetOptions, SessionLimits, SharingOptions, StoreOptions, UndeleteOptions};
use authentication::LoginOptions;
use delivery::{DeliveryOptions, OutgoingOptions, QuotaWarnings};
use mailstore::account::QuotaUsage;
use mailstore::address::Address;
use mailstore::name_style::NameStyle;
use mailstore::policy::EntryPolicy;
use offload::OffloadOptions;
use sasl::{HashParameters, LimiterOptions, Limits, LoginCacheOptions, NameRules};
use search::{AttachmentOptions, SearchOptions};

use crate::expiry::Retention;
use crate::sweep::sweep_period;

/// Limits and policies of a storage node.
#[derive(Clone, Debug)]
pub struct NodeOptions {
    /// The node's name, as in the layout.
    pub name: String,
    /// Version of the binary, for status.
    pub version: String,
    /// Maximum message size, in bytes.
    pub message_bytes_max: u64,
    /// Maximum total size of the messages that one log entry holds inline, in bytes. Larger ones are stored first.
    pub inline_blob_bytes_max: usize,
    /// CPU time budget of one SEARCH or FILTER.
    pub search_budget: Duration,
    /// Time limit of the refresh of a virtual mailbox.
    pub refresh_timeout: Duration,
    /// Total size of the sort and threading key caches, in bytes.
    pub key_cache_bytes_max: usize,
    /// Number of groups whose text is indexed at once.
    pub indexers: usize,
    /// Memory for the accounts that use JMAP.
    pub email_views_bytes_max: usize,
    /// Maximum number of concurrent content reads.
    pub content_readers: usize,
    /// Maximum number of content reads queued for the [`content_readers`](Self::content_readers).
    pub content_readers_waiting: usize,
    /// Maximum number of concurrent password checks.
    pub hashers: usize,
    /// Maximum number of password checks queued for the [`hashers`](Self::hashers).
    pub hashers_waiting: usize,
    /// Limits of the session registry.
    pub sessions: SessionLimits,
    /// Password hashing parameters.
    pub hash: HashParameters,
    /// Limits of SASL exchanges.
    pub exchange: Limits,
    /// Brute-force protection.
    pub limiter: LimiterOptions,
    /// Master users, who may log in to other accounts.
    pub masters: BTreeSet<Address>,
    /// The master users who may change the limits of the accounts that they log in to.
    pub quota_masters: BTreeSet<Address>,
    /// Users of submission servers (RFC 4468), who may fetch URLAUTH URLs issued for submission.
    pub submission_users: BTreeSet<Address>,
    /// Rules for parsing user names.
    pub names: NameRules,
    /// Whether to create an account for a user who presents an access token and has none.
    pub accounts_by_token: bool,
    /// Cache of successful password checks. With `None`, every password is verified in full.
    pub login_cache: Option<LoginCacheOptions>,
    /// How long unreferenced content is kept.
    pub blob_grace: Duration,
    /// Memory for the blob ids of a sweep. The rows of a group that has more are read several times.
    pub sweep_bytes: usize,
    /// How long a delivery waits for its turn at a busy node. It must be less than the caller waits.
    pub delivery_wait_max: Duration,
    /// Options for outgoing mail.
    pub outgoing: OutgoingOptions,
    /// Whether users are notified by mail when their scripts fail.
    pub notifies_script_failures: bool,
    /// Whether the mail log shows Message-IDs, for which a stored body is read again.
    pub logs_message_ids: bool,
    /// How the detail of a subaddress spells the mailbox that keeps the message; with `None`, it selects no mailbox.
    pub detail_filing: Option<NameStyle>,
    /// How long one account key is used to encrypt new bodies; `None` disables account keys.
    pub body_key_lifetime: Option<Duration>,
    /// Handling of accounts that are near their quota.
    pub quota: QuotaOptions,
    /// How long messages stay in Trash and Junk.
    pub retention: Retention,
    /// Retention of deleted mail.
    pub undelete: UndeleteOptions,
    /// The policy of the entries that this node proposes.
    pub policy: EntryPolicy,
    /// Whether no backup would show that the data has been put back from a copy. A node without a peer then assumes that at every start.
    pub may_be_put_back: bool,
    /// The site's settings for sharing.
    pub sharing: SharingOptions,
    /// The budgets of each account.
    pub budgets: BudgetOptions,
    /// Moves old bodies to a bucket. With `None`, all stay on the nodes.
    pub offload: Option<OffloadOptions>,
    /// Searches the text of attached documents. With `None`, searches read only the parts that are text.
    pub attachments: Option<AttachmentOptions>,
}

/// Handling of accounts that are near their quota.
#[derive(Clone, Debug, Default)]
pub struct QuotaOptions {
    /// Bytes by which the last delivered message may exceed the quota.
    pub grace_bytes: u64,
    /// How far COPY to Trash may exceed the quota.
    pub trash_allowance: QuotaUsage,
    /// The warnings sent to owners, if any.
    pub warnings: Option<QuotaWarnings>,
}

impl NodeOptions {
    pub(crate) fn for_store(&self) -> StoreOptions {
        StoreOptions {
            message_bytes_max: self.message_bytes_max,
            inline_blob_bytes_max: self.inline_blob_bytes_max,
            content_readers: self.content_readers,
            content_readers_waiting: self.content_readers_waiting,
            body_key_lifetime: self.body_key_lifetime,
            quota_masters: self.quota_masters.clone(),
            trash_allowance: self.quota.trash_allowance,
            undelete: self.undelete.clone(),
            policy: self.policy.clone(),
            may_be_put_back: self.may_be_put_back,
            budgets: self.budgets,
            sharing: self.sharing.clone(),
            cold_tier: self.offload.as_ref().map(|offload| offload.tier.clone()),
            collection_time: self.blob_grace + sweep_period(self.blob_grace),
        }
    }

    pub(crate) fn for_logins(&self) -> LoginOptions {
        LoginOptions {
            hashers: self.hashers,
            hashers_waiting: self.hashers_waiting,
            exchange: self.exchange,
            limiter: self.limiter.clone(),
            cache: self.login_cache,
            masters: self.masters.clone(),
            submission_users: self.submission_users.clone(),
            names: self.names.clone(),
            accounts_by_token: self.accounts_by_token,
        }
    }

    pub(crate) fn for_search(&self) -> SearchOptions {
        SearchOptions {
            budget: self.search_budget,
            refresh_timeout: self.refresh_timeout,
            key_cache_bytes_max: self.key_cache_bytes_max,
            indexers: self.indexers,
        }
    }

    pub(crate) fn for_delivery(&self) -> DeliveryOptions {
        DeliveryOptions {
            message_bytes_max: self.message_bytes_max,
            grace_bytes: self.quota.grace_bytes,
            quota_warnings: self.quota.warnings.clone(),
            notifies_script_failures: self.notifies_script_failures,
            logs_message_ids: self.logs_message_ids,
            detail_filing: self.detail_filing.clone(),
            filter_budget: self.search_budget,
            wait_max: self.delivery_wait_max,
            outgoing: self.outgoing.clone(),
        }
    }
}
