//! Commands on the mailbox tree.

use super::workspace::{WorkEvent, Workspace};
use super::{Abort, access_key, annotation, copy_move, rights, transfer};
use crate::layout::key;
use crate::layout::row::{Counters, MailboxRow, NameRow};
use mailstore::command::MailboxCommand;
use mailstore::error::{Rejection, TableError};
use mailstore::ids::{MailboxId, ModSeq, Uid, UidValidity};
use mailstore::limits::{
    COMMAND_MESSAGES_MAX, MAILBOXES_MAX, SUBSCRIPTIONS_MAX, SUBSCRIPTIONS_WITH_STALE_MAX,
};
use mailstore::mailbox::{Mailbox, SpecialUse};
use mailstore::name::MailboxName;
use mailstore::reply::Reply;
use mailstore::uid_set::UidSet;

pub(super) fn run(work: &mut Workspace<'_>, command: &MailboxCommand) -> Result<Reply, Abort> {
    match command {
        MailboxCommand::Create { name, special_use } => create(work, name, *special_use),
        MailboxCommand::Delete { name } => delete(work, name),
        MailboxCommand::Rename { from, to } if from.is_inbox() => rename_inbox(work, to),
        MailboxCommand::MoveInbox { to } => move_inbox(work, to),
        MailboxCommand::Rename { from, to } => rename(work, from, to),
        MailboxCommand::Subscribe { name, subscribed } => {
            if subscribe(work, name, *subscribed)? {
                work.next_modseq()?;
                work.notify(WorkEvent::Tree);
            }
            Ok(Reply::Done)
        }
        MailboxCommand::Annotate(change) => annotation::annotate(work, change),
        MailboxCommand::Grant(change) => rights::change(work, change),
        MailboxCommand::ChangeAccessKey(change) => access_key::change(work, change),
    }
}

fn create(work: &mut Workspace<'_>, name: &MailboxName, special_use: SpecialUse) -> Result<Reply, Abort> {
    if work.name(name)?.mailbox.is_some() {
        return Err(Rejection::MailboxExists.into());
    }
    let modseq = work.next_modseq()?;
    let mailbox = make(work, name, special_use, modseq)?;
    Ok(Reply::Created { mailbox })
}

/// Creates a mailbox and any missing parents (RFC 9051 §6.3.4).
pub(super) fn make(
    work: &mut Workspace<'_>,
    name: &MailboxName,
    special_use: SpecialUse,
    modseq: ModSeq,
) -> Result<MailboxId, Abort> {
    make_parents(work, name, modseq)?;
    // RFC 6154 §3: each special use belongs to one mailbox per account.
    if work.counters.special_uses.0 & special_use.0 != 0 {
        return Err(Rejection::SpecialUseTaken.into());
    }
    work.counters.special_uses.0 |= special_use.0;
    make_one(work, name, special_use, modseq)
}

pub(super) fn make_parents(
    work: &mut Workspace<'_>,
    name: &MailboxName,
    modseq: ModSeq,
) -> Result<(), Abort> {
    let mut missing = Vec::new();
    let mut parent = name.parent();
    while let Some(name) = parent {
        if work.name(&name)?.mailbox.is_some() {
            break;
        }
        parent = name.parent();
        missing.push(name);
    }
    for name in missing.iter().rev() {
        make_one(work, name, SpecialUse::NONE, modseq)?;
    }
    Ok(())
}

fn make_one(
    work: &mut Workspace<'_>,
    name: &MailboxName,
    special_use: SpecialUse,
    modseq: ModSeq,
) -> Result<MailboxId, Abort> {
    // The initial mailboxes are the administrator's choice and bypass the quota.
    let limit = if work.is_new() { None } else { work.limits().mailboxes };
    work.skip_lost_mailboxes();
    let counters = &mut work.counters;
    if limit.is_some_and(|limit| u64::from(counters.mailboxes) >= limit) {
        return Err(Rejection::OverQuota.into());
    }
    if counters.mailboxes >= MAILBOXES_MAX {
        return Err(Rejection::TooManyMailboxes.into());
    }
    // Both counters outlast any account: no skip takes their last sixteen million values.
    let id = MailboxId(counters.next_mailbox);
    let next = id.0.checked_add(1).ok_or(Rejection::TooManyMailboxes)?;
    let uid_validity = next_uid_validity(counters)?;
    counters.next_mailbox = next;
    counters.mailboxes += 1;
    let created = counters.log_time;
    work.add_mailbox(MailboxRow::of(Mailbox {
        special_use,
        ..Mailbox::empty(id, name.clone(), uid_validity, modseq, created)
    }));
    rights::inherit(work, name, id)?;
    work.journal.created(id);
    let subscribed = work.name(name)?.subscribed;
    let mailbox = Some(id);
    work.set_name(name.clone(), NameRow { mailbox, subscribed });
    work.notify(WorkEvent::Tree);
    Ok(id)
}

/// Deletes a mailbox and its messages. If it has children, its name remains as a hierarchy level without a mailbox,
/// which LIST shows as such (RFC 3501 §6.3.4) and which cannot be deleted.
pub(super) fn delete(work: &mut Workspace<'_>, name: &MailboxName) -> Result<Reply, Abort> {
    if name.is_inbox() {
        return Err(Rejection::Inbox.into());
    }
    let row = work.name(name)?;
    let Some(id) = row.mailbox else {
        let below = mailboxes_below(work, name)?;
        return Err(if below.is_empty() {
            Rejection::NoSuchMailbox.into()
        } else {
            Rejection::MailboxHasChildren.into()
        });
    };
    if id == MailboxId::DELETED {
        return Err(Rejection::VirtualMailbox.into());
    }
    let mailbox = work.mailbox(id)?.mailbox.clone();
    let uses = mailbox.special_use;
    let (messages, bytes) = if mailbox.is_virtual {
        // They are counted in their source mailboxes.
        (0, 0)
    } else {
        (mailbox.messages, mailbox.size_bytes)
    };
    work.next_modseq()?;
    work.discharge(u64::from(messages), bytes)?;
    work.counters.special_uses.0 &= !uses.0;
    work.counters.mailboxes = work.counters.mailboxes.saturating_sub(1);
    annotation::release(work, id)?;
    rights::release(work, id)?;
    work.remove_mailbox(id);
    work.journal.deleted(mailbox);
    work.set_name(name.clone(), NameRow { mailbox: None, ..row });
    work.notify(WorkEvent::Deleted(id));
    work.notify(WorkEvent::Tree);
    Ok(Reply::Done)
}

/// Gives every mailbox a greater UIDVALIDITY.
pub(super) fn renew_uid_validity(work: &mut Workspace<'_>) -> Result<(), Abort> {
    let modseq = work.next_modseq()?;
    work.skip_lost_mailboxes();
    skip_lost_uid_validities(&mut work.counters);
    for id in stored_mailboxes(work)? {
        let uid_validity = next_uid_validity(&mut work.counters)?;
        let mailbox = &mut work.mailbox_mut(id)?.mailbox;
        mailbox.uid_validity = uid_validity;
        mailbox.highest_modseq = modseq;
        work.notify(WorkEvent::Mailbox(id));
    }
    renew_access(work)
}

/// The counter starts at the account's creation time and increases by one per mailbox, so any value assigned in lost
/// changes is below the current time.
pub(super) fn skip_lost_uid_validities(counters: &mut Counters) {
    let now = u32::try_from(counters.log_time.seconds()).ok().and_then(UidValidity::new);
    counters.uid_validity = counters.uid_validity.max(now.unwrap_or(UidValidity::MIN));
}

/// UIDs assigned in lost changes may identify other messages, and a RESETKEY may have been lost too, so existing
/// URLAUTH URLs must be invalidated. Accounts that this one shares mailboxes with may have lost their sharing notice.
pub(super) fn renew_access(work: &mut Workspace<'_>) -> Result<(), Abort> {
    work.delete_range(key::access_keys());
    rights::resend_notices(work)?;
    work.notify(WorkEvent::Tree);
    Ok(())
}

pub(super) fn next_uid_validity(counters: &mut Counters) -> Result<UidValidity, Rejection> {
    let next = counters.uid_validity.get().checked_add(1).and_then(UidValidity::new);
    counters.uid_validity = next.ok_or(Rejection::TooManyMailboxes)?;
    Ok(counters.uid_validity)
}

/// Returns the ids of all stored mailboxes.
pub(super) fn stored_mailboxes(work: &Workspace<'_>) -> Result<Vec<MailboxId>, TableError> {
    let mut found = Vec::new();
    let mut failed: Result<(), TableError> = Ok(());
    let range = key::mailboxes();
    work.stored().scan(&range.start, &range.end, &mut |_, value| {
        match MailboxRow::decode(value) {
            Ok(row) => found.push(row.mailbox.id),
            Err(error) => failed = Err(error.into()),
        }
        failed.is_ok()
    })?;
    failed.map(|()| found)
}

/// Renames a mailbox, or a level without one, and all its descendants (RFC 9051 §6.3.6). Ids, UIDVALIDITY and UIDs are
/// unchanged, and so are subscriptions, which refer to names.
fn rename(work: &mut Workspace<'_>, from: &MailboxName, to: &MailboxName) -> Result<Reply, Abort> {
    if to.is_inbox() {
        return Err(Rejection::Inbox.into());
    }
    if to.is_below(from) {
        return Err(Rejection::RenameBelowItself.into());
    }
    let mut moved = mailboxes_below(work, from)?;
    moved.extend(work.name(from)?.mailbox.map(|id| (from.clone(), id)));
    if moved.is_empty() {
        return Err(Rejection::NoSuchMailbox.into());
    }
    if moved.iter().any(|(_, id)| *id == MailboxId::DELETED) {
        return Err(Rejection::VirtualMailbox.into());
    }
    if from == to || work.name(to)?.mailbox.is_some() {
        return Err(Rejection::MailboxExists.into());
    }
    let modseq = work.next_modseq()?;
    for (name, _) in &moved {
        let row = work.name(name)?;
        work.set_name(name.clone(), NameRow { mailbox: None, ..row });
    }
    for (old, id) in &moved {
        let rest = old.as_str().strip_prefix(from.as_str()).unwrap_or_default();
        let name = MailboxName::parse(&format!("{to}{rest}")).map_err(Rejection::Name)?;
        give_name(work, &name, *id)?;
        work.journal.renamed(*id, old.clone());
    }
    make_parents(work, to, modseq)?;
    work.notify(WorkEvent::Tree);
    Ok(Reply::Done)
}

/// RENAME of INBOX (RFC 9051 §6.3.6): creates the new mailbox and moves the messages there. Mailboxes below INBOX stay.
fn move_inbox(work: &mut Workspace<'_>, to: &MailboxName) -> Result<Reply, Abort> {
    let inbox = MailboxName::inbox();
    let name_row = work.name(&inbox)?;
    let id = name_row.mailbox.ok_or(Rejection::NoSuchMailbox)?;
    if work.mailbox(id)?.mailbox.messages as usize > COMMAND_MESSAGES_MAX {
        // Too many to move in one entry; renaming the mailbox takes constant time.
        return rename_inbox(work, to);
    }
    let states = work.select(id, &UidSet::range(Uid::MIN, Uid::MAX))?;
    transfer::check_not_in_transfer(work, id, &states)?;
    let (_, new) = duplicate_inbox(work, to)?;
    work.set_name(inbox, name_row);
    give_name(work, to, new)?;
    copy_move::move_states(work, id, &states, new)?;
    Ok(Reply::Done)
}

/// RENAME of INBOX as entries below feature level 7 define it: the mailbox itself takes the new name, with its id, UIDs
/// and UIDVALIDITY, and INBOX becomes a new mailbox with a greater UIDVALIDITY.
fn rename_inbox(work: &mut Workspace<'_>, to: &MailboxName) -> Result<Reply, Abort> {
    let (old, _) = duplicate_inbox(work, to)?;
    give_name(work, to, old)?;
    work.journal.renamed(old, MailboxName::inbox());
    Ok(Reply::Done)
}

/// Creates the parents of `to`, and an empty mailbox named INBOX with the annotations (RFC 5464 §4.1) and the ACL of the
/// current one. Returns the old and the new id; the caller renames one of them to `to`.
fn duplicate_inbox(work: &mut Workspace<'_>, to: &MailboxName) -> Result<(MailboxId, MailboxId), Abort> {
    if to.is_inbox() || work.name(to)?.mailbox.is_some() {
        return Err(Rejection::MailboxExists.into());
    }
    let inbox = MailboxName::inbox();
    let old = work.name(&inbox)?.mailbox.ok_or(Rejection::NoSuchMailbox)?;
    let modseq = work.next_modseq()?;
    let new = make_one(work, &inbox, SpecialUse::NONE, modseq)?;
    annotation::copy(work, old, new)?;
    rights::copy(work, old, new)?;
    make_parents(work, to, modseq)?;
    Ok((old, new))
}

fn give_name(work: &mut Workspace<'_>, name: &MailboxName, id: MailboxId) -> Result<(), Abort> {
    let row = work.name(name)?;
    if row.mailbox.is_some() {
        return Err(Rejection::MailboxExists.into());
    }
    let mailbox = Some(id);
    work.set_name(name.clone(), NameRow { mailbox, ..row });
    work.mailbox_mut(id)?.mailbox.name = name.clone();
    Ok(())
}

/// Returns the stored mailboxes below a name.
fn mailboxes_below(
    work: &Workspace<'_>,
    name: &MailboxName,
) -> Result<Vec<(MailboxName, MailboxId)>, TableError> {
    let mut found = Vec::new();
    let mut failed: Result<(), TableError> = Ok(());
    let range = key::names_below(name);
    work.stored().scan(&range.start, &range.end, &mut |key, value| {
        match NameRow::decode(value).and_then(|row| Ok((key::name_in(key)?, row.mailbox))) {
            Ok((name, mailbox)) => found.extend(mailbox.map(|id| (name, id))),
            Err(error) => failed = Err(error.into()),
        }
        failed.is_ok()
    })?;
    failed.map(|()| found)
}

/// Subscribes or unsubscribes a name, and returns whether that changed anything.
pub(super) fn subscribe(
    work: &mut Workspace<'_>,
    name: &MailboxName,
    subscribed: bool,
) -> Result<bool, Abort> {
    let row = work.name(name)?;
    if row.subscribed == subscribed {
        return Ok(false);
    }
    let count_max = if work.has_policy && row.mailbox.is_some() {
        SUBSCRIPTIONS_WITH_STALE_MAX
    } else {
        SUBSCRIPTIONS_MAX
    };
    let count = &mut work.counters.subscriptions;
    if subscribed && *count >= count_max {
        return Err(Rejection::TooManyMailboxes.into());
    }
    *count = if subscribed { *count + 1 } else { count.saturating_sub(1) };
    work.set_name(name.clone(), NameRow { subscribed, ..row });
    Ok(true)
}

/// Renames a mailbox as JMAP does, where a subscription belongs to a mailbox and not to its name (RFC 8621 §2).
pub(super) fn rename_with_subscriptions(
    work: &mut Workspace<'_>,
    from: &MailboxName,
    to: &MailboxName,
) -> Result<Reply, Abort> {
    let mut moved = Vec::new();
    for (old, _) in mailboxes_below(work, from)? {
        let was_subscribed = subscribe(work, &old, false)?;
        moved.extend(old.rebased(from, to).map(|new| (new, was_subscribed)));
    }
    moved.push((to.clone(), subscribe(work, from, false)?));
    let reply = rename(work, from, to)?;
    for (name, is_subscribed) in moved {
        subscribe(work, &name, is_subscribed)?;
    }
    Ok(reply)
}
