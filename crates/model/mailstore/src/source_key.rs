//! Ties an account to a user of an identity source, whatever their address.

use crate::address::Address;

/// A user's stable ID in an identity source. The account's credentials hold it, and a reserved address record leads from it to
/// the account. It contains a colon, which no new account or alias can have.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SourceKey(Address);

/// A user's stable ID as their source has it. Unlike its [key](SourceKey), it can be searched for.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct SourceId {
    /// The attribute or the source that it comes from.
    pub kind: String,
    /// The value, which may be binary.
    pub value: Vec<u8>,
}

impl SourceKey {
    /// Returns the key of an ID. `kind` names the attribute or the source that it comes from.
    #[must_use]
    pub fn new(kind: &str, id: &[u8]) -> Option<Self> {
        Self::parse(&format!("{kind}:{}", blake3::hash(id).to_hex().get(..32)?))
    }

    pub(crate) fn parse(text: &str) -> Option<Self> {
        Address::parse(text).map(Self)
    }

    /// Returns the address of the key's record.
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
