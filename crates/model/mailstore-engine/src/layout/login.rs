//! Rows of login rules and app passwords.

use bytes::Bytes;

use super::row::{read, write};
use mailstore::codec::field::{all, each};
use mailstore::codec::proto;
use mailstore::error::DecodeError;
use mailstore::login::{AppPassword, LoginRules};
use mailstore::time::Timestamp;

pub(crate) fn encode_rules(rules: &LoginRules) -> Bytes {
    write(&proto::LoginRules::from(rules))
}

pub(crate) fn decode_rules(bytes: &Bytes) -> Result<LoginRules, DecodeError> {
    read::<proto::LoginRules>(bytes)?.try_into()
}

/// The app passwords of an account.
#[derive(Default)]
pub(crate) struct AppPasswords {
    /// The last number assigned.
    pub(crate) last: u32,
    pub(crate) passwords: Vec<AppPassword>,
}

impl AppPasswords {
    pub(crate) fn encode(&self) -> Bytes {
        write(&proto::AppPasswordsRow { last: self.last, passwords: all(&self.passwords) })
    }

    pub(crate) fn decode(bytes: &Bytes) -> Result<Self, DecodeError> {
        let row: proto::AppPasswordsRow = read(bytes)?;
        Ok(Self { last: row.last, passwords: each(row.passwords)? })
    }
}

/// When an account was last used.
#[derive(Default)]
pub(crate) struct LastUse {
    /// The last login of its owner.
    pub(crate) login: Option<Timestamp>,
    /// The last other use.
    pub(crate) other: Option<Timestamp>,
}

impl LastUse {
    pub(crate) fn encode(&self) -> Bytes {
        write(&proto::LastLoginRow {
            time: self.login.map_or(0, |time| time.0),
            used: self.other.map(|time| time.0),
        })
    }

    pub(crate) fn decode(bytes: &Bytes) -> Result<Self, DecodeError> {
        let row: proto::LastLoginRow = read(bytes)?;
        Ok(Self {
            login: (row.time != 0 || row.used.is_none()).then_some(Timestamp(row.time)),
            other: row.used.map(Timestamp),
        })
    }

    pub(crate) fn latest(&self) -> Option<Timestamp> {
        self.login.max(self.other)
    }
}
