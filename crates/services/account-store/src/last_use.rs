//! Records the [use](mailstore::last_use) of an account, with at most one entry a day.

use std::collections::BTreeSet;

use mailstore::account::AccountState;
use mailstore::command::{AccountCommand, Command, Subject};
use mailstore::last_use::RECORD_INTERVAL;
use mailstore::login::LoginChange;
use mailstore::{AccountId, StoreError};
use mailstore_engine::read;
use parking_lot::Mutex;

use crate::store::AccountStore;

/// The number of locks over which the noted accounts are spread.
const SHARDS: usize = 32;

/// The accounts whose use has yet to be recorded. Each call in a shared folder notes one, so they share no single lock.
#[derive(Default)]
pub(crate) struct NotedUses([Mutex<BTreeSet<AccountId>>; SHARDS]);

impl AccountStore {
    /// Notes a use of a locally led account, which a background job records.
    pub fn note_use(&self, account: AccountId) {
        let shard = usize::from(account.0[0]) % SHARDS;
        self.noted_uses().0[shard].lock().insert(account);
    }

    /// Returns the accounts that were noted since the last call of this.
    #[must_use]
    pub fn take_used(&self) -> BTreeSet<AccountId> {
        self.noted_uses().0.iter().flat_map(|shard| std::mem::take(&mut *shard.lock())).collect()
    }

    /// Counts the restore of a locally led account as a use, because nobody could use it while it was removed. Call this before the
    /// restore, so that the account is never listed as unused.
    pub async fn record_restore(&self, account: AccountId) -> Result<(), StoreError> {
        let found = self.read_account(account, |rows| Ok(read::account(rows)?)).await?;
        if found.is_some_and(|found| matches!(found.state, AccountState::Removed { .. }) && !found.is_team())
        {
            self.record_use(account).await?;
        }
        Ok(())
    }

    /// Records that a locally led account is being used, unless a use of the last day is known.
    pub async fn record_use(&self, account: AccountId) -> Result<(), StoreError> {
        let now = self.steady_now();
        let is_due = self.read_account(account, move |rows| {
            let is_recent = read::last_use(rows)?.is_some_and(|last| last.after(RECORD_INTERVAL) > now);
            // A user of a backend may have no account, and members also work in a suspended one.
            Ok(!is_recent && read::account(rows)?.is_some())
        });
        if is_due.await? {
            let command = Command::Account(AccountCommand::ChangeLogin(LoginChange::RecordUse(now)));
            self.propose_for(Subject::Account(account), None, command).await?;
        }
        Ok(())
    }
}
