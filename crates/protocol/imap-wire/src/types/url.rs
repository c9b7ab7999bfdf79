//! URLs of messages and of their parts (RFC 5092).

use crate::parse::{self, Context, ParseOptions};
use crate::types::{MailboxName, Partial, Section, Uid, UidValidity};
use std::num::NonZeroU32;
use std::str::FromStr;

/// A message of the account or a part of it, as CATENATE names it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MessageUrl {
    /// The mailbox, or `None` for the selected one.
    pub mailbox: Option<MailboxName>,
    /// The UIDVALIDITY that the mailbox must have.
    pub uid_validity: Option<UidValidity>,
    /// The message.
    pub uid: Uid,
    /// The section of the message.
    pub section: Section,
    /// The byte range of the section (RFC 5550 §4.2, URL-PARTIAL).
    pub partial: Option<Partial>,
}

impl MessageUrl {
    /// Parses a URL relative to the account. Returns `None` for any other URL, or one that names no message.
    ///
    /// `"/" enc-mailbox [";UIDVALIDITY=" nz-number] "/;UID=" nz-number ["/;SECTION=" enc-section] ["/;PARTIAL="
    /// partial-range]` (RFC 5092 §11), or starting at `;UID=` for the selected mailbox.
    pub fn parse(url: &[u8]) -> Option<Self> {
        let url = std::str::from_utf8(url).ok().filter(|url| url.is_ascii())?;
        let (mailbox, message) = match url.strip_prefix('/') {
            Some(path) => {
                let (mailbox, message) = split(path, "/;uid=")?;
                (Some(mailbox), message)
            }
            None => (None, split(url, ";uid=").filter(|(before, _)| before.is_empty())?.1),
        };
        let (message, partial) = optional(message, "/;partial=");
        let (uid, section) = optional(message, "/;section=");
        let (mailbox, uid_validity) = match mailbox.map(|mailbox| optional(mailbox, ";uidvalidity=")) {
            Some((mailbox, uid_validity)) => (Some(mailbox), uid_validity),
            None => (None, None),
        };
        Some(Self {
            mailbox: read(mailbox, mailbox_named)?,
            uid_validity: read(uid_validity, number)?.map(UidValidity),
            uid: Uid(number(uid)?),
            section: read(section, section_named)?.unwrap_or_default(),
            partial: read(partial, partial_range)?,
        })
    }
}

/// Parses an optional component. Returns `None` if it is present but invalid.
pub(super) fn read<T>(text: Option<&str>, value: impl FnOnce(&str) -> Option<T>) -> Option<Option<T>> {
    match text {
        None => Some(None),
        Some(text) => value(text).map(Some),
    }
}

/// Splits at the first case-insensitive occurrence of `name`, which must be in lower case.
pub(super) fn split<'a>(text: &'a str, name: &str) -> Option<(&'a str, &'a str)> {
    let at = text.to_ascii_lowercase().find(name)?;
    Some((text.get(..at)?, text.get(at + name.len()..)?))
}

pub(super) fn optional<'a>(text: &'a str, name: &str) -> (&'a str, Option<&'a str>) {
    match split(text, name) {
        Some((before, after)) => (before, Some(after)),
        None => (text, None),
    }
}

/// Accepts only digits: `parse` alone would allow a sign.
pub(super) fn number<T: FromStr>(text: &str) -> Option<T> {
    let is_plain = text.bytes().all(|byte| byte.is_ascii_digit());
    if is_plain { text.parse().ok() } else { None }
}

/// `enc-mailbox`: UTF-8, percent-encoded (RFC 5092 §2).
fn mailbox_named(text: &str) -> Option<MailboxName> {
    let name = String::from_utf8(decoded(text)?).ok()?;
    MailboxName::new(&name).ok()
}

/// `enc-section`: a `section-spec` of RFC 3501, percent-encoded.
fn section_named(text: &str) -> Option<Section> {
    if text.is_empty() {
        return None;
    }
    let spec = [b"[".as_slice(), &decoded(text)?, b"]"].concat();
    let context = Context::new(ParseOptions::default());
    match parse::fetch::section(&context, &spec) {
        Ok(([], section)) => Some(section),
        _ => None,
    }
}

/// `partial-range = number ["." nz-number]` (RFC 5092 §11)
fn partial_range(text: &str) -> Option<Partial> {
    let (origin, length) = match text.split_once('.') {
        Some((origin, length)) => (origin, u64::from(number::<NonZeroU32>(length)?.get())),
        None => (text, u64::MAX),
    };
    let origin = number(origin)?;
    Some(Partial { origin, length })
}

/// Percent-decodes text; `None` if a `%` is not followed by two hex digits.
pub(super) fn decoded(text: &str) -> Option<Vec<u8>> {
    let bytes: Vec<u8> = percent_encoding::percent_decode_str(text).collect();
    // Each valid escape shortens the text by two bytes.
    (bytes.len() + 2 * text.matches('%').count() == text.len()).then_some(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::SectionText;

    fn nz(number: u32) -> NonZeroU32 {
        NonZeroU32::new(number).expect("not zero")
    }

    fn check(url: &str, mailbox: Option<&str>, section: Section, partial: Option<(u64, u64)>) {
        let expected = MessageUrl {
            mailbox: mailbox.map(|name| MailboxName::new(name).expect("a name")),
            uid_validity: url.contains("385759045").then_some(UidValidity(nz(385_759_045))),
            uid: Uid(nz(20)),
            section,
            partial: partial.map(|(origin, length)| Partial { origin, length }),
        };
        assert_eq!(MessageUrl::parse(url.as_bytes()), Some(expected), "{url}");
    }

    /// RFC 4469 appendix A, RFC 5092 §9
    #[test]
    fn account_relative_urls() {
        let section = |part: &[u32], text| Section { part: part.iter().copied().map(nz).collect(), text };
        let header = || section(&[], Some(SectionText::Header));
        check("/Drafts;UIDVALIDITY=385759045/;UID=20/;section=HEADER", Some("Drafts"), header(), None);
        check(
            "/Drafts;UIDVALIDITY=385759045/;UID=20/;Section=1.MIME",
            Some("Drafts"),
            section(&[1], Some(SectionText::Mime)),
            None,
        );
        check("/a/b%20%C3%A9/;uid=20", Some("a/b \u{e9}"), section(&[], None), None);
        check(";UID=20/;SECTION=1.2", None, section(&[1, 2], None), None);
        check("/INBOX/;UID=20/;SECTION=HEADER/;PARTIAL=0.1024", Some("INBOX"), header(), Some((0, 1024)));
        check("/INBOX/;UID=20/;PARTIAL=7", Some("INBOX"), section(&[], None), Some((7, u64::MAX)));
    }

    #[test]
    fn invalid_urls() {
        for url in [
            "",
            "/",
            "/INBOX",
            "/INBOX/;UID=0",
            "/INBOX/;UID=+1",
            "/INBOX/;UID=1/",
            "/INBOX/;UID=1/;SECTION=",
            "/INBOX/;UID=1/;SECTION=1]x",
            "/INBOX/;UID=1/;PARTIAL=a",
            "/INBOX/;UID=1/;PARTIAL=1.0",
            "/%zz/;UID=1",
            "/%/;UID=1",
            "/%ff/;UID=1",
            "//;UID=1",
            "imap://example.org/INBOX/;UID=1",
            "http://example.org/",
            "x;UID=1",
        ] {
            assert_eq!(MessageUrl::parse(url.as_bytes()), None, "{url}");
        }
    }
}
