//! Finds the attachments among the parts of a message, and decodes them. Their first bytes decide, because senders often give a wrong media type.

use bytes::Bytes;
use mail_message::{PartKind, PartRef, Span, TransferDecoder, TransferEncoding};
use mailstore::{Rejection, StoreError};

use crate::candidate::Content;

/// Maximum size of a document, without its transfer encoding.
const DOCUMENT_BYTES_MAX: usize = 20 * 1024 * 1024;
/// The start of a part that is decoded to recognise it. In base64, this is the KiB in which viewers look for the header of a PDF.
const HEAD_BYTES: u32 = 1408;
/// How ZIP files and compound files begin. Office documents are one or the other.
const SIGNATURES: [&[u8]; 2] = [b"PK\x03\x04", b"\xd0\xcf\x11\xe0"];
/// Header fields that a saved message has, and a quoted one lacks.
const MAIL_FIELDS: [&str; 5] = ["received:", "return-path:", "mime-version:", "message-id:", "content-type:"];

/// What the first bytes of an attachment show it to be.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Kind {
    /// A file for the extractor.
    Document,
    /// A message.
    Mail,
    /// Text, such as CSV or XML.
    Text,
}

/// The body of a part that may add to the extract.
#[derive(Clone)]
pub(crate) struct Attachment {
    span: Span,
    encoding: TransferEncoding,
    pub(super) charset: Box<[u8]>,
    /// Whether its media type makes every search read it as text.
    is_declared_text: bool,
}

/// An attachment without its transfer encoding.
pub(super) struct Decoded {
    pub(super) bytes: Bytes,
    /// False if it is larger than [`DOCUMENT_BYTES_MAX`], and `bytes` is only its start.
    pub(super) is_whole: bool,
}

impl Attachment {
    /// Returns `None` for a part that consists of other parts.
    pub(crate) fn of(part: &PartRef<'_>) -> Option<Self> {
        if part.kind() != PartKind::Leaf {
            return None;
        }
        Some(Self {
            span: part.body(),
            encoding: part.encoding(),
            charset: part.charset().into(),
            is_declared_text: part.is_of_type("text") || part.is_of_type("message"),
        })
    }

    /// Returns `None` if it adds nothing to the extract.
    pub(crate) fn kind(&self, content: &mut Content<'_>) -> Result<Option<Kind>, StoreError> {
        let head = self.span.partial(0, HEAD_BYTES);
        Ok(self.kind_by(&content.read(head.start(), head.end())?))
    }

    fn kind_by(&self, encoded_head: &[u8]) -> Option<Kind> {
        let mut head = Vec::new();
        TransferDecoder::new(self.encoding).push(encoded_head, &mut head);
        // Web applications often write a byte order mark or empty lines before a file.
        let head = head.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&head).trim_ascii_start();
        let starts_with_field = starts_with_field(head);
        if SIGNATURES.iter().any(|signature| head.starts_with(signature)) {
            Some(Kind::Document)
        } else if starts_with_field && has_mail_field(head) {
            Some(Kind::Mail)
        } else if memchr::memmem::find(head, b"%PDF-").is_some() {
            Some(Kind::Document)
        } else if is_utf16(head) && (!self.is_declared_text || self.charset.is_empty()) {
            Some(Kind::Text)
        } else if self.is_declared_text || !is_text(head) {
            None
        } else if starts_with_field {
            Some(Kind::Mail)
        } else {
            Some(Kind::Text)
        }
    }

    /// # Errors
    /// [`Rejection::ContentLost`] if the message ends before the part does, and those of reading it.
    pub(super) fn decode(&self, content: &mut Content<'_>) -> Result<Decoded, StoreError> {
        let mut decoder = TransferDecoder::new(self.encoding);
        // The last piece may exceed the limit, and must not double the buffer.
        let mut bytes = Vec::with_capacity((self.span.len() as usize).min(DOCUMENT_BYTES_MAX + (1 << 17)));
        let mut at = self.span.start();
        while at < self.span.end() && bytes.len() <= DOCUMENT_BYTES_MAX {
            let piece = content.read_some(at, self.span.end())?;
            if piece.is_empty() {
                return Err(Rejection::ContentLost.into());
            }
            decoder.push(&piece, &mut bytes);
            at = at.saturating_add(u32::try_from(piece.len()).unwrap_or(u32::MAX));
        }
        decoder.finish(&mut bytes);
        Ok(Decoded { is_whole: bytes.len() <= DOCUMENT_BYTES_MAX, bytes: bytes.into() })
    }
}

/// Returns whether a file begins like a header (RFC 5322 §2.2), or with the line that precedes one in an mbox file.
fn starts_with_field(head: &[u8]) -> bool {
    let name = head.iter().take_while(|byte| byte.is_ascii_alphanumeric() || **byte == b'-').count();
    name > 0 && head.get(name) == Some(&b':') || head.starts_with(b"From ")
}

fn has_mail_field(head: &[u8]) -> bool {
    let head = String::from_utf8_lossy(head).to_ascii_lowercase();
    let mut header = head.lines().take_while(|line| !line.is_empty());
    header.any(|line| MAIL_FIELDS.iter().any(|name| line.starts_with(name)))
}

pub(super) fn is_utf16(bytes: &[u8]) -> bool {
    // An MPEG audio frame may begin like the little-endian mark, but text has no NUL character.
    matches!(bytes, [0xff, 0xfe, ..] | [0xfe, 0xff, ..])
        && !bytes.chunks(2).take(256).any(|unit| unit == [0, 0])
}

/// Returns whether a file has no "binary data byte" (WHATWG MIME Sniffing §3), and is no signature or key in ASCII armor.
fn is_text(head: &[u8]) -> bool {
    let is_binary = head.iter().any(|byte| matches!(byte, 0..=0x08 | 0x0b | 0x0e..=0x19 | 0x1c..=0x1f));
    !head.is_empty() && !is_binary && !head.starts_with(b"-----BEGIN ")
}

/// Returns the attachments that make up a message's extract, including those of `message/rfc822` parts.
///
/// # Errors
/// As [`Attachment::decode`].
pub(super) fn find(content: &mut Content<'_>) -> Result<Vec<(Kind, Attachment)>, StoreError> {
    let attachments: Vec<_> = content.with_summary(|summary| {
        let parts = summary.parts().iter();
        parts.filter_map(|part| Attachment::of(&part)).collect()
    })?;
    let mut found = Vec::new();
    for attachment in attachments {
        let span = attachment.span.partial(0, HEAD_BYTES);
        let head = content.read(span.start(), span.end())?;
        if head.len() < span.len() as usize {
            return Err(Rejection::ContentLost.into());
        }
        if let Some(kind) = attachment.kind_by(&head) {
            found.push((kind, attachment));
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use account_store::ContentReader;
    use mail_message::Summary;
    use mailstore::BlobId;

    use super::*;

    /// A message of which only the first bytes are left.
    struct Remains(Vec<u8>, usize);

    impl ContentReader for Remains {
        fn summary(&self, _: BlobId) -> Result<Bytes, StoreError> {
            Ok(Summary::of(&self.0).expect("a small message").into_bytes().into())
        }

        fn read(&self, _: BlobId, offset: u32, length: u32) -> Result<Bytes, StoreError> {
            Ok(self.0[..self.1].iter().copied().skip(offset as usize).take(length as usize).collect())
        }
    }

    #[test]
    fn content_decides_the_kind() {
        for (media_type, body, expected) in [
            ("application/xml", &b"<?xml version='1.0'?><a/>"[..], Some(Kind::Text)),
            ("application/vnd.ms-excel", b"name;sum\r\nM\xfcller;12", Some(Kind::Text)),
            ("application/vnd.ms-excel", b"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1", Some(Kind::Document)),
            ("text/csv", b"\xff\xfea\0;\0b\0", Some(Kind::Text)),
            ("text/csv", b"name;sum", None),
            ("text/plain", b"From: Ann\r\nSubject: quoted", None),
            ("text/plain", b"From: Ann\r\nMIME-Version: 1.0", Some(Kind::Mail)),
            ("application/octet-stream", b"From: Ann\r\nSubject: saved", Some(Kind::Mail)),
            ("application/pdf", b"Warning: no date\n%PDF-1.4", Some(Kind::Document)),
            ("application/pgp-signature", b"-----BEGIN PGP SIGNATURE-----", None),
            ("image/png", b"\x89PNG\r\n\x1a\n\0\0\0\rIHDR", None),
            ("application/octet-stream", b"", None),
        ] {
            let message = [format!("Content-Type: {media_type}\r\n\r\n").as_bytes(), body].concat();
            let reader = Remains(message.clone(), message.len());
            let found = find(&mut Content::new(BlobId([0; 32]), &reader)).expect("read");
            assert_eq!(found.first().map(|(kind, _)| *kind), expected, "{}", body.escape_ascii());
        }
    }

    #[test]
    fn lost_bytes_are_not_taken_for_the_end_of_a_document() {
        let message = [b"\r\n%PDF-".to_vec(), vec![b'x'; 100_000]].concat();
        for left in [0, 65_536] {
            let reader = Remains(message.clone(), left);
            let mut content = Content::new(BlobId([0; 32]), &reader);
            let decoded = find(&mut content).and_then(|found| found[0].1.decode(&mut content));
            assert_eq!(decoded.err(), Some(Rejection::ContentLost.into()), "{left}");
        }
    }
}
