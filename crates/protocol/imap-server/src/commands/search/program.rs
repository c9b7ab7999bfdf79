//! Compiles search keys into the storage's form, resolving numbers, charsets and saved results.

use imap_wire::types::{Charset, Date, Flag, MessageSet, SearchKey as Wire};
use mailstore::flags::{Keyword, SystemFlag};
use mailstore::search::{Comparison, DateField, SearchKey, TextScope};
use mailstore::time::Timestamp;
use mailstore::{Uid, UidSet};

use super::super::message_set::{Messages, Numbering};
use super::text;
use crate::completion::Failure;
use crate::convert;

/// The context in which a search's keys are resolved.
#[derive(Clone, Copy)]
pub(super) struct CompileContext<'a> {
    pub(super) messages: Messages<'a>,
    pub(super) now: Timestamp,
    /// Whether text keys match approximately.
    pub(super) fuzzy: bool,
}

/// Translates a tree of keys. The parser bounds its depth.
pub(super) fn compile(
    key: &Wire,
    charset: &Charset,
    terms: &CompileContext<'_>,
) -> Result<SearchKey, Failure> {
    let below = |key: &Wire| compile(key, charset, terms);
    Ok(match key {
        Wire::And(keys) => SearchKey::And(keys.iter().map(below).collect::<Result<_, _>>()?),
        Wire::Or(left, right) => SearchKey::Or(Box::new((below(left)?, below(right)?))),
        Wire::Not(key) => not(below(key)?),
        // RFC 6203 §5: non-text keys match exactly.
        Wire::Fuzzy(key) => compile(key, charset, &CompileContext { fuzzy: true, ..*terms })?,
        // RFC 8514 §4.3: every mailbox supports save dates.
        Wire::All | Wire::SaveDateSupported => SearchKey::All,
        Wire::Sequence(set) => SearchKey::Uids(terms.messages.named(set, Numbering::Sequence)),
        Wire::Uid(set) => SearchKey::Uids(terms.messages.named(set, Numbering::Uid)),
        Wire::UidAfter(uid) => beyond(Uid::new(uid.get()).and_then(Uid::next), Some(Uid::MAX)),
        Wire::UidBefore(uid) => beyond(Some(Uid::MIN), Uid::new(uid.get() - 1)),
        Wire::Recent => recent(terms),
        Wire::New => SearchKey::And(vec![recent(terms), not(SearchKey::Flag(SystemFlag::Seen))]),
        Wire::Old => not(recent(terms)),
        Wire::Flag(name) => flag(name),
        Wire::NoFlag(name) => not(flag(name)),
        Wire::ModSeq(_, modseq) => SearchKey::ModSeq(convert::modseq(*modseq)),
        Wire::EmailId(id) => convert::parse_email_id(id).map_or_else(nothing, SearchKey::EmailId),
        Wire::ThreadId(id) => convert::parse_thread_id(id).map_or_else(nothing, SearchKey::ThreadId),
        other => by_content(other, charset, terms)?,
    })
}

/// Replaces sequence numbers and the saved result with UIDs, so that the key keeps the meaning it had when the command
/// arrived (RFC 5267 §4.3).
pub(super) fn pin_to_uids(key: &Wire, messages: Messages<'_>) -> Wire {
    let named = |set: &MessageSet, numbering| {
        let uids = messages.named(set, numbering);
        Wire::Uid(MessageSet::Numbers(convert::sequence_set(&uids)))
    };
    key.replaced(&mut |key| match key {
        Wire::Sequence(set) => Some(named(set, Numbering::Sequence)),
        Wire::Uid(set @ MessageSet::Saved) => Some(named(set, Numbering::Uid)),
        _ => None,
    })
}

fn by_content(key: &Wire, charset: &Charset, terms: &CompileContext<'_>) -> Result<SearchKey, Failure> {
    let header = |name: &str, value| {
        let name = name.to_owned();
        let value = text::decode(value, charset)?;
        Ok::<_, Failure>(if terms.fuzzy {
            SearchKey::Fuzzy(TextScope::Header(name), value)
        } else {
            SearchKey::Header { name, value }
        })
    };
    let text = |field, exact: fn(String) -> SearchKey, value| {
        let text = text::decode(value, charset)?;
        Ok::<_, Failure>(if terms.fuzzy { SearchKey::Fuzzy(field, text) } else { exact(text) })
    };
    Ok(match key {
        Wire::Bcc(value) => header("Bcc", value)?,
        Wire::Cc(value) => header("Cc", value)?,
        Wire::From(value) => header("From", value)?,
        Wire::Subject(value) => header("Subject", value)?,
        Wire::To(value) => header("To", value)?,
        Wire::Header(wanted) => header(&String::from_utf8_lossy(&wanted.name), &wanted.text)?,
        Wire::Body(value) => text(TextScope::Body, SearchKey::Body, value)?,
        Wire::Text(value) => text(TextScope::Text, SearchKey::Text, value)?,
        Wire::Before(date) => day(DateField::Internal, Comparison::Below, *date),
        Wire::On(date) => day(DateField::Internal, Comparison::At, *date),
        Wire::Since(date) => day(DateField::Internal, Comparison::Above, *date),
        Wire::SentBefore(date) => day(DateField::Sent, Comparison::Below, *date),
        Wire::SentOn(date) => day(DateField::Sent, Comparison::At, *date),
        Wire::SentSince(date) => day(DateField::Sent, Comparison::Above, *date),
        Wire::SavedBefore(date) => day(DateField::Saved, Comparison::Below, *date),
        Wire::SavedOn(date) => day(DateField::Saved, Comparison::At, *date),
        Wire::SavedSince(date) => day(DateField::Saved, Comparison::Above, *date),
        Wire::Larger(bytes) => size(Comparison::Above, *bytes),
        Wire::Smaller(bytes) => size(Comparison::Below, *bytes),
        Wire::Younger(seconds) => younger(seconds.get(), terms.now),
        // RFC 5032 §3: what is not YOUNGER.
        Wire::Older(seconds) => not(younger(seconds.get(), terms.now)),
        // Every other key was translated, or replaced, before this was called.
        _ => nothing(),
    })
}

fn not(key: SearchKey) -> SearchKey {
    SearchKey::Not(Box::new(key))
}

fn nothing() -> SearchKey {
    SearchKey::Uids(UidSet::new())
}

/// Matches the UIDs before or after a given one (RFC 9738 §3).
fn beyond(first: Option<Uid>, last: Option<Uid>) -> SearchKey {
    match (first, last) {
        (Some(first), Some(last)) => SearchKey::Uids(UidSet::range(first, last)),
        _ => nothing(),
    }
}

fn recent(terms: &CompileContext<'_>) -> SearchKey {
    SearchKey::Uids(terms.messages.recent.clone())
}

fn flag(name: &Flag) -> SearchKey {
    match convert::system_flag(name) {
        Ok(flag) => SearchKey::Flag(flag),
        Err(keyword) => Keyword::new(keyword.as_str()).map_or_else(nothing, SearchKey::Keyword),
    }
}

fn day(field: DateField, comparison: Comparison, date: Date) -> SearchKey {
    let day = i32::try_from(date.days_since_epoch()).unwrap_or(i32::MAX);
    SearchKey::Date(field, comparison, day)
}

/// Message sizes fit in 32 bits.
fn size(comparison: Comparison, bytes: u64) -> SearchKey {
    match (u32::try_from(bytes), comparison) {
        (Ok(bytes), _) => SearchKey::Size(comparison, bytes),
        (Err(_), Comparison::Below) => SearchKey::All,
        (Err(_), Comparison::At | Comparison::Above) => nothing(),
    }
}

fn younger(seconds: u32, now: Timestamp) -> SearchKey {
    SearchKey::Younger { seconds, now: i64::try_from(now.seconds()).unwrap_or(i64::MAX) }
}
