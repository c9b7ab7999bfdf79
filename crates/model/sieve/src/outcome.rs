//! The result of evaluating scripts.

use std::fmt;
use std::sync::Arc;

use crate::context::DeliverBy;
use crate::error::{RunError, position};
use crate::mail::Edited;
use crate::tracking::TrackingEntry;

/// The result of an evaluation. The caller must apply actions and tracking entries atomically.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Outcome {
    /// The actions, in the order requested. Without [`Action::Store`], [`Action::Redirect`] or [`Action::Reject`] the
    /// message is discarded.
    pub actions: Vec<Action>,
    /// The last `discard`, `reject` or `ereject` of the last script that ran. Other actions may still store the message.
    pub dropped_by: Option<Origin>,
    /// Tracking entries for later messages.
    pub remember: Vec<TrackingEntry>,
    /// The error that aborted a script. That script's actions are dropped and the original message is kept.
    pub error: Option<RunError>,
    /// The execution trace, if requested.
    pub trace: Vec<TraceStep>,
}

/// An action to perform on a message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Action {
    /// The message is stored.
    Store(Store),
    /// The message is redirected.
    Redirect(Redirect),
    /// The message is rejected.
    Reject(Reject),
    /// A new message is sent.
    Send(Outgoing),
}

/// A copy of the message for one mailbox.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Store {
    /// The target mailbox.
    pub target: Target,
    /// Flags and keywords (RFC 5232).
    pub flags: Vec<String>,
    /// The message, if a script has changed it.
    pub message: Option<Edited>,
}

/// Where to store a message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Target {
    /// The default mailbox: INBOX, or the current mailbox of an already delivered message (RFC 6785 §3.1). Such a
    /// message gets `\\Deleted` if it is not kept (§2.2.4).
    Keep,
    /// The mailbox that a script names.
    Mailbox(MailboxChoice),
}

/// A script's mailbox selector. The first field that matches an existing mailbox wins.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct MailboxChoice {
    /// The mailbox with this id (RFC 9042).
    pub id: Option<String>,
    /// The mailbox with this special use, such as `\Junk`; a created mailbox is assigned it (RFC 8579).
    pub special_use: Option<String>,
    /// The mailbox with this name, in UTF-8.
    pub name: String,
    /// Whether the mailbox is created if there is none (RFC 5490 §3.2).
    pub create: bool,
    /// The command that names it.
    pub origin: Origin,
}

/// The position of a command, for a caller that reports a failed action.
#[derive(Clone, PartialEq, Eq, Default)]
pub struct Origin {
    /// The 0-based index of the top-level script.
    pub script: usize,
    /// The included script, if any.
    pub included: Option<String>,
    pub(crate) source: Arc<[u8]>,
    pub(crate) at: usize,
}

impl Origin {
    /// Returns the line, counted from 1. Scans the script up to the command.
    pub fn line(&self) -> u32 {
        position(&self.source, self.at).0
    }
}

impl fmt::Debug for Origin {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "Origin(script {}, line {})", self.script, self.line())
    }
}

/// A redirect. The caller chooses the envelope sender; `<>` stays `<>` (RFC 5228 §4.2).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Redirect {
    /// The new recipient.
    pub to: String,
    /// The message, if a script has changed its header or parts.
    pub message: Option<Edited>,
    /// NOTIFY (RFC 6009).
    pub notify: Option<String>,
    /// RET (RFC 6009).
    pub ret: Option<String>,
    /// BY (RFC 6009).
    pub by: Option<DeliverBy>,
    /// The command.
    pub origin: Origin,
}

/// A rejection (RFC 5429).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reject {
    /// The text of the protocol-level 550 reply; ASCII, possibly multi-line.
    pub reason: String,
    /// The report to send instead if the `reject` reason cannot be expressed in the protocol. The message is then
    /// accepted and discarded (§2.2).
    pub report: Option<Outgoing>,
}

/// A new message that a script sends.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Outgoing {
    /// The kind of message.
    pub kind: OutgoingKind,
    /// The envelope sender; empty for `<>`.
    pub from: String,
    /// The envelope recipients.
    pub to: Vec<String>,
    /// The message with its header. Lines end with CRLF.
    pub message: Vec<u8>,
    /// Where a copy of the message is stored, and with which flags (RFC 8580).
    pub copy: Option<(MailboxChoice, Vec<String>)>,
}

/// The kinds of message that a script sends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OutgoingKind {
    /// An auto-reply to the sender (RFC 5230).
    Vacation,
    /// A notification (RFC 5435, RFC 5436).
    Notification,
    /// A rejection report (RFC 5429 §2.2.1).
    Rejection,
}

/// One executed test or command in a trace.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TraceStep {
    /// The 0-based index of the top-level script.
    pub script: usize,
    /// The included script, if any.
    pub included: Option<String>,
    /// The line, counted from 1.
    pub line: u32,
    /// The source text on one line, possibly truncated.
    pub text: String,
    /// The result of a test; `None` for a command.
    pub result: Option<bool>,
    /// The value that matched, or the command's result.
    pub value: Option<String>,
}

impl Outcome {
    /// Returns whether the message is neither stored, redirected nor rejected.
    pub fn is_discarded(&self) -> bool {
        let goes_on = |action: &Action| match action {
            Action::Store(_) | Action::Redirect(_) | Action::Reject(_) => true,
            Action::Send(_) => false,
        };
        !self.actions.iter().any(goes_on)
    }
}
