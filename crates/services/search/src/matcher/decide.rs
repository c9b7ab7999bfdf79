//! Decides conditions from what is known of a message before its content is read.

use fts::Hint;
use mailstore::message::{MessageRecord, MessageState};
use mailstore::search::{Comparison, DateField, SearchKey};

use super::{Key, TextCondition};

/// What is known of a message.
pub(super) struct Facts<'a> {
    pub(super) state: &'a MessageState,
    /// `None` if it has not been read yet.
    pub(super) record: Option<&'a MessageRecord>,
    /// The full-text index's hint.
    pub(super) hint: Hint,
}

impl<'a> Facts<'a> {
    /// Returns what is known of a message whose record was not read.
    pub(super) fn of(state: &'a MessageState) -> Self {
        Self { state, record: None, hint: Hint::default() }
    }
}

impl Key {
    /// Decides the condition, if what is known is enough.
    pub(super) fn decide(&self, facts: &Facts<'_>) -> Option<bool> {
        match self {
            Self::Constant(value) => Some(*value),
            Self::Flags(flags) => Some(facts.state.flags.contains(*flags)),
            Self::Plain(key) => plain(key, facts),
            Self::And(keys) => {
                let mut known = Some(true);
                for key in keys {
                    match key.decide(facts) {
                        Some(false) => return Some(false),
                        Some(true) => {}
                        None => known = None,
                    }
                }
                known
            }
            Self::Or(keys) => match (keys.0.decide(facts), keys.1.decide(facts)) {
                (Some(true), _) | (_, Some(true)) => Some(true),
                (Some(false), Some(false)) => Some(false),
                _ => None,
            },
            Self::Not(key) => key.decide(facts).map(|value| !value),
            Self::Header(_, sought) | Self::Body(sought) | Self::Text(sought) => sought.decide(facts.hint),
            Self::Fuzzy(_, sought) => sought.is_ruled_out(facts.hint).then_some(false),
            Self::Visible(_, sought) => sought.decide(facts.hint),
            Self::Sent(..) | Self::Thread(_) => None,
        }
    }
}

impl TextCondition {
    /// Returns whether a message contains the text, if the index is certain.
    fn decide(&self, hint: Hint) -> Option<bool> {
        if hint.rules_out(self.query) {
            return Some(false);
        }
        (self.has_index_comparator && hint.is_certain(self.query)).then_some(true)
    }
}

/// Decides a condition that depends only on rows.
fn plain(key: &SearchKey, facts: &Facts<'_>) -> Option<bool> {
    Some(match key {
        SearchKey::Uids(uids) => uids.contains(facts.state.uid),
        SearchKey::ModSeq(modseq) => facts.state.modseq >= *modseq,
        SearchKey::Size(Comparison::Below, size) => facts.record?.size < *size,
        SearchKey::Size(Comparison::At, size) => facts.record?.size == *size,
        SearchKey::Size(Comparison::Above, size) => facts.record?.size > *size,
        SearchKey::Date(DateField::Saved, comparison, day) => {
            let saved = facts.record?.saved.seconds() / 86_400;
            compare(*comparison, i64::try_from(saved).unwrap_or(i64::MAX), i64::from(*day))
        }
        // "Disregarding time and timezone" (RFC 9051 §6.4.4): the day in the zone that was given.
        SearchKey::Date(_, comparison, day) => {
            let date = facts.record?.internal_date;
            let local = date.seconds + i64::from(date.zone_minutes) * 60;
            compare(*comparison, local.div_euclid(86_400), i64::from(*day))
        }
        SearchKey::Younger { seconds, now } => {
            facts.record?.internal_date.seconds > now - i64::from(*seconds)
        }
        SearchKey::EmailId(id) => facts.record?.email_id == *id,
        SearchKey::All
        | SearchKey::And(_)
        | SearchKey::Or(_)
        | SearchKey::Not(_)
        | SearchKey::Flag(_)
        | SearchKey::Keyword(_)
        | SearchKey::Header { .. }
        | SearchKey::Body(_)
        | SearchKey::Text(_)
        | SearchKey::Fuzzy(..)
        | SearchKey::Visible(..)
        | SearchKey::ThreadId(_) => false,
    })
}

/// Compares a number, such as that of a day.
pub(super) fn compare(comparison: Comparison, value: i64, bound: i64) -> bool {
    match comparison {
        Comparison::Below => value < bound,
        Comparison::At => value == bound,
        Comparison::Above => value >= bound,
    }
}
