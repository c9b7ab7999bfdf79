//! The one rule that decides whether a login may go on: a mail session, a master user's, an MTA's client, or a console's ticket.

use std::net::IpAddr;

use bytes::Bytes;

use crate::account::{Account, AccountState};
use crate::login::{AppPassword, AppPasswordNumber, LoginRules, Protocols};
use crate::query::AccountInfo;

/// The part of an account that decides which of its logins may go on.
#[derive(Clone, Debug)]
pub struct Standing {
    is_active: bool,
    credentials_version: u64,
    rules: LoginRules,
    app_passwords: Vec<AppPasswordNumber>,
}

/// The credentials that a login has proved.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Proof {
    /// The version of the account's credentials then.
    pub credentials_version: u64,
    /// The app password, if it was one.
    pub app_password: Option<AppPasswordNumber>,
}

/// A login that has succeeded earlier.
#[derive(Clone, Copy, Debug)]
pub enum HeldLogin<'a> {
    /// A session of a mail protocol in the account.
    Session(Proof),
    /// A session that the account's owner holds in another account, as a master user.
    Master {
        /// The version of the master user's credentials, if it is known.
        credentials_version: Option<u64>,
    },
    /// The client of an MTA, whose login this node has seen.
    Sender(Proof),
    /// The client of an MTA, whose login another node or the MTA itself has checked.
    UnknownSender {
        /// Whether access to the account has changed so recently that the login may be older.
        may_be_outdated: bool,
    },
    /// The ticket of a console.
    Ticket {
        /// The version of the account's credentials at the login.
        credentials_version: u64,
        /// Who presents the ticket now.
        client: IpAddr,
        /// The [digest](SourceLogin::hash_digest) of the password's hash at the login.
        hash_digest: Option<&'a [u8]>,
        /// What the identity source says now, if it was asked.
        source: Option<&'a SourceLogin>,
    },
}

/// What an identity source says about the owner of an account.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct SourceLogin {
    /// Whether a source holds their password.
    pub is_known: bool,
    /// Whether the source has locked or lost the owner, or does not allow their network.
    pub is_refused: bool,
    /// Whether the source has locked the owner explicitly. The other refusals can be harmless, as with a replica that lags.
    pub is_locked: bool,
    /// A keyed digest of their password's hash, if the source shows that.
    pub hash_digest: Option<Bytes>,
}

/// Why a login may not go on.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Ending {
    /// The account is suspended or removed.
    Inactive,
    /// The login rules no longer allow this protocol or client.
    Rules,
    /// The password, the state or the rules have changed since the login, or all sessions were ended.
    Outdated,
    /// The login's app password was removed.
    AppPassword,
    /// The identity source has locked or lost the user, or has a new password.
    Source,
}

impl Standing {
    /// Returns the standing of an account with these rules and app passwords.
    #[must_use]
    pub fn new(account: &Account, rules: &LoginRules, app_passwords: &[AppPassword]) -> Self {
        Self {
            // The state includes a suspension of the domain.
            is_active: account.state == AccountState::Active && !account.is_team(),
            credentials_version: account.credentials_version,
            rules: rules.clone(),
            app_passwords: app_passwords.iter().map(|password| password.number).collect(),
        }
    }

    /// Returns the version that a login would prove now.
    #[must_use]
    pub fn credentials_version(&self) -> u64 {
        self.credentials_version
    }

    /// Decides whether a login may go on.
    ///
    /// # Errors
    /// Why the login has ended.
    pub fn check(&self, login: HeldLogin<'_>) -> Result<(), Ending> {
        require(self.is_active, Ending::Inactive)?;
        match login {
            HeldLogin::Session(proof) => self.check_proof(proof),
            HeldLogin::Master { credentials_version } => self.check_proof(Proof {
                credentials_version: credentials_version.unwrap_or(self.credentials_version),
                app_password: None,
            }),
            HeldLogin::Sender(proof) => {
                self.check_sending()?;
                self.check_proof(proof)
            }
            HeldLogin::UnknownSender { may_be_outdated } => {
                self.check_sending()?;
                require(!may_be_outdated, Ending::Outdated)
            }
            HeldLogin::Ticket { credentials_version, client, hash_digest, source } => {
                // A ticket outlasts a token by far, so it also ends if the account returns to an earlier state.
                require(credentials_version == self.credentials_version, Ending::Outdated)?;
                require(self.rules.check(Protocols::SELF_SERVICE, client).is_ok(), Ending::Rules)?;
                require(source.is_none_or(|source| source.admits(hash_digest)), Ending::Source)
            }
        }
    }

    /// The proof's version is the newer one after a restore.
    fn check_proof(&self, proof: Proof) -> Result<(), Ending> {
        require(proof.credentials_version >= self.credentials_version, Ending::Outdated)?;
        let exists = |number| self.app_passwords.contains(&number);
        require(proof.app_password.is_none_or(exists), Ending::AppPassword)
    }

    fn check_sending(&self) -> Result<(), Ending> {
        require(self.rules.protocols.contains(Protocols::SUBMISSION), Ending::Rules)
    }
}

impl From<&AccountInfo> for Standing {
    fn from(info: &AccountInfo) -> Self {
        Self::new(&info.account, &info.login_rules, &info.app_passwords)
    }
}

impl SourceLogin {
    /// Returns whether a new password in the source would go unnoticed.
    #[must_use]
    pub fn hides_password_changes(&self) -> bool {
        self.is_known && self.hash_digest.is_none()
    }

    fn admits(&self, hash_digest: Option<&[u8]>) -> bool {
        !self.is_refused && (hash_digest.is_none() || hash_digest == self.hash_digest.as_deref())
    }
}

fn require(holds: bool, otherwise: Ending) -> Result<(), Ending> {
    if holds { Ok(()) } else { Err(otherwise) }
}
