//! Limits and policies of the store.

use std::collections::BTreeSet;
use std::time::Duration;

use mailstore::account::QuotaUsage;
use mailstore::address::Address;
use mailstore::policy::EntryPolicy;
use mailstore::undelete::SelfServicePolicy;

use crate::authorise::SharingOptions;
use crate::budgets::BudgetOptions;
use crate::offloaded::ColdTier;

/// Limits and policies of an [`AccountStore`](crate::AccountStore).
#[derive(Clone, Debug)]
pub struct StoreOptions {
    /// Maximum message size, in bytes.
    pub message_bytes_max: u64,
    /// Maximum total size of the messages that one log entry holds inline, in bytes. Larger ones are stored first.
    pub inline_blob_bytes_max: usize,
    /// Maximum number of concurrent content reads.
    pub content_readers: usize,
    /// Maximum number of queued content reads.
    pub content_readers_waiting: usize,
    /// How long one account key is used to encrypt new bodies; `None` disables account keys.
    pub body_key_lifetime: Option<Duration>,
    /// The master users who may change the limits of the accounts that they log in to.
    pub quota_masters: BTreeSet<Address>,
    /// How far COPY to Trash may exceed the quota.
    pub trash_allowance: QuotaUsage,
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
    /// The longest time for which content that nothing references stays on disk after it was stored.
    pub collection_time: Duration,
    /// Where offloaded bodies are.
    pub cold_tier: Option<ColdTier>,
}

/// Retention of deleted mail.
#[derive(Clone, Debug, Default)]
pub struct UndeleteOptions {
    /// How long deleted mail can be restored; `None` disables undelete.
    pub retention: Option<Duration>,
    /// What owners may do with their deleted mail.
    pub self_service: SelfServicePolicy,
}
