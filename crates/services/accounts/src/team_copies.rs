//! Finds the recipients of the queued copies of team addresses and forwards.

use mailstore::domain::Hosting;
use mailstore::envelope_address::EnvelopeAddress;
use mailstore::ports::{Acceptance, Recipient, RecipientRefusal};
use mailstore::{AccountId, StoreError};

use crate::AccountRouter;
use crate::delivery::refusal;
use crate::recipients::{Purpose, temporary};

impl AccountRouter {
    /// Returns the recipient of a copy, for the account that it is bound to or else for whoever has the address. Returns `None` if the
    /// copy has to go to the smarthost.
    ///
    /// # Errors
    /// If it is unknown, or cannot be looked up.
    pub async fn resolve_copy(
        &self,
        address: &str,
        bound: Option<AccountId>,
    ) -> Result<Option<Recipient>, RecipientRefusal> {
        let address = EnvelopeAddress::parse(address).ok_or(RecipientRefusal::Unknown)?;
        match (Box::pin(self.resolve_target_for(&address, Purpose::Routing)).await, bound) {
            (Ok(Some(found)), bound) if bound.is_none_or(|account| account == found.account) => {
                Ok(Some(found))
            }
            (Ok(Some(found)), Some(account))
                if self.restored_from(account, found.account).await.map_err(temporary)?.is_some() =>
            {
                Ok(Some(found))
            }
            // The account has been renamed or removed since the copy was queued.
            (Ok(_) | Err(RecipientRefusal::Unknown | RecipientRefusal::Undecided), Some(account)) => {
                let readings = address.readings(self.delimiters());
                let detail = readings.last().and_then(|reading| reading.detail()).map(str::to_owned);
                Ok(Some(Recipient { address, account, detail, backend: None, passes_on: false }))
            }
            (other, _) => other,
        }
    }

    /// Resolves a target. Returns `None` if its domain is not hosted or only a backend knows it.
    pub(crate) async fn resolve_target_for(
        &self,
        target: &EnvelopeAddress,
        purpose: Purpose,
    ) -> Result<Option<Recipient>, RecipientRefusal> {
        let Some(any) = target.catch_all() else {
            return Err(RecipientRefusal::Unknown);
        };
        let hosting = self.domain_of(&any).await.map_err(temporary)?.map(|domain| domain.settings.hosting);
        let has_others = match hosting {
            None | Some(Hosting::Off) => return Ok(None),
            Some(Hosting::Unclaimed) => true,
            // A storage node cannot ask a backend for its users, who come before the catch-all.
            Some(Hosting::On) => self.default_backend(&self.in_target_domain(target).await?).is_some(),
        };
        let purpose = if has_others { Purpose::Sending } else { purpose };
        match Box::pin(self.resolve_recipient(target, purpose)).await {
            Err(RecipientRefusal::Unknown) if has_others => Ok(None),
            Ok(Recipient { backend: Some(_), .. }) => Ok(None),
            found => found.map(Some),
        }
    }

    /// Checks that an account accepts mail. Returns `None` if a backend serves it.
    pub async fn check_account(&self, account: AccountId) -> Result<Option<Acceptance>, RecipientRefusal> {
        self.check_account_with_cause(account).await.map_err(|error| refusal(&error))
    }

    /// As [`check_account`](Self::check_account), with the error that a [`refusal`] is made from.
    pub async fn check_account_with_cause(
        &self,
        account: AccountId,
    ) -> Result<Option<Acceptance>, StoreError> {
        let checked = self.at_leader(account, |node| async move {
            match node.delivery_backend(account).await? {
                Some(_) => Ok(None),
                None => node.check_delivery(account, 0).await.map(Some),
            }
        });
        checked.await
    }
}
