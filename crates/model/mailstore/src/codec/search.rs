//! Search programs and results. Nesting is bounded by the protobuf decoder's recursion limit of 100.

use bytes::{Buf, Bytes};
use prost::Message as _;
use proto_convert::{enums, formats, messages, oneofs, scalars};

use super::{Required, Wire, parse, proto};
use crate::error::DecodeError;
use crate::flags::SystemFlag;
use crate::ids::Uid;
use crate::search::{
    Comparator, Comparison, DateField, SearchKey, SearchProgram, SearchResult, SortCriterion, SortKey,
    TextScope, ThreadAlgorithm, ThreadMember, ThreadProgram,
};

messages! {
    SearchProgram => SearchProgram { key as Required, within as Required, comparator, order, relevancy };
    SortCriterion => SortCriterion { key, reverse };
    SearchResult => SearchResult { uids as Required, highest_modseq, order, relevancy as Vec<Relevancy> };
    ThreadProgram => ThreadProgram { algorithm, comparator, key as Required, within as Required };
}

enums! {
    SortKey => SortKey, "sort key" { Arrival, Cc, Date, From, Size, Subject, To, DisplayFrom, DisplayTo, Relevancy };
    ThreadAlgorithm => ThreadAlgorithm, "threading algorithm" { OrderedSubject, References, Refs };
    DateField => DateField, "date field" { Internal, Sent, Saved };
    Comparison => Comparison, "comparison" { Below, At, Above };
}

oneofs! {
    SearchKey => search_key::Kind in SearchKey.kind, "search key" {
        All => All,
        And(keys) => And(SearchKeys { keys }),
        Or(keys) => Or(SearchKeys { keys as Pair }),
        Not(key) => Not(key),
        Uids(uids) => Uids(uids),
        Flag(flag) => Flag(flag),
        Keyword(keyword) => Keyword(keyword),
        Date(field, comparison, day) => Date(SearchDate { field, comparison, day }),
        Size(comparison, size) => Size(SearchSize { comparison, size }),
        Younger => Younger(SearchYounger { seconds, now }),
        Header => Header(SearchHeader { name, value }),
        Body(text) => Body(text),
        Text(text) => Text(text),
        Fuzzy(place, text) => Fuzzy(SearchFuzzy { place as Required, text }),
        Visible(place, text) => Visible(SearchFuzzy { place as Required, text }),
        ModSeq(modseq) => Modseq(modseq),
        EmailId(id) => EmailId(id),
        ThreadId(id) => ThreadId(id),
    };
    TextScope => search_fuzzy::Place, "place" {
        Header(name) => Header(name),
        Body => Body,
        Text => Anywhere,
    };
}

scalars! {
    SystemFlag => u32, |flag| u32::from(*flag as u8),
        |wire| Self::ALL.into_iter().find(|flag| u32::from(*flag as u8) == wire).ok_or(DecodeError::Unknown("system flag"));
}

formats! {
    /// From 1 to 100 (RFC 6203 §4).
    Relevancy: u8 => u32, |score| u32::from(*score),
        |wire| u8::try_from(wire).ok().filter(|score| (1..=100).contains(score)).ok_or(DecodeError::Invalid("relevancy"));
    Pair: Box<(SearchKey, SearchKey)> => Vec<proto::SearchKey>, |keys| vec![keys.0.to_wire(), keys.1.to_wire()], |wire| {
        let keys: [SearchKey; 2] = Vec::from_wire(wire)?.try_into().map_err(|_| DecodeError::Invalid("or"))?;
        Ok(Box::new(keys.into()))
    };
}

/// The default, `i;unicode-casemap`, is omitted.
impl Wire<Option<i32>> for Comparator {
    fn to_wire(&self) -> Option<i32> {
        match self {
            Self::UnicodeCasemap => None,
            Self::AsciiCasemap => Some(proto::Comparator::AsciiCasemap.into()),
        }
    }

    fn from_wire(wire: Option<i32>) -> Result<Self, DecodeError> {
        match wire.map(proto::Comparator::try_from) {
            None => Ok(Self::UnicodeCasemap),
            Some(Ok(proto::Comparator::AsciiCasemap)) => Ok(Self::AsciiCasemap),
            Some(Ok(proto::Comparator::Unspecified) | Err(_)) => Err(DecodeError::Unknown("comparator")),
        }
    }
}

/// Encodes the list of threads.
#[must_use]
pub fn encode_threads(members: &[ThreadMember]) -> Bytes {
    let uids = members.iter().map(|member| member.uid.map_or(0, Uid::get)).collect();
    let depths = members.iter().map(|member| member.depth).collect();
    proto::Threads { uids, depths }.encode_to_vec().into()
}

/// Decodes the list of threads.
pub fn decode_threads(bytes: impl Buf) -> Result<Vec<ThreadMember>, DecodeError> {
    const INVALID: DecodeError = DecodeError::Invalid("threads");
    let proto::Threads { uids, depths } = parse(bytes)?;
    if uids.len() != depths.len() {
        return Err(INVALID);
    }
    let mut deepest = 0;
    uids.into_iter()
        .zip(depths)
        .map(|(uid, depth)| {
            let uid = Uid::new(uid);
            // Every message needs a parent one level up, and only the root of a thread may be missing.
            if depth > deepest || (uid.is_none() && depth > 0) {
                return Err(INVALID);
            }
            deepest = depth.saturating_add(1);
            Ok(ThreadMember { uid, depth })
        })
        .collect()
}
