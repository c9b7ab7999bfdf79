//! The identity source port, through which users are looked up.

use async_trait::async_trait;
use mailstore::account::Account;
use mailstore::address::Address;
use mailstore::login::LoginRules;
use mailstore::source_key::{SourceId, SourceKey};

use crate::error::AuthError;
use crate::secret::Secret;
use crate::verifiers::Verifiers;

/// Given in place of a hash, it assigns an account to the user who has its address in an identity source. Their login name may
/// follow it.
pub const FROM_SOURCE: &str = "{SOURCE}";

/// The protocol used in lookups for mail delivery, as opposed to logins.
const FOR_MAIL: &str = "lmtp";

/// A query to an identity source. The result is valid only for this exact combination of fields.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct IdentityQuery {
    /// The login name, or the recipient address.
    pub name: Address,
    /// `imap`, `pop3`, `managesieve` or `submission`; `lmtp` for delivery.
    pub protocol: &'static str,
    /// Whether the user's connection is encrypted.
    pub secure: bool,
    /// Whether a query for delivery asks the source even if a recent result is cached. One for a login always does.
    pub bypasses_cache: bool,
}

impl IdentityQuery {
    /// Returns a query for the user who receives mail at this address.
    pub fn for_mail(name: Address) -> Self {
        Self { name, protocol: FOR_MAIL, secure: false, bypasses_cache: false }
    }

    /// Returns whether the query is for delivery rather than login.
    pub fn is_for_mail(&self) -> bool {
        self.protocol == FOR_MAIL
    }
}

/// Where a user's password is checked.
#[derive(Debug, Clone)]
#[expect(clippy::large_enum_variant, reason = "one per login, and nearly always the large variant")]
pub enum PasswordLocation {
    /// Locally, against these verifiers.
    Local(Verifiers),
    /// At the source, which does not expose a hash, as with an LDAP bind: see [`IdentitySource::check`]. Such a user
    /// cannot use SCRAM.
    Source,
}

/// Account attributes from an external source, used to auto-provision the account on first use.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UserProfile {
    /// The account's primary address, regardless of the login name.
    pub address: Address,
    /// The storage quota, 0 for unlimited; `None` uses the site default.
    pub quota_bytes: Option<u64>,
    /// The source's quota, if it cannot be parsed and is ignored.
    pub invalid_quota: Option<String>,
    /// Additional addresses at which the account receives mail.
    pub aliases: Vec<Address>,
    /// If several users share the address that was looked up for mail: their own addresses. It then describes no user.
    pub members: Vec<Address>,
    /// Whether the source has more such users than it returns, or than a team address can have.
    pub has_more_members: bool,
    /// The user's stable ID, if the source has one.
    pub key: Option<SourceKey>,
    /// The ID that the key is made of.
    pub id: Option<SourceId>,
    /// Whether the source is failing, and this is its last answer.
    pub is_stale: bool,
    /// What restricts the user's logins. Mail is delivered regardless.
    pub restrictions: Restrictions,
}

impl UserProfile {
    /// Returns a profile with only an address.
    pub fn new(address: Address) -> Self {
        Self {
            address,
            quota_bytes: None,
            invalid_quota: None,
            aliases: Vec::new(),
            members: Vec::new(),
            has_more_members: false,
            key: None,
            id: None,
            is_stale: false,
            restrictions: Restrictions::default(),
        }
    }

    /// Returns whether an address, in any spelling, is the user's own or one of their aliases.
    pub fn lists(&self, address: &Address) -> bool {
        let is_listed = |spelling: &Address| self.address == *spelling || self.aliases.contains(spelling);
        is_listed(address) || address.other_spellings().iter().any(is_listed)
    }

    /// Returns whether an account is tied to another user of the source.
    pub fn conflicts_with(&self, account: &Account) -> bool {
        account
            .credentials
            .source_link()
            .is_some_and(|link| SourceKey::conflict(self.key.as_ref(), link.key()))
    }

    /// Returns whether the user has a stable ID, and an account is tied to it.
    pub fn is_tied_to(&self, account: &Account) -> bool {
        self.key.is_some()
            && account.credentials.source_link().is_some_and(|link| link.key() == self.key.as_ref())
    }
}

/// A source's restrictions on the logins of a user, with any kind of credential.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Restrictions {
    /// The field that forbids all logins.
    pub locked_by: Option<String>,
    /// A field that only the source can evaluate. It forbids logins other than by a password that the source checks.
    pub bind_only_by: Option<String>,
    /// The networks from which the user may log in.
    pub rules: LoginRules,
    /// Unknown fields, which have no effect.
    pub ignored: Vec<String>,
}

/// A user found in an identity source.
#[derive(Debug, Clone)]
pub struct KnownUser {
    /// Where the password is checked.
    pub password_at: PasswordLocation,
    /// The account attributes; `None` if the account itself stores them.
    pub profile: Option<UserProfile>,
}

/// The result of a search for a stable ID.
#[derive(Debug, Clone)]
pub enum IdSearch<User = Box<UserProfile>> {
    /// The user, whom an ordinary lookup for mail finds too.
    Found(User),
    /// An entry has the ID, but a lookup for mail to its address does not find it.
    Excluded,
    /// No entry has the ID.
    Absent,
    /// No source can be searched for such an ID.
    Unsupported,
}

/// A user database. The built-in source is the stored accounts; external sources (LDAP, SQL, a passwd file) implement
/// the same port.
#[async_trait]
pub trait IdentitySource: Send + Sync + 'static {
    /// Returns the user, or `None` if they do not exist or the query is not permitted for them. `account` is the
    /// account that the name resolves to; a source may have users without an account yet.
    ///
    /// # Errors
    /// [`AuthError::SourceUnavailable`] if the source cannot answer. The client is then told that the service is
    /// unavailable, never that the password is wrong, which would make it prompt for a new one.
    async fn look_up(
        &self,
        query: &IdentityQuery,
        account: Option<&Account>,
    ) -> Result<Option<KnownUser>, AuthError>;

    /// Returns the login names, other than the address itself, of the users who have this address. Only a source that can be read as
    /// a whole knows them: a passwd-file.
    ///
    /// # Errors
    /// As [`look_up`](Self::look_up).
    async fn login_names(&self, address: &Address) -> Result<Vec<Address>, AuthError>;

    /// Searches for the user with a stable ID. An address without a domain takes that of `former`, their last known one.
    ///
    /// # Errors
    /// As [`look_up`](Self::look_up).
    async fn find_by_id(&self, id: &SourceId, former: &Address) -> Result<IdSearch, AuthError> {
        let _ = (id, former);
        Ok(IdSearch::Unsupported)
    }

    /// Checks the password of a user for whom [`look_up`](Self::look_up) returned [`PasswordLocation::Source`].
    ///
    /// # Errors
    /// As [`look_up`](Self::look_up).
    async fn check(&self, query: &IdentityQuery, password: &Secret<String>) -> Result<bool, AuthError>;

    /// Returns whether it can know users who have no account here.
    fn is_external(&self) -> bool {
        true
    }
}

/// The built-in identity source: accounts in the mail store, each with its own verifiers.
#[derive(Debug, Clone, Copy, Default)]
pub struct StoredAccounts;

#[async_trait]
impl IdentitySource for StoredAccounts {
    fn is_external(&self) -> bool {
        false
    }

    async fn look_up(
        &self,
        _: &IdentityQuery,
        account: Option<&Account>,
    ) -> Result<Option<KnownUser>, AuthError> {
        let verifiers = account.map(|account| Verifiers::decode(&account.credentials));
        Ok(verifiers
            .transpose()?
            .map(|verifiers| KnownUser { password_at: PasswordLocation::Local(verifiers), profile: None }))
    }

    async fn login_names(&self, _: &Address) -> Result<Vec<Address>, AuthError> {
        Ok(Vec::new())
    }

    async fn check(&self, _: &IdentityQuery, _: &Secret<String>) -> Result<bool, AuthError> {
        // Not reached: this source returns verifiers for all of its users.
        Ok(false)
    }
}
