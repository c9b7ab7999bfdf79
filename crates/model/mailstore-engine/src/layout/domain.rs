//! Rows of a domain.

use bytes::Bytes;

use super::row::{read, write};
use mailstore::account_lists::Survey;
use mailstore::codec::{proto, required};
use mailstore::domain::Domain;
use mailstore::error::DecodeError;
use mailstore::links::Link;
use mailstore::time::Timestamp;

/// A domain, and the entry that last changed it.
pub(crate) struct DomainRow {
    pub(crate) domain: Domain,
    pub(crate) index: u64,
    /// The attempt that created it, if a command did.
    pub(crate) creation: Option<u64>,
}

impl DomainRow {
    pub(crate) fn encode(&self) -> Bytes {
        write(&proto::DomainRow {
            domain: Some((&self.domain).into()),
            index: self.index,
            creation: self.creation,
        })
    }

    pub(crate) fn decode(bytes: &Bytes) -> Result<Self, DecodeError> {
        let row: proto::DomainRow = read(bytes)?;
        Ok(Self { domain: required(row.domain, "domain")?, index: row.index, creation: row.creation })
    }
}

/// An account in the index of its domain.
#[derive(Clone)]
pub(crate) struct MemberRow {
    pub(crate) storage_bytes: Option<u64>,
    pub(crate) is_team: bool,
    /// Its name in the index of addresses, if it is there.
    pub(crate) name: Option<String>,
    pub(crate) changed: Timestamp,
}

impl MemberRow {
    pub(crate) fn encode(&self) -> Bytes {
        write(&proto::MemberRow {
            storage_bytes: self.storage_bytes,
            team: self.is_team,
            name: self.name.clone(),
            changed: self.changed.0,
        })
    }

    pub(crate) fn decode(bytes: &Bytes) -> Result<Self, DecodeError> {
        let row: proto::MemberRow = read(bytes)?;
        Ok(Self {
            storage_bytes: row.storage_bytes,
            is_team: row.team,
            name: row.name,
            changed: Timestamp(row.changed),
        })
    }
}

/// An alias or a removed account in the index of its domain.
pub(crate) struct LinkRow {
    pub(crate) link: Link,
    pub(crate) changed: Timestamp,
}

impl LinkRow {
    pub(crate) fn encode(&self) -> Bytes {
        write(&proto::LinkRow { link: Some((&self.link).into()), changed: self.changed.0 })
    }

    pub(crate) fn decode(bytes: &Bytes) -> Result<Self, DecodeError> {
        let row: proto::LinkRow = read(bytes)?;
        Ok(Self { link: required(row.link, "link")?, changed: Timestamp(row.changed) })
    }
}

pub(crate) fn encode_survey(survey: &Survey) -> Bytes {
    write(&proto::Survey::from(survey))
}

pub(crate) fn decode_survey(bytes: &Bytes) -> Result<Survey, DecodeError> {
    read::<proto::Survey>(bytes)?.try_into()
}
