//! Search programs in domain terms. Sequence numbers, charsets and saved results are already resolved.

use crate::flags::{Keyword, SystemFlag};
use crate::ids::{ModSeq, Uid};
use crate::message::{EmailId, ThreadId};
use crate::uid_set::UidSet;

/// A day, as days since 1970-01-01, ignoring the time zone (RFC 9051 §6.4.4).
pub type Day = i32;

/// The date that a search key compares.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DateField {
    /// INTERNALDATE.
    Internal,
    /// The `Date:` header field.
    Sent,
    /// When the message was saved to this mailbox (RFC 8514).
    Saved,
}

/// How a date or a number is compared.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Comparison {
    /// Strictly less.
    Below,
    /// Equal (the same day).
    At,
    /// Greater or equal for dates (`SINCE`), strictly greater for sizes (`LARGER`).
    Above,
}

/// The part of a message that a fuzzy search covers.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum TextScope {
    /// In header fields of this name.
    Header(String),
    /// In the body.
    Body,
    /// In header or body.
    Text,
}

/// One condition on a message.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum SearchKey {
    /// Every message.
    All,
    /// All of these.
    And(Vec<SearchKey>),
    /// Either of the two.
    Or(Box<(SearchKey, SearchKey)>),
    /// Not this.
    Not(Box<SearchKey>),
    /// UID in the set.
    Uids(UidSet),
    /// A system flag is set.
    Flag(SystemFlag),
    /// A keyword is set.
    Keyword(Keyword),
    /// A date's day.
    Date(DateField, Comparison, Day),
    /// RFC822.SIZE.
    Size(Comparison, u32),
    /// INTERNALDATE is less than this many seconds before `now` (`YOUNGER`, RFC 5032).
    Younger {
        /// Seconds.
        seconds: u32,
        /// Seconds since the epoch when the search began.
        now: i64,
    },
    /// A header field with this name contains the text. An empty text matches if the field is present.
    Header {
        /// Field name.
        name: String,
        /// Decoded text.
        value: String,
    },
    /// The body contains the text.
    Body(String),
    /// Header or body contains the text.
    Text(String),
    /// Every word of the text, or a similar word, occurs in any order and form (FUZZY, RFC 6203).
    Fuzzy(TextScope, String),
    /// What a reader sees contains the text, whatever its accents and line breaks. JMAP searches in this way.
    Visible(TextScope, String),
    /// The message changed at or after this (RFC 7162 §3.1.5).
    ModSeq(ModSeq),
    /// EMAILID (RFC 8474 §5.1).
    EmailId(EmailId),
    /// THREADID (RFC 8474 §5.2).
    ThreadId(ThreadId),
}

impl SearchKey {
    /// Returns the same condition as of another time, in seconds since the epoch.
    #[must_use]
    pub fn as_of(&self, now: i64) -> Self {
        match self {
            Self::And(keys) => Self::And(keys.iter().map(|key| key.as_of(now)).collect()),
            Self::Or(keys) => Self::Or(Box::new((keys.0.as_of(now), keys.1.as_of(now)))),
            Self::Not(key) => Self::Not(Box::new(key.as_of(now))),
            Self::Younger { seconds, .. } => Self::Younger { seconds: *seconds, now },
            Self::All
            | Self::Uids(_)
            | Self::Flag(_)
            | Self::Keyword(_)
            | Self::Date(..)
            | Self::Size(..)
            | Self::Header { .. }
            | Self::Body(_)
            | Self::Text(_)
            | Self::Fuzzy(..)
            | Self::Visible(..)
            | Self::ModSeq(_)
            | Self::EmailId(_)
            | Self::ThreadId(_) => self.clone(),
        }
    }

    /// Returns whether the result can change merely because time passes.
    #[must_use]
    pub fn depends_on_time(&self) -> bool {
        self.as_of(0) != self.as_of(1)
    }

    /// Returns whether the result depends on how message content is parsed and decoded.
    #[must_use]
    pub fn depends_on_parser(&self) -> bool {
        match self {
            Self::And(keys) => keys.iter().any(Self::depends_on_parser),
            Self::Or(keys) => keys.0.depends_on_parser() || keys.1.depends_on_parser(),
            Self::Not(key) => key.depends_on_parser(),
            Self::Date(field, ..) => *field == DateField::Sent,
            Self::Header { .. }
            | Self::Body(_)
            | Self::Text(_)
            | Self::Fuzzy(..)
            | Self::Visible(..)
            | Self::ThreadId(_) => true,
            Self::All
            | Self::Uids(_)
            | Self::Flag(_)
            | Self::Keyword(_)
            | Self::Size(..)
            | Self::Younger { .. }
            | Self::ModSeq(_)
            | Self::EmailId(_) => false,
        }
    }
}

/// How texts are compared (RFC 4790).
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Comparator {
    /// Ignores case and compatibility forms (`i;unicode-casemap`, RFC 5051).
    #[default]
    UnicodeCasemap,
    /// Ignores the case of US-ASCII letters (`i;ascii-casemap`).
    AsciiCasemap,
}

/// A search of one mailbox.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SearchProgram {
    /// The condition.
    pub key: SearchKey,
    /// The collation for matching and sorting.
    pub comparator: Comparator,
    /// Restricts the search to the messages that the session knows about.
    pub within: UidSet,
    /// The sort criteria, most significant first. If empty, the result ascends by UID.
    pub order: Vec<SortCriterion>,
    /// Whether to return relevancy scores.
    pub relevancy: bool,
}

/// A sort criterion (RFC 5256 §3, RFC 5957 §3).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SortCriterion {
    /// The value that is compared.
    pub key: SortKey,
    /// Whether to sort in descending order.
    pub reverse: bool,
}

/// A message attribute to sort by.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum SortKey {
    /// INTERNALDATE.
    Arrival,
    /// The mailbox of the first address in `Cc:`.
    Cc,
    /// `Date:`, or INTERNALDATE without a valid one.
    Date,
    /// The mailbox of the first address in `From:`.
    From,
    /// RFC822.SIZE.
    Size,
    /// The base subject.
    Subject,
    /// The mailbox of the first address in `To:`.
    To,
    /// The display name of the first sender.
    DisplayFrom,
    /// The display name of the first recipient.
    DisplayTo,
    /// The relevancy score, best first (RFC 6203 §6).
    Relevancy,
}

/// A threading algorithm.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ThreadAlgorithm {
    /// By base subject (ORDEREDSUBJECT, RFC 5256 §3).
    OrderedSubject,
    /// By references, then by base subject (REFERENCES, RFC 5256 §3).
    References,
    /// By references only (REFS, draft-ietf-morg-inthread §4).
    Refs,
}

/// A THREAD query on one mailbox.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ThreadProgram {
    /// The threading algorithm.
    pub algorithm: ThreadAlgorithm,
    /// Selects the messages.
    pub key: SearchKey,
    /// The collation for matching and for subjects.
    pub comparator: Comparator,
    /// Restricts the query to the messages that the session knows about.
    pub within: UidSet,
}

/// One message in the flattened list of threads. Threads follow one another, and within a thread each message follows
/// its parent.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ThreadMember {
    /// The message; `None` for a parent that is not in the result, which occurs only at the root of a thread.
    pub uid: Option<Uid>,
    /// The number of ancestors in the thread.
    pub depth: u32,
}

/// The result of a search.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct SearchResult {
    /// UIDs that match.
    pub uids: UidSet,
    /// The matching UIDs in the requested order; empty if that is UID order.
    pub order: Vec<Uid>,
    /// The highest modification sequence among them (RFC 7162 §3.1.5).
    pub highest_modseq: Option<ModSeq>,
    /// The relevancy score of each, from 1 to 100, in result order; empty unless requested.
    pub relevancy: Vec<u8>,
}
