//! The condition that a reader sees a text in a message, decided by the index's words where possible.

use std::ops::{ControlFlow, Range};
use std::sync::Arc;

use fts::{Hint, IndexQuery, WordTest};
use mail_message::search::Needle;
use mail_message::search::fuzzy::{LETTERS_MAX, WordReader, is_shown_field, is_unspaced};
use mail_message::search::visible::{TextSearch, fold, header_contains, plain};
use mailstore::StoreError;
use mailstore::search::TextScope;

use crate::candidate::Candidate;
use crate::text::{BodyText, visit_body};

/// Only the longest words of a phrase are looked up.
const WORDS_MAX: usize = 3;

pub(super) struct VisibleCondition {
    folded: String,
    /// The positions of the index queries for its words.
    words: Range<usize>,
    /// The positions of the queries for words that the index has truncated, and for the literal text, which their ends may hide.
    truncated: usize,
    literal: usize,
}

/// An index query for the words that contain a text.
#[derive(Debug)]
struct Containing {
    text: String,
    is_sufficient: bool,
    /// Tells this test from all other tests.
    name: String,
}

impl WordTest for Containing {
    fn accepts(&self, word: &str) -> bool {
        plain(word).contains(&self.text)
    }

    fn wanted(&self) -> &str {
        &self.name
    }

    fn is_sufficient(&self) -> bool {
        self.is_sufficient
    }
}

#[derive(Debug)]
struct Truncated;

impl WordTest for Truncated {
    fn accepts(&self, word: &str) -> bool {
        word.len() >= LETTERS_MAX && word.chars().count() >= LETTERS_MAX
    }

    fn wanted(&self) -> &'static str {
        "truncated words"
    }
}

impl VisibleCondition {
    /// Returns `None` for an empty text, and for a field that clients do not show. Both are searched as in IMAP.
    pub(super) fn new(text: &str, scope: &TextScope, queries: &mut Vec<IndexQuery>) -> Option<Self> {
        let folded = fold(text);
        let (in_header, in_body) = match scope {
            _ if folded.is_empty() => return None,
            TextScope::Header(name) => is_shown_field(name).then_some((true, false))?,
            TextScope::Body => (false, true),
            TextScope::Text => (true, true),
        };
        let first = queries.len();
        queries.extend(longest_words(text).into_iter().map(|text| {
            // The index does not know a word's field, and drops the voicing marks of Japanese.
            let is_sufficient = in_body && text == folded && !text.chars().any(is_unspaced);
            let name = format!("containing {text} {is_sufficient}");
            IndexQuery::word(Arc::new(Containing { text, is_sufficient, name }), in_header, in_body)
        }));
        let words = first..queries.len();
        let needle = Needle::new(text);
        let literal = if in_body {
            IndexQuery::anywhere(&needle.indexed())
        } else {
            IndexQuery::header(&needle.indexed())
        };
        let [truncated, literal] =
            [IndexQuery::word(Arc::new(Truncated), in_header, in_body), literal].map(|query| {
                queries.iter().position(|known| *known == query).unwrap_or_else(|| {
                    queries.push(query);
                    queries.len() - 1
                })
            });
        Some(Self { folded, words, truncated, literal })
    }

    /// Returns whether a message matches, if the index is certain.
    pub(super) fn decide(&self, hint: Hint) -> Option<bool> {
        if self.words.clone().any(|query| hint.is_certain(query)) {
            return Some(true);
        }
        let lacks_word = self.words.clone().any(|query| hint.rules_out(query));
        let hides_nothing = hint.rules_out(self.truncated) || hint.rules_out(self.literal);
        (lacks_word && hides_nothing
            || self.words.is_empty()
                && !self.folded.contains([' ', '\'', '"', '-'])
                && hint.rules_out(self.literal))
        .then_some(false)
    }

    pub(super) fn scan(&self, candidate: &mut Candidate<'_>, scope: &TextScope) -> Result<bool, StoreError> {
        let content = &mut candidate.content;
        let is_shown = |header: &[u8]| header_contains(header, None, &self.folded);
        match scope {
            TextScope::Header(name) => {
                return content
                    .with_field(name, |header| header_contains(header, Some(name.as_str()), &self.folded));
            }
            TextScope::Text if content.with_header(is_shown)? => return Ok(true),
            TextScope::Text | TextScope::Body => {}
        }
        candidate.is_body_read = true;
        let mut search = TextSearch::default();
        let found = visit_body(&mut candidate.content, &mut |text| {
            match text {
                BodyText::PartHeader(block) if header_contains(block, None, &self.folded) => {
                    return ControlFlow::Break(());
                }
                BodyText::Piece(piece) if search.push(piece.readable(), &self.folded) => {
                    return ControlFlow::Break(());
                }
                BodyText::End => search = TextSearch::default(),
                BodyText::PartHeader(_) | BodyText::Piece(_) => {}
            }
            ControlFlow::Continue(())
        })?;
        Ok(found.is_break())
    }
}

fn longest_words(text: &str) -> Vec<String> {
    let mut words = Vec::new();
    let mut take = |word: &str| words.push(plain(word).into_owned());
    let mut reader = WordReader::default();
    reader.text(text, &mut take);
    reader.end_text(&mut take);
    words.sort_by_key(|word| std::cmp::Reverse(word.len()));
    words.truncate(WORDS_MAX);
    words
}
