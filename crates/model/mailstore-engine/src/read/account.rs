//! The account and the address record.

use std::collections::BTreeSet;

use super::{ReadError, app_passwords, forwarding, last_use_row, login_rules, members};
use crate::layout::domain::DomainRow;
use crate::layout::row::{AddressRow, Counters, NameRow, Profile};
use crate::layout::{aliases as rows_of_aliases, body_keys as rows_of_keys, key, slots};
use crate::rows::ReadRows;
use mailstore::account::{Account, AccountState};
use mailstore::address::{Address, AddressRecord};
use mailstore::body_key::BodyKey;
use mailstore::border::AccountMarks;
use mailstore::error::{DecodeError, Rejection};
use mailstore::ids::{MailboxId, ModSeq};
use mailstore::name::MailboxName;
use mailstore::query::{AccountInfo, Quota};

pub(super) fn counters(rows: &dyn ReadRows) -> Result<Option<Counters>, ReadError> {
    let row = rows.get(key::COUNTERS)?;
    Ok(row.map(|row| Counters::decode(&row)).transpose()?)
}

pub(super) fn profile_and_counters(rows: &dyn ReadRows) -> Result<Option<(Profile, Counters)>, ReadError> {
    let Some(counters) = counters(rows)? else {
        return Ok(None);
    };
    let profile = rows.get(key::PROFILE)?.ok_or(DecodeError::Missing("profile"))?;
    Ok(Some((Profile::decode(&profile)?, counters)))
}

/// Returns the account; `None` when there is none.
pub fn account(rows: &dyn ReadRows) -> Result<Option<Account>, ReadError> {
    Ok(profile_and_counters(rows)?.map(|(profile, counters)| profile.account(&counters)))
}

/// Returns the mailboxes whose messages have changed after `since`; `None` if that is unknown, or if mailboxes may have changed in
/// any other way.
pub fn changed_mailboxes(rows: &dyn ReadRows, since: ModSeq) -> Result<Option<Vec<MailboxId>>, ReadError> {
    let changed = counters(rows)?.and_then(|counters| counters.changed_mailboxes?.after(since));
    Ok(changed.map(|ids| ids.into_iter().map(MailboxId).collect()))
}

/// Returns the ID of the account's next new mailbox.
pub fn next_mailbox_id(rows: &dyn ReadRows) -> Result<MailboxId, ReadError> {
    Ok(MailboxId(counters(rows)?.map_or(1, |counters| counters.next_mailbox)))
}

/// Returns whether the account exists and is neither suspended nor removed.
pub fn is_active(rows: &dyn ReadRows) -> Result<bool, ReadError> {
    Ok(profile_and_counters(rows)?.is_some_and(|(profile, _)| profile.state == AccountState::Active))
}

/// Returns the account as shown to administrators, without credentials.
pub fn account_info(rows: &dyn ReadRows) -> Result<Option<AccountInfo>, ReadError> {
    let Some((profile, counters)) = profile_and_counters(rows)? else {
        return Ok(None);
    };
    let link = profile.credentials.source_link();
    let source_key = link.as_ref().and_then(|link| link.key().cloned());
    let login_names = link.iter().flat_map(|link| link.names()).cloned().collect();
    let is_from_source = link.is_some() || profile.marks.has(AccountMarks::TEAM_FROM_SOURCE);
    let profile = Profile { credentials: Default::default(), ..profile };
    let mut app_passwords = app_passwords(rows)?;
    for password in &mut app_passwords {
        password.credentials = Default::default();
    }
    let last_use = last_use_row(rows)?;
    Ok(Some(AccountInfo {
        mailboxes: counters.mailboxes,
        domain_policy: profile.domain_policy,
        is_suspended_by_domain: profile.state == AccountState::Suspended && !profile.is_suspended_itself(),
        unsettled_address: profile.unsettled_address.clone(),
        account: profile.account(&counters),
        aliases: aliases(rows)?,
        login_rules: login_rules(rows)?,
        app_passwords,
        source_key,
        login_names,
        last_login: last_use.login,
        last_use: last_use.latest(),
        is_from_source,
        forwarding: forwarding(rows)?,
        members: members(rows)?,
    }))
}

/// Returns the account's aliases.
pub(crate) fn aliases(rows: &dyn ReadRows) -> Result<BTreeSet<Address>, ReadError> {
    let row = rows.get(key::ALIASES)?;
    let aliases = row.map(|row| rows_of_aliases::decode(&row)).transpose()?;
    Ok(aliases.unwrap_or_default())
}

/// Returns the account's body encryption keys, oldest first.
pub fn body_keys(rows: &dyn ReadRows) -> Result<Vec<BodyKey>, ReadError> {
    let row = rows.get(key::BODY_KEYS)?;
    let keys = row.map(|row| rows_of_keys::decode(&row)).transpose()?;
    Ok(keys.unwrap_or_default())
}

/// Returns the quota limits and usage.
pub fn quota(rows: &dyn ReadRows) -> Result<Option<Quota>, ReadError> {
    Ok(profile_and_counters(rows)?.map(|(profile, counters)| Quota {
        limits: profile.limits,
        usage: counters.usage,
        mailboxes: counters.mailboxes,
    }))
}

/// Returns the account's quota usage in percent, if it has crossed one of these levels since the last warning.
pub fn quota_warning(rows: &dyn ReadRows, levels: &[u8]) -> Result<Option<u8>, ReadError> {
    let used = profile_and_counters(rows)?.and_then(|(profile, counters)| {
        let used = profile.limits.used_percent(&counters.usage);
        let is_crossed = levels.iter().any(|level| (counters.quota_warned < *level) && (*level <= used));
        is_crossed.then_some(used)
    });
    Ok(used)
}

/// Returns the address record; `None` when the address is free.
pub fn address_record(rows: &dyn ReadRows) -> Result<Option<AddressRecord>, ReadError> {
    let row = rows.get(key::ADDRESS)?;
    let row = row.map(|row| AddressRow::decode(&row)).transpose()?;
    Ok(row.map(|row| row.record))
}

/// Returns when the address record was last written; `None` when the address is free.
pub fn address_changed_at(rows: &dyn ReadRows) -> Result<Option<mailstore::time::Timestamp>, ReadError> {
    let row = rows.get(key::ADDRESS)?;
    let row = row.map(|row| AddressRow::decode(&row)).transpose()?;
    Ok(row.map(|row| row.log_time))
}

/// Returns the log index that last changed the subject; `None` when there is none.
pub fn applied_index(rows: &dyn ReadRows) -> Result<Option<u64>, ReadError> {
    if let Some(counters) = counters(rows)? {
        return Ok(Some(counters.index));
    }
    if let Some(row) = rows.get(key::ADDRESS)? {
        return Ok(Some(AddressRow::decode(&row)?.index));
    }
    if let Some(row) = rows.get(key::DOMAIN)? {
        return Ok(Some(DomainRow::decode(&row)?.index));
    }
    let row = rows.get(key::HEADER)?;
    Ok(row.map(|row| slots::decode_index(&row)).transpose()?)
}

/// Checks that a message of `size` bytes can be appended now, so that a client is refused before it sends the message.
/// This is advisory: another session may race with it, and `apply` decides.
///
/// # Errors
/// If the tables cannot be read. The inner result is the rejection that the APPEND would get.
pub fn check_append(
    rows: &dyn ReadRows,
    mailbox: &MailboxName,
    size: u64,
) -> Result<Result<(), Rejection>, ReadError> {
    let Some((profile, counters)) = profile_and_counters(rows)? else {
        return Ok(Err(Rejection::NoSuchAccount));
    };
    if matches!(profile.state, AccountState::Removed { .. }) {
        return Ok(Err(Rejection::AccountNotActive));
    }
    let name = rows.get(&key::name(mailbox))?;
    let name = name.map(|row| NameRow::decode(&row)).transpose()?;
    let Some(mailbox) = name.and_then(|row| row.mailbox) else {
        return Ok(Err(Rejection::NoSuchMailbox));
    };
    if mailbox == MailboxId::DELETED || rows.get(&key::virtual_mailbox(mailbox))?.is_some() {
        return Ok(Err(Rejection::VirtualMailbox));
    }
    let limits = profile.limits;
    let usage = counters.usage;
    let storage = usage.storage_bytes.saturating_add(size);
    if limits.storage_bytes.is_some_and(|limit| storage > limit)
        || limits.messages.is_some_and(|limit| usage.messages >= limit)
    {
        return Ok(Err(Rejection::OverQuota));
    }
    Ok(Ok(()))
}

/// Returns the time of an account's last entry.
pub fn changed_at(rows: &dyn ReadRows) -> Result<Option<mailstore::time::Timestamp>, ReadError> {
    Ok(counters(rows)?.map(|counters| counters.log_time))
}

/// Returns whether the messages await their [new UIDs](mailstore::numbering::NumberingCommand::Renumber).
pub fn needs_renumbering(rows: &dyn ReadRows) -> Result<bool, ReadError> {
    let profile = rows.get(key::PROFILE)?.map(|row| Profile::decode(&row)).transpose()?;
    Ok(profile.is_some_and(|profile| profile.marks.has(mailstore::border::AccountMarks::NEEDS_RENUMBERING)))
}
