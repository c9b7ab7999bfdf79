//! Streams the decoded text of a message.

use std::ops::ControlFlow;

use fts::{Grams, MessageText};
use mail_message::Span;
use mail_message::search::fuzzy::WordReader;
use mail_message::search::{Casemap, PartReader, TextPiece, fold_text, header_block_text};
use mailstore::StoreError;
use mailstore::search::Comparator;

use crate::attachments::Attachment;
use crate::candidate::{Content, HEADER_BYTES_MAX};

/// Visitors make folded copies of what they get, so an extract comes in pieces of this size.
const EXTRACT_PIECE_BYTES: usize = 64 * 1024;

/// A searchable item in the body of a message.
pub(crate) enum BodyText<'a> {
    /// The header block of a part.
    PartHeader(&'a [u8]),
    /// A chunk of a part's decoded text.
    Piece(TextPiece<'a>),
    /// The end of a part's text.
    End,
}

/// The locations of a part's text.
struct TextPart {
    header: Option<Span>,
    body: Option<(Span, PartReader)>,
    attachment: Option<Attachment>,
}

/// Calls `visitor` with the decoded text and the header of every part, and then with the text of the attached documents, until it
/// breaks. If that text has not been extracted yet, it sets [`Content::lacks_extract`] instead.
pub(crate) fn visit_body(
    content: &mut Content<'_>,
    visitor: &mut dyn FnMut(BodyText<'_>) -> ControlFlow<()>,
) -> Result<ControlFlow<()>, StoreError> {
    let parts = content.with_summary(|summary| {
        let parts = summary.parts();
        let described = parts.iter().enumerate().map(|(index, part)| TextPart {
            header: (index > 0).then(|| part.header()),
            body: PartReader::new(&part).map(|reader| (part.body(), reader)),
            attachment: Attachment::of(&part),
        });
        described.collect::<Vec<_>>()
    })?;
    let mut has_document = false;
    for part in parts {
        // The part's header is read next, nearly always from the same chunk.
        if let Some(attachment) = &part.attachment
            && content.read_extract.is_some()
            && !has_document
        {
            has_document = attachment.kind(content)?.is_some();
        }
        if part.visit(content, visitor)?.is_break() {
            return Ok(ControlFlow::Break(()));
        }
    }
    if has_document && let Some(extract) = content.extract() {
        let text = String::from_utf8_lossy(&extract);
        let mut rest: &str = &text;
        while !rest.is_empty() {
            let (source, later) = rest.split_at(rest.floor_char_boundary(EXTRACT_PIECE_BYTES));
            if visitor(BodyText::Piece(TextPiece { source, rendered: None })).is_break() {
                return Ok(ControlFlow::Break(()));
            }
            rest = later;
        }
        return Ok(visitor(BodyText::End));
    }
    Ok(ControlFlow::Continue(()))
}

impl TextPart {
    fn visit(
        self,
        content: &mut Content<'_>,
        visitor: &mut dyn FnMut(BodyText<'_>) -> ControlFlow<()>,
    ) -> Result<ControlFlow<()>, StoreError> {
        if let Some(span) = self.header {
            let end = span.end().min(span.start().saturating_add(HEADER_BYTES_MAX));
            let block = content.read(span.start(), end)?;
            if visitor(BodyText::PartHeader(&block)).is_break() {
                return Ok(ControlFlow::Break(()));
            }
        }
        let Some((span, mut reader)) = self.body else {
            return Ok(ControlFlow::Continue(()));
        };
        let mut at = span.start();
        while at < span.end() {
            let piece = content.read_some(at, span.end())?;
            // Stop if the message ends before the part does.
            let length = u32::try_from(piece.len()).unwrap_or(u32::MAX);
            at = if length == 0 { span.end() } else { at.saturating_add(length) };
            if visitor(BodyText::Piece(reader.push(&piece))).is_break() {
                return Ok(ControlFlow::Break(()));
            }
        }
        if visitor(BodyText::Piece(reader.finish())).is_break() {
            return Ok(ControlFlow::Break(()));
        }
        Ok(visitor(BodyText::End))
    }
}

/// Returns the index terms of a message's header and body.
pub(crate) fn indexed_text(
    content: &mut Content<'_>,
    grams: &mut Grams,
) -> Result<(MessageText, MessageText), StoreError> {
    let block = content.with_header(<[u8]>::to_vec)?;
    let header = header_block_text(&block);
    grams.push(&header);
    WordReader::default().header(&block, &mut |word| grams.word(word));
    grams.find_words(&header);
    let header = grams.take();
    let mut folded = String::new();
    let mut reader = WordReader::default();
    let visited = visit_body(content, &mut |text| {
        match text {
            BodyText::PartHeader(block) => {
                grams.push(&header_block_text(block));
                grams.end_text();
                reader.header(block, &mut |word| grams.word(word));
            }
            BodyText::Piece(piece) => {
                folded.clear();
                fold_text(piece.source, &mut folded);
                grams.push(&folded);
                if let Some(rendered) = piece.rendered {
                    folded.clear();
                    fold_text(rendered, &mut folded);
                    grams.push_rendered(&folded);
                }
                // `folded` now has the form that a person reads.
                reader.folded_text(&folded, &mut |word| grams.word(word));
                // Words from the headers of parts are not text for BODY unless they occur here too.
                grams.find_words(&folded);
            }
            BodyText::End => {
                grams.end_text();
                reader.end_text(&mut |word| grams.word(word));
            }
        }
        ControlFlow::Continue(())
    });
    // Taken even after a read error, so that the next message starts empty.
    let body = grams.take();
    visited.map(|_| (header, body))
}

/// Returns the case mapping that a comparator applies before comparing bytes.
pub(crate) fn casemap(comparator: Comparator) -> Casemap {
    match comparator {
        Comparator::UnicodeCasemap => Casemap::Unicode,
        Comparator::AsciiCasemap => Casemap::Ascii,
    }
}
