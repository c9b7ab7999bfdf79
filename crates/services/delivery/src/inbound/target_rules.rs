//! Refuses forwards, vacation replies and targets that this site could not send mail for.

use std::collections::BTreeSet;

use mailstore::StoreError;
use mailstore::domain::DomainName;
use mailstore::forwarding::{ForwardingCommand, ForwardingError};
use mailstore::ports::MtaDirectory;
use mailstore::target::BoundTargets;

use super::Inbound;

impl Inbound {
    /// Checks a command against what this site can send.
    ///
    /// # Errors
    /// [`Rejection::Forwarding`](mailstore::Rejection::Forwarding), or a storage error.
    pub async fn check_forwarding(&self, command: &ForwardingCommand) -> Result<(), StoreError> {
        let needs_smarthost = match command {
            ForwardingCommand::Rebind(_) | ForwardingCommand::MarkAsTarget => false,
            ForwardingCommand::SetForward(forward) if forward.targets.is_empty() => false,
            ForwardingCommand::ChangeForward { change, .. } if change.added.is_empty() => false,
            ForwardingCommand::SetForward(_) | ForwardingCommand::ChangeForward { .. }
                if !self.allows_forwards() =>
            {
                return Err(ForwardingError::SwitchedOff.into());
            }
            _ if self.outbox.has_smarthost() => false,
            ForwardingCommand::SetForward(forward) => self.has_external(&forward.targets).await?,
            ForwardingCommand::SetVacation(vacation) => vacation.is_some(),
            ForwardingCommand::SwapVacation(swap) => swap.new.enabled.is_some(),
            ForwardingCommand::MakeTeam { creates, targets, is_from_source } => {
                creates.is_some() && !is_from_source && self.has_external(targets).await?
            }
            ForwardingCommand::ChangeTargets(change) | ForwardingCommand::ChangeForward { change, .. } => {
                self.has_external(&change.added).await?
            }
        };
        if needs_smarthost { Err(ForwardingError::NoSmarthost.into()) } else { Ok(()) }
    }

    pub(super) fn allows_forwards(&self) -> bool {
        self.filter.sieve().is_some_and(|sieve| sieve.allows_redirects())
    }

    async fn has_external(&self, targets: &BoundTargets) -> Result<bool, StoreError> {
        let without_account = targets.iter().filter(|target| target.account().is_none());
        let domains: BTreeSet<_> =
            without_account.filter_map(|target| DomainName::of(&target.address)).collect();
        for domain in domains {
            let is_hosted = self.store.router()?.hosts_domain(&domain).await;
            if !is_hosted
                .map_err(|_| StoreError::unavailable("the domain of a target cannot be looked up"))?
            {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
