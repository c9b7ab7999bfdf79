//! The administration of team addresses, forwards and vacation replies.

use std::time::Duration;

use async_trait::async_trait;
use mailstore::account::AccountState;
use mailstore::address::Address;
use mailstore::border::Agent;
use mailstore::command::AccountCommand;
use mailstore::domain::DomainName;
use mailstore::forwarding::{Forward, ForwardingCommand, ForwardingError, TargetChange, Targets, Vacation};
use mailstore::limits::{FORWARD_TARGETS_MAX, TEAM_TARGETS_MAX};
use mailstore::login::Protocols;
use mailstore::ports::{AccountPage, AccountSelector, Administration, BoxStream, ForwardingAdministration};
use mailstore::query::AccountInfo;
use mailstore::target::{BoundTargets, Target};
use mailstore::{AccountId, Refusal, StoreError};
use topology::FeatureLevel;

use crate::AccountRouter;
use crate::addresses::check_new_address;
use crate::targets::{FoundTarget, Reach};

#[async_trait]
impl ForwardingAdministration for AccountRouter {
    async fn team_add(&self, address: Address, targets: Targets) -> Result<AccountId, StoreError> {
        check_new_address(&address)?;
        self.check_not_reserved(&address).await?;
        if targets.is_empty() {
            return Err(ForwardingError::NoTargets.into());
        }
        self.check_targets(None, &address, &targets, TEAM_TARGETS_MAX).await?;
        self.claim_domain(&address).await?;
        let targets = Box::pin(self.bind_targets(&address, &targets)).await?;
        self.create_team(address, targets, false).await
    }

    async fn team_change(&self, team: &AccountSelector, change: TargetChange) -> Result<(), StoreError> {
        let info = self.team(team).await?;
        let change = self.bind_change(&info, &change, TEAM_TARGETS_MAX).await?;
        self.change_forwarding(info.account.id, ForwardingCommand::ChangeTargets(change)).await
    }

    async fn team_remove(&self, team: &AccountSelector) -> Result<(), StoreError> {
        let team = self.team(team).await?.account;
        // Its INBOX has the messages that could neither be passed on nor returned, and a suspension holds its queue.
        let holds_mail = team.usage.messages > 0 || team.state == AccountState::Suspended;
        let retention = (!holds_mail).then_some(Duration::ZERO);
        self.account_remove(&AccountSelector::Id(team.id), retention).await.map(drop)
    }

    async fn team_convert(&self, team: &AccountSelector) -> Result<(), StoreError> {
        Box::pin(self.convert_team(&self.team(team).await?)).await
    }

    async fn domain_teams(
        &self,
        name: &DomainName,
        page: AccountPage,
    ) -> Result<BoxStream<Result<AccountInfo, StoreError>>, StoreError> {
        self.list_members(name, true, page).await
    }

    async fn forward_set(&self, account: &AccountSelector, forward: Forward) -> Result<(), StoreError> {
        let info = self.stored_account(account).await?;
        let own = &info.account;
        let Forward { targets, keeps_copy } = forward;
        if !targets.is_empty() {
            self.check_password_is_own(account).await?;
            self.check_owner_may_send(&info)?;
        }
        Box::pin(self.check_owner_reaches(&info, &targets)).await?;
        self.check_targets(Some(own.id), &own.address, &targets, FORWARD_TARGETS_MAX).await?;
        let targets = Box::pin(self.bind_targets(&own.address, &targets)).await?;
        let has_targets = !targets.is_empty();
        self.change_forwarding(own.id, ForwardingCommand::SetForward(Forward { targets, keeps_copy }))
            .await?;
        if has_targets {
            self.note_forward(&info).await?;
        }
        Ok(())
    }

    async fn forward_change(
        &self,
        account: &AccountSelector,
        change: TargetChange,
        keeps_copy: Option<bool>,
    ) -> Result<(), StoreError> {
        let info = self.stored_account(account).await?;
        if !change.added.is_empty() || keeps_copy == Some(false) {
            self.check_password_is_own(account).await?;
            self.check_owner_may_send(&info)?;
        }
        Box::pin(self.check_owner_reaches(&info, &change.added)).await?;
        let change = self.bind_change(&info, &change, FORWARD_TARGETS_MAX).await?;
        let has_targets = !change.added.is_empty();
        self.change_forwarding(info.account.id, ForwardingCommand::ChangeForward { change, keeps_copy })
            .await?;
        if has_targets {
            self.note_forward(&info).await?;
        }
        Ok(())
    }

    async fn vacation_set(
        &self,
        account: &AccountSelector,
        vacation: Option<Vacation>,
    ) -> Result<(), StoreError> {
        let info = self.stored_account(account).await?;
        if vacation.as_ref().is_some_and(|vacation| !vacation.has_ended(self.now())) {
            self.check_owner_may_send(&info)?;
        }
        self.change_forwarding(info.account.id, ForwardingCommand::SetVacation(vacation)).await
    }
}

impl AccountRouter {
    /// Lets the account of a user who has left their identity source take mail again, if staff have set its forward.
    async fn note_forward(&self, info: &AccountInfo) -> Result<(), StoreError> {
        let is_supported = self
            .topology()
            .and_then(|access| access.known().get())
            .is_none_or(|known| known.feature_level >= FeatureLevel::SOURCE_FINDINGS);
        if self.agent == Agent::Owner || !info.is_from_source || !is_supported {
            return Ok(());
        }
        let account = info.account.id;
        self.at_leader(account, |node| async move { node.note_staff_forward(account).await }).await
    }

    async fn bind_change(
        &self,
        info: &AccountInfo,
        change: &TargetChange,
        targets_max: usize,
    ) -> Result<TargetChange<Target>, StoreError> {
        let owner = &info.account;
        self.check_targets(Some(owner.id), &owner.address, &change.added, targets_max).await?;
        let added = Box::pin(self.bind_targets(&owner.address, &change.added)).await?;
        let removed = if change.replaces {
            BoundTargets::new()
        } else {
            Box::pin(self.removed_by(info, change)).await?
        };
        Ok(TargetChange { replaces: change.replaces, added, removed })
    }

    /// Returns the stored targets that a change removes: those that are listed under the removed addresses or are their accounts, and
    /// the former holders of the added ones.
    async fn removed_by(
        &self,
        team: &AccountInfo,
        change: &TargetChange,
    ) -> Result<BoundTargets, StoreError> {
        let found = self.look_up_targets(&team.account, &team.forwarding.forward.targets).await;
        let is_removed = |found: &FoundTarget| {
            let address = &found.target.address;
            change.removed.contains(address)
                || (found.reach == Reach::Nobody && change.added.contains(address))
        };
        let mut removed: BoundTargets =
            found.into_iter().filter(is_removed).map(|found| found.target).collect();
        for address in &change.removed {
            if !removed.iter().any(|target| target.address == *address) {
                removed.insert(self.identity_of(address).await?);
            }
        }
        Ok(removed)
    }

    /// Refuses an owner's new target that reaches nobody, because it is most likely mistyped.
    async fn check_owner_reaches(&self, info: &AccountInfo, targets: &Targets) -> Result<(), StoreError> {
        if self.agent != Agent::Owner {
            return Ok(());
        }
        let stored = &info.forwarding.forward.targets;
        let is_new = |address: &&Address| stored.iter().all(|target| target.address != **address);
        for address in targets.iter().filter(is_new).take(FORWARD_TARGETS_MAX) {
            if self.reaches_nobody(address).await? {
                return Err(Refusal::UnknownTarget.into());
            }
        }
        Ok(())
    }

    fn check_owner_may_send(&self, info: &AccountInfo) -> Result<(), ForwardingError> {
        let may_send =
            self.agent != Agent::Owner || info.login_rules.protocols.contains(Protocols::SUBMISSION);
        may_send.ok_or(ForwardingError::SendingOff)
    }

    async fn team(&self, team: &AccountSelector) -> Result<AccountInfo, StoreError> {
        let info = self.stored_account(team).await?;
        Ok(Some(info).filter(|info| info.account.is_team()).ok_or(ForwardingError::NotTeam)?)
    }

    async fn change_forwarding(
        &self,
        account: AccountId,
        command: ForwardingCommand,
    ) -> Result<(), StoreError> {
        self.propose_account(account, AccountCommand::Forwarding(command)).await.map(drop)
    }
}
