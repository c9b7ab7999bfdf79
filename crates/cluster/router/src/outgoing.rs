//! Records the delivery status of outgoing mail for the node that sent it.

use mailstore::command::{Command, Subject};
use mailstore::outgoing::OutgoingCommand;
use mailstore::{AccountId, StoreError};

use crate::router::Router;

impl Router {
    /// Commits a delivery status to the account on its current leader.
    ///
    /// # Errors
    /// When the commit is not confirmed.
    pub async fn record_outgoing(
        &self,
        account: AccountId,
        command: OutgoingCommand,
    ) -> Result<(), StoreError> {
        // The command is idempotent.
        let command = &Command::Outgoing(command);
        let noted = self.at_leader(account, |node| async move {
            node.propose(Subject::Account(account), None, command.clone()).await
        });
        noted.await.map(drop)
    }
}
