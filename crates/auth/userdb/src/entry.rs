//! A source's raw user entry and its conversion to a known user.

use std::collections::BTreeSet;

use mailstore::address::Address;
use mailstore::forwarding::parse_target;
use mailstore::limits::TEAM_TARGETS_MAX;
use mailstore::source_key::{SourceId, SourceKey};
use sasl::{
    AuthError, IdentityQuery, KnownUser, PasswordLocation, Restrictions, Secret, UserProfile, Verifiers,
};

use crate::error::IdentityError;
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
    /// The addresses of the users who share `address`, if there are several.
    pub(crate) members: Vec<Address>,
    pub(crate) has_more_members: bool,
    pub(crate) id: Option<SourceId>,
    /// Whether the source is failing, and this is its last answer.
    pub(crate) is_stale: bool,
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
            members: Vec::new(),
            has_more_members: false,
            id: None,
            is_stale: false,
            restrictions: Restrictions::default(),
        }
    }

    /// Returns how many entries a source has to read to see that a query finds too many.
    pub(crate) fn read_max(query: &IdentityQuery) -> u16 {
        let allowed = if query.is_for_mail() { TEAM_TARGETS_MAX } else { 1 };
        u16::try_from(allowed + 1).unwrap_or(u16::MAX)
    }

    /// Returns the result of a query that has found these entries, and perhaps more. Only an alias may belong to several users,
    /// and no alias takes the mail of a user's main address.
    pub(crate) fn of_all(
        mut found: Vec<Self>,
        has_more: bool,
        query: &IdentityQuery,
    ) -> Result<Option<Self>, IdentityError> {
        if found.len() <= 1 && !has_more {
            return Ok(found.pop());
        }
        let is_main = |entry: &Self| entry.address_under(&query.name).as_ref() == Some(&query.name);
        if query.is_for_mail() && !has_more && found.iter().filter(|entry| is_main(entry)).count() == 1 {
            return Ok(found.into_iter().find(is_main));
        }
        let domain = query.name.domain().unwrap_or_default();
        let qualified = |entry: &Self| match entry.address.trim() {
            address if address.contains('@') => parse_target(address),
            local => parse_target(&format!("{local}@{domain}")),
        };
        let members =
            found.iter().map(qualified).collect::<Option<BTreeSet<_>>>().ok_or(IdentityError::Ambiguous)?;
        let is_alias = parse_target(query.name.as_str()).is_some_and(|name| !members.contains(&name));
        if !query.is_for_mail() || members.len() <= 1 || !is_alias {
            return Err(IdentityError::Ambiguous);
        }
        let mut shared = Self::new(query.name.to_string(), StoredPassword::None, Vec::new());
        shared.has_more_members = has_more || found.len() > TEAM_TARGETS_MAX;
        shared.members = members.into_iter().collect();
        Ok(Some(shared))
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

    /// Returns the account's address for a user who was looked up under this name, or `None` if it is not valid.
    pub(crate) fn address_under(&self, name: &Address) -> Option<Address> {
        Address::unquoted(&format!("{}{}", self.address.trim(), self.inherited_domain(name)))
    }

    /// Returns the name's `@domain` if the address has none. Otherwise accounts of different domains would be merged.
    fn inherited_domain(&self, name: &Address) -> String {
        match name.domain() {
            Some(domain) if !self.address.contains('@') => format!("@{domain}"),
            Some(_) | None => String::new(),
        }
    }

    /// Converts the entry to a user. `default_scheme` applies to hashes without a scheme prefix.
    ///
    /// # Errors
    /// Fails if the address is not valid for an account, or if a login finds its hash unusable.
    pub(crate) fn user(&self, query: &IdentityQuery, default_scheme: &str) -> Result<KnownUser, AuthError> {
        let suffix = self.inherited_domain(&query.name);
        let key = self
            .id
            .as_ref()
            .and_then(|id| SourceKey::new(&id.kind, &[id.value.as_slice(), suffix.as_bytes()].concat()));
        let mut restrictions = self.restrictions.clone();
        let address = self.address_under(&query.name).ok_or(AuthError::InvalidName)?;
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
                members: self.members.clone(),
                has_more_members: self.has_more_members,
                quota_bytes: self.quota_bytes,
                invalid_quota: self.invalid_quota.clone(),
                key,
                id: self.id.clone(),
                is_stale: self.is_stale,
                restrictions,
            }),
        })
    }
}

/// Prefixes a hash with the default scheme, unless it is self-describing.
fn with_scheme(hash: &str, default_scheme: &str) -> String {
    if hash.starts_with(['{', '$']) || sasl::is_tagged_hash(hash.trim()) {
        hash.to_owned()
    } else {
        format!("{{{default_scheme}}}{hash}")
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
    fn only_mail_for_an_alias_may_find_several_users() {
        let members = |query: &IdentityQuery, found: &[&str], has_more| {
            let found = found.iter().copied().map(entry).collect();
            let shared = Entry::of_all(found, has_more, query).ok().flatten()?;
            let members: Vec<_> = shared.members.iter().map(Address::as_str).collect();
            Some((members.join(" "), shared.has_more_members))
        };
        let login = imap("info@example.org");
        let mail = IdentityQuery::for_mail(login.name.clone());
        for has_more in [false, true] {
            assert_eq!(
                members(&mail, &["b", "A@example.net"], has_more),
                Some(("a@example.net b@example.org".to_owned(), has_more))
            );
        }
        assert_eq!(members(&login, &["a", "b"], false), None);
        for ambiguous in [["info", "Info@example.org"], ["a", "A@example.org"], ["a", "two words@"]] {
            assert_eq!(members(&mail, &ambiguous, false), None, "{ambiguous:?}");
        }
    }

    #[test]
    fn main_address_wins_over_the_alias_of_another_user() {
        let mail = IdentityQuery::for_mail(imap("info@example.org").name);
        let found = Entry::of_all(vec![entry("a"), entry("info"), entry("b")], false, &mail);
        assert_eq!(found.unwrap().unwrap().address, "info");
    }

    #[test]
    fn unusable_hash_does_not_block_delivery() {
        let user = |hash: &str, query: &IdentityQuery| {
            let password = StoredPassword::Hash(hash.to_owned().into());
            let entry = Entry { password, ..entry("a@example.org") };
            entry.user(query, "CRYPT")
        };
        let mail = IdentityQuery::for_mail(imap("a@example.org").name);
        assert!(user(HASH, &imap("a")).is_ok());
        assert!(matches!(user("{WHAT}abc", &imap("a")), Err(AuthError::UnsupportedHash)));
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
