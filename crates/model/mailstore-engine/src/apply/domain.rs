//! Commands on domains. They are idempotent, so they need no request records.

use std::collections::BTreeMap;

use super::{Abort, Applied, ApplyError, links};
use crate::layout::address_index::AddressIndex;
use crate::layout::domain::{DomainIndexRow, DomainRow, encode_survey};
use crate::layout::key;
use crate::rows::Rows;
use mailstore::account_lists::NamedAccount;
use mailstore::domain::{
    Domain, DomainChange, DomainCommand, DomainError, DomainIndexChange, DomainIndexCheck, DomainSettings,
    Hosting,
};
use mailstore::error::Rejection;
use mailstore::ids::AccountId;
use mailstore::reply::Reply;
use mailstore::time::Timestamp;

/// Applies a command to the rows of one domain.
pub(super) fn apply(
    rows: &mut dyn Rows,
    index: u64,
    time: Timestamp,
    command: &DomainCommand,
) -> Result<Applied, ApplyError> {
    let row = rows.get(key::DOMAIN)?.map(|bytes| DomainRow::decode(&bytes)).transpose()?;
    if row.as_ref().is_some_and(|row| index <= row.index) {
        return Ok(Applied::without_events(Err(Rejection::OutcomeUnknown)));
    }
    let creation = match (command, &row) {
        (DomainCommand::Create(_, attempt), None) => Some(*attempt),
        (DomainCommand::Create(change, attempt), Some(row)) if change.claims(&row.domain) => Some(*attempt),
        (DomainCommand::Create(_, attempt), Some(row)) if row.creation != Some(*attempt) => {
            return Ok(Applied::without_events(Err(DomainError::Exists.into())));
        }
        (_, row) => row.as_ref().and_then(|row| row.creation),
    };
    match changed(rows, time, row.map(|row| row.domain), command) {
        Ok(Some(domain)) => rows.put(key::DOMAIN.to_vec(), DomainRow { domain, index, creation }.encode()),
        Ok(None) => rows.delete(key::DOMAIN.to_vec()),
        Err(Abort::Rejected(rejection)) => return Ok(Applied::without_events(Err(rejection))),
        Err(Abort::Failed(error)) => return Err(error),
    }
    Ok(Applied::without_events(Ok(Reply::Done)))
}

/// Returns the domain after the command; `None` if there is none.
fn changed(
    rows: &mut dyn Rows,
    time: Timestamp,
    known: Option<Domain>,
    command: &DomainCommand,
) -> Result<Option<Domain>, Abort> {
    match (command, known) {
        (DomainCommand::Create(change, _), Some(domain)) if !change.claims(&domain) => Ok(Some(domain)),
        (DomainCommand::Configure(change) | DomainCommand::Create(change, _), known) => {
            let domain = known.unwrap_or_else(|| Domain::new(change.name.clone(), time));
            Ok(Some(configure(domain, change, time)?))
        }
        (DomainCommand::Remove, Some(domain)) if domain.has_accounts_or_teams() => {
            Err(Rejection::from(DomainError::InUse).into())
        }
        (DomainCommand::Remove, _) => {
            rows.delete(key::SURVEY.to_vec());
            links::clear(rows).map(|()| None)
        }
        (DomainCommand::ChangeLinks(_) | DomainCommand::RecordSurvey(_), None) => Ok(None),
        (DomainCommand::RecordSurvey(survey), known) => {
            rows.put(key::SURVEY.to_vec(), encode_survey(survey));
            Ok(known)
        }
        (DomainCommand::ChangeLinks(change), known) => links::change(rows, change, time).map(|()| known),
        (DomainCommand::ChangeIndex(change), None) if change.admitted.is_empty() => Ok(None),
        (DomainCommand::ChangeIndex(change), known) => {
            let mut domain = known.unwrap_or_else(|| Domain::new(change.name.clone(), time));
            change_index(rows, &mut domain, change, time)?;
            if domain.has_lapsed() && domain.has_accounts_or_teams() {
                domain.settings.hosting = Hosting::On;
            }
            Ok(Some(domain))
        }
        (DomainCommand::Claim, known) => Ok(known.map(claim)),
        (DomainCommand::Lapse, known) => Ok(known.map(lapse)),
        (DomainCommand::MarkPolicyApplied(version), known) => Ok(known.map(|domain| Domain {
            is_policy_pending: domain.is_policy_pending && *version < domain.policy_version,
            ..domain
        })),
    }
}

fn claim(mut domain: Domain) -> Domain {
    if domain.settings.hosting == Hosting::Unclaimed {
        domain.settings.hosting = Hosting::On;
        if domain.settings == DomainSettings::default() {
            domain.configured = None;
        }
    }
    domain
}

fn lapse(mut domain: Domain) -> Domain {
    if domain.may_lapse() {
        domain.settings.hosting = Hosting::Unclaimed;
    }
    domain
}

fn configure(mut domain: Domain, change: &DomainChange, time: Timestamp) -> Result<Domain, Rejection> {
    let policy = domain.policy();
    let was_alias = domain.settings.alias_of.is_some();
    change.apply_to(&mut domain.settings);
    if domain.settings.alias_of.is_some() && !was_alias && domain.has_accounts_or_teams() {
        return Err(DomainError::InUse.into());
    }
    if !domain.policy().has_same_effect(policy) {
        domain.policy_version = policy.version.saturating_add(1).max(time.0);
        domain.is_policy_pending = domain.has_accounts_or_teams();
    }
    domain.configured = domain.configured.max(Some(time));
    Ok(domain)
}

/// Writes the index only if the whole change is accepted.
fn change_index(
    rows: &mut dyn Rows,
    domain: &mut Domain,
    change: &DomainIndexChange,
    time: Timestamp,
) -> Result<(), Abort> {
    let admitted = change.admitted.iter().map(|member| {
        let row = DomainIndexRow {
            storage_bytes: member.storage_bytes,
            is_team: member.is_team,
            name: member.name.clone(),
            changed: time,
        };
        (member.account, Some(row))
    });
    let released = change.released.iter().map(|account| (*account, None));
    let wanted: BTreeMap<AccountId, Option<DomainIndexRow>> = admitted.chain(released).collect();
    let mut writes = Vec::new();
    for (account, mut new) in wanted {
        let old = rows.get(&key::member(account))?.map(|bytes| DomainIndexRow::decode(&bytes)).transpose()?;
        if let (DomainIndexCheck::UnchangedSince(since), Some(old)) = (change.check, &old)
            && old.changed > since
        {
            // An operation may be in progress, so the entry stays. If it is from before the index of addresses, it only gets its name.
            if old.name.is_some() || old.is_team {
                continue;
            }
            let Some(name) = new.and_then(|new| new.name) else {
                continue;
            };
            new = Some(DomainIndexRow { name: Some(name), ..old.clone() });
        }
        count(domain, old.as_ref(), new.as_ref());
        if let (DomainIndexCheck::Limits | DomainIndexCheck::Conversion, Some(new)) = (change.check, &new) {
            let is_new = |old: &DomainIndexRow| change.check == DomainIndexCheck::Conversion && old.is_team;
            check_limits(domain, old.as_ref().filter(|old| !is_new(old)), new).map_err(Rejection::from)?;
        }
        writes.push((account, old.and_then(|old| old.name), new));
    }
    for (account, old_name, row) in writes {
        write_index_entry(rows, account, old_name, row)?;
    }
    Ok(())
}

fn write_index_entry(
    rows: &mut dyn Rows,
    account: AccountId,
    old_name: Option<String>,
    row: Option<DomainIndexRow>,
) -> Result<(), Abort> {
    match &row {
        Some(row) => rows.put(key::member(account), row.encode()),
        None => rows.delete(key::member(account)),
    }
    let new_name = row.and_then(|row| row.name);
    if old_name == new_name {
        return Ok(());
    }
    if let Some(name) = old_name {
        AddressIndex::remove(rows, &NamedAccount { name, account })?;
    }
    if let Some(name) = new_name {
        AddressIndex::insert(rows, NamedAccount { name, account })?;
    }
    Ok(())
}

fn count(domain: &mut Domain, old: Option<&DomainIndexRow>, new: Option<&DomainIndexRow>) {
    let amounts = |row: Option<&DomainIndexRow>| {
        let bytes = row.filter(|row| !row.is_team).map(|row| row.storage_bytes);
        (u64::from(bytes.is_some()), u64::from(bytes == Some(None)), u128::from(bytes.flatten().unwrap_or(0)))
    };
    let teams = |row: Option<&DomainIndexRow>| u64::from(row.is_some_and(|row| row.is_team));
    domain.teams = domain.teams.saturating_sub(teams(old)).saturating_add(teams(new));
    let old = amounts(old);
    let new = amounts(new);
    domain.accounts = domain.accounts.saturating_sub(old.0).saturating_add(new.0);
    domain.unlimited_accounts = domain.unlimited_accounts.saturating_sub(old.1).saturating_add(new.1);
    domain.assigned_bytes = domain.assigned_bytes.saturating_sub(old.2).saturating_add(new.2);
}

/// Checks a domain that already counts the change. A reduction is never rejected.
fn check_limits(
    domain: &Domain,
    old: Option<&DomainIndexRow>,
    new: &DomainIndexRow,
) -> Result<(), DomainError> {
    let settings = &domain.settings;
    let size = |row: &DomainIndexRow| row.storage_bytes.map_or(u128::MAX, u128::from);
    let is_too_much = |max| new.storage_bytes.is_none() || domain.assigned_bytes > u128::from(max);
    let of_its_kind = if new.is_team { domain.teams } else { domain.accounts };
    match old {
        None if settings.alias_of.is_some() => Err(DomainError::IsAlias),
        None if settings.is_suspended => Err(DomainError::Suspended),
        None if settings.accounts_max.is_some_and(|max| of_its_kind > max) => {
            Err(DomainError::TooManyAccounts)
        }
        _ if new.is_team => Ok(()),
        Some(old) if size(new) <= size(old) => Ok(()),
        _ if settings.assigned_bytes_max.is_some_and(is_too_much) => Err(DomainError::TooMuchAssigned),
        _ => Ok(()),
    }
}
