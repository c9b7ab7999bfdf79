//! The data that governs logins to an account.

use account_store::tables;
use mailstore::StoreError;
use mailstore::account::Account;
use mailstore::login::{AppPassword, AppPasswordNumber, LoginRule, LoginRules, Protocols};
use mailstore::ports::LoginRequest;
use mailstore::standing::Standing;
use mailstore_engine::read;
use mailstore_engine::rows::ReadRows;

/// An account with all the data that governs logins to it.
pub(crate) struct LoginAccount {
    pub(crate) account: Account,
    pub(crate) rules: LoginRules,
    pub(crate) app_passwords: Vec<AppPassword>,
}

impl LoginAccount {
    pub(crate) fn read(rows: &dyn ReadRows) -> Result<Self, StoreError> {
        Ok(Self {
            account: tables::account(rows)?,
            rules: read::login_rules(rows).map_err(StoreError::from)?,
            app_passwords: read::app_passwords(rows).map_err(StoreError::from)?,
        })
    }

    pub(crate) fn standing(&self) -> Standing {
        Standing::new(&self.account, &self.rules, &self.app_passwords)
    }

    /// Checks the account's login rules, and the protocols of the app password if one was used.
    pub(crate) fn check(
        &self,
        request: &LoginRequest,
        app: Option<AppPasswordNumber>,
    ) -> Result<(), LoginRule> {
        self.rules.check(request.protocol, request.peer)?;
        let app = self.app_passwords.iter().find(|password| Some(password.number) == app);
        let is_for_mail = !Protocols::manages_credentials(request.protocol);
        if app.is_none_or(|app| is_for_mail && app.protocols.contains(request.protocol)) {
            Ok(())
        } else {
            Err(LoginRule::Protocol)
        }
    }
}
