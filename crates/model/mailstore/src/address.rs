//! Login names and mail addresses, and the records that map them to accounts.

use std::borrow::Cow;
use std::fmt;

use idna::punycode;

use crate::domain::DomainName;
use crate::ids::{AccountId, Slot};

/// Maximum length of an address, in bytes (RFC 5321 §4.5.3.1.3 allows 254 for a path's mailbox).
pub const ADDRESS_BYTES_MAX: usize = 320;

/// Characters that a mail address may contain only in quotes (RFC 5322 §3.2.3). New accounts cannot use them.
const SPECIALS: &str = "\"(),:;<>[\\]";

/// The ACE prefix, which marks a Punycode-encoded domain label (RFC 5890 §2.3.2.5).
const ACE_PREFIX: &str = "xn--";

/// The local part of a domain's catch-all alias.
const CATCH_ALL: &str = "*";

/// The label separator of Chinese and Japanese keyboards. SASLprep maps the others to it or to `.`.
const IDEOGRAPHIC_FULL_STOP: char = '。';

/// The characters that SASLprep maps to `@`.
const COMPATIBILITY_AT_SIGNS: [char; 2] = ['\u{fe6b}', '\u{ff20}'];

/// A login name or mail address as it is stored: lower case, without surrounding whitespace.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Address(Box<str>);

impl Address {
    /// Normalises a name from a user or client, the same way at every entry point: SASLprep (RFC 4013), lower case, no
    /// surrounding whitespace.
    ///
    /// Case is folded although RFC 5321 §2.4 allows case-sensitive local parts: users type their address in either
    /// case, and two accounts that differ only in case would be a trap.
    ///
    /// SASLprep forbids mixing directions, so a right-to-left domain after a Latin local part becomes A-labels.
    #[must_use]
    pub fn prepared(text: &str) -> Option<Self> {
        if text.len() > ADDRESS_BYTES_MAX {
            return None;
        }
        Self::parse(&normalised(text).or_else(|| normalised(&with_a_labels(text)?))?)
    }

    /// Normalises the name of a new account: that of a [new alias](Self::for_new_alias), other than a catch-all.
    #[must_use]
    pub fn for_new_account(text: &str) -> Option<Self> {
        Self::for_new_alias(text).filter(|address| address.catch_all().as_ref() != Some(address))
    }

    /// Normalises a new alias. It must be [unquoted](Self::unquoted) and fit into a URL path, and its domain must be a
    /// host name.
    #[must_use]
    pub fn for_new_alias(text: &str) -> Option<Self> {
        Self::unquoted(Self::prepared(text)?.with_ascii_dots().as_str()).filter(|Self(name)| {
            let is_host_name = |(_, domain)| DomainName::for_new_domain(domain).is_some();
            name.split_once('@').is_none_or(is_host_name) && !has_dot_segment(name)
        })
    }

    /// Normalises a name that needs no quoting as a mail address and contains at most one `@`. Identity sources are
    /// held only to this rule, because their users may already have accounts.
    #[must_use]
    pub fn unquoted(text: &str) -> Option<Self> {
        Self::prepared(text).filter(|Self(name)| {
            let is_valid = name.split_once('@').is_none_or(|(_, domain)| is_domain(domain));
            is_valid && !name.chars().any(|c| SPECIALS.contains(c))
        })
    }

    /// Returns the candidate addresses for a name, in lookup order: the name as written (as earlier versions stored
    /// it), its normal form, then the other IDNA spellings of its domain. The first that exists wins.
    #[must_use]
    pub fn candidates(text: &str) -> Vec<Self> {
        let prepared = Self::prepared(text);
        let spellings = prepared.as_ref().map(Self::other_spellings).unwrap_or_default();
        let written = Self::parse(text).into_iter();
        let mut candidates: Vec<Self> = written.chain(prepared).chain(spellings).collect();
        candidates.dedup();
        candidates
    }

    /// Returns the address with the other IDNA spellings of its domain: A-labels or U-labels, such as
    /// `xn--bcher-kva.example` and `bücher.example` (RFC 5890 §2.3.2.1).
    #[must_use]
    pub fn other_spellings(&self) -> Vec<Self> {
        let Some((local, domain)) = split_address(&self.0) else {
            return Vec::new();
        };
        let spelled = |label: fn(&str) -> Option<String>| {
            let labels: Option<Vec<String>> = domain.split('.').map(label).collect();
            let text = format!("{local}@{}", labels?.join("."));
            if *text == *self.0 {
                // Most domains have only one spelling, and SASLprep is the most expensive step here.
                None
            } else {
                Self::prepared(&text).filter(|other| other.as_str() == text)
            }
        };
        let spellings = [spelled(to_a_label), spelled(to_u_label)];
        spellings.into_iter().flatten().collect()
    }

    /// Parses a stored address, possibly from an earlier version: lowercases it but does not otherwise normalise it.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let text = text.trim().to_lowercase();
        let valid = !text.is_empty()
            && text.len() <= ADDRESS_BYTES_MAX
            && !text.starts_with('@')
            && !text.chars().any(|c| c.is_control() || c.is_whitespace());
        valid.then(|| Self(text.into()))
    }

    /// Returns the address as text.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the part before the domain, or the whole of a name without one.
    #[must_use]
    pub fn local_part(&self) -> &str {
        split_address(&self.0).map_or(&self.0, |(local, _)| local)
    }

    /// Returns the domain as it is spelled here.
    #[must_use]
    pub fn domain(&self) -> Option<&str> {
        domain_of(&self.0)
    }

    /// Returns the slot that holds the address record.
    #[must_use]
    pub fn slot(&self) -> Slot {
        Slot::of(self.0.as_bytes())
    }

    /// Returns the address that stands for all of a domain.
    pub(crate) fn wildcard(domain: &DomainName) -> Self {
        Self(format!("{CATCH_ALL}@{domain}").into())
    }

    /// Returns the address with `.` between the labels of its domain. [`Self::prepared`] must not do this: earlier
    /// versions stored the other separator, and the spelling determines the slot.
    pub(crate) fn with_ascii_dots(self) -> Self {
        match split_address(&self.0) {
            Some((local, domain)) => {
                Self(format!("{local}@{}", domain.replace(IDEOGRAPHIC_FULL_STOP, ".")).into())
            }
            None => self,
        }
    }

    /// Returns the domain with A-labels.
    pub(crate) fn ascii_domain(&self) -> Option<String> {
        let domain = self.domain()?;
        let labels: Option<Vec<String>> = domain.split('.').map(to_a_label).collect();
        Some(labels?.join("."))
    }

    /// Returns the catch-all alias of the address's domain.
    #[must_use]
    pub fn catch_all(&self) -> Option<Self> {
        let domain = self.domain()?;
        Some(Self(format!("{CATCH_ALL}@{domain}").into()))
    }
}

/// Splits an address into its local part and its domain. The last `@` separates them, because a quoted local part may
/// hold others (RFC 5321 §4.1.2).
#[must_use]
pub fn split_address(address: &str) -> Option<(&str, &str)> {
    address.rsplit_once('@')
}

/// Returns the domain of an address; see [`split_address`].
#[must_use]
pub fn domain_of(address: &str) -> Option<&str> {
    split_address(address).map(|(_, domain)| domain)
}

/// Converts a mail address for ASCII-only servers: the domain becomes A-labels and the rest is unchanged
/// (RFC 6531 §3.2). Returns `None` for a non-ASCII local part, which has no ASCII form.
#[must_use]
pub fn to_ascii_address(address: &str) -> Option<String> {
    let (local, domain) = split_address(address)?;
    if !local.is_ascii() {
        return None;
    }
    let prepared = Address::prepared(&format!("x@{domain}"))?;
    Some(format!("{local}@{}", prepared.ascii_domain()?))
}

/// Returns an address as it is written in envelopes and header fields: with A-labels if it then needs no SMTPUTF8
/// (RFC 6531 §3.2). It is unchanged if its local part is not ASCII, or its domain is not a host name.
#[must_use]
pub fn with_ascii_domain(address: &str) -> Cow<'_, str> {
    match split_at_unicode_domain(address) {
        Some((local, domain)) if local.is_ascii() => Cow::Owned(format!("{local}@{domain}")),
        _ => Cow::Borrowed(address),
    }
}

/// Returns a text that is the same for an address in any case, and with any spelling of its domain.
#[must_use]
pub fn comparison_key(address: &str) -> String {
    match split_at_unicode_domain(address) {
        Some((local, domain)) => format!("{local}@{domain}").to_lowercase(),
        None => address.to_lowercase(),
    }
}

/// Splits an address whose domain is a host name with U-labels.
fn split_at_unicode_domain(address: &str) -> Option<(&str, DomainName)> {
    let (local, domain) = split_address(address)?;
    if domain.is_ascii() || domain.contains(COMPATIBILITY_AT_SIGNS) {
        return None;
    }
    Some((local, DomainName::for_new_domain(domain)?))
}

/// Returns whether an HTTP client may shorten a path that ends in this name, and so address another resource
/// (RFC 3986 §5.2.4).
pub(crate) fn has_dot_segment(name: &str) -> bool {
    name.split(['/', '\\']).any(|segment| matches!(segment, "." | ".."))
}

/// Applies SASLprep and lower case.
fn normalised(text: &str) -> Option<String> {
    let lower = stringprep::saslprep(&text.replace(crate::pasted::is_invisible, "")).ok()?.to_lowercase();
    // Some letters with a combining mark have a precomposed form only in lower case, such as `ẖ`.
    Some(stringprep::saslprep(&lower).ok()?.into_owned())
}

/// Normalises each label of an address's domain on its own, and converts it to its A-label.
fn with_a_labels(address: &str) -> Option<String> {
    let (local, domain) = split_address(address.trim())?;
    let labels = domain.split(['.', IDEOGRAPHIC_FULL_STOP, '．', '｡']);
    let labels: Option<Vec<String>> = labels.map(|label| to_a_label(&normalised(label)?)).collect();
    Some(format!("{local}@{}", labels?.join(".")))
}

/// Converts a domain label to its A-label with Punycode (RFC 3492). The UTS 46 mapping of `idna` is not used: it
/// changes with the Unicode version, and an address's spelling determines its slot.
fn to_a_label(label: &str) -> Option<String> {
    if label.is_ascii() {
        Some(label.to_owned())
    } else {
        punycode::encode_str(label).map(|encoded| format!("{ACE_PREFIX}{encoded}"))
    }
}

/// Converts a domain label to its U-label.
fn to_u_label(label: &str) -> Option<String> {
    match label.strip_prefix(ACE_PREFIX) {
        None => Some(label.to_owned()),
        Some(encoded) => punycode::decode_to_string(encoded)
            .filter(|decoded| to_a_label(decoded).as_deref() == Some(label)),
    }
}

fn is_domain(domain: &str) -> bool {
    !domain.contains('@') && domain.split('.').all(|label| !label.is_empty() && label.len() <= 63)
}

impl fmt::Display for Address {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}

/// The lifecycle state of an address record.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum AddressState {
    /// Reserved for an account that is not created yet. Logins and deliveries are refused.
    Reserved,
    /// In use.
    Active,
    /// An alias: receives mail but cannot be used to log in.
    Alias,
}

/// The record of one address. It is stored in the group of the address's slot, not the account's.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AddressRecord {
    /// The address.
    pub address: Address,
    /// The account that the address maps to.
    pub account: AccountId,
    /// The lifecycle state.
    pub state: AddressState,
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn addresses_are_normalised_and_bounded() {
        assert_eq!(
            Address::parse(" Demo@Example.ORG ").as_ref().map(Address::as_str),
            Some("demo@example.org")
        );
        for invalid in ["", "@x", "a b", "a\0b", &"x".repeat(321)] {
            assert_eq!(Address::parse(invalid), None, "{invalid:?}");
        }
    }

    #[test]
    fn names_are_normalised() {
        let check = |text, expected| {
            assert_eq!(Address::prepared(text).as_ref().map(Address::as_str), Some(expected))
        };
        check("user", "user");
        // Pasted with surrounding whitespace.
        check(" user@example.org ", "user@example.org");
        check("User@Example.ORG", "user@example.org");
        check("first.last+tag@example.org", "first.last+tag@example.org");
        check("R&D@example.org", "r&d@example.org");
        check("o'neill/5%*{x}|$@example.org", "o'neill/5%*{x}|$@example.org");
        // RFC 4013 §3: a soft hyphen is mapped to nothing, feminine ordinal and roman nine are folded.
        check("I\u{ad}X", "ix");
        check("\u{aa}", "a");
        check("\u{2168}", "ix");
        check("JÜRGEN@müller.example", "jürgen@müller.example");
        // A letter and a combining mark that compose only in lower case.
        check("H\u{331}", "\u{1e96}");
    }

    proptest! {
        #[test]
        fn other_spellings_round_trip(label in "[a-zß-öø-ÿа-я中-丿]{1,12}") {
            let address = Address::prepared(&format!("a@{label}.org")).expect("an address");
            for other in address.other_spellings() {
                prop_assert_eq!(other.other_spellings(), std::slice::from_ref(&address));
            }
        }

        #[test]
        fn normalisation_is_idempotent(text in "\\PC{1,4}") {
            if let Some(address) = Address::prepared(&text) {
                prop_assert_eq!(Address::prepared(address.as_str()), Some(address));
            }
        }
    }

    #[test]
    fn literal_name_is_tried_before_normal_form() {
        let check = |text, expected: &[&str]| {
            let candidates = Address::candidates(text);
            assert_eq!(candidates.iter().map(Address::as_str).collect::<Vec<_>>(), expected);
        };
        check("Alice@example.org", &["alice@example.org"]);
        check("al\u{ad}ice", &["al\u{ad}ice", "alice"]);
        // Not in Unicode 3.2, which SASLprep is limited to.
        check("\u{1f600}", &["\u{1f600}"]);
        check("a b", &[]);
        check("info@BÜCHER.example", &["info@bücher.example", "info@xn--bcher-kva.example"]);
        check("info@xn--bcher-kva.example", &["info@xn--bcher-kva.example", "info@bücher.example"]);
    }

    /// RFC 3492 §7.1, and labels that are not valid encodings.
    #[test]
    fn domain_has_ascii_and_unicode_spellings() {
        let check = |text, expected: &[&str]| {
            let spellings = Address::parse(text).expect("an address").other_spellings();
            assert_eq!(spellings.iter().map(Address::as_str).collect::<Vec<_>>(), expected);
        };
        check("a@他们为什么不说中文.org", &["a@xn--ihqwcrb4cv8a8dqg056pqjye.org"]);
        check("a@xn--d9juau41awczczp", &["a@そのスピードで"]);
        let mixed = "a@bücher.xn--mnchen-3ya.de";
        check(mixed, &["a@xn--bcher-kva.xn--mnchen-3ya.de", "a@bücher.münchen.de"]);
        for alone in [
            "bücher",
            "bücher@example.org",
            "a@xn--.org",
            // Not in lower case.
            "a@xn--b-kfa.org",
            "a@xn--99999999.org",
            "a@xn--a-ecp.org",
        ] {
            check(alone, &[]);
        }
    }

    /// RFC 6531 §3.2.
    #[test]
    fn only_domain_is_converted_for_ascii_only_servers() {
        let check = |text, expected| assert_eq!(to_ascii_address(text).as_deref(), expected, "{text}");
        check("First.Last@example.org", Some("First.Last@example.org"));
        check("Info@BÜCHER.example", Some("Info@xn--bcher-kva.example"));
        check("jürgen@example.org", None);
        check("jürgen", None);
    }

    /// RFC 6531 §3.2.
    #[test]
    fn domain_is_written_as_a_labels_after_an_ascii_local_part() {
        for (text, expected) in [
            ("Info@BÜCHER.example", "Info@xn--bcher-kva.example"),
            ("\"a@b\"@bücher.example", "\"a@b\"@xn--bcher-kva.example"),
            ("info@例え。テスト", "info@xn--r8jz45g.xn--zckzah"),
            ("info@עברית.example", "info@xn--5dbqzzl.example"),
        ] {
            assert_eq!(with_ascii_domain(text), expected);
        }
        for unchanged in [
            "",
            "jürgen",
            "Info@Example.ORG",
            "jürgen@bücher.example",
            // Normalisation would turn these characters into `@` and `>`.
            "info@bücher\u{ff20}example.org",
            "info@example.org\u{ff1e}",
        ] {
            assert_eq!(with_ascii_domain(unchanged), unchanged);
        }
    }

    #[test]
    fn spellings_of_an_address_have_one_comparison_key() {
        for text in ["Jürgen@BÜCHER.example", "JÜRGEN@XN--bcher-kva.example"] {
            assert_eq!(comparison_key(text), "jürgen@xn--bcher-kva.example");
        }
    }

    #[test]
    fn ambiguous_names_are_rejected() {
        let too_long = "x".repeat(321);
        let names = ["", " ", "a b", "a\0", "a\r\nb", "\u{7}", "@example.org", "\u{627}\u{31}", &too_long];
        for name in names {
            assert_eq!(Address::prepared(name), None, "{name:?}");
        }
    }

    #[test]
    fn new_account_name_must_not_need_quoting() {
        let long_label = format!("a@{}", "x".repeat(64));
        let names =
            ["a@", "a@b@c", "a@.org", "a@b..c", "a\"b", "a\\b", "a,b", "<a@example.org>", &long_label];
        for name in names {
            assert_eq!(Address::for_new_account(name), None, "{name:?}");
            // Accounts created by earlier versions may have such a name.
            assert!(Address::prepared(name).is_some(), "{name:?}");
        }
        assert!(Address::for_new_account("R&D@example.org").is_some());
    }

    #[test]
    fn unusable_new_address_is_refused_but_an_existing_one_is_found() {
        for name in ["anna@acme.example/", "anna@*.example", "..", ".", "../a@example.org"] {
            assert_eq!(Address::for_new_account(name), None, "{name}");
            assert_eq!(Address::for_new_alias(name), None, "{name}");
            assert_eq!(Address::unquoted(name).expect(name).as_str(), name);
            assert_eq!(Address::candidates(name)[0].as_str(), name);
        }
    }

    #[test]
    fn catch_all_is_an_alias_but_no_account() {
        for name in ["*@example.org", "＊@example.org"] {
            assert_eq!(Address::for_new_account(name), None, "{name}");
            assert_eq!(Address::for_new_alias(name), Address::parse("*@example.org"));
        }
    }

    #[test]
    fn right_to_left_domain_becomes_a_labels() {
        let stored = Address::parse("info@xn--5dbqzzl.example").expect("an address");
        assert_eq!(Address::for_new_account("Info@עברית.Example"), Some(stored.clone()));
        assert!(Address::candidates("info@עברית.example").contains(&stored));
        // SASLprep has always accepted this one, so it keeps its slot.
        assert_eq!(Address::prepared("אב@עברית.קום"), Address::parse("אב@עברית.קום"));
    }

    #[test]
    fn ideographic_full_stop_separates_the_labels_of_a_new_address() {
        let typed = "a@例え。テスト";
        assert_eq!(Address::for_new_account(typed), Address::parse("a@例え.テスト"));
        assert_eq!(Address::prepared(typed), Address::parse(typed));
    }
}
