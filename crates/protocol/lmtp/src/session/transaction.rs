//! A mail transaction and its envelope.

use std::net::IpAddr;

use lmtp_wire::{ForwardPath, MailFrom, QueueId, ReversePath};
use mailstore::ports::Recipient;

/// The envelope of one message.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Transaction {
    pub(crate) mail: MailFrom,
    pub(crate) origin: Origin,
    /// In RCPT order, including duplicates: each gets a reply (RFC 2033 §4.2).
    pub(crate) recipients: Vec<Accepted>,
    /// Whether the message was started with BDAT.
    pub(crate) chunked: bool,
}

/// Where the client received a message from, as reported by the client.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Origin {
    pub(crate) address: Option<IpAddr>,
    pub(crate) queue_id: Option<QueueId>,
}

/// A recipient that was accepted.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Accepted {
    /// The path as the client sent it.
    pub(crate) path: ForwardPath,
    pub(crate) recipient: Recipient,
}

impl Transaction {
    pub(crate) fn new(mail: MailFrom, origin: Origin) -> Self {
        Self { mail, origin, recipients: Vec::new(), chunked: false }
    }

    /// Returns the sender without brackets, empty for a bounce.
    pub(crate) fn sender(&self) -> String {
        match &self.mail.reverse_path {
            ReversePath::Null => String::new(),
            ReversePath::Mailbox(mailbox) => mailbox.to_string(),
        }
    }

    /// Returns each recipient address once, and for every accepted recipient the index of its address. Aliases of one account
    /// stay apart, because scripts can test the envelope recipient; storage keeps one copy for each mailbox.
    pub(crate) fn distinct(&self) -> (Vec<Recipient>, Vec<usize>) {
        let mut distinct: Vec<Recipient> = Vec::new();
        let mut indexes = Vec::with_capacity(self.recipients.len());
        for Accepted { recipient, .. } in &self.recipients {
            let known = distinct.iter().position(|other| other.address == recipient.address);
            indexes.push(known.unwrap_or(distinct.len()));
            if known.is_none() {
                distinct.push(recipient.clone());
            }
        }
        (distinct, indexes)
    }
}
