//! Creates team addresses, and refuses circular targets.

use std::collections::BTreeSet;

use futures::{StreamExt, TryStreamExt, stream};
use mailstore::account::{Account, NewAccount};
use mailstore::address::{Address, AddressRecord, AddressState};
use mailstore::border::AccountMarks;
use mailstore::command::AccountCommand;
use mailstore::domain::DomainName;
use mailstore::forwarding::{ForwardingCommand, ForwardingError, Targets};
use mailstore::login::LoginRules;
use mailstore::ports::{AccountSelector, ForwardingAdministration};
use mailstore::target::{Binding, BoundTargets, Target};
use mailstore::{AccountId, Rejection, StoreError};

use crate::AccountRouter;
use crate::addresses::AccountCreation;
use crate::domain_index::CONCURRENT_CALLS_MAX;
use crate::recipients::Reached;
use crate::targets::NO_LOOKUP;

/// Maximum number of addresses that the search for a circle looks up. Beyond it, the targets are refused as too many.
const FOLLOWED_TARGETS_MAX: usize = 10_000;
/// Maximum attempts to create a team address that others are creating too.
const CREATIONS_MAX: usize = 12;

impl AccountRouter {
    pub(crate) async fn create_team(
        &self,
        address: Address,
        targets: BoundTargets,
        is_from_source: bool,
    ) -> Result<AccountId, StoreError> {
        if is_from_source {
            self.deferral().check_address(&address)?;
        }
        let (account, displaced) = match self.prepare_creation(&address).await? {
            AccountCreation::New(account) => (account, None),
            AccountCreation::Resumed(earlier) => (self.new_account_id(&address, None), Some(earlier)),
        };
        let creates = Some(address.clone());
        let team =
            AccountCommand::Forwarding(ForwardingCommand::MakeTeam { creates, targets, is_from_source });
        self.create_exclusively(
            account,
            displaced,
            NewAccount::bare(address),
            LoginRules::default(),
            vec![team],
        )
        .await
    }

    /// Makes a team address of one that several users of an identity source share, and returns the record of whoever has it then.
    /// It is taken from one of these users who has it as an alias, but from nobody else.
    pub async fn provision_team(
        &self,
        address: &Address,
        targets: &Targets,
    ) -> Result<AddressRecord, StoreError> {
        let mut attempts = self.attempts();
        for _ in 0..CREATIONS_MAX {
            if let Some(holder) = self.holder_of(address).await? {
                let is_member = Address::candidates(holder.account.address.as_str())
                    .iter()
                    .any(|own| targets.contains(own));
                if !(is_member && holder.is_from_source && holder.aliases.contains(address)) {
                    return Ok(AddressRecord {
                        address: holder.account.address,
                        account: holder.account.id,
                        state: AddressState::Active,
                    });
                }
                tracing::info!(account = %holder.account.id, "turning an alias that several users share into a team address");
                match self.remove_alias(address).await {
                    Ok(())
                    | Err(StoreError::Rejected(Rejection::NoSuchAddress | Rejection::AddressTaken)) => {}
                    Err(error) => return Err(error),
                }
            }
            self.note_domain(DomainName::of(address)).await?;
            let targets = targets.iter().cloned().map(Target::from).collect();
            match Box::pin(self.create_team(address.clone(), targets, true)).await {
                Ok(_) => {}
                Err(StoreError::Rejected(Rejection::AddressTaken)) => self.pause(&mut attempts).await?,
                Err(error) => return Err(error),
            }
        }
        Err(StoreError::unavailable("the team address is being created"))
    }

    /// Removes a team address of an identity source that has given the address to a user. Returns `false` for any other account.
    pub async fn dissolve_source_team(&self, account: AccountId) -> Result<bool, StoreError> {
        let info = self.existing_account(account).await?;
        if !info.is_some_and(|info| info.account.marks.has(AccountMarks::TEAM_FROM_SOURCE)) {
            return Ok(false);
        }
        tracing::info!(%account, "removing a team address that the identity source has given to a user");
        self.team_remove(&AccountSelector::Id(account)).await.map(|()| true)
    }

    /// Fails if there are more than `targets_max` targets, or if one leads back to this account or address. Concurrent changes can
    /// still close a circle, which delivery then breaks.
    pub(crate) async fn check_targets(
        &self,
        own: Option<AccountId>,
        address: &Address,
        targets: &Targets,
        targets_max: usize,
    ) -> Result<(), StoreError> {
        if targets.len() > targets_max {
            return Err(ForwardingError::TooManyTargets.into());
        }
        let targets = targets.iter().cloned().map(Target::from).collect();
        self.check_no_circle(own, Some(address), targets).await
    }

    /// Returns whether a stored target of an account leads back to it.
    pub async fn has_circle(&self, owner: &Account, targets: BoundTargets) -> Result<bool, StoreError> {
        match self.check_no_circle(Some(owner.id), None, targets).await {
            Err(StoreError::Rejected(Rejection::Forwarding(error))) => Ok(error == ForwardingError::Circular),
            checked => checked.map(|()| false),
        }
    }

    async fn check_no_circle(
        &self,
        own: Option<AccountId>,
        address: Option<&Address>,
        mut open: BoundTargets,
    ) -> Result<(), StoreError> {
        let mut seen = BTreeSet::new();
        while !open.is_empty() {
            seen.extend(open.iter().cloned());
            if seen.len() > FOLLOWED_TARGETS_MAX {
                return Err(ForwardingError::TooManyTargets.into());
            }
            let steps: Vec<_> =
                open.into_iter().map(|target| self.follow_target(target, own, address)).collect();
            let mut steps = stream::iter(steps).buffer_unordered(CONCURRENT_CALLS_MAX);
            open = BoundTargets::new();
            while let Some(next) = steps.try_next().await? {
                open.extend(next.into_iter().filter(|target| !seen.contains(target)));
            }
        }
        Ok(())
    }

    /// Returns where a target passes its mail on to.
    async fn follow_target(
        &self,
        target: Target,
        own: Option<AccountId>,
        address: Option<&Address>,
    ) -> Result<BoundTargets, StoreError> {
        let reached = match target.binding {
            Binding::Account { id, .. } => Reached::Account(id),
            Binding::Orphaned | Binding::Lapsed => Reached::Nobody,
            Binding::Unbound | Binding::Elsewhere | Binding::Pending => {
                let found = Box::pin(self.would_reach(&target.address.into(), address)).await;
                found.map_err(|_| NO_LOOKUP)?
            }
        };
        match reached {
            Reached::Address => Err(ForwardingError::Circular.into()),
            Reached::Account(account) if Some(account) == own => Err(ForwardingError::Circular.into()),
            Reached::Account(account) => {
                let info = self.existing_account(account).await?;
                Ok(info.map(|info| info.forwarding.forward.targets).unwrap_or_default())
            }
            Reached::Nobody => Ok(BoundTargets::new()),
        }
    }
}
