//! How an account logs in: the meaning of its stored [`Credentials`].
//!
//! | Stored bytes | Method |
//! |---|---|
//! | None | [`LoginMethod::Unset`] |
//! | 229 alone | [`LoginMethod::MembersOnly`] |
//! | 230, then lines of text | [`LoginMethod::AtSource`] |
//! | Any others | [`LoginMethod::Password`] |

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use bytes::Bytes;

use crate::account::Credentials;
use crate::address::Address;
use crate::source_key::{SourceId, SourceKey};
use crate::time::Timestamp;

/// How long mail waits for a user whom their source no longer finds. It is longer than the five days for which MTAs usually retry.
pub const MISSING_DURATION: Duration = Duration::from_hours(7 * 24);

const MEMBERS_ONLY: u8 = 229;
const AT_SOURCE: u8 = 230;
/// Separates the key, the linked address, the [`OwnerLookup`] and the login names. No address has a control character.
const FIELD_SEPARATOR: char = '\n';
/// Precedes each part of [`SourceFindings`], after those fields.
const FINDING_SEPARATOR: char = '\u{1e}';
/// Maximum number of login names that an account stores.
const LOGIN_NAMES_MAX: usize = 8;

/// How the owner of an account proves who they are. Converting it back into [`Credentials`] yields exactly the bytes that it was
/// decoded from.
#[derive(Clone, PartialEq, Eq)]
pub enum LoginMethod {
    /// The account has no password, as with single sign-on alone. An identity source may claim it.
    Unset,
    /// The account exists for its members. Nobody logs in to it, and no identity source may claim it.
    MembersOnly,
    /// The verifiers of the account's own password. The crate `sasl` decodes them, and refuses a format that it does not know.
    Password(Bytes),
    /// An identity source checks the password, and a user whom it has removed can neither log in nor receive mail. A password that
    /// an administrator sets makes the account independent of the source.
    AtSource(SourceLink),
}

/// What ties an account to its user in an identity source. The default has neither a key nor login names, so that only the
/// account's address finds the user.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SourceLink {
    key: Option<SourceKey>,
    address: Option<Address>,
    owner_lookup: OwnerLookup,
    names: Vec<Address>,
    findings: SourceFindings,
    /// The bytes that the other fields were decoded from, including any that this version does not understand.
    stored: Bytes,
}

/// What an account has learnt about its owner from their identity source. Version 0.6.0 cannot read it, so it stays empty until
/// every node supports it.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct SourceFindings {
    /// The owner's stable ID.
    pub id: Option<SourceId>,
    /// The addresses that the owner's entry lists. Those that the account has as aliases are the source's, and its other aliases are
    /// the administrator's.
    pub listed: BTreeSet<Address>,
    /// Since when the source has not found the owner.
    pub missing_since: Option<Timestamp>,
    /// Whether staff have set a forward since then.
    pub has_staff_forward: bool,
    /// The account's address, if the source has given it to somebody else, or has given the owner another.
    pub lost_address: Option<Address>,
}

/// How an identity source finds the user who receives an account's mail.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum OwnerLookup {
    /// By their address, so a user whom it does not find has left.
    ByAddress,
    /// Only by a login name, so a user whom it does not find may have a new one.
    ByLoginName,
    /// Only by a login name, and no delivery has found them since this time.
    MissingSince(Timestamp),
}

impl Credentials {
    /// Decodes the credentials.
    #[must_use]
    pub fn login_method(&self) -> LoginMethod {
        match *self.0 {
            [] => LoginMethod::Unset,
            [MEMBERS_ONLY] => LoginMethod::MembersOnly,
            [AT_SOURCE, ..] => LoginMethod::AtSource(SourceLink::decode(self.0.clone())),
            _ => LoginMethod::Password(self.0.clone()),
        }
    }

    /// Returns the account's link to an identity source, if that checks its password.
    #[must_use]
    pub fn source_link(&self) -> Option<SourceLink> {
        match self.login_method() {
            LoginMethod::AtSource(link) => Some(link),
            LoginMethod::Unset | LoginMethod::MembersOnly | LoginMethod::Password(_) => None,
        }
    }
}

impl From<LoginMethod> for Credentials {
    fn from(method: LoginMethod) -> Self {
        Self(match method {
            LoginMethod::Unset => Bytes::new(),
            LoginMethod::MembersOnly => Bytes::from_static(&[MEMBERS_ONLY]),
            LoginMethod::Password(verifiers) => verifiers,
            LoginMethod::AtSource(link) => link.stored,
        })
    }
}

impl From<SourceLink> for Credentials {
    fn from(link: SourceLink) -> Self {
        LoginMethod::AtSource(link).into()
    }
}

impl fmt::Debug for LoginMethod {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unset => formatter.write_str("Unset"),
            Self::MembersOnly => formatter.write_str("MembersOnly"),
            Self::Password(_) => formatter.write_str("Password(redacted)"),
            Self::AtSource(link) => formatter.debug_tuple("AtSource").field(link).finish(),
        }
    }
}

impl Default for SourceLink {
    fn default() -> Self {
        Self::decode(Bytes::from_static(&[AT_SOURCE]))
    }
}

impl SourceLink {
    /// Returns the stable ID of the user, if the source has one.
    #[must_use]
    pub fn key(&self) -> Option<&SourceKey> {
        self.key.as_ref()
    }

    /// Returns the names under which the source knows the account's owner, if it does not find them by the account's address.
    #[must_use]
    pub fn names(&self) -> &[Address] {
        &self.names
    }

    /// Returns the address that the source had for the login names when they were stored. A rename of the account does not change it.
    #[must_use]
    pub fn address(&self) -> Option<&Address> {
        self.address.as_ref()
    }

    /// Returns how the source finds the account's owner for mail.
    #[must_use]
    pub fn owner_lookup(&self) -> OwnerLookup {
        self.owner_lookup
    }

    /// Returns what the account has learnt about its owner.
    #[must_use]
    pub fn findings(&self) -> &SourceFindings {
        &self.findings
    }

    /// Returns since when the source has not found the owner.
    #[must_use]
    pub fn missing_since(&self) -> Option<Timestamp> {
        match self.owner_lookup {
            OwnerLookup::MissingSince(since) => Some(since),
            OwnerLookup::ByAddress | OwnerLookup::ByLoginName => self.findings.missing_since,
        }
    }

    /// Changes the findings.
    #[must_use]
    pub fn with_findings(mut self, change: impl FnOnce(&mut SourceFindings)) -> Self {
        change(&mut self.findings);
        self.encoded()
    }

    /// Replaces the key. The ID of another key is dropped.
    #[must_use]
    pub fn with_key(mut self, key: Option<SourceKey>) -> Self {
        if key != self.key {
            self.findings.id = None;
        }
        Self { key, ..self }.encoded()
    }

    /// Replaces the login names by the first eight that the source has for this address, and the lookup by [`OwnerLookup::ByAddress`].
    #[must_use]
    pub fn with_names(self, address: Address, names: Vec<Address>) -> Self {
        debug_assert!(!names.is_empty(), "an address is linked by a login name");
        Self { address: Some(address), owner_lookup: OwnerLookup::ByAddress, names, ..self }.encoded()
    }

    /// Replaces the lookup. A link without login names stores none, and stays as it is.
    #[must_use]
    pub fn with_owner_lookup(self, owner_lookup: OwnerLookup) -> Self {
        if self.address.is_some() { Self { owner_lookup, ..self }.encoded() } else { self }
    }

    /// A field that cannot be read counts as absent.
    fn decode(stored: Bytes) -> Self {
        let text = stored.get(1..).and_then(|text| std::str::from_utf8(text).ok()).unwrap_or_default();
        let (text, findings) = text.split_once(FINDING_SEPARATOR).unwrap_or((text, ""));
        let findings = SourceFindings::decode(findings);
        let mut fields = text.split(FIELD_SEPARATOR);
        let key = fields.next().and_then(SourceKey::parse);
        let address = fields.next().and_then(Address::parse);
        let owner_lookup = OwnerLookup::decode(fields.next().unwrap_or_default());
        let names = fields.filter_map(Address::parse).collect();
        Self { key, address, owner_lookup, names, findings, stored }
    }

    /// Returns the link that storing the fields yields, after a change has outdated `stored`.
    fn encoded(&self) -> Self {
        let lookup = self.owner_lookup.encode();
        let mut text = self.key().map_or("", |key| key.as_address().as_str()).to_owned();
        if let Some(address) = &self.address {
            let names = self.names.iter().take(LOGIN_NAMES_MAX).map(Address::as_str);
            for field in [address.as_str(), lookup.as_str()].into_iter().chain(names) {
                text.push(FIELD_SEPARATOR);
                text.push_str(field);
            }
        }
        for finding in self.findings.encode() {
            text.push(FINDING_SEPARATOR);
            text.push_str(&finding);
        }
        Self::decode([&[AT_SOURCE], text.as_bytes()].concat().into())
    }
}

impl SourceFindings {
    /// Returns the parts, each a tag and its values, separated by spaces.
    fn encode(&self) -> Vec<String> {
        let mut parts: Vec<_> = self.listed.iter().map(|alias| format!("listed {alias}")).collect();
        parts.extend(self.id.as_ref().map(|id| format!("id {} {}", hex::encode(&id.value), id.kind)));
        parts.extend(self.missing_since.map(|since| format!("missing {}", since.0)));
        if self.has_staff_forward {
            parts.push("forward".to_owned());
        }
        parts.extend(self.lost_address.as_ref().map(|address| format!("lost {address}")));
        parts
    }

    fn decode(text: &str) -> Self {
        let mut findings = Self::default();
        for part in text.split(FINDING_SEPARATOR) {
            match part.split_once(' ').unwrap_or((part, "")) {
                ("listed", alias) => findings.listed.extend(Address::parse(alias)),
                ("id", id) => {
                    findings.id = id.split_once(' ').and_then(|(value, kind)| {
                        Some(SourceId { kind: kind.to_owned(), value: hex::decode(value).ok()? })
                    });
                }
                ("missing", millis) => findings.missing_since = millis.parse().ok().map(Timestamp),
                ("forward", _) => findings.has_staff_forward = true,
                ("lost", address) => findings.lost_address = Address::parse(address),
                _ => {}
            }
        }
        findings
    }
}

impl OwnerLookup {
    fn encode(self) -> String {
        match self {
            Self::ByAddress => String::new(),
            Self::ByLoginName => "name".to_owned(),
            Self::MissingSince(time) => time.0.to_string(),
        }
    }

    fn decode(field: &str) -> Self {
        if field.is_empty() {
            return Self::ByAddress;
        }
        field.parse().map_or(Self::ByLoginName, |millis| Self::MissingSince(Timestamp(millis)))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn address(text: &str) -> Address {
        Address::parse(text).unwrap()
    }

    fn linked() -> SourceLink {
        SourceLink::default()
            .with_names(address("anna@example.org"), vec![address("web12p1"), address("web13p1")])
    }

    #[test]
    fn each_method_has_its_stored_bytes() {
        let key = || SourceKey::parse("uuid:01");
        let missing = OwnerLookup::MissingSince(Timestamp(7));
        let cases: [(&[u8], _); _] = [
            (b"", LoginMethod::Unset),
            (b"\xe5", LoginMethod::MembersOnly),
            (b"\x01\0\0\0", LoginMethod::Password(Bytes::from_static(b"\x01\0\0\0"))),
            (b"\xe5\0", LoginMethod::Password(Bytes::from_static(b"\xe5\0"))),
            (b"\xe6", LoginMethod::AtSource(SourceLink::default())),
            (b"\xe6uuid:01", LoginMethod::AtSource(SourceLink::default().with_key(key()))),
            (b"\xe6\nanna@example.org\n\nweb12p1\nweb13p1", LoginMethod::AtSource(linked())),
            (
                b"\xe6\nanna@example.org\nname\nweb12p1\nweb13p1",
                LoginMethod::AtSource(linked().with_owner_lookup(OwnerLookup::ByLoginName)),
            ),
            (
                b"\xe6uuid:01\nanna@example.org\n7\nweb12p1\nweb13p1",
                LoginMethod::AtSource(linked().with_owner_lookup(missing).with_key(key())),
            ),
        ];
        for (bytes, method) in cases {
            assert_eq!(Credentials(Bytes::copy_from_slice(bytes)).login_method(), method);
            assert_eq!(Credentials::from(method).0, bytes);
        }
    }

    proptest! {
        #[test]
        fn any_bytes_round_trip(
            first in prop::option::of(prop_oneof![Just(MEMBERS_ONLY), Just(AT_SOURCE), any::<u8>()]),
            rest in prop_oneof![
                prop::collection::vec(any::<u8>(), 0..8),
                "[aB7:@ \n]{0,40}".prop_map(String::into_bytes),
            ],
        ) {
            let stored: Bytes = first.into_iter().chain(rest).collect();
            prop_assert_eq!(Credentials::from(Credentials(stored.clone()).login_method()).0, stored);
        }
    }

    #[test]
    fn findings_follow_the_other_fields() {
        let findings = SourceFindings {
            id: Some(SourceId { kind: "objectGUID".to_owned(), value: vec![0, 0xff] }),
            listed: [address("sales@example.org")].into(),
            missing_since: Some(Timestamp(7)),
            has_staff_forward: true,
            lost_address: Some(address("anna@example.org")),
        };
        let link = linked().with_findings(|stored| *stored = findings.clone());
        let stored = b"\xe6\nanna@example.org\n\nweb12p1\nweb13p1\x1elisted sales@example.org\x1eid 00ff objectGUID\x1emissing 7\x1eforward\x1elost anna@example.org";
        assert_eq!(Credentials::from(link.clone()).0, &stored[..]);
        assert_eq!((link.findings(), link.names()), (&findings, linked().names()));
        assert_eq!(link.with_key(SourceKey::new("uuid", b"ben")).findings().id, None);
    }

    #[test]
    fn unreadable_link_still_belongs_to_the_source() {
        let link = Credentials(Bytes::from_static(b"\xe6uuid:01\n\xff")).source_link().unwrap();
        assert_eq!((link.key(), link.address(), link.names()), (None, None, &[][..]));
    }

    #[test]
    fn key_names_and_lookup_are_independent() {
        let key = SourceKey::new("uuid", b"anna");
        for lookup in
            [OwnerLookup::ByAddress, OwnerLookup::ByLoginName, OwnerLookup::MissingSince(Timestamp(7))]
        {
            assert_eq!(SourceLink::default().with_owner_lookup(lookup), SourceLink::default());
            let link = linked()
                .with_key(SourceKey::new("uuid", b"ben"))
                .with_owner_lookup(lookup)
                .with_key(key.clone());
            assert_eq!((link.key(), link.owner_lookup()), (key.as_ref(), lookup));
            assert_eq!(link.address(), Some(&address("anna@example.org")));
            assert_eq!(link.names(), [address("web12p1"), address("web13p1")]);

            let renamed = link.with_names(address("anne@example.org"), vec![address("web14p1")]);
            assert_eq!((renamed.key(), renamed.owner_lookup()), (key.as_ref(), OwnerLookup::ByAddress));
        }
    }

    #[test]
    fn surplus_login_name_displaces_no_other() {
        let names: Vec<_> = (0..=LOGIN_NAMES_MAX).map(|number| address(&format!("web{number}"))).collect();
        let link = SourceLink::default().with_names(address("anna@example.org"), names.clone());
        assert_eq!(link.names(), &names[..LOGIN_NAMES_MAX]);
    }

    #[test]
    fn verifiers_are_not_printed() {
        assert_eq!(format!("{:?}", LoginMethod::Password(Bytes::from_static(b"hash"))), "Password(redacted)");
    }
}
