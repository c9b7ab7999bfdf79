//! Access key rows: a format version byte followed by the key.

use bytes::{BufMut, Bytes, BytesMut};

use mailstore::error::DecodeError;
use mailstore::urlauth::{ACCESS_KEY_BYTES, AccessKey};

const VERSION: u8 = 1;

pub(crate) fn encode(key: AccessKey) -> Bytes {
    let mut row = BytesMut::with_capacity(1 + ACCESS_KEY_BYTES);
    row.put_u8(VERSION);
    row.put_slice(&key.0);
    row.freeze()
}

pub(crate) fn decode(row: &[u8]) -> Result<AccessKey, DecodeError> {
    match row.split_first() {
        Some((&VERSION, key)) => {
            key.try_into().map(AccessKey).map_err(|_| DecodeError::Invalid("access key"))
        }
        Some((other, _)) => Err(DecodeError::Format(u32::from(*other))),
        None => Err(DecodeError::Missing("row")),
    }
}
