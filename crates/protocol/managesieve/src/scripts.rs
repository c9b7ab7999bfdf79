//! Storage access to one account's scripts.
//!
//! The port retries internally: the client sees the loss of a storage node as a slow command, and any error is final.

use std::sync::Arc;

use bytes::Bytes;
use listener::Environment;
use logins::StorageSession;
use mailstore::StoreError;
use mailstore::ports::Scripts;
use mailstore::script::{ScriptCommand, ScriptList, ScriptName};

/// A session's handle to its scripts.
pub struct AccountScripts {
    /// The port.
    pub storage: Arc<dyn Scripts>,
    /// The time for request IDs.
    pub environment: Arc<dyn Environment>,
    /// The session.
    pub session: Arc<StorageSession>,
}

impl AccountScripts {
    /// Lists the scripts.
    pub async fn list(&self) -> Result<ScriptList, StoreError> {
        let storage = &self.storage;
        let result = self.session.call("scripts", |caller| async move { storage.scripts(&caller).await });
        result.await
    }

    /// Reads a script.
    pub async fn content(&self, name: &ScriptName) -> Result<Bytes, StoreError> {
        let storage = &self.storage;
        let result = self.session.call("script", |caller| async move { storage.script(&caller, name).await });
        result.await
    }

    /// Commits a change.
    pub async fn change(&self, command: ScriptCommand) -> Result<(), StoreError> {
        let storage = &self.storage;
        let request = self.session.next_request(self.environment.steady_now());
        let command = &command;
        let changed = self.session.call("change_scripts", |caller| async move {
            storage.change_scripts(&caller, request, command.clone()).await
        });
        changed.await
    }
}
