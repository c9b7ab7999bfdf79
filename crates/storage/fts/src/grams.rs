//! Extracts byte trigrams and words from text.

use std::collections::{BTreeSet, HashMap};

use tantivy::tokenizer::{Token, TokenStream, Tokenizer};

/// The number of possible trigrams.
const KINDS: usize = 1 << 24;

/// Length of a trigram's term: four ASCII characters of six bits each.
const TERM_BYTES: usize = 4;

/// A wildcard term that replaces all trigrams of a text with more than [`GRAMS_MAX`], or all words of one with more
/// than [`WORDS_MAX`]. It collides with no trigram or word.
pub(crate) const ALL: &str = "~~~~";

/// Suffix of a word that occurs verbatim in the text. No word contains it.
pub(crate) const VERBATIM: &str = "=";

/// More distinct trigrams than natural text has. Beyond this, as with an encoded file, indexing costs more than
/// scanning.
const GRAMS_MAX: usize = 128 * 1024;

/// More distinct words than a natural message has.
const WORDS_MAX: usize = 16 * 1024;

/// Collects the trigrams and words of a text. Reusable across messages.
pub struct Grams {
    /// One bit per possible trigram.
    seen: Vec<u64>,
    found: Vec<u32>,
    source: Window,
    rendered: Window,
    is_full: bool,
    /// The words, and whether each was found in the text.
    words: HashMap<String, bool>,
}

/// The most recent bytes of a text.
#[derive(Clone, Copy, Default)]
struct Window {
    /// The bytes, the newest lowest.
    last: u32,
    /// How many there are, counted up to two.
    before: u8,
}

impl Default for Grams {
    fn default() -> Self {
        Self {
            seen: vec![0; KINDS / 64],
            found: Vec::new(),
            source: Window::default(),
            rendered: Window::default(),
            is_full: false,
            words: HashMap::new(),
        }
    }
}

impl Grams {
    /// Adds the next chunk of a text.
    pub fn push(&mut self, text: &str) {
        self.source = self.slide(self.source, text);
    }

    /// Adds a piece of a second form of the same text, such as HTML without its markup. Pieces of the two forms may alternate.
    pub fn push_rendered(&mut self, text: &str) {
        self.rendered = self.slide(self.rendered, text);
    }

    /// Ends the current text, so that no trigram spans it and the next.
    pub fn end_text(&mut self) {
        (self.source, self.rendered) = Default::default();
    }

    /// Records a word. Queries must use the same tokenisation.
    pub fn word(&mut self, word: &str) {
        // One entry over the limit signals overflow.
        if self.words.len() <= WORDS_MAX && !self.words.contains_key(word) {
            let mut owned = String::with_capacity(word.len() + VERBATIM.len());
            owned.push_str(word);
            self.words.insert(owned, false);
        }
    }

    /// Marks the recorded words that occur verbatim in this chunk. The others were normalised, so the index cannot
    /// claim that the text contains them.
    pub fn find_words(&mut self, text: &str) {
        let runs = text.split(|character: char| !is_alphanumeric(character));
        for written in runs.filter(|run| !run.is_empty()) {
            if let Some(is_found) = self.words.get_mut(written) {
                *is_found = true;
            }
        }
    }

    /// Returns the collected terms and resets the collector.
    pub fn take(&mut self) -> MessageText {
        let mut terms = String::with_capacity(self.found.len() * TERM_BYTES);
        for gram in self.found.drain(..) {
            if let Some(word) = self.seen.get_mut(word_of(gram)) {
                *word = 0;
            }
            if !self.is_full {
                terms.extend(term(gram));
            }
        }
        if std::mem::take(&mut self.is_full) {
            terms = ALL.to_owned();
        }
        self.end_text();
        let words = self.words.drain();
        let words = if words.len() > WORDS_MAX {
            BTreeSet::from([ALL.to_owned()])
        } else {
            words.map(|(word, is_found)| word_term(word, is_found)).collect()
        };
        MessageText { grams: terms, words }
    }

    fn slide(&mut self, mut window: Window, text: &str) -> Window {
        for &byte in text.as_bytes() {
            window.last = (window.last << 8 | u32::from(byte)) & 0x00FF_FFFF;
            match window.before {
                2 => self.record(window.last),
                _ => window.before += 1,
            }
        }
        window
    }

    fn record(&mut self, gram: u32) {
        let bit = 1_u64 << (gram % 64);
        let Some(word) = self.seen.get_mut(word_of(gram)) else {
            return;
        };
        if *word & bit != 0 {
            return;
        }
        if self.found.len() == GRAMS_MAX {
            self.is_full = true;
            return;
        }
        *word |= bit;
        self.found.push(gram);
    }
}

/// Like [`char::is_alphanumeric`], but Cyrillic, kana and ideographs need no search of the Unicode tables.
fn is_alphanumeric(character: char) -> bool {
    matches!(character, '\u{400}'..='\u{481}' | '\u{3041}'..='\u{3096}' | '\u{4e00}'..='\u{9fff}')
        || character.is_alphanumeric()
}

fn word_of(gram: u32) -> usize {
    gram as usize / 64
}

/// Returns a word's index term.
fn word_term(word: String, is_found: bool) -> String {
    if is_found { word + VERBATIM } else { word }
}

/// The terms collected from a message.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct MessageText {
    pub(crate) grams: String,
    pub(crate) words: BTreeSet<String>,
}

/// Returns a trigram's index term.
fn term(gram: u32) -> [char; TERM_BYTES] {
    [18, 12, 6, 0].map(|shift| {
        let bits = u8::try_from(gram >> shift & 0x3F).unwrap_or_default();
        char::from(b'0' + bits)
    })
}

/// Returns the distinct trigram terms of a text.
pub(crate) fn terms(text: &[u8]) -> Vec<String> {
    let grams = text.array_windows();
    let mut terms: Vec<String> = grams
        .map(|&[first, second, third]| {
            let gram = u32::from_be_bytes([0, first, second, third]);
            term(gram).into_iter().collect()
        })
        .collect();
    terms.sort_unstable();
    terms.dedup();
    terms
}

/// Tokenises the output of [`Grams::take`].
#[derive(Clone, Default)]
pub(crate) struct Terms {
    token: Token,
}

pub(crate) struct TermsOf<'a> {
    rest: &'a str,
    token: &'a mut Token,
}

impl Tokenizer for Terms {
    type TokenStream<'a> = TermsOf<'a>;

    fn token_stream<'a>(&'a mut self, text: &'a str) -> TermsOf<'a> {
        self.token.reset();
        TermsOf { rest: text, token: &mut self.token }
    }
}

impl TokenStream for TermsOf<'_> {
    fn advance(&mut self) -> bool {
        let Some((term, rest)) = self.rest.split_at_checked(TERM_BYTES) else {
            return false;
        };
        self.rest = rest;
        self.token.text.clear();
        self.token.text.push_str(term);
        self.token.position = self.token.position.wrapping_add(1);
        true
    }

    fn token(&self) -> &Token {
        self.token
    }

    fn token_mut(&mut self) -> &mut Token {
        self.token
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn collected(grams: &mut Grams) -> Vec<String> {
        let MessageText { grams: text, .. } = grams.take();
        let mut found = Vec::new();
        let mut terms = Terms::default();
        let mut stream = terms.token_stream(&text);
        while stream.advance() {
            found.push(stream.token().text.clone());
        }
        found.sort_unstable();
        found
    }

    #[test]
    fn trigrams_span_chunks_but_not_texts() {
        let mut grams = Grams::default();
        for piece in ["HEL", "", "L", "O HELLO"] {
            grams.push(piece);
        }
        assert_eq!(collected(&mut grams), terms(b"HELLO HELLO"));
        grams.push("AB");
        grams.end_text();
        grams.push("CDE");
        assert_eq!(collected(&mut grams), terms(b"CDE"));
        grams.push("日本");
        assert_eq!(collected(&mut grams), terms("日本".as_bytes()));
        assert_eq!(collected(&mut grams), [""; 0]);
    }

    #[test]
    fn two_forms_of_a_text_do_not_mix() {
        let mut grams = Grams::default();
        for (source, rendered) in [("AB", "X"), ("C", "YZ")] {
            grams.push(source);
            grams.push_rendered(rendered);
        }
        grams.end_text();
        grams.push_rendered("Q");
        assert_eq!(collected(&mut grams), [terms(b"ABC"), terms(b"XYZ")].concat());
    }

    #[test]
    fn too_many_trigrams_become_a_wildcard() {
        let mut grams = Grams::default();
        let all = (0_u32..).take(GRAMS_MAX + 1);
        for number in all {
            grams.push(&term(number).iter().collect::<String>());
        }
        assert_eq!(collected(&mut grams), [ALL]);
        grams.push("ABC");
        assert_eq!(collected(&mut grams), terms(b"ABC"), "the collector was reset");
    }

    #[test]
    fn shortcut_agrees_with_the_unicode_tables() {
        for character in '\0'..='\u{a000}' {
            assert_eq!(is_alphanumeric(character), character.is_alphanumeric(), "{character:?}");
        }
    }

    #[test]
    fn words_are_deduplicated_and_capped() {
        let mut grams = Grams::default();
        for word in ["A", "B", "A"] {
            grams.word(word);
        }
        grams.find_words("A, BE; C");
        assert_eq!(grams.take().words, BTreeSet::from(["A=", "B"].map(str::to_owned)));
        for number in 0..=WORDS_MAX + 5 {
            grams.word(&number.to_string());
        }
        assert_eq!(grams.take().words, BTreeSet::from([ALL.to_owned()]));
        assert!(grams.take().words.is_empty());
    }
}
