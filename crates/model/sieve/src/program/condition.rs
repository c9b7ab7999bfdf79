//! Tests with their arguments.

use super::{FieldIndex, Test, Text, Variable};
use crate::context::VerdictKind;
use crate::extension::Extensions;
use crate::matching::{Comparator, MatchType, Pattern};

/// The kind of a test, with its arguments.
#[derive(Debug, Clone)]
pub(crate) enum TestKind {
    Constant(bool),
    Not(Box<Test>),
    All(Vec<Test>),
    Any(Vec<Test>),
    /// An unsupported test, which `ihave` allows to compile (RFC 5463 §4).
    Unsupported(String),
    /// The extensions to enable, or `None` if one is unsupported.
    Ihave(Option<Extensions>),
    Header(Box<HeaderTest>),
    Address(Box<AddressTest>),
    Envelope(Box<EnvelopeTest>),
    Exists {
        names: Vec<Text>,
        scope: Scope,
    },
    Size {
        over: bool,
        limit: u64,
    },
    Body(Box<BodyTest>),
    Date(Box<DateTest>),
    Duplicate(Box<DuplicateTest>),
    HasFlag {
        variables: Vec<Variable>,
        matcher: Matcher,
    },
    Texts {
        sources: Vec<Text>,
        matcher: Matcher,
    },
    ExternalTest(ExternalTest),
}

/// A test of state outside the message.
#[derive(Debug, Clone)]
pub(crate) enum ExternalTest {
    Environment {
        name: Text,
        matcher: Matcher,
    },
    MailboxExists(Vec<Text>),
    MailboxIdExists(Vec<Text>),
    SpecialUseExists {
        mailbox: Option<Text>,
        uses: Vec<Text>,
    },
    /// Of a mailbox, or of the server (RFC 5490 §3.3, §4.1).
    Metadata {
        mailbox: Option<Text>,
        name: Text,
        matcher: Matcher,
    },
    MetadataExists {
        mailbox: Option<Text>,
        names: Vec<Text>,
    },
    NotifyCapability {
        method: Text,
        capability: Text,
        matcher: Matcher,
    },
    ValidNotifyMethod(Vec<Text>),
    Verdict {
        about: VerdictKind,
        matcher: Matcher,
    },
    ValidList(Vec<Text>),
}

/// Keys, and how values are compared with them.
#[derive(Debug, Clone)]
pub(crate) struct Matcher {
    pub match_type: MatchType,
    pub comparator: Comparator,
    pub keys: Vec<Key>,
}

#[derive(Debug, Clone)]
pub(crate) enum Key {
    Compiled(Pattern),
    Interpolated(Text),
}

/// Which header a test examines (RFC 5703 §4).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Scope {
    /// The top-level header, regardless of the current part.
    #[default]
    Message,
    /// `:mime`: the current part's.
    Part,
    /// `:mime :anychild`: the headers of the current part and its descendants.
    Parts,
}

#[derive(Debug, Clone)]
pub(crate) struct HeaderTest {
    pub names: Vec<Text>,
    pub scope: Scope,
    pub field_index: Option<FieldIndex>,
    pub of_content: Option<ContentPart>,
    pub matcher: Matcher,
}

/// `MIMEOPTS`: the component of Content-Type or Content-Disposition to compare (RFC 5703 §4.1).
#[derive(Debug, Clone)]
pub(crate) enum ContentPart {
    Type,
    Subtype,
    ContentType,
    Parameters(Vec<Text>),
}

/// `ADDRESS-PART` (RFC 5228 §2.7.4, RFC 5233 §4)
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum AddressPart {
    #[default]
    All,
    Local,
    Domain,
    User,
    Detail,
}

#[derive(Debug, Clone)]
pub(crate) struct AddressTest {
    pub names: Vec<Text>,
    pub scope: Scope,
    pub field_index: Option<FieldIndex>,
    pub part: AddressPart,
    pub matcher: Matcher,
}

#[derive(Debug, Clone)]
pub(crate) struct EnvelopeTest {
    pub items: Vec<EnvelopeItem>,
    /// The time zone for formatting times.
    pub zone: Zone,
    pub part: AddressPart,
    pub matcher: Matcher,
}

/// `envelope-part` (RFC 5228 §5.4, RFC 6009)
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum EnvelopeItem {
    From,
    To,
    Notify,
    Ret,
    Orcpt,
    Envid,
    ByTimeAbsolute,
    ByTimeRelative,
    ByMode,
    ByTrace,
}

impl EnvelopeItem {
    /// Returns whether the item is an address.
    pub fn is_address(self) -> bool {
        matches!(self, Self::From | Self::To)
    }
}

#[derive(Debug, Clone)]
pub(crate) struct BodyTest {
    pub transform: BodyTransform,
    pub matcher: Matcher,
}

/// `BODY-TRANSFORM` (RFC 5173 §5)
#[derive(Debug, Clone)]
pub(crate) enum BodyTransform {
    Raw,
    Text,
    Content(Vec<Text>),
}

#[derive(Debug, Clone)]
pub(crate) struct DateTest {
    /// The field, or `None` for `currentdate`.
    pub header: Option<Text>,
    pub field_index: Option<FieldIndex>,
    pub zone: Zone,
    pub part: DatePart,
    pub matcher: Matcher,
}

/// The time zone in which a date is evaluated (RFC 5260 §4.1).
#[derive(Debug, Clone)]
pub(crate) enum Zone {
    /// The user's time zone.
    Local,
    Original,
    Given(Text),
}

/// `date-part` (RFC 5260 §4.2)
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DatePart {
    Year,
    Month,
    Day,
    Date,
    Julian,
    Hour,
    Minute,
    Second,
    Time,
    Iso8601,
    Std11,
    Zone,
    Weekday,
}

#[derive(Debug, Clone)]
pub(crate) struct DuplicateTest {
    pub handle: Option<Text>,
    pub source: DuplicateSource,
    pub seconds: Option<u64>,
    pub last: bool,
}

#[derive(Debug, Clone)]
pub(crate) enum DuplicateSource {
    Header(Text),
    UniqueId(Text),
}
