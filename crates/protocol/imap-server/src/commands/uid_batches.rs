//! UIDBATCHES (RFC 10022): UID ranges that each hold a given number of messages, newest first.

use std::num::NonZeroU32;
use std::ops::RangeInclusive;

use imap_wire::response::{self, NumberRange, ResponseCode};
use imap_wire::types::Tag;

use crate::completion::{CommandResult, Completion};
use crate::connection::Connection;
use crate::convert;
use crate::session::selected::Expunges;
use crate::session::sequence_map::SequenceMap;

/// Minimum batch size.
const SIZE_MIN: u32 = 500;

/// Maximum total number of messages in a requested range of batches.
const MESSAGES_MAX: u64 = 100_000;

/// Reports the ranges. They are computed from session state, so a request costs no more than NOOP and is not
/// rate-limited.
pub(super) async fn uid_batches(
    connection: &mut Connection,
    tag: &Tag,
    size: NonZeroU32,
    batches: Option<(NonZeroU32, NonZeroU32)>,
) -> CommandResult {
    if size.get() < SIZE_MIN {
        return Ok(Completion::no(ResponseCode::TooFew, "Minimum batch size is 500"));
    }
    let (first, last) = batches.unwrap_or((NonZeroU32::MIN, NonZeroU32::MAX));
    if first > last {
        let completion = Completion::bad("The range of batches is reversed");
        return Ok(completion.with_plain(ResponseCode::ClientBug));
    }
    let count = u64::from(last.get() - first.get()) + 1;
    if batches.is_some() && count.saturating_mul(u64::from(size.get())) > MESSAGES_MAX {
        let text = "Ask for fewer batches at once, or for all";
        return Ok(Completion::no(ResponseCode::TooMany, text));
    }
    // No command could process a larger batch (RFC 9738).
    let size = connection.services.options.command.messages_max.map_or(size, |limit| limit.min(size));
    connection.sync(Expunges::Sent).await?;
    let ranges = ranges(connection.selected()?.sequence(), size, first.get()..=last.get());
    response::uid_batches(connection.out(), tag, &ranges);
    Ok(Completion::ok("Batches are complete"))
}

/// Splits the mailbox into batches, newest first, and returns the requested ones. The UID ranges are contiguous.
fn ranges(sequence: &SequenceMap, size: NonZeroU32, batches: RangeInclusive<u32>) -> Vec<NumberRange> {
    let uid = |number: u64| sequence.uid(u32::try_from(number).ok()?).map(convert::number);
    let range = |batch: u32| {
        let above = u64::from(batch - 1) * u64::from(size.get());
        let newest = u64::from(sequence.count()).checked_sub(above)?;
        let below = newest.saturating_sub(u64::from(size.get()));
        let low = match below {
            0 => NonZeroU32::MIN,
            below => uid(below)?.checked_add(1)?,
        };
        Some(low..=uid(newest)?)
    };
    batches.map_while(range).collect()
}

#[cfg(test)]
mod tests {
    use mailstore::{Uid, UidSet};

    use super::*;

    fn check(uids: &[(u32, u32)], batches: RangeInclusive<u32>, expected: &[(u32, u32)]) {
        let mut set = UidSet::new();
        for (first, last) in uids {
            set.insert_range(Uid::new(*first).expect("a UID"), Uid::new(*last).expect("a UID"));
        }
        let size = NonZeroU32::new(500).expect("not zero");
        let ranges = ranges(&SequenceMap::new(&set), size, batches);
        let pairs: Vec<_> = ranges.iter().map(|range| (range.start().get(), range.end().get())).collect();
        assert_eq!(pairs, expected);
    }

    /// RFC 10022: every message is in exactly one batch, and all batches but the last have the requested size.
    #[test]
    fn batches_begin_with_the_newest_message() {
        check(&[], 1..=u32::MAX, &[]);
        check(&[(7, 9)], 1..=u32::MAX, &[(1, 9)]);
        check(&[(11, 1010)], 1..=u32::MAX, &[(511, 1010), (1, 510)]);
        check(&[(1, 600), (2000, 2499)], 1..=u32::MAX, &[(601, 2499), (101, 600), (1, 100)]);
        check(&[(1, 600), (2000, 2499)], 2..=2, &[(101, 600)]);
        check(&[(1, 600), (2000, 2499)], 4..=9, &[]);
    }
}
