//! Sort keys: base subject (RFC 5256 §2.1) and addresses (RFC 5256 §3, RFC 5957 §3).

use crate::header::address::{Address, Mailbox};
use crate::header::encoded_word::decode_words;
use crate::limits::SORT_KEY_BYTES_MAX;
use crate::mime::envelope::{Addresses, Envelope, parse_envelope};
use crate::summary::SortKeys;
use crate::text::casemap::Casemap;

/// Maximum bytes of a header field used to compute a key.
const SOURCE_BYTES_MAX: usize = 4_000;

/// Owned [`SortKeys`] for any comparator. Summaries store them only for [`Casemap::Unicode`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HeaderKeys {
    pub(crate) base_subject: Vec<u8>,
    pub(crate) from: Vec<u8>,
    pub(crate) to: Vec<u8>,
    pub(crate) cc: Vec<u8>,
    pub(crate) display_from: Vec<u8>,
    pub(crate) display_to: Vec<u8>,
}

impl HeaderKeys {
    /// Returns the keys of a message with this header block.
    pub fn of(header: &[u8], casemap: Casemap) -> Self {
        Self::of_envelope(&parse_envelope(header, Addresses::Read), casemap)
    }

    pub(crate) fn of_envelope(envelope: &Envelope, casemap: Casemap) -> Self {
        let key = |text: &str| sort_key(casemap, text);
        Self {
            base_subject: key(&base_subject(envelope.subject.as_deref().unwrap_or_default())),
            from: key(&first_local_part(&envelope.from)),
            to: key(&first_local_part(&envelope.to)),
            cc: key(&first_local_part(&envelope.cc)),
            display_from: key(&display_name(&envelope.from)),
            display_to: key(&display_name(&envelope.to)),
        }
    }

    /// Returns the keys.
    pub fn view(&self) -> SortKeys<'_> {
        SortKeys {
            base_subject: &self.base_subject,
            from: &self.from,
            to: &self.to,
            cc: &self.cc,
            display_from: &self.display_from,
            display_to: &self.display_to,
        }
    }
}

/// Returns the stored form of a key: folded and truncated at a character boundary.
pub(crate) fn sort_key(casemap: Casemap, text: &str) -> Vec<u8> {
    let mut key = casemap.fold(text);
    key.truncate(key.floor_char_boundary(SORT_KEY_BYTES_MAX));
    key.into_bytes()
}

/// Returns the local part of the first address (RFC 5256 §3: "addr-mailbox of the first address"). That of a group is
/// its name, as in ENVELOPE.
fn first_local_part(list: &[Address]) -> String {
    match list.first() {
        Some(Address::Mailbox(mailbox)) => lossy(&mailbox.local),
        Some(Address::GroupStart(name)) => lossy(name),
        Some(Address::GroupEnd) | None => String::new(),
    }
}

/// Returns the display name of the first address, its address if it has none (RFC 5957 §3).
fn display_name(list: &[Address]) -> String {
    match list.first() {
        Some(Address::Mailbox(mailbox)) => shown(mailbox),
        Some(Address::GroupStart(name)) => lossy(name),
        Some(Address::GroupEnd) | None => String::new(),
    }
}

fn shown(mailbox: &Mailbox) -> String {
    let name = mailbox.name.as_ref().map(|name| decode_words(clip(name)));
    match name {
        Some(name) if !name.is_empty() => name,
        _ if mailbox.domain.is_empty() => lossy(&mailbox.local),
        _ => format!("{}@{}", lossy(&mailbox.local), lossy(&mailbox.domain)),
    }
}

fn lossy(bytes: &[u8]) -> String {
    String::from_utf8_lossy(clip(bytes)).into_owned()
}

fn clip(bytes: &[u8]) -> &[u8] {
    bytes.get(..SOURCE_BYTES_MAX).unwrap_or(bytes)
}

/// Returns the base subject of a raw Subject field (RFC 5256 §2.1): what is left without "Re:", "Fwd:",
/// mailing list tags and trailing "(fwd)".
pub(crate) fn base_subject(raw: &[u8]) -> String {
    stripped(&on_one_line(raw)).base.to_owned()
}

/// Returns whether a raw Subject marks a reply or forward (RFC 5256 §3), that is, whether extracting the base subject
/// removes such a marker.
pub(crate) fn is_reply(raw: &[u8]) -> bool {
    may_have_marks(raw) && stripped(&on_one_line(raw)).is_reply
}

/// Rules out most subjects without decoding them: every marker contains a colon or a parenthesis.
fn may_have_marks(raw: &[u8]) -> bool {
    let marks = |byte: &u8| matches!(byte, b':' | b'(');
    let is_hidden = |at: usize| {
        let behind = raw.get(at..).unwrap_or_default();
        // Encoded as `=3A` or `=28`, or by base64.
        matches!(
            behind,
            [b'=', b'3', b'A' | b'a', ..] | [b'=', b'2', b'8', ..] | [b'?', b'B' | b'b', b'?', ..]
        )
    };
    raw.iter().any(marks) || memchr::memchr2_iter(b'=', b'?', raw).any(is_hidden)
}

/// Step 1: encoded words are decoded, and white space runs become one space.
fn on_one_line(raw: &[u8]) -> String {
    let decoded = decode_words(clip(raw));
    let mut subject = String::with_capacity(decoded.len());
    for word in decoded.split_whitespace() {
        if !subject.is_empty() {
            subject.push(' ');
        }
        subject.push_str(word);
    }
    subject
}

/// A subject after steps 2 to 6.
struct Stripped<'s> {
    base: &'s str,
    is_reply: bool,
}

fn stripped(subject: &str) -> Stripped<'_> {
    let mut rest = subject.trim();
    let mut is_reply = false;
    loop {
        let without_trailers = cut_trailers(rest);
        is_reply |= without_trailers.len() < rest.len();
        let answered = cut_leaders(without_trailers);
        is_reply |= answered.len() < without_trailers.len();
        rest = cut_blobs(answered);
        // Step 6: unwrap "[fwd: subject]" and start over.
        match starts_with_ignoring_case(rest, "[fwd:").and_then(|inside| inside.strip_suffix(']')) {
            Some(inside) => (rest, is_reply) = (inside.trim(), true),
            None => return Stripped { base: rest, is_reply },
        }
    }
}

/// Step 2: `subj-trailer = "(fwd)" / WSP` (RFC 5256 §5), of a text without white space at its ends.
fn cut_trailers(subject: &str) -> &str {
    const TRAILER: &str = "(fwd)";
    let mut rest = subject;
    while let Some(at) = rest.len().checked_sub(TRAILER.len()) {
        match rest.split_at_checked(at) {
            Some((before, end)) if end.eq_ignore_ascii_case(TRAILER) => rest = before.trim_end(),
            _ => break,
        }
    }
    rest
}

/// Step 3: removes all `subj-leader`s.
fn cut_leaders(subject: &str) -> &str {
    let mut rest = subject;
    while let Some(behind) = leader(rest) {
        rest = behind.trim_start();
    }
    rest
}

/// Steps 4 and 5: removes `subj-blob`s as long as the remainder is not empty.
fn cut_blobs(subject: &str) -> &str {
    let mut rest = subject;
    // A leader may begin with blobs, so if none matched before them, none can follow them.
    while let Some(behind) = blob(rest).filter(|behind| !behind.is_empty()) {
        rest = behind;
    }
    rest
}

/// `subj-leader = (*subj-blob subj-refwd) / WSP` (RFC 5256 §5)
fn leader(subject: &str) -> Option<&str> {
    let mut rest = subject;
    loop {
        if let Some(behind) = refwd(rest) {
            return Some(behind);
        }
        rest = blob(rest)?;
    }
}

/// `subj-refwd = ("re" / ("fw" ["d"])) *WSP [subj-blob] ":"` (RFC 5256 §5)
fn refwd(subject: &str) -> Option<&str> {
    let behind = ["re", "fwd", "fw"].iter().find_map(|word| {
        let behind = starts_with_ignoring_case(subject, word)?.trim_start();
        let behind = blob(behind).unwrap_or(behind);
        behind.strip_prefix(':')
    })?;
    Some(behind)
}

/// `subj-blob = "[" *BLOBCHAR "]" *WSP` (RFC 5256 §5)
fn blob(subject: &str) -> Option<&str> {
    let inside = subject.strip_prefix('[')?;
    let end = inside.find(['[', ']'])?;
    inside.get(end..)?.strip_prefix(']').map(str::trim_start)
}

fn starts_with_ignoring_case<'s>(subject: &'s str, start: &str) -> Option<&'s str> {
    let (head, rest) = subject.split_at_checked(start.len())?;
    head.eq_ignore_ascii_case(start).then_some(rest)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(subject: &str, expected: &str) {
        assert_eq!(base_subject(subject.as_bytes()), expected, "{subject}");
    }

    #[test]
    fn base_subjects() {
        check("Hello", "Hello");
        check("Re: Hello", "Hello");
        check("RE: fw: Fwd : re[2]: Hello (fwd) (fwd)", "Hello");
        check("[foo] Fwd: [bar] Re: fw: b (fWd)  (fwd)", "b");
        check("Re: [FWD: c]", "c");
        check("re: [fwd: [fwd: re: [fwd: babylon]]]", "babylon");
        check("[list] Re: [list] Hello", "Hello");
        check("[only a tag]", "[only a tag]");
        check("Re: [a] [b] c", "c");
        check("[fwd: Re: inner  one]", "inner one");
        check("=?utf-8?Q?Re=3A_caf=C3=A9?=", "café");
        check("Reply: x", "Reply: x");
        check("Re:", "");
    }

    /// RFC 5256 §3: a mailing list tag does not mark a reply.
    #[test]
    fn replies_are_detected() {
        let replies = [
            "Re: a",
            "[x] re [y] : a",
            "fw: a",
            "a (Fwd)",
            "[fwd: a]",
            "[x] [fwd: a]",
            "=?utf-8?Q?Re=3A_a?=",
            "=?us-ascii?b?UmU6IGM=?=",
            "Re:",
        ];
        for subject in replies {
            assert!(is_reply(subject.as_bytes()), "{subject}");
        }
        for subject in ["a", "", "[x] a", "Reply: a", "a: b (c)", "=?utf-8?Q?caf=C3=A9?=", "(fwd) a"] {
            assert!(!is_reply(subject.as_bytes()), "{subject}");
        }
    }

    #[test]
    fn repeated_leaders_take_linear_time() {
        let hostile = "[a]".repeat(SOURCE_BYTES_MAX);
        assert_eq!(base_subject(hostile.as_bytes()).len(), 1);
    }
}
