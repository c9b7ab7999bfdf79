//! The port through which callers send mail.

use async_trait::async_trait;
use bytes::Bytes;
use mailstore::StoreError;
use mailstore::outgoing::OutgoingMail;
use mailstore::ports::BoxStream;
use mailstore::time::Timestamp;

use crate::error::SmarthostError;
use crate::reply::Reply;

/// How servers blame an address without the enhanced status code for it, in lower case.
///
/// The reply code cannot tell, because servers also refuse to relay with 550 or 553. "Invalid recipient" is left out
/// because `OpenSMTPD` refuses to relay with those words. No phrase fits in an unquoted address, which many replies repeat.
const ADDRESS_PHRASES: &[&str] = &[
    // Exim, which sends no enhanced status codes.
    "unrouteable address",
    "unknown user",
    "malformed address",
    "domain missing or malformed",
    "address must contain a domain",
    "restricted characters in address",
    "too many bad recipients",
    "sender verify failed",
    "sender verification failed",
    // Postfix, with 5.5.2.
    "need fully-qualified address",
    // Sendmail's maps, with 5.3.0, and Haraka's plugins.
    "user unknown",
    "no such user",
    "no mx for your from address",
    // qmail puts the status at the end.
    "(#5.1.",
    "(#5.2.",
];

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
    /// The message's envelope.
    pub mail: &'a OutgoingMail,
    /// The message's size in bytes, or a slight overestimate.
    pub size: u64,
    /// Whether the message's header needs SMTPUTF8 (RFC 6531).
    pub is_international: bool,
    /// The current time, for computing the remaining DELIVERBY time.
    pub now: Timestamp,
    /// The message's content, with CRLF line endings.
    pub content: BoxStream<Result<Bytes, StoreError>>,
}

/// The result of sending a message to one recipient.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum RecipientResult {
    /// The smarthost accepted the message.
    Accepted {
        /// Whether the smarthost supports DSN, and so knows which notifications the sender requested (RFC 3461).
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
        Self { status: reply.status(), reply: Some(reply.clone()), stage }
    }

    /// Returns a locally generated refusal, which has no reply.
    #[must_use]
    pub fn local(status: &str) -> Self {
        Self { status: status.to_owned(), reply: None, stage: RefusalStage::Local }
    }

    /// Returns whether the refusal is about an address or its mailbox (RFC 3463 §3.2 and §3.3), and not about the server or this client.
    #[must_use]
    pub fn blames_address(&self) -> bool {
        match self.status.split('.').nth(1) {
            Some("1" | "2") => true,
            // Security or policy, where an unknown user may be this client's login.
            Some("7") => false,
            _ => self.reply.as_ref().is_some_and(has_address_phrase),
        }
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

fn has_address_phrase(reply: &Reply) -> bool {
    let text = reply.lines.join(" ").to_ascii_lowercase();
    ADDRESS_PHRASES.iter().any(|phrase| text.contains(phrase))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each server's replies to MAIL or RCPT, and whether they blame an address.
    const REPLIES: &[(bool, &str)] = &[
        // Exim.
        (true, "550 Unrouteable address"),
        (true, "550 Unknown user"),
        (true, "550 restricted characters in address"),
        (true, "550 Rejected for too many bad recipients"),
        (true, "501 <a@example..net>: domain missing or malformed"),
        (true, "501 <a@b,c>: malformed address: ,c> may not follow <a@b"),
        (true, "501 <a>: recipient address must contain a domain"),
        (true, "550-Verification failed for <a@b>\r\n550 Sender verify failed"),
        (true, "550 Sender verification failed"),
        (false, "550 relay not permitted"),
        (false, "550 Administrative prohibition"),
        (false, "550 smtp auth required"),
        (false, "550 Mailing to remote domains not supported"),
        (false, "451 Temporary local problem - please try later"),
        // Postfix.
        (true, "550 5.1.1 <a@b>: Recipient address rejected: User unknown in virtual mailbox table"),
        (true, "450 4.1.2 <a@b>: Recipient address rejected: Domain not found"),
        (true, "504 5.5.2 <a@b>: Recipient address rejected: need fully-qualified address"),
        (false, "504 5.5.2 <b>: Helo command rejected: need fully-qualified hostname"),
        (false, "454 4.7.1 <a@b>: Relay access denied"),
        (false, "554 5.7.1 <a@b>: Recipient address rejected: Access denied"),
        // Sendmail.
        (true, "550 5.1.1 <a@b>... User unknown"),
        (true, "553 5.3.0 <a@b>... User unknown"),
        (true, "553 5.3.0 <a@b>... No such user here"),
        (false, "550 5.7.1 <a@b>... Relaying denied. Proper authentication required."),
        // OpenSMTPD.
        (true, "524 5.2.4 Mailing list expansion problem"),
        (false, "550 Invalid recipient: <a@b>"),
        (false, "530 5.5.1 Invalid command: Must issue an AUTH command first"),
        (false, "451 Temporary failure"),
        // Haraka.
        (true, "550 No such user"),
        (true, "550 No MX for your FROM address"),
        (false, "550 I cannot deliver mail for <unknown.user@example.net>"),
        // qmail.
        (true, "511 sorry, no mailbox here by that name (#5.1.1 - chkuser)"),
        (false, "553 sorry, that domain isn't in my list of allowed rcpthosts (#5.7.1)"),
        (false, "421 unable to read controls (#4.3.0)"),
        // Any server.
        (false, "530 5.7.0 Authentication required: unknown user"),
        (false, "550"),
    ];

    #[test]
    fn replies_blame_an_address_by_their_status_or_a_known_phrase() {
        for (blames_address, text) in REPLIES {
            let reply = Reply::parse(text.as_bytes()).expect("a reply");
            let refusal = Refusal::of(&reply, RefusalStage::Envelope);
            assert_eq!(refusal.blames_address(), *blames_address, "{text}");
        }
    }
}
