//! Mailboxes.

use crate::flags::{FlagBits, Keyword, NamedFlags};
use crate::ids::{MailboxId, ModSeq, Uid, UidValidity};
use crate::name::MailboxName;
use crate::time::Timestamp;

/// A special use of a mailbox (RFC 6154 §2). One mailbox may have several.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct SpecialUse(pub u8);

impl SpecialUse {
    /// No special use.
    pub const NONE: SpecialUse = SpecialUse(0);
    /// `\All`
    pub const ALL: SpecialUse = SpecialUse(1);
    /// `\Archive`
    pub const ARCHIVE: SpecialUse = SpecialUse(2);
    /// `\Drafts`
    pub const DRAFTS: SpecialUse = SpecialUse(4);
    /// `\Flagged`
    pub const FLAGGED: SpecialUse = SpecialUse(8);
    /// `\Junk`
    pub const JUNK: SpecialUse = SpecialUse(16);
    /// `\Sent`
    pub const SENT: SpecialUse = SpecialUse(32);
    /// `\Trash`
    pub const TRASH: SpecialUse = SpecialUse(64);
    /// `\Important` (RFC 8457)
    pub const IMPORTANT: SpecialUse = SpecialUse(128);

    /// Each use with its attribute (RFC 6154 §2, RFC 8457 §4).
    pub const NAMES: [(Self, &str); 8] = [
        (Self::ALL, "\\All"),
        (Self::ARCHIVE, "\\Archive"),
        (Self::DRAFTS, "\\Drafts"),
        (Self::FLAGGED, "\\Flagged"),
        (Self::JUNK, "\\Junk"),
        (Self::SENT, "\\Sent"),
        (Self::TRASH, "\\Trash"),
        (Self::IMPORTANT, "\\Important"),
    ];

    /// Returns the special use with this attribute, compared case-insensitively.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        let mut known = Self::NAMES.iter();
        let found = known.find(|(_, known)| known.eq_ignore_ascii_case(name));
        found.map(|(special_use, _)| *special_use)
    }

    /// Returns whether all uses of `other` are among these.
    #[must_use]
    pub const fn contains(self, other: Self) -> bool {
        self.0 & other.0 == other.0
    }
}

/// One mailbox, without its messages.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Mailbox {
    /// The mailbox's id, which survives RENAME (RFC 8474 §4).
    pub id: MailboxId,
    /// The name.
    pub name: MailboxName,
    /// The UIDVALIDITY of the mailbox.
    pub uid_validity: UidValidity,
    /// The UID for the next message. `None` if the UID space is exhausted.
    pub uid_next: Option<Uid>,
    /// The modification sequence of its last change, at least 1 (RFC 7162 §3.1.2.1).
    pub highest_modseq: ModSeq,
    /// The expunge log has been truncated below this. A client that syncs from an earlier MODSEQ gets VANISHED for
    /// every absent UID.
    pub expunge_floor: ModSeq,
    /// Messages from this UID on are `\Recent` for the next read-write session; `None` when none can be.
    pub first_recent_uid: Option<Uid>,
    /// Number of messages.
    pub messages: u32,
    /// Number of messages that are `\Recent` for the next read-write session (RFC 3501 §6.3.10).
    pub recent: u32,
    /// Number of messages without `\Seen`.
    pub unseen: u32,
    /// Number of messages with `\Deleted`.
    pub deleted: u32,
    /// Sum of RFC822.SIZE (RFC 8438).
    pub size_bytes: u64,
    /// Special uses.
    pub special_use: SpecialUse,
    /// The keyword table: bit 8 + n of [`FlagBits`] refers to entry n. It never shrinks. Once it is full, a new
    /// keyword replaces one that no message has.
    pub keywords: Vec<Keyword>,
    /// The creation time.
    pub created: Timestamp,
    /// Whether the mailbox lists messages from other mailboxes and accepts none itself: a saved search, or the deleted messages.
    pub is_virtual: bool,
}

impl Mailbox {
    /// Returns a mailbox without messages, created at this modification sequence and time.
    #[must_use]
    pub fn empty(
        id: MailboxId,
        name: MailboxName,
        uid_validity: UidValidity,
        modseq: ModSeq,
        created: Timestamp,
    ) -> Self {
        Self {
            id,
            name,
            uid_validity,
            uid_next: Some(Uid::MIN),
            highest_modseq: modseq,
            expunge_floor: modseq,
            first_recent_uid: Some(Uid::MIN),
            messages: 0,
            recent: 0,
            unseen: 0,
            deleted: 0,
            size_bytes: 0,
            special_use: SpecialUse::NONE,
            keywords: Vec::new(),
            created,
            is_virtual: false,
        }
    }

    /// Returns whether the quota counts it as Trash.
    #[must_use]
    pub fn is_trash(&self) -> bool {
        // Clients delete to these top-level names when they ignore or do not find the `\Trash` attribute.
        const NAMES: [&str; 3] = ["Trash", "Deleted Items", "Deleted Messages"];
        let is_named = |name: &&str| self.name.as_str().eq_ignore_ascii_case(name);
        self.special_use.contains(SpecialUse::TRASH) || NAMES.iter().any(is_named)
    }

    /// Returns whether the mailbox's messages are stored in other mailboxes. False for deleted messages, which have left theirs.
    #[must_use]
    pub fn is_saved_search(&self) -> bool {
        self.is_virtual && self.id != MailboxId::DELETED
    }

    /// Returns the flags of one of its messages by name.
    #[must_use]
    pub fn named_flags(&self, flags: FlagBits) -> NamedFlags {
        let system = flags.system_flags().map(FlagBits::system);
        let keywords = flags.keyword_indexes();
        NamedFlags {
            system: system.fold(FlagBits::EMPTY, FlagBits::with),
            keywords: keywords.filter_map(|index| self.keywords.get(index).cloned()).collect(),
        }
    }
}
