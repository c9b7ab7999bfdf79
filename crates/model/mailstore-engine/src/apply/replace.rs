//! REPLACE.

use super::messages::Incoming;
use super::workspace::Workspace;
use super::{Abort, keywords, transfer, virtual_mailbox};
use mailstore::error::Rejection;
use mailstore::ids::{MailboxId, Uid};
use mailstore::message::NewMessage;
use mailstore::name::MailboxName;
use mailstore::reply::{Appended, Reply};
use mailstore::uid_set::UidSet;

/// Atomically adds a message and removes the one that it replaces (RFC 8508 §3.4): no reader ever sees both or neither.
/// Only the size difference is charged to the quota.
pub(super) fn replace(
    work: &mut Workspace<'_>,
    source: MailboxId,
    uid: Uid,
    target: &MailboxName,
    message: &NewMessage,
) -> Result<Reply, Abort> {
    if source == MailboxId::DELETED {
        // The replaced message frees quota for the new one, but a deleted message uses none.
        return Err(Rejection::VirtualMailbox.into());
    }
    work.mailbox(source)?;
    let target = work.name(target)?.mailbox.ok_or(Rejection::NoSuchMailbox)?;
    virtual_mailbox::check_real(work, target)?;
    let old = UidSet::range(uid, uid);
    let states = work.select(source, &old)?;
    let states = virtual_mailbox::current(work, source, states)?;
    if states.is_empty() {
        return Err(Rejection::NoSuchMessage.into());
    }
    transfer::check_not_in_transfer(work, source, &states)?;
    let modseq = work.next_modseq()?;
    let old_size = work.record(source, uid)?.size;
    match message.size.checked_sub(old_size) {
        Some(0) => {}
        Some(more) => work.charge_bytes(u64::from(more))?,
        None => work.discharge(0, u64::from(old_size - message.size))?,
    }
    let flags = keywords::bits_adding(work, target, &message.flags)?;
    let uids = work.add(target, vec![Incoming::new(message, flags)], modseq)?;
    virtual_mailbox::remove(work, source, &old, modseq)?;
    Ok(Reply::Appended(Appended {
        mailbox: target,
        uid_validity: work.mailbox(target)?.mailbox.uid_validity,
        uids,
        modseq,
        quota_reached: work.has_reached_quota(),
    }))
}
