//! App passwords, and the login rules that can refuse a login with valid credentials.

use std::net::IpAddr;

use ipnet::IpNet;
use zeroize::Zeroizing;

use crate::account::Credentials;
use crate::address::has_dot_segment;
use crate::time::Timestamp;

/// A set of login protocols.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Protocols(u8);

impl Protocols {
    /// All protocols, including those that later versions add.
    pub const ALL: Self = Self(u8::MAX);
    /// No protocol.
    pub const NONE: Self = Self(0);
    /// The protocol names, indexed by bit.
    pub const NAMES: [&'static str; 4] = ["imap", "pop3", "managesieve", Self::SUBMISSION];
    /// The name of the protocol by which users send mail.
    pub const SUBMISSION: &'static str = "submission";
    /// The name of a protocol that follows the switch of `imap`. A bit of its own would be set in accounts that have all others switched off.
    pub const JMAP: &'static str = "jmap";
    /// The name of logins in which users manage their app passwords.
    pub const SELF_SERVICE: &'static str = "api";
    /// The name of logins in which users change their password. They fail if an identity source holds it.
    pub const PASSWORD_CHANGE: &'static str = "passwd";

    /// Returns whether a login manages credentials instead of mail. No set governs such a login, and it takes neither an
    /// app password nor a master user.
    #[must_use]
    pub fn manages_credentials(name: &str) -> bool {
        matches!(name, Self::SELF_SERVICE | Self::PASSWORD_CHANGE)
    }

    /// Returns the set with these names, or `None` if one is unknown.
    pub fn named<'a>(names: impl IntoIterator<Item = &'a str>) -> Option<Self> {
        let mut bits = names.into_iter().map(bit);
        bits.try_fold(0, |all, bit| Some(all | bit?)).map(Self)
    }

    /// Returns the set with these bits.
    #[must_use]
    pub fn from_bits(bits: u8) -> Self {
        Self(bits)
    }

    /// Returns the bits.
    #[must_use]
    pub fn bits(self) -> u8 {
        self.0
    }

    /// Returns whether the set contains a protocol.
    #[must_use]
    pub fn contains(self, name: &str) -> bool {
        let name = if name == Self::JMAP { "imap" } else { name };
        self == Self::ALL || bit(name).is_some_and(|bit| self.0 & bit != 0)
    }

    /// Returns the names of the protocols in the set.
    pub fn names(self) -> impl Iterator<Item = &'static str> {
        Self::NAMES.into_iter().filter(move |name| self.contains(name))
    }
}

fn bit(name: &str) -> Option<u8> {
    let index = Protocols::NAMES.iter().position(|known| known.eq_ignore_ascii_case(name))?;
    Some(1 << index)
}

/// A change of some protocols of an account. The others stay as they are, also under concurrent changes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ProtocolSwitch {
    /// The protocols to allow.
    pub on: Protocols,
    /// The protocols to forbid.
    pub off: Protocols,
}

/// The protocols and networks from which the owner of an account may log in.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LoginRules {
    /// The allowed protocols.
    pub protocols: Protocols,
    /// The allowed networks; empty allows all.
    pub networks: Vec<IpNet>,
}

impl Default for LoginRules {
    fn default() -> Self {
        Self { protocols: Protocols::ALL, networks: Vec::new() }
    }
}

/// A change of some login rules. The others keep their values, also under concurrent changes.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct RulesChange {
    /// The new values of the rules that are not kept.
    pub rules: LoginRules,
    /// Whether the protocols stay as they are.
    pub keeps_protocols: bool,
    /// Whether the networks do.
    pub keeps_networks: bool,
}

impl From<LoginRules> for RulesChange {
    fn from(rules: LoginRules) -> Self {
        Self { rules, ..Self::default() }
    }
}

impl RulesChange {
    /// Returns the rules after the change.
    #[must_use]
    pub fn applied_to(&self, old: &LoginRules) -> LoginRules {
        let source = |is_kept| if is_kept { old } else { &self.rules };
        LoginRules {
            protocols: source(self.keeps_protocols).protocols,
            networks: source(self.keeps_networks).networks.clone(),
        }
    }
}

/// The rule that a login violates.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum LoginRule {
    /// The account or app password does not allow this protocol.
    Protocol,
    /// The account does not allow the client's network.
    Network,
    /// A backend still serves the account, and the protocol cannot be passed through.
    Backend,
}

impl LoginRules {
    /// Checks a login over this protocol from this address.
    ///
    /// # Errors
    /// The rule that forbids it.
    pub fn check(&self, protocol: &str, peer: IpAddr) -> Result<(), LoginRule> {
        let peer = peer.to_canonical();
        if !self.protocols.contains(protocol) && !Protocols::manages_credentials(protocol) {
            Err(LoginRule::Protocol)
        } else if !self.networks.is_empty() && !self.networks.iter().any(|network| network.contains(&peer)) {
            Err(LoginRule::Network)
        } else {
            Ok(())
        }
    }
}

/// Identifies an app password within its account; never reused.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct AppPasswordNumber(pub u32);

/// The user-chosen name of an app password.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AppPasswordName(String);

/// Maximum length of an app password's name, in bytes.
const NAME_BYTES_MAX: usize = 100;

impl AppPasswordName {
    /// Returns the name, or `None` when it is empty, too long, or has control characters.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let text = text.trim();
        let valid = (1..=NAME_BYTES_MAX).contains(&text.len()) && !text.chars().any(char::is_control);
        valid.then(|| Self(text.to_owned()))
    }

    /// Parses the name of a new app password. It cannot be `..` or the like: an HTTP client would shorten the path that
    /// revokes it to the one that removes the account.
    #[must_use]
    pub fn for_new_password(text: &str) -> Option<Self> {
        Self::parse(text).filter(|Self(name)| !has_dot_segment(name))
    }

    /// Returns the name as text.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

/// An app password to add.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NewAppPassword {
    /// The name, unique within the account.
    pub name: AppPasswordName,
    /// The protocols that the password is valid for.
    pub protocols: Protocols,
    /// The credentials, in the same format as the account's.
    pub credentials: Credentials,
}

/// A revocable password for one client.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AppPassword {
    /// The number.
    pub number: AppPasswordNumber,
    /// The name.
    pub name: AppPasswordName,
    /// The protocols that the password is valid for.
    pub protocols: Protocols,
    /// The credentials; empty in responses to administrators.
    pub credentials: Credentials,
    /// The creation time.
    pub created: Timestamp,
    /// The time of the last login with it, accurate to a day; `None` if never used.
    pub used: Option<Timestamp>,
}

/// A change of login rules or app passwords.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum LoginChange {
    /// Replaces the rules. If they differ, all sessions end, and clients that are still allowed log in again.
    SetRules(LoginRules),
    /// Like [`SetRules`](Self::SetRules), for some of the rules.
    ChangeRules(RulesChange),
    /// Adds an app password.
    AddAppPassword(NewAppPassword),
    /// Records a login with an app password.
    RecordAppPasswordUse(AppPasswordNumber),
    /// Removes an app password.
    RemoveAppPassword(AppPasswordNumber),
    /// Records a login of the owner at this time, unless a later one is known.
    RecordLogin(Timestamp),
    /// Records another [use](crate::last_use) at this time, unless a later one is known.
    RecordUse(Timestamp),
}

/// Why an app password operation failed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum AppPasswordError {
    /// The account has no app password with that name or number.
    #[error("no such app password")]
    Missing,
    /// The account already has an app password with that name.
    #[error("an app password with this name already exists")]
    Exists,
    /// The account has reached the maximum number of app passwords.
    #[error("too many app passwords")]
    TooMany,
}

/// The alphabet of app passwords. It omits two letters that are easily confused in many fonts.
const LETTERS: &[u8; 24] = b"abcdefghijkmnpqrstuvwxyz";
/// Letters in each of the four groups.
const GROUP_LETTERS: usize = 4;

/// Formats random bytes as an app password like `abcd-efgh-ijkm-npqr`: 73 bits that are easy to type.
#[must_use]
pub fn app_password(random: [u8; 16]) -> Zeroizing<String> {
    let mut rest = u128::from_be_bytes(random);
    let letters = (0..4 * GROUP_LETTERS).map(|_| {
        let letter = usize::try_from(rest % 24).map_or(b'a', |index| LETTERS[index]);
        rest /= 24;
        char::from(letter)
    });
    Zeroizing::new(grouped(letters))
}

/// Normalises an app password as typed by a user, who may have omitted hyphens or used capitals or spaces. Returns
/// `None` if the text cannot be an app password.
#[must_use]
pub fn normalise_app_password(text: &str) -> Option<Zeroizing<String>> {
    let letters = text.chars().filter(|letter| !matches!(letter, '-' | ' '));
    let letters = letters.map(|letter| letter.to_ascii_lowercase());
    let is_letter = |letter: char| u8::try_from(letter).is_ok_and(|letter| LETTERS.contains(&letter));
    let valid = letters.clone().count() == 4 * GROUP_LETTERS && letters.clone().all(is_letter);
    valid.then(|| Zeroizing::new(grouped(letters)))
}

fn grouped(letters: impl Iterator<Item = char>) -> String {
    let mut text = String::with_capacity(5 * GROUP_LETTERS);
    for (index, letter) in letters.enumerate() {
        if index > 0 && index.is_multiple_of(GROUP_LETTERS) {
            text.push('-');
        }
        text.push(letter);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rules_restrict_protocol_and_network() {
        let rules = |protocols: &[&str], networks: &[&str]| LoginRules {
            protocols: Protocols::named(protocols.iter().copied()).unwrap(),
            networks: networks.iter().map(|network| network.parse().unwrap()).collect(),
        };
        let check =
            |rules: &LoginRules, protocol: &str, peer: &str| rules.check(protocol, peer.parse().unwrap());
        let open = LoginRules::default();
        assert_eq!(check(&open, "imap", "192.0.2.1"), Ok(()));
        assert_eq!(check(&open, "of tomorrow", "2001:db8::1"), Ok(()));
        let narrow = rules(&["IMAP", "submission"], &["192.0.2.0/24", "2001:db8::/32"]);
        assert_eq!(narrow.protocols.names().collect::<Vec<_>>(), ["imap", "submission"]);
        assert_eq!(check(&narrow, "imap", "192.0.2.1"), Ok(()));
        assert_eq!(check(&narrow, "submission", "::ffff:192.0.2.1"), Ok(()));
        assert_eq!(check(&narrow, "imap", "2001:db8::1"), Ok(()));
        assert_eq!(check(&narrow, "pop3", "192.0.2.1"), Err(LoginRule::Protocol));
        assert_eq!(check(&narrow, "imap", "192.0.3.1"), Err(LoginRule::Network));
        assert_eq!(Protocols::named(["imap", "gopher"]), None);
    }

    #[test]
    fn typed_app_passwords_are_normalised() {
        let password = app_password([0xa7; 16]);
        assert_eq!(password.len(), 19);
        assert_ne!(password, app_password([0xa8; 16]));
        let bare = password.replace('-', "");
        for typed in [password.to_string(), bare.clone(), bare.to_uppercase(), password.replace('-', " ")] {
            assert_eq!(normalise_app_password(&typed).as_ref(), Some(&password), "{typed}");
        }
        for other in ["", "secret", "abcdefghijkmnpq", "abcd-efgh-ijkm-npq1", "abcd-efgh-ijkm-npqrs"] {
            assert_eq!(normalise_app_password(other), None, "{other}");
        }
    }

    #[test]
    fn names_are_bounded_single_lines() {
        let parse = |text: &str| AppPasswordName::parse(text).map(|name| name.as_str().to_owned());
        assert_eq!(parse(" Telefon, grün "), Some("Telefon, grün".to_owned()));
        for text in ["", "  ", "a\nb", &"x".repeat(101)] {
            assert_eq!(parse(text), None);
        }
    }

    #[test]
    fn new_name_is_no_dot_segment_but_an_existing_one_parses() {
        for text in [".", "..", " .. ", "../", "a/../.."] {
            assert_eq!(AppPasswordName::for_new_password(text), None, "{text}");
            assert!(AppPasswordName::parse(text).is_some(), "{text}");
        }
        assert!(AppPasswordName::for_new_password("home/office...").is_some());
    }
}
