//! SEARCH keys as a tree.

use crate::encode::number;
use crate::types::{Atom, Date, Flag, Keyword, MessageSet, ModSeq};
use std::num::NonZeroU32;
use std::ops::RangeInclusive;

/// Maximum nesting depth of search keys, which bounds recursion over a [`SearchKey`].
pub const SEARCH_DEPTH_MAX: usize = 50;
/// Maximum number of alternatives that nested ORs join. They are parsed into a balanced tree.
pub const SEARCH_ALTERNATIVES_MAX: usize = 10_000;

/// Text to search for: the client's bytes in the charset of the command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SearchText(pub Vec<u8>);

/// The charset of a SEARCH, which says how to read each [`SearchText`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Charset {
    /// `US-ASCII`
    UsAscii,
    /// `UTF-8`, also when the command names none: every US-ASCII text is UTF-8.
    Utf8,
    /// Another label, in upper case. The consumer responds with `NO [BADCHARSET]` if it is unsupported.
    Other(String),
}

/// The header field of a HEADER search.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SearchHeader {
    /// The field's name as the client wrote it.
    pub name: Vec<u8>,
    /// The text to find in the field; empty finds every message that has the field.
    pub text: SearchText,
}

/// The metadata entry of a MODSEQ search (RFC 7162 §3.1.5): a flag and its entry type. A server with one mod-sequence
/// per message may ignore it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ModSeqEntry {
    /// The flag of `/flags/...`.
    pub flag: Flag,
    /// `priv`, `shared` or `all`.
    pub kind: EntryKind,
}

/// `entry-type-req = "priv" / "shared" / "all"` (RFC 7162 §7)
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EntryKind {
    /// `priv`
    Private,
    /// `shared`
    Shared,
    /// `all`
    All,
}

/// The name of a search that is stored on the server.
///
/// `filter-name = 1*<any ATOM-CHAR except "/">` (RFC 5466 §4)
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FilterName(Atom);

impl FilterName {
    /// Parses a filter name. Returns `None` if `bytes` violate the grammar.
    pub fn new(bytes: &[u8]) -> Option<Self> {
        Atom::new(bytes).filter(|name| !name.as_str().contains('/')).map(Self)
    }

    /// Returns the name as text, in the case that the client used.
    pub fn as_str(&self) -> &str {
        self.0.as_str()
    }
}

/// One search key, or several that must all hold.
///
/// `search-key` (RFC 3501 §9), with those of RFC 5032 §4, RFC 5466 §4, RFC 6203 §7, RFC 7162 §7, RFC 8474 §7 and RFC 8514 §5.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SearchKey {
    /// All of these: a parenthesised list, or the keys of the command.
    And(Vec<SearchKey>),
    /// `OR`
    Or(Box<SearchKey>, Box<SearchKey>),
    /// `NOT`
    Not(Box<SearchKey>),
    /// `FUZZY` (RFC 6203 §3): matches the key approximately.
    Fuzzy(Box<SearchKey>),
    /// `FILTER` (RFC 5466 §3.1): the search stored under this name.
    Filter(FilterName),
    /// `ALL`
    All,
    /// Messages by sequence number, or the saved result.
    Sequence(MessageSet),
    /// `UID`
    Uid(MessageSet),
    /// `ANSWERED`, `DELETED`, `DRAFT`, `FLAGGED`, `SEEN` or `KEYWORD`.
    Flag(Flag),
    /// `UNANSWERED`, `UNDELETED`, `UNDRAFT`, `UNFLAGGED`, `UNSEEN` or `UNKEYWORD`.
    NoFlag(Flag),
    /// `RECENT`
    Recent,
    /// `NEW`: RECENT UNSEEN.
    New,
    /// `OLD`: NOT RECENT.
    Old,
    /// `BCC`
    Bcc(SearchText),
    /// `BODY`
    Body(SearchText),
    /// `CC`
    Cc(SearchText),
    /// `FROM`
    From(SearchText),
    /// `HEADER`
    Header(SearchHeader),
    /// `SUBJECT`
    Subject(SearchText),
    /// `TEXT`
    Text(SearchText),
    /// `TO`
    To(SearchText),
    /// `BEFORE`, by INTERNALDATE.
    Before(Date),
    /// `ON`, by INTERNALDATE.
    On(Date),
    /// `SINCE`, by INTERNALDATE.
    Since(Date),
    /// `SENTBEFORE`, by the Date field.
    SentBefore(Date),
    /// `SENTON`, by the Date field.
    SentOn(Date),
    /// `SENTSINCE`, by the Date field.
    SentSince(Date),
    /// `SAVEDBEFORE`, by the time of saving (RFC 8514 §4.3).
    SavedBefore(Date),
    /// `SAVEDON`, by the time of saving (RFC 8514 §4.3).
    SavedOn(Date),
    /// `SAVEDSINCE`, by the time of saving (RFC 8514 §4.3).
    SavedSince(Date),
    /// `SAVEDATESUPPORTED` (RFC 8514 §4.3)
    SaveDateSupported,
    /// `LARGER`, in bytes.
    Larger(u64),
    /// `SMALLER`, in bytes.
    Smaller(u64),
    /// `OLDER`, in seconds before now (RFC 5032).
    Older(NonZeroU32),
    /// `YOUNGER`, in seconds before now (RFC 5032).
    Younger(NonZeroU32),
    /// `MODSEQ` (RFC 7162 §3.1.5)
    ModSeq(Option<ModSeqEntry>, ModSeq),
    /// `UIDAFTER` (RFC 9738 §3): UIDs above this.
    UidAfter(NonZeroU32),
    /// `UIDBEFORE` (RFC 9738 §3): UIDs below this.
    UidBefore(NonZeroU32),
    /// `EMAILID` (RFC 8474 §5.3)
    EmailId(String),
    /// `THREADID` (RFC 8474 §5.3)
    ThreadId(String),
}

impl SearchKey {
    /// Returns the key for `KEYWORD keyword`.
    pub fn keyword(keyword: Keyword) -> Self {
        Self::Flag(Flag::Keyword(keyword))
    }

    /// Returns whether `test` is true for any key in the tree.
    pub fn any(&self, test: &mut impl FnMut(&Self) -> bool) -> bool {
        test(self)
            || match self {
                Self::And(keys) => keys.iter().any(|key| key.any(test)),
                Self::Or(left, right) => left.any(test) || right.any(test),
                Self::Not(key) | Self::Fuzzy(key) => key.any(test),
                _ => false,
            }
    }

    /// Returns a copy of the tree in which each key is replaced by the result of `other`, if that is `Some`.
    #[must_use]
    pub fn replaced(&self, other: &mut impl FnMut(&Self) -> Option<Self>) -> Self {
        if let Some(key) = other(self) {
            return key;
        }
        match self {
            Self::And(keys) => Self::And(keys.iter().map(|key| key.replaced(other)).collect()),
            Self::Or(left, right) => {
                Self::Or(Box::new(left.replaced(other)), Box::new(right.replaced(other)))
            }
            Self::Not(key) => Self::Not(Box::new(key.replaced(other))),
            Self::Fuzzy(key) => Self::Fuzzy(Box::new(key.replaced(other))),
            key => key.clone(),
        }
    }

    /// Returns the nesting depth: the number of keys that enclose the innermost one.
    pub fn depth(&self) -> usize {
        match self {
            Self::And(keys) => 1 + keys.iter().map(Self::depth).max().unwrap_or(0),
            Self::Or(left, right) => 1 + left.depth().max(right.depth()),
            Self::Not(key) | Self::Fuzzy(key) => 1 + key.depth(),
            _ => 0,
        }
    }
}

/// The result options of an extended SEARCH or SORT, including whether to send later updates.
///
/// `search-return-opts` (RFC 4731 §4, RFC 5182 §4, RFC 5267 §5). `RETURN ()` means ALL, which the parser sets.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct SearchReturn {
    /// `MIN`
    pub min: bool,
    /// `MAX`
    pub max: bool,
    /// `ALL`
    pub all: bool,
    /// `COUNT`
    pub count: bool,
    /// `SAVE`
    pub save: bool,
    /// `RELEVANCY` (RFC 6203 §4)
    pub relevancy: bool,
    /// `PARTIAL` (RFC 9394 §3.1); never with `ALL`.
    pub partial: Option<PartialRange>,
    /// `CONTEXT` (RFC 5267 §4.2): a hint that the client will repeat the search.
    pub context: bool,
    /// `UPDATE` (RFC 5267 §4.3)
    pub update: bool,
}

/// A range of positions in a result list, counted from one end.
///
/// `partial-range = partial-range-first / partial-range-last` (RFC 9394 §4)
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PartialRange {
    end: ResultEnd,
    nearest: NonZeroU32,
    farthest: NonZeroU32,
}

/// The end of a list from which positions are counted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ResultEnd {
    /// `1` is the first result.
    First,
    /// `-1` is the last result.
    Last,
}

impl PartialRange {
    /// Returns the inclusive range between two positions, given in either order.
    pub fn new(end: ResultEnd, one: NonZeroU32, other: NonZeroU32) -> Self {
        Self { end, nearest: one.min(other), farthest: one.max(other) }
    }

    /// Resolves the range against `count` results, as 1-based positions from the start. Returns `None` if it selects
    /// nothing.
    pub fn among(self, count: u32) -> Option<RangeInclusive<u32>> {
        let nearest = self.nearest.get();
        let farthest = self.farthest.get().min(count);
        if nearest > count {
            return None;
        }
        Some(match self.end {
            ResultEnd::First => nearest..=farthest,
            ResultEnd::Last => count - farthest + 1..=count - nearest + 1,
        })
    }

    /// Appends the range as commands and responses write it.
    pub fn encode(self, out: &mut Vec<u8>) {
        for (separator, position) in [("", self.nearest), (":", self.farthest)] {
            out.extend_from_slice(separator.as_bytes());
            if self.end == ResultEnd::Last {
                out.push(b'-');
            }
            number(out, u64::from(position.get()));
        }
    }
}

/// A sort criterion (RFC 5256 §3).
///
/// `sort-criterion = ["REVERSE" SP] sort-key` (RFC 5256 §5)
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SortCriterion {
    /// The key to sort by.
    pub key: SortKey,
    /// `REVERSE`
    pub reverse: bool,
}

/// `sort-key` (RFC 5256 §5, RFC 5957 §5, RFC 6203 §7)
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SortKey {
    /// `ARRIVAL`: INTERNALDATE.
    Arrival,
    /// `CC`
    Cc,
    /// `DATE`: the Date field.
    Date,
    /// `DISPLAYFROM` (RFC 5957 §4)
    DisplayFrom,
    /// `DISPLAYTO` (RFC 5957 §4)
    DisplayTo,
    /// `FROM`
    From,
    /// `RELEVANCY` (RFC 6203 §6): how well the message matches.
    Relevancy,
    /// `SIZE`
    Size,
    /// `SUBJECT`: the base subject.
    Subject,
    /// `TO`
    To,
}

impl SortKey {
    /// Every key.
    pub const ALL: [Self; 10] = [
        Self::Arrival,
        Self::Cc,
        Self::Date,
        Self::DisplayFrom,
        Self::DisplayTo,
        Self::From,
        Self::Relevancy,
        Self::Size,
        Self::Subject,
        Self::To,
    ];

    /// Returns the key's name.
    pub fn name(self) -> &'static str {
        match self {
            Self::Arrival => "ARRIVAL",
            Self::Cc => "CC",
            Self::Date => "DATE",
            Self::DisplayFrom => "DISPLAYFROM",
            Self::DisplayTo => "DISPLAYTO",
            Self::From => "FROM",
            Self::Relevancy => "RELEVANCY",
            Self::Size => "SIZE",
            Self::Subject => "SUBJECT",
            Self::To => "TO",
        }
    }
}

/// A threading algorithm (RFC 5256 §3).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ThreadAlgorithm {
    /// `ORDEREDSUBJECT`
    OrderedSubject,
    /// `REFERENCES`
    References,
    /// `REFS` (draft-ietf-morg-inthread §4)
    Refs,
}

impl ThreadAlgorithm {
    /// Every algorithm.
    pub const ALL: [Self; 3] = [Self::OrderedSubject, Self::References, Self::Refs];

    /// Returns the algorithm's name.
    pub fn name(self) -> &'static str {
        match self {
            Self::OrderedSubject => "ORDEREDSUBJECT",
            Self::References => "REFERENCES",
            Self::Refs => "REFS",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// RFC 9394 §3.1: the range is clamped to the results, whichever end it is counted from.
    #[test]
    fn positions_are_counted_from_either_end() {
        let check = |end, one: u32, other: u32, count, expected| {
            let position = |number| NonZeroU32::new(number).expect("not zero");
            let range = PartialRange::new(end, position(one), position(other));
            assert_eq!(range.among(count), expected, "{range:?} of {count}");
        };
        check(ResultEnd::First, 1, 5, 9, Some(1..=5));
        check(ResultEnd::First, 5, 1, 3, Some(1..=3));
        check(ResultEnd::First, 4, 9, 3, None);
        check(ResultEnd::Last, 1, 3, 9, Some(7..=9));
        check(ResultEnd::Last, 3, 2, 9, Some(7..=8));
        check(ResultEnd::Last, 1, u32::MAX, 2, Some(1..=2));
        check(ResultEnd::Last, 3, 4, 2, None);
        check(ResultEnd::First, 1, 1, 0, None);
    }
}
