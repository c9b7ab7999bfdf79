//! Converts the messages that only copy fields, from one list for both directions.
//!
//! The notation is that of `rpc`'s `messages!`. These conversions borrow their value, and accept only the canonical form of a name,
//! because replicas must agree on the bytes of an entry.

use bytes::Bytes;

use super::field::{self, bytes_of, fixed};
use crate::account::Credentials;
use crate::address::Address;
use crate::error::DecodeError;
use crate::ids::{AccountId, BlobId, GroupId, MailboxId, ModSeq, SessionId, Uid, UidValidity};
use crate::mailbox::SpecialUse;
use crate::message::{EmailId, ThreadId};
use crate::name::MailboxName;
use crate::outgoing::OutgoingNumber;
use crate::script::ScriptName;
use crate::slots::MoveId;
use crate::time::Timestamp;
use crate::transfer::TransferNumber;

/// Implements both conversions for each `Type => Message { fields };`.
///
/// A field is `name`, or `name => field` if the message calls it differently. It is a [`Scalar`], unless `as Required`, `as Optional`
/// or `as Repeated` makes it a nested message. A field that is missing from the list breaks the build.
macro_rules! messages {
    (@encode $value:expr) => { $crate::codec::table::Scalar::encode($value) };
    (@encode $value:expr, Required) => { Some($value.into()) };
    (@encode $value:expr, Optional) => { $value.as_ref().map(Into::into) };
    (@encode $value:expr, Repeated) => { $crate::codec::field::all($value) };
    (@decode $name:ident) => { $crate::codec::table::Scalar::decode($name) };
    (@decode $name:ident, Required) => { $crate::codec::field::required($name, stringify!($name)) };
    (@decode $name:ident, Optional) => { $crate::codec::field::optional($name) };
    (@decode $name:ident, Repeated) => { $crate::codec::field::each($name) };
    ($($type:ty => $message:ident { $($name:ident $(=> $field:ident)? $(as $format:ident)?),* $(,)? };)+) => {$(
        impl From<&$type> for proto::$message {
            fn from(value: &$type) -> Self {
                $(let $name = messages!(@encode &value.$name $(, $format)?);)*
                Self { $($($field:)? $name),* }
            }
        }

        impl TryFrom<proto::$message> for $type {
            type Error = $crate::error::DecodeError;

            fn try_from(wire: proto::$message) -> Result<Self, Self::Error> {
                let proto::$message { $($($field:)? $name),* } = wire;
                Ok(Self { $($name: messages!(@decode $name $(, $format)?)?),* })
            }
        }
    )+};
}

pub(super) use messages;

/// A type that is stored as a protobuf scalar.
pub(super) trait Scalar: Sized {
    type Wire;

    fn encode(&self) -> Self::Wire;

    fn decode(wire: Self::Wire) -> Result<Self, DecodeError>;
}

impl<T: Scalar> Scalar for Option<T> {
    type Wire = Option<T::Wire>;

    fn encode(&self) -> Self::Wire {
        self.as_ref().map(T::encode)
    }

    fn decode(wire: Self::Wire) -> Result<Self, DecodeError> {
        wire.map(T::decode).transpose()
    }
}

macro_rules! scalars {
    ($($($type:ty),+ => $wire:ty, |$value:ident| $encode:expr, |$field:ident| $decode:expr;)+) => {$($(
        impl Scalar for $type {
            type Wire = $wire;

            fn encode(&self) -> $wire {
                let $value = self;
                $encode
            }

            fn decode($field: $wire) -> Result<Self, DecodeError> {
                $decode
            }
        }
    )+)+};
}

scalars! {
    bool, u32, u64, i64 => Self, |value| *value, |wire| Ok(wire);
    String, Bytes, Vec<String> => Self, |value| value.clone(), |wire| Ok(wire);
    GroupId, MailboxId => u32, |id| id.0, |wire| Ok(Self(wire));
    ModSeq, MoveId, OutgoingNumber, Timestamp, TransferNumber => u64, |number| number.0, |wire| Ok(Self(wire));
    Credentials => Bytes, |credentials| credentials.0.clone(), |wire| Ok(Self(wire));
    AccountId => Bytes, |id| bytes_of(&id.0), |wire| field::account_id(&wire);
    Vec<AccountId> => Vec<Bytes>, |ids| ids.iter().map(Scalar::encode).collect(), |wire| wire.into_iter().map(Scalar::decode).collect();
    BlobId => Bytes, |id| bytes_of(&id.0), |wire| fixed(&wire, "blob").map(Self);
    EmailId => Bytes, |id| bytes_of(&id.0), |wire| field::email_id(&wire);
    SessionId => Bytes, |id| bytes_of(&id.0), |wire| fixed(&wire, "session").map(Self);
    ThreadId => Bytes, |id| bytes_of(&id.0), |wire| field::thread_id(&wire);
    Address => String, |address| address.as_str().to_owned(), |wire| field::address(&wire);
    MailboxName => String, |name| name.as_str().to_owned(), |wire| field::name(&wire);
    ScriptName => String, |name| name.as_str().to_owned(), |wire| super::script::script_name(&wire);
    SpecialUse => u32, |uses| uses.0.into(), |wire| field::special_use(wire);
    Uid => u32, |uid| uid.get(), |wire| field::uid(wire);
    UidValidity => u32, |validity| validity.get(), |wire| field::uid_validity(wire);
}
