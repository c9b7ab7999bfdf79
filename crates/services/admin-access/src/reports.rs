//! The reports of a help desk's calls in JSON, which commands and the REST API share. Times are in RFC 3339 format.

use mailstore::support::{self, Party, RemovalStep};
use serde::Serialize;
use utoipa::ToSchema;

/// Maximum number of accounts that a removal names.
const FAILURES_MAX: usize = 1000;
/// Maximum number of lines in a removal's preview.
const MATCHES_MAX: usize = 50;

/// Everything in an account that outlives its password.
#[derive(Serialize, ToSchema)]
pub struct Inventory {
    /// At most 500 of each kind.
    pub items: Vec<InventoryItem>,
    /// The number of further items.
    pub omitted: u64,
    /// Whether an identity source or the old server holds the password, so that it must be changed there.
    pub external_password: bool,
    /// Present if the account has no password at all, as with only single sign-on. Securing then needs none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub no_password: Option<bool>,
    /// Present if the user has scheduled messages that have not left yet: their number.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scheduled_messages: Option<u64>,
    /// The account's own sending limit, 0 for none; `null` if the site's applies.
    pub recipients_per_hour: Option<u32>,
    /// When the account was last secured.
    pub secured: Option<String>,
}

/// One thing in an account that outlives its password.
#[derive(Serialize, ToSchema)]
pub struct InventoryItem {
    /// `app_password`, `forward`, `vacation`, `active_script`, `imapsieve_script`, `imapsieve_events`, `grant`, `urlauth_key`, `identity`,
    /// `queued_mail`, `other_script` or `member`.
    pub kind: String,
    /// The name of the app password, script or identity, or the subject of the vacation reply.
    pub name: Option<String>,
    /// The mailbox that the item concerns.
    pub mailbox: Option<String>,
    /// Who gets mail or access.
    pub targets: Vec<String>,
    /// Whether a script may send to others too, such as computed addresses.
    pub unknown_targets: bool,
    /// Whether a script may send vacation replies.
    pub replies: bool,
    /// The protocols, rights, reply text or signature.
    pub detail: Option<String>,
    /// The number of queued messages or events.
    pub count: Option<u64>,
}

/// One page of an account's history.
#[derive(Serialize, ToSchema)]
pub struct History {
    /// Newest first.
    pub items: Vec<HistoryItem>,
    /// The `after` of the next page; `null` on the last one.
    pub next: Option<String>,
    /// Since when nothing is missing.
    pub complete_since: Completeness,
}

/// A time for each part of the history.
#[derive(Serialize, ToSchema)]
pub struct Completeness {
    /// Mail that came or went.
    pub arrivals: String,
    /// Moves and deletions.
    pub changes: String,
    /// The password, the state and the inventory.
    pub settings: String,
    /// Logins and refused mail.
    pub logins: String,
}

/// What one command, or several like ones, did.
#[derive(Serialize, ToSchema)]
pub struct HistoryItem {
    /// Such as `delivered`, `discarded`, `moved`, `expunged`, `password` or `login_failed`.
    pub kind: String,
    /// The first occurrence.
    pub time: String,
    /// The last occurrence.
    pub until: String,
    /// The number of messages, recipients or occurrences.
    pub count: u64,
    /// Who caused the item.
    pub actor: Actor,
    /// The mailbox, by its name then.
    pub mailbox: Option<String>,
    /// The target of a move or copy, or the new name.
    pub to_mailbox: Option<String>,
    /// At most 16 ranges of UIDs in `mailbox`.
    pub uids: Option<String>,
    /// The size of the message.
    pub size_bytes: Option<u32>,
    /// The envelope sender; only for the owner and site administrators.
    pub sender: Option<String>,
    /// The first recipient of a redirect; only for the owner and site administrators.
    pub recipient: Option<String>,
    /// The ID in the reply of LMTP.
    pub transaction: Option<String>,
    /// The Sieve script.
    pub script: Option<String>,
    /// The line of the script's rule.
    pub line: Option<u32>,
    /// The reason of a refusal, or what a setting was changed to.
    pub detail: Option<String>,
}

/// A person and their device.
#[derive(Serialize, ToSchema)]
pub struct Actor {
    /// `owner`, `other_user`, `customer` or `site`; `null` for the server, and for a failed login.
    pub party: Option<String>,
    /// The administrator, master user or other user.
    pub name: Option<String>,
    /// Such as `imap`, `pop3`, `jmap`, `lmtp`, `api` or `command`.
    pub protocol: Option<String>,
    /// The client's IP address.
    pub address: Option<String>,
    /// What the client calls itself.
    pub program: Option<String>,
    /// The name of the app password.
    pub app_password: Option<String>,
}

/// The totals of a count, a removal or an undo.
#[derive(Serialize, ToSchema, Default)]
pub struct Removal {
    /// The accounts that were visited.
    pub searched: u64,
    /// The accounts that had matching messages.
    pub accounts: u64,
    /// The messages that match, were removed or were restored.
    pub messages: u64,
    /// The messages that an undo no longer found: they had expired, were evicted or were restored otherwise.
    pub gone: u64,
    /// The number of failures. Unless it is 0, the work is not complete.
    pub failed: u64,
    /// The first 1,000 failures.
    pub failures: Vec<RemovalFailure>,
    /// The matching messages that their owners had deleted. A removal keeps an undelete from restoring them, until it is undone.
    pub withheld: u64,
    /// In a count that may evict: the size of the oldest deleted mail that would be lost, at least.
    pub evicted_bytes: u64,
    /// In a count that may evict: the number of the oldest deleted messages that a quota of messages would drop, at least.
    pub evicted_messages: u64,
    /// In a count: the first 50 sorts of matching messages. With a condition on a header, they cover 100 in each account.
    pub matches: Vec<RemovalMatch>,
}

/// Matching messages that look alike.
#[derive(Serialize, ToSchema)]
pub struct RemovalMatch {
    /// The messages' mailbox.
    pub mailbox: String,
    /// The sender. Empty without a condition on a header, and except for site administrators.
    pub sender: String,
    /// The subject. Empty without a condition on a header, and except for site administrators.
    pub subject: String,
    /// The number of these messages.
    pub messages: u64,
}

/// An account that is not done.
#[derive(Serialize, ToSchema)]
pub struct RemovalFailure {
    /// The account's address; `null` if accounts could not be listed.
    pub account: Option<String>,
    /// Why the account failed.
    pub reason: String,
    /// If an error is the cause: its name, as in the `reason` of an error response.
    pub code: Option<String>,
    /// The variable parts of that error's message.
    pub values: Vec<String>,
}

impl Removal {
    /// Adds an account.
    pub fn add(&mut self, step: RemovalStep) {
        self.searched += u64::from(!step.account.is_empty());
        self.accounts += u64::from(step.messages > 0);
        self.messages += step.messages;
        self.gone += step.gone;
        self.withheld += step.withheld;
        self.evicted_bytes += step.evicted_bytes;
        self.evicted_messages += step.evicted_messages;
        for found in step.matches {
            self.add_match(found);
        }
        self.failed += u64::from(step.failure.is_some());
        if let Some(reason) = step.failure
            && self.failures.len() < FAILURES_MAX
        {
            self.failures.push(RemovalFailure {
                account: given(step.address),
                reason,
                code: step.failure_code,
                values: step.failure_values,
            });
        }
    }

    fn add_match(&mut self, new: support::RemovalMatch) {
        let mut known = self.matches.iter_mut();
        if let Some(like) = known
            .find(|old| old.mailbox == new.mailbox && old.sender == new.sender && old.subject == new.subject)
        {
            like.messages += new.messages;
        } else if self.matches.len() < MATCHES_MAX {
            self.matches.push(RemovalMatch {
                mailbox: new.mailbox,
                sender: new.sender,
                subject: new.subject,
                messages: new.messages,
            });
        }
    }
}

fn given<T: Default + PartialEq>(value: T) -> Option<T> {
    (value != T::default()).then_some(value)
}

fn time(millis: u64) -> String {
    let seconds = i64::try_from(millis / 1000).unwrap_or(i64::MAX);
    jiff::Timestamp::from_second(seconds).unwrap_or(jiff::Timestamp::MAX).to_string()
}

impl From<support::Inventory> for Inventory {
    fn from(inventory: support::Inventory) -> Self {
        let items = inventory.items.into_iter().map(|item| InventoryItem {
            kind: item.kind().label(),
            name: given(item.name),
            mailbox: given(item.mailbox),
            targets: item.targets,
            unknown_targets: item.has_unknown_targets,
            replies: item.replies,
            detail: given(item.detail),
            count: given(item.count),
        });
        Self {
            items: items.collect(),
            omitted: inventory.omitted,
            external_password: inventory.has_external_password,
            no_password: given(inventory.has_no_password),
            scheduled_messages: given(inventory.scheduled_messages),
            recipients_per_hour: inventory.recipients_per_hour,
            secured: inventory.secured.map(time),
        }
    }
}

impl From<support::History> for History {
    fn from(history: support::History) -> Self {
        Self {
            items: history.items.into_iter().map(HistoryItem::from).collect(),
            next: history.next,
            complete_since: Completeness {
                arrivals: time(history.arrivals_since),
                changes: time(history.changes_since),
                settings: time(history.settings_since),
                logins: time(history.logins_since),
            },
        }
    }
}

impl From<support::HistoryItem> for HistoryItem {
    fn from(mut item: support::HistoryItem) -> Self {
        let actor = item.actor.take().unwrap_or_default();
        Self {
            kind: item.kind().label(),
            uids: given(item.uids()).map(|uids| uids.to_string()),
            time: time(item.time),
            until: time(item.until),
            count: item.count,
            actor: Actor {
                party: given(actor.party()).map(Party::label),
                name: given(actor.name),
                protocol: given(actor.protocol),
                address: given(actor.address),
                program: given(actor.program),
                app_password: given(actor.app_password),
            },
            mailbox: given(item.mailbox),
            to_mailbox: given(item.to_mailbox),
            size_bytes: given(item.size_bytes),
            sender: given(item.sender),
            recipient: given(item.recipient),
            transaction: given(item.transaction),
            script: given(item.script),
            line: given(item.line),
            detail: given(item.detail),
        }
    }
}
