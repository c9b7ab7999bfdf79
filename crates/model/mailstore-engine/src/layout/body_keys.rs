//! The row of body encryption keys, oldest first. A key's position is its number.

use bytes::Bytes;

use super::packing::{Reader, Writer};
use mailstore::body_key::{BodyKey, BodyKeyNumber};
use mailstore::error::DecodeError;
use mailstore::time::Timestamp;

const VERSION: u8 = 1;

pub(crate) fn encode(keys: &[BodyKey]) -> Bytes {
    let mut writer = Writer::new(VERSION, size_of_val(keys));
    for key in keys {
        writer.bytes(&key.secret);
        writer.number(key.created.0);
    }
    writer.finish()
}

pub(crate) fn decode(bytes: &[u8]) -> Result<Vec<BodyKey>, DecodeError> {
    let mut reader = Reader::new(VERSION, bytes)?;
    let mut keys = Vec::new();
    while !reader.is_empty() {
        keys.push(BodyKey {
            number: BodyKeyNumber::after(keys.last()),
            secret: reader.array()?,
            created: Timestamp(reader.number()?),
        });
    }
    Ok(keys)
}
