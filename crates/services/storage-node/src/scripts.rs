//! The `Scripts` port: access to Sieve scripts for their owner.

use account_store::{Right, tables};
use async_trait::async_trait;
use bytes::Bytes;
use mailstore::StoreError;
use mailstore::command::Command;
use mailstore::ids::RequestId;
use mailstore::ports::{Caller, Mail, Scripts};
use mailstore::script::{ScriptCommand, ScriptList, ScriptName};
use mailstore_engine::read;

use crate::node::Node;

#[async_trait]
impl Scripts for Node {
    async fn scripts(&self, caller: &Caller) -> Result<ScriptList, StoreError> {
        self.store.authorise(caller, Right::Read).await?;
        self.store.read_account(caller.owner, |rows| read::scripts(rows).map_err(StoreError::from)).await
    }

    async fn script(&self, caller: &Caller, name: &ScriptName) -> Result<Bytes, StoreError> {
        self.store.authorise(caller, Right::Read).await?;
        let name = name.clone();
        self.store.read_account(caller.owner, move |rows| tables::script(rows, &name)).await
    }

    async fn change_scripts(
        &self,
        caller: &Caller,
        request: RequestId,
        command: ScriptCommand,
    ) -> Result<(), StoreError> {
        if let ScriptCommand::Activate(Some(name)) = &command {
            self.store.authorise(caller, Right::Read).await?;
            Box::pin(self.delivery.inbound.check_activation(caller.owner, name)).await?;
        }
        self.submit(caller, request, Command::Script(command), Vec::new()).await?;
        self.queues_due.senders.account(caller.owner);
        Ok(())
    }
}
