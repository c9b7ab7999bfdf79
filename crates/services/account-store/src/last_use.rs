//! Records the [use](mailstore::last_use) of an account, with at most one entry a day.

use mailstore::command::{AccountCommand, Command, Subject};
use mailstore::last_use::RECORD_INTERVAL;
use mailstore::login::LoginChange;
use mailstore::{AccountId, StoreError};
use mailstore_engine::read;
use topology::FeatureLevel;

use crate::store::AccountStore;

impl AccountStore {
    /// Records that a locally led account is being used, unless a use of the last day is known.
    ///
    /// # Errors
    /// If the account cannot be read or changed.
    pub async fn record_use(&self, account: AccountId) -> Result<(), StoreError> {
        if self.feature_level() < FeatureLevel::LAST_USE {
            return Ok(());
        }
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
