//! The port of a help desk, and what each agent sees of its reports.

use std::collections::BTreeMap;
use std::net::IpAddr;

use async_trait::async_trait;
use mailstore::account::Credentials;
use mailstore::address::Address;
use mailstore::border::{Agent, BorderError};
use mailstore::command::{AccountCommand, Command};
use mailstore::ports::{
    AccountScope, AccountSelector, DownloadRecords, PasswordResets, SecretChange, SecretOwner, SourceLogins,
    SupportAdministration,
};
use mailstore::standing::SourceLogin;
use mailstore::support::{
    Actor, Attribution, History, HistoryQuery, Inventory, InventoryKind, Party, RemovalRequest,
    SupportCommand,
};
use mailstore::{AccountId, Refusal, Rejection, Reply, StoreError};

use crate::AccountRouter;
use crate::removal::Steps;

#[async_trait]
impl SupportAdministration for AccountRouter {
    async fn account_inventory(&self, account: &AccountSelector) -> Result<Inventory, StoreError> {
        let account = self.select(account).await?;
        let inventory = self.at_leader(account, |node| async move { node.inventory(account).await });
        Ok(self.visible_inventory(inventory.await?))
    }

    async fn account_secure(
        &self,
        account: &AccountSelector,
        secret: Option<SecretChange>,
    ) -> Result<Inventory, StoreError> {
        let account = self.select(account).await?;
        let credentials = match &secret {
            Some(secret) => Some(self.derive(account, SecretOwner::Secured(account), secret).await?),
            // Without a password there is none to replace, and a new one would bypass the user's identity provider.
            None => {
                let inventory = self.at_leader(account, |node| async move { node.inventory(account).await });
                inventory.await?.has_no_password.then(Credentials::default)
            }
        };
        let is_temporary = self.agent == Agent::HelpDesk && secret.is_some();
        match self.propose_support(account, SupportCommand::Secure { credentials, is_temporary }).await {
            Ok(Reply::Secured(ended)) => Ok(self.visible_inventory(ended)),
            Ok(other) => {
                Err(StoreError::Internal(format!("unexpected reply to securing an account: {other:?}")))
            }
            Err(StoreError::Rejected(Rejection::Secret)) => Err(Refusal::PasswordNeeded.into()),
            Err(error) => Err(error),
        }
    }

    async fn account_set_sending_limit(
        &self,
        account: &AccountSelector,
        recipients_per_hour: Option<u32>,
    ) -> Result<(), StoreError> {
        if recipients_per_hour.is_some() {
            self.check_has_login(account).await?;
        }
        self.propose_support(
            self.select(account).await?,
            SupportCommand::SetSendingLimit(recipients_per_hour),
        )
        .await
        .map(drop)
    }

    async fn account_history(
        &self,
        selector: &AccountSelector,
        query: &HistoryQuery,
    ) -> Result<History, StoreError> {
        let is_password_shared = self.is_password_shared(selector).await?;
        if is_password_shared && query.sender.is_some() {
            return Err(BorderError::TemporaryPassword.into());
        }
        let sees_senders = !is_password_shared && matches!(self.agent, Agent::Site | Agent::Owner);
        let account = self.select(selector).await?;
        let mut history =
            self.at_leader(account, |node| async move { node.history(account, query).await }).await?;
        let mut users = BTreeMap::new();
        for item in &mut history.items {
            if !sees_senders {
                item.sender.clear();
                // A script may have computed it from the message.
                item.recipient.clear();
            }
            if let Some(actor) = &mut item.actor {
                self.show_actor(actor, &mut users).await;
            }
        }
        Ok(history)
    }

    async fn mail_remove(&self, scope: &AccountScope, removal: RemovalRequest) -> Result<Steps, StoreError> {
        self.remove_mail_in(scope, removal).await
    }

    async fn mail_undo(&self, scope: &AccountScope, id: String) -> Result<Steps, StoreError> {
        self.undo_removal_in(scope, id).await
    }
}

#[async_trait]
impl PasswordResets for AccountRouter {
    async fn check_reset(&self, account: &AccountSelector, secret: &SecretChange) -> Result<(), StoreError> {
        let account = self.select(account).await?;
        self.derive(account, SecretOwner::Reset(account), secret).await.map(drop)
    }
}

#[async_trait]
impl DownloadRecords for AccountRouter {
    async fn record_download(&self, account: AccountId, by: Attribution) -> Result<(), StoreError> {
        let router = self.clone().attributed_to(by);
        router.propose_support(account, SupportCommand::RecordDownload).await.map(drop)
    }
}

#[async_trait]
impl SourceLogins for AccountRouter {
    async fn source_login(
        &self,
        account: AccountId,
        client: IpAddr,
        login_name: Option<Address>,
    ) -> Result<SourceLogin, StoreError> {
        let login_name = &login_name;
        self.at_leader(
            account,
            |node| async move { node.source_login(account, client, login_name.clone()).await },
        )
        .await
    }
}

impl AccountRouter {
    pub(crate) async fn propose_support(
        &self,
        account: AccountId,
        command: SupportCommand,
    ) -> Result<Reply, StoreError> {
        self.propose_attributed(account, &Command::Account(AccountCommand::Support(command))).await
    }

    /// Returns whether the caller belongs to the site's staff.
    pub(crate) fn is_of_site(&self) -> bool {
        self.agent == Agent::Site
            || self.attribution().actor.is_some_and(|actor| actor.party() == Party::Site)
    }

    /// The recipients of queued mail are part of that mail.
    pub(crate) fn visible_inventory(&self, mut inventory: Inventory) -> Inventory {
        for item in &mut inventory.items {
            if item.kind() == InventoryKind::QueuedMail && self.agent != Agent::Site {
                item.targets.clear();
            }
        }
        inventory
    }

    /// Hides who of the staff has acted, and gives another user their address. `users` caches those.
    async fn show_actor(&self, actor: &mut Actor, users: &mut BTreeMap<AccountId, String>) {
        match (actor.party(), AccountId::from_hex(&actor.name)) {
            (Party::Site, _) if !self.is_of_site() => {
                *actor = Actor { party: actor.party, ..Actor::default() }
            }
            (Party::Customer, _) if self.agent == Agent::Owner => actor.address.clear(),
            (Party::OtherUser, Some(user)) => {
                if let Some(known) = users.get(&user) {
                    actor.name.clone_from(known);
                } else if let Ok(Some(info)) = self.existing_account(user).await {
                    actor.name = info.account.address.to_string();
                }
                users.insert(user, actor.name.clone());
            }
            _ => {}
        }
    }
}
