//! The port for Sieve scripts.

use async_trait::async_trait;
use bytes::Bytes;
use mailstore::command::Command;
use mailstore::ports::{Caller, Mail, Scripts};
use mailstore::script::{ScriptCommand, ScriptList, ScriptName};
use mailstore::{Rejection, RequestId, StoreError};
use mailstore_engine::read;

use super::MemoryStore;

#[async_trait]
impl Scripts for MemoryStore {
    async fn scripts(&self, caller: &Caller) -> Result<ScriptList, StoreError> {
        self.query_rows(caller, |_, rows| Ok(read::scripts(rows)?))
    }

    async fn script(&self, caller: &Caller, name: &ScriptName) -> Result<Bytes, StoreError> {
        self.query_rows(caller, |_, rows| Ok(read::script(rows, name)?.ok_or(Rejection::NoSuchScript)?))
    }

    async fn change_scripts(
        &self,
        caller: &Caller,
        request: RequestId,
        command: ScriptCommand,
    ) -> Result<(), StoreError> {
        self.submit(caller, request, Command::Script(command), Vec::new()).await.map(drop)
    }
}
