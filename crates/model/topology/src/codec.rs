//! Storage and wire encoding of the topology, its commands and their replies.
//!
//! The encoding is protobuf, so that older and newer versions interoperate. An unknown variant or a missing field is an
//! error, never a default. [`proto_convert`] describes the notation of the tables.

mod backup_state;
mod commands;
mod enrolment;
mod sites;
mod state;

use bytes::Bytes;
use mailstore::domain::DomainName;
use mailstore::ids::{NodeId, ReplicaId, Takeover};
use mailstore::slots::{MoveId, SlotSet};
use mailstore::time::Timestamp;
use mailstore::{AccountId, GroupId, Slot};
use prost::Message;
pub use proto_convert::DecodeError;
use proto_convert::{Format, declare_wire, scalars};

use crate::api_tokens::ApiTokenHash;
use crate::bucket_claim::ClaimToken;
use crate::command::{Command, CommandApplied, Rejection};
use crate::feature_level::FeatureLevel;
use crate::model::{ClusterId, DiskId, Epoch, Topology};

/// The generated types.
mod proto {
    #![allow(clippy::all, missing_docs, reason = "generated from proto/facteur/directory/v1")]
    include!("../generated/facteur.directory.v1.rs");
}

/// Encodes a topology.
#[must_use]
pub fn encode_topology(topology: &Topology) -> Bytes {
    encode::<proto::Directory>(topology)
}

/// Decodes a topology.
pub fn decode_topology(bytes: Bytes) -> Result<Topology, DecodeError> {
    decode::<proto::Directory, _>(bytes)
}

/// Encodes a command.
#[must_use]
pub fn encode_command(command: &Command) -> Bytes {
    encode::<proto::Command>(command)
}

/// Decodes a command. A command that this version does not know is an error.
pub fn decode_command(bytes: Bytes) -> Result<Command, DecodeError> {
    decode::<proto::Command, _>(bytes)
}

/// Encodes the reply to a command.
#[must_use]
pub fn encode_reply(reply: &Result<CommandApplied, Rejection>) -> Bytes {
    encode::<proto::Reply>(reply)
}

/// Decodes the reply to a command. A reply that this version does not know is an error.
pub fn decode_reply(bytes: Bytes) -> Result<Result<CommandApplied, Rejection>, DecodeError> {
    decode::<proto::Reply, _>(bytes)
}

fn encode<M: Message>(value: &impl Wire<M>) -> Bytes {
    value.to_wire().encode_to_vec().into()
}

fn decode<M: Message + Default, T: Wire<M>>(bytes: Bytes) -> Result<T, DecodeError> {
    T::from_wire(M::decode(bytes).map_err(|error| DecodeError::Malformed(error.to_string()))?)
}

declare_wire!(pub(crate));

scalars! {
    bool, u32, u64 => Self, |value| *value, |wire| Ok(wire);
    String => Self, |text| text.clone(), |wire| Ok(wire);
    FeatureLevel, GroupId => u32, |number| number.0, |wire| Ok(Self(wire));
    Epoch, MoveId, NodeId, ReplicaId, Takeover, Timestamp => u64, |number| number.0, |wire| Ok(Self(wire));
    AccountId => Bytes, |id| Bytes::copy_from_slice(&id.0), |wire| fixed(&wire, "account").map(Self);
    ApiTokenHash => Bytes, |hash| Bytes::copy_from_slice(&hash.0), |wire| fixed(&wire, "token hash").map(Self);
    ClaimToken => Bytes, |token| Bytes::copy_from_slice(&token.0), |wire| fixed(&wire, "bucket claim").map(Self);
    ClusterId => Bytes, |id| Bytes::copy_from_slice(&id.0), |wire| fixed(&wire, "cluster").map(Self);
    DiskId => Bytes, |id| Bytes::copy_from_slice(&id.0), |wire| fixed(&wire, "disk").map(Self);
    DomainName => String, |name| name.as_str().to_owned(), |wire| Self::parse(&wire).ok_or(DecodeError::Invalid("domain"));
    Slot => u32, |slot| slot.0.into(), |wire| wire.try_into().map(Self).map_err(|_| DecodeError::Invalid("slot"));
    SlotSet => Vec<u32>, |slots| slots.iter().map(|slot| slot.to_wire()).collect(), |wire| distinct_slots(&wire);
}

fn fixed<const N: usize>(bytes: &[u8], what: &'static str) -> Result<[u8; N], DecodeError> {
    bytes.try_into().map_err(|_| DecodeError::Invalid(what))
}

/// Refuses numbers that are repeated or name no slot.
fn distinct_slots(numbers: &[u32]) -> Result<SlotSet, DecodeError> {
    let slots: SlotSet = numbers.iter().copied().map(Slot::from_wire).collect::<Result<_, _>>()?;
    if slots.len() == numbers.len() { Ok(slots) } else { Err(DecodeError::Invalid("slots")) }
}

/// A message that is left out while the value is its type's default.
struct UnlessDefault;

impl<T: Wire<P> + Default + PartialEq, P> Format<T, Option<P>> for UnlessDefault {
    fn encode(value: &T) -> Option<P> {
        (*value != T::default()).then(|| value.to_wire())
    }

    fn decode(wire: Option<P>, _: &'static str) -> Result<T, DecodeError> {
        wire.map_or_else(|| Ok(T::default()), T::from_wire)
    }
}
