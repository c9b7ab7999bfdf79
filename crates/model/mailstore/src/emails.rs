//! An account's mail as JMAP sees it (RFC 8621).
//!
//! An *Email* is all visible copies of one EMAILID. A copy is invisible if it has `\Deleted`, or is in a virtual mailbox or in deleted
//! mail.

pub mod edit;
pub mod index;
pub mod query;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use crate::address::Address;
use crate::flags::{FlagBits, Keyword, NamedFlags, SystemFlag};
use crate::forwarding::VacationState;
use crate::ids::{MailboxId, ModSeq, Uid};
use crate::mailbox::SpecialUse;
use crate::message::StoredBlob;
use crate::message::{EmailId, ThreadId};
use crate::name::MailboxName;
use crate::rights::Rights;

/// The keyword of `\Seen`.
pub const SEEN: &str = "$seen";
/// The keyword of `\Draft`.
pub const DRAFT: &str = "$draft";
/// The private annotation that holds the `sortOrder` of a mailbox.
pub const SORT_ORDER_ENTRY: &str = "/private/vendor/facteur/jmap/sort-order";
/// The system flags that are keywords in JMAP (RFC 8621 §4.1.1).
const SYSTEM_KEYWORDS: [(SystemFlag, &str); 4] = [
    (SystemFlag::Answered, "$answered"),
    (SystemFlag::Draft, DRAFT),
    (SystemFlag::Flagged, "$flagged"),
    (SystemFlag::Seen, SEEN),
];

/// Returns the keywords of a copy in lower case, given the keyword table of its mailbox.
pub fn keywords_of(flags: FlagBits, table: &[Keyword]) -> impl Iterator<Item = String> {
    let system = SYSTEM_KEYWORDS.into_iter().filter(move |(flag, _)| flags.has(*flag));
    let named = flags.keyword_indexes().filter_map(|index| table.get(index));
    // An IMAP keyword such as `$Seen` must not pass for the flag, which is all that an edit can clear.
    let named =
        named.map(|keyword| keyword.as_str().to_ascii_lowercase()).filter(|name| system_flag(name).is_none());
    system.map(|(_, name)| name.to_owned()).chain(named)
}

/// Returns the flag that a keyword in lower case stands for, if it is a system flag.
#[must_use]
pub fn system_flag(keyword: &str) -> Option<SystemFlag> {
    SYSTEM_KEYWORDS.into_iter().find_map(|(flag, name)| (name == keyword).then_some(flag))
}

/// Returns the flags for keywords in lower case; `None` if one is invalid.
pub fn flags_of<'a>(keywords: impl IntoIterator<Item = &'a str>) -> Option<NamedFlags> {
    let mut flags = NamedFlags::default();
    for keyword in keywords {
        match system_flag(keyword) {
            Some(flag) => flags.system = flags.system.with(FlagBits::system(flag)),
            None => flags.keywords.push(Keyword::new(keyword)?),
        }
    }
    Some(flags)
}

/// The mailboxes of an account that another user may list, with that user's rights. Nothing else of the account exists for them.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct Scope(pub BTreeMap<MailboxId, Rights>);

impl Scope {
    /// Returns the rights in a mailbox, which are none outside the scope.
    #[must_use]
    pub fn rights(&self, mailbox: MailboxId) -> Rights {
        self.0.get(&mailbox).copied().unwrap_or_default()
    }

    /// Returns whether the copies in a mailbox are visible.
    #[must_use]
    pub fn shows_messages(&self, mailbox: MailboxId) -> bool {
        self.rights(mailbox).contains(Rights::READ)
    }
}

/// The number of a change in an account's [log](index). It is never below the time of the change in microseconds, so a number that was
/// lost with its change is not assigned again.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct State(pub u64);

/// The last change of each type of object.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct States {
    /// Of mailboxes.
    pub mailbox: State,
    /// Of threads.
    pub thread: State,
    /// Of Emails.
    pub email: State,
    /// The last creation of an Email.
    pub delivery: State,
}

/// A type of object with a state.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ObjectType {
    /// A mailbox.
    Mailbox,
    /// A thread.
    Thread,
    /// An Email.
    Email,
}

impl ObjectType {
    /// All types, in the order of their numbers in rows and messages.
    pub const ALL: [Self; 3] = [Self::Mailbox, Self::Thread, Self::Email];
}

impl States {
    /// Returns the state of a type.
    #[must_use]
    pub fn of(mut self, of: ObjectType) -> State {
        *self.of_mut(of)
    }

    /// Returns the state of a type for modification.
    pub fn of_mut(&mut self, of: ObjectType) -> &mut State {
        match of {
            ObjectType::Mailbox => &mut self.mailbox,
            ObjectType::Thread => &mut self.thread,
            ObjectType::Email => &mut self.email,
        }
    }
}

/// Identifies an object among those of its type.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct ObjectId(pub [u8; 12]);

impl ObjectId {
    /// Returns the ID of a mailbox.
    #[must_use]
    pub fn of_mailbox(mailbox: MailboxId) -> Self {
        let mut id = [0; 12];
        id[..4].copy_from_slice(&mailbox.0.to_be_bytes());
        Self(id)
    }

    /// The inverse of [`of_mailbox`](Self::of_mailbox).
    #[must_use]
    pub fn mailbox(self) -> MailboxId {
        MailboxId(u32::from_be_bytes(std::array::from_fn(|index| self.0[index])))
    }
}

/// What a [`Snapshot`] is to contain besides the states.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Selection {
    /// Whether the snapshot has all mailboxes.
    pub has_mailboxes: bool,
    /// These Emails.
    pub emails: Vec<EmailId>,
    /// The Emails of these threads, each thread oldest first.
    pub threads: Vec<ThreadId>,
    /// Whether the Emails have their summaries.
    pub has_summaries: bool,
    /// Whether slim summaries will do, which have only the header fields that clients list.
    pub accepts_slim: bool,
    /// Whether the Emails also have the sizes of their parts.
    pub has_part_sizes: bool,
    /// Whether an Email counts whose content is only retained after its removal. Its copy is then the expunged one.
    pub includes_removed: bool,
    /// Whether the states need only show that something has changed. They may then be unknown to the log.
    pub is_for_push: bool,
    /// Search strings, for which the Emails get an [excerpt](Email::excerpt).
    pub excerpt_terms: Vec<String>,
}

/// A part of an account at one moment.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Snapshot {
    /// The states.
    pub states: States,
    /// The account's modification sequence, for [`submit_if`](crate::ports::Emails::submit_if).
    pub modseq: ModSeq,
    /// The mailboxes that are not virtual, ascending by ID.
    pub mailboxes: Vec<CountedMailbox>,
    /// The selected Emails that exist.
    pub emails: Vec<Email>,
}

/// A mailbox with the numbers of its Emails.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CountedMailbox {
    /// The mailbox's ID.
    pub id: MailboxId,
    /// The mailbox's full name.
    pub name: MailboxName,
    /// The mailbox's nearest ancestor that exists.
    pub parent: Option<MailboxId>,
    /// The mailbox's special uses.
    pub special_use: SpecialUse,
    /// Whether the mailbox's name is subscribed.
    pub is_subscribed: bool,
    /// The mailbox's position among its siblings.
    pub sort_order: u32,
    /// The numbers.
    pub counts: Counts,
}

/// The numbers of a mailbox (RFC 8621 §2). A thread is unread if any of its Emails is, in whichever mailbox.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Counts {
    /// Emails.
    pub emails: u32,
    /// The Emails with neither `$seen` nor `$draft`.
    pub unread_emails: u32,
    /// Threads.
    pub threads: u32,
    /// The threads that are unread.
    pub unread_threads: u32,
}

/// An Email.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Email {
    /// The Email's EMAILID.
    pub id: EmailId,
    /// The Email's thread.
    pub thread: ThreadId,
    /// Whether the Email has a part to offer for download.
    pub has_attachment: bool,
    /// The Email's size in bytes.
    pub size: u32,
    /// INTERNALDATE, in seconds since 1970.
    pub received: i64,
    /// The Email's copies, at least one.
    pub copies: Vec<EmailCopy>,
    /// The Email's summary, if selected. That of a lost body describes an empty message.
    pub summary: Bytes,
    /// If selected, the decoded size of each part of the summary. Empty for offloaded mail.
    pub part_sizes: Vec<u32>,
    /// The text of its attachments around one of the selected terms, or nothing.
    pub excerpt: String,
}

/// One message of an Email.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct EmailCopy {
    /// The message's mailbox.
    pub mailbox: MailboxId,
    /// The message's UID.
    pub uid: Uid,
    /// The message's keywords, in lower case.
    pub keywords: Vec<String>,
}

impl Email {
    /// Returns its mailboxes.
    #[must_use]
    pub fn mailboxes(&self) -> BTreeSet<MailboxId> {
        self.copies.iter().map(|copy| copy.mailbox).collect()
    }

    /// Returns the keywords of all its copies. It is only seen if each of them is.
    #[must_use]
    pub fn keywords(&self) -> BTreeSet<&str> {
        EmailCopy::keywords_of_all(&self.copies)
    }
}

impl EmailCopy {
    /// Returns the [keywords](Email::keywords) of the Email that has these copies.
    #[must_use]
    pub fn keywords_of_all(copies: &[Self]) -> BTreeSet<&str> {
        let is_seen = copies.iter().all(|copy| copy.keywords.iter().any(|keyword| keyword == SEEN));
        let all = copies.iter().flat_map(|copy| &copy.keywords).map(String::as_str);
        all.filter(|keyword| is_seen || *keyword != SEEN).collect()
    }
}

/// What has happened to the objects of one type since a state (RFC 8620 §5.2).
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ObjectChanges {
    /// The state that these changes lead to.
    pub state: State,
    /// Whether there are later changes.
    pub has_more: bool,
    /// New objects.
    pub created: Vec<ObjectId>,
    /// Changed ones.
    pub updated: Vec<ObjectId>,
    /// Removed ones.
    pub destroyed: Vec<ObjectId>,
    /// Whether only the counts of the updated mailboxes have changed.
    pub has_only_counts: bool,
}

/// What JMAP needs of an account besides its mail.
#[derive(Clone, PartialEq, Eq, Default)]
pub struct Profile {
    /// The account's login address, and then its aliases.
    pub addresses: Vec<Address>,
    /// The addresses of the accounts that have it as a member.
    pub memberships: Vec<Address>,
    /// The account's vacation reply.
    pub vacation: VacationState,
    /// The key that authenticates the IDs of its uploads.
    pub upload_key: Bytes,
    /// The size of the largest message that the smarthost accepts, if that is known.
    pub sendable_bytes_max: Option<u64>,
}

/// A message that a user sends.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Submission {
    /// The message as it leaves, which has been uploaded.
    pub content: StoredBlob,
    /// `MAIL FROM` without brackets.
    pub sender: String,
    /// The addresses in its From and Sender fields.
    pub authors: Vec<String>,
    /// `RCPT TO` without brackets or duplicates.
    pub recipients: Vec<String>,
    /// What the submission's record is to say.
    pub label: Option<crate::support::SubmissionLabel>,
}

/// Why a user may not send.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SendRefusal {
    /// The cluster has no smarthost.
    NoSmarthost,
    /// Sending is switched off for the account, or it is suspended.
    SwitchedOff,
    /// The envelope sender is not the user's.
    Sender,
    /// An author is not.
    Author,
    /// The account has used up its budget of recipients.
    Budget,
    /// The message has more recipients than the whole budget.
    TooManyRecipients,
}

impl SendRefusal {
    /// All refusals, in the order of their numbers in messages.
    pub const ALL: [Self; 6] = [
        Self::NoSmarthost,
        Self::SwitchedOff,
        Self::Sender,
        Self::Author,
        Self::Budget,
        Self::TooManyRecipients,
    ];
}
