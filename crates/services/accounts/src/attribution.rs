//! Tells an account's leader on whose behalf a change is made.

use std::sync::Arc;

use mailstore::border::Agent;
use mailstore::command::{AccountCommand, Command, Subject};
use mailstore::support::Attribution;
use mailstore::{AccountId, Reply, StoreError};
use router::Router;

use crate::AccountRouter;

impl AccountRouter {
    /// Returns a router whose changes have this cause.
    #[must_use]
    pub fn attributed_to(mut self, cause: Attribution) -> Self {
        self.cause = Some(Arc::new(cause));
        self
    }

    pub(crate) fn attribution(&self) -> Attribution {
        let rank = match self.agent {
            Agent::Site => 2,
            Agent::Customer => 1,
            Agent::HelpDesk | Agent::Owner => 0,
        };
        Attribution { rank, ..self.cause.as_deref().cloned().unwrap_or_default() }
    }

    /// Like [`Router::propose`], with the cause if there is one.
    pub async fn propose(&self, subject: Subject, command: Command) -> Result<Reply, StoreError> {
        match subject {
            Subject::Account(account) if self.cause.is_some() => {
                Box::pin(self.propose_attributed(account, &command)).await
            }
            subject => Router::propose(self, subject, command).await,
        }
    }

    /// Like [`propose`](Self::propose), for a command on an account.
    pub async fn propose_account(
        &self,
        account: AccountId,
        command: AccountCommand,
    ) -> Result<Reply, StoreError> {
        self.propose(Subject::Account(account), Command::Account(command)).await
    }

    pub(crate) async fn propose_attributed(
        &self,
        account: AccountId,
        command: &Command,
    ) -> Result<Reply, StoreError> {
        let id = self.new_request();
        let by = &self.attribution();
        self.at_leader(account, |node| async move { node.propose_as(account, id, command.clone(), by).await })
            .await
    }
}
