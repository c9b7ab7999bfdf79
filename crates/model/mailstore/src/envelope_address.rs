//! A recipient address as the sender wrote it, and the users that it may stand for.

use crate::address::{ADDRESS_BYTES_MAX, Address};
use crate::domain::DomainName;
use crate::subaddress::Delimiters;

/// A recipient address without its quotes. Unlike an [`Address`], it keeps its case and may contain spaces, because its detail
/// (RFC 5233) is the user's own text.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct EnvelopeAddress(Box<str>);

/// One way to read a recipient address: as a user, followed by a detail or not.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Reading<'a> {
    user: &'a str,
    /// The delimiter and the detail, or nothing.
    suffix: &'a str,
    /// The `@` and the domain, or nothing.
    at_domain: &'a str,
}

impl EnvelopeAddress {
    /// Parses an address whose local part may be quoted (RFC 5321 §4.1.2). MTAs look up both forms.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let text = text.trim();
        let text = unquoted(text).unwrap_or_else(|| text.to_owned());
        let is_valid = !text.is_empty()
            && text.len() <= ADDRESS_BYTES_MAX
            && !text.starts_with('@')
            && !text.contains(char::is_control);
        is_valid.then(|| Self(text.into()))
    }

    /// Returns the address without quotes.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the address as SMTP carries it.
    #[must_use]
    pub fn quoted(&self) -> String {
        let Reading { user, at_domain, .. } = self.whole();
        if user.contains(|c| " \"(),:;<>@[\\]".contains(c)) {
            format!("\"{}\"{at_domain}", user.replace('\\', "\\\\").replace('"', "\\\""))
        } else {
            self.0.to_string()
        }
    }

    /// Returns the catch-all alias of the domain, unless the domain is missing or invalid.
    #[must_use]
    pub fn catch_all(&self) -> Option<Address> {
        Address::parse(&format!("x{}", self.whole().at_domain))?.catch_all()
    }

    /// Returns the address with the same local part in another domain.
    #[must_use]
    pub fn in_domain(&self, domain: &DomainName) -> Self {
        Self(format!("{}@{domain}", self.whole().user).into())
    }

    /// Returns the reading without a detail.
    #[must_use]
    pub fn whole(&self) -> Reading<'_> {
        let (user, at_domain) = self.0.split_at(self.0.rfind('@').unwrap_or(self.0.len()));
        Reading { user, suffix: "", at_domain }
    }

    /// Returns all readings, the longest user first. A name without a domain has no detail.
    #[must_use]
    pub fn readings(&self, delimiters: &Delimiters) -> Vec<Reading<'_>> {
        let whole = self.whole();
        let splits = delimiters.splits(whole.user).into_iter().rev();
        let splits = splits.filter(|(user, _)| !user.is_empty() && !whole.at_domain.is_empty());
        let split = splits.map(|(user, _)| {
            let (user, suffix) = whole.user.split_at(user.len());
            Reading { user, suffix, ..whole }
        });
        std::iter::once(whole).chain(split).collect()
    }
}

impl Reading<'_> {
    /// Returns the spellings under which the user may be stored, in lookup order. There are none for a user with a space.
    #[must_use]
    pub fn spellings(&self) -> Vec<Address> {
        if self.user.contains(char::is_whitespace) {
            Vec::new()
        } else {
            Address::candidates(self.bare().as_str())
        }
    }

    /// Returns the detail, as it was sent.
    #[must_use]
    pub fn detail(&self) -> Option<&str> {
        self.suffix.get(1..)
    }

    /// Returns whether a `+` begins the detail.
    #[must_use]
    pub fn has_plus(&self) -> bool {
        self.suffix.starts_with('+')
    }

    /// Returns the address in lower case, except for its detail.
    #[must_use]
    pub fn address(&self) -> EnvelopeAddress {
        self.followed_by(self.suffix)
    }

    /// Returns the address of the user, in lower case.
    #[must_use]
    pub fn bare(&self) -> EnvelopeAddress {
        self.followed_by("")
    }

    /// Returns the address with another detail after the same delimiter.
    #[must_use]
    pub fn with_detail(&self, detail: &str) -> EnvelopeAddress {
        self.followed_by(&[self.suffix.get(..1).unwrap_or_default(), detail].concat())
    }

    /// Returns the address of another user in the same domain.
    #[must_use]
    pub fn with_user(&self, user: &str) -> EnvelopeAddress {
        Reading { user, ..*self }.bare()
    }

    fn followed_by(&self, suffix: &str) -> EnvelopeAddress {
        let user = self.user.to_lowercase();
        let at_domain = self.at_domain.to_lowercase();
        EnvelopeAddress(format!("{user}{suffix}{at_domain}").into())
    }
}

impl From<Address> for EnvelopeAddress {
    fn from(address: Address) -> Self {
        Self(address.as_str().into())
    }
}

/// Removes the quotes around a local part. Returns `None` if it has none.
fn unquoted(text: &str) -> Option<String> {
    let mut rest = text.strip_prefix('"')?.chars();
    let mut local = String::new();
    loop {
        match rest.next()? {
            '"' => return Some(local + rest.as_str()),
            '\\' => local.push(rest.next()?),
            other => local.push(other),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn longest_user_comes_first_and_detail_is_unchanged() {
        let check = |delimiters: &str, text: &str, expected: &[(&str, Option<&str>)]| {
            let address = EnvelopeAddress::parse(text).unwrap();
            let readings = address.readings(&Delimiters::parse(delimiters).unwrap());
            let found: Vec<_> = readings.iter().map(|reading| (reading.bare(), reading.detail())).collect();
            let found: Vec<_> = found.iter().map(|(user, detail)| (user.as_str(), *detail)).collect();
            assert_eq!(found, expected);
        };
        check("+", "a+@x", &[("a+@x", None), ("a@x", Some(""))]);
        check("+", "+a@x", &[("+a@x", None)]);
        check("+", "a+b", &[("a+b", None)]);
        check("+", "\"A+B C\"@X", &[("a+b c@x", None), ("a@x", Some("B C"))]);
        check("-", "a+b@x-y", &[("a+b@x-y", None)]);
        let expected = [("a-b-c@x", None), ("a-b@x", Some("C")), ("a@x", Some("B-C"))];
        check("-", "A-B-C@x", &expected);
    }

    proptest! {
        #[test]
        fn quoting_is_reversible(text in "[ -~é]{0,12}") {
            if let Some(address) = EnvelopeAddress::parse(&format!("{text}@x")) {
                for reading in address.readings(&Delimiters::parse("+-").unwrap()) {
                    prop_assert_eq!(reading.address().as_str().to_lowercase(), address.as_str().to_lowercase());
                }
                prop_assert_eq!(EnvelopeAddress::parse(&address.quoted()), Some(address));
            }
        }
    }
}
