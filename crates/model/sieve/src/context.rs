//! The interface through which scripts read state outside the message.

use std::sync::Arc;

use crate::compile::Script;
use crate::error::Unavailable;
use crate::tracking::TrackingKey;

/// The context of one evaluation. Results must not change during the evaluation.
///
/// Only four methods are required; the defaults provide no mailboxes, lists, includable scripts or tracking.
/// An implementation that cannot answer must return an error, which aborts the evaluation so that the sender retries:
/// continuing with a wrong result could lose mail.
pub trait ScriptContext {
    /// Returns the message's envelope; `None` for IMAP events (RFC 6785 §4.6).
    fn envelope(&self) -> Option<&Envelope>;

    /// Returns the account's addresses. Replies are sent from the first.
    fn addresses(&self) -> &[String];

    /// Returns whether a user's script may name an address in `:from` (RFC 5230 §4.3, RFC 5436 §2.3).
    fn may_send_as(&self, _address: &str) -> bool {
        true
    }

    /// Returns an address as it is written in outgoing mail, where its domain may need A-labels (RFC 6531 §3.2).
    fn written_address(&self, address: &str) -> String {
        address.to_owned()
    }

    /// Returns whether the script at this index is the site's, which may send as any address.
    fn is_site_script(&self, _index: usize) -> bool {
        false
    }

    /// Returns the time in seconds since 1970-01-01T00:00:00Z.
    fn now(&self) -> i64;

    /// Returns the user's UTC offset in minutes at a Unix time.
    fn offset_minutes(&self, unix_seconds: i64) -> i16;

    /// Splits a local part into user and detail (RFC 5233 §4).
    fn split_detail<'l>(&self, local: &'l str) -> (&'l str, Option<&'l str>) {
        match local.split_once('+') {
            Some((user, detail)) => (user, Some(detail)),
            None => (local, None),
        }
    }

    /// Returns an item of the environment by its name in lower case, such as `domain` or `remote-ip` (RFC 5183 §4.1).
    /// Those of `imap.` follow from [`Self::imap_event`].
    fn environment(&self, _item: &str) -> Option<String> {
        None
    }

    /// Returns the IMAP command that the scripts run for, if they do not run for a delivery (RFC 6785).
    fn imap_event(&self) -> Option<&ImapEvent> {
        None
    }

    /// Returns the flags of a stored message that is being refiltered (IMAP FILTER=SIEVE); `None` for a delivery or an
    /// IMAP event.
    fn refiltered(&self) -> Option<&[String]> {
        None
    }

    /// Returns whether the mailbox exists and the user may store messages in it (RFC 5490 §3.1).
    fn has_mailbox(&mut self, _which: WhichMailbox<'_>) -> Result<bool, Unavailable> {
        Ok(false)
    }

    /// Returns an annotation of a mailbox, or of the server (RFC 5490 §3.3, §4.1).
    fn annotation(&mut self, _mailbox: Option<&str>, _name: &str) -> Result<Option<String>, Unavailable> {
        Ok(None)
    }

    /// Returns whether an unexpired tracking entry exists.
    fn is_remembered(&mut self, _key: TrackingKey) -> Result<bool, Unavailable> {
        Ok(false)
    }

    /// Returns whether a list with this absolute URI exists (RFC 6134 §2.5). Address book names are percent-decoded;
    /// the default is `urn:ietf:params:sieve:addrbook:default`.
    fn has_list(&mut self, _list: &str) -> Result<bool, Unavailable> {
        Ok(false)
    }

    /// Returns the list entry that matches a value (RFC 6134 §2.2). Only called for existing lists.
    fn find_in_list(&mut self, _list: &str, _value: &str) -> Result<Option<String>, Unavailable> {
        Ok(None)
    }

    /// Returns the addresses of a list, for `redirect` (RFC 6134 §2.3). Only called for existing lists.
    fn list_addresses(&mut self, _list: &str) -> Result<Vec<String>, Unavailable> {
        Ok(Vec::new())
    }

    /// Returns a script to include, or `None` if it does not exist (RFC 6609).
    fn script(&mut self, _location: Location, _name: &str) -> Result<Option<Arc<Script>>, Unavailable> {
        Ok(None)
    }

    /// Returns the spam or virus score, or `None` if the message was not tested (RFC 5235). See [`VerdictKind`] for the
    /// scales.
    fn verdict(&self, _about: VerdictKind) -> Option<u8> {
        None
    }
}

/// The envelope of a message (RFC 5321 §2.3.1).
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Envelope {
    /// The sender; empty for `<>`.
    pub from: String,
    /// The recipient that the scripts run for.
    pub to: String,
    /// DSN and DELIVERBY parameters.
    pub parameters: EnvelopeParameters,
}

/// Parameters of MAIL and RCPT that scripts can ask for (RFC 6009).
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct EnvelopeParameters {
    /// NOTIFY, with commas (RFC 3461).
    pub notify: Option<String>,
    /// RET (RFC 3461).
    pub ret: Option<String>,
    /// ORCPT, decoded (RFC 3461).
    pub orcpt: Option<String>,
    /// ENVID, decoded (RFC 3461).
    pub envid: Option<String>,
    /// BY (RFC 2852).
    pub by: Option<DeliverBy>,
}

/// A delivery deadline (RFC 2852).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DeliverBy {
    /// In seconds since 1970-01-01T00:00:00Z.
    pub time: i64,
    /// Whether a late message is returned, rather than only reported.
    pub returns: bool,
    /// Whether relays send trace notifications.
    pub traces: bool,
}

/// Which mailbox a script asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WhichMailbox<'a> {
    /// The mailbox with this name (RFC 5490 §3.1).
    Named(&'a str),
    /// The mailbox with this id (RFC 9042).
    WithId(&'a str),
    /// One with this use, such as `\Junk` (RFC 8579).
    WithUse(&'a str),
    /// The mailbox with this name, if it has this use (RFC 8579).
    NamedWithUse(&'a str, &'a str),
}

/// An IMAP command that adds or changes a message (RFC 6785 §4).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ImapEvent {
    /// The cause.
    pub cause: ImapCause,
    /// The acting user's login name.
    pub user: String,
    /// The acting user's address.
    pub email: String,
    /// The mailbox that contains or receives the message.
    pub mailbox: String,
    /// The flags that were changed.
    pub changed_flags: Vec<String>,
    /// The flags that the message has now.
    pub flags: Vec<String>,
}

/// The cause of an IMAP event (RFC 6785 §4.3).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ImapCause {
    /// The message was added by APPEND.
    Append,
    /// The message was copied or moved there.
    Copy,
    /// The message's flags were changed.
    Flag,
}

/// Where an included script is kept (RFC 6609 §3.2).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Location {
    /// With the user's own scripts.
    Personal,
    /// With the server-wide scripts.
    Global,
}

/// The kind of upstream scan result (RFC 5235).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum VerdictKind {
    /// `spamtest`: from 1, clear, to 10, spam.
    Spam,
    /// `spamtest :percent`: from 0 to 100.
    SpamPercent,
    /// `virustest`: from 1, clear, to 5, infected.
    Virus,
}
