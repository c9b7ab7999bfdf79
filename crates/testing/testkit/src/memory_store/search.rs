//! A naive reference implementation of search that tests each message in turn.

use std::hash::{DefaultHasher, Hash, Hasher};

use bytes::Bytes;
use mail_message::search::fuzzy::{self, FuzzyScope, FuzzyText};
use mail_message::search::{Casemap, Needle, body_contains, header_contains, text_contains};
use mail_message::thread::{ThreadHash, ThreadMessages, Threading};
use mail_message::{HeaderKeys, SummaryRef};
use mailstore::BlobId;
use mailstore::flags::FlagBits;
use mailstore::mailbox::Mailbox;
use mailstore::message::{MessageRecord, MessageState, ThreadId};
use mailstore::search::{
    Comparator, Comparison, DateField, SearchKey, SearchProgram, SearchResult, SortKey, TextScope,
    ThreadAlgorithm, ThreadMember,
};

const SECONDS_PER_DAY: i64 = 86_400;

/// A message with all the data that search keys can test.
struct Candidate<'a> {
    record: MessageRecord,
    state: MessageState,
    mailbox: &'a Mailbox,
    message: &'a Bytes,
    summary: SummaryRef<'a>,
    casemap: Casemap,
}

/// Evaluates the search on every message in its scope.
pub(super) fn run<'a>(
    program: &SearchProgram,
    mailbox: &'a Mailbox,
    states: &[MessageState],
    records: Vec<MessageRecord>,
    content: impl Fn(BlobId) -> Option<(&'a Bytes, &'a Bytes)>,
) -> SearchResult {
    let mut result = SearchResult::default();
    let mut found = Vec::new();
    for record in records {
        let state = states.iter().find(|state| state.uid == record.uid);
        let (Some(state), Some((message, summary))) = (state, content(record.blob)) else {
            continue;
        };
        let Ok(summary) = SummaryRef::parse(summary) else {
            continue;
        };
        let candidate = Candidate {
            record,
            state: *state,
            mailbox,
            message,
            summary,
            casemap: casemap(program.comparator),
        };
        if candidate.satisfies(&program.key) {
            result.uids.insert(record.uid);
            result.highest_modseq = result.highest_modseq.max(Some(state.modseq));
            let relevancy = candidate.relevancy(&program.key).unwrap_or(1);
            let values = program.order.iter().map(|criterion| match criterion.key {
                SortKey::Relevancy => (-i64::from(relevancy), Vec::new()),
                key => candidate.value(key),
            });
            found.push((record.uid, values.collect::<Vec<_>>(), relevancy));
        }
    }
    // Stable sorts from the last criterion to the first, so that later criteria break ties.
    for (index, criterion) in program.order.iter().enumerate().rev() {
        found.sort_by(|(_, one, _), (_, other, _)| {
            if criterion.reverse {
                other.get(index).cmp(&one.get(index))
            } else {
                one.get(index).cmp(&other.get(index))
            }
        });
    }
    if program.relevancy {
        result.relevancy = found.iter().map(|(.., relevancy)| *relevancy).collect();
    }
    if !program.order.is_empty() {
        result.order = found.into_iter().map(|(uid, ..)| uid).collect();
    }
    result
}

/// Threads messages, which must be in ascending UID order.
pub(super) fn threads<'a>(
    (algorithm, comparator): (ThreadAlgorithm, Comparator),
    records: &[MessageRecord],
    summary: impl Fn(BlobId) -> Option<&'a Bytes>,
) -> Vec<ThreadMember> {
    let name = |text: &[u8]| {
        let mut hasher = DefaultHasher::new();
        text.hash(&mut hasher);
        ThreadHash(hasher.finish())
    };
    let mut messages = ThreadMessages::compared_by(casemap(comparator));
    let mut uids = Vec::new();
    for record in records {
        let summary = summary(record.blob).and_then(|summary| SummaryRef::parse(summary).ok());
        if let Some(summary) = summary {
            messages.push(&summary, record.internal_date.seconds, name);
            uids.push(record.uid);
        }
    }
    let threading = match algorithm {
        ThreadAlgorithm::OrderedSubject => Threading::OrderedSubject,
        ThreadAlgorithm::References => Threading::References,
        ThreadAlgorithm::Refs => Threading::Refs,
    };
    let members = messages.threads(threading).into_iter().map(|member| ThreadMember {
        uid: member.message.and_then(|message| uids.get(message as usize).copied()),
        depth: member.depth,
    });
    members.collect()
}

fn casemap(comparator: Comparator) -> Casemap {
    match comparator {
        Comparator::UnicodeCasemap => Casemap::Unicode,
        Comparator::AsciiCasemap => Casemap::Ascii,
    }
}

impl Candidate<'_> {
    fn needle(&self, text: &str) -> Needle {
        Needle::compared_by(self.casemap, text)
    }

    fn satisfies(&self, key: &SearchKey) -> bool {
        match key {
            SearchKey::All => true,
            SearchKey::And(keys) => keys.iter().all(|key| self.satisfies(key)),
            SearchKey::Or(either) => self.satisfies(&either.0) || self.satisfies(&either.1),
            SearchKey::Not(key) => !self.satisfies(key),
            SearchKey::Uids(uids) => uids.contains(self.record.uid),
            SearchKey::Flag(flag) => self.state.flags.has(*flag),
            SearchKey::Keyword(keyword) => {
                let index = self.mailbox.keywords.iter().position(|known| known == keyword);
                index.is_some_and(|index| self.state.flags.contains(FlagBits::keyword(index)))
            }
            SearchKey::Date(field, comparison, day) => {
                self.day(*field).is_some_and(|own| compare(*comparison, own, i64::from(*day), true))
            }
            SearchKey::Size(comparison, size) => compare(*comparison, self.record.size, *size, false),
            SearchKey::Younger { seconds, now } => {
                self.record.internal_date.seconds > now - i64::from(*seconds)
            }
            SearchKey::Header { name, value } => {
                let header = self.summary.header().unwrap_or_default();
                header_contains(header, name, &self.needle(value))
            }
            SearchKey::Body(text) => body_contains(self.message, &self.summary, &self.needle(text)),
            SearchKey::Text(text) => text_contains(self.message, &self.summary, &self.needle(text)),
            SearchKey::Fuzzy(place, text) => match FuzzyText::new(text) {
                Some(_) => self.relevancy(key).is_some(),
                None => self.satisfies(&match place {
                    TextScope::Header(name) => SearchKey::Header { name: name.clone(), value: text.clone() },
                    TextScope::Body => SearchKey::Body(text.clone()),
                    TextScope::Text => SearchKey::Text(text.clone()),
                }),
            },
            SearchKey::ModSeq(modseq) => self.state.modseq >= *modseq,
            SearchKey::EmailId(id) => self.record.email_id == *id,
            // Only a storage node makes it, for JMAP.
            SearchKey::Visible(..) => false,
            SearchKey::ThreadId(id) => {
                ThreadId::of(self.summary.thread_keys().first(), self.record.email_id) == *id
            }
        }
    }

    /// RFC 6203 §4: the mean over all search terms; the higher of the two for OR.
    fn relevancy(&self, key: &SearchKey) -> Option<u8> {
        match key {
            SearchKey::Fuzzy(field, text) => {
                let field = match field {
                    TextScope::Header(name) => FuzzyScope::Fields(name),
                    TextScope::Body => FuzzyScope::Body,
                    TextScope::Text => FuzzyScope::Anywhere,
                };
                fuzzy::relevancy(self.message, &self.summary, field, &FuzzyText::new(text)?)
            }
            SearchKey::And(keys) => {
                let all: Vec<u8> = keys.iter().filter_map(|key| self.relevancy(key)).collect();
                let sum: usize = all.iter().copied().map(usize::from).sum();
                sum.checked_div(all.len()).and_then(|mean| u8::try_from(mean).ok())
            }
            SearchKey::Or(either) => self.relevancy(&either.0).max(self.relevancy(&either.1)),
            _ => None,
        }
    }

    /// RFC 5256 §3: the sort value, a number or a string depending on the key.
    fn value(&self, key: SortKey) -> (i64, Vec<u8>) {
        let header_keys = HeaderKeys::of(self.summary.header().unwrap_or_default(), self.casemap);
        let keys = match self.casemap {
            Casemap::Unicode => self.summary.sort_keys(),
            Casemap::Ascii => header_keys.view(),
        };
        let arrival = self.record.internal_date.seconds;
        match key {
            SortKey::Arrival => (arrival, Vec::new()),
            SortKey::Size => (self.record.size.into(), Vec::new()),
            SortKey::Date => {
                let sent = self.summary.sent_date().map(|date| date.unix_seconds);
                (sent.unwrap_or(arrival), Vec::new())
            }
            SortKey::Cc => (0, keys.cc.to_vec()),
            SortKey::From => (0, keys.from.to_vec()),
            SortKey::Subject => (0, keys.base_subject.to_vec()),
            SortKey::To => (0, keys.to.to_vec()),
            SortKey::DisplayFrom => (0, keys.display_from.to_vec()),
            SortKey::DisplayTo => (0, keys.display_to.to_vec()),
            // Relevancy depends on the query, so the caller computes it.
            SortKey::Relevancy => (0, Vec::new()),
        }
    }

    /// RFC 3501 §6.4.4: the day, disregarding time and zone.
    fn day(&self, field: DateField) -> Option<i64> {
        let local = |seconds: i64, minutes: i64| (seconds + minutes * 60).div_euclid(SECONDS_PER_DAY);
        match field {
            DateField::Internal => {
                let date = self.record.internal_date;
                Some(local(date.seconds, i64::from(date.zone_minutes)))
            }
            DateField::Sent => {
                let date = self.summary.sent_date()?;
                Some(local(date.unix_seconds, i64::from(date.offset_minutes)))
            }
            DateField::Saved => i64::try_from(self.record.saved.seconds()).ok().map(|s| local(s, 0)),
        }
    }
}

fn compare<T: Ord>(comparison: Comparison, own: T, wanted: T, inclusive: bool) -> bool {
    match comparison {
        Comparison::Below => own < wanted,
        Comparison::At => own == wanted,
        Comparison::Above => own > wanted || (inclusive && own == wanted),
    }
}
