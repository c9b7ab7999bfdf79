//! The fixture of every run: a world, its accounts, and clients whose operations are recorded.

use std::ops::Range;
use std::sync::Arc;

use mailstore::StoreError;
use mailstore::account::QuotaLimits;
use mailstore::address::Address;
use mailstore::command::MailboxCommand;
use mailstore::mailbox::SpecialUse;
use mailstore::name::MailboxName;
use mailstore::ports::{AccountSelector, Administration, Mail};
use parking_lot::Mutex;

use crate::checker::{Client as ClientNumber, model_of};
use crate::client::{Client, Identity, Views};
use crate::history::{AccountNumber, History};
use crate::imap::MailAccount;
use crate::random::Random;
use crate::world::World;

pub(crate) const PASSWORD: &str = "correct horse";

/// A world with its accounts and history.
pub(crate) struct Fixture {
    pub(crate) world: World,
    pub(crate) history: Arc<Mutex<History>>,
    pub(crate) random: Random,
    views: Views,
    accounts: Vec<Address>,
}

impl Fixture {
    /// Returns a fixture for the given number of accounts, which are not created yet.
    pub(crate) fn new(world: World, history: Arc<Mutex<History>>, random: Random, accounts: usize) -> Self {
        let accounts = (0..accounts).map(|number| {
            let address = format!("user{number}@example.org");
            Address::parse(&address).expect("invariant: an address")
        });
        Self { world, history, random, views: Views::default(), accounts: accounts.collect() }
    }

    /// Returns the numbers of the accounts.
    pub(crate) fn accounts(&self) -> Range<AccountNumber> {
        0..self.accounts.len()
    }

    /// Creates an account, with optional quota limits, and starts its history.
    pub(crate) async fn make_account(
        &mut self,
        account: AccountNumber,
        limits: Option<QuotaLimits>,
    ) -> Result<(), StoreError> {
        let address = self.address(account);
        self.world.add_account(address.as_str(), PASSWORD).await?;
        if let Some(limits) = limits {
            let selector = AccountSelector::Address(address.clone());
            self.world.router().account_set_limits(&selector, limits.into()).await?;
        }
        let session = self.world.session(address.as_str(), PASSWORD).await?;
        let tree = session.router.mailbox_tree(&session.caller, None).await?;
        let mut model = model_of(&tree, limits.unwrap_or_default());
        model.awaits_deleted_mail = self.world.first().options.node.undelete.retention.is_some();
        self.history.lock().begin(account, model);
        Ok(())
    }

    /// Commits an entry that changes nothing.
    pub(crate) async fn commit_something(&self) -> Result<(), StoreError> {
        let mut session = self.world.session(self.address(0).as_str(), PASSWORD).await?;
        let there_already =
            MailboxCommand::Create { name: MailboxName::inbox(), special_use: SpecialUse::NONE };
        session.mailbox(there_already).await.map(drop)
    }

    /// Logs a client in, without retrying.
    pub(crate) async fn client(&mut self, account: AccountNumber, number: u32) -> Result<Client, StoreError> {
        let address = self.address(account);
        // Spread the clients over both proxies.
        let proxy = format!("proxy-{}", 1 + number % 2);
        let session = self.world.session_through(&proxy, address.as_str(), PASSWORD).await?;
        let identity = Identity {
            number: ClientNumber(number),
            account,
            address,
            views: self.views.clone(),
            holders: self.world.holders.clone(),
        };
        let random = self.random.fork();
        Ok(Client::new(identity, session, random, Arc::clone(&self.history)))
    }

    /// Creates an account for IMAP clients.
    pub(crate) async fn mail_account(
        &mut self,
        account: AccountNumber,
        proxies: &[String],
    ) -> Result<MailAccount, StoreError> {
        let address = self.address(account);
        self.world.add_account(address.as_str(), PASSWORD).await?;
        let all = (&self.world.proxies, proxies);
        Ok(MailAccount::new(address, PASSWORD, all, &self.history))
    }

    pub(crate) fn address(&self, account: AccountNumber) -> Address {
        let address = self.accounts.get(account);
        address.expect("invariant: an account of the run").clone()
    }
}
