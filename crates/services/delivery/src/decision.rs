//! The disposition of a message, as a delivery filter decides it.

use std::collections::BTreeMap;

use bytes::Bytes;
use mailstore::AccountId;
use mailstore::fallback::ScriptLine;
use mailstore::flags::NamedFlags;
use mailstore::name::MailboxName;
use mailstore::outgoing::OutgoingMail;
use mailstore::script::{FailedScript, ScriptFailure, TrackingRecord};
use mailstore::time::Timestamp;

/// Maximum number of characters recorded of the cause of a failure.
const CAUSE_CHARS_MAX: usize = 400;
/// Maximum number of times that one delivery is decided when it conflicts with concurrent ones.
pub(crate) const DECISIONS_MAX: usize = 16;

/// The disposition of a message, committed atomically.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Decision {
    /// Why the recipient rejects the message. If set, the other fields are ignored.
    pub refusal: Option<RefusalReason>,
    /// The distinct mailboxes to store the message in; none discards it.
    pub keeps: Vec<Keep>,
    /// Modified versions of the message, in full, and the mailboxes that get them instead.
    pub modified: Vec<(Keep, Bytes)>,
    /// Tracking records to store.
    pub tracking_records: Vec<TrackingRecord>,
    /// Outgoing mail to queue. Without a smarthost nothing is sent, and a message that no mailbox gets goes to INBOX.
    pub outgoing: Vec<OutgoingMail>,
    /// Set if the message goes to the targets of the team address or the forward: its redirect, without recipients.
    pub passed_on: Option<OutgoingMail>,
    /// Copies of outgoing mail and their mailboxes, stored only if that mail is queued.
    pub copies: Vec<(Keep, Bytes)>,
    /// Tracking records stored only if the outgoing mail is queued, such as that the sender got a reply.
    pub reply_records: Vec<TrackingRecord>,
    /// The owner's script that failed, causing the implicit keep.
    pub failed_script: Option<FailedScript>,
    /// The first action of the owner's scripts that could not be performed. It is recorded like a failed script, but the owner
    /// gets no notice.
    pub failed_action: Option<FailedScript>,
    /// Mailboxes of other accounts that get the message.
    pub shared: Vec<SharedKeep>,
    /// The script commands behind the decision.
    pub origins: ActionOrigins,
}

/// Why a recipient rejects a message.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum RefusalReason {
    /// A script rejects the message, with this ASCII text for the sender.
    Script(String),
    /// The message has returned to a team address that it has passed.
    Loop,
}

/// The script name and line of each action, for the mail log.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ActionOrigins {
    /// The `discard` or the rejection.
    pub(crate) dropped: Option<(String, u32)>,
    pub(crate) is_rejected: bool,
    /// Each `fileinto`, by the owner of a shared mailbox and the mailbox name.
    pub(crate) filed: BTreeMap<(Option<AccountId>, String), (String, u32)>,
    /// Each `redirect`, by address.
    pub(crate) redirected: BTreeMap<String, (String, u32)>,
}

impl Decision {
    /// Returns whether a mailbox of the account gets the message, changed or not.
    pub(crate) fn keeps_it(&self) -> bool {
        !(self.keeps.is_empty() && self.modified.is_empty())
    }

    /// Returns the content that has to be stored besides the original message.
    pub(crate) fn new_contents(&self) -> impl Iterator<Item = &Bytes> {
        let own = self.modified.iter().chain(&self.copies).map(|(_, bytes)| bytes);
        own.chain(self.shared.iter().filter_map(|shared| shared.content.as_ref()))
    }
}

/// A mailbox to store a message in.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Keep {
    /// The target mailbox.
    pub mailbox: MailboxName,
    /// The flags to set on the message.
    pub flags: NamedFlags,
    /// Whether to create the mailbox if it does not exist.
    pub create: bool,
}

impl Keep {
    /// Returns the default: INBOX, without flags.
    #[must_use]
    pub fn inbox() -> Self {
        Self { mailbox: MailboxName::inbox(), flags: NamedFlags::default(), create: true }
    }
}

/// A mailbox of another account that gets a message.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SharedKeep {
    /// The account that owns the mailbox.
    pub owner: AccountId,
    /// The mailbox, by its name in that account.
    pub keep: Keep,
    /// The bytes to store, unless they are those of the original message.
    pub content: Option<Bytes>,
    /// Whether the message is a copy of outgoing mail (RFC 8580), which is stored only if that is queued.
    pub is_fcc: bool,
    /// The action, if it is in a script of the account.
    pub source: Option<ScriptLine>,
}

/// Returns the record of a failure in a script of the account.
pub(crate) fn failure_of(source: ScriptLine, cause: &str, time: Timestamp) -> FailedScript {
    FailedScript {
        name: source.script,
        failure: ScriptFailure {
            time,
            line: source.line,
            // It can quote the message, and is shown on terminals and in a notice.
            cause: cause.chars().filter(|character| !character.is_control()).take(CAUSE_CHARS_MAX).collect(),
        },
    }
}
