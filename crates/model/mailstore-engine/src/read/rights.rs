//! Users' rights in the mailboxes of an account.

use std::collections::{BTreeMap, BTreeSet};

use super::ReadError;
use super::account::counters;
use super::changes::{mailbox, mailboxes, scan};
use crate::layout::key;
use crate::layout::rights::{MembersRow, SharerRow, SharingRow, decode_grants};
use crate::layout::row::Profile;
use crate::rows::ReadRows;
use mailstore::account::AccountState;
use mailstore::address::Address;
use mailstore::error::{DecodeError, Rejection};
use mailstore::ids::{AccountId, MailboxId};
use mailstore::mailbox::Mailbox;
use mailstore::members::{MEMBER_RIGHTS, Members};
use mailstore::name::MailboxName;
use mailstore::query::MailboxRef;
use mailstore::rights::{AccountAccess, Grant, MailboxAccess, Rights, SharingNotice, rights_of};
use mailstore::sharing::Visitor;

/// Returns a non-owner's rights in a mailbox; `None` if the mailbox does not exist.
pub fn rights(
    rows: &dyn ReadRows,
    user: &Visitor,
    reference: &MailboxRef,
) -> Result<Option<Rights>, ReadError> {
    let Some(owner) = owner(rows, user)? else {
        return Ok(None);
    };
    let Some(mailbox) = mailbox(rows, reference)? else {
        return Ok(None);
    };
    let grants = grants(rows, &key::grants(mailbox.id))?;
    Ok(Some(effective(&owner, owner.derived_in(&mailbox), &grants, user)))
}

/// An account as one user finds it.
struct Owner {
    profile: Profile,
    /// The rights that the user has as a member; none for anybody else.
    derived: Rights,
}

impl Owner {
    /// Returns the rights that the user has as a member in a mailbox. A virtual mailbox could show mail that was deleted.
    fn derived_in(&self, mailbox: &Mailbox) -> Rights {
        if mailbox.is_virtual { Rights::NONE } else { self.derived }
    }
}

/// Returns a non-owner's effective rights. No user can change the messages of a suspended account, so those rights are
/// not reported.
fn effective(owner: &Owner, derived: Rights, grants: &[Grant], user: &Visitor) -> Rights {
    let rights = rights_of(derived, grants, user);
    match owner.profile.state {
        AccountState::Active => rights,
        AccountState::Suspended | AccountState::Removed { .. } => rights.without(MODIFYING),
    }
}

/// The rights that change or remove existing messages.
const MODIFYING: Rights = Rights::SEEN
    .with(Rights::WRITE)
    .with(Rights::DELETE_MESSAGES)
    .with(Rights::EXPUNGE)
    .with(Rights::DELETE_MAILBOX);

/// Returns the account, unless it was removed or lies beyond a border. To the user, it then does not exist.
fn owner(rows: &dyn ReadRows, user: &Visitor) -> Result<Option<Owner>, ReadError> {
    let Some(profile) = rows.get(key::PROFILE)? else {
        return Ok(None);
    };
    let profile = Profile::decode(&profile)?;
    let is_removed = matches!(profile.state, AccountState::Removed { .. });
    let party = || user.rules.party(&profile.address, profile.domain_policy.sharing);
    let is_own = profile.id == user.account;
    if is_removed || !(is_own || party().shares_with(&user.party)) {
        return Ok(None);
    }
    let derived = if !is_own && is_member(rows, user.account)? && party().admits_member(&user.party) {
        MEMBER_RIGHTS
    } else {
        Rights::NONE
    };
    Ok(Some(Owner { profile, derived }))
}

/// Returns a non-owner's rights in the nearest existing ancestor of a name (RFC 4314 §4). If there is none, only a member has any.
pub fn rights_above(rows: &dyn ReadRows, user: &Visitor, name: &MailboxName) -> Result<Rights, ReadError> {
    let mut above = name.parent();
    while let Some(name) = above {
        above = name.parent();
        if let Some(found) = rights(rows, user, &MailboxRef::Name(name))? {
            return Ok(found);
        }
    }
    Ok(owner(rows, user)?.map_or(Rights::NONE, |owner| effective(&owner, owner.derived, &[], user)))
}

/// Returns whether a non-owner has any of these rights in any mailbox.
pub fn has_rights_in_any_mailbox(
    rows: &dyn ReadRows,
    user: &Visitor,
    rights: Rights,
) -> Result<bool, ReadError> {
    let Some(owner) = owner(rows, user)? else {
        return Ok(false);
    };
    if owner.derived != Rights::NONE {
        // INBOX nearly always decides, and saves reading every mailbox.
        let inbox = named_mailbox(rows, &owner, user, &MailboxName::inbox())?;
        let has_one = |access: &MailboxAccess| access.rights.intersects(rights);
        return Ok(inbox.as_ref().is_some_and(has_one) || of_member(rows, &owner, user)?.iter().any(has_one));
    }
    let mut found = false;
    scan(rows, &key::all_grants(), &mut |_, row| {
        found = effective(&owner, Rights::NONE, &decode_grants(row)?, user).intersects(rights);
        Ok(!found)
    })?;
    Ok(found)
}

fn grants(rows: &dyn ReadRows, key: &[u8]) -> Result<Vec<Grant>, ReadError> {
    match rows.get(key)? {
        Some(row) => Ok(decode_grants(&row)?),
        None => Ok(Vec::new()),
    }
}

/// Returns a user's rights in one mailbox, where the owner has all rights, or in all mailboxes that a non-owner can
/// see.
///
/// # Errors
/// If the tables cannot be read. The inner result rejects an account or mailbox that does not exist for this user.
pub fn access(
    rows: &dyn ReadRows,
    user: &Visitor,
    name: Option<&MailboxName>,
) -> Result<Result<AccountAccess, Rejection>, ReadError> {
    let Some(owner) = owner(rows, user)? else {
        // Respond as if only the mailbox were missing, so as not to reveal whether the account exists.
        return Ok(Err(match name {
            Some(_) => Rejection::NoSuchMailbox,
            None => Rejection::NoSuchAccount,
        }));
    };
    let mailboxes = match name {
        Some(name) => match named_mailbox(rows, &owner, user, name)? {
            Some(mailbox) => vec![mailbox],
            None => return Ok(Err(Rejection::NoSuchMailbox)),
        },
        None => visible_mailboxes(rows, &owner, user)?,
    };
    Ok(Ok(AccountAccess { owner: owner.profile.address, mailboxes }))
}

/// Any of these rights reveals the existence of a mailbox to a user who names it (RFC 4314 §4, MYRIGHTS).
const REVEALING: Rights = Rights::LOOKUP
    .with(Rights::READ)
    .with(Rights::INSERT)
    .with(Rights::CREATE)
    .with(Rights::DELETE_MAILBOX)
    .with(Rights::ADMINISTER);

/// Returns a mailbox if it exists and may be revealed to the user.
fn named_mailbox(
    rows: &dyn ReadRows,
    owner: &Owner,
    user: &Visitor,
    name: &MailboxName,
) -> Result<Option<MailboxAccess>, ReadError> {
    let Some(mailbox) = mailbox(rows, &MailboxRef::Name(name.clone()))? else {
        return Ok(None);
    };
    let mut grants = grants(rows, &key::grants(mailbox.id))?;
    let rights = if owner.profile.id == user.account {
        Rights::ALL
    } else {
        effective(owner, owner.derived_in(&mailbox), &grants, user)
    };
    if !rights.contains(Rights::ADMINISTER) {
        grants.clear();
    }
    let access = MailboxAccess { mailbox, rights, grants };
    Ok(rights.intersects(REVEALING).then_some(access))
}

fn visible_mailboxes(
    rows: &dyn ReadRows,
    owner: &Owner,
    user: &Visitor,
) -> Result<Vec<MailboxAccess>, ReadError> {
    if owner.derived != Rights::NONE {
        let mut mailboxes = of_member(rows, owner, user)?;
        mailboxes.retain(|access| access.rights.contains(Rights::LOOKUP));
        return Ok(mailboxes);
    }
    let mut found = Vec::new();
    scan(rows, &key::all_grants(), &mut |key, row| {
        let rights = effective(owner, Rights::NONE, &decode_grants(row)?, user);
        if rights.contains(Rights::LOOKUP) {
            found.push((key::mailbox_in(key)?, rights));
        }
        Ok(true)
    })?;
    let mut mailboxes = Vec::with_capacity(found.len());
    for (id, rights) in found {
        let missing = DecodeError::Missing("mailbox");
        mailboxes.push(MailboxAccess {
            mailbox: mailbox(rows, &MailboxRef::Id(id))?.ok_or(missing)?,
            rights,
            grants: Vec::new(),
        });
    }
    Ok(mailboxes)
}

/// Returns every mailbox with a member's rights in it.
fn of_member(rows: &dyn ReadRows, owner: &Owner, user: &Visitor) -> Result<Vec<MailboxAccess>, ReadError> {
    let mut lists = BTreeMap::new();
    scan(rows, &key::all_grants(), &mut |key, row| {
        lists.insert(key::mailbox_in(key)?, decode_grants(row)?);
        Ok(true)
    })?;
    let access = |mailbox: Mailbox| {
        let grants = lists.remove(&mailbox.id).unwrap_or_default();
        MailboxAccess {
            rights: effective(owner, owner.derived_in(&mailbox), &grants, user),
            mailbox,
            grants: Vec::new(),
        }
    };
    Ok(mailboxes(rows)?.into_iter().map(access).collect())
}

/// Returns the members of the account, whether or not a border blocks them.
pub fn members(rows: &dyn ReadRows) -> Result<Members, ReadError> {
    Ok(members_row(rows)?.members)
}

pub(crate) fn members_row(rows: &dyn ReadRows) -> Result<MembersRow, ReadError> {
    match rows.get(key::ACCOUNT_MEMBERS)? {
        Some(row) => Ok(MembersRow::decode(&row)?),
        None => Ok(MembersRow::default()),
    }
}

/// Returns whether another account is a member of this one, without decoding the others.
pub fn is_member(rows: &dyn ReadRows, account: AccountId) -> Result<bool, ReadError> {
    match rows.get(key::ACCOUNT_MEMBERS)? {
        Some(row) => Ok(MembersRow::lists(&row, account)?),
        None => Ok(false),
    }
}

/// Returns the accounts that have this one as a member, with their addresses, as their last notices have told.
pub fn memberships(rows: &dyn ReadRows) -> Result<BTreeMap<AccountId, Address>, ReadError> {
    let mut found = BTreeMap::new();
    scan(rows, &key::all_sharers(), &mut |key, row| {
        if let Some(address) = SharerRow::decode(row)?.member_of {
            found.insert(key::account_in(key)?, address);
        }
        Ok(true)
    })?;
    Ok(found)
}

/// Returns the mailboxes from which this account has unsubscribed, in the accounts that have it as a member.
pub(super) fn unsubscribed(rows: &dyn ReadRows) -> Result<BTreeSet<(AccountId, MailboxId)>, ReadError> {
    let mut found = BTreeSet::new();
    scan(rows, &key::all_sharers(), &mut |key, row| {
        let account = key::account_in(key)?;
        found.extend(SharerRow::decode(row)?.unsubscribed.into_iter().map(|mailbox| (account, mailbox)));
        Ok(true)
    })?;
    Ok(found)
}

/// Returns the ACL entries of all mailboxes.
pub fn all_grants(rows: &dyn ReadRows) -> Result<Vec<(MailboxName, Grant)>, ReadError> {
    let mut lists = Vec::new();
    scan(rows, &key::all_grants(), &mut |key, row| {
        lists.push((key::mailbox_in(key)?, decode_grants(row)?));
        Ok(true)
    })?;
    let mut all = Vec::new();
    for (id, grants) in lists {
        let name = mailbox(rows, &MailboxRef::Id(id))?.ok_or(DecodeError::Missing("mailbox"))?.name;
        all.extend(grants.into_iter().map(|grant| (name.clone(), grant)));
    }
    Ok(all)
}

/// Returns the ACL of one mailbox.
pub fn grants_on(rows: &dyn ReadRows, mailbox: MailboxId) -> Result<Vec<Grant>, ReadError> {
    grants(rows, &key::grants(mailbox))
}

/// Returns the accounts that share mailboxes with this one.
pub fn sharers(rows: &dyn ReadRows) -> Result<Vec<AccountId>, ReadError> {
    let mut sharers = Vec::new();
    scan(rows, &key::all_sharers(), &mut |key, _| {
        sharers.push(key::account_in(key)?);
        Ok(true)
    })?;
    Ok(sharers)
}

/// Returns the next pending sharing notice; `None` if all are acknowledged.
pub fn next_sharing_notice(rows: &dyn ReadRows) -> Result<Option<SharingNotice>, ReadError> {
    if counters(rows)?.is_none_or(|counters| counters.sharing_notices == 0) {
        // Avoid scanning what may be thousands of acknowledged notices.
        return Ok(None);
    }
    let mut next = None;
    scan(rows, &key::all_sharing(), &mut |key, row| {
        let row = SharingRow::decode(row)?;
        if !row.acknowledged {
            next = Some(SharingNotice {
                account: key::account_in(key)?,
                number: row.number,
                shares: row.shares,
                member_of: row.member_of,
            });
        }
        Ok(row.acknowledged)
    })?;
    Ok(next)
}
