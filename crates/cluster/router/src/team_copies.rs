//! Finds the targets of a team address that this cluster serves.

use mailstore::envelope_address::EnvelopeAddress;
use mailstore::ports::{Recipient, RecipientRefusal};

use crate::delivery::refusal;
use crate::recipients::{Purpose, temporary};
use crate::router::Router;

impl Router {
    /// Resolves a target. Returns `None` if its domain is not hosted or only a backend knows it, so that the copy has to go to the
    /// smarthost.
    ///
    /// # Errors
    /// If it is unknown, or cannot be looked up.
    pub async fn resolve_target(
        &self,
        target: &EnvelopeAddress,
    ) -> Result<Option<Recipient>, RecipientRefusal> {
        let Some(any) = target.catch_all() else {
            return Err(RecipientRefusal::Unknown);
        };
        if self.domain_of(&any).await.map_err(temporary)?.is_none() {
            return Ok(None);
        }
        // A storage node cannot ask a backend for its users, who come before the catch-all.
        let has_backend = self
            .default_backend(&self.in_target_domain(target).await?)
            .is_some();
        let purpose = if has_backend {
            Purpose::Sending
        } else {
            Purpose::Routing
        };
        match Box::pin(self.resolve_recipient(target, purpose)).await {
            Err(RecipientRefusal::Unknown) if has_backend => Ok(None),
            found => found.map(Some),
        }
    }

    /// Checks that the account of a target accepts mail. Returns `None` if a backend serves it.
    ///
    /// # Errors
    /// Why it does not.
    pub async fn check_target(&self, recipient: Recipient) -> Result<Option<Recipient>, RecipientRefusal> {
        let account = recipient.account;
        let checked = self.at_leader(account, |node| async move {
            match node.delivery_backend(account).await? {
                Some(_) => Ok(None),
                None => node.check_delivery(account, 0).await.map(Some),
            }
        });
        let is_team = checked.await.map_err(|error| refusal(&error))?;
        Ok(is_team.map(|is_team| Recipient { is_team, ..recipient }))
    }
}
