//! Conversion between domain types and protobuf, in the notation of [`proto_convert`], and this crate's additions to it.
//!
//! A type's [`Wire`] implementation converts and validates it wherever it occurs. The macros look up messages in the module
//! that is imported as `proto`.

mod scalars;

use std::time::Duration;

use mailstore::DecodeError;
use proto_convert::{declare_wire, formats};

declare_wire!(pub(crate));

/// The given format, or [`Plain`] if a macro has none to fill in.
pub(crate) type OrPlain<F = Plain> = F;

formats! {
    /// A duration in whole seconds.
    pub(crate) Seconds: Duration => u64, |duration| duration.as_secs(), |wire| Ok(Duration::from_secs(wire));
    /// A duration in whole milliseconds, capped at 64 bits.
    pub(crate) Millis: Duration => u64, |duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX),
        |wire| Ok(Duration::from_millis(wire));
}

/// Decodes a field that must be present.
pub(crate) fn required<T: Wire<P>, P>(wire: Option<P>, field: &'static str) -> Result<T, DecodeError> {
    T::from_wire(wire.ok_or(DecodeError::Missing(field))?)
}

/// Declares messages with a single field: whatever travels as that field also travels as the message.
macro_rules! wrappers {
    ($($message:ident { $field:ident: $wire:ty };)+) => {$(
        impl<T: Wire<$wire>> Wire<proto::$message> for T {
            fn to_wire(&self) -> proto::$message {
                proto::$message { $field: <T as Wire<$wire>>::to_wire(self) }
            }

            fn from_wire(wire: proto::$message) -> Result<Self, mailstore::DecodeError> {
                <T as Wire<$wire>>::from_wire(wire.$field)
            }
        }
    )+};
}

/// Declares nested messages that are always [`Required`], so that their many fields need not say so.
macro_rules! required_fields {
    ($($type:ty => $message:ident: $field:literal;)+) => {
        proto_convert::scalars! {
            $($type => Option<proto::$message>, |value| Some(value.to_wire()), |wire| $crate::wire::required(wire, $field);)+
        }
    };
}

/// Declares values that travel in a `bytes` field, as the encoding of a message.
macro_rules! embedded {
    ($($type:ty => $message:ty;)+) => {
        proto_convert::scalars! {$(
            $type => bytes::Bytes,
            |value| prost::Message::encode_to_vec(&Wire::<$message>::to_wire(value)).into(),
            |wire| match <$message as prost::Message>::decode(wire) {
                Ok(message) => Self::from_wire(message),
                Err(error) => Err(mailstore::DecodeError::Malformed(error.to_string())),
            };
        )+}
    };
}

pub(crate) use {embedded, required_fields, wrappers};
