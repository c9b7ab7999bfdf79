//! The set of an account's indexed messages. Built once and valid until the index changes.

use std::collections::BTreeMap;

use tantivy::index::SegmentId;
use tantivy::{DocId, DocSet, Opstamp, Searcher, SegmentReader, TERMINATED, Term};

use crate::error::Error;
use crate::index::{CONTENT_HIGH, CONTENT_LOW, TextIndex};
use crate::lookup::postings;
use crate::{ContentKey, OwnerKey};

/// The messages of an account.
#[derive(Debug, Default)]
pub(crate) struct IndexedSet {
    /// The owner, and the source segments with their delete opstamps.
    source: Option<(OwnerKey, BTreeMap<SegmentId, Option<Opstamp>>)>,
    /// Sorted and deduplicated.
    messages: Vec<ContentKey>,
    /// The start offset for each key prefix, plus a final end offset. Keys are hashes and there are about as many
    /// prefixes as messages, so lookup takes constant time.
    bucket_starts: Vec<u32>,
    /// The number of key bits after the prefix.
    shift: u32,
    parts: BTreeMap<SegmentId, Part>,
}

/// An account's documents in one segment.
#[derive(Debug)]
pub(crate) struct Part {
    /// The account's documents, ascending.
    pub(crate) documents: Vec<DocId>,
    /// Each document's position in the account's message list.
    pub(crate) positions: Vec<u32>,
}

impl IndexedSet {
    /// Lists the messages of an account.
    pub(crate) fn read(index: &TextIndex, searcher: &Searcher, owner: OwnerKey) -> Result<Self, Error> {
        let mut listed = Vec::new();
        for segment in searcher.segment_readers() {
            let (documents, keys) = list(index, segment, owner)?;
            if !documents.is_empty() {
                listed.push((segment.segment_id(), documents, keys));
            }
        }
        let keys = listed.iter().flat_map(|(_, _, keys)| keys);
        let mut indexed = Self::of(keys.copied().collect());
        let position = |key: ContentKey| narrow(indexed.position(key).unwrap_or(usize::MAX));
        let part = |(segment, documents, keys): (SegmentId, Vec<DocId>, Vec<ContentKey>)| {
            let positions = keys.into_iter().map(position).collect();
            (segment, Part { documents, positions })
        };
        let parts: BTreeMap<SegmentId, Part> = listed.into_iter().map(part).collect();
        indexed.parts = parts;
        indexed.source = Some((owner, searcher.generation().segments().clone()));
        Ok(indexed)
    }

    fn of(mut messages: Vec<ContentKey>) -> Self {
        messages.sort_unstable();
        messages.dedup();
        let bits = messages.len().max(2).next_power_of_two().trailing_zeros();
        let mut indexed = Self { shift: u128::BITS - bits, ..Self::default() };
        let mut bucket_starts = Vec::with_capacity((1 << bits) + 1);
        for (position, message) in messages.iter().enumerate() {
            // Unused prefixes share the offset of the next one.
            bucket_starts.resize(indexed.bucket(*message) + 1, narrow(position));
        }
        bucket_starts.resize((1 << bits) + 1, narrow(messages.len()));
        indexed.messages = messages;
        indexed.bucket_starts = bucket_starts;
        indexed
    }

    fn bucket(&self, message: ContentKey) -> usize {
        usize::try_from(message.0 >> self.shift).unwrap_or(usize::MAX)
    }

    /// Returns whether the set is still current for this account.
    pub(crate) fn is_current(&self, owner: OwnerKey, searcher: &Searcher) -> bool {
        let source = self.source.as_ref();
        source
            .is_some_and(|(whose, segments)| *whose == owner && segments == searcher.generation().segments())
    }

    /// Returns a message's position in the set.
    pub(crate) fn position(&self, message: ContentKey) -> Option<usize> {
        let bucket = self.bucket(message);
        let first = *self.bucket_starts.get(bucket)? as usize;
        let end = *self.bucket_starts.get(bucket + 1)? as usize;
        let found = self.messages.get(first..end)?.binary_search(&message);
        Some(first + found.ok()?)
    }

    pub(crate) fn messages(&self) -> &[ContentKey] {
        &self.messages
    }

    /// Returns the account's documents in a segment.
    pub(crate) fn part(&self, segment: &SegmentReader) -> Option<&Part> {
        self.parts.get(&segment.segment_id())
    }
}

/// No account has more than `u32::MAX` messages.
fn narrow(position: usize) -> u32 {
    u32::try_from(position).unwrap_or(u32::MAX)
}

/// Lists the documents of an account in a segment, ascending, and the keys of their messages.
fn list(
    index: &TextIndex,
    segment: &SegmentReader,
    owner: OwnerKey,
) -> Result<(Vec<DocId>, Vec<ContentKey>), Error> {
    let term = Term::from_field_bytes(index.fields.owner, &owner.0);
    let Some(mut list) = postings(segment, index.fields.owner, &term)? else {
        return Ok((Vec::new(), Vec::new()));
    };
    let columns = segment.fast_fields();
    let high = columns.u64(CONTENT_HIGH)?;
    let low = columns.u64(CONTENT_LOW)?;
    let mut documents = Vec::new();
    let mut keys = Vec::new();
    while list.doc() != TERMINATED {
        let document = list.doc();
        if !segment.is_deleted(document)
            && let (Some(high), Some(low)) = (high.first(document), low.first(document))
        {
            documents.push(document);
            keys.push(ContentKey::of_halves(high, low));
        }
        list.advance();
    }
    Ok((documents, keys))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_message_is_found_for_any_key_distribution() {
        let kinds: [fn(u128) -> ContentKey; 3] = [
            |number| ContentKey(number.wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835)),
            ContentKey,
            |number| ContentKey(u128::MAX - number),
        ];
        for count in [0, 1, 2, 3, 8, 1000] {
            for key in kinds {
                let keys: Vec<ContentKey> = (0..count).map(key).collect();
                let indexed = IndexedSet::of([keys.as_slice(), &keys].concat());
                assert_eq!(indexed.messages().len(), keys.len());
                for key in &keys {
                    let position = indexed.position(*key).expect("the message is in the set");
                    assert_eq!(indexed.messages().get(position), Some(key));
                }
                assert_eq!(indexed.position(key(count)), None);
            }
        }
        assert_eq!(IndexedSet::default().position(ContentKey(0)), None);
    }
}
