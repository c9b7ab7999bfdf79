//! Header fields in which mbox writers keep flags, UIDs and labels.
//!
//! A sender can put the same fields into a message. They are therefore interpreted only in the form and position in which the
//! program that stored the message writes them; all others stay in the message.

use std::ops::Range;

use mail_message::entity::{HeaderField, header_fields};
use mailstore::flags::{KEYWORDS_MAX, Keyword, NamedFlags};
use mailstore::import::Uidl;
use mailstore::{Uid, UidValidity};

use crate::flags::named;
use crate::mbox::encoding::{self, Encoding};
use crate::mbox::separator::Sender;
use crate::source::Alteration;

/// Fields that Thunderbird puts before a message's own.
const THUNDERBIRD_FIELDS: [&str; 5] =
    ["x-account-key", "x-uidl", "x-mozilla-status", "x-mozilla-status2", "x-mozilla-keys"];
/// Bits of `X-Mozilla-Status` (low half) and `X-Mozilla-Status2` (high half).
const MOZILLA_FLAGS: [(u32, &str); 6] = [
    (0x1, "\\Seen"),
    (0x2, "\\Answered"),
    (0x4, "\\Flagged"),
    (0x1000, "$Forwarded"),
    (0x20_0000, "\\Deleted"),
    (0x80_0000, "$MDNSent"),
];
const MOZILLA_EXPUNGED: u32 = 0x8;

/// The program that stored a message.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) enum Writer {
    /// mutt, procmail, Dovecot, UW IMAP, Apple Mail, and any program that is not recognized.
    #[default]
    Unix,
    Thunderbird,
    /// Google Takeout, with the decoded value of `X-Gmail-Labels`.
    Takeout(Option<String>),
    Facteur(Encoding),
}

/// What the writer of an mbox file recorded in the header of a message.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Status {
    pub(super) writer: Writer,
    pub(crate) flags: NamedFlags,
    /// Keywords that IMAP does not allow, or that exceed the limit of a mailbox.
    invalid_keywords: Vec<String>,
    pub(super) uid: Option<Uid>,
    pub(crate) uidl: Option<Uidl>,
    /// UIDVALIDITY and the last assigned UID. Only the first message of a file can state them.
    pub(super) base: Option<(UidValidity, u32)>,
    /// Size of the body according to `Content-Length`.
    pub(super) length: Option<u64>,
    /// Whether the header has fields of a program that also maintains `Content-Length`.
    pub(super) is_maintained: bool,
    /// Deleted in Thunderbird, and still in the file because the folder has not been compacted.
    pub(super) is_expunged: bool,
    /// The placeholder in which Dovecot and UW IMAP keep the UIDs of an empty mailbox.
    pub(super) is_placeholder: bool,
    /// Byte ranges of the header that are not part of the message.
    added: Vec<Range<usize>>,
}

/// The fields of a header with their positions.
struct Fields<'h>(Vec<(Range<usize>, HeaderField<'h>)>);

impl Status {
    /// Interprets the header at the start of `message`.
    pub(super) fn parse(message: &[u8], sender: Sender) -> Self {
        let fields = Fields::of(message);
        let mut status = Self { writer: fields.writer(sender), ..Self::default() };
        let envelope = fields.0.iter().take_while(|(_, field)| is_envelope(field.raw()));
        status.added.extend(envelope.map(|(range, _)| range.clone()));
        match status.writer.clone() {
            Writer::Unix => {
                status.read_unix(&fields);
                // mutt's labels are free text and visible to the user, so the field stays in the message.
                let labels = fields.first("x-label").unwrap_or_default();
                let labels = labels.split(',').map(str::trim);
                status.add_flags(labels.filter(|label| Keyword::new(label).is_some()).take(KEYWORDS_MAX));
            }
            Writer::Facteur(encoding) => {
                status.read_unix(&fields);
                status.length = None;
                status.uidl = encoding.uidl;
            }
            Writer::Thunderbird => status.read_thunderbird(&fields),
            Writer::Takeout(_) => {}
        }
        status
    }

    /// Interprets the header of a message that Thunderbird stored in a file of its own.
    pub(crate) fn of_thunderbird(message: &[u8]) -> Option<Self> {
        Some(Self::parse(message, Sender::Other)).filter(|status| status.writer == Writer::Thunderbird)
    }

    /// Returns an alteration for each keyword that cannot be kept.
    pub(crate) fn alterations(&self) -> Vec<Alteration> {
        let why = "not a valid IMAP keyword, or one too many";
        let keywords = self.invalid_keywords.iter().take(KEYWORDS_MAX);
        keywords.map(|keyword| Alteration::flag_dropped(keyword, why)).collect()
    }

    /// Returns the message without the fields that its writer added.
    pub(crate) fn strip(&self, message: &[u8]) -> Vec<u8> {
        let mut added = self.added.clone();
        added.sort_by_key(|range| range.start);
        let mut stripped = Vec::with_capacity(message.len());
        let mut at = 0;
        for range in added {
            stripped.extend_from_slice(message.get(at..range.start).unwrap_or_default());
            at = range.end;
        }
        stripped.extend_from_slice(message.get(at..).unwrap_or_default());
        stripped
    }

    /// These programs append their fields to the header, so the last field of each name counts.
    fn read_unix(&mut self, fields: &Fields<'_>) {
        let mut added = Vec::new();
        let mut take = |name: &str, is_valid: &dyn Fn(&str) -> bool| {
            let (range, field) = fields.named(name).last()?;
            let value = Some(raw_value(field)).filter(|value| is_valid(value))?;
            added.push(range.clone());
            Some(value)
        };
        let made_of = |letters: &'static str| move |value: &str| value.chars().all(|c| letters.contains(c));
        let digits = made_of("0123456789");
        let status = take("status", &made_of("RODUN"));
        // KMail and Solaris use more letters than those that stand for IMAP flags.
        let extended = take("x-status", &made_of("ADFTGKNOQRSU$")).unwrap_or_default();
        let keywords = take("x-keywords", &|_| true).unwrap_or_default();
        let uid = take("x-uid", &digits);
        let length = take("content-length", &digits);
        let base = take("x-imapbase", &|_| true);
        let placeholder = take("x-imap", &|_| true);
        self.added.extend(added);
        self.uid = uid.as_ref().and_then(|uid| Uid::new(uid.parse().ok()?));
        self.uidl = fields.first("x-uidl").as_deref().and_then(Uidl::parse);
        self.length = length.and_then(|length| length.parse().ok());
        self.is_maintained = status.is_some() || uid.is_some() || fields.first("lines").is_some();
        let is_internal = |subject: String| subject.contains("FOLDER INTERNAL DATA");
        self.is_placeholder = placeholder.is_some() && fields.first("subject").is_some_and(is_internal);
        self.base = base.or(placeholder).and_then(|base| {
            let mut numbers = base.split_ascii_whitespace().map(|word| word.parse::<u32>().ok());
            Some((UidValidity::new(numbers.next()??)?, numbers.next()??))
        });
        // Every program that writes `X-Status: D` also writes `Status`.
        let is_deleted = |status: &String| status.contains('D') || extended.contains('D');
        let flags = [
            (status.as_ref().is_some_and(|status| status.contains('R')), "\\Seen"),
            (status.as_ref().is_some_and(is_deleted), "\\Deleted"),
            (extended.contains('A'), "\\Answered"),
            (extended.contains('F'), "\\Flagged"),
            (extended.contains('T'), "\\Draft"),
        ];
        self.add_flags(flags.iter().filter(|(is_set, _)| *is_set).map(|(_, flag)| *flag));
        // IMAP servers, which also write `X-UID`, separate keywords by spaces. Other programs use commas too.
        let is_separator = |c: char| c.is_ascii_whitespace() || (c == ',' && uid.is_none());
        self.add_keywords(keywords.split(is_separator));
    }

    /// Thunderbird prepends its fields to the header, so the first field of each name counts.
    fn read_thunderbird(&mut self, fields: &Fields<'_>) {
        let mut take = |name: &str| {
            let (range, field) = fields.named(name).next()?;
            self.added.push(range.clone());
            Some(raw_value(field))
        };
        let mut bits = |name: &str| take(name).and_then(|value| u32::from_str_radix(&value, 16).ok());
        let low = bits("x-mozilla-status").unwrap_or(0) & 0xffff;
        let bits = low | (bits("x-mozilla-status2").unwrap_or(0) & !0xffff);
        let tags = take("x-mozilla-keys").unwrap_or_default();
        self.is_expunged = bits & MOZILLA_EXPUNGED != 0;
        self.uidl = fields.first("x-uidl").as_deref().and_then(Uidl::parse);
        let flags = MOZILLA_FLAGS.iter().filter(|(bit, _)| bits & bit != 0);
        self.add_flags(flags.map(|(_, flag)| *flag));
        self.add_keywords(tags.split_ascii_whitespace());
    }

    fn add_keywords<'k>(&mut self, keywords: impl Iterator<Item = &'k str>) {
        let keywords = keywords.filter(|keyword| !keyword.is_empty());
        let (mut valid, mut invalid): (Vec<_>, Vec<_>) =
            keywords.partition(|keyword| Keyword::new(keyword).is_some());
        invalid.extend(valid.drain(valid.len().min(KEYWORDS_MAX)..));
        self.add_flags(valid.into_iter());
        self.invalid_keywords.extend(invalid.into_iter().map(str::to_owned));
    }

    fn add_flags<'f>(&mut self, flags: impl Iterator<Item = &'f str>) {
        let known = crate::flags::names(&self.flags).map(str::to_owned);
        self.flags = named(known.chain(flags.map(str::to_owned)));
    }
}

impl<'h> Fields<'h> {
    fn of(message: &'h [u8]) -> Self {
        let mut at = 0;
        let fields = header_fields(message).map(|field| {
            let start = at;
            at += field.raw().len();
            (start..at, field)
        });
        Self(fields.collect())
    }

    fn named(&self, name: &str) -> impl Iterator<Item = &(Range<usize>, HeaderField<'h>)> {
        self.0.iter().filter(move |(_, field)| is_one_of(field.name(), &[name]))
    }

    fn first(&self, name: &str) -> Option<String> {
        self.named(name).next().map(|(_, field)| field.text())
    }

    /// Recognizes the writer by the fields that come first, which a sender cannot supply: the MTA prepends its own.
    fn writer(&self, sender: Sender) -> Writer {
        let fields = || {
            let fields = self.0.iter().map(|(_, field)| field);
            fields.skip_while(|field| is_envelope(field.raw()))
        };
        let after_status = fields().find(|field| !is_one_of(field.name(), &encoding::STATUS_FIELDS));
        if let Some(encoding) = after_status.and_then(|field| Encoding::parse(field.raw())) {
            return Writer::Facteur(encoding);
        }
        let mut leading = fields().take_while(|field| {
            // Netscape, which also wrote the placeholder, appended its fields.
            sender == Sender::Placeholder || is_one_of(field.name(), &THUNDERBIRD_FIELDS)
        });
        if leading.any(|field| is_one_of(field.name(), &["x-mozilla-status"])) {
            return Writer::Thunderbird;
        }
        let is_gmail = |field: &HeaderField<'_>| is_one_of(field.name(), &["x-gm-thrid", "x-gmail-labels"]);
        let is_refiled = ["status", "x-uid"].iter().any(|name| self.first(name).is_some());
        if matches!(sender, Sender::Gmail(_)) || (fields().next().is_some_and(is_gmail) && !is_refiled) {
            Writer::Takeout(self.first("x-gmail-labels"))
        } else {
            Writer::Unix
        }
    }
}

/// Returns whether a field name is in a list, ignoring case.
pub(super) fn is_one_of(name: &[u8], names: &[&str]) -> bool {
    names.iter().any(|known| name.eq_ignore_ascii_case(known.as_bytes()))
}

/// Returns whether a line is the separator of an mbox file that the message passed through earlier.
pub(super) fn is_envelope(line: &[u8]) -> bool {
    let rest = line.trim_prefix(b">").strip_prefix(b"From ");
    // `From : x` is the obsolete form of a field (RFC 5322 §4.5.2).
    rest.is_some_and(|rest| !rest.trim_ascii_start().starts_with(b":"))
}

/// Returns a field's value without decoding it: a keyword may look like an encoded word.
fn raw_value(field: &HeaderField<'_>) -> String {
    let value = field.raw().splitn(2, |byte| *byte == b':').nth(1);
    String::from_utf8_lossy(value.unwrap_or_default().trim_ascii()).into_owned()
}
