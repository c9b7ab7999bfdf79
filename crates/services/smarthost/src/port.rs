//! The port through which callers send mail.

use async_trait::async_trait;
use bytes::Bytes;
use mailstore::StoreError;
use mailstore::outgoing::OutgoingMail;
use mailstore::ports::BoxStream;
use mailstore::time::Timestamp;

use crate::error::SmarthostError;
use crate::reply::Reply;

/// The server that relays all outgoing mail.
#[async_trait]
pub trait Smarthost: Send + Sync + 'static {
    /// Opens a connection that is ready to send a message.
    ///
    /// # Errors
    /// Fails if no session can be established. Nothing has been sent then.
    async fn connect(&self) -> Result<Box<dyn Connection>, SmarthostError>;
}

/// A connection to the smarthost.
#[async_trait]
pub trait Connection: Send {
    /// Returns whether the connection can send another message.
    async fn is_ready(&mut self) -> bool;

    /// Returns the maximum message size that the server announced on this connection (RFC 1870 §4), if it has one.
    fn message_bytes_max(&self) -> Option<u64> {
        None
    }

    /// Sends a message, and returns one result per recipient, in order.
    ///
    /// # Errors
    /// Fails if the connection or the content stream does. The smarthost then has the message only if just its final reply was
    /// lost.
    async fn send(&mut self, message: Message<'_>) -> Result<Vec<RecipientResult>, SmarthostError>;

    /// Closes the connection gracefully.
    async fn quit(self: Box<Self>);
}

/// A message to send.
pub struct Message<'a> {
    /// Its envelope.
    pub mail: &'a OutgoingMail,
    /// Its size in bytes, or a slight overestimate.
    pub size: u64,
    /// Whether its header needs SMTPUTF8 (RFC 6531).
    pub is_international: bool,
    /// The current time, for computing the remaining DELIVERBY time.
    pub now: Timestamp,
    /// Its content, with CRLF line endings.
    pub content: BoxStream<Result<Bytes, StoreError>>,
}

/// The result of sending a message to one recipient.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum RecipientResult {
    /// The smarthost accepted the message.
    Accepted {
        /// Whether it supports DSN, and so knows which notifications the sender requested (RFC 3461).
        reports: bool,
    },
    /// A temporary failure.
    Deferred(Refusal),
    /// A permanent failure.
    Refused(Refusal),
}

/// Why a message was not accepted.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Refusal {
    /// The enhanced status code (RFC 3463), such as `5.1.1`.
    pub status: String,
    /// The smarthost's reply; `None` if the refusal was generated locally.
    pub reply: Option<Reply>,
    /// Where in the transaction it arose.
    pub stage: RefusalStage,
}

/// The step of a mail transaction at which a refusal arose.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RefusalStage {
    /// The refusal was generated locally.
    Local,
    /// The reply to MAIL or RCPT, before the server has seen the message.
    Envelope,
    /// The reply to DATA, or to the message.
    Data,
}

impl Refusal {
    /// Converts a negative reply to a refusal.
    pub(crate) fn of(reply: &Reply, stage: RefusalStage) -> Self {
        Self {
            status: reply.status(),
            reply: Some(reply.clone()),
            stage,
        }
    }

    /// Returns a locally generated refusal, which has no reply.
    #[must_use]
    pub fn local(status: &str) -> Self {
        Self {
            status: status.to_owned(),
            reply: None,
            stage: RefusalStage::Local,
        }
    }

    /// Returns whether the status is about an address or its mailbox (RFC 3463 §3.2 and §3.3).
    #[must_use]
    pub fn blames_address(&self) -> bool {
        matches!(self.status.split('.').nth(1), Some("1" | "2"))
    }
}

impl RecipientResult {
    /// Converts the reply to a command or message into a recipient's result.
    pub(crate) fn of(reply: &Reply, stage: RefusalStage, taken: &Self) -> Self {
        match reply.code / 100 {
            2 => taken.clone(),
            5 => Self::Refused(Refusal::of(reply, stage)),
            _ => Self::Deferred(Refusal::of(reply, stage)),
        }
    }
}
