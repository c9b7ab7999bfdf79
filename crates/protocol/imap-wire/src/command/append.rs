//! The arguments of APPEND and REPLACE.

use super::{Addressing, Leniencies};
use crate::types::{DateTime, Flag, MailboxName, SequenceNumber, Tag};

/// The part of an APPEND or REPLACE that precedes its first message (RFC 3501 §6.3.11, RFC 8508 §3.2).
///
/// This is not a [`CommandBody`](super::CommandBody): messages are streamed rather than buffered, so [`crate::frame`]
/// emits it before the literal arrives.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Append {
    /// The command's tag.
    pub tag: Tag,
    /// The destination mailbox.
    pub mailbox: MailboxName,
    /// For REPLACE, the message to replace.
    pub replaces: Option<Replaced>,
    /// The first message.
    pub message: AppendMessage,
    /// Grammar violations that the parser tolerated.
    pub leniencies: Leniencies,
}

/// The message that a REPLACE removes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Replaced {
    /// Whether `message` is a sequence number or a UID.
    pub addressing: Addressing,
    /// The message.
    pub message: SequenceNumber,
}

/// One message of an APPEND, without its bytes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AppendMessage {
    /// The flags to store.
    pub flags: Vec<Flag>,
    /// The internal date to store, or `None` for the time of arrival.
    pub internal_date: Option<DateTime>,
    /// How the message data is transmitted.
    pub data: MessageData,
}

/// How the data of a message is transmitted (RFC 4466 §3, `append-data`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MessageData {
    /// As one literal.
    Literal {
        /// The literal's header.
        literal: Literal,
        /// Whether the message was sent as `UTF8 (~{n})` (RFC 9755 §4), so that headers may contain UTF-8. The caller must check
        /// that the session has enabled this.
        utf8: bool,
    },
    /// In parts, with `CATENATE` (RFC 4469 §3); [`crate::frame`] emits them one at a time.
    Parts,
}

/// The header of a literal (RFC 3501 §9, RFC 7888 §8, RFC 3516 §7).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Literal {
    /// How many bytes follow.
    pub bytes: u64,
    /// Whether the client waits for `+` before it sends them.
    pub synchronising: bool,
    /// Whether the literal is a literal8, which may hold NUL.
    pub binary: bool,
}
