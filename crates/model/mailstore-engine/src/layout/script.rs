//! The row that lists scripts.

use bytes::Bytes;

use super::row;
use mailstore::codec::proto;
use mailstore::error::DecodeError;
use mailstore::script::ScriptList;

pub(crate) fn encode(list: &ScriptList) -> Bytes {
    row::encode::<proto::ScriptList>(list)
}

pub(crate) fn decode(bytes: &Bytes) -> Result<ScriptList, DecodeError> {
    row::decode::<proto::ScriptList, _>(bytes)
}
