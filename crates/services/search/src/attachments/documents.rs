//! Finds the documents among the parts of a message. Their first bytes decide, because senders often give a wrong media type.

use bytes::Bytes;
use mail_message::{PartKind, PartRef, Span, TransferDecoder, TransferEncoding};
use mailstore::StoreError;

use crate::candidate::Content;

/// Maximum size of a document, without its transfer encoding.
const DOCUMENT_BYTES_MAX: usize = 20 * 1024 * 1024;
/// Maximum number of documents of a message that are searched.
const DOCUMENTS_MAX: usize = 10;
/// The start of a part that is decoded to recognise it.
const HEAD_BYTES: u32 = 64;
/// How PDF and ZIP files begin. Office documents are ZIP files.
const SIGNATURES: [&[u8]; 2] = [b"%PDF-", b"PK\x03\x04"];

/// The body of a part that may be a document.
#[derive(Clone, Copy)]
pub(crate) struct Attachment {
    span: Span,
    encoding: TransferEncoding,
}

impl Attachment {
    /// Returns `None` for a part that consists of other parts.
    pub(crate) fn of(part: &PartRef<'_>) -> Option<Self> {
        (part.kind() == PartKind::Leaf).then(|| Self { span: part.body(), encoding: part.encoding() })
    }

    pub(crate) fn is_document(self, content: &mut Content<'_>) -> Result<bool, StoreError> {
        let start = self.span.start();
        let encoded = content.read(start, self.span.end().min(start.saturating_add(HEAD_BYTES)))?;
        let mut head = Vec::new();
        TransferDecoder::new(self.encoding).push(&encoded, &mut head);
        // Web applications often write a byte order mark or empty lines before a PDF.
        let head = head.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&head).trim_ascii_start();
        Ok(SIGNATURES.iter().any(|signature| head.starts_with(signature)))
    }

    /// Returns the document, or `None` if it is too large.
    pub(super) fn decode(self, content: &mut Content<'_>) -> Result<Option<Bytes>, StoreError> {
        let mut decoder = TransferDecoder::new(self.encoding);
        let mut document = Vec::with_capacity((self.span.len() as usize).min(DOCUMENT_BYTES_MAX));
        let mut at = self.span.start();
        loop {
            let piece = content.read_some(at, self.span.end())?;
            if piece.is_empty() {
                decoder.finish(&mut document);
                return Ok(Some(document.into()));
            }
            decoder.push(&piece, &mut document);
            if document.len() > DOCUMENT_BYTES_MAX {
                return Ok(None);
            }
            at = at.saturating_add(u32::try_from(piece.len()).unwrap_or(u32::MAX));
        }
    }
}

/// Returns the documents of a message that are searched, including those of forwarded messages.
pub(super) fn find(content: &mut Content<'_>) -> Result<Vec<Attachment>, StoreError> {
    let attachments: Vec<_> = content.with_summary(|summary| {
        let parts = summary.parts().iter();
        parts.filter_map(|part| Attachment::of(&part)).collect()
    })?;
    let mut documents = Vec::new();
    for attachment in attachments {
        if documents.len() < DOCUMENTS_MAX && attachment.is_document(content)? {
            documents.push(attachment);
        }
    }
    Ok(documents)
}
