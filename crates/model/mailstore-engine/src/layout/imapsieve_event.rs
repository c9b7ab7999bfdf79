//! Rows of pending IMAPSIEVE events.

use bytes::Bytes;

use super::row;
use mailstore::codec::proto;
use mailstore::error::DecodeError;
use mailstore::imapsieve_event::ImapSieveEvent;

pub(crate) fn encode(imapsieve_event: &ImapSieveEvent) -> Bytes {
    row::encode::<proto::OccasionRow>(imapsieve_event)
}

pub(crate) fn decode(bytes: &Bytes) -> Result<ImapSieveEvent, DecodeError> {
    row::decode::<proto::OccasionRow, _>(bytes)
}
