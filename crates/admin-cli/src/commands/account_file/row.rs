//! Applies one line of an account file, and describes the account as it is afterwards.

use mailstore::account::{AccountState, QuotaLimits};
use mailstore::address::Address;
use mailstore::login::Protocols;
use mailstore::ports::{AccountAdd, AccountSelector, Administration, SecretChange};
use mailstore::query::AccountInfo;
use mailstore::{Rejection, StoreError};

use crate::account_file::{LineError, ListedAccount};
use crate::commands::account::{PasswordWarning, explain_secret_error};
use crate::error::{CliError, ErrorKind};
use crate::remedy::Subject;

/// What became of a line's account.
pub(super) enum Outcome {
    Added(Address, PasswordWarning),
    /// The account already exists, for example from an earlier run.
    Existing,
    /// The file marks the account as inactive.
    Skipped,
}

/// The result of a line. An account may have been added although a part of its line was refused.
#[derive(Default)]
pub(super) struct Row {
    pub(super) outcome: Option<Outcome>,
    pub(super) notices: Vec<String>,
    pub(super) refusals: Vec<String>,
}

impl Row {
    /// Applies a row. A rejection is an outcome; only a failure of the service is an error.
    pub(super) async fn apply(
        &mut self,
        account: Result<ListedAccount, LineError>,
        limits: Option<QuotaLimits>,
        service: &dyn Administration,
    ) -> Result<(), CliError> {
        match account {
            Ok(mut account) => {
                account.limits = account.limits.or(limits);
                self.add(&account, service).await?;
            }
            Err(LineError::Inactive(address)) => {
                let state = existing(&address, service).await?.map(|info| info.account.state);
                if state == Some(AccountState::Active) {
                    self.refusals.push(format!(
                        "marked inactive, but the account exists and can log in; block it with \
                         `facteur account suspend {address}`"
                    ));
                } else {
                    self.outcome = Some(Outcome::Skipped);
                    self.notices.push("skipped: marked inactive".to_owned());
                }
            }
            Err(fault) => self.refusals.push(fault.to_string()),
        }
        Ok(())
    }

    async fn add(&mut self, account: &ListedAccount, service: &dyn Administration) -> Result<(), CliError> {
        let address = &account.address;
        let selector = AccountSelector::Address(address.clone());
        let locked = || SecretChange::Hash(sasl::LOCKED_HASH.to_owned());
        let secret = account.secret.clone().unwrap_or_else(locked);
        let added = service.account_add(AccountAdd {
            address: address.clone(),
            secret: secret.clone(),
            limits: account.limits,
            login_rules: account.login_rules.clone(),
            idempotency_key: None,
        });
        let mut aliases = account.aliases.clone();
        // PostfixAdmin lists every account as its own alias.
        aliases.retain(|alias| alias != address);
        self.outcome = Some(match added.await {
            Ok(_) if !account.may_log_in => {
                self.notices.push(
                    "marked nologin: added without a password or protocols, so it only receives mail"
                        .to_owned(),
                );
                Outcome::Added(address.clone(), PasswordWarning::Nothing)
            }
            Ok(_) if account.secret.is_none() => {
                self.notices.push(format!(
                    "added without a password, because the file has a lock marker; set one with \
                     `facteur account passwd {address}`"
                ));
                Outcome::Added(address.clone(), PasswordWarning::Nothing)
            }
            Ok(_) => Outcome::Added(address.clone(), PasswordWarning::of(&secret, &selector)),
            Err(error @ StoreError::Rejected(Rejection::AddressTaken)) => {
                let Some(info) = existing(address, service).await? else {
                    let subject = Subject::default().with_address(address);
                    return self.refuse("cannot add ", subject.explain(error.into(), service).await);
                };
                let allows_logins = info.account.state == AccountState::Active
                    && info.login_rules.protocols != Protocols::NONE;
                if allows_logins && !account.may_log_in {
                    self.refusals.push(format!(
                        "marked nologin, but the account exists and can log in; block that with \
                         `facteur account allow {address} --protocols none`"
                    ));
                }
                self.notices.extend(differences(account, &info));
                // An earlier run may have stopped before adding the aliases.
                aliases.retain(|alias| !info.aliases.contains(alias));
                Outcome::Existing
            }
            Err(error) => return self.refuse("", explain_secret_error(error, &secret)),
        });
        for alias in &aliases {
            if let Err(error) = service.alias_add(&selector, alias.clone()).await {
                let error = Subject::default().with_address(alias).explain(error.into(), service).await;
                self.refuse("the account exists, but without the alias ", error)?;
            }
        }
        Ok(())
    }

    fn refuse(&mut self, consequence: &str, error: CliError) -> Result<(), CliError> {
        if error.kind() != ErrorKind::Client {
            return Err(error);
        }
        self.refusals.push(format!("{consequence}{}", error.line()));
        Ok(())
    }
}

/// Returns the account with this login address, unless it is removed.
async fn existing(
    address: &Address,
    service: &dyn Administration,
) -> Result<Option<AccountInfo>, StoreError> {
    match service.account_show(&AccountSelector::Address(address.clone())).await {
        Ok(info) => {
            let is_removed = matches!(info.account.state, AccountState::Removed { .. });
            Ok((info.account.address == *address && !is_removed).then_some(info))
        }
        Err(StoreError::Rejected(_)) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Describes how an existing account differs from its line. Passwords cannot be compared.
fn differences(listed: &ListedAccount, info: &AccountInfo) -> Option<String> {
    let has_other_limits = listed.limits.is_some_and(|limits| limits != info.account.limits);
    let differences = [
        (info.account.state == AccountState::Suspended, "it is suspended"),
        (listed.secret.is_none() && listed.may_log_in, "any password that it has still works"),
        (has_other_limits, "it has another quota"),
        (listed.login_rules != info.login_rules, "it has other login rules"),
    ];
    let found: Vec<_> = differences.into_iter().filter_map(|(holds, text)| holds.then_some(text)).collect();
    (!found.is_empty()).then(|| format!("already present and kept as it is: {}", found.join(", ")))
}
