//! `\Recent`.

use super::Abort;
use super::workspace::Workspace;
use mailstore::ids::{MailboxId, Uid};
use mailstore::reply::Reply;
use mailstore::uid_set::UidSet;

/// Claims the `\Recent` messages exclusively for one read-write session (RFC 3501 §2.3.2).
pub(super) fn claim(work: &mut Workspace<'_>, id: MailboxId, below: Option<Uid>) -> Result<Reply, Abort> {
    let mailbox = &work.mailbox(id)?.mailbox;
    let nothing = Ok(Reply::RecentClaimed { first: None });
    if mailbox.recent == 0 {
        return nothing;
    }
    let Some(first) = mailbox.first_recent_uid else {
        return nothing;
    };
    let end = match (below, mailbox.uid_next) {
        (Some(below), Some(next)) => Some(below.min(next)),
        (below, next) => below.or(next),
    };
    if end.is_some_and(|end| end <= first) {
        return nothing;
    }
    begin_at(work, id, end)?;
    Ok(Reply::RecentClaimed { first: Some(first) })
}

/// Restricts `\Recent` to messages above this UID, because imported mail is not new.
pub(super) fn skip_through(work: &mut Workspace<'_>, id: MailboxId, last: Uid) -> Result<(), Abort> {
    let first = work.mailbox(id)?.mailbox.first_recent_uid;
    if first.is_some_and(|first| first <= last) { begin_at(work, id, last.next()) } else { Ok(()) }
}

fn begin_at(work: &mut Workspace<'_>, id: MailboxId, first: Option<Uid>) -> Result<(), Abort> {
    let left = if first == work.mailbox(id)?.mailbox.uid_next {
        0
    } else {
        let rest = first.map_or_else(UidSet::new, |first| UidSet::range(first, Uid::MAX));
        u32::try_from(work.select(id, &rest)?.len()).unwrap_or(u32::MAX)
    };
    let mailbox = &mut work.mailbox_mut(id)?.mailbox;
    mailbox.first_recent_uid = first;
    mailbox.recent = left;
    Ok(())
}
