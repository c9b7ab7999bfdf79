//! IMAPSIEVE events: client changes that trigger Sieve scripts (RFC 6785, which calls them IMAP events).
//!
//! An event is queued atomically by the log entry of the change itself. The leader of the account's group runs the
//! scripts. One entry applies the result for a message and also removes the message from the event, so a later leader
//! does not process it again. An account without such a script has no events and pays no extra cost.
//!
//! A script's actions trigger no events, with one exception: flags changed in response to added messages, or by FILTER,
//! count as changed by the user who caused that (§2.2.3).

use crate::command::{Command, NewDelivery};
use crate::flags::{FlagBits, NamedFlags};
use crate::ids::{AccountId, MailboxId, ModSeq, Uid};
use crate::uid_set::UidSet;

/// The mailbox or server annotation that names the script (RFC 6785 §2.3.1).
pub const IMAPSIEVE_SCRIPT_ENTRY: &str = "/shared/imapsieve/script";

/// Numbers the IMAPSIEVE events of an account. Shares its counter with transfers.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct ImapSieveEventNumber(pub u64);

/// The cause of an IMAPSIEVE event (RFC 6785 §4.3).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ImapSieveCause {
    /// The messages were added by APPEND.
    Append,
    /// The messages were copied or moved into the mailbox.
    Copy,
    /// These flags were set or cleared. The bits refer to the mailbox's keyword table.
    Flags(FlagBits),
}

/// A pending IMAPSIEVE event: messages that scripts have yet to process.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ImapSieveEvent {
    /// The number.
    pub number: ImapSieveEventNumber,
    /// The mailbox that holds the messages.
    pub mailbox: MailboxId,
    /// The messages; never empty.
    pub uids: UidSet,
    /// The cause.
    pub cause: ImapSieveCause,
    /// The user who made the change; `None` for the owner.
    pub user: Option<AccountId>,
}

/// The context that IMAPSIEVE needs and the command itself does not carry.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ImapSieveContext {
    /// The user who makes the change; `None` for the owner.
    pub user: Option<AccountId>,
    /// Whether a site script applies to the mailbox, regardless of the account's scripts.
    pub has_site_script: bool,
}

/// A command that involves IMAPSIEVE events.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ImapSieveCommand {
    /// A client's command with its event context. An annotation that names a script is set this way, which enables
    /// events for the account.
    Trigger(ImapSieveContext, Box<Command>),
    /// Removes messages from an event without further action.
    Settle {
        /// The event.
        number: ImapSieveEventNumber,
        /// The messages.
        uids: UidSet,
    },
    /// Applies the scripts' decision for one message.
    ScriptDecision(Box<ScriptDecision>),
}

/// The scripts' decision for a stored message.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ScriptDecision {
    /// The event to remove the message from. If the message is no longer in it, the command is a no-op. `None` for
    /// FILTER.
    pub imapsieve_event: Option<ImapSieveEventNumber>,
    /// The mailbox that holds the message.
    pub mailbox: MailboxId,
    /// The message. If it has been expunged, the rest of the decision still applies.
    pub uid: Uid,
    /// What happens to the message in its mailbox.
    pub disposition: MessageDisposition,
    /// The other actions.
    pub delivery: NewDelivery,
    /// The context of the triggering command.
    pub context: ImapSieveContext,
}

/// What happens to a message in its current mailbox.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum MessageDisposition {
    /// The message is unchanged.
    Kept,
    /// The message's flags are replaced by these, unless it has changed since this modification sequence, in which case the
    /// scripts run again.
    Flagged(NamedFlags, ModSeq),
    /// The message gets `\Deleted` (RFC 6785 §2.2.4).
    Deleted,
}
