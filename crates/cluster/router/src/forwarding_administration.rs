//! The administration of team addresses, forwards and vacation replies.

use std::time::Duration;

use async_trait::async_trait;
use mailstore::account::AccountState;
use mailstore::address::Address;
use mailstore::command::AccountCommand;
use mailstore::domain::DomainName;
use mailstore::forwarding::{Forward, ForwardingCommand, ForwardingError, TargetChange, Targets, Vacation};
use mailstore::limits::{FORWARD_TARGETS_MAX, TEAM_TARGETS_MAX};
use mailstore::ports::{AccountPage, AccountSelector, Administration, BoxStream, ForwardingAdministration};
use mailstore::query::AccountInfo;
use mailstore::{AccountId, StoreError};

use crate::router::Router;

#[async_trait]
impl ForwardingAdministration for Router {
    async fn team_add(&self, address: Address, targets: Targets) -> Result<AccountId, StoreError> {
        if targets.is_empty() {
            return Err(ForwardingError::NoTargets.into());
        }
        self.check_targets((None, &address), &targets, TEAM_TARGETS_MAX)
            .await?;
        self.create_team(address, targets, false).await
    }

    async fn team_change(&self, team: &AccountSelector, change: TargetChange) -> Result<(), StoreError> {
        let team = self.team(team).await?.account;
        self.check_targets((Some(team.id), &team.address), &change.added, TEAM_TARGETS_MAX)
            .await?;
        self.change_forwarding(team.id, ForwardingCommand::ChangeTargets(change))
            .await
    }

    async fn team_remove(&self, team: &AccountSelector) -> Result<(), StoreError> {
        let team = self.team(team).await?.account;
        // Its INBOX has the messages that could neither be passed on nor returned, and a suspension holds its queue.
        let holds_mail = team.usage.messages > 0 || team.state == AccountState::Suspended;
        let retention = (!holds_mail).then_some(Duration::ZERO);
        self.account_remove(&AccountSelector::Id(team.id), retention)
            .await
            .map(drop)
    }

    async fn domain_teams(
        &self,
        name: &DomainName,
        page: AccountPage,
    ) -> Result<BoxStream<Result<AccountInfo, StoreError>>, StoreError> {
        self.list_members(name, true, page).await
    }

    async fn forward_set(&self, account: &AccountSelector, forward: Forward) -> Result<(), StoreError> {
        let own = self.account_show(account).await?.account;
        if !forward.targets.is_empty() {
            self.check_password_is_own(account).await?;
        }
        self.check_targets(
            (Some(own.id), &own.address),
            &forward.targets,
            FORWARD_TARGETS_MAX,
        )
        .await?;
        self.change_forwarding(own.id, ForwardingCommand::SetForward(forward))
            .await
    }

    async fn vacation_set(
        &self,
        account: &AccountSelector,
        vacation: Option<Vacation>,
    ) -> Result<(), StoreError> {
        self.change_forwarding(
            self.select(account).await?,
            ForwardingCommand::SetVacation(vacation),
        )
        .await
    }
}

impl Router {
    async fn team(&self, team: &AccountSelector) -> Result<AccountInfo, StoreError> {
        let info = self.account_show(team).await?;
        Ok(Some(info)
            .filter(|info| info.account.is_team())
            .ok_or(ForwardingError::NotTeam)?)
    }

    async fn change_forwarding(
        &self,
        account: AccountId,
        command: ForwardingCommand,
    ) -> Result<(), StoreError> {
        self.propose_account(account, AccountCommand::Forwarding(command))
            .await
            .map(drop)
    }
}
