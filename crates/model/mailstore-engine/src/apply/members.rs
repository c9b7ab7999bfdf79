//! The members of an account, and the conversion of a team address into an account that has some.

use super::workspace::{WorkEvent, Workspace};
use super::{Abort, forwarding, mailbox, rights};
use crate::layout::key;
use crate::layout::rights::SharerRow;
use crate::read;
use mailstore::address::Address;
use mailstore::border::{AccountMarks, BorderError};
use mailstore::domain::DomainName;
use mailstore::error::Rejection;
use mailstore::forwarding::{Forward, ForwardingCommand, ForwardingError};
use mailstore::ids::{AccountId, MailboxId};
use mailstore::limits::{MAILBOXES_MAX, MEMBERS_MAX};
use mailstore::login_method::LoginMethod;
use mailstore::mailbox::SpecialUse;
use mailstore::members::{Conversion, Members, MembersCommand, MembersError};

/// The number of removed members that an account remembers.
const FORMER_MAX: usize = 2 * MEMBERS_MAX;

pub(super) fn run(work: &mut Workspace<'_>, command: &MembersCommand) -> Result<(), Abort> {
    match command {
        MembersCommand::Change { added, removed } => {
            check_domain(work, added)?;
            change(work, added, removed)
        }
        MembersCommand::Restore(account, address) => {
            if read::members_row(work.stored())?.former.contains(account) {
                return Err(Rejection::from(MembersError::WasRemoved).into());
            }
            change(work, &[(*account, address.clone())].into(), &Members::new())
        }
        MembersCommand::Convert(conversion) => convert(work, conversion),
        MembersCommand::Subscribe { account, mailbox, subscribed } => {
            subscribe(work, *account, *mailbox, *subscribed)
        }
        // The history sees every command.
        MembersCommand::RecordSending => Ok(()),
    }
}

/// Changes the subscription of this account to a mailbox of one that has it as a member.
fn subscribe(
    work: &mut Workspace<'_>,
    account: AccountId,
    mailbox: MailboxId,
    subscribed: bool,
) -> Result<(), Abort> {
    work.check_not_removed()?;
    let key = key::sharer(account);
    let row = work.stored().get(&key)?.as_ref().map(SharerRow::decode).transpose()?;
    let mut row = row.filter(|row| row.member_of.is_some()).ok_or(Rejection::NoSuchMailbox)?;
    match (row.unsubscribed.contains(&mailbox), subscribed) {
        (true, true) => row.unsubscribed.retain(|other| *other != mailbox),
        (false, false) => row.unsubscribed.push(mailbox),
        (true, false) | (false, true) => return Ok(()),
    }
    // Nothing tells this account of a deleted mailbox, so the oldest gives way.
    if row.unsubscribed.len() > MAILBOXES_MAX as usize {
        row.unsubscribed.remove(0);
    }
    work.put(key, row.encode());
    work.next_modseq()?;
    work.notify(WorkEvent::Tree);
    Ok(())
}

/// The account may have moved since the caller chose the members.
fn check_domain(work: &Workspace<'_>, added: &Members) -> Result<(), Rejection> {
    let domain = DomainName::of(&work.profile.address);
    if added.values().all(|address| DomainName::of(address) == domain) {
        Ok(())
    } else {
        Err(MembersError::CrossesDomain.into())
    }
}

/// Members can leave a removed account, so that it can be restored without them.
fn change(work: &mut Workspace<'_>, added: &Members, removed: &Members) -> Result<(), Abort> {
    if work.profile.marks.has(AccountMarks::TEAM) {
        return Err(Rejection::from(ForwardingError::IsTeam).into());
    }
    if !added.is_empty() {
        work.check_not_removed()?;
    }
    if added.contains_key(&work.profile.id) {
        return Err(Rejection::NotPermitted.into());
    }
    let before = read::members_row(work.stored())?;
    let mut row = before.clone();
    let leaving = removed.keys().filter(|account| !added.contains_key(account));
    let left: Vec<_> = leaving.filter(|account| row.members.remove(account).is_some()).collect();
    for (account, address) in added {
        row.members.entry(*account).or_insert_with(|| address.clone());
    }
    if row.members.len() > MEMBERS_MAX {
        return Err(Rejection::from(MembersError::TooMany).into());
    }
    row.former.retain(|account| !added.contains_key(account));
    row.former.extend(left.iter().copied());
    row.former.drain(..row.former.len().saturating_sub(FORMER_MAX));
    if row == before {
        return Ok(());
    }
    work.put(key::ACCOUNT_MEMBERS.to_vec(), row.encode());
    if !left.is_empty() {
        let grantees = rights::grantees(work)?;
        for account in left {
            rights::queue_notice(work, *account, grantees.contains(account), false)?;
        }
    }
    notify_members(work, added)?;
    work.notify(WorkEvent::Tree);
    Ok(())
}

/// Tells members the present address of the account.
fn notify_members(work: &mut Workspace<'_>, members: &Members) -> Result<(), Abort> {
    // Grants make no difference to a member's notice.
    members.keys().try_for_each(|account| rights::queue_notice(work, *account, false, true))
}

fn convert(work: &mut Workspace<'_>, conversion: &Conversion) -> Result<(), Abort> {
    work.check_not_removed()?;
    check_convertible(work, conversion)?;
    check_domain(work, &conversion.members)?;
    work.profile.marks.set(AccountMarks::TEAM, false);
    let forward = Forward { targets: conversion.forward.clone(), keeps_copy: true };
    forwarding::run(work, &ForwardingCommand::SetForward(forward))?;
    change(work, &conversion.members, &Members::new())?;
    let modseq = work.next_modseq()?;
    for (name, special_use) in &conversion.mailboxes {
        if work.name(name)?.mailbox.is_none() {
            let free = SpecialUse(special_use.0 & !work.counters.special_uses.0);
            mailbox::make(work, name, free, modseq)?;
        }
        mailbox::subscribe(work, name, true)?;
    }
    let profile = &mut work.profile;
    profile.limits = conversion.limits;
    profile.credentials = LoginMethod::MembersOnly.into();
    // A delivery that was decided for the team address would store no copy here. As after securing, its guard now fails.
    profile.credentials_version = profile.credentials_version.saturating_add(1);
    profile.safeguards.secured_version = profile.credentials_version;
    Ok(())
}

fn check_convertible(work: &Workspace<'_>, conversion: &Conversion) -> Result<(), Abort> {
    let marks = work.profile.marks;
    let rejection: Rejection = if !marks.has(AccountMarks::TEAM) {
        ForwardingError::NotTeam.into()
    } else if marks.has(AccountMarks::TEAM_FROM_SOURCE) {
        BorderError::SetBySource.into()
    } else if work.is_being_restored() {
        Rejection::BeingRestored
    } else if work.counters.outgoing > 0 {
        MembersError::QueuedMail.into()
    } else if read::forwarding(work.stored())?.forward.targets != conversion.targets {
        Rejection::DecisionConflict
    } else {
        return Ok(());
    };
    Err(rejection.into())
}

/// Refuses an address in another domain while the account has members.
pub(super) fn check_rename(work: &Workspace<'_>, to: &Address) -> Result<(), Abort> {
    if DomainName::of(to) != DomainName::of(&work.profile.address)
        && !read::members(work.stored())?.is_empty()
    {
        return Err(Rejection::from(MembersError::CrossesDomain).into());
    }
    Ok(())
}

/// Tells the members the account's new address.
pub(super) fn follow_rename(work: &mut Workspace<'_>) -> Result<(), Abort> {
    notify_members(work, &read::members(work.stored())?)
}

/// Drops a member whose account is being purged.
pub(super) fn forget(work: &mut Workspace<'_>, account: AccountId) -> Result<(), Abort> {
    let mut row = read::members_row(work.stored())?;
    if row.members.remove(&account).is_some() {
        work.put(key::ACCOUNT_MEMBERS.to_vec(), row.encode());
    }
    Ok(())
}

/// Drops all members of a removed account whose domain has ended. The removal has withdrawn their notices.
pub(super) fn forget_all(work: &mut Workspace<'_>) -> Result<(), Abort> {
    if work.stored().get(key::ACCOUNT_MEMBERS)?.is_some() {
        work.delete(key::ACCOUNT_MEMBERS.to_vec());
    }
    Ok(())
}
