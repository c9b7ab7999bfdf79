//! Looks up the tracking records that scripts keep of earlier messages.

use std::collections::BTreeMap;

use account_store::AccountStore;
use mailstore::command::Subject;
use mailstore::script::TrackingKey as StoredKey;
use mailstore::{AccountId, StoreError};
use mailstore_engine::read;
use sieve::TrackingKey;

/// The tracking records of an account. There may be thousands, so each is looked up when a script asks for it.
#[derive(Default)]
pub struct TrackingLookup {
    /// The store and account to read from; `None` for a dry run, which has no records.
    source: Option<(AccountStore, AccountId)>,
    /// The results already returned to scripts.
    results: BTreeMap<TrackingKey, bool>,
}

impl TrackingLookup {
    /// Returns the records of an account whose group this node leads.
    pub(super) fn of(store: &AccountStore, account: AccountId) -> Self {
        Self { source: Some((store.clone(), account)), results: BTreeMap::new() }
    }

    /// Returns whether a record exists, with the same result on every call. Blocks.
    pub(super) fn contains(&mut self, key: TrackingKey) -> Result<bool, StoreError> {
        if let Some(cached) = self.results.get(&key) {
            return Ok(*cached);
        }
        let mut is_known = Ok(false);
        if let Some((store, account)) = &self.source {
            let group = store.group_of(*account);
            let now = store.steady_now();
            let subject = Subject::Account(*account);
            store.replication().query_rows_blocking(group, &subject, &mut |rows| {
                is_known = read::is_tracked(rows, StoredKey(key.0), now);
            })?;
        }
        let is_known = is_known.map_err(StoreError::from)?;
        self.results.insert(key, is_known);
        Ok(is_known)
    }

    /// Returns whether a script has seen this record as existing.
    pub(super) fn was_known(&self, key: TrackingKey) -> bool {
        self.results.get(&key) == Some(&true)
    }
}
