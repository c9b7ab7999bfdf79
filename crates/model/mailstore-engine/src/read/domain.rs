//! A domain and the index of its accounts.

use std::collections::BTreeSet;

use super::account::profile_and_counters;
use super::changes::scan;
use super::{ReadError, aliases, all_grants};
use crate::layout::address_index::AddressIndex;
use crate::layout::domain::{DomainIndexRow, DomainRow, LinkRow, decode_survey};
use crate::layout::key;
use crate::rows::ReadRows;
use mailstore::account_lists::{AddressPage, NamedAccount, Survey};
use mailstore::border::AccountMarks;
use mailstore::domain::{Domain, DomainIndexEntry, DomainName};
use mailstore::ids::AccountId;
use mailstore::links::{Link, LinkKey, LinkKind};
use mailstore::rights::{Grantee, Rights};

/// Returns the domain; `None` when there is none.
pub fn domain(rows: &dyn ReadRows) -> Result<Option<Domain>, ReadError> {
    let row = rows.get(key::DOMAIN)?.map(|row| DomainRow::decode(&row)).transpose()?;
    Ok(row.map(|row| row.domain))
}

/// Returns up to `limit` accounts of the domain, but at least one if it has any, from `first` on.
pub fn domain_members(
    rows: &dyn ReadRows,
    first: AccountId,
    limit: usize,
) -> Result<Vec<DomainIndexEntry>, ReadError> {
    let mut members = Vec::new();
    scan(rows, &key::members_from(first), &mut |key, row| {
        let row = DomainIndexRow::decode(row)?;
        members.push(DomainIndexEntry {
            account: key::account_in(key)?,
            storage_bytes: row.storage_bytes,
            is_team: row.is_team,
            name: row.name,
        });
        Ok(members.len() < limit)
    })?;
    Ok(members)
}

/// Returns up to `limit` entries of the domain's index of addresses that follow `after`.
pub fn domain_addresses(
    rows: &dyn ReadRows,
    after: &NamedAccount,
    limit: usize,
) -> Result<AddressPage, ReadError> {
    Ok(AddressPage {
        entries: AddressIndex::load(rows)?.entries_after(rows, after, limit)?,
        is_complete: has_address_index(rows)?,
    })
}

/// Returns whether that index has all of the domain's accounts.
pub fn has_address_index(rows: &dyn ReadRows) -> Result<bool, ReadError> {
    Ok(AddressIndex::load(rows)?.entries >= domain(rows)?.map_or(0, |domain| domain.accounts))
}

/// Returns the domain's last survey.
pub fn domain_survey(rows: &dyn ReadRows) -> Result<Option<Survey>, ReadError> {
    Ok(rows.get(key::SURVEY)?.map(|row| decode_survey(&row)).transpose()?)
}

/// Returns up to `limit` of the domain's links of one kind, but at least one if it has any.
pub fn domain_links(
    rows: &dyn ReadRows,
    kind: LinkKind,
    after: Option<LinkKey>,
    limit: usize,
) -> Result<Vec<Link>, ReadError> {
    let mut links = Vec::new();
    scan(rows, &key::links_after(kind, after), &mut |_, row| {
        links.push(LinkRow::decode(row)?.link);
        Ok(links.len() < limit)
    })?;
    Ok(links)
}

/// Returns the domains that an account names without being in their index: by an alias, by a grant, or as a removed account.
pub fn named_domains(rows: &dyn ReadRows) -> Result<BTreeSet<DomainName>, ReadError> {
    let Some((profile, counters)) = profile_and_counters(rows)? else {
        return Ok(BTreeSet::new());
    };
    let addresses = aliases(rows)?.into_iter().chain(profile.unsettled_address.clone());
    let mut named: BTreeSet<_> = addresses.filter_map(|address| DomainName::of(&address)).collect();
    let account = profile.account(&counters);
    for (_, grant) in all_grants(rows)? {
        if let Grantee::Domain(name) = grant.to
            && grant.rights != Rights::NONE
        {
            named.insert(name);
        }
    }
    match DomainIndexEntry::of(&account) {
        Some((own, _)) => {
            named.remove(&own);
        }
        None if account.marks.has(AccountMarks::FORMER) => {}
        None => named.extend(DomainName::of(&account.address)),
    }
    Ok(named)
}
