//! The stored summary of a message.

pub(crate) mod build;
mod layout;
mod parts;
mod rev2;
mod section;
mod slim;
mod structure;
mod view;

pub use layout::FORMAT_VERSION;
pub use parts::{PartRef, Parts};
pub(crate) use parts::{node_names, subtree_ends};
pub use section::Section;
pub use slim::is_listing_field;
pub(crate) use structure::Values;
pub use structure::decoded_structure;
pub use view::{SortKeys, SummaryRef, ThreadKeys};

use std::ops::Range;

use crate::error::Error;
use crate::source::MessageSource;

/// Everything that FETCH, SEARCH, SORT and THREAD repeatedly need from a message, computed on arrival and stored with
/// it.
///
/// It is held in its stored form, so storing is a copy and reading decodes only the requested field.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Summary {
    bytes: Vec<u8>,
}

impl Summary {
    /// Computes the summary of a message. The same bytes always give the same summary.
    ///
    /// # Errors
    /// [`Error::MessageTooLarge`] above [`crate::limits::MESSAGE_BYTES_MAX`]; nothing else.
    pub fn of(message: &[u8]) -> Result<Self, Error> {
        if message.len() > crate::limits::MESSAGE_BYTES_MAX {
            return Err(Error::MessageTooLarge { bytes: message.len() });
        }
        Ok(Self { bytes: build::build(MessageSource::Memory(message)) })
    }

    /// Like [`Summary::of`], for a message of `len` bytes that is not in memory. `read` returns a range and may be
    /// called for the same bytes more than once; a short read ends the message. At most `piece_bytes`, or one header,
    /// is buffered at a time.
    ///
    /// # Errors
    ///
    /// As [`Summary::of`].
    pub fn of_stored(
        len: usize,
        piece_bytes: usize,
        read: &dyn Fn(Range<usize>) -> Vec<u8>,
    ) -> Result<Self, Error> {
        if len > crate::limits::MESSAGE_BYTES_MAX {
            return Err(Error::MessageTooLarge { bytes: len });
        }
        let message = MessageSource::Chunked { len, piece_bytes, read };
        Ok(Self { bytes: build::build(message) })
    }

    /// Takes stored bytes, checking what [`SummaryRef::parse`] checks.
    ///
    /// # Errors
    /// As for [`SummaryRef::parse`].
    pub fn decode(bytes: Vec<u8>) -> Result<Self, Error> {
        SummaryRef::parse(&bytes)?;
        Ok(Self { bytes })
    }

    /// Returns the form to be stored.
    pub fn encode(&self) -> &[u8] {
        &self.bytes
    }

    /// Returns the form to be stored without copying it.
    pub fn into_bytes(self) -> Vec<u8> {
        self.bytes
    }

    /// Returns access to the fields.
    pub fn view(&self) -> SummaryRef<'_> {
        SummaryRef::parse(&self.bytes)
            .expect("invariant: a summary holds bytes that were checked or built here")
    }
}
