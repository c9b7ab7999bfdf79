//! The leader's part of the accounts' histories: who acts, and the tallies of what has no log entry.
//!
//! A tally stays in memory until it can travel with the account's next entry.

use std::collections::BTreeMap;
use std::time::Duration;

use lru::LruCache;
use mailstore::ports::Caller;
use mailstore::support::{
    Actor, Attribution, History, HistoryItem, HistoryQuery, Party, Tallies, TallyEviction, clipped,
};
use mailstore::time::Timestamp;
use mailstore::{AccountId, GroupId, Refusal, StoreError};
use mailstore_engine::read;

use crate::store::AccountStore;
use crate::tables;

/// How long further occurrences of a stored tally wait.
const STORE_INTERVAL: Duration = Duration::from_hours(1);
/// The memory of a tally, with its texts and its share of the map.
const TALLY_BYTES: u64 = size_of::<HistoryItem>() as u64 + 256;

/// The tallies of a node. Those that are stored have a count of zero.
pub(crate) struct PendingTallies {
    accounts: LruCache<AccountId, Pending>,
    items: u64,
    items_max: u64,
    /// Since when nothing is missing, on the node and in each group.
    complete_since: Timestamp,
    led_since: BTreeMap<GroupId, Timestamp>,
}

#[derive(Default)]
struct Pending {
    tallies: Tallies,
    /// From when on the tallies travel with an entry.
    due: Timestamp,
}

impl PendingTallies {
    pub(crate) fn new(bytes_max: u64, now: Timestamp) -> Self {
        Self {
            accounts: LruCache::unbounded(),
            items: 0,
            items_max: bytes_max / TALLY_BYTES,
            complete_since: now,
            led_since: BTreeMap::new(),
        }
    }

    /// Adds an item. One that has already been with an entry is due at once.
    pub(crate) fn add(&mut self, account: AccountId, item: &HistoryItem, is_returned: bool) {
        let pending = self.accounts.get_or_insert_mut(account, Pending::default);
        self.items -= pending.tallies.items.len() as u64;
        if pending.tallies.add(item, TallyEviction::Common) || is_returned {
            pending.due = Timestamp(0);
        }
        self.items += pending.tallies.items.len() as u64;
        while self.items > self.items_max
            && let Some((_, evicted)) = self.accounts.pop_lru()
        {
            self.items -= evicted.tallies.items.len() as u64;
            let lost = evicted.tallies.items.iter().filter(|item| item.count > 0);
            self.complete_since =
                lost.map(|item| Timestamp(item.until)).fold(self.complete_since, Timestamp::max);
        }
    }

    /// Takes the counts that are due.
    pub(crate) fn take(&mut self, account: AccountId, now: Timestamp) -> Vec<HistoryItem> {
        let mut taken = Vec::new();
        if let Some(pending) = self.accounts.peek_mut(&account).filter(|pending| pending.due <= now) {
            for item in pending.tallies.items.iter_mut().filter(|item| item.count > 0) {
                taken.push(item.clone());
                item.count = 0;
                pending.due = now.after(STORE_INTERVAL);
            }
        }
        taken
    }
}

impl AccountStore {
    /// Returns the retention of the history, if one is kept.
    #[must_use]
    pub fn history_retention(&self) -> Option<Duration> {
        self.options().policy.history.filter(|retention| !retention.is_zero())
    }

    /// Returns the cause of a session's changes. The owner learns nothing about another user's device.
    pub fn attribution_of(&self, caller: &Caller) -> Result<Attribution, StoreError> {
        let claims = self.any_session(caller)?;
        let is_owner = caller.owner == caller.actor;
        let actor = if is_owner {
            Actor {
                party: claims.master.as_ref().map_or(Party::Owner, |_| Party::Site).into(),
                name: claims.master.map(|master| clipped(master.as_str())).unwrap_or_default(),
                protocol: claims.protocol,
                address: claims.peer,
                program: caller.program.as_ref().map(|program| clipped(program)).unwrap_or_default(),
                app_password: String::new(),
                app_password_number: claims.app_password.map(|number| number.0),
            }
        } else {
            Actor {
                party: Party::OtherUser.into(),
                name: caller.actor.to_string(),
                protocol: claims.protocol,
                ..Actor::default()
            }
        };
        Ok(Attribution {
            actor: Some(actor),
            credentials_version: is_owner.then_some(claims.credentials_version),
            ..Attribution::default()
        })
    }

    /// Counts a login or a refusal of an existing account.
    pub fn tally(&self, account: AccountId, item: HistoryItem) {
        if self.history_retention().is_some() {
            let Timestamp(now) = self.steady_now();
            self.tallies().lock().add(account, &HistoryItem { time: now, until: now, ..item }, false);
        }
    }

    /// Notes that another node may have counted for a group, or for any, until now.
    pub fn begin_tallies(&self, group: Option<GroupId>) {
        let now = self.steady_now();
        let mut tallies = self.tallies().lock();
        match group {
            Some(group) => {
                tallies.led_since.insert(group, now);
            }
            None => tallies.complete_since = now,
        }
    }

    /// Returns a page of an account's history.
    pub async fn history(&self, account: AccountId, query: HistoryQuery) -> Result<History, StoreError> {
        let retention = self.history_retention().ok_or(StoreError::Refused(Refusal::HistoryOff))?;
        let now = self.steady_now();
        let group = self.group_of(account);
        let counted = {
            let all = self.tallies().lock();
            let own = all.accounts.peek(&account).map(|pending| pending.tallies.clone()).unwrap_or_default();
            let since = all.complete_since.max(all.led_since.get(&group).copied().unwrap_or(now));
            Tallies { dropped: own.dropped.max(since.0), ..own }
        };
        self.read_messages(account, u64::MAX, move |rows| {
            tables::account(rows)?;
            Ok(read::history(rows, &query, &counted, now.before(retention)..now)?)
        })
        .await
    }
}
