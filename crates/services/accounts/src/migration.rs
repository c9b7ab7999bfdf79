//! The steps by which an account moves here from a backend.

use mailstore::account::NewAccount;
use mailstore::backend::{BackendChange, passthrough_account_id};
use mailstore::command::AccountCommand;
use mailstore::login::LoginRules;
use mailstore::login_method::LoginMethod;
use mailstore::ports::AccountSelector;
use mailstore::{Rejection, StoreError};

use crate::AccountRouter;
use crate::addresses::passthrough_command;

impl AccountRouter {
    /// Applies a migration step. Proxying an address that has no account creates one.
    pub(crate) async fn change_backend(
        &self,
        selector: &AccountSelector,
        change: BackendChange,
    ) -> Result<(), StoreError> {
        if let (AccountSelector::Address(address), BackendChange::Proxy(server)) = (selector, &change) {
            match self.prepare_creation(address).await {
                Ok(addition) => {
                    self.check_new_login(address)?;
                    self.check_not_reserved(address).await?;
                    let new = NewAccount {
                        address: address.clone(),
                        credentials: LoginMethod::Unset.into(),
                        limits: self.default_limits(address).await?,
                        mailboxes: self.account_defaults().mailboxes.clone(),
                    };
                    let made = self.complete_creation(
                        addition,
                        new,
                        LoginRules::default(),
                        vec![passthrough_command(server)],
                    );
                    return made.await.map(drop);
                }
                // The account already exists.
                Err(StoreError::Rejected(Rejection::AddressTaken)) => {}
                Err(error) => return Err(error),
            }
        }
        let account = self.select(selector).await?;
        let is_freeze = matches!(change, BackendChange::Freeze(_));
        self.propose_account(account, AccountCommand::ChangeBackend(change)).await?;
        if is_freeze {
            let info = self.stored_account(&AccountSelector::Id(account)).await?;
            // The user may have logged in before the account existed. Nodes that do not respond are already logged.
            let before = passthrough_account_id(info.account.address.as_str());
            let _ = self.kick_at_nodes(before, None).await;
        }
        Ok(())
    }
}
