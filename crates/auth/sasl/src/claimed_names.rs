//! The authentication and authorization identities claimed in a client's first message.

use std::borrow::Cow;
use std::sync::Arc;

use mailstore::address::Address;

use crate::bearer::BearerMessage;
use crate::mechanism::Mechanism;
use crate::plain::{PlainMessage, external_user, login_user};
use crate::scram::ClientFirst;

/// Site rules for interpreting the names that clients send.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct NameRules {
    /// The separator in a master user login such as `user*master`: see [`ClaimedNames`].
    pub master_separator: Option<char>,
    /// The domain appended to names that have none.
    pub default_domain: Option<Arc<str>>,
}

impl NameRules {
    /// Returns the name, with the default domain appended if it has none.
    pub(crate) fn qualify<'a>(&self, name: &'a str) -> Cow<'a, str> {
        let bare = name.trim();
        match &self.default_domain {
            Some(domain) if !bare.is_empty() && !bare.contains('@') => format!("{bare}@{domain}").into(),
            Some(_) | None => name.into(),
        }
    }

    /// Returns the user that an access token or a certificate names, by the same rule.
    #[must_use]
    pub fn qualified(&self, user: Address) -> Address {
        if user.as_str().contains('@') {
            return user;
        }
        Address::prepared(&self.qualify(user.as_str())).unwrap_or(user)
    }
}

/// The unverified names in the first message of an exchange, as sent except for the default domain.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClaimedNames {
    /// The authentication identity (`authcid`, RFC 4422 §2); empty if only the credential identifies the user.
    pub user: String,
    /// The authorization identity (`authzid`), if given.
    pub acts_for: Option<String>,
}

impl ClaimedNames {
    /// Builds the names from a message's fields. If a separator is configured, clients without `authzid` support can
    /// send `user*master`, with the master user's password.
    pub(crate) fn new(user: &str, acts_for: Option<&str>, rules: &NameRules) -> Self {
        // Many clients send the user name in both fields.
        let acts_for = acts_for.filter(|other| !other.is_empty() && *other != user);
        let (user, acts_for) = if acts_for.is_none()
            && let Some(separator) = rules.master_separator
            && let Some((other, master)) = user.split_once(separator)
            && !other.is_empty()
            && !master.is_empty()
        {
            (master, Some(other))
        } else {
            (user, acts_for)
        };
        Self {
            user: rules.qualify(user).into_owned(),
            acts_for: acts_for.map(|other| rules.qualify(other).into_owned()),
        }
    }

    /// Builds the names from a message that has only one.
    fn alone(user: &str, rules: &NameRules) -> Self {
        Self { user: rules.qualify(user).into_owned(), acts_for: None }
    }
}

/// Returns the names in the client's first message, or `None` if it is malformed. They determine where the exchange is
/// routed.
pub fn claimed_names(mechanism: Mechanism, first_message: &[u8], rules: &NameRules) -> Option<ClaimedNames> {
    match mechanism {
        Mechanism::Plain => PlainMessage::parse(first_message).map(|message| message.named(rules)),
        Mechanism::Login => login_user(first_message).map(|user| ClaimedNames::new(user, None, rules)),
        Mechanism::ScramSha256 | Mechanism::ScramSha256Plus => {
            ClientFirst::parse(first_message).map(|message| message.named(rules))
        }
        Mechanism::OAuthBearer | Mechanism::XOAuth2 => {
            let message = BearerMessage::parse(mechanism, first_message)?;
            Some(ClaimedNames::alone(&message.named.unwrap_or_default(), rules))
        }
        Mechanism::External => external_user(first_message).map(|user| ClaimedNames::alone(user, rules)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn user_is_extracted_for_every_mechanism() {
        let check = |mechanism, message: &[u8], expected: Option<&str>| {
            let named = claimed_names(mechanism, message, &NameRules::default());
            assert_eq!(named.map(|named| named.user).as_deref(), expected, "{message:?}");
        };
        check(Mechanism::Plain, b"other\0user\0pass", Some("user"));
        check(Mechanism::Login, b"user", Some("user"));
        check(Mechanism::Login, b"user\0", Some("user"));
        check(Mechanism::Login, b"", None);
        check(Mechanism::ScramSha256, b"n,,n=us=2Cer,r=abc", Some("us,er"));
        check(Mechanism::ScramSha256Plus, b"p=tls-exporter,,n=user,r=abc", Some("user"));
        check(Mechanism::ScramSha256, b"n,,r=abc", None);
        check(Mechanism::OAuthBearer, b"n,a=us=2Cer,\x01auth=Bearer x\x01\x01", Some("us,er"));
        check(Mechanism::OAuthBearer, b"n,,\x01auth=Bearer x\x01\x01", Some(""));
        check(Mechanism::XOAuth2, b"user=user\x01auth=Bearer x\x01\x01", Some("user"));
        // RFC 4422 appendix A.2: empty, or the requested identity.
        check(Mechanism::External, b"", Some(""));
        check(Mechanism::External, b"user", Some("user"));
        check(Mechanism::External, b"us\0er", None);
    }

    /// RFC 4616 §2 has an `authzid` field; `user*master` is for clients that do not support it.
    #[test]
    fn authzid_is_separated_from_authcid() {
        let check = |mechanism, message: &[u8], separator, user: &str, acts_for: Option<&str>| {
            let rules = NameRules { master_separator: separator, default_domain: None };
            let named = claimed_names(mechanism, message, &rules).unwrap();
            assert_eq!((named.user.as_str(), named.acts_for.as_deref()), (user, acts_for));
        };
        let star = Some('*');
        check(Mechanism::Plain, b"u\0m\0p", None, "m", Some("u"));
        check(Mechanism::Plain, b"u\0u\0p", None, "u", None);
        check(Mechanism::Plain, b"\0u*m\0p", star, "m", Some("u"));
        check(Mechanism::Plain, b"u*m\0u*m\0p", star, "m", Some("u"));
        check(Mechanism::Plain, b"\0u*m\0p", None, "u*m", None);
        check(Mechanism::Plain, b"u\0a*m\0p", star, "a*m", Some("u"));
        check(Mechanism::Plain, b"\0*m\0p", star, "*m", None);
        check(Mechanism::Login, b"u*m", star, "m", Some("u"));
        check(Mechanism::ScramSha256, b"n,a=u,n=m,r=abc", star, "m", Some("u"));
        check(Mechanism::ScramSha256, b"n,,n=u*m,r=abc", star, "m", Some("u"));
    }

    #[test]
    fn names_without_domain_get_default_domain() {
        let rules = NameRules { master_separator: Some('*'), default_domain: Some("example.org".into()) };
        let check = |mechanism, message: &[u8], user: &str, acts_for: Option<&str>| {
            let named = claimed_names(mechanism, message, &rules).unwrap();
            assert_eq!((named.user.as_str(), named.acts_for.as_deref()), (user, acts_for));
        };
        check(Mechanism::Login, b" jdoe", "jdoe@example.org", None);
        check(Mechanism::Login, b"jdoe@example.com", "jdoe@example.com", None);
        let both = Some("u@example.org");
        check(Mechanism::Plain, b"\0u*m\0p", "m@example.org", both);
        check(Mechanism::Plain, b"u\0m@example.com\0p", "m@example.com", both);
        check(Mechanism::XOAuth2, b"user=jdoe\x01auth=Bearer x\x01\x01", "jdoe@example.org", None);
        // The name stays empty if the certificate is to identify the user.
        check(Mechanism::External, b"", "", None);
    }
}
