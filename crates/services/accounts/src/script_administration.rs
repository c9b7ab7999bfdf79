//! Routes the administration of Sieve scripts and the outgoing queue to the responsible leader.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use mailstore::StoreError;
use mailstore::command::{Command, Subject};
use mailstore::outgoing::{OutgoingCommand, OutgoingNumber, QueueFilter, QueueRemoval, QueuedMail};
use mailstore::ports::{AccountSelector, BoxStream, QueueScope, ScriptAdministration, ScriptDiagnostic};
use mailstore::script::{Script, ScriptCommand, ScriptList, ScriptName};
use mailstore::support::Attribution;
use router::Listing;

use crate::AccountRouter;

impl AccountRouter {
    async fn change_scripts_of(
        &self,
        account: &AccountSelector,
        command: ScriptCommand,
    ) -> Result<(), StoreError> {
        let subject = Subject::Account(self.select(account).await?);
        self.propose(subject, Command::Script(command)).await.map(drop)
    }
}

#[async_trait]
impl ScriptAdministration for AccountRouter {
    async fn script_list(&self, account: &AccountSelector) -> Result<ScriptList, StoreError> {
        let account = self.select(account).await?;
        self.at_leader(account, |node| async move { node.scripts_of(account).await }).await
    }

    async fn script_get(&self, account: &AccountSelector, name: &ScriptName) -> Result<Bytes, StoreError> {
        let account = self.select(account).await?;
        self.at_leader(account, |node| async move { node.script_of(account, name).await }).await
    }

    async fn script_put(
        &self,
        account: &AccountSelector,
        script: Script,
    ) -> Result<Vec<ScriptDiagnostic>, StoreError> {
        let Script { name, content } = script;
        let account = self.select(account).await?;
        let source = &content;
        // Validate on the node that will run the script, since it knows what scripts may do.
        let diagnostics = self
            .at_leader(account, |node| async move { node.script_diagnostics(source.clone()).await })
            .await?;
        if diagnostics.is_empty() {
            let put = ScriptCommand::Put { name, content, replace: true };
            self.change_scripts_of(&AccountSelector::Id(account), put).await?;
        }
        Ok(diagnostics)
    }

    async fn script_activate(
        &self,
        account: &AccountSelector,
        name: Option<ScriptName>,
    ) -> Result<(), StoreError> {
        let checking = self.clone().attributed_to(Attribution { checks_script: true, ..self.attribution() });
        checking.change_scripts_of(account, ScriptCommand::Activate(name)).await
    }

    async fn script_delete(&self, account: &AccountSelector, name: ScriptName) -> Result<(), StoreError> {
        self.change_scripts_of(account, ScriptCommand::Delete { name }).await
    }

    async fn queue_list(
        &self,
        account: Option<&AccountSelector>,
        filter: QueueFilter,
    ) -> Result<BoxStream<Result<QueuedMail, StoreError>>, StoreError> {
        if let Some(account) = account {
            let account = self.select(account).await?;
            let filter = &filter;
            let scope = QueueScope::Account(account);
            return self
                .at_leader(account, |node| async move { node.queued_mail(scope, filter.clone()).await })
                .await;
        }
        Ok(self.list_groups(Listing {
            subject: "outgoing queue",
            concurrency: 1,
            position: |queued: &QueuedMail| (queued.account.slot(), (queued.account, queued.number)),
            list: Arc::new(move |node, group| {
                let filter = filter.clone();
                Box::pin(async move { node.queued_mail(QueueScope::Group(group), filter).await })
            }),
        }))
    }

    async fn queue_retry(&self, account: &AccountSelector, number: OutgoingNumber) -> Result<(), StoreError> {
        let account = self.select(account).await?;
        self.record_outgoing(account, OutgoingCommand::Retry(number)).await
    }

    async fn queue_remove(
        &self,
        account: &AccountSelector,
        number: OutgoingNumber,
        removal: QueueRemoval,
    ) -> Result<(), StoreError> {
        let account = self.select(account).await?;
        self.at_leader(account, |node| async move { node.remove_mail(account, number, removal).await }).await
    }
}
