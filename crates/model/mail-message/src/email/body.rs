//! The body parts of a message, from its summary alone (RFC 8621 §4.1.4).

use super::forms::normal_text;
use crate::entity::decoded_parameter;
use crate::header::parameter::Parameter;
use crate::mime::part::{PartKind, TransferEncoding};
use crate::span::Span;
use crate::summary::{PartRef, Parts, SummaryRef, Values};
use crate::text::charset::decode;

/// The values of `body-fields`, which follow type and subtype (RFC 3501 §9).
const PARAMETERS_AT: usize = 2;
const ID_AT: usize = 3;
const FIELDS_END: usize = 7;

/// A part. An encapsulated message has no parts of its own here.
#[derive(Debug, Clone)]
pub struct BodyPart {
    /// The part's index among the [parts of the summary](SummaryRef::parts).
    pub index: usize,
    /// Type and subtype, in lower case.
    pub media_type: String,
    /// The charset parameter, or the default of a text.
    pub charset: Option<String>,
    /// The file name, decoded.
    pub name: Option<String>,
    /// The kind of Content-Disposition, in lower case.
    pub disposition: Option<String>,
    /// Content-ID without brackets.
    pub cid: Option<String>,
    /// Content-Language.
    pub languages: Option<Vec<String>>,
    /// Content-Location.
    pub location: Option<String>,
    /// The part's header block.
    pub header: Span,
    /// The part's body.
    pub body: Span,
    /// How that is encoded.
    pub encoding: TransferEncoding,
    /// The size of the decoded body, as far as the summary shows it: exact without an encoding.
    pub estimated_size: u32,
    /// The parts of a multipart.
    pub children: Option<Vec<BodyPart>>,
}

/// The parts that a client shows, and those that it offers for download.
#[derive(Debug, Default)]
pub struct BodyLists<'a> {
    /// What to show if plain text is preferred.
    pub text: Vec<&'a BodyPart>,
    /// What to show if HTML is.
    pub html: Vec<&'a BodyPart>,
    /// Everything else, and the media that one of the two lacks.
    pub attachments: Vec<&'a BodyPart>,
}

/// Where a multipart stands.
#[derive(Clone, Copy)]
struct Surroundings {
    is_in_alternative: bool,
    feeds_text: bool,
    feeds_html: bool,
}

impl BodyPart {
    /// Returns the tree of a message; `None` if the summary is corrupt.
    pub fn of(summary: &SummaryRef<'_>) -> Option<Self> {
        Self::at(summary.parts(), 0, summary.bodystructure())
    }

    fn at(parts: Parts<'_>, index: usize, structure: &[u8]) -> Option<Self> {
        let part = parts.get(index)?;
        let values = list(structure);
        let (main, sub) = part.media_type();
        let (children, parameters, extension) = match part.kind() {
            PartKind::Multipart => {
                let count = values.iter().take_while(|value| value.starts_with(b"(")).count();
                let mut children = Vec::new();
                let mut next = index + 1;
                while next < part.next()
                    && let Some(child) = values.get(children.len())
                {
                    children.push(Self::at(parts, next, child)?);
                    next = parts.get(next)?.next().max(next + 1);
                }
                (Some(children), count + 1, count + 2)
            }
            // Envelope, body and lines precede the MD5.
            PartKind::Message => (None, PARAMETERS_AT, FIELDS_END + 4),
            PartKind::Leaf => (None, PARAMETERS_AT, FIELDS_END + 1 + usize::from(main == b"text")),
        };
        // If its boundary never occurs, a multipart's text would otherwise be in no part.
        let (main, sub, children) = if part.is_undivided(index) {
            (&b"text"[..], &b"plain"[..], None)
        } else {
            (main, sub, children)
        };
        let value = |at: usize| values.get(at).copied().unwrap_or_default();
        let disposition = list(value(extension));
        let languages = value(extension + 1);
        let languages: Vec<_> = list(languages).into_iter().chain([languages]).filter_map(text).collect();
        let file_name = disposition.get(1).and_then(|parameters| parameter(parameters, "filename"));
        let charset = Some(decode(b"", part.charset())).filter(|charset| !charset.is_empty());
        let cid = if part.kind() == PartKind::Multipart { None } else { text(value(ID_AT)) };
        Some(Self {
            index,
            media_type: format!("{}/{}", decode(b"", main), decode(b"", sub)),
            charset: charset.or_else(|| (main == b"text").then(|| "us-ascii".to_owned())),
            name: file_name.or_else(|| parameter(value(parameters), "name")),
            disposition: disposition
                .first()
                .and_then(|kind| text(kind))
                .map(|kind| kind.to_ascii_lowercase()),
            cid: cid.map(|cid| cid.trim_matches(['<', '>', ' ', '\t']).to_owned()),
            languages: (!languages.is_empty()).then_some(languages),
            location: text(value(extension + 2)),
            header: part.header(),
            body: part.body(),
            encoding: part.encoding(),
            estimated_size: estimate(&part),
            children,
        })
    }

    /// Returns this part and all below it, in reading order.
    pub fn all(&self) -> Vec<&Self> {
        let mut all = Vec::new();
        let mut open = vec![self];
        while let Some(part) = open.pop() {
            all.push(part);
            open.extend(part.children.iter().flatten().rev());
        }
        all
    }

    /// Sorts the parts of a message into its lists.
    pub fn lists(&self) -> BodyLists<'_> {
        let mut lists = BodyLists::default();
        let outermost = Surroundings { is_in_alternative: false, feeds_text: true, feeds_html: true };
        lists.add(std::slice::from_ref(self), "multipart/mixed", outermost);
        lists
    }

    /// Returns whether a message has a part to offer for download. Signatures, and images that its HTML embeds, do not count.
    pub fn has_attachment(&self) -> bool {
        self.lists().attachments.iter().any(|part| {
            let is_signature =
                part.media_type.starts_with("application/") && part.media_type.ends_with("-signature");
            let is_embedded =
                part.cid.is_some() && part.is_media() && part.disposition.as_deref() != Some("attachment");
            !is_signature && !is_embedded
        })
    }

    fn is_media(&self) -> bool {
        ["image/", "audio/", "video/"].iter().any(|main| self.media_type.starts_with(main))
    }

    /// Returns whether the part at this position of a multipart is shown instead of attached.
    fn is_inline(&self, position: usize, parent: &str) -> bool {
        let is_shown = matches!(self.media_type.as_str(), "text/plain" | "text/html") || self.is_media();
        // The later parts of multipart/related belong to the first, and a later text with a name is a file.
        let is_placed =
            position == 0 || (parent != "multipart/related" && (self.is_media() || self.name.is_none()));
        is_shown && is_placed && self.disposition.as_deref() != Some("attachment")
    }
}

impl<'a> BodyLists<'a> {
    fn add(&mut self, parts: &'a [BodyPart], parent: &str, mut around: Surroundings) {
        let is_alternative = parent == "multipart/alternative";
        let before = (self.text.len(), self.html.len());
        for (position, part) in parts.iter().enumerate() {
            let media_type = part.media_type.as_str();
            if let Some(children) = &part.children {
                let is_in_alternative = around.is_in_alternative || media_type == "multipart/alternative";
                self.add(children, media_type, Surroundings { is_in_alternative, ..around });
            } else if !part.is_inline(position, parent) {
                self.attachments.push(part);
            } else if is_alternative {
                match media_type {
                    "text/plain" if around.feeds_text => self.text.push(part),
                    "text/html" if around.feeds_html => self.html.push(part),
                    _ => self.attachments.push(part),
                }
            } else {
                around.feeds_html &= !(around.is_in_alternative && media_type == "text/plain");
                around.feeds_text &= !(around.is_in_alternative && media_type == "text/html");
                if around.feeds_text {
                    self.text.push(part);
                }
                if around.feeds_html {
                    self.html.push(part);
                }
                let feeds = u8::from(around.feeds_text) + u8::from(around.feeds_html);
                // A part that neither list takes must not vanish.
                if feeds == 0 || (feeds == 1 && part.is_media()) {
                    self.attachments.push(part);
                }
            }
        }
        // An alternative with only one form is shown whichever is preferred.
        if is_alternative && around.feeds_text && around.feeds_html {
            if self.text.len() == before.0 {
                self.text.extend(self.html.iter().skip(before.1));
            } else if self.html.len() == before.1 {
                self.html.extend(self.text.iter().skip(before.0));
            }
        }
    }
}

fn estimate(part: &PartRef<'_>) -> u32 {
    match part.encoding() {
        TransferEncoding::Base64 => part.body().len().saturating_sub(part.lines().saturating_mul(2)) / 4 * 3,
        TransferEncoding::Identity | TransferEncoding::QuotedPrintable | TransferEncoding::Unknown => {
            part.body().len()
        }
    }
}

/// Returns the values of a parenthesised list; none for anything else.
fn list(value: &[u8]) -> Vec<&[u8]> {
    let inner = value.strip_prefix(b"(").and_then(|rest| rest.strip_suffix(b")"));
    Values(inner.unwrap_or_default()).take_while(|value| !value.is_empty()).collect()
}

/// Returns the bytes of a quoted string or a literal.
fn string(value: &[u8]) -> Option<Vec<u8>> {
    if value.starts_with(b"{") {
        return value.splitn(2, |byte| *byte == b'\n').nth(1).map(<[u8]>::to_vec);
    }
    let mut quoted = value.strip_prefix(b"\"")?.strip_suffix(b"\"")?.iter().copied();
    let unescaped = std::iter::from_fn(|| {
        quoted.next().and_then(|byte| if byte == b'\\' { quoted.next() } else { Some(byte) })
    });
    Some(unescaped.collect())
}

fn text(value: &[u8]) -> Option<String> {
    string(value).map(|bytes| decode(b"", &bytes))
}

/// Returns a decoded parameter, in its form of RFC 2231 if it has both.
fn parameter(parameters: &[u8], wanted: &str) -> Option<String> {
    let values = list(parameters);
    let parameters = values.as_chunks().0.iter().filter_map(|[name, value]| {
        let name = string(name)?;
        let value = string(value)?;
        let is_plain = !name.ends_with(b"*");
        let (name, value) = decoded_parameter(&Parameter { name, value });
        name.eq_ignore_ascii_case(wanted).then_some((is_plain, value))
    });
    let (_, value) = parameters.min_by_key(|(is_plain, _)| *is_plain)?;
    Some(normal_text(&value)).filter(|name| !name.is_empty())
}
