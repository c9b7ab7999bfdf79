//! Refuses to replace a password that may be stolen with itself.

use std::time::Duration;

use account_store::tables;
use mailstore::account::AccountState;
use mailstore::ports::{SecretChange, SecretOwner};
use mailstore::{Refusal, StoreError};
use mailstore_engine::read;
use sasl::Verifiers;

use crate::authenticator::Authenticator;

/// For how long a caller who has lost the response can repeat the securing. Later, the password that it set may be the stolen one.
const REPETITION_WINDOW: Duration = Duration::from_hours(1);

impl Authenticator {
    /// Fails if the secret must differ from the account's current password, and does not.
    pub(crate) async fn check_replacement(
        &self,
        owner: SecretOwner,
        secret: &SecretChange,
    ) -> Result<(), StoreError> {
        let (account, secures) = match owner {
            SecretOwner::NewAccount | SecretOwner::Account(_) | SecretOwner::AppPassword(_) => return Ok(()),
            SecretOwner::Reset(account) => (account, false),
            SecretOwner::Secured(account) => (account, true),
        };
        let stored =
            self.store.read_account(account, |rows| Ok((tables::account(rows)?, read::safeguards(rows)?)));
        let (current, safeguards) = stored.await?;
        let now = self.store.steady_now();
        // Every new password counts as a change of access. If securing was the last one, it has set the current password.
        let is_repetition = secures
            && safeguards.access_changed == safeguards.secured
            && safeguards.secured.is_some_and(|secured| now < secured.after(REPETITION_WINDOW));
        // A removed account refuses every password, so an answer here would let staff guess without replacing it.
        if is_repetition || matches!(current.state, AccountState::Removed { .. }) {
            return Ok(());
        }
        // An unreadable record matches no password, and must stay replaceable.
        let verifiers = Verifiers::decode(&current.credentials).unwrap_or_default();
        let secret = secret.clone();
        let is_same = self.hashers.run(move || match &secret {
            SecretChange::Password(password) => verifiers.is_of_password(current.address.as_str(), password),
            SecretChange::Hash(hash) => verifiers.is_of_hash(current.address.as_str(), hash),
        });
        if is_same.await? {
            tracing::info!(%account, "refused to replace a password with itself");
            return Err(Refusal::SamePassword.into());
        }
        Ok(())
    }
}
