//! APPEND and delivery.

use super::messages::Incoming;
use super::workspace::Workspace;
use super::{Abort, keywords, mailbox, outgoing, script, tracking, transfer, virtual_mailbox};
use mailstore::account::QuotaLimits;
use mailstore::command::NewDelivery;
use mailstore::error::Rejection;
use mailstore::limits::APPEND_MESSAGES_MAX;
use mailstore::mailbox::SpecialUse;
use mailstore::message::NewMessage;
use mailstore::name::MailboxName;
use mailstore::reply::{Appended, Reply};
use mailstore::uid_set::UidSet;

/// Stores every copy of a delivered message and applies its side effects. Atomic: a rejection rolls everything back.
pub(super) fn deliver(work: &mut Workspace<'_>, delivery: &NewDelivery) -> Result<Reply, Abort> {
    if delivery.copies.len() > APPEND_MESSAGES_MAX {
        return Err(Rejection::TooManyMessages.into());
    }
    work.drops_keywords = work.has_policy;
    let limits = work.profile.limits;
    work.entry_limits = Some(match delivery.quota_warning {
        Some(percent) if percent <= work.counters.quota_warned => return Ok(Reply::Done),
        Some(percent) => {
            work.counters.quota_warned = percent;
            QuotaLimits::default()
        }
        None if delivery.beyond_quota => QuotaLimits::default(),
        None => limits.with_grace(&work.counters.usage, delivery.grace_bytes),
    });
    tracking::record(work, &delivery.tracking_records)?;
    if let Some(failed) = &delivery.failed_script {
        script::record_failure(work, failed)?;
    }
    for mail in &delivery.outgoing {
        outgoing::add(work, mail)?;
    }
    for shared in &delivery.shared_copies {
        transfer::file(work, shared)?;
    }
    for copy in &delivery.copies {
        append(work, &copy.mailbox, std::slice::from_ref(&copy.message), copy.create)?;
    }
    Ok(Reply::Done)
}

/// Adds messages: all or none (RFC 3502 §6.3.11, RFC 9051 §6.3.12).
pub(super) fn append(
    work: &mut Workspace<'_>,
    name: &MailboxName,
    messages: &[NewMessage],
    create: bool,
) -> Result<Reply, Abort> {
    if messages.len() > APPEND_MESSAGES_MAX {
        return Err(Rejection::TooManyMessages.into());
    }
    let found = work.name(name)?.mailbox;
    if let Some(id) = found {
        virtual_mailbox::check_real(work, id)?;
    }
    let modseq = match found {
        Some(id) if messages.is_empty() => work.mailbox(id)?.mailbox.highest_modseq,
        _ => work.next_modseq()?,
    };
    let id = match found {
        Some(id) => id,
        None if create => mailbox::make(work, name, SpecialUse::NONE, modseq)?,
        None => return Err(Rejection::NoSuchMailbox.into()),
    };
    let bytes = messages.iter().map(|message| u64::from(message.size)).sum();
    work.charge(messages.len(), bytes)?;
    let mut incoming = Vec::with_capacity(messages.len());
    for message in messages {
        let flags = keywords::bits_adding(work, id, &message.flags)?;
        incoming.push(Incoming::new(message, flags));
    }
    let uids = if incoming.is_empty() { UidSet::new() } else { work.add(id, incoming, modseq)? };
    Ok(Reply::Appended(Appended {
        mailbox: id,
        uid_validity: work.mailbox(id)?.mailbox.uid_validity,
        uids,
        modseq,
        quota_reached: work.has_reached_quota(),
    }))
}
