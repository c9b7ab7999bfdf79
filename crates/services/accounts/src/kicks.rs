//! Ends sessions at an administrator's request.

use mailstore::ids::SessionId;
use mailstore::ports::AccountSelector;
use mailstore::support::SupportCommand;
use mailstore::{Rejection, StoreError};

use crate::AccountRouter;

impl AccountRouter {
    /// Ends one session of an account or all of them, and returns how many of them were registered.
    pub(crate) async fn kick_sessions(
        &self,
        account: &AccountSelector,
        session: Option<SessionId>,
    ) -> Result<u64, StoreError> {
        let account = self.select(account).await?;
        let kicked = self.kick_at_nodes(account, session).await;
        if session.is_some() {
            return kicked.complete();
        }
        // A node that is down or restarts knows nothing of the kick, and may be the next leader.
        match self.propose_support(account, SupportCommand::EndSessions).await {
            Ok(_) => Ok(kicked.count),
            // A user of a backend may have no account.
            Err(StoreError::Rejected(Rejection::NoSuchAccount)) => kicked.complete(),
            Err(error) => Err(error),
        }
    }
}
