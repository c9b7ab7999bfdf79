//! Reads the messages of a small FETCH with the storage call that synchronizes the mailbox.
//!
//! Which messages a command names is certain only after that call, so the request is a guess. Records and content never change,
//! and whatever the response lacks is read afterwards.

use bytes::Bytes;
use imap_wire::command::Fetch;
use mail_message::{Section, Span};
use mailstore::query::{ContentChunk, ContentRange, FetchedMessage};
use mailstore::small_read::{BYTES_MAX, FoundMessages, MESSAGES_MAX, WantedMessages};
use mailstore::{Uid, UidSet};

use super::plan::{Plan, SectionItem};
use crate::commands::message_set;
use crate::connection::Connection;

/// Where a part lies is unknown without the summary, so its whole message is read if that is no larger than this.
const FOR_PARTS_BYTES_MAX: u32 = 32 * 1024;

/// Returns what the command will probably need; no message if that is a lot.
pub(super) fn wanted(connection: &Connection, fetch: &Fetch, plan: &Plan) -> WantedMessages {
    if !plan.needs_record() || fetch.changed_since.is_some() || fetch.partial.is_some() {
        return WantedMessages::default();
    }
    let named =
        connection.login().and_then(|login| message_set::resolve(login, &fetch.set, fetch.addressing.into()));
    let everything = Span::new(0, u32::MAX);
    let is_header = |item: &SectionItem| item.path.is_empty() && item.part == Section::Header;
    let (span, content_bytes_max) = match &plan.sections[..] {
        // The summary has the header.
        items if items.iter().all(is_header) => (everything, 0),
        [item] if item.is_whole() => (item.partial_of(everything), BYTES_MAX),
        items if items.iter().any(|item| item.is_whole() && item.partial.is_none()) => {
            (everything, BYTES_MAX)
        }
        _ => (everything, FOR_PARTS_BYTES_MAX),
    };
    WantedMessages {
        uids: named.ok().filter(|uids| uids.len() <= MESSAGES_MAX).unwrap_or_default(),
        parts: plan.message_parts(),
        offset: span.start(),
        length: span.len(),
        content_bytes_max,
    }
}

/// The messages that have arrived with the changes.
#[derive(Default)]
pub(super) struct Prefetched {
    /// The UIDs that need no further request.
    pub(super) answered: UidSet,
    pub(super) batch: Vec<FetchedMessage>,
    pub(super) content: PrefetchedContent,
}

/// Pieces of messages, ascending by UID and offset.
#[derive(Default)]
pub(super) struct PrefetchedContent(Vec<((Uid, u32), Bytes)>);

impl Prefetched {
    /// The content of each message starts at the requested offset.
    pub(super) fn new(found: FoundMessages, first_offset: u32) -> Self {
        let mut offset = first_offset;
        let pieces = found.content.into_iter().map_while(|chunk| {
            let uid = found.batch.get(chunk.range as usize)?.record.uid;
            let next = if chunk.last {
                first_offset
            } else {
                offset.checked_add(u32::try_from(chunk.bytes.len()).ok()?)?
            };
            Some(((uid, std::mem::replace(&mut offset, next)), chunk.bytes))
        });
        Self { content: PrefetchedContent(pieces.collect()), answered: found.answered, batch: found.batch }
    }
}

impl PrefetchedContent {
    pub(super) fn bytes(&self) -> usize {
        self.0.iter().map(|(_, bytes)| bytes.len()).sum()
    }

    /// Returns the first chunk of a range, if it is here.
    pub(super) fn chunk_of(&self, range: &ContentRange) -> Option<ContentChunk> {
        let after = self.0.partition_point(|(start, _)| *start <= (range.uid, range.offset));
        let ((uid, start), bytes) = self.0.get(after.checked_sub(1)?)?;
        let from = range.offset.checked_sub(*start)? as usize;
        if *uid != range.uid || from >= bytes.len() {
            return None;
        }
        let length = (bytes.len() - from).min(range.length as usize);
        Some(ContentChunk {
            range: 0,
            bytes: bytes.slice(from..from + length),
            last: length == range.length as usize,
            missing: false,
            unpacked_size: None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn range_is_served_only_from_its_own_message_and_offset() {
        let uid = |number| Uid::new(number).expect("a UID");
        let piece = |number, offset, text| ((uid(number), offset), Bytes::from_static(text));
        let content =
            PrefetchedContent(vec![piece(2, 10, b"abcd"), piece(2, 14, b"ef"), piece(5, 10, b"xyz")]);
        let chunk = |number, offset, length| {
            let chunk = content.chunk_of(&ContentRange { uid: uid(number), offset, length })?;
            Some((String::from_utf8_lossy(&chunk.bytes).into_owned(), chunk.last))
        };
        assert_eq!(chunk(2, 11, 2), Some(("bc".into(), true)));
        assert_eq!(chunk(2, 12, 4), Some(("cd".into(), false)));
        assert_eq!(chunk(2, 14, 2), Some(("ef".into(), true)));
        assert_eq!(chunk(5, 10, 9), Some(("xyz".into(), false)));
        for (number, offset) in [(1, 10), (2, 9), (2, 16), (3, 14), (5, 9), (5, 13), (6, 10)] {
            assert_eq!(chunk(number, offset, 1), None, "{number} at {offset}");
        }
    }
}
