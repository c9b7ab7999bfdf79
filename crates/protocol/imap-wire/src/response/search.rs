//! SEARCH, SORT and ESEARCH responses.

use crate::command::Addressing;
use crate::encode::{self, number};
use crate::response::{NumberRange, end_line, number_set};
use crate::types::{ModSeq, NameEncoding, PartialRange, Tag, UidValidity, encode_text};
use std::num::NonZeroU32;

/// Appends `* SEARCH`, with the greatest mod-sequence of the result if the search asked for one and
/// the result is not empty (RFC 7162 §3.1.5).
///
/// `"SEARCH" *(SP nz-number) [SP search-sort-mod-seq]` (RFC 3501 §9, RFC 7162 §7)
pub fn search(out: &mut Vec<u8>, numbers: impl IntoIterator<Item = NonZeroU32>, mod_seq: Option<ModSeq>) {
    listed(out, b"* SEARCH", numbers, mod_seq);
}

/// Like [`search`], for `* SORT`: the numbers are in the requested order.
///
/// `sort-data = "SORT" [1*(SP nz-number) SP search-sort-mod-seq]` (RFC 5256 §5, RFC 7162 §7)
pub fn sort(out: &mut Vec<u8>, numbers: impl IntoIterator<Item = NonZeroU32>, mod_seq: Option<ModSeq>) {
    listed(out, b"* SORT", numbers, mod_seq);
}

fn listed(
    out: &mut Vec<u8>,
    name: &[u8],
    numbers: impl IntoIterator<Item = NonZeroU32>,
    mod_seq: Option<ModSeq>,
) {
    out.extend_from_slice(name);
    for found in numbers {
        out.push(b' ');
        number(out, u64::from(found.get()));
    }
    if let Some(value) = mod_seq {
        out.extend_from_slice(b" (MODSEQ ");
        number(out, value.get());
        out.push(b')');
    }
    end_line(out);
}

/// The mailbox that results belong to, sent with every result of the ESEARCH command (RFC 7377 §2.1).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ResultSource<'a> {
    /// The mailbox's name, decoded.
    pub mailbox: &'a str,
    /// The encoding of the name.
    pub names: NameEncoding,
    /// The mailbox's UIDVALIDITY.
    pub uid_validity: UidValidity,
}

/// The ESEARCH response.
///
/// `esearch-response = "ESEARCH" [search-correlator] [SP "UID"] *(SP search-return-data)` (RFC 4466 §3, RFC 4731 §4).
/// MIN, MAX and ALL are omitted when nothing matched; COUNT is not.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ESearch<'a> {
    /// The tag of the SEARCH.
    pub tag: &'a Tag,
    /// The mailbox, for a multi-mailbox search.
    pub source: Option<ResultSource<'a>>,
    /// Whether the numbers are sequence numbers or UIDs.
    pub addressing: Addressing,
    /// `MIN`
    pub min: Option<NonZeroU32>,
    /// `MAX`
    pub max: Option<NonZeroU32>,
    /// `ALL`, omitted if empty.
    pub all: Option<&'a [NumberRange]>,
    /// `PARTIAL` (RFC 9394 §3.1): the requested range, and the results within it.
    pub partial: Option<(PartialRange, &'a [NumberRange])>,
    /// `COUNT`
    pub count: Option<u32>,
    /// `RELEVANCY` (RFC 6203 §4): the score of each result, in result order. Omitted if empty.
    pub relevancy: &'a [u8],
    /// `MODSEQ` (RFC 7162 §3.1.10)
    pub mod_seq: Option<ModSeq>,
}

impl ESearch<'_> {
    /// Appends the response.
    pub fn encode(&self, out: &mut Vec<u8>) {
        correlator(out, self.tag, self.source, self.addressing);
        item(out, b" MIN ", self.min.map(|value| u64::from(value.get())));
        item(out, b" MAX ", self.max.map(|value| u64::from(value.get())));
        item(out, b" COUNT ", self.count.map(u64::from));
        if let Some(all) = self.all.filter(|all| !all.is_empty()) {
            out.extend_from_slice(b" ALL ");
            number_set(out, all.iter().cloned());
        }
        if let Some((range, results)) = self.partial {
            out.extend_from_slice(b" PARTIAL (");
            range.encode(out);
            out.push(b' ');
            match results {
                [] => encode::nil(out),
                results => number_set(out, results.iter().cloned()),
            }
            out.push(b')');
        }
        if !self.relevancy.is_empty() {
            out.extend_from_slice(b" RELEVANCY ");
            encode::list(out, self.relevancy, |out, score| number(out, u64::from(*score)));
        }
        item(out, b" MODSEQ ", self.mod_seq.map(ModSeq::get));
        end_line(out);
    }
}

/// Appends the UIDBATCHES response: one UID range per batch, from highest to lowest.
///
/// `"UIDBATCHES" search-correlator [SP uid-range *("," uid-range)]` (RFC 10022)
pub fn uid_batches(out: &mut Vec<u8>, tag: &Tag, batches: &[NumberRange]) {
    out.extend_from_slice(b"* UIDBATCHES (TAG ");
    encode::string(out, tag.as_str().as_bytes());
    out.push(b')');
    for (index, batch) in batches.iter().enumerate() {
        out.push(if index == 0 { b' ' } else { b',' });
        number(out, u64::from(batch.end().get()));
        out.push(b':');
        number(out, u64::from(batch.start().get()));
    }
    end_line(out);
}

/// A change to the results of a search with `UPDATE`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ResultChange {
    /// `ADDTO` (RFC 5267 §4.3.3)
    AddTo,
    /// `REMOVEFROM` (RFC 5267 §4.3.4)
    RemoveFrom,
}

/// The ESEARCH response that reports changed results.
///
/// `ret-data-addto = "ADDTO" SP "(" context-position SP sequence-set *(SP context-position SP sequence-set)
/// ")"`, likewise `ret-data-removefrom` (RFC 5267 §5)
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ResultUpdate<'a> {
    /// The tag of the search.
    pub tag: &'a Tag,
    /// The mailbox, for a multi-mailbox search.
    pub source: Option<ResultSource<'a>>,
    /// Whether the numbers are sequence numbers or UIDs.
    pub addressing: Addressing,
    /// Whether the results were added or removed.
    pub change: ResultChange,
    /// Context positions and the results added or removed at each, applied in order. The position is 0 for results in
    /// mailbox order.
    pub blocks: &'a [(u32, Vec<NumberRange>)],
}

impl ResultUpdate<'_> {
    /// Appends the response.
    pub fn encode(&self, out: &mut Vec<u8>) {
        correlator(out, self.tag, self.source, self.addressing);
        out.extend_from_slice(match self.change {
            ResultChange::AddTo => b" ADDTO ".as_slice(),
            ResultChange::RemoveFrom => b" REMOVEFROM ",
        });
        encode::list(out, self.blocks, |out, (position, results)| {
            number(out, u64::from(*position));
            out.push(b' ');
            number_set(out, results.iter().cloned());
        });
        end_line(out);
    }
}

/// `"ESEARCH" [search-correlator] [SP "UID"]` (RFC 4466 §3),
/// `one-correlator = ("TAG" SP tag-string) / ("MAILBOX" SP astring) / ("UIDVALIDITY" SP nz-number)` (RFC 7377 §4)
fn correlator(out: &mut Vec<u8>, tag: &Tag, source: Option<ResultSource<'_>>, addressing: Addressing) {
    out.extend_from_slice(b"* ESEARCH (TAG ");
    encode::string(out, tag.as_str().as_bytes());
    if let Some(source) = source {
        out.extend_from_slice(b" MAILBOX ");
        encode_text(out, source.mailbox, source.names);
        item(out, b" UIDVALIDITY ", Some(source.uid_validity.0.get().into()));
    }
    out.push(b')');
    if addressing == Addressing::Uid {
        out.extend_from_slice(b" UID");
    }
}

fn item(out: &mut Vec<u8>, name: &[u8], value: Option<u64>) {
    if let Some(value) = value {
        out.extend_from_slice(name);
        number(out, value);
    }
}
