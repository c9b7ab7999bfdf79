//! Keeps a user from getting a second account under the address that a rename has vacated, while their identity source still has it.

use mailstore::account::{Account, Credentials};
use mailstore::address::Address;
use mailstore::login::Protocols;
use mailstore::{ReachedLimit, StoreError};
use sasl::IdentityQuery;

use crate::provisioning::Provisioner;

/// How recent the evidence is that a user has an address.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Evidence {
    /// The source has just been asked, as for every login.
    Current,
    /// It is a cached lookup or an access token, which may be older than a change in the source.
    MayBeStale,
}

impl Provisioner {
    /// Returns whether a login or a message could create an account under the address of one that no source checks, if that were renamed.
    pub(crate) async fn could_refill_address(&self, account: &Account) -> bool {
        if account.is_team() {
            return false;
        }
        // Its owner logs in with an access token, or under a login name that is not stored yet. Neither can be looked up.
        if account.credentials == Credentials::default() {
            return true;
        }
        // An outage of the source does not stop changes to a local account.
        self.has_user_at(&account.address, None).await.unwrap_or(true)
    }

    /// Checks that the user at an address without an account is not the owner of an account that has vacated it. They are somebody
    /// else if the source also has a user at that account's new address.
    ///
    /// # Errors
    /// [`ReachedLimit::OtherOwner`] if they may be the owner, and if the source or storage is unavailable.
    pub(crate) async fn check_not_vacated(
        &self,
        address: &Address,
        evidence: Evidence,
    ) -> Result<(), StoreError> {
        let router = self.store.router()?;
        let Some(renamed) = Box::pin(router.vacated_by(address)).await? else {
            return Ok(());
        };
        let linked = Some(&renamed).filter(|account| sasl::are_at_source(&account.credentials));
        if self.has_user_at(&renamed.address, linked).await?
            && (evidence == Evidence::Current || self.has_user_now(address).await?)
        {
            tracing::info!(account = %renamed.id, %address, "the identity source gives a renamed account's former address to another user");
            return Ok(());
        }
        tracing::warn!(
            account = %renamed.id, %address, new_address = %renamed.address,
            "logins and mail for a renamed account's former address fail temporarily, so that its owner gets no second account; change \
             the address in the identity source, or for another person run `facteur account add ADDRESS` and then \
             `facteur account passwd ADDRESS --from-source`"
        );
        Err(ReachedLimit::OtherOwner.into())
    }

    /// Returns whether an address is a user's own in the source, and not only an alias. `account` supplies its login names.
    async fn has_user_at(&self, address: &Address, account: Option<&Account>) -> Result<bool, StoreError> {
        let found = Box::pin(self.find_recipient(address, account)).await?;
        let is_own = found.is_some_and(|user| Address::candidates(address.as_str()).contains(&user.address));
        Ok(is_own || Box::pin(self.find_listed(address)).await?.is_some())
    }

    /// Like [`has_user_at`](Self::has_user_at), but bypasses the cache, which serves only lookups for mail.
    async fn has_user_now(&self, address: &Address) -> Result<bool, StoreError> {
        let query = IdentityQuery {
            name: address.clone(),
            protocol: Protocols::SELF_SERVICE,
            secure: true,
        };
        let known = self.ask_by_name(&query, None).await?;
        let user = known.and_then(|known| known.profile);
        Ok(user.is_some_and(|user| user.address == *address)
            || Box::pin(self.find_listed(address)).await?.is_some())
    }
}
