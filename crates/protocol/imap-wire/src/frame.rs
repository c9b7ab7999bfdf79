//! Splits the client's byte stream into commands, in bounded memory.
//!
//! A command is a sequence of lines joined by literals (RFC 3501 §2.2.1, §4.3). The [`Framer`] finds its end without
//! parsing it, with one exception: the literal of an APPEND is a message, which is never buffered here. The framer
//! stops at it, emits the part before it, and streams the bytes once the caller has checked the quota. It does no I/O:
//! when a client waits for `+`, it notifies the caller.
//!
//! The events do not depend on how the stream is split into reads, except for the sizes of body chunks.

mod framer;
mod limits;

#[cfg(test)]
mod tests;

pub use framer::Framer;
pub use limits::{ID_BYTES_MAX, Limits};

use crate::command::{Append, AppendMessage, Literal};
use crate::error::WireError;
use crate::found::Found;
use crate::types::Tag;
use std::fmt;
use std::ops::Deref;
use zeroize::Zeroizing;

/// The bytes of a command or line. They may contain a password, so they are zeroised on drop and `Debug` redacts them.
#[derive(Clone, PartialEq, Eq)]
pub struct Frame(Zeroizing<Vec<u8>>);

impl fmt::Debug for Frame {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "Frame({} bytes)", self.0.len())
    }
}

impl Deref for Frame {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.0
    }
}

/// An event emitted by the framer.
#[derive(Debug, PartialEq, Eq)]
pub enum Event<'i> {
    /// A complete command, including its literals and final CRLF, for [`crate::parse::command`].
    Command(Frame),
    /// A line without its CRLF, after [`Framer::expect_line`].
    Line(Frame),
    /// The client is waiting for a continuation request before it sends an argument literal.
    Continue,
    /// An APPEND or REPLACE up to its first message. The framer waits for [`Framer::accept_message`] or
    /// [`Framer::refuse_message`], except with CATENATE, where the caller may refuse before any part.
    Append(Append),
    /// A CATENATE part given by URL (RFC 4469 §3). The caller may refuse the APPEND.
    Url(Vec<u8>),
    /// A CATENATE text part. Accept or refuse it like a message; its bytes and its end are emitted as for a message.
    Text(Literal),
    /// The CATENATE part list is complete. The caller may refuse the APPEND.
    PartsEnd,
    /// A chunk of an accepted message, exactly as sent.
    Body(&'i [u8]),
    /// The message is complete.
    BodyEnd {
        /// Whether the data contained a NUL, which only a literal8 may (RFC 3501 §9, RFC 3516 §7).
        nul: bool,
    },
    /// Another message of the same APPEND (MULTIAPPEND, RFC 3502). Accept or refuse it like the first.
    AppendAnother(AppendMessage),
    /// The APPEND is complete.
    AppendEnd,
    /// A rejected command. For an APPEND, the messages received so far must be discarded.
    Rejected(Rejection),
}

/// A rejected command, and how to recover from it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rejection {
    /// The command's tag; without one the response is untagged.
    pub tag: Option<Tag>,
    /// The cause.
    pub error: WireError,
    /// The offending input.
    pub found: Found,
    /// What the caller does after responding.
    pub recovery: Recovery,
}

/// How a session continues after a rejected command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Recovery {
    /// Respond with BAD (or NO) and continue: the framer resynchronises on the next command.
    Resume,
    /// Respond with BYE and close: resynchronising would require an unbounded read.
    Close,
}
