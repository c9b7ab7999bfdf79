//! Refuses forwards, vacation replies, scripts and targets that this site could not send mail for.

use std::collections::BTreeSet;

use mailstore::domain::DomainName;
use mailstore::forwarding::{ForwardingCommand, ForwardingError};
use mailstore::ports::MtaDirectory;
use mailstore::script::ScriptName;
use mailstore::target::BoundTargets;
use mailstore::{AccountId, StoreError};
use mailstore_engine::read;

use super::Inbound;
use crate::incoming::Owner;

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
            ForwardingCommand::SetVacation(vacation) => {
                vacation.as_ref().is_some_and(|vacation| !vacation.has_ended(self.store.steady_now()))
            }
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

    /// Checks that the site can send the mail of a script that is about to be activated. The active script passes, because clients
    /// activate it again after each edit.
    ///
    /// # Errors
    /// [`ForwardingError::NoSmarthost`], or a storage error.
    pub async fn check_activation(&self, account: AccountId, name: &ScriptName) -> Result<(), StoreError> {
        if self.outbox.has_smarthost() {
            return Ok(());
        }
        let active = self.store.read_account(account, |rows| Ok(read::scripts(rows)?.active)).await?;
        if active.as_ref() != Some(name) && self.script_sends(account, name).await? {
            tracing::info!(%account, "refused to activate a script that sends mail, because `submission.smarthost` is not set");
            return Err(ForwardingError::NoSmarthost.into());
        }
        Ok(())
    }

    /// As [`check_activation`](Self::check_activation), for a script that an annotation is about to name for IMAPSIEVE.
    ///
    /// # Errors
    /// [`ForwardingError::NoSmarthost`], or a storage error.
    pub async fn check_imapsieve_script(
        &self,
        account: AccountId,
        name: &ScriptName,
    ) -> Result<(), StoreError> {
        if !self.outbox.has_smarthost() && self.script_sends(account, name).await? {
            tracing::info!(%account, "refused an IMAPSIEVE script that sends mail, because `submission.smarthost` is not set");
            return Err(ForwardingError::NoSmarthost.into());
        }
        Ok(())
    }

    /// Returns whether a script of an account, or one that it includes, can send mail.
    pub async fn script_sends(&self, account: AccountId, name: &ScriptName) -> Result<bool, StoreError> {
        match self.filter.sieve() {
            Some(sieve) => sieve.sends(Owner { store: &self.store, account }, name.as_str()).await,
            None => Ok(false),
        }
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
