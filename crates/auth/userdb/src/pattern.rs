//! Templates with Dovecot-style variables, such as `(uid=%n)`.

use std::borrow::Cow;
use std::str::FromStr;

use mailstore::login::Protocols;
use sasl::IdentityQuery;

/// An error in a configured template.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PatternError {
    /// An unknown variable.
    #[error("unknown variable `%{0}`: use %u, %n, %d, %s or %c, or %% for a percent sign")]
    Variable(String),
    /// An unbalanced quote.
    #[error("unbalanced quotation mark")]
    Quotation,
    /// User input within an SQL identifier.
    #[error("user input cannot be part of a table or column name; only %s and %c can")]
    Name,
    /// Text that is not an LDAP filter.
    #[error("not an LDAP filter such as (&(objectClass=person)(mail=%u)); check the parentheses")]
    Filter,
}

/// A template variable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Variable {
    /// `%u`: the whole name.
    User,
    /// `%n`: the local part.
    Local,
    /// `%d`: the domain.
    Domain,
    /// `%s`: the service, by Dovecot's name for it.
    Service,
    /// `%c`: whether the connection is encrypted.
    Secured,
}

impl Variable {
    /// Returns whether the value is always one of a few fixed words, never user input.
    pub(crate) fn is_word(self) -> bool {
        matches!(self, Self::Service | Self::Secured)
    }

    pub(crate) fn value(self, query: &IdentityQuery) -> &str {
        match self {
            Self::User => query.name.as_str(),
            Self::Local => query.name.local_part(),
            Self::Domain => query.name.domain().unwrap_or_default(),
            Self::Service => match query.protocol {
                "managesieve" => "sieve",
                "submission" => "smtp",
                // Queries select a column or a rule by the service, and know none for these logins.
                other if Protocols::manages_credentials(other) => "imap",
                other => other,
            },
            Self::Secured if query.secure => "secured",
            Self::Secured => "",
        }
    }
}

/// A piece of a template.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Piece {
    Text(String),
    Variable(Variable),
}

/// Splits a template into pieces.
///
/// # Errors
/// [`PatternError::Variable`].
pub(crate) fn pieces(text: &str) -> Result<Vec<Piece>, PatternError> {
    let mut parts = text.split('%');
    let mut pieces = vec![Piece::Text(parts.next().unwrap_or_default().to_owned())];
    while let Some(part) = parts.next() {
        // `%%`: the next part starts after the second percent sign.
        if part.is_empty() {
            let rest = parts.next().ok_or_else(|| PatternError::Variable(String::new()))?;
            pieces.push(Piece::Text(format!("%{rest}")));
            continue;
        }
        // The `L` modifier requests lower case, which names already are.
        let named = part.trim_prefix('L');
        let mut letters = named.chars();
        let variable = match letters.next() {
            Some('u') => Variable::User,
            Some('n') => Variable::Local,
            Some('d') => Variable::Domain,
            Some('s') => Variable::Service,
            Some('c') => Variable::Secured,
            Some(_) | None => return Err(PatternError::Variable(part.chars().take(2).collect())),
        };
        pieces.push(Piece::Variable(variable));
        pieces.push(Piece::Text(letters.as_str().to_owned()));
    }
    Ok(pieces)
}

/// Expands the pieces for a query, passing each value through `escape`.
pub(crate) fn expand(pieces: &[Piece], query: &IdentityQuery, escape: fn(&str) -> Cow<'_, str>) -> String {
    let expand = pieces.iter().map(|piece| match piece {
        Piece::Text(text) => Cow::Borrowed(text.as_str()),
        Piece::Variable(variable) => escape(variable.value(query)),
    });
    expand.collect()
}

/// An LDAP filter template.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Pattern(Vec<Piece>);

impl FromStr for Pattern {
    type Err = PatternError;

    fn from_str(text: &str) -> Result<Self, PatternError> {
        let pieces = pieces(text)?;
        let example = pieces.iter().map(|piece| match piece {
            Piece::Text(text) => text.as_str(),
            Piece::Variable(_) => "x",
        });
        ldap3::parse_filter(example.collect::<String>()).map_err(|()| PatternError::Filter)?;
        Ok(Self(pieces))
    }
}

impl Pattern {
    /// Returns the filter for a query, with user input escaped (RFC 4515 §3).
    pub(crate) fn filter(&self, query: &IdentityQuery) -> String {
        expand(&self.0, query, |value| ldap3::ldap_escape(value))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::imap;

    fn check(pattern: &str, name: &str, expected: &str) {
        let pattern: Pattern = pattern.parse().expect("a pattern");
        assert_eq!(pattern.filter(&imap(name)), expected);
    }

    #[test]
    fn malformed_filter_is_refused() {
        for text in ["(mail=%u", "(&(uid=%n)(o=%d)))", "(mail)"] {
            assert_eq!(text.parse::<Pattern>(), Err(PatternError::Filter), "{text}");
        }
    }

    #[test]
    fn variables_are_expanded() {
        check("(mail=%u)", "jdoe@example.org", "(mail=jdoe@example.org)");
        check("(&(uid=%n)(o=%d))", "jdoe@example.org", "(&(uid=jdoe)(o=example.org))");
        check("(&(uid=%n)(o=%d))", "jdoe", "(&(uid=jdoe)(o=))");
        // iRedMail.
        check("(enabledService=%Ls%Lc)", "a", "(enabledService=imapsecured)");
        check("(x=5%%)", "a", "(x=5%)");
        check("(x=%%u)", "a", "(x=%u)");
    }

    /// RFC 4515 §3.
    #[test]
    fn filter_metacharacters_are_escaped() {
        check("(uid=%u)", "*)(uid=admin", "(uid=\\2a\\29\\28uid=admin)");
        check("(uid=%n)", "a\\2a@example.org", "(uid=a\\5c2a)");
    }

    #[test]
    fn unknown_variable_is_reported() {
        for (text, expected) in [("(x=%w)", "w)"), ("%", ""), ("(x=%Uu)", "Uu"), ("%L", "L")] {
            let refused = text.parse::<Pattern>();
            assert_eq!(refused, Err(PatternError::Variable(expected.to_owned())), "{text}");
        }
    }

    #[test]
    fn services_use_dovecot_names() {
        let service = |protocol| {
            let query = IdentityQuery { protocol, ..imap("a") };
            Variable::Service.value(&query).to_owned()
        };
        let services = ["imap", "pop3", "managesieve", "submission", "lmtp"].map(service);
        assert_eq!(services, ["imap", "pop3", "sieve", "smtp", "lmtp"]);
    }
}
