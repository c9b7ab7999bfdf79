//! The row of an account's aliases.

use std::collections::BTreeSet;

use bytes::Bytes;

use super::row::{read, write};
use mailstore::address::Address;
use mailstore::codec::{Wire, proto};
use mailstore::error::DecodeError;

pub(crate) fn encode(aliases: &BTreeSet<Address>) -> Bytes {
    write(&proto::AliasesRow { addresses: aliases.to_wire() })
}

pub(crate) fn decode(bytes: &Bytes) -> Result<BTreeSet<Address>, DecodeError> {
    Wire::from_wire(read::<proto::AliasesRow>(bytes)?.addresses)
}
