//! Keeps a user from getting a second account under the address that a rename has vacated, while their identity source still has it.

use std::time::Duration;

use account_store::tables;
use accounts::Vacancy;
use futures::future::BoxFuture;
use mailstore::account::Account;
use mailstore::address::Address;
use mailstore::login_method::LoginMethod;
use mailstore::{AccountId, SourceOutage, StoreError};
use sasl::IdentityQuery;

use crate::conflicts::Conflict;
use crate::provisioning::Provisioner;

/// How long after a rename a source's entries for both addresses may be one person's: some tools add the new entry before they delete the
/// old one, and a swap of addresses takes several steps.
const CHANGE_DURATION_MAX: Duration = Duration::from_hours(1);

/// How recent the evidence is that a user has an address.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Evidence {
    /// The source has just been asked, as for every login.
    Current,
    /// The evidence is a cached lookup or an access token, which may be older than a change in the source.
    MayBeStale,
}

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
        self.has_user_now(&account.address, Some(account)).await.unwrap_or(true)
    }

    /// Checks that the user at an address is not the owner of an account that has vacated it.
    ///
    /// # Errors
    /// [`SourceOutage::OtherOwner`] if they may be the owner, and if the source or storage is unavailable.
    pub(crate) async fn check_not_vacated(
        &self,
        address: &Address,
        evidence: Evidence,
    ) -> Result<(), StoreError> {
        let router = self.store.router()?;
        let Some(Vacancy { account, since }) = Box::pin(router.vacancy(address)).await? else {
            return Ok(());
        };
        let has_two_users = since.after(CHANGE_DURATION_MAX) <= router.now()
            && self.has_user_now(&account.address, Some(&account)).await?
            && (evidence == Evidence::Current || self.has_user_now(address, None).await?);
        if has_two_users {
            tracing::info!(account = %account.id, %address, "the identity source gives a renamed account's former address to another user");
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
            Ok(self.has_user_now(former, Some(&before)).await?
                && !self.has_user_now(&account.address, Some(&account)).await?)
        })
    }

    /// Returns whether an address is a user's own in the source, and not only an alias. `account` supplies its login names.
    async fn has_user_now(&self, address: &Address, account: Option<&Account>) -> Result<bool, StoreError> {
        let query = IdentityQuery { bypasses_cache: true, ..IdentityQuery::for_mail(address.clone()) };
        // With a password of its own, the account would be found instead of the source's user.
        let linked = account.filter(|account| account.credentials.source_link().is_some());
        let known = Box::pin(self.look_up_in_sources(&query, linked)).await?;
        let user = known.and_then(|known| known.profile);
        let is_own = user.is_some_and(|user| Address::candidates(address.as_str()).contains(&user.address));
        Ok(is_own || Box::pin(self.find_listed(address)).await?.is_some())
    }
}
