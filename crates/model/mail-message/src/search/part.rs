//! The searchable text of a part.
//!
//! HTML is searched twice: as source, so that link targets and markup are found, and as rendered text, so that
//! `caf&eacute;` and `<b>c</b>afé` are found by what the reader sees.

use super::{Needle, PieceSearch};
use crate::mime::part::PartKind;
use crate::summary::PartRef;
use crate::text::markup::MarkupFilter;
use crate::text::stream::TextDecoder;

/// Decodes the body of a part piece by piece, in bounded memory.
pub struct PartReader {
    decoder: TextDecoder,
    markup: Option<MarkupFilter>,
    source: String,
    /// The text without markup, before its white space is collapsed.
    stripped: String,
    rendered: String,
    /// Whether the rendered text so far, including earlier pieces, ends with a space.
    ends_with_space: bool,
}

/// A piece of the text of a part. Each form continues where it ended in the previous piece.
#[derive(Debug, Clone, Copy)]
pub struct TextPiece<'a> {
    /// The text with its transfer encoding and charset decoded.
    pub source: &'a str,
    /// For HTML, the text without markup, with character references decoded and each run of white space as one space.
    pub rendered: Option<&'a str>,
}

impl<'a> TextPiece<'a> {
    /// Returns the form that a person reads.
    pub fn readable(self) -> &'a str {
        self.rendered.unwrap_or(self.source)
    }
}

impl PartReader {
    /// Returns a reader for the body of a part, or `None` if it holds no text of its own.
    pub fn new(part: &PartRef<'_>) -> Option<Self> {
        let has_text =
            part.kind() == PartKind::Leaf && (part.is_of_type("text") || part.is_of_type("message"));
        let is_html = matches!(part.media_type(), (b"text", b"html"));
        has_text.then(|| Self {
            decoder: if is_html {
                TextDecoder::for_html(part.encoding(), part.charset())
            } else {
                TextDecoder::new(part.encoding(), part.charset())
            },
            markup: is_html.then(MarkupFilter::default),
            source: String::new(),
            stripped: String::new(),
            rendered: String::new(),
            ends_with_space: false,
        })
    }

    /// Returns the text that these bytes of the body complete.
    pub fn push(&mut self, bytes: &[u8]) -> TextPiece<'_> {
        self.source.clear();
        self.decoder.push(bytes, &mut self.source);
        self.render(false)
    }

    /// Returns the text that the end of the body completes. The reader must not be used afterwards.
    pub fn finish(&mut self) -> TextPiece<'_> {
        self.source.clear();
        self.decoder.finish(&mut self.source);
        self.render(true)
    }

    fn render(&mut self, is_last: bool) -> TextPiece<'_> {
        self.rendered.clear();
        if let Some(markup) = &mut self.markup {
            self.stripped.clear();
            markup.push(&self.source, &mut self.stripped);
            if is_last {
                markup.finish(&mut self.stripped);
            }
            for character in self.stripped.chars() {
                let is_space = character.is_whitespace();
                if !(is_space && self.ends_with_space) {
                    self.rendered.push(if is_space { ' ' } else { character });
                }
                self.ends_with_space = is_space;
            }
        }
        TextPiece { source: &self.source, rendered: self.markup.is_some().then_some(&self.rendered) }
    }
}

/// Searches both forms of the text of one part.
#[derive(Debug)]
pub struct PartSearch<'n> {
    source: PieceSearch<'n>,
    rendered: PieceSearch<'n>,
}

impl<'n> PartSearch<'n> {
    /// Starts a search for `needle`.
    pub fn new(needle: &'n Needle) -> Self {
        Self { source: PieceSearch::new(needle), rendered: PieceSearch::new(needle) }
    }

    /// Returns whether the text up to the end of this piece contains the needle.
    pub fn push(&mut self, piece: TextPiece<'_>) -> bool {
        self.source.push(piece.source) || piece.rendered.is_some_and(|text| self.rendered.push(text))
    }
}
