//! MIME message parsing, without I/O.
//!
//! [`Summary::of`] parses a message (RFC 5322, RFC 2045 ff.) once, on arrival, and precomputes what IMAP clients fetch
//! repeatedly: ENVELOPE, BODY and BODYSTRUCTURE in wire format, part offsets, the header, a preview, and sort and
//! thread keys. The result is stored with the message; [`SummaryRef`] reads single fields without decoding the rest.
//! [`filter_fields`] implements HEADER.FIELDS, [`search`] the text keys of SEARCH, and [`thread`] THREAD. [`entity`]
//! exposes fields and parts to callers that need no summary.
//!
//! Every function is total and runs in linear time: even a malformed message has a summary, and [`limits`] bounds the
//! cost of a hostile one.
//!
//! Out of scope: flags, UIDs and mailboxes (`mailstore`), storage (`blobstore`), and FETCH and SEARCH syntax
//! (`imap-wire`).
//!
//! Start reading in `mime/scan.rs`, which finds the parts, then `summary/build.rs`.

#![deny(missing_docs)]

pub mod email;
pub mod entity;
mod error;
mod header;
mod keys;
pub mod limits;
mod mime;
mod preview;
pub mod search;
mod source;
mod span;
mod summary;
mod text;
pub mod thread;

pub use error::{Error, ErrorKind};
pub use header::date::SentDate;
pub use header::filter::{FieldSelection, filter_fields};
pub use keys::HeaderKeys;
pub use mime::binary::encode_binary;
pub use mime::part::{PartKind, TransferEncoding};
pub use span::Span;
pub use summary::{
    FORMAT_VERSION, PartRef, Parts, Section, SortKeys, Summary, SummaryRef, ThreadKeys, decoded_structure,
    is_listing_field,
};
pub use text::stream::TextDecoder;
pub use text::transfer::TransferDecoder;

/// The version of everything that this crate derives from a message.
///
/// Raise it with every change that gives some message another summary or another searchable text. Stored summaries,
/// full-text indexes and virtual mailboxes record the version that produced them, and are rebuilt when it differs.
/// That reads all mail again, so it is not raised for white space in malformed input.
pub const PARSER_VERSION: u8 = 3;
