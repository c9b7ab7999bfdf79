//! Creates and changes the accounts that a restore brings back.

use mailstore::account::{Account, NewAccount, Restoration};
use mailstore::address::{Address, AddressState};
use mailstore::command::{AccountCommand, Command, Subject};
use mailstore::domain::DomainIndexCheck;
use mailstore::forwarding::ForwardingCommand;
use mailstore::links::Link;
use mailstore::login::LoginRules;
use mailstore::login_method::SourceLink;
use mailstore::time::Timestamp;
use mailstore::{AccountId, StoreError};

use crate::AccountRouter;
use crate::addresses::AccountCreation;

impl AccountRouter {
    /// Creates the target account of a restore, with only INBOX. The account is unusable until the restore is marked
    /// complete. A retry after a failure finishes creating it. With `keeps_id`, it gets the ID `of`, unless an account has that.
    ///
    /// # Errors
    /// [`Rejection::AddressTaken`](mailstore::Rejection::AddressTaken), or a storage error.
    pub async fn begin_restoration(
        &self,
        of: Option<AccountId>,
        keeps_id: bool,
        mut new: NewAccount,
        login_rules: LoginRules,
    ) -> Result<AccountId, StoreError> {
        let mut addition = self.prepare_creation(&new.address).await?;
        if let (AccountCreation::New(account), Some(saved)) = (&mut addition, of)
            && keeps_id
            && self.existing_account(saved).await?.is_none()
        {
            *account = saved;
        }
        let (AccountCreation::New(account) | AccountCreation::Resumed(account)) = addition;
        if let Some(link) = new.credentials.source_link()
            && let Some(key) = link.key()
            && !self.reserve_key(key, account).await?
        {
            // This is a copy, and the user keeps their own account.
            new.credentials = SourceLink::default().into();
        }
        let begun = AccountCommand::SetRestoration(Restoration { of, is_complete: false, partial_at: None });
        self.complete_creation(addition, new, login_rules, vec![begun]).await
    }

    /// Removes an account that is being restored, with the purge time that it had in the backup. It can be repeated.
    pub async fn restore_removal(&self, account: &Account, purge_after: Timestamp) -> Result<(), StoreError> {
        self.link(&account.address, Link::Removed(account.id)).await?;
        self.propose_account(account.id, AccountCommand::Remove { purge_after }).await?;
        self.release(&account.address, account.id).await
    }

    /// Returns the account that has an address, as its own or as an alias, in any spelling of the domain.
    pub async fn address_holder(&self, address: &Address) -> Result<Option<AccountId>, StoreError> {
        for spelling in [address.clone()].into_iter().chain(address.other_spellings()) {
            let record = self.address_record(&spelling).await?;
            if let Some(record) = record.filter(|record| record.state != AddressState::Reserved) {
                return Ok(Some(record.account));
            }
        }
        Ok(None)
    }

    /// Applies a command to an account that is being restored.
    pub async fn restore_part(&self, account: AccountId, command: Command) -> Result<(), StoreError> {
        if let Command::Account(AccountCommand::SetLimits(limits)) = command
            && let Some(info) = self.existing_account(account).await?
        {
            self.assign_quota(&info.account, limits, DomainIndexCheck::Nothing).await?;
        }
        let is_team = matches!(
            command,
            Command::Account(AccountCommand::Forwarding(ForwardingCommand::MakeTeam { .. }))
        );
        self.propose(Subject::Account(account), command).await?;
        if is_team && let Some(info) = self.existing_account(account).await? {
            // It was admitted as an account.
            self.assign_quota(&info.account, info.account.limits, DomainIndexCheck::Nothing).await?;
        }
        Ok(())
    }
}
