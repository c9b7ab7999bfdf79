//! Routes a session's calls for its Sieve scripts to the leader of the account's group.

use async_trait::async_trait;
use bytes::Bytes;
use mailstore::ports::{Caller, Scripts};
use mailstore::script::{ScriptCommand, ScriptList, ScriptName};
use mailstore::{RequestId, StoreError};

use crate::router::Router;

#[async_trait]
impl Scripts for Router {
    async fn scripts(&self, caller: &Caller) -> Result<ScriptList, StoreError> {
        self.for_session(caller, |node| async move { node.scripts(caller).await }).await
    }

    async fn script(&self, caller: &Caller, name: &ScriptName) -> Result<Bytes, StoreError> {
        self.for_session(caller, |node| async move { node.script(caller, name).await }).await
    }

    async fn change_scripts(
        &self,
        caller: &Caller,
        request: RequestId,
        command: ScriptCommand,
    ) -> Result<(), StoreError> {
        let command = &command;
        self.for_session(
            caller,
            |node| async move { node.change_scripts(caller, request, command.clone()).await },
        )
        .await
    }
}
