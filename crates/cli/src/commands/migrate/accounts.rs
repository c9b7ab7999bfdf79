//! Which accounts an import or export covers.

use admin_cli::{PasswordPrompt, TerminalPrompt};
use futures::{StreamExt, stream};
use host::bounded_file::LIST_BYTES_MAX;
use host::exit::{Exit, Failure, OrExit};
use import::{AccountEntry, Finding, Storage};
use mailstore::account::AccountState;
use mailstore::ports::AccountSelector;
use sasl::Secret;

use crate::arguments::{AccessArguments, AccountsArguments};

/// Maximum number of concurrent account lookups.
const CONCURRENT_LOOKUPS: usize = 16;

/// The accounts to copy, and what is missing from that list.
#[derive(Default)]
pub struct AccountList {
    pub accounts: Vec<AccountEntry>,
    pub findings: Vec<Finding>,
    /// How many of the findings are due to an outage of this cluster.
    pub unavailable: usize,
}

impl AccountList {
    /// Returns the account named on the command line, or those in the accounts file. Invalid lines are reported and
    /// skipped.
    pub fn named(
        arguments: &AccountsArguments,
        access: &AccessArguments,
        logs_in: bool,
    ) -> Result<Self, Failure> {
        if let Some(file) = &arguments.accounts {
            let text = host::text_file::read(file, LIST_BYTES_MAX).or_exit(Exit::Data, file.display())?;
            let (accounts, invalid) = import::read_accounts(&text);
            if accounts.is_empty() && invalid.is_empty() {
                return Err(Failure::new(Exit::Data, format!("{}: lists no account", file.display())));
            }
            let reason = "not an account: expected NAME [PASSWORD] ADDRESS, separated by spaces";
            let finding = |line| Finding::skipped(format!("{}:{line}", file.display()), reason);
            let findings = invalid.into_iter().map(finding).collect();
            return Ok(Self { accounts, findings, unavailable: 0 });
        }
        let address = arguments.account.clone();
        let address =
            address.ok_or_else(|| Failure::new(Exit::Usage, "name an account or a file of accounts"))?;
        let user = access.user.clone().unwrap_or_else(|| address.as_str().to_owned());
        let needs_password = logs_in && access.master.is_none();
        let password = needs_password.then(|| password(access, &user)).transpose()?;
        Ok(Self {
            accounts: vec![AccountEntry { user, password, address, doubtful_line: None }],
            ..Self::default()
        })
    }

    /// Replaces each line whose address may be a password, and is not that of an account, by a finding without its text.
    pub async fn verified(mut self, arguments: &AccountsArguments, storage: &dyn Storage) -> Self {
        let file = arguments.accounts.clone().unwrap_or_default();
        let file = &file.display();
        let lookups = std::mem::take(&mut self.accounts).into_iter().map(|account| async move {
            let Some(line) = account.doubtful_line else {
                return Ok(account);
            };
            match storage.account_show(&AccountSelector::Address(account.address.clone())).await {
                Ok(_) => Ok(account),
                Err(error) => {
                    let mut finding = Finding::failed(format!("{file}:{line}"), &error);
                    finding.reason += " (the last word of a line must be the address here)";
                    Err((finding, error.is_retryable()))
                }
            }
        });
        let mut lookups = stream::iter(lookups).buffered(CONCURRENT_LOOKUPS);
        while let Some(lookup) = lookups.next().await {
            match lookup {
                Ok(account) => self.accounts.push(account),
                Err((finding, is_outage)) => {
                    self.findings.push(finding);
                    self.unavailable += usize::from(is_outage);
                }
            }
        }
        self
    }

    /// Returns all accounts of the cluster. Unavailable groups are reported and skipped.
    pub async fn all(storage: &dyn Storage) -> Result<Self, Failure> {
        let listed = storage.account_list().await;
        let mut listed = listed.or_exit(Exit::Unavailable, "failed to list accounts")?;
        let mut list = Self::default();
        while let Some(info) = listed.next().await {
            match info.map(|info| (info.account.state, info.account.address)) {
                Ok((AccountState::Active | AccountState::Suspended, address)) => {
                    list.accounts.push(AccountEntry {
                        user: address.to_string(),
                        password: None,
                        address,
                        doubtful_line: None,
                    })
                }
                Ok((AccountState::Removed { .. }, address)) => {
                    list.findings.push(Finding::notice(address, "a removed account; not exported"));
                }
                Err(error) => {
                    list.findings.push(Finding::failed("listing the accounts of a group", &error));
                    list.unavailable += usize::from(error.is_retryable());
                }
            }
        }
        list.accounts.sort_by(|one, other| one.address.cmp(&other.address));
        Ok(list)
    }
}

/// Reads the password from the password file, or prompts for it.
pub fn password(access: &AccessArguments, user: &str) -> Result<Secret<String>, Failure> {
    if let Some(file) = &access.password_file {
        return server::options::read_secret("--password-file", file);
    }
    let typed = TerminalPrompt.ask(&format!("Remote password of {user}: "));
    let typed = typed.or_exit(Exit::Usage, "cannot ask for a password (use --password-file)")?;
    Ok(Secret::new(typed))
}
