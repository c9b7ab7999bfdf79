//! The tokens with which programs call the REST API. Only their hashes are stored.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use mailstore::domain::DomainName;
use mailstore::time::Timestamp;

use crate::command::Rejection;
use crate::model::Topology;

/// Maximum number of tokens in a cluster, where one with several domains counts once for each. Every process holds the
/// whole topology, so this bounds its size.
pub const API_TOKENS_MAX: usize = 10_000;

/// Maximum length of a token's name, in bytes.
const NAME_BYTES_MAX: usize = 64;
/// Follows the name of the issuer in the name of an issued token. No other name has it.
const ISSUED_BY: char = ':';
/// Maximum number of tokens in a chain of issuers.
const CHAIN_TOKENS_MAX: usize = 4;
/// Maximum number of tokens that descend from a customer's, for each of its domains. They count as for [`API_TOKENS_MAX`].
const ISSUED_PER_DOMAIN_MAX: usize = 20;
/// A token with a shorter lifetime is meant to end, and is never overdue.
const LASTING_LIFETIME_MIN: Duration = Duration::from_hours(30 * 24);
/// No token is overdue earlier than this before it expires.
const NOTICE_MAX: Duration = Duration::from_hours(30 * 24);
/// A token that has been expired for this long is no longer overdue, because nobody seems to miss it.
const ABANDONED_AFTER: Duration = Duration::from_hours(7 * 24);

/// What an administrator may do.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum AdminRole {
    /// Everything.
    SiteAdmin,
    /// Manages the accounts of certain domains.
    DomainAdmin,
    /// Resets passwords, restores deleted mail and ends sessions.
    HelpDesk,
    /// Changes nothing.
    ReadOnly,
}

impl AdminRole {
    /// Every role.
    pub const ALL: [Self; 4] = [Self::SiteAdmin, Self::DomainAdmin, Self::HelpDesk, Self::ReadOnly];

    /// Returns the name that users see.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::SiteAdmin => "site-admin",
            Self::DomainAdmin => "domain-admin",
            Self::HelpDesk => "help-desk",
            Self::ReadOnly => "read-only",
        }
    }
}

/// The BLAKE3 hash of a token's secret. The secret is random and long, so a slow hash would add nothing.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct ApiTokenHash(pub [u8; 32]);

/// One token.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ApiToken {
    /// The name that identifies its holder in the audit log. That of an issued token begins with its issuer's.
    pub name: String,
    /// The hash of the token's secret.
    pub hash: ApiTokenHash,
    /// What the token may do.
    pub role: AdminRole,
    /// The domains that the token is limited to; empty for the whole site.
    pub domains: BTreeSet<DomainName>,
    /// When the token was created.
    pub created: Timestamp,
    /// From when on it is refused.
    pub expires: Timestamp,
}

impl ApiToken {
    /// Returns whether a name consists of 1 to 64 ASCII letters, digits and `.-_@`.
    #[must_use]
    pub fn is_valid_name(name: &str) -> bool {
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b".-_@".contains(&byte);
        (1..=NAME_BYTES_MAX).contains(&name.len()) && name.bytes().all(is_allowed)
    }

    /// Returns the name of the token that this one issues as `name`.
    #[must_use]
    pub fn name_for_issued(&self, name: &str) -> String {
        format!("{}{ISSUED_BY}{name}", self.name)
    }

    /// Returns the name of the token that issued this one, if any did.
    #[must_use]
    pub fn issuer(&self) -> Option<&str> {
        self.name.rsplit_once(ISSUED_BY).map(|(issuer, _)| issuer)
    }

    /// Returns whether this is the token with that name, or descends from it.
    #[must_use]
    pub fn stems_from(&self, name: &str) -> bool {
        self.name.strip_prefix(name).is_some_and(|rest| rest.is_empty() || rest.starts_with(ISSUED_BY))
    }

    /// Returns whether this token may issue that one: only administrators issue, and never beyond their own domains and life.
    #[must_use]
    pub fn covers(&self, issued: &Self) -> bool {
        let has_scope = match self.role {
            AdminRole::SiteAdmin => true,
            AdminRole::DomainAdmin => !issued.domains.is_empty() && issued.domains.is_subset(&self.domains),
            AdminRole::HelpDesk | AdminRole::ReadOnly => false,
        };
        has_scope && issued.expires <= self.expires
    }

    /// Returns whether the operator should replace or revoke the token. As for a certificate, that begins when a quarter of its lifetime
    /// remains, or 30 days if that is less. An issued token is left to its issuer.
    #[must_use]
    pub fn is_overdue(&self, now: Timestamp) -> bool {
        let lifetime = Duration::from_millis(self.expires.0.saturating_sub(self.created.0));
        let notice = NOTICE_MAX.min(lifetime / 4);
        self.issuer().is_none()
            && lifetime >= LASTING_LIFETIME_MIN
            && self.expires.before(notice) < now
            && now < self.expires.after(ABANDONED_AFTER)
    }

    /// Returns what the token counts towards the limits.
    fn entries(&self) -> usize {
        self.domains.len().max(1)
    }

    fn is_valid(&self, issuer: Option<&str>) -> bool {
        let own_name = self.name.rsplit(ISSUED_BY).next().unwrap_or_default();
        let has_valid_scope = match self.role {
            AdminRole::SiteAdmin => self.domains.is_empty(),
            AdminRole::DomainAdmin => !self.domains.is_empty(),
            AdminRole::HelpDesk | AdminRole::ReadOnly => true,
        };
        has_valid_scope
            && self.issuer() == issuer
            && Self::is_valid_name(own_name)
            && self.created < self.expires
    }
}

impl Topology {
    pub(crate) fn add_api_token(&mut self, token: ApiToken) -> Result<(), Rejection> {
        self.insert_api_token(token, None)
    }

    pub(crate) fn issue_api_token(&mut self, issuer: ApiTokenHash, token: ApiToken) -> Result<(), Rejection> {
        let issuer = self.api_tokens.get(&issuer).ok_or(Rejection::NoSuchToken)?.clone();
        if !issuer.covers(&token) {
            return Err(Rejection::BeyondIssuer);
        }
        // Programs issue short-lived tokens, which would otherwise fill the topology.
        Arc::make_mut(&mut self.api_tokens)
            .retain(|_, known| known.issuer().is_none() || known.expires > token.created);
        self.insert_api_token(token, Some(&issuer.name))?;
        let chain: Vec<_> = self.api_tokens.values().filter(|known| issuer.stems_from(&known.name)).collect();
        let is_full = |customer: &&ApiToken| {
            let issued = self.api_tokens.values().filter(|known| known.stems_from(&customer.name));
            let entries: usize = issued.map(ApiToken::entries).sum();
            !customer.domains.is_empty() && entries > (ISSUED_PER_DOMAIN_MAX + 1) * customer.entries()
        };
        if chain.len() >= CHAIN_TOKENS_MAX || chain.iter().any(is_full) {
            Err(Rejection::TooManyIssued)
        } else {
            Ok(())
        }
    }

    fn insert_api_token(&mut self, token: ApiToken, issuer: Option<&str>) -> Result<(), Rejection> {
        if !token.is_valid(issuer) {
            return Err(Rejection::Invalid);
        }
        match self.api_tokens.get(&token.hash) {
            Some(known) if *known == token => return Ok(()),
            Some(_) => return Err(Rejection::Invalid),
            None => {}
        }
        let tokens = Arc::make_mut(&mut self.api_tokens);
        // An expired token stays listed, so that its holder learns why it fails, until its name is needed.
        tokens.retain(|_, known| !known.stems_from(&token.name) || known.expires > token.created);
        if tokens.values().any(|known| known.name == token.name) {
            return Err(Rejection::TokenExists);
        }
        tokens.insert(token.hash, token);
        let entries: usize = tokens.values().map(ApiToken::entries).sum();
        if entries <= API_TOKENS_MAX { Ok(()) } else { Err(Rejection::TooManyTokens) }
    }

    pub(crate) fn revoke_domain(&mut self, name: &DomainName) {
        // A token without domains would have all of them.
        Arc::make_mut(&mut self.api_tokens)
            .retain(|_, token| !(token.domains.remove(name) && token.domains.is_empty()));
    }

    pub(crate) fn revoke_api_token(&mut self, name: &str) -> Result<(), Rejection> {
        let before = self.api_tokens.len();
        Arc::make_mut(&mut self.api_tokens).retain(|_, known| !known.stems_from(name));
        if self.api_tokens.len() < before { Ok(()) } else { Err(Rejection::NoSuchToken) }
    }
}

#[cfg(test)]
mod tests;
