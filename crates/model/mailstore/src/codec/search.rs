//! Search programs and results. Nesting is bounded by the protobuf decoder's recursion limit of 100.

use super::field::{all, bytes_of, each, email_id, required, thread_id, uid};
use super::proto;
use crate::error::DecodeError;
use crate::flags::{Keyword, SystemFlag};
use crate::ids::{ModSeq, Uid};
use crate::search::{
    Comparator, Comparison, DateField, SearchKey, SearchProgram, SearchResult, SortCriterion, SortKey,
    TextScope, ThreadAlgorithm, ThreadMember, ThreadProgram,
};
use proto::search_fuzzy::Place;
use proto::search_key::Kind;

impl From<&SearchProgram> for proto::SearchProgram {
    fn from(program: &SearchProgram) -> Self {
        Self {
            key: Some((&program.key).into()),
            within: Some((&program.within).into()),
            order: all(&program.order),
            comparator: encode_comparator(program.comparator),
            relevancy: program.relevancy,
        }
    }
}

impl TryFrom<proto::SearchProgram> for SearchProgram {
    type Error = DecodeError;

    fn try_from(program: proto::SearchProgram) -> Result<Self, DecodeError> {
        Ok(Self {
            key: required(program.key, "key")?,
            within: required(program.within, "within")?,
            comparator: comparator(program.comparator)?,
            order: each(program.order)?,
            relevancy: program.relevancy,
        })
    }
}

/// Omits the default, `i;unicode-casemap`, which is what nodes without comparator support use.
fn encode_comparator(comparator: Comparator) -> Option<i32> {
    match comparator {
        Comparator::UnicodeCasemap => None,
        Comparator::AsciiCasemap => Some(proto::Comparator::AsciiCasemap.into()),
    }
}

fn comparator(encoded: Option<i32>) -> Result<Comparator, DecodeError> {
    match encoded.map(proto::Comparator::try_from) {
        None => Ok(Comparator::UnicodeCasemap),
        Some(Ok(proto::Comparator::AsciiCasemap)) => Ok(Comparator::AsciiCasemap),
        Some(Ok(proto::Comparator::Unspecified) | Err(_)) => Err(DecodeError::Unknown("comparator")),
    }
}

impl From<&SortCriterion> for proto::SortCriterion {
    fn from(criterion: &SortCriterion) -> Self {
        Self { key: proto::SortKey::from(criterion.key).into(), reverse: criterion.reverse }
    }
}

impl TryFrom<proto::SortCriterion> for SortCriterion {
    type Error = DecodeError;

    fn try_from(criterion: proto::SortCriterion) -> Result<Self, DecodeError> {
        Ok(Self { key: criterion.key().try_into()?, reverse: criterion.reverse })
    }
}

impl From<SortKey> for proto::SortKey {
    fn from(key: SortKey) -> Self {
        match key {
            SortKey::Arrival => Self::Arrival,
            SortKey::Cc => Self::Cc,
            SortKey::Date => Self::Date,
            SortKey::From => Self::From,
            SortKey::Size => Self::Size,
            SortKey::Subject => Self::Subject,
            SortKey::To => Self::To,
            SortKey::DisplayFrom => Self::DisplayFrom,
            SortKey::DisplayTo => Self::DisplayTo,
            SortKey::Relevancy => Self::Relevancy,
        }
    }
}

impl TryFrom<proto::SortKey> for SortKey {
    type Error = DecodeError;

    fn try_from(key: proto::SortKey) -> Result<Self, DecodeError> {
        match key {
            proto::SortKey::Unspecified => Err(DecodeError::Unknown("sort key")),
            proto::SortKey::Arrival => Ok(Self::Arrival),
            proto::SortKey::Cc => Ok(Self::Cc),
            proto::SortKey::Date => Ok(Self::Date),
            proto::SortKey::From => Ok(Self::From),
            proto::SortKey::Size => Ok(Self::Size),
            proto::SortKey::Subject => Ok(Self::Subject),
            proto::SortKey::To => Ok(Self::To),
            proto::SortKey::DisplayFrom => Ok(Self::DisplayFrom),
            proto::SortKey::DisplayTo => Ok(Self::DisplayTo),
            proto::SortKey::Relevancy => Ok(Self::Relevancy),
        }
    }
}

impl From<&SearchResult> for proto::SearchResult {
    fn from(result: &SearchResult) -> Self {
        Self {
            uids: Some((&result.uids).into()),
            highest_modseq: result.highest_modseq.map(|modseq| modseq.0),
            order: result.order.iter().map(|uid| uid.get()).collect(),
            relevancy: result.relevancy.iter().copied().map(u32::from).collect(),
        }
    }
}

impl TryFrom<proto::SearchResult> for SearchResult {
    type Error = DecodeError;

    fn try_from(result: proto::SearchResult) -> Result<Self, DecodeError> {
        Ok(Self {
            uids: required(result.uids, "uids")?,
            highest_modseq: result.highest_modseq.map(ModSeq),
            order: result.order.into_iter().map(uid).collect::<Result<_, _>>()?,
            relevancy: result.relevancy.into_iter().map(percent).collect::<Result<_, _>>()?,
        })
    }
}

impl From<&ThreadProgram> for proto::ThreadProgram {
    fn from(program: &ThreadProgram) -> Self {
        Self {
            algorithm: proto::ThreadAlgorithm::from(program.algorithm).into(),
            key: Some((&program.key).into()),
            within: Some((&program.within).into()),
            comparator: encode_comparator(program.comparator),
        }
    }
}

impl TryFrom<proto::ThreadProgram> for ThreadProgram {
    type Error = DecodeError;

    fn try_from(program: proto::ThreadProgram) -> Result<Self, DecodeError> {
        Ok(Self {
            algorithm: program.algorithm().try_into()?,
            comparator: comparator(program.comparator)?,
            key: required(program.key, "key")?,
            within: required(program.within, "within")?,
        })
    }
}

impl From<ThreadAlgorithm> for proto::ThreadAlgorithm {
    fn from(algorithm: ThreadAlgorithm) -> Self {
        match algorithm {
            ThreadAlgorithm::OrderedSubject => Self::OrderedSubject,
            ThreadAlgorithm::References => Self::References,
            ThreadAlgorithm::Refs => Self::Refs,
        }
    }
}

impl TryFrom<proto::ThreadAlgorithm> for ThreadAlgorithm {
    type Error = DecodeError;

    fn try_from(algorithm: proto::ThreadAlgorithm) -> Result<Self, DecodeError> {
        match algorithm {
            proto::ThreadAlgorithm::Unspecified => Err(DecodeError::Unknown("threading algorithm")),
            proto::ThreadAlgorithm::OrderedSubject => Ok(Self::OrderedSubject),
            proto::ThreadAlgorithm::References => Ok(Self::References),
            proto::ThreadAlgorithm::Refs => Ok(Self::Refs),
        }
    }
}

impl From<&[ThreadMember]> for proto::Threads {
    fn from(members: &[ThreadMember]) -> Self {
        Self {
            uids: members.iter().map(|member| member.uid.map_or(0, Uid::get)).collect(),
            depths: members.iter().map(|member| member.depth).collect(),
        }
    }
}

impl TryFrom<proto::Threads> for Vec<ThreadMember> {
    type Error = DecodeError;

    fn try_from(threads: proto::Threads) -> Result<Self, DecodeError> {
        const INVALID: DecodeError = DecodeError::Invalid("threads");
        if threads.uids.len() != threads.depths.len() {
            return Err(INVALID);
        }
        let mut deepest = 0;
        let members = threads.uids.into_iter().zip(threads.depths);
        let members = members.map(|(uid, depth)| {
            let uid = Uid::new(uid);
            // Every message needs a parent one level up, and only the root of a thread may be missing.
            if depth > deepest || (uid.is_none() && depth > 0) {
                return Err(INVALID);
            }
            deepest = depth.saturating_add(1);
            Ok(ThreadMember { uid, depth })
        });
        members.collect()
    }
}

impl From<&SearchKey> for proto::SearchKey {
    fn from(key: &SearchKey) -> Self {
        let kind = match key {
            SearchKey::All => Kind::All(proto::Unit {}),
            SearchKey::And(keys) => Kind::And(proto::SearchKeys { keys: all(keys) }),
            SearchKey::Or(keys) => {
                Kind::Or(proto::SearchKeys { keys: vec![(&keys.0).into(), (&keys.1).into()] })
            }
            SearchKey::Not(key) => Kind::Not(Box::new((&**key).into())),
            SearchKey::Uids(uids) => Kind::Uids(uids.into()),
            SearchKey::Flag(flag) => Kind::Flag(u32::from(*flag as u8)),
            SearchKey::Keyword(keyword) => Kind::Keyword(keyword.as_str().to_owned()),
            SearchKey::Date(field, comparison, day) => Kind::Date(proto::SearchDate {
                field: proto::DateField::from(*field).into(),
                comparison: proto::Comparison::from(*comparison).into(),
                day: *day,
            }),
            SearchKey::Size(comparison, size) => Kind::Size(proto::SearchSize {
                comparison: proto::Comparison::from(*comparison).into(),
                size: *size,
            }),
            SearchKey::Younger { seconds, now } => {
                Kind::Younger(proto::SearchYounger { seconds: *seconds, now: *now })
            }
            SearchKey::Header { name, value } => {
                Kind::Header(proto::SearchHeader { name: name.clone(), value: value.clone() })
            }
            SearchKey::Body(text) => Kind::Body(text.clone()),
            SearchKey::Text(text) => Kind::Text(text.clone()),
            SearchKey::Fuzzy(place, text) => {
                Kind::Fuzzy(proto::SearchFuzzy { text: text.clone(), place: Some(place.into()) })
            }
            SearchKey::Visible(place, text) => {
                Kind::Visible(proto::SearchFuzzy { text: text.clone(), place: Some(place.into()) })
            }
            SearchKey::ModSeq(modseq) => Kind::Modseq(modseq.0),
            SearchKey::EmailId(id) => Kind::EmailId(bytes_of(&id.0)),
            SearchKey::ThreadId(id) => Kind::ThreadId(bytes_of(&id.0)),
        };
        Self { kind: Some(kind) }
    }
}

impl TryFrom<proto::SearchKey> for SearchKey {
    type Error = DecodeError;

    fn try_from(key: proto::SearchKey) -> Result<Self, DecodeError> {
        Ok(match key.kind.ok_or(DecodeError::Unknown("search key"))? {
            Kind::All(_) => Self::All,
            Kind::And(keys) => Self::And(each(keys.keys)?),
            Kind::Or(keys) => {
                let keys: [SearchKey; 2] =
                    each(keys.keys)?.try_into().map_err(|_| DecodeError::Invalid("or"))?;
                Self::Or(Box::new(keys.into()))
            }
            Kind::Not(key) => Self::Not(Box::new((*key).try_into()?)),
            Kind::Uids(uids) => Self::Uids(uids.try_into()?),
            Kind::Flag(number) => Self::Flag(system_flag(number)?),
            Kind::Keyword(text) => Self::Keyword(Keyword::new(&text).ok_or(DecodeError::Invalid("keyword"))?),
            Kind::Date(date) => Self::Date(date.field().try_into()?, date.comparison().try_into()?, date.day),
            Kind::Size(size) => Self::Size(size.comparison().try_into()?, size.size),
            Kind::Younger(younger) => Self::Younger { seconds: younger.seconds, now: younger.now },
            Kind::Header(header) => Self::Header { name: header.name, value: header.value },
            Kind::Body(text) => Self::Body(text),
            Kind::Text(text) => Self::Text(text),
            Kind::Fuzzy(fuzzy) => {
                let place = fuzzy.place.ok_or(DecodeError::Missing("place"))?;
                Self::Fuzzy(place.into(), fuzzy.text)
            }
            Kind::Visible(visible) => {
                Self::Visible(visible.place.ok_or(DecodeError::Missing("place"))?.into(), visible.text)
            }
            Kind::Modseq(modseq) => Self::ModSeq(ModSeq(modseq)),
            Kind::EmailId(id) => Self::EmailId(email_id(&id)?),
            Kind::ThreadId(id) => Self::ThreadId(thread_id(&id)?),
        })
    }
}

impl From<&TextScope> for Place {
    fn from(place: &TextScope) -> Self {
        match place {
            TextScope::Header(name) => Self::Header(name.clone()),
            TextScope::Body => Self::Body(proto::Unit {}),
            TextScope::Text => Self::Anywhere(proto::Unit {}),
        }
    }
}

impl From<Place> for TextScope {
    fn from(place: Place) -> Self {
        match place {
            Place::Header(name) => Self::Header(name),
            Place::Body(_) => Self::Body,
            Place::Anywhere(_) => Self::Text,
        }
    }
}

/// From 1 to 100 (RFC 6203 §4).
fn percent(value: u32) -> Result<u8, DecodeError> {
    let value = u8::try_from(value).ok().filter(|value| (1..=100).contains(value));
    value.ok_or(DecodeError::Invalid("relevancy"))
}

fn system_flag(number: u32) -> Result<SystemFlag, DecodeError> {
    SystemFlag::ALL
        .into_iter()
        .find(|flag| u32::from(*flag as u8) == number)
        .ok_or(DecodeError::Unknown("system flag"))
}

impl From<DateField> for proto::DateField {
    fn from(field: DateField) -> Self {
        match field {
            DateField::Internal => Self::Internal,
            DateField::Sent => Self::Sent,
            DateField::Saved => Self::Saved,
        }
    }
}

impl TryFrom<proto::DateField> for DateField {
    type Error = DecodeError;

    fn try_from(field: proto::DateField) -> Result<Self, DecodeError> {
        match field {
            proto::DateField::Unspecified => Err(DecodeError::Unknown("date field")),
            proto::DateField::Internal => Ok(Self::Internal),
            proto::DateField::Sent => Ok(Self::Sent),
            proto::DateField::Saved => Ok(Self::Saved),
        }
    }
}

impl From<Comparison> for proto::Comparison {
    fn from(comparison: Comparison) -> Self {
        match comparison {
            Comparison::Below => Self::Below,
            Comparison::At => Self::At,
            Comparison::Above => Self::Above,
        }
    }
}

impl TryFrom<proto::Comparison> for Comparison {
    type Error = DecodeError;

    fn try_from(comparison: proto::Comparison) -> Result<Self, DecodeError> {
        match comparison {
            proto::Comparison::Unspecified => Err(DecodeError::Unknown("comparison")),
            proto::Comparison::Below => Ok(Self::Below),
            proto::Comparison::At => Ok(Self::At),
            proto::Comparison::Above => Ok(Self::Above),
        }
    }
}
