//! A search program, compiled for matching many messages.

mod decide;
mod visible;

use std::ops::ControlFlow;
use std::sync::Arc;

use fts::{Hint, IndexLookup, IndexQuery, QUERIES_MAX, WordTest};
use mail_message::is_listing_field;
use mail_message::search::fuzzy::{FuzzyMatch, FuzzyText, FuzzyWord, is_shown_field};
use mail_message::search::{Casemap, Needle, PartSearch, header_block_contains, header_contains};
use mailstore::flags::{FlagBits, Keyword};
use mailstore::message::{MessageRecord, MessageState, ThreadId};
use mailstore::search::{Comparator, Comparison, DateField, Day, SearchKey, TextScope};
use mailstore::{BlobId, StoreError};

use crate::candidate::Candidate;
use crate::text::{BodyText, casemap, visit_body};
use crate::text_indexes::key_of;
use decide::{Facts, compare};
use visible::VisibleCondition;

/// The cost of a condition that reads the body; see [`Key::cost`].
const BODY_COST: u8 = 3;

/// Why a search ended early.
pub(crate) type SearchError = StoreError;

/// A program with its needles folded and its cheap conditions first.
pub(crate) struct Matcher {
    key: Key,
    /// The full-text index queries, indexed by [`TextCondition::query`] and [`FuzzyCondition::first_query`].
    queries: Vec<IndexQuery>,
    /// The index's response.
    lookup: Option<Arc<IndexLookup>>,
    /// Whether the index has text that this search must not find.
    has_wider_index: bool,
}

/// A substring to search for.
struct TextCondition {
    needle: Needle,
    /// The condition's position among the index queries.
    query: usize,
    /// Whether the comparator is the one that the index uses. Otherwise the index may report false matches.
    has_index_comparator: bool,
}

/// The context for compiling a condition.
struct CompileContext<'a> {
    /// The mailbox's keyword table.
    keywords: &'a [Keyword],
    casemap: Casemap,
    queries: Vec<IndexQuery>,
}

impl CompileContext<'_> {
    /// Compiles a substring search, and adds the index query that `ask` builds for it.
    fn sought(&mut self, text: &str, ask: fn(&[u8]) -> IndexQuery) -> TextCondition {
        let needle = Needle::compared_by(self.casemap, text);
        let query = self.queries.len();
        self.queries.push(ask(&needle.indexed()));
        TextCondition { needle, query, has_index_comparator: self.casemap == Casemap::Unicode }
    }
}

/// Words to search for with fuzzy matching.
struct FuzzyCondition {
    text: FuzzyText,
    /// The position of the first word's query among the index queries.
    first_query: usize,
}

/// An index query for all words similar to one.
#[derive(Debug)]
struct SimilarWords(FuzzyWord);

impl WordTest for SimilarWords {
    fn accepts(&self, word: &str) -> bool {
        self.0.similarity(word) > 0
    }

    fn wanted(&self) -> &str {
        self.0.text()
    }
}

impl FuzzyCondition {
    fn new(text: FuzzyText, scope: &TextScope, queries: &mut Vec<IndexQuery>) -> Self {
        let first_query = queries.len();
        let ask = |word: &FuzzyWord| {
            let (in_header, in_body) = match scope {
                TextScope::Header(name) if is_shown_field(name) => (true, false),
                // The words of this field are not indexed.
                TextScope::Header(_) => return IndexQuery::header(b""),
                TextScope::Body => (false, true),
                TextScope::Text => (true, true),
            };
            IndexQuery::word(Arc::new(SimilarWords(word.clone())), in_header, in_body)
        };
        queries.extend(text.words().iter().map(ask));
        Self { text, first_query }
    }

    /// Returns whether the index says that the message lacks one of the words.
    fn is_ruled_out(&self, hint: Hint) -> bool {
        let mut queries = self.first_query..self.first_query + self.text.words().len();
        queries.any(|query| hint.rules_out(query))
    }
}

enum Key {
    Constant(bool),
    And(Vec<Key>),
    Or(Box<(Key, Key)>),
    Not(Box<Key>),
    /// Decided by the rows that the caller has already read.
    Plain(SearchKey),
    Flags(FlagBits),
    Header(String, TextCondition),
    Body(TextCondition),
    Text(TextCondition),
    Fuzzy(TextScope, FuzzyCondition),
    Visible(TextScope, VisibleCondition),
    Sent(Comparison, Day),
    Thread(ThreadId),
}

impl Matcher {
    /// Compiles a condition with the given comparator. `keywords` is the mailbox's keyword table.
    pub(crate) fn new(key: &SearchKey, comparator: Comparator, keywords: &[Keyword]) -> Self {
        let mut context = CompileContext { keywords, casemap: casemap(comparator), queries: Vec::new() };
        Self {
            key: Key::prepare(key, &mut context),
            queries: context.queries,
            lookup: None,
            has_wider_index: false,
        }
    }

    /// Returns the index queries, or none if the index cannot help.
    pub(crate) fn queries(&self) -> &[IndexQuery] {
        let first = self.queries.get(..QUERIES_MAX).unwrap_or(&self.queries);
        if first.iter().any(IndexQuery::is_answerable) { first } else { &[] }
    }

    /// Sets the index's response to these queries.
    pub(crate) fn set_index_response(&mut self, lookup: Arc<IndexLookup>) {
        self.lookup = Some(lookup);
    }

    /// Uses the index only to rule messages out, because it has the words of attachments and this search leaves those out.
    pub(crate) fn ignore_indexed_attachments(&mut self) {
        self.has_wider_index = true;
    }

    /// Returns whether the index was queried and does not contain the message.
    pub(crate) fn is_unindexed(&self, blob: BlobId) -> bool {
        self.lookup.as_ref().is_some_and(|lookup| !lookup.knows(key_of(blob)))
    }

    /// Returns the index's hint for a message, which is empty if the message is not indexed.
    fn hint(&self, blob: BlobId) -> Hint {
        let hint = self.lookup.as_ref().and_then(|lookup| lookup.hint(key_of(blob)));
        let hint = hint.unwrap_or_default();
        if self.has_wider_index { hint.for_part() } else { hint }
    }

    /// Returns whether the message can be ruled out without its record or content.
    pub(crate) fn excludes(&self, state: &MessageState) -> bool {
        self.key.decide(&Facts::of(state)) == Some(false)
    }

    /// Returns whether the message matches regardless of its record and content.
    pub(crate) fn includes(&self, state: &MessageState) -> bool {
        self.key.decide(&Facts::of(state)) == Some(true)
    }

    /// Returns whether the message matches, if that can be decided without its content.
    pub(crate) fn decide(&self, state: &MessageState, record: &MessageRecord) -> Option<bool> {
        self.key.decide(&Facts { state, record: Some(record), hint: self.hint(record.blob) })
    }

    /// Returns whether message bodies may have to be read.
    pub(crate) fn reads_bodies(&self) -> bool {
        self.key.cost() >= BODY_COST
    }

    /// Returns whether slim summaries have every header field that it names. A search of all text reads the header with the body.
    pub(crate) fn accepts_slim(&self) -> bool {
        self.key.accepts_slim()
    }

    /// Returns whether the message matches.
    pub(crate) fn matches(&self, candidate: &mut Candidate<'_>) -> Result<bool, SearchError> {
        self.key.matches(candidate, self.hint(candidate.record.blob))
    }

    /// Returns the relevancy of a matching message, from 1 to 100 (RFC 6203 §4). A message that matched by another
    /// condition and has none of the words gets 1.
    pub(crate) fn relevancy(&self, candidate: &mut Candidate<'_>) -> Result<u8, SearchError> {
        let relevancy = self.key.relevancy(candidate, self.hint(candidate.record.blob))?;
        Ok(relevancy.unwrap_or(1))
    }
}

impl Key {
    fn prepare(key: &SearchKey, with: &mut CompileContext<'_>) -> Self {
        let mut below = |key| Self::prepare(key, with);
        match key {
            SearchKey::All => Self::Constant(true),
            SearchKey::And(keys) => {
                let mut keys: Vec<Self> = keys.iter().map(below).collect();
                keys.sort_by_key(Self::cost);
                Self::And(keys)
            }
            SearchKey::Or(keys) => {
                let one = below(&keys.0);
                let other = below(&keys.1);
                Self::Or(Box::new(if one.cost() <= other.cost() { (one, other) } else { (other, one) }))
            }
            SearchKey::Not(key) => Self::Not(Box::new(below(key))),
            SearchKey::Flag(flag) => Self::Flags(FlagBits::system(*flag)),
            SearchKey::Keyword(keyword) => match with.keywords.iter().position(|known| known == keyword) {
                Some(index) => Self::Flags(FlagBits::keyword(index)),
                None => Self::Constant(false),
            },
            SearchKey::Header { name, value } => {
                Self::Header(name.clone(), with.sought(value, IndexQuery::header))
            }
            // The empty string matches every message, even one without text.
            SearchKey::Body(text) | SearchKey::Text(text) if text.is_empty() => Self::Constant(true),
            SearchKey::Body(text) => Self::Body(with.sought(text, IndexQuery::body)),
            SearchKey::Text(text) => Self::Text(with.sought(text, IndexQuery::anywhere)),
            SearchKey::Fuzzy(scope, text) => match FuzzyText::new(text) {
                Some(text) => Self::Fuzzy(scope.clone(), FuzzyCondition::new(text, scope, &mut with.queries)),
                // A text without words is matched literally.
                None => Self::prepare(&exact(scope, text), with),
            },
            SearchKey::Visible(scope, text) => match VisibleCondition::new(text, scope, &mut with.queries) {
                Some(sought) => Self::Visible(scope.clone(), sought),
                None => Self::prepare(&exact(scope, text), with),
            },
            SearchKey::Date(DateField::Sent, comparison, day) => Self::Sent(*comparison, *day),
            SearchKey::ThreadId(id) => Self::Thread(*id),
            SearchKey::Uids(_)
            | SearchKey::Date(DateField::Internal | DateField::Saved, ..)
            | SearchKey::Size(..)
            | SearchKey::Younger { .. }
            | SearchKey::ModSeq(_)
            | SearchKey::EmailId(_) => Self::Plain(key.clone()),
        }
    }

    /// Ranks conditions by what they read: nothing, the record, the summary, the body.
    fn cost(&self) -> u8 {
        match self {
            Self::Constant(_) | Self::Flags(_) => 0,
            Self::Plain(_) => 1,
            Self::Sent(..) | Self::Header(..) | Self::Thread(_) => 2,
            Self::Fuzzy(TextScope::Header(_), _) | Self::Visible(TextScope::Header(_), _) => 2,
            Self::Body(_)
            | Self::Text(_)
            | Self::Fuzzy(TextScope::Body | TextScope::Text, _)
            | Self::Visible(..) => BODY_COST,
            Self::And(keys) => keys.iter().map(Self::cost).max().unwrap_or(0),
            Self::Or(keys) => keys.0.cost().max(keys.1.cost()),
            Self::Not(key) => key.cost(),
        }
    }

    fn accepts_slim(&self) -> bool {
        match self {
            Self::Header(name, _)
            | Self::Fuzzy(TextScope::Header(name), _)
            | Self::Visible(TextScope::Header(name), _) => is_listing_field(name.as_bytes()),
            Self::And(keys) => keys.iter().all(Self::accepts_slim),
            Self::Or(keys) => keys.0.accepts_slim() && keys.1.accepts_slim(),
            Self::Not(key) => key.accepts_slim(),
            Self::Constant(_)
            | Self::Plain(_)
            | Self::Flags(_)
            | Self::Body(_)
            | Self::Text(_)
            | Self::Fuzzy(..)
            | Self::Visible(..)
            | Self::Sent(..)
            | Self::Thread(_) => true,
        }
    }

    fn matches(&self, candidate: &mut Candidate<'_>, hint: Hint) -> Result<bool, SearchError> {
        let known = self.decide(&Facts { state: &candidate.state, record: Some(&candidate.record), hint });
        if let Some(known) = known {
            return Ok(known);
        }
        match self {
            // These were decided above.
            Self::Constant(_) | Self::Flags(_) | Self::Plain(_) => Ok(false),
            Self::And(keys) => {
                for key in keys {
                    if !key.matches(candidate, hint)? {
                        return Ok(false);
                    }
                }
                Ok(true)
            }
            Self::Or(keys) => Ok(keys.0.matches(candidate, hint)? || keys.1.matches(candidate, hint)?),
            Self::Not(key) => Ok(!key.matches(candidate, hint)?),
            Self::Fuzzy(scope, FuzzyCondition { text, .. }) => {
                Ok(scan_for_words(candidate, scope, text, Extent::Needed)?.is_some())
            }
            Self::Visible(scope, sought) => sought.scan(candidate, scope),
            Self::Sent(comparison, day) => {
                let sent = candidate.with_summary(|summary| summary.sent_date())?;
                Ok(sent.is_some_and(|date| compare(*comparison, date.local_day(), i64::from(*day))))
            }
            Self::Thread(id) => {
                let record = candidate.record;
                candidate.with_summary(|summary| record.thread(summary.thread_keys().first()) == *id)
            }
            Self::Header(name, TextCondition { needle, .. }) => {
                let content = &mut candidate.content;
                content.with_field(name, |header| header_contains(header, name, needle))
            }
            // RFC 9051 §6.4.4: unlike TEXT, BODY matches no header fields, not even those of parts.
            Self::Body(TextCondition { needle, .. }) => body_contains(candidate, needle, |_, _| false),
            Self::Text(TextCondition { needle, .. }) => {
                let is_in_header =
                    candidate.content.with_header(|header| header_block_contains(header, needle))?;
                Ok(is_in_header || body_contains(candidate, needle, header_block_contains)?)
            }
        }
    }
}

impl Key {
    /// Returns the relevancy of a message, if the condition has fuzzy words.
    fn relevancy(&self, candidate: &mut Candidate<'_>, hint: Hint) -> Result<Option<u8>, SearchError> {
        match self {
            Self::Fuzzy(_, sought) if sought.is_ruled_out(hint) => Ok(None),
            Self::Fuzzy(scope, FuzzyCondition { text, .. }) => {
                scan_for_words(candidate, scope, text, Extent::Whole)
            }
            Self::And(keys) => {
                let mut sum = 0_u32;
                let mut count = 0_u32;
                for key in keys {
                    if let Some(relevancy) = key.relevancy(candidate, hint)? {
                        sum += u32::from(relevancy);
                        count += 1;
                    }
                }
                Ok(sum.checked_div(count).and_then(|average| u8::try_from(average).ok()))
            }
            Self::Or(keys) => {
                let one = keys.0.relevancy(candidate, hint)?;
                Ok(one.max(keys.1.relevancy(candidate, hint)?))
            }
            Self::Not(_)
            | Self::Constant(_)
            | Self::Plain(_)
            | Self::Flags(_)
            | Self::Header(..)
            | Self::Body(_)
            | Self::Text(_)
            | Self::Sent(..)
            | Self::Visible(..)
            | Self::Thread(_) => Ok(None),
        }
    }
}

/// Returns the condition that matches a text literally.
fn exact(scope: &TextScope, text: &str) -> SearchKey {
    let text = text.to_owned();
    match scope {
        TextScope::Header(name) => SearchKey::Header { name: name.clone(), value: text },
        TextScope::Body => SearchKey::Body(text),
        TextScope::Text => SearchKey::Text(text),
    }
}

/// Scans the decoded text of every part in chunks. `is_in_header` checks a part's header for the needle.
fn body_contains(
    candidate: &mut Candidate<'_>,
    needle: &Needle,
    is_in_header: fn(&[u8], &Needle) -> bool,
) -> Result<bool, SearchError> {
    candidate.is_body_read = true;
    let mut search = PartSearch::new(needle);
    let found = visit_body(&mut candidate.content, &mut |text| {
        let is_found = match text {
            BodyText::PartHeader(block) => is_in_header(block, needle),
            BodyText::Piece(piece) => search.push(piece),
            BodyText::End => {
                search = PartSearch::new(needle);
                false
            }
        };
        if is_found { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    })?;
    Ok(found.is_break())
}

/// How much of a message is scanned for words.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Extent {
    /// Until all words were seen.
    Needed,
    /// The whole message, since repetitions affect relevancy.
    Whole,
}

/// Scans for words, and returns the relevancy if the message has all of them.
fn scan_for_words(
    candidate: &mut Candidate<'_>,
    scope: &TextScope,
    text: &FuzzyText,
    extent: Extent,
) -> Result<Option<u8>, SearchError> {
    let content = &mut candidate.content;
    let mut found = match scope {
        TextScope::Header(name) => {
            return content.with_field(name, |header| {
                let mut found = FuzzyMatch::new(text);
                found.fields(header, name);
                found.relevancy()
            });
        }
        TextScope::Text => content.with_header(|header| {
            let mut found = FuzzyMatch::new(text);
            found.header(header);
            found
        })?,
        TextScope::Body => FuzzyMatch::new(text),
    };
    let is_enough = |found: &FuzzyMatch<'_>| extent == Extent::Needed && found.is_complete();
    if is_enough(&found) {
        return Ok(found.relevancy());
    }
    candidate.is_body_read = true;
    let visited = visit_body(&mut candidate.content, &mut |text| {
        match text {
            BodyText::PartHeader(block) => found.part_header(block),
            BodyText::Piece(piece) => found.text(piece.readable()),
            BodyText::End => found.end_text(),
        }
        if is_enough(&found) { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    });
    visited.map(|_| found.relevancy())
}
