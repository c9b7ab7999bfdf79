//! The FUZZY search key (RFC 6203): matches words in any order and inflection, tolerating typos, and scores relevancy.
//!
//! Unlike other keys it searches only visible text: the fields that clients display, file names, and text without
//! markup.

mod word;
mod words;

pub use super::header::is_shown_field;
pub use word::FuzzyWord;
pub use words::{LETTERS_MAX, WordReader, is_unspaced};

use super::PartReader;
use crate::summary::SummaryRef;

/// Maximum number of words used from a search string.
const WORDS_MAX: usize = 32;

/// The words of a fuzzy query.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FuzzyText {
    words: Vec<FuzzyWord>,
}

impl FuzzyText {
    /// Tokenises a search string. `None` if it has no words.
    pub fn new(text: &str) -> Option<Self> {
        let mut words: Vec<FuzzyWord> = Vec::new();
        let mut take = |word: &str| {
            let word = FuzzyWord::new(word);
            if words.len() < WORDS_MAX && !words.contains(&word) {
                words.push(word);
            }
        };
        let mut reader = WordReader::default();
        reader.text(text, &mut take);
        reader.end_text(&mut take);
        (!words.is_empty()).then_some(Self { words })
    }

    /// Returns the words, all of which a message must have.
    pub fn words(&self) -> &[FuzzyWord] {
        &self.words
    }
}

/// The state of matching one message against a query.
#[derive(Debug)]
pub struct FuzzyMatch<'w> {
    wanted: &'w FuzzyText,
    seen: Vec<Seen>,
    reader: WordReader,
}

/// The matches for one word.
#[derive(Debug, Clone, Copy, Default)]
struct Seen {
    /// The best similarity in the header.
    in_header: u8,
    /// The best similarity in the body.
    in_body: u8,
    /// The number of matches in the body.
    times: u8,
}

impl<'w> FuzzyMatch<'w> {
    /// Starts looking for the words.
    pub fn new(wanted: &'w FuzzyText) -> Self {
        Self { wanted, seen: vec![Seen::default(); wanted.words.len()], reader: WordReader::default() }
    }

    /// Scans the message's header.
    pub fn header(&mut self, header: &[u8]) {
        let wanted = self.wanted;
        let seen = &mut self.seen;
        self.reader.header(header, &mut |word| wanted.record(word, seen, Seen::in_header));
    }

    /// Scans the fields with this name.
    pub fn fields(&mut self, header: &[u8], name: &str) {
        let wanted = self.wanted;
        let seen = &mut self.seen;
        self.reader.fields(header, name, &mut |word| wanted.record(word, seen, Seen::in_header));
    }

    /// Scans the header of a part.
    pub fn part_header(&mut self, header: &[u8]) {
        let wanted = self.wanted;
        let seen = &mut self.seen;
        self.reader.header(header, &mut |word| wanted.record(word, seen, Seen::in_body));
    }

    /// Scans the next chunk of a part's readable text.
    pub fn text(&mut self, piece: &str) {
        let wanted = self.wanted;
        let seen = &mut self.seen;
        self.reader.text(piece, &mut |word| wanted.record(word, seen, Seen::in_body));
    }

    /// Ends the text of a part.
    pub fn end_text(&mut self) {
        let wanted = self.wanted;
        let seen = &mut self.seen;
        self.reader.end_text(&mut |word| wanted.record(word, seen, Seen::in_body));
    }

    /// Returns whether every word has matched.
    pub fn is_complete(&self) -> bool {
        self.seen.iter().all(|seen| seen.in_header.max(seen.in_body) > 0)
    }

    /// Returns the relevancy score, from 1 to 100 (RFC 6203 §4). `None` if a word is missing.
    pub fn relevancy(&self) -> Option<u8> {
        if !self.is_complete() {
            return None;
        }
        let count = u32::try_from(self.seen.len()).ok()?;
        let sum: u32 = self.seen.iter().map(|seen| seen.weight()).sum();
        u8::try_from((sum / count).clamp(1, 100)).ok()
    }
}

impl FuzzyText {
    fn record(&self, word: &str, seen: &mut [Seen], record: fn(&mut Seen, u8)) {
        for (wanted, seen) in self.words.iter().zip(seen) {
            let similarity = wanted.similarity(word);
            if similarity > 0 {
                record(seen, similarity);
            }
        }
    }
}

impl Seen {
    fn in_header(&mut self, similarity: u8) {
        self.in_header = self.in_header.max(similarity);
    }

    fn in_body(&mut self, similarity: u8) {
        self.in_body = self.in_body.max(similarity);
        self.times = self.times.saturating_add(1);
    }

    /// A header match outweighs a body match; repeated body matches narrow the gap.
    fn weight(self) -> u32 {
        let percent = 65 + 5 * u32::from(self.times.min(6));
        u32::from(self.in_header).max(u32::from(self.in_body) * percent / 100)
    }
}

/// Where to search.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FuzzyScope<'n> {
    /// In header fields of this name.
    Fields(&'n str),
    /// In the parts.
    Body,
    /// In the header or in the parts.
    Anywhere,
}

/// Searches a whole message and returns its relevancy; `None` if it does not match.
pub fn relevancy(
    message: &[u8],
    summary: &SummaryRef<'_>,
    scope: FuzzyScope<'_>,
    wanted: &FuzzyText,
) -> Option<u8> {
    let header = summary.part(&[]).map(|root| root.header().of(message)).unwrap_or_default();
    let mut found = FuzzyMatch::new(wanted);
    match scope {
        FuzzyScope::Fields(name) => found.fields(header, name),
        FuzzyScope::Body => scan_parts(message, summary, &mut found),
        FuzzyScope::Anywhere => {
            found.header(header);
            scan_parts(message, summary, &mut found);
        }
    }
    found.relevancy()
}

fn scan_parts(message: &[u8], summary: &SummaryRef<'_>, found: &mut FuzzyMatch<'_>) {
    for (at, part) in summary.parts().iter().enumerate() {
        if at > 0 {
            found.part_header(part.header().of(message));
        }
        let Some(mut reader) = PartReader::new(&part) else {
            continue;
        };
        found.text(reader.push(part.body().of(message)).readable());
        found.text(reader.finish().readable());
        found.end_text();
    }
}
