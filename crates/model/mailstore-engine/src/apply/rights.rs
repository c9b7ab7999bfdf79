//! Mailbox ACLs and sharing notices.
//!
//! A grantee discovers shared mailboxes through a record in their own account. That record is written by a sharing
//! notice, which stays queued in the sharing account until it is acknowledged, and is sent the same way as messages
//! (`mailstore::transfer`).

use std::collections::BTreeSet;

use super::transfer::next_number;
use super::workspace::{WorkEvent, Workspace};
use super::{Abort, members, virtual_mailbox};
use crate::layout::key;
use crate::layout::rights::{SharerRow, SharingRow, decode_grants, encode_grants};
use crate::read;
use mailstore::address::Address;
use mailstore::domain::DomainId;
use mailstore::error::{DecodeError, Rejection, TableError};
use mailstore::ids::{AccountId, MailboxId};
use mailstore::limits::{ACCOUNT_GRANTS_MAX, GRANTS_MAX, SHARERS_MAX};
use mailstore::name::MailboxName;
use mailstore::reply::Reply;
use mailstore::rights::{Grant, GrantChange, Grantee, Rights, SharingNotice};
use mailstore::transfer::TransferNumber;

/// Changes an ACL entry. Old log entries also drop the entry of another account that had the grantee's address.
pub(super) fn change(work: &mut Workspace<'_>, change: &GrantChange) -> Result<Reply, Abort> {
    let mailbox = work.name(&change.mailbox)?.mailbox;
    let mailbox = mailbox.ok_or(Rejection::NoSuchMailbox)?;
    virtual_mailbox::check_real(work, mailbox)?;
    let account = change.to.account();
    // It would look as if it hid the mailbox.
    if let Some(account) = account
        && change.denied
        && change.added != Rights::NONE
        && crate::read::members(work.stored())?.contains_key(&account)
    {
        return Err(Rejection::NotPermitted.into());
    }
    let mut grants = stored(work, mailbox)?;
    let count = grants.len();
    let mut left = BTreeSet::new();
    if !work.keeps_former_holders {
        let former = grants.extract_if(.., |grant| is_stale(&grant.to, &change.to));
        left.extend(former.filter_map(|grant| grant.to.account()));
    }
    let known = grants.iter().position(|grant| grant.to.is_same(&change.to));
    let before = match known {
        Some(index) => grants.remove(index),
        None => Grant { to: change.to.clone(), rights: Rights::NONE, denied: Rights::NONE },
    };
    let mut grant = Grant {
        // The grantee's address may have changed.
        to: change.to.clone(),
        ..before
    };
    let changed = if change.denied { &mut grant.denied } else { &mut grant.rights };
    *changed = changed.without(change.removed).with(change.added);
    let shared = before.rights != Rights::NONE;
    let shares = grant.rights != Rights::NONE;
    if shares || grant.denied != Rights::NONE {
        grants.insert(known.unwrap_or(grants.len()), grant);
    }
    if grants.len() > GRANTS_MAX {
        return Err(Rejection::TooManyGrants.into());
    }
    put(work, mailbox, count, &grants)?;
    match account {
        Some(account) if shares => notify(work, account, true)?,
        Some(account) if shared => {
            left.insert(account);
        }
        _ => {}
    }
    notify_revoked(work, mailbox, left)?;
    work.notify(WorkEvent::Tree);
    Ok(Reply::Done)
}

/// Returns whether an entry lists an account under an address that now belongs to another account.
fn is_stale(listed: &Grantee, now: &Grantee) -> bool {
    let (Grantee::Account { account, address }, Grantee::Account { account: other, address: other_address }) =
        (listed, now)
    else {
        return false;
    };
    address == other_address && account != other
}

fn stored(work: &Workspace<'_>, mailbox: MailboxId) -> Result<Vec<Grant>, TableError> {
    match work.stored().get(&key::grants(mailbox))? {
        Some(row) => Ok(decode_grants(&row)?),
        None => Ok(Vec::new()),
    }
}

/// Replaces a mailbox's ACL, which had `before` entries.
fn put(
    work: &mut Workspace<'_>,
    mailbox: MailboxId,
    before: usize,
    grants: &[Grant],
) -> Result<(), Rejection> {
    update_count(work, before, grants.len())?;
    if grants.is_empty() {
        work.delete(key::grants(mailbox));
    } else {
        work.put(key::grants(mailbox), encode_grants(grants));
    }
    Ok(())
}

/// Updates the account's count of ACL entries. A reduction is never rejected.
fn update_count(work: &mut Workspace<'_>, before: usize, now: usize) -> Result<(), Rejection> {
    let number = |count: usize| u32::try_from(count).unwrap_or(u32::MAX);
    let others = work.counters.grants.saturating_sub(number(before));
    let all = others.saturating_add(number(now));
    if now > before && all > ACCOUNT_GRANTS_MAX {
        return Err(Rejection::TooManyGrants);
    }
    work.counters.grants = all;
    Ok(())
}

/// Gives a new mailbox the ACL of its nearest ancestor (RFC 4314 §4).
pub(super) fn inherit(work: &mut Workspace<'_>, name: &MailboxName, id: MailboxId) -> Result<(), Abort> {
    let mut above = name.parent();
    while let Some(name) = above {
        if let Some(parent) = work.name(&name)?.mailbox
            // A parent created by the same entry inherits from further up too.
            && work.stored().get(&key::mailbox(parent))?.is_some()
        {
            return copy(work, parent, id);
        }
        above = name.parent();
    }
    Ok(())
}

/// Copies the ACL of one mailbox to a new one.
pub(super) fn copy(work: &mut Workspace<'_>, from: MailboxId, to: MailboxId) -> Result<(), Abort> {
    let grants = stored(work, from)?;
    if !grants.is_empty() {
        put(work, to, 0, &grants)?;
    }
    Ok(())
}

/// Notifies the grantees whose only rights are in this mailbox, which is about to be deleted.
pub(super) fn release(work: &mut Workspace<'_>, mailbox: MailboxId) -> Result<(), Abort> {
    let grants = stored(work, mailbox)?;
    update_count(work, grants.len(), 0)?;
    notify_revoked(work, mailbox, with_rights(&grants).collect())
}

/// Removes a mailbox's ACL.
pub(super) fn withdraw(work: &mut Workspace<'_>, mailbox: MailboxId) -> Result<(), Abort> {
    release(work, mailbox)?;
    work.delete(key::grants(mailbox));
    Ok(())
}

/// Notifies those of the accounts that have no rights in any other mailbox. The scan stops once all are found
/// elsewhere, because most mailboxes of an account are shared with the same users.
fn notify_revoked(
    work: &mut Workspace<'_>,
    except: MailboxId,
    mut left: BTreeSet<AccountId>,
) -> Result<(), Abort> {
    if left.is_empty() {
        return Ok(());
    }
    let except = key::grants(except);
    each_row(work, |key, grants| {
        if key != except.as_slice() {
            for account in with_rights(&grants) {
                left.remove(&account);
            }
        }
        !left.is_empty()
    })?;
    for account in left {
        notify(work, account, false)?;
    }
    Ok(())
}

/// Notifies all grantees and members that the account was removed or restored.
pub(super) fn notify_all(work: &mut Workspace<'_>, shares: bool) -> Result<(), Abort> {
    let mut accounts = grantees(work)?;
    accounts.extend(read::members(work.stored())?.into_keys());
    for account in accounts {
        notify(work, account, shares)?;
    }
    Ok(())
}

/// Returns the accounts that are granted rights individually in any mailbox.
pub(super) fn grantees(work: &Workspace<'_>) -> Result<BTreeSet<AccountId>, TableError> {
    let mut accounts = BTreeSet::new();
    each_row(work, |_, grants| {
        accounts.extend(with_rights(&grants));
        true
    })?;
    Ok(accounts)
}

/// Returns the accounts that are granted rights individually.
fn with_rights(grants: &[Grant]) -> impl Iterator<Item = AccountId> {
    let given = grants.iter().filter(|grant| grant.rights != Rights::NONE);
    given.filter_map(|grant| grant.to.account())
}

/// Visits each mailbox's ACL until `visit` returns `false`.
fn each_row(
    work: &Workspace<'_>,
    mut visit: impl FnMut(&[u8], Vec<Grant>) -> bool,
) -> Result<(), TableError> {
    let mut failed: Result<(), DecodeError> = Ok(());
    let range = key::all_grants();
    work.stored().scan(&range.start, &range.end, &mut |key, row| match decode_grants(row) {
        Ok(grants) => visit(key, grants),
        Err(error) => {
            failed = Err(error);
            false
        }
    })?;
    failed?;
    Ok(())
}

/// Tells an account whether it has grants. A member keeps their notice without any.
fn notify(work: &mut Workspace<'_>, account: AccountId, has_grants: bool) -> Result<(), Abort> {
    let is_member = read::is_member(work.stored(), account)?;
    queue_notice(work, account, has_grants, is_member)
}

/// Queues a sharing notice for an account, unless the last one said the same. A removed account shares nothing.
pub(super) fn queue_notice(
    work: &mut Workspace<'_>,
    account: AccountId,
    has_grants: bool,
    is_member: bool,
) -> Result<(), Abort> {
    let is_served = work.check_not_removed().is_ok();
    let shares = is_served && (has_grants || is_member);
    let member_of = (is_served && is_member).then(|| work.profile.address.clone());
    let key = key::sharing(account);
    let known = match work.stored().get(&key)? {
        Some(row) => Some(SharingRow::decode(&row)?),
        None => None,
    };
    let is_same = |known: &SharingRow| known.shares == shares && known.member_of == member_of;
    if known.as_ref().map_or(!shares, is_same) {
        return Ok(());
    }
    put_notice(work, key, known.as_ref(), shares, member_of)
}

/// Queues a notice, replacing the previous one for the same account.
fn put_notice(
    work: &mut Workspace<'_>,
    key: Vec<u8>,
    last: Option<&SharingRow>,
    shares: bool,
    member_of: Option<Address>,
) -> Result<(), Abort> {
    if last.is_none_or(|last| last.acknowledged) {
        let notices = &mut work.counters.sharing_notices;
        *notices = notices.saturating_add(1);
    }
    let row = SharingRow { number: next_number(&mut work.counters)?, shares, member_of, acknowledged: false };
    work.put(key, row.encode());
    work.notify(WorkEvent::TransferBegun);
    Ok(())
}

/// Resends every sharing notice, because the recipients may have lost them.
pub(super) fn resend_notices(work: &mut Workspace<'_>) -> Result<(), Abort> {
    let mut known = Vec::new();
    let mut failed: Result<(), DecodeError> = Ok(());
    let range = key::all_sharing();
    work.stored().scan(&range.start, &range.end, &mut |key, row| {
        match SharingRow::decode(row) {
            Ok(row) => known.push((key.to_vec(), row)),
            Err(error) => failed = Err(error),
        }
        failed.is_ok()
    })?;
    failed?;
    for (key, row) in known {
        put_notice(work, key, Some(&row), row.shares, row.member_of.clone())?;
    }
    Ok(())
}

/// Records that an account has acknowledged a notice.
pub(super) fn acknowledged(
    work: &mut Workspace<'_>,
    account: AccountId,
    number: TransferNumber,
) -> Result<Reply, Abort> {
    let key = key::sharing(account);
    let Some(row) = work.stored().get(&key)? else {
        return Ok(Reply::Done);
    };
    let row = SharingRow::decode(&row)?;
    if row.number != number || row.acknowledged {
        return Ok(Reply::Done);
    }
    work.counters.sharing_notices = work.counters.sharing_notices.saturating_sub(1);
    if row.shares {
        work.put(key, SharingRow { acknowledged: true, ..row }.encode());
    } else {
        work.delete(key);
    }
    Ok(Reply::Done)
}

/// Removes the rights that are granted to a user in all mailboxes. Their negative rights stay, or they could gain access.
pub(super) fn drop_shares(work: &mut Workspace<'_>, user: AccountId) -> Result<(), Abort> {
    drop_rights(work, |to| to.account() == Some(user))?;
    notify(work, user, false)
}

/// Removes all rights that are granted to a domain. Negative rights stay.
pub(super) fn drop_domain(work: &mut Workspace<'_>, domain: DomainId) -> Result<(), Abort> {
    drop_rights(work, |to| matches!(to, Grantee::Domain(name) if name.id() == domain))
}

/// Removes all granted rights. Negative rights and members stay.
pub(super) fn drop_all(work: &mut Workspace<'_>) -> Result<(), Abort> {
    notify_all(work, false)?;
    drop_rights(work, |_| true)
}

fn drop_rights(work: &mut Workspace<'_>, is_grantee: impl Fn(&Grantee) -> bool) -> Result<(), Abort> {
    let mut changed = Vec::new();
    each_row(work, |key, mut grants| {
        let count = grants.len();
        if grants.iter().any(|grant| is_grantee(&grant.to)) {
            for grant in grants.iter_mut().filter(|grant| is_grantee(&grant.to)) {
                grant.rights = Rights::NONE;
            }
            grants.retain(|grant| grant.rights.with(grant.denied) != Rights::NONE);
            changed.push((key::mailbox_in(key), count, grants));
        }
        true
    })?;
    for (mailbox, count, grants) in changed {
        put(work, mailbox?, count, &grants)?;
    }
    work.notify(WorkEvent::Tree);
    Ok(())
}

/// Removes a deleted account from all ACLs, and from the members. It needs no notice.
pub(super) fn remove_grantee(work: &mut Workspace<'_>, account: AccountId) -> Result<Reply, Abort> {
    members::forget(work, account)?;
    let mut left = Vec::new();
    each_row(work, |key, mut grants| {
        let count = grants.len();
        grants.retain(|grant| grant.to.account() != Some(account));
        if grants.len() < count {
            left.push((key::mailbox_in(key), count, grants));
        }
        true
    })?;
    for (mailbox, count, grants) in left {
        put(work, mailbox?, count, &grants)?;
    }
    let key = key::sharing(account);
    if let Some(row) = work.stored().get(&key)? {
        if !SharingRow::decode(&row)?.acknowledged {
            work.counters.sharing_notices = work.counters.sharing_notices.saturating_sub(1);
        }
        work.delete(key);
    }
    Ok(Reply::Done)
}

/// Records that another account shares mailboxes with this one, or no longer does. A notice that was overtaken by a
/// later one may leave a stale record, which leads to no mailboxes.
pub(super) fn record_notice(work: &mut Workspace<'_>, notice: &SharingNotice) -> Result<Reply, Abort> {
    let key = key::sharer(notice.account);
    let stored = work.stored().get(&key)?.as_ref().map(SharerRow::decode).transpose()?;
    let known = stored.as_ref().map(|row| row.number);
    if known.is_some_and(|known| known >= notice.number) {
        return Ok(Reply::Done);
    }
    let sharers = &mut work.counters.sharers;
    match (notice.shares, known) {
        (true, None) if *sharers >= SHARERS_MAX => return Err(Rejection::TooManyGrants.into()),
        (true, None) => *sharers += 1,
        (false, Some(_)) => *sharers = sharers.saturating_sub(1),
        (true, Some(_)) | (false, None) => {}
    }
    if notice.shares {
        let unsubscribed = match stored {
            Some(row) if notice.member_of.is_some() => row.unsubscribed,
            Some(_) | None => Vec::new(),
        };
        let row = SharerRow { number: notice.number, member_of: notice.member_of.clone(), unsubscribed };
        work.put(key, row.encode());
    } else {
        work.delete(key);
    }
    work.notify(WorkEvent::Tree);
    Ok(Reply::Done)
}
