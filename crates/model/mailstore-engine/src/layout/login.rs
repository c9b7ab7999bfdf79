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
        write(&proto::AppPasswordsRow {
            last: self.last,
            passwords: all(&self.passwords),
        })
    }

    pub(crate) fn decode(bytes: &Bytes) -> Result<Self, DecodeError> {
        let row: proto::AppPasswordsRow = read(bytes)?;
        Ok(Self {
            last: row.last,
            passwords: each(row.passwords)?,
        })
    }
}

pub(crate) fn encode_last_login(time: Timestamp) -> Bytes {
    write(&proto::LastLoginRow { time: time.0 })
}

pub(crate) fn decode_last_login(bytes: &Bytes) -> Result<Timestamp, DecodeError> {
    read::<proto::LastLoginRow>(bytes).map(|row| Timestamp(row.time))
}
