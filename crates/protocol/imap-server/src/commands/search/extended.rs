//! The ESEARCH response (RFC 4731 §3.1).

use imap_wire::command::Addressing;
use imap_wire::response::ESearch;
use imap_wire::types::{SearchReturn, Tag};
use mailstore::{ModSeq, Uid};

use crate::convert;
use crate::session::results::{self, Results, Source};
use crate::session::sequence_map::SequenceMap;

/// The storage's result for a search.
pub(in crate::commands) struct SearchMatches {
    pub(in crate::commands) results: Results,
    /// The MODSEQ to report.
    pub(in crate::commands) modseq: Option<ModSeq>,
    /// The relevancy score of each result, in order; empty unless requested.
    pub(in crate::commands) relevancy: Vec<u8>,
}

/// The parameters of an ESEARCH response.
pub(in crate::commands) struct ExtendedResponse<'a> {
    pub(in crate::commands) tag: &'a Tag,
    pub(in crate::commands) source: Option<&'a Source>,
    pub(in crate::commands) addressing: Addressing,
    pub(in crate::commands) returns: SearchReturn,
}

impl ExtendedResponse<'_> {
    /// Appends the response, if there is one.
    pub(in crate::commands) fn write(
        &self,
        matched: &SearchMatches,
        sequence: &SequenceMap,
        out: &mut Vec<u8>,
    ) {
        let results = &matched.results;
        let returns = self.returns;
        let addressing = self.addressing;
        let nothing_but_save = SearchReturn { save: true, ..SearchReturn::default() };
        // RFC 5182 §2.1; RFC 7377 §2.1: mailboxes without results are not reported.
        if returns == nothing_but_save || self.source.is_some() && results.uids().is_empty() {
            return;
        }
        let number = |uid: Option<Uid>| uid.and_then(|uid| results::number(uid, sequence, addressing));
        let all = returns.all.then(|| results.ranges(sequence, addressing));
        let page = returns.partial.map(|range| (range, results.page(range).ranges(sequence, addressing)));
        let response = ESearch {
            tag: self.tag,
            source: self.source.map(Source::as_wire),
            addressing,
            min: if returns.min { number(results.first()) } else { None },
            max: if returns.max { number(results.last()) } else { None },
            all: all.as_deref(),
            partial: page.as_ref().map(|(range, page)| (*range, page.as_slice())),
            count: returns.count.then(|| results.count()),
            relevancy: self.relevancy(matched),
            mod_seq: matched.modseq.map(convert::wire_modseq),
        };
        response.encode(out);
    }

    /// Returns the relevancy scores of the PARTIAL range, or of all results if there is none.
    fn relevancy<'r>(&self, matched: &'r SearchMatches) -> &'r [u8] {
        let range = self.returns.partial;
        let positions = range.map(|range| range.among(matched.results.count()));
        match positions {
            None => &matched.relevancy,
            Some(positions) => {
                let positions =
                    positions.map(|positions| *positions.start() as usize - 1..*positions.end() as usize);
                positions.and_then(|positions| matched.relevancy.get(positions)).unwrap_or_default()
            }
        }
    }
}
