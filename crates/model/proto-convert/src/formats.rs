//! The conversions that a field selects with `as`.

use std::marker::PhantomData;

use crate::DecodeError;

/// A conversion between `T` and the protobuf type `P`, for a field that `T`'s own conversion does not fit.
///
/// Formats nest: `Option<Seconds>`, `Vec<Seconds>`, `Required<Boxed>`.
pub trait Format<T, P> {
    /// Encodes the value.
    fn encode(value: &T) -> P;

    /// Decodes and validates a value. `field` is its name in errors.
    fn decode(wire: P, field: &'static str) -> Result<T, DecodeError>;
}

/// Declares a [`Format`] for each `Name: Type => Wire, |value| encode, |wire| decode;`.
///
/// `value` is a reference, and `decode` is a `Result`. `|wire, field|` also binds the field's name.
#[macro_export]
macro_rules! formats {
    ($(
        $(#[$doc:meta])* $visibility:vis $name:ident: $type:ty => $wire:ty,
        |$value:pat_param| $encode:expr, |$read:pat_param $(, $field:ident)?| $decode:expr;
    )+) => {$(
        $(#[$doc])*
        $visibility struct $name;

        impl $crate::Format<$type, $wire> for $name {
            fn encode($value: &$type) -> $wire {
                $encode
            }

            fn decode($read: $wire, _field: &'static str) -> Result<$type, $crate::DecodeError> {
                $(let $field = _field;)?
                $decode
            }
        }
    )+};
}

impl<F: Format<T, P>, T, P> Format<Option<T>, Option<P>> for Option<F> {
    fn encode(value: &Option<T>) -> Option<P> {
        value.as_ref().map(F::encode)
    }

    fn decode(wire: Option<P>, field: &'static str) -> Result<Option<T>, DecodeError> {
        wire.map(|wire| F::decode(wire, field)).transpose()
    }
}

impl<F: Format<T, P>, T, P> Format<Vec<T>, Vec<P>> for Vec<F> {
    fn encode(values: &Vec<T>) -> Vec<P> {
        values.iter().map(F::encode).collect()
    }

    fn decode(wire: Vec<P>, field: &'static str) -> Result<Vec<T>, DecodeError> {
        wire.into_iter().map(|wire| F::decode(wire, field)).collect()
    }
}

/// A field that must be present, in the format `F`.
pub struct Required<F>(PhantomData<F>);

impl<F: Format<T, P>, T, P> Format<T, Option<P>> for Required<F> {
    fn encode(value: &T) -> Option<P> {
        Some(F::encode(value))
    }

    fn decode(wire: Option<P>, field: &'static str) -> Result<T, DecodeError> {
        F::decode(wire.ok_or(DecodeError::Missing(field))?, field)
    }
}

/// A field in the format `F` that is always written, and whose absence means the type's default.
pub struct OrDefault<F>(PhantomData<F>);

impl<F: Format<T, P>, T: Default, P> Format<T, Option<P>> for OrDefault<F> {
    fn encode(value: &T) -> Option<P> {
        Some(F::encode(value))
    }

    fn decode(wire: Option<P>, field: &'static str) -> Result<T, DecodeError> {
        wire.map_or_else(|| Ok(T::default()), |wire| F::decode(wire, field))
    }
}

/// A value in the format `F` that is boxed in the type, but not in the message.
pub struct Boxed<F>(PhantomData<F>);

impl<F: Format<T, P>, T, P> Format<Box<T>, P> for Boxed<F> {
    fn encode(value: &Box<T>) -> P {
        F::encode(value)
    }

    fn decode(wire: P, field: &'static str) -> Result<Box<T>, DecodeError> {
        F::decode(wire, field).map(Box::new)
    }
}
