//! The properties that a client asks of an Email, and their values (RFC 8621 §4.1, §4.2).

use std::collections::BTreeMap;

use bytes::Bytes;
use mail_message::email::BodyPart;
use mail_message::{Span, SummaryRef, TextDecoder, is_listing_field};
use mailstore::emails::Email;
use serde_json::{Map, Value, json};

use super::headers::{self, HeaderProperty};
use crate::blobs::BlobName;
use crate::call::Arguments;
use crate::error::MethodError;
use crate::limits::HEADER_SCAN_BYTES_MAX;
use crate::memory::Reservation;
use crate::methods::standard::{check_properties, take, unknown_property};
use crate::{dates, ids};

const METADATA: [&str; 7] = ["id", "blobId", "threadId", "mailboxIds", "keywords", "size", "receivedAt"];
const DEFAULT_CONTENT: [&str; 17] = [
    "messageId",
    "inReplyTo",
    "references",
    "sender",
    "from",
    "to",
    "cc",
    "bcc",
    "replyTo",
    "subject",
    "sentAt",
    "hasAttachment",
    "preview",
    "bodyValues",
    "textBody",
    "htmlBody",
    "attachments",
];
const PARTS: [&str; 4] = ["bodyStructure", "textBody", "htmlBody", "attachments"];
const DEFAULT_OF_PART: [&str; 10] =
    ["partId", "blobId", "size", "name", "type", "charset", "disposition", "cid", "language", "location"];
/// The most bytes that an encoding and a charset take for one byte of UTF-8.
const ENCODED_BYTES_PER_BYTE: u32 = 16;
/// What is read beyond that, because HTML may declare its charset late.
const READ_BYTES_MIN: u32 = 64 * 1024;

/// A property with its name as the client has written it.
struct Property {
    name: String,
    header: Option<HeaderProperty>,
}

/// What a call asks of each Email.
pub(super) struct Wanted {
    of_email: Vec<Property>,
    of_part: Vec<Property>,
    /// Whether `bodyValues` has the parts of `textBody`, of `htmlBody`, and all that are text.
    values: [bool; 3],
    value_bytes_max: Option<u32>,
}

/// A message whose properties are computed.
pub(super) struct Described<'a> {
    pub(super) blob: BlobName,
    /// The stored Email; `None` if the message is only parsed.
    pub(super) email: Option<&'a Email>,
    pub(super) mailbox_ids: ids::MailboxIds,
    pub(super) summary: Option<(SummaryRef<'a>, BodyPart)>,
    pub(super) part_sizes: &'a [u32],
    /// The ranges that have been read, by their start and end.
    pub(super) content: BTreeMap<(u32, u32), Bytes>,
}

impl Wanted {
    /// Removes the arguments that `Email/get` and `Email/parse` have in common. Only the first has metadata by default.
    pub(super) fn take(arguments: &mut Arguments, is_stored: bool) -> Result<Self, MethodError> {
        let metadata: &[&str] = if is_stored { &METADATA } else { &[] };
        let mut of_email = take::<Option<Vec<String>>>(arguments, "properties")?.unwrap_or_else(|| {
            metadata.iter().chain(&DEFAULT_CONTENT).map(|name| (*name).to_owned()).collect()
        });
        let of_part = take::<Option<Vec<String>>>(arguments, "bodyProperties")?
            .unwrap_or_else(|| DEFAULT_OF_PART.map(str::to_owned).into());
        if is_stored {
            of_email.push("id".to_owned());
        }
        let is_of_email = |name: &str| {
            METADATA.contains(&name)
                || DEFAULT_CONTENT.contains(&name)
                || ["headers", "bodyStructure"].contains(&name)
        };
        let is_of_part =
            |name: &str| DEFAULT_OF_PART.contains(&name) || ["headers", "subParts"].contains(&name);
        Ok(Self {
            of_email: parse(of_email, HeaderProperty::of_email, is_of_email)?,
            of_part: parse(of_part, HeaderProperty::parse, is_of_part)?,
            values: [
                take(arguments, "fetchTextBodyValues")?,
                take(arguments, "fetchHTMLBodyValues")?,
                take(arguments, "fetchAllBodyValues")?,
            ],
            value_bytes_max: u32::try_from(take::<u64>(arguments, "maxBodyValueBytes")?)
                .ok()
                .filter(|bytes| *bytes > 0),
        })
    }

    fn has(&self, name: &str) -> bool {
        self.of_email.iter().any(|property| property.name == name)
    }

    fn has_parts(&self) -> bool {
        PARTS.iter().any(|name| self.has(name))
    }

    pub(super) fn needs_summary(&self) -> bool {
        self.of_email
            .iter()
            .any(|property| !METADATA.contains(&property.name.as_str()) && property.name != "hasAttachment")
    }

    /// Returns whether slim summaries have every header field that the client asks for.
    pub(super) fn accepts_slim(&self) -> bool {
        let is_listed = |property: &Property| match &property.header {
            Some(header) => is_listing_field(header.field.as_bytes()),
            None => property.name != "headers",
        };
        self.of_email.iter().all(is_listed) && (!self.has_parts() || self.of_part.iter().all(is_listed))
    }

    pub(super) fn needs_part_sizes(&self) -> bool {
        self.has_parts() && self.of_part.iter().any(|property| property.name == "size")
    }

    /// Returns the ranges of a message that its summary does not replace.
    pub(super) fn spans(&self, summary: &SummaryRef<'_>, root: &BodyPart) -> Vec<Span> {
        let has_fields = |list: &[Property]| header_scans(list) > 0;
        let of_parts = self.has_parts() && has_fields(&self.of_part);
        let inline = if self.accepts_slim() { summary.listing_fields() } else { summary.header() };
        let mut spans = Vec::new();
        if (of_parts || has_fields(&self.of_email)) && inline.is_none() {
            spans.push(root.header);
        }
        if of_parts {
            spans.extend(root.all().into_iter().skip(1).map(|part| part.header));
        }
        spans.extend(self.valued_parts(root).into_iter().map(|part| self.value_span(part)));
        spans.retain(|span| !span.is_empty());
        spans
    }

    fn valued_parts<'a>(&self, root: &'a BodyPart) -> Vec<&'a BodyPart> {
        if !self.has("bodyValues") || !self.values.contains(&true) {
            return Vec::new();
        }
        let lists = root.lists();
        let chosen = [lists.text, lists.html, root.all()]
            .into_iter()
            .zip(self.values)
            .filter(|(_, is_chosen)| *is_chosen);
        let parts = chosen.flat_map(|(parts, _)| parts).filter(|part| part.media_type.starts_with("text/"));
        parts.map(|part| (part.index, part)).collect::<BTreeMap<_, _>>().into_values().collect()
    }

    fn value_span(&self, part: &BodyPart) -> Span {
        let enough = |bytes: u32| bytes.saturating_mul(ENCODED_BYTES_PER_BYTE).saturating_add(READ_BYTES_MIN);
        part.body.partial(0, self.value_bytes_max.map_or(u32::MAX, enough))
    }

    /// Refuses a request that would scan the headers of a message for too long.
    fn check_scans(&self, root: &BodyPart) -> Result<(), MethodError> {
        let lists = PARTS.iter().filter(|name| self.has(name)).count();
        let all_bytes: usize = root.all().iter().map(|part| part.header.len() as usize).sum();
        let of_parts = all_bytes * lists * header_scans(&self.of_part);
        let of_email = root.header.len() as usize * header_scans(&self.of_email);
        if of_email + of_parts > HEADER_SCAN_BYTES_MAX {
            Err(MethodError::too_large(
                "a message has very large headers; ask for fewer of their fields at once",
            ))
        } else {
            Ok(())
        }
    }

    /// Returns the Email object, whose memory it reserves.
    pub(super) fn render(
        &self,
        message: &Described<'_>,
        memory: &mut Reservation,
    ) -> Result<Value, MethodError> {
        if let Some((_, root)) = &message.summary {
            self.check_scans(root)?;
        }
        let mut object = Map::new();
        for property in &self.of_email {
            let value = match (&message.summary, property.name.as_str()) {
                (Some((_, root)), name) if PARTS.contains(&name) => {
                    self.parts(message, root, name, memory)?
                }
                (Some((_, root)), "bodyValues") => self.body_values(message, root, memory)?,
                _ => {
                    let value = message.simple(property);
                    memory.keep(&value).map(|()| value)?
                }
            };
            object.insert(property.name.clone(), value);
        }
        memory.grow(object.keys().map(|name| 2 * name.len() + 100).sum())?;
        Ok(object.into())
    }

    fn parts(
        &self,
        message: &Described<'_>,
        root: &BodyPart,
        name: &str,
        memory: &mut Reservation,
    ) -> Result<Value, MethodError> {
        let list = match name {
            "textBody" => root.lists().text,
            "htmlBody" => root.lists().html,
            "attachments" => root.lists().attachments,
            _ => return self.part(message, root, memory),
        };
        list.into_iter().map(|part| self.part(message, part, memory)).collect()
    }

    fn part(
        &self,
        message: &Described<'_>,
        part: &BodyPart,
        memory: &mut Reservation,
    ) -> Result<Value, MethodError> {
        let mut object: Value = self
            .of_part
            .iter()
            .map(|property| (property.name.as_str(), message.of_part(part, property)))
            .collect();
        memory.keep(&object)?;
        // A structure is of no use without them, so they need not be asked for.
        if let Some(children) = &part.children {
            object["subParts"] =
                children.iter().map(|child| self.part(message, child, memory)).collect::<Result<_, _>>()?;
        }
        Ok(object)
    }

    fn body_values(
        &self,
        message: &Described<'_>,
        root: &BodyPart,
        memory: &mut Reservation,
    ) -> Result<Value, MethodError> {
        let mut values = Map::new();
        for part in self.valued_parts(root) {
            let span = self.value_span(part);
            let is_html = part.media_type == "text/html";
            let _decoding = memory.sibling(4 * span.len() as usize)?;
            let (mut text, is_faulty) = decode_text(part, message.bytes(span), span == part.body);
            let bytes_max = self.value_bytes_max.map_or(usize::MAX, |bytes| bytes as usize);
            let is_truncated = text.len() > bytes_max || span != part.body;
            if is_truncated {
                text.truncate(text.floor_char_boundary(bytes_max));
                // HTML is not cut inside a tag.
                text.truncate(
                    text.rfind(['<', '>'])
                        .filter(|last| is_html && text[*last..].starts_with('<'))
                        .unwrap_or(text.len()),
                );
            }
            text.shrink_to_fit();
            let mut value = json!({ "isEncodingProblem": is_faulty, "isTruncated": is_truncated });
            value["value"] = text.into();
            memory.keep(&value)?;
            values.insert(part.index.to_string(), value);
        }
        Ok(values.into())
    }
}

/// Returns how many of the properties read the header.
fn header_scans(properties: &[Property]) -> usize {
    let scans = |property: &&Property| property.header.is_some() || property.name == "headers";
    properties.iter().filter(scans).count()
}

fn parse(
    mut names: Vec<String>,
    header: fn(&str) -> Option<HeaderProperty>,
    is_known: impl Fn(&str) -> bool,
) -> Result<Vec<Property>, MethodError> {
    check_properties(&names)?;
    names.sort_unstable();
    names.dedup();
    let properties = names.into_iter().map(|name| match header(&name) {
        None if !is_known(&name) => Err(unknown_property(&name)),
        header => Ok(Property { name, header }),
    });
    properties.collect()
}

/// Returns the text of a part with LF as its line ending, and whether it could not be decoded as declared.
pub(super) fn decode_text(part: &BodyPart, encoded: &[u8], is_whole: bool) -> (String, bool) {
    let charset = part.charset.as_deref().unwrap_or_default().as_bytes();
    let mut text = String::new();
    let mut decoder = if part.media_type == "text/html" {
        TextDecoder::for_html(part.encoding, charset)
    } else {
        TextDecoder::new(part.encoding, charset)
    };
    decoder.push(encoded, &mut text);
    decoder.finish(&mut text);
    if !is_whole {
        // The last character may have been cut.
        text.pop();
    }
    let is_faulty = !TextDecoder::knows(part.encoding, charset) || text.contains(char::REPLACEMENT_CHARACTER);
    (text.replace("\r\n", "\n"), is_faulty)
}

impl Described<'_> {
    pub(super) fn bytes(&self, span: Span) -> &[u8] {
        self.content.get(&(span.start(), span.end())).map_or(&[], |bytes| bytes)
    }

    fn header_of(&self, part: &BodyPart) -> &[u8] {
        // The message's own header has been read if its summary lacks a wanted field.
        let read = self.bytes(part.header);
        if part.index == 0
            && read.is_empty()
            && let Some((summary, _)) = &self.summary
        {
            summary.listing_fields().unwrap_or(read)
        } else {
            read
        }
    }

    fn simple(&self, property: &Property) -> Value {
        let set = |names: Vec<String>| names.into_iter().map(|name| (name, true)).collect::<Value>();
        match (property.name.as_str(), self.email, &self.summary) {
            ("blobId", _, _) => self.blob.to_string().into(),
            ("id", Some(email), _) => ids::email(email.id).into(),
            ("threadId", Some(email), _) => ids::thread(email.thread).into(),
            ("mailboxIds", Some(email), _) => {
                set(email.mailboxes().into_iter().map(|id| self.mailbox_ids.text(id)).collect())
            }
            ("keywords", Some(email), _) => set(email.keywords().into_iter().map(str::to_owned).collect()),
            ("receivedAt", Some(email), _) => dates::utc(email.received).into(),
            ("size", Some(email), _) => email.size.into(),
            ("hasAttachment", Some(email), _) => email.has_attachment.into(),
            ("size", None, Some((summary, _))) => summary.size().into(),
            ("hasAttachment", None, Some((_, root))) => root.has_attachment().into(),
            ("preview", _, Some((summary, _))) => summary.preview().into(),
            (_, _, Some((_, root))) => self.of_header(root, property),
            (_, _, None) => Value::Null,
        }
    }

    fn of_header(&self, part: &BodyPart, property: &Property) -> Value {
        match &property.header {
            Some(field) => field.read(self.header_of(part)),
            None if property.name == "headers" => headers::list(self.header_of(part)),
            None => Value::Null,
        }
    }

    fn of_part(&self, part: &BodyPart, property: &Property) -> Value {
        let is_leaf = part.children.is_none();
        match property.name.as_str() {
            "partId" => is_leaf.then(|| part.index.to_string()).into(),
            "blobId" => is_leaf.then(|| self.blob.part(part.index).to_string()).into(),
            "size" if is_leaf => {
                self.part_sizes.get(part.index).copied().unwrap_or(part.estimated_size).into()
            }
            "size" => 0.into(),
            "name" => part.name.clone().into(),
            "type" => part.media_type.clone().into(),
            "charset" => part.charset.clone().into(),
            "disposition" => part.disposition.clone().into(),
            "cid" => part.cid.clone().into(),
            "language" => part.languages.clone().into(),
            "location" => part.location.clone().into(),
            _ => self.of_header(part, property),
        }
    }
}
