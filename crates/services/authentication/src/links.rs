//! Changes what ties an account to its identity source.

use account_store::tables;
use mailstore::account::{Account, Credentials};
use mailstore::command::{AccountCommand, Command, Subject};
use mailstore::login_method::{SourceFindings, SourceLink};
use mailstore::{AccountId, StoreError};
use tokio::sync::{Mutex, MutexGuard};

use crate::provisioning::Provisioner;

/// Orders the changes of a link, which are all made by the account's leader. Each reads the link and writes it back.
#[derive(Default)]
pub(crate) struct LinkLocks([Mutex<()>; 32]);

impl LinkLocks {
    async fn lock(&self, account: AccountId) -> MutexGuard<'_, ()> {
        self.0[usize::from(account.0[0]) % self.0.len()].lock().await
    }
}

impl Provisioner {
    /// Changes the findings of a locally led account, once the feature level allows them. It reads and writes nothing if the change
    /// would have no effect on `account`.
    pub(crate) async fn update_findings(
        &self,
        account: &Account,
        change: impl Fn(&mut SourceFindings) + Send + Sync,
    ) -> Result<(), StoreError> {
        let Some(link) = account.credentials.source_link() else { return Ok(()) };
        let mut changed = link.findings().clone();
        change(&mut changed);
        if changed == *link.findings() || !self.store.keeps_source_findings() {
            return Ok(());
        }
        self.update_link(account.id, |link| link.with_findings(&change)).await
    }

    /// Changes the current link of a locally led account, if it has one.
    pub(crate) async fn update_link(
        &self,
        account: AccountId,
        change: impl FnOnce(SourceLink) -> SourceLink + Send,
    ) -> Result<(), StoreError> {
        let _guard = self.link_locks.lock(account).await;
        let account = self.store.read_account(account, tables::account).await?;
        match account.credentials.source_link() {
            Some(link) => Box::pin(self.replace_credentials(&account, change(link).into())).await,
            None => Ok(()),
        }
    }

    /// Gives a locally led account a link that was derived from `account`. The aliases that have been listed since then stay listed.
    pub(crate) async fn store_link(&self, account: &Account, link: SourceLink) -> Result<(), StoreError> {
        let _guard = self.link_locks.lock(account.id).await;
        let current = self.store.read_account(account.id, tables::account).await?;
        let listed = current.credentials.source_link().unwrap_or_default().findings().listed.clone();
        let link = link.with_findings(|findings| findings.listed = listed);
        Box::pin(self.replace_credentials(account, link.into())).await
    }

    /// Replaces the credentials without ending a session, unless somebody has set others since the account was read.
    pub(crate) async fn replace_credentials(
        &self,
        account: &Account,
        credentials: Credentials,
    ) -> Result<(), StoreError> {
        if credentials == account.credentials {
            return Ok(());
        }
        let command = Command::Account(AccountCommand::UpgradeCredentials {
            credentials,
            version: account.credentials_version,
        });
        self.store.propose_for(Subject::Account(account.id), None, command).await.map(drop)
    }
}
