//! Conversions between the project's types and generated protobuf types, written once for both directions.
//!
//! A crate calls [`declare_wire!`] once, and then implements the trait `Wire` with tables:
//!
//! | Macro | Converts a type to and from |
//! |---|---|
//! | [`messages!`] | A message |
//! | [`oneofs!`] | A `oneof` |
//! | [`enums!`] | The number of a protobuf enum |
//! | [`scalars!`] | Anything, by an expression for each direction |
//!
//! The macros expect `Wire` to be in scope, and the generated types in a module that is imported as `proto`. They generate
//! nothing but conversions. A conversion that checks one field against another implements `Wire` by hand.
//!
//! # Fields
//!
//! A message is declared by listing its fields. The list must be complete on both sides, so a new field in either breaks the
//! build until it is listed. Fields are decoded in the order of the list.
//!
//! | Field | Meaning |
//! |---|---|
//! | `size` | The value `size` is in the field of the same name, converted by its type's `Wire` |
//! | `size => size_bytes` | The value is in the field `size_bytes` |
//! | `left as Seconds` | The value is converted by a [`Format`]: [`Required`], [`OrDefault`], [`Boxed`] or one of [`formats!`] |
//! | `..; supported: true` | A field after the semicolon is written from its expression, and ignored when it is read |
//!
//! # Shapes
//!
//! A shape, such as `Self { id, usage: Usage { bytes, messages } }`, is both the pattern that binds the listed values and the
//! expression that builds the type from them. Most rows need none.

#![deny(missing_docs)]

mod formats;
mod tables;
#[cfg(test)]
mod tests;

pub use formats::{Boxed, Format, OrDefault, Required};

/// Why decoding failed.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum DecodeError {
    /// Not valid protobuf for this message type.
    #[error("malformed: {0}")]
    Malformed(String),
    /// A required field is missing.
    #[error("{0} is missing")]
    Missing(&'static str),
    /// A kind or value unknown to this version: written by a newer version, or corrupt.
    #[error("unknown {0}")]
    Unknown(&'static str),
    /// A field violates an invariant of its type.
    #[error("{0} is not valid")]
    Invalid(&'static str),
    /// A format version unknown to this version.
    #[error("unknown format {0}")]
    Format(u32),
    /// The input exceeds the maximum encoded size.
    #[error("encoded value is too large")]
    TooLarge,
}

/// Declares the trait `Wire` with the given visibility, its implementations for containers, and the common formats.
///
/// Each crate declares the trait for itself. The orphan rule would forbid `rpc` to implement a shared trait for the types of
/// `mailstore`, and the crates differ in what they accept: a stored name must be canonical, but a caller's need not be.
#[macro_export]
macro_rules! declare_wire {
    ($visibility:vis) => {
        /// A type that is stored or sent as the protobuf message or field type `P`.
        $visibility trait Wire<P>: Sized {
            /// Encodes the value.
            fn to_wire(&self) -> P;

            /// Decodes and validates a value, which another version or a third-party tool may have written.
            fn from_wire(wire: P) -> Result<Self, $crate::DecodeError>;
        }

        impl<T: Wire<P>, P> Wire<Option<P>> for Option<T> {
            fn to_wire(&self) -> Option<P> {
                self.as_ref().map(T::to_wire)
            }

            fn from_wire(wire: Option<P>) -> Result<Self, $crate::DecodeError> {
                wire.map(T::from_wire).transpose()
            }
        }

        impl<T: Wire<P>, P> Wire<Box<P>> for Box<T> {
            fn to_wire(&self) -> Box<P> {
                Box::new(T::to_wire(self))
            }

            fn from_wire(wire: Box<P>) -> Result<Self, $crate::DecodeError> {
                T::from_wire(*wire).map(Box::new)
            }
        }

        impl<T: Wire<P>, P> Wire<Vec<P>> for Vec<T> {
            fn to_wire(&self) -> Vec<P> {
                self.iter().map(T::to_wire).collect()
            }

            fn from_wire(wire: Vec<P>) -> Result<Self, $crate::DecodeError> {
                wire.into_iter().map(T::from_wire).collect()
            }
        }

        impl<T: Wire<P> + Ord, P> Wire<Vec<P>> for std::collections::BTreeSet<T> {
            fn to_wire(&self) -> Vec<P> {
                self.iter().map(T::to_wire).collect()
            }

            fn from_wire(wire: Vec<P>) -> Result<Self, $crate::DecodeError> {
                wire.into_iter().map(T::from_wire).collect()
            }
        }

        /// A map is a list of its pairs. If a key is repeated, its last pair counts.
        impl<K: Clone + Ord, V: Clone, P> Wire<Vec<P>> for std::collections::BTreeMap<K, V>
        where
            (K, V): Wire<P>,
        {
            fn to_wire(&self) -> Vec<P> {
                self.iter().map(|(key, value)| (key.clone(), value.clone()).to_wire()).collect()
            }

            fn from_wire(wire: Vec<P>) -> Result<Self, $crate::DecodeError> {
                wire.into_iter().map(<(K, V)>::from_wire).collect()
            }
        }

        /// The format that converts a type by its own [`Wire`].
        $visibility struct Plain;

        impl<T: Wire<P>, P> $crate::Format<T, P> for Plain {
            fn encode(value: &T) -> P {
                value.to_wire()
            }

            fn decode(wire: P, _: &'static str) -> Result<T, $crate::DecodeError> {
                T::from_wire(wire)
            }
        }

        /// A field that must be present.
        $visibility type Required<F = Plain> = $crate::Required<F>;

        /// A field whose absence means the default.
        #[allow(dead_code, reason = "not every crate has such a field")]
        $visibility type OrDefault<F = Plain> = $crate::OrDefault<F>;

        /// A value that is boxed in the type, but not in the message.
        #[allow(dead_code, reason = "not every crate has such a field")]
        $visibility type Boxed<F = Plain> = $crate::Boxed<F>;
    };
}
