//! Ties an account to a user of an identity source, whatever their address.

use bytes::Bytes;

use crate::account::Credentials;
use crate::address::Address;
use crate::time::Timestamp;

/// Maximum number of login names that an account stores.
const LOGIN_NAMES_MAX: usize = 8;
/// Separates the key, the linked address, the [`OwnerLookup`] and the login names in an account's credentials. No address has a
/// control character.
const FIELD_SEPARATOR: char = '\n';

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
        let millis = field.parse::<u64>();
        millis.map_or(Self::ByLoginName, |millis| Self::MissingSince(Timestamp(millis)))
    }
}

/// A user's stable ID in an identity source. The account's credentials hold it, and a reserved address record leads from it to
/// the account. It contains a colon, which no new account or alias can have.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SourceKey(Address);

impl SourceKey {
    /// Returns the key of an ID. `kind` names the attribute or the source that it comes from.
    #[must_use]
    pub fn new(kind: &str, id: &[u8]) -> Option<Self> {
        Self::parse(&format!("{kind}:{}", blake3::hash(id).to_hex().get(..32)?))
    }

    pub(crate) fn parse(text: &str) -> Option<Self> {
        Address::parse(text).map(Self)
    }

    /// Returns the address of its record.
    #[must_use]
    pub fn as_address(&self) -> &Address {
        &self.0
    }

    /// Returns whether two keys are known to belong to different users. IDs of different kinds cannot be compared.
    #[must_use]
    pub fn conflict(one: Option<&Self>, other: Option<&Self>) -> bool {
        one.zip(other).is_some_and(|(one, other)| one != other && one.kind() == other.kind())
    }

    fn kind(&self) -> Option<&str> {
        self.0.as_str().split(':').next()
    }
}

impl Credentials {
    /// The first byte of the credentials of an account whose password an identity source checks.
    pub const AT_SOURCE: u8 = 230;

    /// The credentials of an account that exists for its members. Unlike the empty ones, they let no identity source claim it. From
    /// feature level 16 on.
    pub const NO_LOGIN: Self = Self(Bytes::from_static(&[229]));

    /// Returns the credentials that begin with [`AT_SOURCE`](Self::AT_SOURCE). Versions below feature level 8 ignore the key.
    #[must_use]
    pub fn at_source(key: Option<&SourceKey>) -> Self {
        let key = key.map_or("", |key| key.0.as_str());
        Self(Bytes::from([&[Self::AT_SOURCE], key.as_bytes()].concat()))
    }

    /// Returns the user to whom the account is tied, if any.
    #[must_use]
    pub fn source_key(&self) -> Option<SourceKey> {
        SourceKey::parse(self.source_fields().next()?)
    }

    /// Returns credentials [at the source](Self::at_source) with the same login names and [`OwnerLookup`], and this key.
    #[must_use]
    pub fn with_source_key(&self, key: Option<&SourceKey>) -> Self {
        let credentials = Self::at_source(key);
        match self.linked_address() {
            Some(address) => credentials.linked(&address, self.owner_lookup(), &self.login_names()),
            None => credentials,
        }
    }

    /// Returns the names under which the source knows the account's owner, if it does not find them by the account's address.
    #[must_use]
    pub fn login_names(&self) -> Vec<Address> {
        self.source_fields().skip(3).filter_map(Address::parse).collect()
    }

    /// Returns the address that the source had for those names when they were stored. A rename of the account does not change it.
    #[must_use]
    pub fn linked_address(&self) -> Option<Address> {
        Address::parse(self.source_fields().nth(1)?)
    }

    /// Returns how the source finds the account's owner for mail.
    #[must_use]
    pub fn owner_lookup(&self) -> OwnerLookup {
        OwnerLookup::decode(self.source_fields().nth(2).unwrap_or_default())
    }

    /// Returns the same credentials with another [`OwnerLookup`]. Only those with login names store one.
    #[must_use]
    pub fn with_owner_lookup(&self, lookup: OwnerLookup) -> Self {
        match self.linked_address() {
            Some(address) => self.linked(&address, lookup, &self.login_names()),
            None => self.clone(),
        }
    }

    /// Returns credentials [at the source](Self::at_source) with the same key, and the first eight of the login names that the source
    /// has for this address. Their lookup is [`OwnerLookup::ByAddress`]. They need feature level 16.
    #[must_use]
    pub fn with_login_names(&self, address: &Address, names: &[Address]) -> Self {
        self.linked(address, OwnerLookup::ByAddress, names)
    }

    fn linked(&self, address: &Address, lookup: OwnerLookup, names: &[Address]) -> Self {
        debug_assert!(!names.is_empty(), "an address is linked by a login name");
        let mut bytes = Self::at_source(self.source_key().as_ref()).0.to_vec();
        let lookup = lookup.encode();
        let names = names.iter().take(LOGIN_NAMES_MAX).map(Address::as_str);
        for field in [address.as_str(), lookup.as_str()].into_iter().chain(names) {
            bytes.extend(format!("{FIELD_SEPARATOR}{field}").bytes());
        }
        Self(bytes.into())
    }

    fn source_fields(&self) -> impl Iterator<Item = &str> {
        let fields = self.0.strip_prefix(&[Self::AT_SOURCE]);
        let text = fields.and_then(|fields| std::str::from_utf8(fields).ok());
        text.into_iter().flat_map(|text| text.split(FIELD_SEPARATOR))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(text: &str) -> Address {
        Address::parse(text).unwrap()
    }

    #[test]
    fn key_and_login_names_are_independent() {
        let anna = address("anna@example.org");
        let names = [address("web12p1"), address("web13p1")];
        for key in [None, SourceKey::new("uuid", b"anna")] {
            let unlinked = Credentials::at_source(key.as_ref());
            assert_eq!(Credentials::NO_LOGIN.with_source_key(key.as_ref()), unlinked);
            assert_eq!((unlinked.linked_address(), unlinked.login_names()), (None, vec![]));

            let linked = unlinked.with_login_names(&anna, &names);
            assert_eq!(linked.source_key(), key);
            assert_eq!(linked.linked_address().as_ref(), Some(&anna));
            assert_eq!(linked.login_names(), names);
            let earlier = Credentials::at_source(SourceKey::new("uuid", b"ben").as_ref());
            assert_eq!(earlier.with_login_names(&anna, &names).with_source_key(key.as_ref()), linked);
        }
    }

    #[test]
    fn owner_lookup_is_independent_of_the_key_and_the_login_names() {
        let key = SourceKey::new("uuid", b"anna");
        let names = [address("web12p1")];
        let unlinked = Credentials::at_source(None);
        assert_eq!(unlinked.owner_lookup(), OwnerLookup::ByAddress);
        let linked = unlinked.with_login_names(&address("anna@example.org"), &names);
        for lookup in
            [OwnerLookup::ByAddress, OwnerLookup::ByLoginName, OwnerLookup::MissingSince(Timestamp(7))]
        {
            assert_eq!(unlinked.with_owner_lookup(lookup), unlinked);
            let changed = linked.with_owner_lookup(lookup).with_source_key(key.as_ref());
            assert_eq!(changed.owner_lookup(), lookup);
            assert_eq!(changed.source_key(), key);
            assert_eq!(changed.login_names(), names);
        }
    }

    #[test]
    fn surplus_login_name_displaces_no_other() {
        let names: Vec<_> = (0..=LOGIN_NAMES_MAX).map(|number| address(&format!("web{number}"))).collect();
        let linked = Credentials::default().with_login_names(&address("anna@example.org"), &names);
        assert_eq!(linked.login_names(), names[..LOGIN_NAMES_MAX]);
    }
}
