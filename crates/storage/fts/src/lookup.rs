//! Queries the index for messages that cannot contain a text.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::sync::Arc;

use tantivy::postings::SegmentPostings;
use tantivy::schema::{Field, IndexRecordOption};
use tantivy::{DocId, DocSet, SegmentReader, Term};

use crate::error::Error;
use crate::grams::{self, ALL, VERBATIM};
use crate::index::TextIndex;
use crate::indexed_set::{IndexedSet, Part};
use crate::{ContentKey, OwnerKey};

/// Only this many of the rarest trigrams are intersected per segment. More would rule out few messages.
const TERMS_MAX: usize = 8;

/// Only this prefix of a text is looked up; any message that contains the text contains the prefix.
const TEXT_BYTES_MAX: usize = 256;

/// Maximum queries per lookup; further ones rule out nothing. The result takes 8 bytes per message of the account, plus
/// about 30 for the message list.
pub const QUERIES_MAX: usize = 32;

/// A predicate for the words that match a fuzzy search term.
pub trait WordTest: Debug + Send + Sync {
    /// Returns whether the word matches.
    fn accepts(&self, word: &str) -> bool;

    /// Returns the search term. Tests with equal terms accept the same words.
    fn wanted(&self) -> &str;

    /// Returns whether a message with a matching word certainly matches the search.
    fn is_sufficient(&self) -> bool {
        false
    }
}

/// A query for a text or word.
#[derive(Clone, PartialEq, Debug)]
pub struct IndexQuery {
    in_header: bool,
    in_body: bool,
    wanted: Wanted,
    /// The text, if it is a single word: a message with this word definitely matches.
    word: Option<String>,
}

#[derive(Clone, Debug)]
enum Wanted {
    /// All of these trigrams; an empty list rules out nothing.
    Grams(Vec<String>),
    Word(Arc<dyn WordTest>),
}

impl PartialEq for Wanted {
    fn eq(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Grams(one), Self::Grams(other)) => one == other,
            (Self::Word(one), Self::Word(other)) => one.wanted() == other.wanted(),
            (Self::Grams(_), Self::Word(_)) | (Self::Word(_), Self::Grams(_)) => false,
        }
    }
}

impl IndexQuery {
    /// Queries the header. The index does not record which field matched, so a match is never definite.
    #[must_use]
    pub fn header(text: &[u8]) -> Self {
        Self::new(text, true, false)
    }

    /// Queries the body.
    #[must_use]
    pub fn body(text: &[u8]) -> Self {
        Self::new(text, false, true).or_word(text)
    }

    /// Queries the header and body.
    #[must_use]
    pub fn anywhere(text: &[u8]) -> Self {
        Self::new(text, true, true).or_word(text)
    }

    fn new(text: &[u8], in_header: bool, in_body: bool) -> Self {
        Self {
            in_header,
            in_body,
            wanted: Wanted::Grams(grams::terms(text.get(..TEXT_BYTES_MAX).unwrap_or(text))),
            word: None,
        }
    }

    fn or_word(self, text: &[u8]) -> Self {
        let text = std::str::from_utf8(text).ok();
        let word = text.filter(|text| text.chars().all(char::is_alphanumeric));
        Self { word: word.map(str::to_owned), ..self }
    }

    /// Queries the [recorded](crate::Grams::word) words of the header, the body or both.
    #[must_use]
    pub fn word(test: Arc<dyn WordTest>, in_header: bool, in_body: bool) -> Self {
        Self { in_header, in_body, wanted: Wanted::Word(test), word: None }
    }

    /// Returns whether the index can answer the query; it cannot for fewer than three bytes.
    #[must_use]
    pub fn is_answerable(&self) -> bool {
        match &self.wanted {
            Wanted::Grams(terms) => !terms.is_empty(),
            Wanted::Word(_) => true,
        }
    }

    /// Returns whether a lookup has to test every word of the account.
    #[must_use]
    pub fn scans_words(&self) -> bool {
        match &self.wanted {
            Wanted::Grams(_) => false,
            Wanted::Word(_) => true,
        }
    }
}

/// The result of a lookup, for the messages of one account.
#[derive(Clone, Debug, Default)]
pub struct IndexLookup {
    /// The indexed messages.
    indexed: Arc<IndexedSet>,
    /// One hint per message.
    hints: Vec<Hint>,
}

/// The lookup result for one message.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Hint {
    /// One bit per query that the message cannot match.
    ruled_out: u32,
    /// One bit per query that it definitely matches.
    certain: u32,
}

impl Hint {
    /// Returns whether the message cannot match the query at this index.
    #[must_use]
    pub fn rules_out(self, query: usize) -> bool {
        self.ruled_out & bit(query) != 0
    }

    /// Returns whether the message definitely matches the query at this index.
    #[must_use]
    pub fn is_certain(self, query: usize) -> bool {
        self.certain & bit(query) != 0
    }

    /// Returns what still holds for a part of the indexed text: it lacks whatever the whole lacks.
    #[must_use]
    pub fn for_part(self) -> Self {
        Self { certain: 0, ..self }
    }
}

impl IndexLookup {
    /// Returns a message's hint; `None` if it is not indexed.
    #[must_use]
    pub fn hint(&self, content: ContentKey) -> Option<Hint> {
        self.hints.get(self.indexed.position(content)?).copied()
    }

    /// Returns whether a message is indexed.
    #[must_use]
    pub fn knows(&self, content: ContentKey) -> bool {
        self.indexed.position(content).is_some()
    }

    /// Returns the indexed messages in ascending order.
    pub fn messages(&self) -> impl Iterator<Item = ContentKey> {
        self.indexed.messages().iter().copied()
    }
}

/// Returns a query's bit, or 0 beyond the limit.
fn bit(query: usize) -> u32 {
    let query = u32::try_from(query).ok();
    query.and_then(|query| 1_u32.checked_shl(query)).unwrap_or(0)
}

impl TextIndex {
    /// Lists the accounts that have, or recently had, indexed messages.
    pub fn owners(&self) -> Result<Vec<OwnerKey>, Error> {
        let mut owners = BTreeSet::new();
        for segment in self.reader.searcher().segment_readers() {
            let lists = segment.inverted_index(self.fields.owner)?;
            let mut terms = lists.terms().stream()?;
            while terms.advance() {
                owners.extend(<[u8; 16]>::try_from(terms.key()));
            }
        }
        Ok(owners.into_iter().map(OwnerKey).collect())
    }

    /// Runs queries against an account's messages.
    pub fn lookup(&self, owner: OwnerKey, queries: &[IndexQuery]) -> Result<IndexLookup, Error> {
        self.lookup_again(owner, queries, &IndexLookup::default())
    }

    /// Like [`lookup`](Self::lookup), but reuses the message list of an earlier result if it is still current. The cost is
    /// then proportional to the candidates rather than to the account's size.
    ///
    /// # Errors
    ///
    /// As [`lookup`](Self::lookup).
    pub fn lookup_again(
        &self,
        owner: OwnerKey,
        queries: &[IndexQuery],
        before: &IndexLookup,
    ) -> Result<IndexLookup, Error> {
        let searcher = self.reader.searcher();
        let indexed = if before.indexed.is_current(owner, &searcher) {
            Arc::clone(&before.indexed)
        } else {
            Arc::new(IndexedSet::read(self, &searcher, owner)?)
        };
        let queries = queries.iter().take(QUERIES_MAX).enumerate();
        let queries = queries.filter(|(_, query)| query.is_answerable());
        let queries: Vec<(u32, &IndexQuery)> = queries.map(|(at, query)| (bit(at), query)).collect();
        let asked = Hint { ruled_out: queries.iter().fold(0, |asked, (bit, _)| asked | bit), certain: 0 };
        let mut hints = vec![asked; indexed.messages().len()];
        for segment in searcher.segment_readers() {
            let Some(Part { documents, positions }) = indexed.part(segment) else {
                continue;
            };
            let lists = Lists { segment, owner, documents };
            let mut mark = |documents: &[usize], matched: Matched| {
                for document in documents {
                    // A message indexed twice is a candidate if either document is.
                    if let Some(hint) = hint_of(&mut hints, positions, *document) {
                        hint.ruled_out &= !matched.possible;
                        hint.certain |= matched.certain;
                    }
                }
            };
            let in_header: Vec<_> = queries.iter().copied().filter(|(_, query)| query.in_header).collect();
            lists.search(self.fields.header, self.fields.header_words, &in_header, &mut mark)?;
            let in_body: Vec<_> = queries.iter().copied().filter(|(_, query)| query.in_body).collect();
            lists.search(self.fields.body, self.fields.body_words, &in_body, &mut mark)?;
        }
        Ok(IndexLookup { indexed, hints })
    }
}

/// Returns the hint for a document's message.
fn hint_of<'h>(hints: &'h mut [Hint], positions: &[u32], document: usize) -> Option<&'h mut Hint> {
    hints.get_mut(*positions.get(document)? as usize)
}

/// The posting lists of one segment, restricted to an account's documents.
struct Lists<'a> {
    segment: &'a SegmentReader,
    owner: OwnerKey,
    /// Ascending.
    documents: &'a [DocId],
}

/// The queries that some documents match, with one bit for each.
#[derive(Clone, Copy, Default)]
struct Matched {
    possible: u32,
    certain: u32,
}

impl Lists<'_> {
    /// Runs queries, each with its bit, on the trigrams and words of the header or the body. `mark` receives positions of
    /// documents, possibly more than once.
    fn search(
        &self,
        grams: Field,
        words: Field,
        queries: &[(u32, &IndexQuery)],
        mark: &mut dyn FnMut(&[usize], Matched),
    ) -> Result<(), Error> {
        let mut tests: Vec<(u32, &dyn WordTest)> = Vec::new();
        for &(bit, query) in queries {
            match &query.wanted {
                Wanted::Grams(terms) => {
                    let matched = Matched { possible: bit, certain: 0 };
                    mark(&self.with_all(grams, terms)?, matched);
                    mark(&self.with_all(grams, &[ALL.to_owned()])?, matched);
                }
                Wanted::Word(test) => tests.push((bit, test.as_ref())),
            }
            let Some(word) = &query.word else { continue };
            let word = [self.owner.0.as_slice(), word.as_bytes(), VERBATIM.as_bytes()].concat();
            if let Some(list) = postings(self.segment, words, &Term::from_field_bytes(words, &word))? {
                mark(&self.among(list), Matched { possible: 0, certain: bit });
            }
        }
        if tests.is_empty() {
            return Ok(());
        }
        self.scan_words(words, &tests, mark)
    }

    /// Returns the positions of the documents whose field has all of the rarest terms.
    fn with_all(&self, field: Field, terms: &[String]) -> Result<Vec<usize>, Error> {
        let mut lists = Vec::with_capacity(terms.len());
        for term in terms {
            match postings(self.segment, field, &Term::from_field_text(field, term))? {
                Some(list) => lists.push(list),
                None => return Ok(Vec::new()),
            }
        }
        lists.sort_by_key(SegmentPostings::doc_freq);
        let mut lists = lists.into_iter().take(TERMS_MAX);
        let mut left = lists.next().map_or_else(Vec::new, |rarest| self.among(rarest));
        for mut list in lists {
            left.retain(|position| {
                let document = self.documents.get(*position);
                document.is_some_and(|document| has(&mut list, *document))
            });
        }
        Ok(left)
    }

    /// Applies all tests in one pass over the words of the account.
    fn scan_words(
        &self,
        field: Field,
        tests: &[(u32, &dyn WordTest)],
        mark: &mut dyn FnMut(&[usize], Matched),
    ) -> Result<(), Error> {
        let lists = self.segment.inverted_index(field)?;
        let mut terms = lists.terms().range().ge(self.owner.0).into_stream()?;
        while terms.advance() {
            let Some(word) = terms.key().strip_prefix(&self.owner.0) else {
                break;
            };
            // Recorded words are always valid UTF-8.
            let Ok(word) = std::str::from_utf8(word) else { continue };
            let word = word.strip_suffix(VERBATIM).unwrap_or(word);
            let mut matched = Matched::default();
            for &(bit, test) in tests {
                if word == ALL {
                    matched.possible |= bit;
                } else if test.accepts(word) {
                    matched.possible |= bit;
                    if test.is_sufficient() {
                        matched.certain |= bit;
                    }
                }
            }
            if matched.possible != 0 {
                let list = lists.read_postings_from_terminfo(terms.value(), IndexRecordOption::Basic)?;
                mark(&self.among(list), matched);
            }
        }
        Ok(())
    }

    /// Intersects the account's documents with a posting list and returns ascending positions. The cost is proportional
    /// to the shorter list.
    fn among(&self, mut list: SegmentPostings) -> Vec<usize> {
        let mut found = Vec::new();
        let mut position = 0;
        while let Some((document, behind)) = self.documents.get(position..).and_then(<[DocId]>::split_first) {
            if has(&mut list, *document) {
                found.push(position);
            } else {
                position += count_below(behind, list.doc());
            }
            position += 1;
        }
        found
    }
}

/// Returns whether a posting list contains a document. Calls must be in ascending order.
fn has(list: &mut SegmentPostings, document: DocId) -> bool {
    if list.doc() < document {
        list.seek(document);
    }
    list.doc() == document
}

/// Counts the sorted documents below `end` by galloping search.
fn count_below(documents: &[DocId], end: DocId) -> usize {
    let mut reach = 1;
    while documents.get(reach).is_some_and(|document| *document < end) {
        reach *= 2;
    }
    let near = documents.get(..reach).unwrap_or(documents);
    near.partition_point(|document| *document < end)
}

pub(crate) fn postings(
    segment: &SegmentReader,
    field: Field,
    term: &Term,
) -> Result<Option<SegmentPostings>, Error> {
    let lists = segment.inverted_index(field)?;
    let list = lists.read_postings(term, IndexRecordOption::Basic);
    Ok(list.map_err(tantivy::TantivyError::from)?)
}
