//! Keeps customers apart: what each agent may undo, what a rename may carry, and what ends with a domain.

use std::sync::Arc;

use futures::{StreamExt, TryStreamExt, stream};
use mailstore::account::AccountState;
use mailstore::address::Address;
use mailstore::border::{AccountMarks, Agent, BorderCommand, BorderError, SourceValues};
use mailstore::command::AccountCommand;
use mailstore::domain::DomainName;
use mailstore::ports::{AccountSelector, AclEntry, TenantAdministration};
use mailstore::query::AccountInfo;
use mailstore::rights::{Grantee, Rights};
use mailstore::time::Timestamp;
use mailstore::{AccountId, Rejection, StoreError};
use router::Listing;

use crate::AccountRouter;
use crate::addresses::is_removed;
use crate::domain_index::CONCURRENT_CALLS_MAX;
use crate::targets::FoundTarget;

impl AccountRouter {
    /// Proposes a change in the form that records the agent, if the agent needs one.
    pub(crate) async fn propose_as_agent(
        &self,
        account: AccountId,
        command: AccountCommand,
    ) -> Result<(), StoreError> {
        let recorded = match (self.agent, &command) {
            (Agent::Customer | Agent::HelpDesk, AccountCommand::SetCredentials(credentials)) => {
                Some(BorderCommand::SetPassword {
                    credentials: credentials.clone(),
                    is_temporary: self.agent == Agent::HelpDesk,
                })
            }
            (Agent::Customer, AccountCommand::SetSuspended(is_suspended)) => {
                Some(BorderCommand::SetSuspended(*is_suspended))
            }
            (Agent::Customer, &AccountCommand::Remove { purge_after }) => {
                Some(BorderCommand::Remove { purge_after })
            }
            (Agent::Customer, AccountCommand::Restore) => Some(BorderCommand::Restore),
            _ => None,
        };
        self.propose_account(account, recorded.map_or(command, AccountCommand::Border)).await.map(drop)
    }

    /// Fails if the caller acts as the owner of an account whose password a help desk knows.
    pub(crate) async fn check_password_is_own(&self, account: &AccountSelector) -> Result<(), StoreError> {
        if self.is_password_shared(account).await? {
            return Err(BorderError::TemporaryPassword.into());
        }
        Ok(())
    }

    /// Returns whether the caller acts as the owner of an account whose password a help desk knows.
    pub(crate) async fn is_password_shared(&self, account: &AccountSelector) -> Result<bool, StoreError> {
        if self.agent != Agent::Owner {
            return Ok(false);
        }
        let marks = self.stored_account(account).await?.account.marks;
        Ok(marks.has(AccountMarks::TEMPORARY_PASSWORD))
    }

    /// Fails if a customer would take an account out of a removal by the site, or with `is_rename` out of a suspension.
    pub(crate) async fn check_not_imposed(
        &self,
        info: &AccountInfo,
        is_rename: bool,
    ) -> Result<(), StoreError> {
        let account = &info.account;
        if self.agent != Agent::Customer {
            return Ok(());
        }
        let is_imposed = match account.state {
            AccountState::Active => false,
            // A removal hides whether the account is suspended too.
            AccountState::Removed { .. } => {
                is_rename || !account.marks.has(AccountMarks::REMOVED_BY_CUSTOMER)
            }
            AccountState::Suspended => is_rename && !account.marks.has(AccountMarks::SUSPENDED_BY_CUSTOMER),
        };
        let domain = self.domain_of(&account.address).await?;
        if is_imposed || domain.is_some_and(|domain| domain.settings.is_suspended) {
            Err(BorderError::ImposedBySite.into())
        } else {
            Ok(())
        }
    }

    /// Fails if a rename would carry domain-wide grants or aliases into another domain, except the aliases in `chosen`. Returns the
    /// targets that it would carry there from outside.
    pub(crate) async fn check_crossing(
        &self,
        info: &AccountInfo,
        to: &Address,
        chosen: &[Address],
    ) -> Result<Vec<FoundTarget>, StoreError> {
        let account = &info.account;
        let domain = DomainName::of(to);
        let stays = DomainName::of(&account.address) == domain && !account.marks.has(AccountMarks::FORMER);
        if stays {
            return Ok(Vec::new());
        }
        let is_foreign = |alias: &Address| DomainName::of(alias) != domain && !chosen.contains(alias);
        let is_wide = |entry: &AclEntry| {
            entry.rights != Rights::NONE
                && entry.to.as_ref().is_none_or(|to| Grantee::for_wildcard(to).is_some())
        };
        let grants = self.acl_list(&AccountSelector::Id(account.id)).await?;
        if info.aliases.iter().any(is_foreign) || grants.iter().any(is_wide) {
            return Err(BorderError::Crosses.into());
        }
        let mut targets = self.look_up_targets(account, &info.forwarding.forward.targets).await;
        targets.retain(|FoundTarget { target, .. }| {
            !target.binding.is_inactive() && DomainName::of(&target.address) != domain
        });
        Ok(targets)
    }

    /// Returns whether the domain of an address may have had another customer at some time, or `None` if it does not exist. The
    /// version of a domain's policy is at least the time of its creation.
    pub async fn is_domain_newer(
        &self,
        address: &Address,
        than: Timestamp,
    ) -> Result<Option<bool>, StoreError> {
        let Some(name) = DomainName::of(address) else {
            return Ok(Some(false));
        };
        let found = self.look_up_domain(&name).await?;
        Ok(if found.is_complete {
            found.domain.map(|domain| domain.policy_version > than.0)
        } else {
            Some(false)
        })
    }

    /// Returns what an identity source determines for an account.
    pub(crate) async fn values_from_source(&self, info: &AccountInfo) -> Result<SourceValues, StoreError> {
        let account = info.account.id;
        self.at_leader(account, |node| async move { node.source_values(account).await }).await
    }

    /// Ends everything that names a domain without accounts. The tokens go first, so that they add nothing meanwhile. The domain
    /// must exist until this has succeeded, so that an interrupted call can be repeated and no customer gets it before.
    pub(crate) async fn release_domain(&self, name: &DomainName) -> Result<(), StoreError> {
        if let Some(topology) = self.topology() {
            let revoked = topology.submit_and_learn(&topology::Command::RevokeDomain(name.clone())).await?;
            revoked.map_err(|rejection| StoreError::Internal(rejection.to_string()))?;
        }
        let domain = name.clone();
        let named = self.list_groups(Listing {
            subject: "links to a domain",
            concurrency: CONCURRENT_CALLS_MAX,
            position: |account: &AccountId| (account.slot(), *account),
            list: Arc::new(move |node, group| {
                let domain = domain.clone();
                Box::pin(async move {
                    let mut accounts = node.accounts_naming(group, &domain).await?;
                    accounts.sort_unstable();
                    Ok(stream::iter(accounts).map(Ok).boxed())
                })
            }),
        });
        let named: Vec<AccountId> = named.try_collect().await?;
        let releases: Vec<_> = named.into_iter().map(|account| self.release_links(account, name)).collect();
        stream::iter(releases).buffer_unordered(CONCURRENT_CALLS_MAX).try_collect().await
    }

    async fn release_links(&self, account: AccountId, name: &DomainName) -> Result<(), StoreError> {
        let Some(info) = self.existing_account(account).await? else {
            return Ok(());
        };
        let unsettled = info.unsettled_address.as_ref();
        if let Some(address) = unsettled.filter(|address| DomainName::of(address).as_ref() == Some(name)) {
            Box::pin(self.settle(account, address)).await?;
        }
        let is_removed = is_removed(&info.account);
        let addresses = info.aliases.iter().chain(is_removed.then_some(&info.account.address));
        let inside: Vec<_> =
            addresses.filter(|address| DomainName::of(address).as_ref() == Some(name)).collect();
        let release = async || {
            for address in &inside {
                self.release_address(address, account).await?;
            }
            Ok::<_, StoreError>(())
        };
        // Before, because a repeated call finds the addresses only in the account. After, because a reconciliation takes them
        // again for as long as the account has them.
        release().await?;
        tracing::info!(%account, domain = %name, "releasing what an account has in a removed domain");
        let command = AccountCommand::Border(BorderCommand::ReleaseDomain(name.id()));
        match self.propose_account(account, command).await {
            Ok(_) | Err(StoreError::Rejected(Rejection::NoSuchAccount)) => release().await,
            Err(error) => Err(error),
        }
    }
}
