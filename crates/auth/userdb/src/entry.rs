//! A source's raw user entry and its conversion to a known user.

use mailstore::address::Address;
use mailstore::source_key::SourceKey;
use sasl::{
    AuthError, IdentityQuery, KnownUser, PasswordLocation, Restrictions, Secret, UserProfile, Verifiers,
};

use crate::quota::quota_bytes_from;

/// A user entry as the source returned it.
#[derive(Debug, Clone)]
pub(crate) struct Entry {
    /// The account's address. If it has no domain, that of the looked-up name applies.
    pub(crate) address: String,
    /// The password.
    pub(crate) password: StoredPassword,
    /// The storage quota, 0 for unlimited.
    pub(crate) quota_bytes: Option<u64>,
    /// The source's quota, if it cannot be parsed.
    pub(crate) invalid_quota: Option<String>,
    /// Additional addresses.
    pub(crate) aliases: Vec<String>,
    /// The kind and the value of the stable ID.
    pub(crate) id: Option<(String, Vec<u8>)>,
    pub(crate) restrictions: Restrictions,
}

/// How a source stores a password.
#[derive(Debug, Clone)]
pub(crate) enum StoredPassword {
    /// There is none, so password logins fail.
    None,
    /// As a hash that the source exposes.
    Hash(Secret<String>),
    /// Under this bind DN, where the source checks it.
    BindDn(String),
}

impl Entry {
    /// Returns an entry without a quota.
    pub(crate) fn new(address: String, password: StoredPassword, aliases: Vec<String>) -> Self {
        Self {
            address,
            password,
            quota_bytes: None,
            invalid_quota: None,
            aliases,
            id: None,
            restrictions: Restrictions::default(),
        }
    }

    /// Adds the source's quota, if it has one. A bare number counts `unit` bytes. An invalid one does not block the user.
    pub(crate) fn with_quota(mut self, text: Option<&str>, unit: u64) -> Self {
        let Some(quota) = text.filter(|text| !text.trim().is_empty()) else {
            return self;
        };
        self.quota_bytes = quota_bytes_from(quota, unit);
        self.invalid_quota = self.quota_bytes.is_none().then(|| quota.to_owned());
        if self.invalid_quota.is_some() {
            tracing::warn!(
                user = self.address,
                quota,
                "failed to parse a user's quota; the account keeps its current or the default quota"
            );
        }
        self
    }

    /// Converts the entry to a user. `default_scheme` applies to hashes without a scheme prefix.
    ///
    /// # Errors
    /// Fails if the address is not valid for an account, or if a login finds its hash unusable.
    pub(crate) fn user(&self, query: &IdentityQuery, default_scheme: &str) -> Result<KnownUser, AuthError> {
        let domain = query.name.domain();
        // Otherwise accounts of different domains would be merged.
        let suffix = domain
            .filter(|_| !self.address.contains('@'))
            .map(|domain| format!("@{domain}"))
            .unwrap_or_default();
        let address = format!("{}{suffix}", self.address.trim());
        let key = self
            .id
            .as_ref()
            .and_then(|(kind, id)| SourceKey::new(kind, &[id, suffix.as_bytes()].concat()));
        let mut restrictions = self.restrictions.clone();
        let address = Address::unquoted(&address).ok_or(AuthError::InvalidName)?;
        let aliases = self.aliases.iter();
        let aliases = aliases.filter_map(|alias| Address::unquoted(alias));
        Ok(KnownUser {
            password_at: match &self.password {
                StoredPassword::BindDn(_) => PasswordLocation::Source,
                StoredPassword::Hash(hash) if sasl::is_lock_marker(hash.expose(), default_scheme) => {
                    restrictions.locked_by = Some("password".to_owned());
                    PasswordLocation::Local(Verifiers::default())
                }
                // Delivery does not need a usable hash.
                StoredPassword::Hash(hash) if !query.is_for_mail() => {
                    PasswordLocation::Local(Verifiers::import(&with_scheme(hash.expose(), default_scheme))?)
                }
                StoredPassword::Hash(_) | StoredPassword::None => {
                    PasswordLocation::Local(Verifiers::default())
                }
            },
            profile: Some(UserProfile {
                aliases: aliases.filter(|alias| *alias != address).collect(),
                address,
                quota_bytes: self.quota_bytes,
                invalid_quota: self.invalid_quota.clone(),
                key,
                restrictions,
            }),
        })
    }
}

/// Prefixes a hash with the default scheme, unless it is self-describing.
fn with_scheme(hash: &str, default_scheme: &str) -> String {
    match hash.starts_with(['{', '$']) || sasl::is_tagged_hash(hash.trim()) {
        true => hash.to_owned(),
        false => format!("{{{default_scheme}}}{hash}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{HASH, entry, imap};

    /// The returned address replaces the login name, and inherits its domain if it has none.
    #[test]
    fn source_determines_account_address() {
        let check = |login: &str, address: &str, expected: Option<&str>| {
            let user = entry(address).user(&imap(login), "CRYPT").ok();
            let profile = user.and_then(|user| user.profile);
            assert_eq!(profile.as_ref().map(|profile| profile.address.as_str()), expected);
        };
        check("jdoe", "John.Doe@example.org", Some("john.doe@example.org"));
        check("a@example.org", "jdoe", Some("jdoe@example.org"));
        check("a@example.com", "jdoe", Some("jdoe@example.com"));
        check("jdoe", "jdoe", Some("jdoe"));
        check("jdoe", "two words@", None);
    }

    #[test]
    fn unusable_hash_does_not_block_delivery() {
        let user = |hash: &str, query: &IdentityQuery| {
            let password = StoredPassword::Hash(hash.to_owned().into());
            let entry = Entry {
                password,
                ..entry("a@example.org")
            };
            entry.user(query, "CRYPT")
        };
        let mail = IdentityQuery::for_mail(imap("a@example.org").name);
        assert!(user(HASH, &imap("a")).is_ok());
        assert!(matches!(
            user("{WHAT}abc", &imap("a")),
            Err(AuthError::UnsupportedHash)
        ));
        assert!(user("{WHAT}abc", &mail).is_ok());
    }

    #[test]
    fn default_scheme_applies_to_bare_hashes() {
        assert_eq!(with_scheme("$6$x$y", "CRYPT"), "$6$x$y");
        assert_eq!(with_scheme("{SSHA}x", "CRYPT"), "{SSHA}x");
        assert_eq!(with_scheme(" $6$x$y", "PLAIN"), " $6$x$y");
        assert_eq!(with_scheme("x", "PLAIN-MD5"), "{PLAIN-MD5}x");
    }
}
