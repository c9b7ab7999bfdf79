//! Decoding progress within a message part.

use mail_message::{Span, TransferDecoder, TransferEncoding};
use mailstore::Uid;

/// A position in an encoded body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct DecodePosition {
    /// The message offset of the first unread byte.
    pub(crate) encoded: u32,
    /// The number of bytes decoded so far.
    pub(crate) decoded: u32,
    /// The decoder's state at this position.
    pub(crate) decoder: TransferDecoder,
}

/// Where the last slice of a decoded part ended, so that sequential slices need not decode the part from its start each
/// time.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LastSlice {
    pub(crate) uid: Uid,
    /// The part's range in the message.
    pub(crate) body: Span,
    pub(crate) encoding: TransferEncoding,
    pub(crate) position: DecodePosition,
}

/// The last part that was decoded for its size, so that asking again reads nothing.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LastSize {
    pub(crate) uid: Uid,
    /// The part's range in the message.
    pub(crate) body: Span,
    pub(crate) bytes: u32,
}
