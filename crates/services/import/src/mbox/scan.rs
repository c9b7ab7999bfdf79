//! Finds the messages of an mbox file.
//!
//! A file does not state its variant. Some writers quote body lines that start with `From `, some write `Content-Length`
//! instead, and some do neither. A correct `Content-Length` decides; otherwise each `From ` line is judged by its form and by
//! the lines around it. Where these disagree, the scanner records a [`Ambiguity`].

use std::collections::{BTreeMap, HashMap};
use std::io::{self, BufRead, Read, Seek, SeekFrom};

use mailstore::flags::NamedFlags;
use mailstore::time::InternalDate;
use mailstore::{Uid, UidValidity};

use crate::mbox::encoding::{STATUS_FIELDS, field_name, is_blank, is_continuation, unquoted};
use crate::mbox::separator::{FromLine, Sender};
use crate::mbox::status::{Status, Writer, is_envelope, is_one_of};
use crate::message::with_crlf;
use crate::state::digest;

/// Bytes of a line, and of a header, that identify a message.
const DIGEST_BYTES_MAX: usize = 256 * 1024;
/// Bytes of a header that are searched for status fields.
const HEADER_BYTES_MAX: usize = 1024 * 1024;
/// Fields of which nearly every message has two.
const COMMON_FIELDS: [&str; 8] =
    ["from", "to", "date", "subject", "message-id", "received", "return-path", "delivered-to"];
/// Fields that mbox writers put directly after their separator.
const LEADING_FIELDS: [&str; 4] = ["x-mozilla-status", "x-account-key", "x-gm-thrid", "x-gmail-labels"];

/// A message of an mbox file.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Entry {
    /// Offset of the line after the separator.
    pub(super) start: u64,
    pub(super) end: u64,
    pub(super) from: FromLine,
    pub(super) flags: NamedFlags,
    pub(super) uid: Option<Uid>,
    pub(super) writer: Writer,
    /// Whether `Content-Length` delimits the body, in which case no line of it is quoted.
    is_counted: bool,
    /// Digest of the header without its status fields.
    pub(super) header_digest: u64,
    /// Identifies the message within its file, from one run to the next.
    pub(super) digest: u64,
}

/// The result of scanning a file.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Contents {
    pub(super) uid_validity: Option<UidValidity>,
    pub(super) uid_next: Option<Uid>,
    pub(super) entries: Vec<Entry>,
    /// Line numbers at which the file may have been misread.
    pub(super) ambiguities: BTreeMap<Ambiguity, Vec<u64>>,
    /// Number of messages that were deleted in Thunderbird.
    pub(super) expunged: u64,
}

/// A reason why a file may have been misread.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Ambiguity {
    LeadingText,
    NoBlankLine,
    NoDate,
    NoHeader,
    Covered,
    Truncated,
}

impl Ambiguity {
    /// Returns whether messages may be missing, as opposed to being divided differently.
    pub(super) fn may_hide_mail(self) -> bool {
        matches!(self, Self::LeadingText | Self::Truncated)
    }

    /// Describes what was found and how it was interpreted.
    pub(super) fn description(self) -> &'static str {
        match self {
            Self::LeadingText => "the data before the first separator is not a message and was not imported",
            Self::NoBlankLine => {
                "a separator has no blank line before it; it was taken as the start of a message"
            }
            Self::NoDate => {
                "a `From ` line has no valid date but a header follows; it was taken as the start of a message"
            }
            Self::NoHeader => "a separator is not followed by a message header; it was kept as body text",
            Self::Covered => {
                "a separator is within the Content-Length of a message; it was kept as body text"
            }
            Self::Truncated => "the file ends in the middle of a message; the part that exists was imported",
        }
    }
}

/// Returns the first separator of a file; `None` if it has none.
pub(super) fn first_separator(file: &mut (impl BufRead + Seek)) -> io::Result<Option<FromLine>> {
    Scanner::new(file)?.first()
}

/// Returns whether Google Takeout wrote the first message of a file.
pub(super) fn is_takeout(file: &mut (impl BufRead + Seek)) -> io::Result<bool> {
    let mut scanner = Scanner::new(file)?;
    let Some(from) = scanner.first()? else {
        return Ok(false);
    };
    Ok(matches!(Status::parse(&scanner.header()?, from.sender).writer, Writer::Takeout(_)))
}

/// Scans a whole file.
pub(super) fn scan(file: &mut (impl BufRead + Seek)) -> io::Result<Contents> {
    let mut scanner = Scanner::new(file)?;
    let mut contents = Contents::default();
    let mut copies = HashMap::new();
    let mut base = None;
    let mut next = scanner.first()?;
    while let Some(from) = next {
        let start = scanner.position.offset;
        let header = scanner.header()?;
        let status = Status::parse(&header, from.sender);
        let body = scanner.body(&status)?;
        next = body.next;
        base.get_or_insert(status.base);
        contents.expunged += u64::from(status.is_expunged);
        if status.is_expunged || status.is_placeholder {
            continue;
        }
        let mut identity = stable_header(&header, &status.writer);
        let header_digest = digest(&identity);
        let copy = copies.entry(header_digest).or_insert(0_u32);
        *copy += 1;
        identity.extend(copy.to_be_bytes());
        // A later run must not mistake the complete message for this part of it.
        if body.is_truncated {
            identity.extend((body.end - start).to_be_bytes());
        }
        contents.entries.push(Entry {
            start,
            end: body.end,
            from,
            flags: status.flags,
            uid: if body.is_truncated { None } else { status.uid },
            writer: status.writer,
            is_counted: body.is_counted,
            header_digest,
            digest: digest(&identity),
        });
    }
    contents.ambiguities = scanner.ambiguities;
    contents.check_uids(base.flatten());
    Ok(contents)
}

impl Contents {
    /// Keeps only UIDs that ascend and were assigned according to the first message: senders write `X-UID` too.
    fn check_uids(&mut self, base: Option<(UidValidity, u32)>) {
        let mut previous = 0;
        let last = base.map_or(0, |(_, last)| last);
        for entry in &mut self.entries {
            entry.uid = entry.uid.filter(|uid| previous < uid.get() && uid.get() <= last);
            previous = entry.uid.map_or(previous, Uid::get);
        }
        self.uid_validity = base.map(|(validity, _)| validity);
        self.uid_next = Uid::new(last).and_then(Uid::next);
    }
}

impl Entry {
    /// Decodes the bytes from `start` to `end` into the message and its status. `None`: they are not those that were scanned.
    pub(super) fn decode(&self, text: &[u8]) -> Option<(bytes::Bytes, Status)> {
        let header = Scanner::new(&mut io::Cursor::new(text)).ok()?.header().ok()?;
        let is_same = digest(&stable_header(&header, &self.writer)) == self.header_digest;
        if !is_same || text.len() as u64 != self.end - self.start {
            return None;
        }
        let status = Status::parse(&header, self.from.sender);
        if let Writer::Facteur(encoding) = &self.writer {
            return Some((encoding.decode(text), status));
        }
        let mut message = status.strip(&header);
        let body = text.get(header.len()..).unwrap_or_default();
        for line in body.split_inclusive(|byte| *byte == b'\n') {
            message.extend_from_slice(if self.is_counted { line } else { unquoted(line) });
        }
        Some((with_crlf(message), status))
    }

    pub(super) fn date(&self) -> Option<InternalDate> {
        match &self.writer {
            Writer::Facteur(encoding) => Some(encoding.date),
            Writer::Unix | Writer::Thunderbird | Writer::Takeout(_) => self.from.date,
        }
    }
}

/// Returns the part of a header that survives changes of flags. State files hold digests of it, so for an existing kind of file
/// it must not change: the next run would import every message again.
fn stable_header(header: &[u8], writer: &Writer) -> Vec<u8> {
    let mut stable = Vec::new();
    let mut is_dropped = false;
    let is_labels =
        |name: &[u8]| matches!(writer, Writer::Takeout(_)) && is_one_of(name, &["x-gmail-labels"]);
    for line in header.split_inclusive(|byte| *byte == b'\n') {
        if !is_continuation(line) {
            is_dropped =
                field_name(line).is_some_and(|name| is_one_of(name, &STATUS_FIELDS) || is_labels(name));
        }
        if !is_dropped && stable.len() < DIGEST_BYTES_MAX {
            stable.extend_from_slice(line);
        }
    }
    stable
}

#[derive(Clone, Copy, Default)]
struct Position {
    offset: u64,
    /// Number of lines before `offset`.
    lines: u64,
}

/// The extent of a message body.
struct Body {
    end: u64,
    is_counted: bool,
    is_truncated: bool,
    next: Option<FromLine>,
}

/// What the lines after a `From ` line look like.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Following {
    Text,
    /// A header field, a blank line, or the end of the file.
    Field,
    /// A header with two of [`COMMON_FIELDS`].
    Header,
    /// One of [`LEADING_FIELDS`].
    WritersField,
}

struct Scanner<'f, F> {
    file: &'f mut F,
    size: u64,
    position: Position,
    /// The current line, cut at [`DIGEST_BYTES_MAX`].
    line: Vec<u8>,
    /// The first separator, which shows the style of the file.
    style: Option<FromLine>,
    ambiguities: BTreeMap<Ambiguity, Vec<u64>>,
}

impl<'f, F: BufRead + Seek> Scanner<'f, F> {
    fn new(file: &'f mut F) -> io::Result<Self> {
        let size = file.seek(SeekFrom::End(0))?;
        file.rewind()?;
        Ok(Self {
            file,
            size,
            position: Position::default(),
            line: Vec::new(),
            style: None,
            ambiguities: BTreeMap::new(),
        })
    }

    /// Reads the next line and returns the position before it; `None` at the end of the file.
    fn next_line(&mut self) -> io::Result<Option<Position>> {
        let before = self.position;
        self.line.clear();
        let mut length =
            self.file.by_ref().take(DIGEST_BYTES_MAX as u64).read_until(b'\n', &mut self.line)?;
        if length == DIGEST_BYTES_MAX && !self.line.ends_with(b"\n") {
            length += self.file.skip_until(b'\n')?;
        }
        self.position.offset += length as u64;
        self.position.lines += u64::from(length > 0);
        Ok((length > 0).then_some(before))
    }

    fn go_to(&mut self, position: Position) -> io::Result<()> {
        let distance = position.offset.wrapping_sub(self.position.offset);
        self.position = position;
        self.file.seek_relative(distance.cast_signed())
    }

    fn record_ambiguity(&mut self, ambiguity: Ambiguity) {
        self.ambiguities.entry(ambiguity).or_default().push(self.position.lines);
    }

    /// Advances past the first separator.
    fn first(&mut self) -> io::Result<Option<FromLine>> {
        let mut is_start = true;
        while self.next_line()?.is_some() {
            let line = self.line.trim_prefix("\u{feff}".as_bytes());
            let from = FromLine::parse(line);
            let is_empty = line.trim_ascii().is_empty();
            if let Some(from) = from {
                let needed = match (is_start, from.is_well_formed()) {
                    (true, true) => Some(Following::Text),
                    (true, false) => Some(Following::Field),
                    (false, true) => Some(Following::Header),
                    (false, false) => None,
                };
                let following = self.following()?;
                if needed.is_some_and(|needed| following >= needed) {
                    if !is_start {
                        self.record_ambiguity(Ambiguity::LeadingText);
                    }
                    self.style = Some(from);
                    return Ok(self.style);
                }
            }
            is_start &= is_empty;
        }
        Ok(None)
    }

    /// Reads a header, up to but without its blank line.
    fn header(&mut self) -> io::Result<Vec<u8>> {
        let mut header = Vec::new();
        let mut has_field = false;
        while let Some(before) = self.next_line()? {
            let is_next = has_field && FromLine::parse(&self.line).is_some_and(|from| from.date.is_some());
            let is_cut = self.position.offset - before.offset > self.line.len() as u64;
            if is_blank(&self.line) || is_next || is_cut || header.len() > HEADER_BYTES_MAX {
                self.go_to(before)?;
                break;
            }
            has_field |= !is_envelope(&self.line);
            header.extend_from_slice(&self.line);
        }
        Ok(header)
    }

    /// Advances from the end of a header past the next separator. The blank line before that belongs to neither message.
    fn body(&mut self, status: &Status) -> io::Result<Body> {
        let header_end = self.position;
        let has_body = self.next_line()?.is_some() && is_blank(&self.line);
        let start = if has_body { self.position } else { header_end };
        self.go_to(start)?;
        let claimed =
            if has_body { status.length.map(|length| start.offset.saturating_add(length)) } else { None };
        let counted = match claimed {
            Some(end) => self.is_message_end(end)?.then_some(end),
            None => None,
        };
        let is_ours = matches!(status.writer, Writer::Facteur(_));
        let mut end = if is_ours { header_end.offset } else { start.offset };
        let mut follows_blank = has_body;
        let mut next = None;
        while let Some(before) = self.next_line()? {
            let is_after_blank = std::mem::replace(&mut follows_blank, is_blank(&self.line));
            next = match (FromLine::parse(&self.line), counted) {
                (None, _) => None,
                (Some(from), Some(counted)) if before.offset >= counted => Some(from),
                (Some(from), Some(_)) => {
                    if !status.is_maintained && from.date.is_some() && self.following()? >= Following::Header
                    {
                        self.record_ambiguity(Ambiguity::Covered);
                    }
                    None
                }
                (Some(from), None) => self.is_separator(from, is_after_blank)?.then_some(from),
            };
            if next.is_some() {
                break;
            }
            end = if follows_blank { before.offset } else { self.position.offset };
        }
        let is_short = match &status.writer {
            Writer::Facteur(encoding) => !follows_blank || self.position.lines - start.lines < encoding.lines,
            Writer::Unix | Writer::Thunderbird | Writer::Takeout(_) => {
                status.is_maintained && claimed.is_some_and(|claimed| claimed > self.position.offset)
            }
        };
        let is_truncated = next.is_none() && counted.is_none() && (is_short || !self.ends_with_newline()?);
        if is_truncated {
            self.record_ambiguity(Ambiguity::Truncated);
        }
        Ok(Body { end: counted.unwrap_or(end), is_counted: counted.is_some(), is_truncated, next })
    }

    /// Decides whether the current line, which no `Content-Length` covers, starts a message.
    fn is_separator(&mut self, from: FromLine, follows_blank: bool) -> io::Result<bool> {
        let style = self.style.unwrap_or(from);
        if from.sender == Sender::Commit && style.sender != Sender::Commit {
            return Ok(false);
        }
        let following = self.following()?;
        let is_usual = from.date.is_some() || (from.sender == style.sender && style.date.is_none());
        let needed = if is_usual && from.is_well_formed() && follows_blank {
            Following::Field
        } else {
            Following::Header
        };
        let is_separator = following >= needed && (follows_blank || from.is_well_formed());
        match (is_separator, following) {
            (true, Following::WritersField) => {}
            (true, _) if !follows_blank => self.record_ambiguity(Ambiguity::NoBlankLine),
            (true, _) if !is_usual => self.record_ambiguity(Ambiguity::NoDate),
            (false, _) if from.date.is_some() => self.record_ambiguity(Ambiguity::NoHeader),
            (true | false, _) => {}
        }
        Ok(is_separator)
    }

    /// Classifies the next lines without consuming them.
    fn following(&mut self) -> io::Result<Following> {
        let here = self.position;
        let mut following = Following::Field;
        let mut fields = 0;
        let mut common = 0;
        while following == Following::Field && self.next_line()?.is_some() && !is_blank(&self.line) {
            let is_second_envelope = self.position.lines == here.lines + 1 && is_envelope(&self.line);
            match field_name(&self.line) {
                Some(name) if fields == 0 && is_one_of(name, &LEADING_FIELDS) => {
                    following = Following::WritersField
                }
                Some(name) => {
                    fields += 1;
                    common += usize::from(is_one_of(name, &COMMON_FIELDS));
                    following = if common == 2 { Following::Header } else { following };
                }
                None if is_second_envelope || (fields > 0 && is_continuation(&self.line)) => {}
                None if fields == 0 => following = Following::Text,
                None => break,
            }
        }
        self.go_to(here)?;
        Ok(following)
    }

    /// Returns whether an offset is followed by at most one line ending and then by a separator or the end of the file.
    fn is_message_end(&mut self, offset: u64) -> io::Result<bool> {
        if offset > self.size {
            return Ok(false);
        }
        let here = self.position;
        self.go_to(Position { offset: offset - 1, ..here })?;
        // The rest of the body's last line, and the blank line if there is one.
        self.next_line()?;
        let is_line_end = self.line.len() == 1 || self.line.get(1..).is_some_and(is_blank);
        if self.next_line()?.is_some_and(|line| line.offset == offset) && is_blank(&self.line) {
            self.next_line()?;
        }
        let is_end =
            self.line.is_empty() || FromLine::parse(&self.line).is_some_and(FromLine::is_well_formed);
        self.go_to(here)?;
        Ok(is_line_end && is_end)
    }

    /// Returns whether the file, which has been read to its end, ends with a complete line.
    fn ends_with_newline(&mut self) -> io::Result<bool> {
        let mut last = [0];
        self.file.seek_relative(-1)?;
        self.file.read_exact(&mut last)?;
        Ok(last == *b"\n")
    }
}

#[cfg(test)]
mod tests;
