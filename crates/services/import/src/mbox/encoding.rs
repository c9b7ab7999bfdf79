//! The reversible form in which an export writes a message: mboxrd, with a header field for what mboxrd cannot express.

use std::io::{self, Write};

use jiff::Timestamp;
use mailstore::flags::{NamedFlags, SystemFlag};
use mailstore::import::Uidl;
use mailstore::ports::MessageWithContent;
use mailstore::time::InternalDate;

use crate::mbox::status::is_one_of;
use crate::message::with_crlf;

/// Fields that mbox readers interpret and hide.
pub(super) const STATUS_FIELDS: [&str; 8] = [
    "x-imapbase",
    "x-imap",
    "x-uid",
    "status",
    "x-status",
    "x-keywords",
    "x-mozilla-status",
    "content-length",
];
/// The last field that an export adds. The message follows it.
const MARKER: &str = "X-Facteur-Export:";
/// Prefix for a message's own status fields, so that no reader takes them for flags.
const QUOTED: &str = "X-Facteur-Quoted-";

/// The content of the [`MARKER`] field.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Encoding {
    /// INTERNALDATE with its zone, which the separator lacks.
    pub(super) date: InternalDate,
    pub(super) uidl: Option<Uidl>,
    /// Number of lines after the first blank line, with the one that ends the message. It reveals a truncated file.
    pub(super) lines: u64,
    /// Line endings are unchanged, because not all of them are a plain CRLF.
    is_raw: bool,
    /// The final line ending was added.
    is_unterminated: bool,
}

/// Writes a message with its separator. `base` is the value of `X-IMAPbase`, for the first message of a file.
pub(super) fn encode(
    out: &mut impl Write,
    message: &MessageWithContent,
    base: Option<&str>,
) -> io::Result<()> {
    let encoding = Encoding::of(message);
    let time = Timestamp::from_second(message.internal_date.seconds.max(0)).unwrap_or_default();
    writeln!(out, "From MAILER-DAEMON {}", time.strftime("%a %b %e %H:%M:%S %Y"))?;
    if let Some(base) = base {
        writeln!(out, "X-IMAPbase: {base}")?;
    }
    if let Some(uid) = message.uid {
        writeln!(out, "X-UID: {}", uid.get())?;
    }
    write_flags(out, &message.flags)?;
    encoding.write(out)?;
    let mut is_header = true;
    for line in message.content.split_inclusive(|byte| *byte == b'\n') {
        is_header &= !is_blank(line);
        if needs_quote(line) {
            out.write_all(b">")?;
        } else if is_header && (is_status(line) || starts_with(line, QUOTED) || starts_with(line, MARKER)) {
            out.write_all(QUOTED.as_bytes())?;
        }
        match line.strip_suffix(b"\r\n") {
            Some(text) if !encoding.is_raw => out.write_all(text).and_then(|()| out.write_all(b"\n"))?,
            Some(_) | None => out.write_all(line)?,
        }
    }
    out.write_all(if encoding.is_unterminated { b"\n\n" } else { b"\n" })
}

impl Encoding {
    fn of(message: &MessageWithContent) -> Self {
        let bytes = message.content.as_ref();
        let is_plain = |at: usize| {
            let before = bytes.get(..at).unwrap_or_default();
            before.ends_with(b"\r") && !before.ends_with(b"\r\r")
        };
        Self {
            date: message.internal_date,
            uidl: message.uidl.clone(),
            lines: bytes.split_inclusive(|byte| *byte == b'\n').skip_while(|line| !is_blank(line)).count()
                as u64,
            is_raw: !memchr::memchr_iter(b'\n', bytes).all(is_plain),
            is_unterminated: bytes.last().is_some_and(|last| *last != b'\n'),
        }
    }

    /// Parses the first line of a field; `None` if it is not the marker.
    pub(super) fn parse(field: &[u8]) -> Option<Self> {
        let line = field.strip_prefix(MARKER.as_bytes())?.split(|byte| *byte == b'\n').next()?;
        let words: Vec<&str> = std::str::from_utf8(line).ok()?.split_ascii_whitespace().collect();
        let value = |key: &str| words.iter().find_map(|word| word.strip_prefix(key));
        let position = value("order=").and_then(|position| position.parse().ok());
        let uidl = value("uidl=").and_then(Uidl::parse);
        Some(Self {
            date: InternalDate {
                seconds: value("date=")?.parse().ok()?,
                zone_minutes: value("zone=")?.parse().ok()?,
            },
            uidl: uidl.map(|uidl| position.into_iter().fold(uidl, Uidl::at)),
            lines: value("lines=")?.parse().ok()?,
            is_raw: words.contains(&"raw"),
            is_unterminated: words.contains(&"unterminated"),
        })
    }

    fn write(&self, out: &mut impl Write) -> io::Result<()> {
        write!(
            out,
            "{MARKER} date={} zone={} lines={}",
            self.date.seconds, self.date.zone_minutes, self.lines
        )?;
        let words = [
            self.uidl.as_ref().map(|uidl| format!("uidl={uidl}")),
            self.uidl.as_ref().and_then(Uidl::position).map(|position| format!("order={position}")),
            self.is_raw.then(|| "raw".to_owned()),
            self.is_unterminated.then(|| "unterminated".to_owned()),
        ];
        words.iter().flatten().try_for_each(|word| write!(out, " {word}"))?;
        writeln!(out)
    }

    /// Reverses [`encode`], given the text between the separator and the final blank line. It also drops status fields that
    /// mutt or Dovecot have added since.
    pub(super) fn decode(&self, text: &[u8]) -> bytes::Bytes {
        let mut message = Vec::with_capacity(text.len());
        let mut is_header = true;
        let mut is_dropped = false;
        for line in text.split_inclusive(|byte| *byte == b'\n') {
            is_header &= !is_blank(line);
            is_dropped = is_header && (is_status(line) || (is_dropped && is_continuation(line)));
            if is_dropped || (is_header && starts_with(line, MARKER)) {
                continue;
            }
            let field = if is_header { line.strip_prefix(QUOTED.as_bytes()) } else { None };
            message.extend_from_slice(field.unwrap_or_else(|| unquoted(line)));
        }
        message.pop_if(|last| self.is_unterminated && *last == b'\n');
        if self.is_raw { message.into() } else { with_crlf(message) }
    }
}

fn write_flags(out: &mut impl Write, flags: &NamedFlags) -> io::Result<()> {
    const LETTERS: [(SystemFlag, char); 4] = [
        (SystemFlag::Answered, 'A'),
        (SystemFlag::Flagged, 'F'),
        (SystemFlag::Deleted, 'D'),
        (SystemFlag::Draft, 'T'),
    ];
    let status = if flags.system.has(SystemFlag::Seen) { "RO" } else { "O" };
    let letters = LETTERS.iter().filter(|(flag, _)| flags.system.has(*flag));
    let letters: String = letters.map(|(_, letter)| *letter).collect();
    let keywords: Vec<&str> = flags.keywords.iter().map(|keyword| keyword.as_str()).collect();
    writeln!(out, "Status: {status}\nX-Status: {letters}\nX-Keywords: {}", keywords.join(" "))
}

/// Removes one level of mboxrd quoting from a line.
pub(super) fn unquoted(line: &[u8]) -> &[u8] {
    line.strip_prefix(b">").filter(|rest| needs_quote(rest)).unwrap_or(line)
}

fn needs_quote(line: &[u8]) -> bool {
    let quotes = line.iter().take_while(|byte| **byte == b'>').count();
    line.get(quotes..).is_some_and(|text| text.starts_with(b"From "))
}

pub(super) fn is_blank(line: &[u8]) -> bool {
    matches!(line, b"\n" | b"\r\n")
}

pub(super) fn is_continuation(line: &[u8]) -> bool {
    matches!(line.first(), Some(b' ' | b'\t'))
}

/// Returns the name of the header field that a line starts (RFC 5322 §2.2).
pub(super) fn field_name(line: &[u8]) -> Option<&[u8]> {
    let name = line.get(..memchr::memchr(b':', line)?)?.trim_ascii_end();
    Some(name).filter(|name| !name.is_empty() && name.iter().all(u8::is_ascii_graphic))
}

fn is_status(line: &[u8]) -> bool {
    field_name(line).is_some_and(|name| is_one_of(name, &STATUS_FIELDS))
}

fn starts_with(line: &[u8], prefix: &str) -> bool {
    line.starts_with(prefix.as_bytes())
}
