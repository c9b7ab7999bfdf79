//! ENVELOPE (RFC 3501 §7.4.2): header text is unfolded but not RFC 2047 decoded.

use std::borrow::Cow;
use std::ops::Range;

use imap_wire::encode::{list_close, list_open, nil, nstring, space, string};

use crate::header::address::{Address, Mailbox, parse_addresses};
use crate::header::field::{Field, fields};
use crate::limits::HEADER_PARSE_BYTES_MAX;

/// Placeholder for a missing local part, since NIL would denote a group.
const MISSING_LOCAL: &[u8] = b"MISSING_MAILBOX";
/// Placeholder for a missing domain.
const MISSING_DOMAIN: &[u8] = b"MISSING_DOMAIN";

/// The fields of an envelope.
#[derive(Debug, Clone, Default)]
pub(crate) struct Envelope {
    pub date: Option<Vec<u8>>,
    pub subject: Option<Vec<u8>>,
    pub from: Vec<Address>,
    pub sender: Vec<Address>,
    pub reply_to: Vec<Address>,
    pub to: Vec<Address>,
    pub cc: Vec<Address>,
    pub bcc: Vec<Address>,
    pub in_reply_to: Option<Vec<u8>>,
    pub message_id: Option<Vec<u8>>,
    /// Not part of ENVELOPE; kept for the thread keys.
    pub references: Option<Vec<u8>>,
}

/// Whether address lists are read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Addresses {
    Read,
    LeftOut,
}

/// Reads the envelope fields of a header block, the address lists among them if they are `wanted`.
pub(crate) fn parse_envelope(header: &[u8], wanted: Addresses) -> Envelope {
    let mut envelope = Envelope::default();
    let parsed = header.get(..HEADER_PARSE_BYTES_MAX).unwrap_or(header);
    for field in fields(parsed) {
        envelope.add(&field, wanted);
    }
    envelope
}

impl Envelope {
    fn add(&mut self, field: &Field<'_>, wanted: Addresses) {
        match field.lower_name().as_slice() {
            b"date" => self.date = text(field),
            b"subject" => self.subject = Some(one_line(field)),
            b"in-reply-to" => self.in_reply_to = text(field),
            b"message-id" => self.message_id = text(field),
            b"references" => self.references = text(field),
            _ if wanted == Addresses::LeftOut => {}
            // RFC 5322 §3.6 allows each once; repeated fields are concatenated.
            b"from" => parse_addresses(field.body, &mut self.from),
            b"sender" => parse_addresses(field.body, &mut self.sender),
            b"reply-to" => parse_addresses(field.body, &mut self.reply_to),
            b"to" => parse_addresses(field.body, &mut self.to),
            b"cc" => parse_addresses(field.body, &mut self.cc),
            b"bcc" => parse_addresses(field.body, &mut self.bcc),
            _ => {}
        }
    }

    /// Appends `envelope` (RFC 3501 §9).
    ///
    /// `budget` limits the bytes of its address lists. The first list that exceeds it and all later ones are omitted,
    /// and the budget drops to zero.
    pub fn write(&self, out: &mut Vec<u8>, budget: &mut usize) {
        list_open(out);
        nstring(out, self.date.as_deref());
        space(out);
        nstring(out, self.subject.as_deref());
        space(out);
        let from = write_list(out, &self.from, budget);
        // "If the Sender or Reply-To lines are absent [...] or are present but empty, the server sets the
        // corresponding member of the envelope to be the same value as the from member" (RFC 3501 §7.4.2).
        for list in [&self.sender, &self.reply_to] {
            space(out);
            if list.is_empty() && from.len() < *budget {
                out.extend_from_within(from.clone());
                *budget -= from.len();
            } else {
                write_list(out, if list.is_empty() { &self.from } else { list }, budget);
            }
        }
        for list in [&self.to, &self.cc, &self.bcc] {
            space(out);
            write_list(out, list, budget);
        }
        space(out);
        nstring(out, self.in_reply_to.as_deref());
        space(out);
        nstring(out, self.message_id.as_deref());
        list_close(out);
    }
}

/// Returns the Subject field of an encoded envelope: `"(" env-date SP env-subject SP ... ")"` (RFC 3501 §9).
pub(crate) fn subject_of(encoded: &[u8]) -> Option<Cow<'_, [u8]>> {
    let (_, rest) = encoded_nstring(encoded.strip_prefix(b"(")?)?;
    let (subject, _) = encoded_nstring(rest.strip_prefix(b" ")?)?;
    subject
}

/// A parsed value and the remaining input.
type AndRest<'a, T> = (T, &'a [u8]);

/// Reads what [`nstring`] has written.
fn encoded_nstring(encoded: &[u8]) -> Option<AndRest<'_, Option<Cow<'_, [u8]>>>> {
    match encoded.first()? {
        b'"' => encoded_quoted(encoded.get(1..)?).map(|(text, rest)| (Some(text), rest)),
        b'{' => {
            let end = memchr::memchr(b'\n', encoded)?;
            let digits = encoded.get(1..end)?.strip_suffix(b"}\r")?;
            let length = std::str::from_utf8(digits).ok()?.parse().ok()?;
            let (text, rest) = encoded.get(end + 1..)?.split_at_checked(length)?;
            Some((Some(text.into()), rest))
        }
        _ => encoded.strip_prefix(b"NIL").map(|rest| (None, rest)),
    }
}

/// Parses a quoted string, starting after its opening quote.
fn encoded_quoted(encoded: &[u8]) -> Option<(Cow<'_, [u8]>, &[u8])> {
    let mut end = 0;
    loop {
        end += memchr::memchr2(b'"', b'\\', encoded.get(end..)?)?;
        if encoded.get(end) == Some(&b'"') {
            break;
        }
        end += 2;
    }
    let (text, rest) = encoded.split_at_checked(end)?;
    let mut is_escape = false;
    let is_meant = |byte: &u8| {
        is_escape = *byte == b'\\' && !is_escape;
        !is_escape
    };
    let text = match memchr::memchr(b'\\', text) {
        None => Cow::Borrowed(text),
        Some(_) => text.iter().copied().filter(is_meant).collect(),
    };
    Some((text, rest.get(1..)?))
}

fn text(field: &Field<'_>) -> Option<Vec<u8>> {
    Some(field.unfolded().into_owned())
}

/// Returns the subject unfolded, with runs of white space collapsed.
fn one_line(field: &Field<'_>) -> Vec<u8> {
    let unfolded = field.unfolded();
    let words = unfolded.split(|byte| matches!(byte, b' ' | b'\t' | b'\r')).filter(|word| !word.is_empty());
    let mut line = Vec::with_capacity(unfolded.len());
    for word in words {
        if !line.is_empty() {
            line.push(b' ');
        }
        line.extend_from_slice(word);
    }
    line
}

/// Appends an address list, or NIL if it exceeds the budget. Returns its range in `out`.
fn write_list(out: &mut Vec<u8>, list: &[Address], budget: &mut usize) -> Range<usize> {
    let start = out.len();
    write_addresses(out, if *budget == 0 { &[] } else { list });
    *budget = budget.saturating_sub(out.len() - start);
    if *budget == 0 {
        out.truncate(start);
        nil(out);
    }
    start..out.len()
}

fn write_addresses(out: &mut Vec<u8>, list: &[Address]) {
    if list.is_empty() {
        return nil(out);
    }
    list_open(out);
    for address in list {
        match address {
            Address::Mailbox(mailbox) => write_mailbox(out, mailbox),
            Address::GroupStart(name) => write_address(out, [None, None, Some(name), None]),
            Address::GroupEnd => write_address(out, [None; 4]),
        }
    }
    list_close(out);
}

fn write_mailbox(out: &mut Vec<u8>, mailbox: &Mailbox) {
    let local = mailbox.local.as_slice();
    let domain = mailbox.domain.as_slice();
    write_address(
        out,
        [
            mailbox.name.as_deref(),
            mailbox.route.as_deref(),
            Some(if local.is_empty() { MISSING_LOCAL } else { local }),
            Some(if domain.is_empty() { MISSING_DOMAIN } else { domain }),
        ],
    );
}

/// `address = "(" addr-name SP addr-adl SP addr-mailbox SP addr-host ")"` (RFC 3501 §9)
fn write_address(out: &mut Vec<u8>, [name, route, local, domain]: [Option<&[u8]>; 4]) {
    list_open(out);
    nstring(out, name);
    space(out);
    nstring(out, route);
    space(out);
    match local {
        Some(local) => string(out, local),
        None => nil(out),
    }
    space(out);
    nstring(out, domain);
    list_close(out);
}
