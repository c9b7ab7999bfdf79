//! Replaces the empty account that a user has got under their new address, because a source without stable IDs was changed before their
//! account was renamed.
//!
//! The empty account first moves aside, so that a message which arrives meanwhile is deferred or kept, and never deleted with it.

use mailstore::account::AccountState;
use mailstore::address::Address;
use mailstore::ports::{AccountSelector, Administration};
use mailstore::query::AccountInfo;
use mailstore::source_key::SourceKey;
use mailstore::{Rejection, StoreError};

use crate::AccountRouter;
use crate::addresses::is_removed;

impl AccountRouter {
    /// Returns the account at an address, if it can be replaced by one whose owner the source does not find.
    pub(crate) async fn placeholder_for(
        &self,
        orphan: &AccountInfo,
        address: &Address,
    ) -> Result<Option<AccountInfo>, StoreError> {
        if !orphan.is_from_source || orphan.account.is_team() || is_removed(&orphan.account) {
            return Ok(None);
        }
        Ok(self.holder_of(address).await?.filter(|holder| {
            holder.account.id != orphan.account.id
                && holder.account.address == *address
                && holder.account.state == AccountState::Active
                && holder.is_from_source
                && !SourceKey::conflict(holder.source_key.as_ref(), orphan.source_key.as_ref())
                && is_empty(holder)
        }))
    }

    /// Gives the placeholder's address to the account that `before` describes, and deletes the placeholder.
    pub(crate) async fn replace_placeholder(
        &self,
        selector: &AccountSelector,
        before: AccountInfo,
        placeholder: AccountInfo,
    ) -> Result<(), StoreError> {
        let account = before.account.id;
        let replaced = placeholder.account.id;
        let address = placeholder.account.address.clone();
        let domain = address.domain().map(|domain| format!("@{domain}")).unwrap_or_default();
        let aside = Address::parse(&format!("replaced-{replaced}{domain}")).ok_or(Rejection::AddressTaken)?;
        let by_id = AccountSelector::Id(replaced);
        self.note_vacancy(&placeholder.account).await?;
        Box::pin(self.rename(&by_id, placeholder, aside.clone())).await?;
        let renamed = Box::pin(self.rename(selector, before, address.clone())).await;
        if let Err(StoreError::Rejected(_)) = renamed {
            Box::pin(self.rename(&by_id, self.stored_account(&by_id).await?, address)).await?;
        }
        renamed?;
        // A removed account takes no more mail, so the count after the removal is final.
        self.account_remove(&by_id, None).await?;
        if self.existing_account(replaced).await?.is_some_and(|info| !is_empty(&info)) {
            tracing::warn!(%account, %replaced, %aside, "a replaced account has got mail meanwhile, and is kept under another address");
            self.account_restore(&by_id).await?;
            return Err(StoreError::unavailable(
                "the account is renamed, but the one that it replaces has just got mail; `facteur account list` shows it as `replaced-ID`",
            ));
        }
        tracing::info!(%account, %replaced, "a rename has replaced an empty account that the identity source had created");
        match self.account_purge(&by_id).await {
            Err(StoreError::Rejected(Rejection::NoSuchAccount)) => Ok(()),
            purged => purged,
        }
    }
}

/// The mail of an account on a backend, or of one that is being restored, is not counted here.
fn is_empty(info: &AccountInfo) -> bool {
    let account = &info.account;
    account.usage.messages == 0
        && account.backend.is_none()
        && account.restoration.is_none()
        && !account.is_team()
        && info.members.is_empty()
}
