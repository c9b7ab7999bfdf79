//! Rows of login rules and app passwords.

use bytes::Bytes;
use proto_convert::messages;

use super::row::{self, read, write};
use mailstore::codec::{Wire, proto};
use mailstore::error::DecodeError;
use mailstore::login::{AppPassword, LoginRules};
use mailstore::time::Timestamp;

messages! {
    AppPasswords => AppPasswordsRow { last, passwords };
}

pub(crate) fn encode_rules(rules: &LoginRules) -> Bytes {
    row::encode::<proto::LoginRules>(rules)
}

pub(crate) fn decode_rules(bytes: &Bytes) -> Result<LoginRules, DecodeError> {
    row::decode::<proto::LoginRules, _>(bytes)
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
        row::encode(self)
    }

    pub(crate) fn decode(bytes: &Bytes) -> Result<Self, DecodeError> {
        row::decode(bytes)
    }
}

/// When an account was last used.
#[derive(Default)]
pub(crate) struct LastUse {
    /// The last login of the account's owner.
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
