//! MESSAGELIMIT and SAVELIMIT (RFC 9738): optional limits on the number of messages per command.
//!
//! APPEND's own limit is always below the lowest configurable one.

use std::num::NonZeroU32;

use imap_wire::response::{Condition, ResponseCode, Status};
use mailstore::{Uid, UidSet};

use crate::completion::{Completion, Failure};
use crate::connection::Connection;
use crate::convert;

/// Where a command stopped; the client continues with lower UIDs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Cut {
    limit: u32,
    lowest: Uid,
}

/// Truncates the set to the message limit, keeping the newest (RFC 9738 §3).
pub(super) fn cut(connection: &Connection, uids: &mut UidSet) -> Option<Cut> {
    cut_to(connection.services.options.command.messages_max, uids)
}

/// Rejects a COPY over the limit, since COPY is atomic (RFC 3501 §6.4.7).
pub(super) fn check_copy(connection: &Connection, uids: &UidSet) -> Result<(), Failure> {
    let command = &connection.services.options.command;
    check(command.messages_max.or(command.saved_max), uids)
}

/// Rejects a SORT or THREAD over the limit, since a partial order is meaningless.
pub(super) fn check_whole(connection: &Connection, uids: &UidSet) -> Result<(), Failure> {
    check(connection.services.options.command.messages_max, uids)
}

/// Rejects a multi-mailbox search over the limit, since no single UID could mark where it stopped.
pub(super) fn check_mailboxes(connection: &Connection, messages: u64) -> Result<(), Failure> {
    match connection.services.options.command.messages_max {
        Some(limit) if messages > u64::from(limit.get()) => {
            let code = ResponseCode::MessageLimit(limit.get(), None);
            Err(Completion::no(code, "Too many messages for one command, name fewer mailboxes").into())
        }
        _ => Ok(()),
    }
}

fn check(limit: Option<NonZeroU32>, uids: &UidSet) -> Result<(), Failure> {
    match cut_to(limit, &mut uids.clone()) {
        Some(cut) => Err(Completion::no(cut.code(), "Too many messages for one command").into()),
        None => Ok(()),
    }
}

fn cut_to(limit: Option<NonZeroU32>, uids: &mut UidSet) -> Option<Cut> {
    let limit = limit?.get();
    if uids.len() <= u64::from(limit) {
        return None;
    }
    let mut kept = UidSet::new();
    let mut rest = limit;
    for (first, last) in uids.ranges().rev() {
        let length = last.get() - first.get() + 1;
        let begin = if length > rest { Uid::new(last.get() - rest + 1)? } else { first };
        kept.insert_range(begin, last);
        rest = rest.saturating_sub(length);
        if rest == 0 {
            break;
        }
    }
    *uids = kept;
    let lowest = uids.first()?;
    Some(Cut { limit, lowest })
}

impl Cut {
    fn code(self) -> ResponseCode<'static> {
        ResponseCode::MessageLimit(self.limit, Some(convert::wire_uid(self.lowest)))
    }

    /// Reports where the command stopped: in the tagged response, or in an untagged one if that already has a code.
    pub(super) fn report(
        cut: Option<Self>,
        connection: &mut Connection,
        completion: Completion,
    ) -> Completion {
        let Some(cut) = cut else { return completion };
        if completion.code.is_none() {
            return completion.with_plain(cut.code());
        }
        let status = Status {
            tag: None,
            condition: Condition::No,
            code: Some(cut.code()),
            text: "Per-command message limit reached",
        };
        connection.write_status(status);
        completion
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limit_keeps_newest_messages() {
        let uid = |number| Uid::new(number).expect("not zero");
        let mut all = UidSet::range(uid(1), uid(5));
        all.insert_range(uid(11), uid(13));
        let check = |limit: u32, expected: Option<&[u32]>| {
            let mut uids = all.clone();
            let cut = cut_to(NonZeroU32::new(limit), &mut uids);
            assert_eq!(cut.map(|cut| cut.lowest), expected.map(|expected| uid(expected[0])));
            let left: Vec<u32> = uids.iter().map(Uid::get).collect();
            assert_eq!(left, expected.unwrap_or(&[1, 2, 3, 4, 5, 11, 12, 13]));
        };
        check(0, None);
        check(8, None);
        check(2, Some(&[12, 13]));
        check(3, Some(&[11, 12, 13]));
        check(5, Some(&[4, 5, 11, 12, 13]));
    }
}
