//! Lets exactly one of several overlapping creations of an account succeed.
//!
//! A reserved address does not show whether its creation is running or was interrupted. A new creation therefore takes the
//! reservation over for an account of its own. The address record decides: only the holder of the reservation can activate it.

use std::ops::ControlFlow;

use mailstore::account::{NewAccount, QuotaLimits};
use mailstore::address::Address;
use mailstore::command::{AccountCommand, AddressCommand};
use mailstore::domain::DomainName;
use mailstore::login::LoginRules;
use mailstore::login_method::LoginMethod;
use mailstore::members::{Members, MembersCommand};
use mailstore::ports::{SecretChange, SecretOwner};
use mailstore::time::Timestamp;
use mailstore::{AccountId, Rejection, StoreError};

use crate::AccountRouter;
use crate::addresses::{AccountCreation, key_mark, passthrough_command};

/// An account that an administrator adds.
pub(crate) struct Creation {
    pub(crate) address: Address,
    pub(crate) access: Access,
    pub(crate) limits: Option<QuotaLimits>,
    pub(crate) login_rules: LoginRules,
    pub(crate) idempotency_key: Option<String>,
}

/// How the users of a new account reach its mail.
pub(crate) enum Access {
    Password(SecretChange),
    Members(Vec<Address>),
}

impl AccountRouter {
    pub(crate) async fn add_account(&self, creation: Creation) -> Result<AccountId, StoreError> {
        let Creation { address, access, limits, login_rules, idempotency_key } = creation;
        self.check_not_reserved(&address).await?;
        let key = idempotency_key.as_deref();
        let addition = match key {
            None => self.prepare_creation(&address).await?,
            Some(key) => match self.prepare_keyed_creation(&address, key).await? {
                ControlFlow::Break(existing) => return Ok(existing),
                ControlFlow::Continue(addition) => addition,
            },
        };
        // Only now, so that an existing account is reported as such.
        self.check_new_login(&address)?;
        let (AccountCreation::New(account) | AccountCreation::Resumed(account)) = addition;
        let mut first = Vec::new();
        let is_for_members = matches!(access, Access::Members(_));
        let credentials = match access {
            Access::Password(secret) => self.derive(account, SecretOwner::NewAccount, &secret).await?,
            Access::Members(addresses) => {
                first.push(AccountCommand::Members(MembersCommand::Change {
                    added: self.bind_members(&address, &addresses).await?,
                    removed: Members::new(),
                }));
                LoginMethod::MembersOnly.into()
            }
        };
        self.claim_domain(&address).await?;
        let limits = match limits {
            Some(limits) => limits,
            None => self.default_limits(&address).await?,
        };
        // A user who was served by a default backend before the account existed stays there until cutover. Members read here.
        if !is_for_members && let Some(backend) = self.backends().default_backends.of(&address) {
            first.push(passthrough_command(backend));
        }
        let new =
            NewAccount { address, credentials, limits, mailboxes: self.account_defaults().mailboxes.clone() };
        // A repetition of a request continues its creation.
        let is_repeated =
            |earlier: AccountId| key.is_some_and(|key| earlier.0.starts_with(&key_mark(&new.address, key)));
        match addition {
            AccountCreation::New(account) => {
                self.create_exclusively(account, None, new, login_rules, first).await
            }
            AccountCreation::Resumed(earlier) if is_repeated(earlier) => {
                self.complete_creation(addition, new, login_rules, first).await
            }
            AccountCreation::Resumed(earlier) => {
                let account = self.new_account_id(&new.address, key);
                self.create_exclusively(account, Some(earlier), new, login_rules, first).await
            }
        }
    }

    /// Creates `account` in place of the unfinished creation `displaced`, if any. `first` is applied before it becomes reachable.
    pub(crate) async fn create_exclusively(
        &self,
        account: AccountId,
        displaced: Option<AccountId>,
        new: NewAccount,
        login_rules: LoginRules,
        first: Vec<AccountCommand>,
    ) -> Result<AccountId, StoreError> {
        let address = new.address.clone();
        let created = async {
            self.take_over(&address, displaced, account).await?;
            self.win_other_spellings(&address, account).await?;
            self.create_unreachable(AccountCreation::New(account), new, login_rules, first).await?;
            self.propose_address(&address, AddressCommand::Activate { account }).await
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
            return self.propose_address(address, AddressCommand::Reserve { account }).await.map(drop);
        };
        self.propose_address(address, AddressCommand::TakeOver { from, account }).await?;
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
        match self.propose_account(account, AccountCommand::Remove { purge_after }).await {
            Ok(_) | Err(StoreError::Rejected(Rejection::NoSuchAccount)) => {}
            Err(error) => return Err(error),
        }
        match self.existing_account(account).await? {
            Some(info) => self.purge(&info).await,
            None => Ok(()),
        }
    }
}
