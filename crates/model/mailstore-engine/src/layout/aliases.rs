//! The row of an account's aliases.

use std::collections::BTreeSet;

use bytes::Bytes;

use super::row::{read, write};
use mailstore::address::Address;
use mailstore::codec::field::{addresses, texts};
use mailstore::codec::proto;
use mailstore::error::DecodeError;

pub(crate) fn encode(aliases: &BTreeSet<Address>) -> Bytes {
    write(&proto::AliasesRow { addresses: texts(aliases) })
}

pub(crate) fn decode(bytes: &Bytes) -> Result<BTreeSet<Address>, DecodeError> {
    addresses(&read::<proto::AliasesRow>(bytes)?.addresses)
}
