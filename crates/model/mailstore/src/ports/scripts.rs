//! Sieve scripts of one account.

pub use bytes::Bytes;

pub use super::Caller;
use super::declare::port;
pub use crate::error::StoreError;
pub use crate::ids::RequestId;
pub use crate::script::{ScriptCommand, ScriptList, ScriptName};

port! {
    pub macro user_script_calls in scripts;

    /// Sieve scripts of one account. Every call is checked against the caller's token, and only the owner may make it.
    pub trait Scripts: Send + Sync {
        /// Returns the scripts, and which one is active.
        async fn scripts(&self, caller: &Caller) -> Result<ScriptList, StoreError>;

        /// Returns the content of a script exactly as it was uploaded.
        ///
        /// # Errors
        /// [`Rejection::NoSuchScript`](crate::Rejection::NoSuchScript), or if the storage is unavailable.
        async fn script(&self, caller: &Caller, name: &ScriptName) -> Result<Bytes, StoreError>;

        /// Commits a command. A retry with the same request id, over any route, changes nothing.
        ///
        /// # Errors
        /// A rejection, or [`StoreError::OutcomeUnknown`] if the call was abandoned in flight.
        async fn change_scripts(
            &self,
            caller: &Caller,
            request: RequestId,
            command: ScriptCommand,
        ) -> Result<(), StoreError>;
    }
}
