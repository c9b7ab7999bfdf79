//! Lets exactly one of several overlapping creations of an account succeed.
//!
//! A reserved address does not show whether its creation is running or was interrupted. A new creation therefore takes the
//! reservation over for an account of its own. The address record decides: only the holder of the reservation can activate it.

use mailstore::account::NewAccount;
use mailstore::address::Address;
use mailstore::command::{AccountCommand, AddressCommand};
use mailstore::domain::DomainName;
use mailstore::login::LoginRules;
use mailstore::time::Timestamp;
use mailstore::{AccountId, Rejection, StoreError};

use crate::AccountRouter;
use crate::addresses::AccountCreation;

impl AccountRouter {
    /// Creates `account` in place of the unfinished creation `displaced`, if any. `first` is applied before it becomes reachable.
    pub(crate) async fn create_exclusively(
        &self,
        account: AccountId,
        displaced: Option<AccountId>,
        new: NewAccount,
        login_rules: LoginRules,
        first: Option<AccountCommand>,
    ) -> Result<AccountId, StoreError> {
        let address = new.address.clone();
        let created = async {
            self.take_over(&address, displaced, account).await?;
            self.win_other_spellings(&address, account).await?;
            self.create_unreachable(AccountCreation::New(account), new, login_rules, first)
                .await?;
            self.propose_address(&address, AddressCommand::Activate { account })
                .await
        };
        let Err(error) = Box::pin(created).await else {
            return Ok(account);
        };
        let StoreError::Rejected(rejection) = error else {
            return Err(error);
        };
        self.discard(&address, account).await?;
        Err(match rejection {
            // The creation that took over has discarded this one.
            Rejection::NoSuchAddress | Rejection::NoSuchAccount | Rejection::AccountState => {
                Rejection::AddressTaken.into()
            }
            rejection => rejection.into(),
        })
    }

    async fn take_over(
        &self,
        address: &Address,
        from: Option<AccountId>,
        account: AccountId,
    ) -> Result<(), StoreError> {
        let Some(from) = from else {
            return self
                .propose_address(address, AddressCommand::Reserve { account })
                .await
                .map(drop);
        };
        self.propose_address(address, AddressCommand::TakeOver { from, account })
            .await?;
        tracing::info!(%account, %from, "took over the address of an unfinished creation");
        self.discard(address, from).await
    }

    /// Settles a race with another spelling of the domain. Each creation reserves before it looks, so at least one sees the other,
    /// and the spelling with A-labels wins unless the other has finished.
    async fn win_other_spellings(&self, address: &Address, account: AccountId) -> Result<(), StoreError> {
        let has_a_labels =
            DomainName::of(address).is_some_and(|name| address.as_str().ends_with(&format!("@{name}")));
        for other in address.other_spellings() {
            let Some(record) = self.address_record(&other).await? else {
                continue;
            };
            if !has_a_labels || !self.is_unfinished(&record).await? {
                return Err(Rejection::AddressTaken.into());
            }
            self.take_over(&other, Some(record.account), account).await?;
            self.release_address(&other, account).await?;
        }
        Ok(())
    }

    /// Removes all traces of an account that never became reachable.
    async fn discard(&self, address: &Address, account: AccountId) -> Result<(), StoreError> {
        self.release_address(address, account).await?;
        self.release(address, account).await?;
        let purge_after = Timestamp(0);
        match self
            .propose_account(account, AccountCommand::Remove { purge_after })
            .await
        {
            Ok(_) | Err(StoreError::Rejected(Rejection::NoSuchAccount)) => {}
            Err(error) => return Err(error),
        }
        match self.existing_account(account).await? {
            Some(info) => self.purge(&info).await,
            None => Ok(()),
        }
    }
}
