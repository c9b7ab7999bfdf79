//! Rows of a domain.

use bytes::Bytes;
use proto_convert::messages;

use super::row;
use mailstore::account_lists::Survey;
use mailstore::codec::{Required, Wire, proto};
use mailstore::domain::Domain;
use mailstore::error::DecodeError;
use mailstore::links::Link;
use mailstore::time::Timestamp;

messages! {
    DomainRow => DomainRow { domain as Required, index, creation };
    DomainIndexRow => MemberRow { storage_bytes, is_team => team, name, changed };
    LinkRow => LinkRow { link as Required, changed };
}

/// A domain, and the entry that last changed it.
pub(crate) struct DomainRow {
    pub(crate) domain: Domain,
    pub(crate) index: u64,
    /// The attempt that created the domain, if a command did.
    pub(crate) creation: Option<u64>,
}

impl DomainRow {
    pub(crate) fn encode(&self) -> Bytes {
        row::encode(self)
    }

    pub(crate) fn decode(bytes: &Bytes) -> Result<Self, DecodeError> {
        row::decode(bytes)
    }
}

/// An account in the index of its domain.
#[derive(Clone)]
pub(crate) struct DomainIndexRow {
    pub(crate) storage_bytes: Option<u64>,
    pub(crate) is_team: bool,
    /// The account's name in the index of addresses, if it is there.
    pub(crate) name: Option<String>,
    pub(crate) changed: Timestamp,
}

impl DomainIndexRow {
    pub(crate) fn encode(&self) -> Bytes {
        row::encode(self)
    }

    pub(crate) fn decode(bytes: &Bytes) -> Result<Self, DecodeError> {
        row::decode(bytes)
    }
}

/// An alias or a removed account in the index of its domain.
pub(crate) struct LinkRow {
    pub(crate) link: Link,
    pub(crate) changed: Timestamp,
}

impl LinkRow {
    pub(crate) fn encode(&self) -> Bytes {
        row::encode(self)
    }

    pub(crate) fn decode(bytes: &Bytes) -> Result<Self, DecodeError> {
        row::decode(bytes)
    }
}

pub(crate) fn encode_survey(survey: &Survey) -> Bytes {
    row::encode::<proto::Survey>(survey)
}

pub(crate) fn decode_survey(bytes: &Bytes) -> Result<Survey, DecodeError> {
    row::decode::<proto::Survey, _>(bytes)
}
