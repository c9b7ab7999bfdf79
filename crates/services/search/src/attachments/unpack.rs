//! Reads the attachments that need no extractor: text, and messages, which may have attachments of their own.

use std::ops::ControlFlow;

use account_store::ContentReader;
use bytes::Bytes;
use mail_message::entity::fields_named;
use mail_message::{Summary, TextDecoder, TransferEncoding};
use mailstore::{BlobId, StoreError};
use quick_xml::escape::{resolve_xml_entity, unescape_with};

use super::documents::{self, Attachment, Decoded, Kind, is_utf16};
use super::{DOCUMENT_TEXT_BYTES_MAX, Omission};
use crate::candidate::Content;
use crate::text::{BodyText, visit_body};

/// Maximum nesting of attached messages. Each level is in memory while the next is read.
const DEPTH_MAX: usize = 4;
/// The fields of an attached message that people write, and that may therefore be encoded.
const WRITTEN_FIELDS: [&str; 4] = ["From", "To", "Cc", "Subject"];

/// A share of a message's extract.
pub(super) enum Item {
    /// Text that is ready, and why more of it is missing.
    Text(String, Option<Omission>),
    /// A file for the extractor, and its hash.
    Document(Bytes, blake3::Hash),
}

/// Appends the items of an attachment, which lies within `depth` attached messages. Blocks.
///
/// # Errors
/// As [`Attachment::decode`].
pub(super) fn unpack(
    kind: Kind,
    attachment: &Attachment,
    content: &mut Content<'_>,
    depth: usize,
    items: &mut Vec<Item>,
) -> Result<(), StoreError> {
    let Decoded { bytes, is_whole } = attachment.decode(content)?;
    match kind {
        Kind::Document if is_whole => {
            let hash = blake3::hash(&bytes);
            items.push(Item::Document(bytes, hash));
        }
        Kind::Mail if depth < DEPTH_MAX => unpack_mail(bytes, is_whole, depth, items)?,
        Kind::Document | Kind::Mail => items.push(Item::Text(String::new(), Some(Omission::Size))),
        Kind::Text => items.push(plain_text(&bytes, &attachment.charset)),
    }
    Ok(())
}

fn plain_text(bytes: &[u8], charset: &[u8]) -> Item {
    // A character of UTF-16 may be twice as large as in the extract.
    let start = &bytes[..bytes.len().min(2 * DOCUMENT_TEXT_BYTES_MAX)];
    let charset: &[u8] = if is_utf16(bytes) {
        b"utf-16"
    } else if charset.is_empty() {
        xml_encoding(bytes).unwrap_or_default()
    } else {
        charset
    };
    let mut decoder = TextDecoder::for_html(TransferEncoding::Identity, charset);
    let mut text = String::new();
    decoder.push(start, &mut text);
    decoder.finish(&mut text);
    // Spreadsheet programs also open HTML, whose other entities are mostly spaces.
    if text.trim_start_matches('\u{feff}').trim_start().starts_with('<')
        && let Ok(unescaped) = unescape_with(&text, |name| resolve_xml_entity(name).or(Some(" ")))
    {
        text = unescaped.into_owned();
    }
    Item::Text(text, if start.len() < bytes.len() { Some(Omission::TextLimit) } else { None })
}

/// Returns the encoding that an XML file declares, unless the file is valid UTF-8: programs often convert a file and keep its declaration.
fn xml_encoding(file: &[u8]) -> Option<&[u8]> {
    let declaration = file.strip_prefix(b"<?xml")?.split(|byte| *byte == b'>').next()?;
    let at = memchr::memmem::find(declaration, b"encoding")?;
    let label = declaration[at..].split(|byte| matches!(byte, b'"' | b'\'')).nth(1)?;
    std::str::from_utf8(file).is_err().then_some(label)
}

fn unpack_mail(bytes: Bytes, is_whole: bool, depth: usize, items: &mut Vec<Item>) -> Result<(), StoreError> {
    let summary = Summary::of(&bytes).map_err(|error| StoreError::Internal(error.to_string()))?;
    let mail = AttachedMail { summary: summary.into_bytes().into(), bytes };
    let mut content = Content::new(BlobId([0; 32]), &mail);
    let mut text = content.with_header(header_text)?;
    // The caller cuts the text, and reports that.
    let _ = visit_body(&mut content, &mut |found| {
        match found {
            BodyText::PartHeader(header) => text.push_str(&header_text(header)),
            BodyText::Piece(piece) => text.push_str(piece.readable()),
            BodyText::End => text.push('\n'),
        }
        if text.len() > DOCUMENT_TEXT_BYTES_MAX { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    })?;
    items.push(Item::Text(text, if is_whole { None } else { Some(Omission::Size) }));
    for (kind, attachment) in documents::find(&mut content)? {
        unpack(kind, &attachment, &mut content, depth + 1, items)?;
    }
    Ok(())
}

/// Returns a header as it is, followed by the decoded form of the fields that have encoded words.
fn header_text(header: &[u8]) -> String {
    let mut text = String::from_utf8_lossy(header).into_owned();
    if text.contains("=?") {
        for field in WRITTEN_FIELDS.into_iter().flat_map(|name| fields_named(header, name)) {
            text.push_str(&field.text());
            text.push('\n');
        }
    }
    text
}

/// A message in memory.
struct AttachedMail {
    summary: Bytes,
    bytes: Bytes,
}

impl ContentReader for AttachedMail {
    fn summary(&self, _: BlobId) -> Result<Bytes, StoreError> {
        Ok(self.summary.clone())
    }

    fn read(&self, _: BlobId, offset: u32, length: u32) -> Result<Bytes, StoreError> {
        let inside = |at: u32| (at as usize).min(self.bytes.len());
        Ok(self.bytes.slice(inside(offset)..inside(offset.saturating_add(length))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn xml_is_read_in_its_declared_encoding() {
        for (label, word) in [("windows-1251", &b"\xc0\xea\xf2"[..]), ("utf-16", "Акт".as_bytes())] {
            let start = format!(r#"<?xml version="1.0" encoding="{label}"?><a>"#);
            let file = [start.as_bytes(), word, &b"</a>"[..]].concat();
            assert!(
                matches!(plain_text(&file, b""), Item::Text(text, None) if text.contains("Акт")),
                "{label}"
            );
        }
    }
}
