//! Keeps a user from getting a second account under the address that a rename has vacated, while their identity source still has it.
//!
//! Only a user without a stable ID needs this. With one, the source changes first, and the account [follows](crate::following).

use account_store::tables;
use futures::future::BoxFuture;
use mailstore::account::Account;
use mailstore::address::Address;
use mailstore::login_method::LoginMethod;
use mailstore::{AccountId, SourceOutage, StoreError};
use sasl::IdentityQuery;

use crate::conflicts::Conflict;
use crate::provisioning::Provisioner;

impl Provisioner {
    /// Returns whether a login or a message could create another account at this one's address, if it were renamed.
    pub(crate) async fn could_refill_address(&self, account: &Account) -> bool {
        if account.is_team() {
            return false;
        }
        // Its owner logs in with an access token, or under a login name that is not stored yet. Neither can be looked up.
        if account.credentials.login_method() == LoginMethod::Unset {
            return true;
        }
        // An outage of the source does not stop a rename.
        self.has_user_now(account).await.unwrap_or(true)
    }

    /// Checks that no account has vacated an address. Only an operator can tell its owner from a successor.
    ///
    /// # Errors
    /// [`SourceOutage::OtherOwner`] if one has, and if storage is unavailable.
    pub(crate) async fn check_not_vacated(&self, address: &Address) -> Result<(), StoreError> {
        let router = self.store.router()?;
        if Box::pin(router.vacated_by(address)).await?.is_none() {
            return Ok(());
        }
        self.conflicts.note(address, Conflict::Vacated);
        Err(SourceOutage::OtherOwner.into())
    }

    /// Returns whether the source may still give a former address of a locally led account to its owner.
    pub fn source_keeps_address<'a>(
        &'a self,
        account: AccountId,
        former: &'a Address,
    ) -> BoxFuture<'a, Result<bool, StoreError>> {
        Box::pin(async move {
            let account = self.store.read_account(account, tables::account).await?;
            // Under its former address, the account's login names find an owner who still has that.
            let before = Account { address: former.clone(), ..account.clone() };
            Ok(self.has_user_now(&before).await? && !self.has_user_now(&account).await?)
        })
    }

    /// Returns whether an account's address is a user's own in the source, and not only an alias.
    async fn has_user_now(&self, account: &Account) -> Result<bool, StoreError> {
        let address = &account.address;
        let query = IdentityQuery { bypasses_cache: true, ..IdentityQuery::for_mail(address.clone()) };
        // With a password of its own, the account would be found instead of the source's user.
        let linked = account.credentials.source_link().is_some().then_some(account);
        let known = Box::pin(self.look_up_in_sources(&query, linked)).await?;
        let user = known.and_then(|known| known.profile);
        let is_own = user.is_some_and(|user| Address::candidates(address.as_str()).contains(&user.address));
        Ok(is_own || Box::pin(self.find_listed(address)).await?.is_some())
    }
}
