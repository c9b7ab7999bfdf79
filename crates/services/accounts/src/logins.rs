//! Manages an account's credentials, app passwords and login rules.

use mailstore::account::Credentials;
use mailstore::command::AccountCommand;
use mailstore::login::{
    AppPasswordError, AppPasswordName, LoginChange, LoginRules, NewAppPassword, Protocols, app_password,
};
use mailstore::ports::{AccountSelector, SecretChange, SecretOwner};
use mailstore::{AccountId, Rejection, StoreError};
use zeroize::Zeroizing;

use crate::AccountRouter;

impl AccountRouter {
    /// Derives credentials on the group leader, which knows the account's existing ones.
    pub(crate) async fn derive(
        &self,
        account: AccountId,
        owner: SecretOwner,
        secret: &SecretChange,
    ) -> Result<Credentials, StoreError> {
        self.at_leader(account, |node| async move { node.derive_credentials(owner, secret.clone()).await })
            .await
    }

    pub(crate) async fn set_login_rules(
        &self,
        account: AccountId,
        rules: LoginRules,
    ) -> Result<(), StoreError> {
        self.change_login(account, LoginChange::SetRules(rules)).await
    }

    pub(crate) async fn add_app_password(
        &self,
        account: &AccountSelector,
        name: AppPasswordName,
        protocols: Protocols,
    ) -> Result<Zeroizing<String>, StoreError> {
        let account = self.select(account).await?;
        let password = app_password(self.random());
        let secret = SecretChange::Password(password.clone());
        let owner = SecretOwner::AppPassword(account);
        let new =
            NewAppPassword { name, protocols, credentials: self.derive(account, owner, &secret).await? };
        self.change_login(account, LoginChange::AddAppPassword(new)).await?;
        Ok(password)
    }

    pub(crate) async fn remove_app_password(
        &self,
        account: &AccountSelector,
        name: &AppPasswordName,
    ) -> Result<(), StoreError> {
        let info = self.stored_account(account).await?;
        let known = info.app_passwords.iter().find(|password| password.name == *name);
        let number = known.ok_or(Rejection::from(AppPasswordError::Missing))?.number;
        self.change_login(info.account.id, LoginChange::RemoveAppPassword(number)).await
    }

    pub(crate) async fn change_login(
        &self,
        account: AccountId,
        change: LoginChange,
    ) -> Result<(), StoreError> {
        self.propose_account(account, AccountCommand::ChangeLogin(change)).await.map(drop)
    }
}
