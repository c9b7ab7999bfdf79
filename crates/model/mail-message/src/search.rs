//! The text keys of SEARCH: HEADER, SUBJECT, FROM, BODY, TEXT and so on (RFC 3501 §6.4.4).
//!
//! Matching is by substring on decoded text, folded by a [`Casemap`] (RFC 5255 §4.6). Header fields match in their
//! decoded, unfolded form, never their raw form. Parts are decoded in chunks to bound memory.

pub mod fuzzy;
mod header;
mod part;
pub mod visible;

pub use crate::text::casemap::Casemap;
pub use header::{header_block_contains, header_block_text, header_contains};
pub use part::{PartReader, PartSearch, TextPiece};

use std::borrow::Cow;

use crate::PARSER_VERSION;
use crate::summary::{PartRef, SummaryRef};
use crate::text::casemap::{fold, fold_into};

/// How much of a body is decoded at a time.
const PIECE_BYTES: usize = 16 << 10;

/// A search string, compiled once for any number of messages.
#[derive(Debug, Clone)]
pub struct Needle {
    finder: memchr::memmem::Finder<'static>,
    casemap: Casemap,
    /// Whether the search string contains a space, so that white space normalisation matters.
    has_space: bool,
}

impl Needle {
    /// Prepares a search string, compared without regard to case and compatibility forms.
    pub fn new(text: &str) -> Self {
        Self::compared_by(Casemap::Unicode, text)
    }

    /// Prepares a search string.
    pub fn compared_by(casemap: Casemap, text: &str) -> Self {
        let folded = casemap.fold(text);
        Self {
            finder: memchr::memmem::Finder::new(&folded).into_owned(),
            casemap,
            has_space: folded.contains(' '),
        }
    }

    /// Returns whether `text` contains the needle. The empty needle always matches.
    pub fn is_in(&self, text: &str) -> bool {
        self.is_in_folded(self.casemap.fold(text).as_bytes())
    }

    /// Returns the text to look up in an index. Any matching message has it in [`header_block_text`] or in the output
    /// of [`fold_text`]. It is empty, matching everything, if that cannot be guaranteed.
    pub fn indexed(&self) -> Cow<'_, [u8]> {
        let needle = self.finder.needle();
        match self.casemap {
            Casemap::Unicode => needle.into(),
            Casemap::Ascii => {
                // Texts equal under ASCII folding are equal under Unicode folding too. But Unicode folding turns more
                // characters into spaces, creating runs that header search would collapse.
                let folded = fold(&String::from_utf8_lossy(needle));
                Some(folded).filter(|folded| !folded.contains("  ")).unwrap_or_default().into_bytes().into()
            }
        }
    }

    /// Returns whether the needle is empty. It then matches even a message without text.
    fn is_empty(&self) -> bool {
        self.finder.needle().is_empty()
    }

    fn is_in_folded(&self, text: &[u8]) -> bool {
        self.finder.find(text).is_some()
    }
}

/// Returns the version of text extraction. An index built with another version is invalid.
pub fn text_version() -> String {
    let (major, minor, _) = char::UNICODE_VERSION;
    format!("{PARSER_VERSION}-{major}.{minor}")
}

/// Appends the searchable form of a text, with case and compatibility forms folded.
pub fn fold_text(text: &str, out: &mut String) {
    fold_into(text, out);
}

/// A streaming search that matches across chunk boundaries.
#[derive(Debug)]
pub struct PieceSearch<'n> {
    needle: &'n Needle,
    /// The end of the folded text so far, as long as a match may still begin in it, then the new piece.
    window: String,
}

impl<'n> PieceSearch<'n> {
    /// Starts looking for `needle`.
    pub fn new(needle: &'n Needle) -> Self {
        Self { needle, window: String::new() }
    }

    /// Returns whether the text up to the end of this chunk contains the needle.
    pub fn push(&mut self, piece: &str) -> bool {
        self.needle.casemap.fold_into(piece, &mut self.window);
        if self.needle.is_in_folded(self.window.as_bytes()) {
            return true;
        }
        let kept = self.needle.finder.needle().len().saturating_sub(1);
        let cut = self.window.len().saturating_sub(kept);
        self.window.drain(..self.window.floor_char_boundary(cut));
        false
    }
}

/// Returns whether the decoded text of any part contains the needle (BODY). No headers are searched, including those of
/// parts and encapsulated messages (RFC 9051 §6.4.4).
pub fn body_contains(message: &[u8], summary: &SummaryRef<'_>, needle: &Needle) -> bool {
    needle.is_empty() || summary.parts().iter().any(|part| part_contains(&part, message, needle))
}

/// Returns whether any header or the decoded text of any part contains the needle (TEXT).
pub fn text_contains(message: &[u8], summary: &SummaryRef<'_>, needle: &Needle) -> bool {
    let mut headers = summary.parts().iter().map(|part| part.header().of(message));
    headers.any(|header| header_block_contains(header, needle)) || body_contains(message, summary, needle)
}

/// Returns whether a part's decoded text contains the needle; false for non-text parts.
pub fn part_contains(part: &PartRef<'_>, message: &[u8], needle: &Needle) -> bool {
    let Some(mut reader) = PartReader::new(part) else {
        return false;
    };
    let mut search = PartSearch::new(needle);
    let mut pieces = part.body().of(message).chunks(PIECE_BYTES);
    pieces.any(|piece| search.push(reader.push(piece))) || search.push(reader.finish())
}
