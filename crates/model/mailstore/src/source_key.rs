//! Ties an account to a user of an identity source, whatever their address.

use bytes::Bytes;

use crate::account::Credentials;
use crate::address::Address;

/// Maximum number of login names that an account stores.
const LOGIN_NAMES_MAX: usize = 8;
/// Separates the key, the linked address and the login names in an account's credentials. No address has a control character.
const FIELD_SEPARATOR: char = '\n';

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
        one.zip(other)
            .is_some_and(|(one, other)| one != other && one.kind() == other.kind())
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

    /// Returns credentials [at the source](Self::at_source) with the same login names, and this key.
    #[must_use]
    pub fn with_source_key(&self, key: Option<&SourceKey>) -> Self {
        let credentials = Self::at_source(key);
        match self.linked_address() {
            Some(address) => credentials.with_login_names(&address, &self.login_names()),
            None => credentials,
        }
    }

    /// Returns the names under which the source knows the account's owner, if it does not find them by the account's address.
    #[must_use]
    pub fn login_names(&self) -> Vec<Address> {
        self.source_fields().skip(2).filter_map(Address::parse).collect()
    }

    /// Returns the address that the source had for those names when they were stored. A rename of the account does not change it.
    #[must_use]
    pub fn linked_address(&self) -> Option<Address> {
        Address::parse(self.source_fields().nth(1)?)
    }

    /// Returns credentials [at the source](Self::at_source) with the same key, and the first eight of the login names that the source
    /// has for this address. They need feature level 16.
    #[must_use]
    pub fn with_login_names(&self, address: &Address, names: &[Address]) -> Self {
        debug_assert!(!names.is_empty(), "an address is linked by a login name");
        let mut bytes = Self::at_source(self.source_key().as_ref()).0.to_vec();
        for field in std::iter::once(address).chain(names.iter().take(LOGIN_NAMES_MAX)) {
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
            assert_eq!(
                (unlinked.linked_address(), unlinked.login_names()),
                (None, vec![])
            );

            let linked = unlinked.with_login_names(&anna, &names);
            assert_eq!(linked.source_key(), key);
            assert_eq!(linked.linked_address().as_ref(), Some(&anna));
            assert_eq!(linked.login_names(), names);
            let earlier = Credentials::at_source(SourceKey::new("uuid", b"ben").as_ref());
            assert_eq!(
                earlier
                    .with_login_names(&anna, &names)
                    .with_source_key(key.as_ref()),
                linked
            );
        }
    }

    #[test]
    fn surplus_login_name_displaces_no_other() {
        let names: Vec<_> = (0..=LOGIN_NAMES_MAX)
            .map(|number| address(&format!("web{number}")))
            .collect();
        let linked = Credentials::default().with_login_names(&address("anna@example.org"), &names);
        assert_eq!(linked.login_names(), names[..LOGIN_NAMES_MAX]);
    }
}
