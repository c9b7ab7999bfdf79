//! The administration port. A change that spans an account and its address is a sequence of idempotent steps, each sent
//! to the leader of its group.

use std::time::Duration;

use async_trait::async_trait;
use futures::future::ready;
use futures::{StreamExt, TryStreamExt};
use mailstore::account::{AccountState, QuotaChange};
use mailstore::address::{Address, AddressState};
use mailstore::backend::BackendChange;
use mailstore::border::{AccountMarks, Agent, BorderCommand, BorderError};
use mailstore::command::{AccountCommand, Command, MailboxCommand, Subject};
use mailstore::domain::{DomainIndexCheck, DomainIndexEntry};
use mailstore::ids::{MailboxId, SessionId};
use mailstore::links::Link;
use mailstore::login::{AppPasswordName, LoginChange, LoginRules, ProtocolSwitch, Protocols, RulesChange};
use mailstore::mailbox::SpecialUse;
use mailstore::name::MailboxName;
use mailstore::ports::offload::{OffloadProgress, OffloadTask};
use mailstore::ports::{
    AccountAdd, AccountSelector, Administration, BoxStream, NodeStatus, SecretChange, SecretOwner,
    SessionInfo, StartedTransfer, TextIndexStatus, TransferRequest,
};
use mailstore::query::{AccountInfo, MailboxTree};
use mailstore::reply::Restored;
use mailstore::support::SupportCommand;
use mailstore::time::Timestamp;
use mailstore::transfer::TransferNumber;
use mailstore::undelete::{DeletedMail, DeletedQuery, UndeleteCommand};
use mailstore::{AccountId, GroupId, Rejection, Reply, StoreError};
use zeroize::Zeroizing;

use crate::AccountRouter;
use crate::addresses::{addresses_of, check_new_address, is_removed};
use crate::creation::{Access, Creation};

impl AccountRouter {
    /// Returns an account without looking up its targets.
    ///
    /// # Errors
    /// [`Rejection::NoSuchAccount`], or a storage error.
    pub async fn stored_account(&self, account: &AccountSelector) -> Result<AccountInfo, StoreError> {
        let account = self.select(account).await?;
        self.at_leader(account, |node| async move { node.account(account).await }).await
    }
}

#[async_trait]
impl Administration for AccountRouter {
    async fn account_add(&self, add: AccountAdd) -> Result<AccountId, StoreError> {
        let creation = Creation {
            address: add.address,
            access: Access::Password(add.secret),
            limits: add.limits,
            login_rules: add.login_rules,
            idempotency_key: add.idempotency_key,
        };
        Box::pin(self.add_account(creation)).await
    }

    async fn account_list(&self) -> Result<BoxStream<Result<AccountInfo, StoreError>>, StoreError> {
        let router = self.clone();
        let listed = move |info| {
            let router = router.clone();
            async move { Ok(router.with_current_targets(info).await) }
        };
        let accounts = self.accounts_and_teams().try_filter(|info| ready(!info.account.is_team()));
        Ok(accounts.and_then(listed).boxed())
    }

    async fn account_show(&self, account: &AccountSelector) -> Result<AccountInfo, StoreError> {
        Ok(self.with_current_targets(self.stored_account(account).await?).await)
    }

    async fn account_set_secret(
        &self,
        account: &AccountSelector,
        secret: SecretChange,
    ) -> Result<(), StoreError> {
        let account = self.select(account).await?;
        let owner = SecretOwner::Account(account);
        let credentials = self.derive(account, owner, &secret).await?;
        self.propose_as_agent(account, AccountCommand::SetCredentials(credentials)).await
    }

    async fn account_suspend(&self, account: &AccountSelector, suspended: bool) -> Result<(), StoreError> {
        let account = self.select(account).await?;
        self.propose_as_agent(account, AccountCommand::SetSuspended(suspended)).await
    }

    async fn account_rename(
        &self,
        selector: &AccountSelector,
        address: Address,
        keeps_links: bool,
    ) -> Result<(), StoreError> {
        let before = self.stored_account(selector).await?;
        if address != before.account.address {
            self.check_new_login(&address)?;
            self.check_not_reserved(&address).await?;
        }
        self.check_not_imposed(&before, true).await?;
        if !keeps_links {
            let targets = self.check_crossing(&before, &address, &[]).await?;
            if !targets.is_empty() {
                return Err(BorderError::Crosses.into());
            }
        }
        let source = self.values_from_source(&before).await?;
        // Without a stable ID, the site renames an account before it changes the source. A customer cannot do the latter.
        let current =
            (source.has_user && self.agent == Agent::Customer).then(|| before.account.address.clone());
        let set_by_source = source.address.or(current);
        if set_by_source.is_some_and(|set| !Address::candidates(address.as_str()).contains(&set)) {
            return Err(BorderError::SetBySource.into());
        }
        if source.could_refill_address && address != before.account.address && !is_removed(&before.account) {
            // A catch-up repeats renames that the source has followed already.
            if !self.is_restoring {
                Box::pin(self.check_source_has_released(&address, before.account.id)).await?;
            }
            self.note_vacancy(&before.account).await?;
        }
        if !source.has_user
            && !self.is_restoring
            && let Some(placeholder) = self.placeholder_for(&before, &address).await?
        {
            return Box::pin(self.replace_placeholder(selector, before, placeholder)).await;
        }
        self.rename(selector, before, address).await
    }

    async fn alias_add(&self, account: &AccountSelector, alias: Address) -> Result<(), StoreError> {
        check_new_address(&alias)?;
        self.check_not_reserved(&alias).await?;
        self.add_alias(account, alias).await
    }

    async fn address_owner(&self, address: &Address) -> Result<AccountInfo, StoreError> {
        let owner = self.address_holder(address).await?.ok_or(Rejection::NoSuchAddress)?;
        self.account_show(&AccountSelector::Id(owner)).await
    }

    async fn alias_remove(&self, alias: &Address) -> Result<(), StoreError> {
        self.remove_alias(alias).await
    }

    async fn account_remove(
        &self,
        account: &AccountSelector,
        retention: Option<Duration>,
    ) -> Result<Timestamp, StoreError> {
        let account = self.select(account).await?;
        let retention = retention.unwrap_or(self.account_defaults().retention);
        let millis = u64::try_from(retention.as_millis()).unwrap_or(u64::MAX);
        let purge_after = Timestamp(self.now().0.saturating_add(millis));
        if !retention.is_zero()
            && let Some(info) = self.existing_account(account).await?
        {
            self.link(&info.account.address, Link::Removed(account)).await?;
        }
        self.propose_as_agent(account, AccountCommand::Remove { purge_after }).await?;
        // The group's leader may have purged it already.
        let Some(info) = self.existing_account(account).await? else {
            return Ok(purge_after);
        };
        self.settle_index_entry(account, &info.account.address).await?;
        if retention.is_zero() {
            self.purge(&info).await?;
        }
        match info.account.state {
            // A customer does not change the time that an earlier removal has set.
            AccountState::Removed { purge_after } => Ok(purge_after),
            AccountState::Active | AccountState::Suspended => Ok(purge_after),
        }
    }

    async fn account_restore(&self, account: &AccountSelector) -> Result<(), StoreError> {
        let account = self.select(account).await?;
        let info = self.stored_account(&AccountSelector::Id(account)).await?;
        if self.is_past_retention(&info.account) {
            return Err(Rejection::NoSuchAccount.into());
        }
        if info.account.marks.has(AccountMarks::FORMER) {
            return Err(BorderError::Former.into());
        }
        self.check_not_imposed(&info, false).await?;
        // After the retention period, a removed account's addresses are released before its data is purged.
        for (address, _) in addresses_of(&info) {
            self.take_address(address, account, AddressState::Reserved).await?;
        }
        let address = &info.account.address;
        let member = DomainIndexEntry::with_limits(&info.account, info.account.limits);
        self.admit(address, member, DomainIndexCheck::Limits).await?;
        self.adopt_policy(address, account, info.domain_policy).await?;
        self.propose_as_agent(account, AccountCommand::Restore).await?;
        for (address, state) in addresses_of(&info) {
            self.take_address(address, account, state).await?;
        }
        self.settle_index_entry(account, address).await
    }

    async fn account_purge(&self, account: &AccountSelector) -> Result<(), StoreError> {
        let account = self.select(account).await?;
        self.propose_account(account, AccountCommand::Border(BorderCommand::EndRetention)).await?;
        match self.existing_account(account).await? {
            Some(info) => self.purge(&info).await,
            None => Ok(()),
        }
    }

    async fn account_change_backend(
        &self,
        account: &AccountSelector,
        change: BackendChange,
    ) -> Result<(), StoreError> {
        self.change_backend(account, change).await
    }

    async fn account_set_limits(
        &self,
        account: &AccountSelector,
        change: QuotaChange,
    ) -> Result<(), StoreError> {
        self.change_quota(&self.stored_account(account).await?, change).await
    }

    async fn account_allow(&self, account: &AccountSelector, change: RulesChange) -> Result<(), StoreError> {
        if change.applied_to(&LoginRules::default()) != LoginRules::default() {
            self.check_has_login(account).await?;
        }
        self.change_login(self.select(account).await?, LoginChange::ChangeRules(change)).await
    }

    async fn account_switch_protocols(
        &self,
        account: &AccountSelector,
        switch: ProtocolSwitch,
    ) -> Result<(), StoreError> {
        if switch.off != Protocols::NONE {
            self.check_has_login(account).await?;
        }
        if self.agent == Agent::HelpDesk {
            let command = SupportCommand::SwitchProtocols { switch, is_by_customer: !self.is_of_site() };
            return self.propose_support(self.select(account).await?, command).await.map(drop);
        }
        let is_by_customer = self.agent != Agent::Site;
        let command = AccountCommand::Border(BorderCommand::SwitchProtocols { switch, is_by_customer });
        self.propose_account(self.select(account).await?, command).await.map(drop)
    }

    async fn app_password_add(
        &self,
        account: &AccountSelector,
        name: AppPasswordName,
        protocols: Protocols,
    ) -> Result<Zeroizing<String>, StoreError> {
        self.check_password_is_own(account).await?;
        self.check_has_login(account).await?;
        self.add_app_password(account, name, protocols).await
    }

    async fn app_password_remove(
        &self,
        account: &AccountSelector,
        name: &AppPasswordName,
    ) -> Result<(), StoreError> {
        self.remove_app_password(account, name).await
    }

    async fn mailbox_list(&self, account: &AccountSelector) -> Result<MailboxTree, StoreError> {
        let account = self.select(account).await?;
        self.at_leader(account, |node| async move { node.account_tree(account).await }).await
    }

    async fn mailbox_create(
        &self,
        account: &AccountSelector,
        name: MailboxName,
        special_use: SpecialUse,
    ) -> Result<MailboxId, StoreError> {
        let subject = Subject::Account(self.select(account).await?);
        let create = MailboxCommand::Create { name: name.clone(), special_use };
        let reply = self.propose(subject.clone(), Command::Mailbox(create)).await?;
        let subscribe = MailboxCommand::Subscribe { name, subscribed: true };
        self.propose(subject, Command::Mailbox(subscribe)).await?;
        match reply {
            Reply::Created { mailbox } => Ok(mailbox),
            other => Err(StoreError::Internal(format!("unexpected reply to CREATE: {other:?}"))),
        }
    }

    async fn mailbox_delete(&self, account: &AccountSelector, name: MailboxName) -> Result<(), StoreError> {
        let subject = Subject::Account(self.select(account).await?);
        self.propose(subject, Command::Mailbox(MailboxCommand::Delete { name })).await?;
        Ok(())
    }

    async fn deleted_list(
        &self,
        account: &AccountSelector,
        query: &DeletedQuery,
    ) -> Result<DeletedMail, StoreError> {
        let is_password_shared = self.is_password_shared(account).await?;
        if is_password_shared && query.reads_headers() {
            return Err(BorderError::TemporaryPassword.into());
        }
        let account = self.select(account).await?;
        let mut found =
            self.at_leader(account, |node| async move { node.deleted_mail(account, query).await }).await?;
        if is_password_shared {
            found.hide_headers();
        }
        Ok(found)
    }

    async fn deleted_restore(
        &self,
        account: &AccountSelector,
        query: &DeletedQuery,
    ) -> Result<Restored, StoreError> {
        if query.reads_headers() && self.is_password_shared(account).await? {
            return Err(BorderError::TemporaryPassword.into());
        }
        let account = self.select(account).await?;
        let request = self.new_request();
        let by = self.cause.as_deref();
        self.at_leader(account, |node| async move {
            match by {
                Some(by) => node.restore_deleted_as(account, request, query, by).await,
                None => node.restore_deleted(account, request, query).await,
            }
        })
        .await
    }

    async fn deleted_purge(&self, account: &AccountSelector) -> Result<u64, StoreError> {
        let subject = Subject::Account(self.select(account).await?);
        let purge = Command::Undelete(UndeleteCommand::Purge);
        match self.propose(subject, purge).await? {
            Reply::Expunged(purged) => Ok(purged.uids.len()),
            // Nothing to purge.
            _ => Ok(0),
        }
    }

    async fn transfer_begin(
        &self,
        from: &AccountSelector,
        order: TransferRequest,
    ) -> Result<StartedTransfer, StoreError> {
        self.begin_transfer(from, order).await
    }

    async fn transfer_arrived(
        &self,
        from: &AccountSelector,
        number: TransferNumber,
    ) -> Result<bool, StoreError> {
        self.has_arrived(from, number).await
    }

    async fn session_list(&self, account: Option<&AccountSelector>) -> Result<Vec<SessionInfo>, StoreError> {
        self.list_sessions(account).await
    }

    async fn session_kick(
        &self,
        account: &AccountSelector,
        session: Option<SessionId>,
    ) -> Result<u64, StoreError> {
        self.kick_sessions(account, session).await
    }

    async fn text_index_list(&self, group: Option<GroupId>) -> Result<Vec<TextIndexStatus>, StoreError> {
        self.list_text_indexes(group).await
    }

    async fn text_index_rebuild(
        &self,
        group: GroupId,
        node: Option<&str>,
    ) -> Result<Vec<String>, StoreError> {
        self.rebuild_text_index(group, node).await
    }

    async fn offload(
        &self,
        task: OffloadTask,
    ) -> Result<BoxStream<Result<OffloadProgress, StoreError>>, StoreError> {
        self.start_offload_task(task)
    }

    async fn status(&self) -> Result<Vec<NodeStatus>, StoreError> {
        self.node_statuses().await
    }
}
