//! Changes of an account by customers and help desks, renames, and the end of a customer's domain.

use std::collections::BTreeSet;

use super::workspace::Workspace;
use super::{Abort, account, login, members, rights};
use crate::layout::{aliases as rows_of_aliases, key};
use crate::read;
use mailstore::account::AccountState;
use mailstore::address::Address;
use mailstore::border::{AccountMarks, BorderCommand, BorderError};
use mailstore::domain::{DomainId, DomainName};
use mailstore::error::Rejection;
use mailstore::login_method::LoginMethod;
use mailstore::members::MembersError;

pub(super) fn run(work: &mut Workspace<'_>, command: &BorderCommand) -> Result<(), Abort> {
    let profile = &mut work.profile;
    let is_removed = matches!(profile.state, AccountState::Removed { .. });
    let is_suspended_by_site =
        profile.is_suspended_itself() && !profile.marks.has(AccountMarks::SUSPENDED_BY_CUSTOMER);
    match command {
        BorderCommand::SetSuspended(false) if is_suspended_by_site || profile.domain_policy.is_suspended => {
            return refuse(BorderError::ImposedBySite);
        }
        BorderCommand::SetSuspended(is_suspended) => {
            account::suspend(profile, *is_suspended)?;
            profile.marks.set(AccountMarks::SUSPENDED_BY_CUSTOMER, *is_suspended && !is_suspended_by_site);
        }
        BorderCommand::Remove { .. } if is_removed => {}
        BorderCommand::Remove { purge_after } => {
            account::remove(work, *purge_after)?;
            work.profile.marks.set(AccountMarks::REMOVED_BY_CUSTOMER, true);
        }
        BorderCommand::Restore if is_removed && !profile.marks.has(AccountMarks::REMOVED_BY_CUSTOMER) => {
            return refuse(BorderError::ImposedBySite);
        }
        BorderCommand::Restore => account::restore(work)?,
        BorderCommand::SetPassword { credentials, is_temporary } => {
            match profile.credentials.login_method() {
                LoginMethod::AtSource(_) => return refuse(BorderError::SetBySource),
                LoginMethod::MembersOnly if *is_temporary => {
                    return Err(Rejection::from(MembersError::NoLogin).into());
                }
                LoginMethod::Unset | LoginMethod::MembersOnly | LoginMethod::Password(_) => {
                    profile.credentials = credentials.clone();
                    profile.marks.set(AccountMarks::TEMPORARY_PASSWORD, *is_temporary);
                }
            }
        }
        BorderCommand::ReleaseDomain(domain) => release_domain(work, *domain, is_removed)?,
        BorderCommand::BeginRename { from, to } => {
            if profile.address != *from || profile.unsettled_address.as_ref().is_some_and(|other| other != to)
            {
                return refuse(BorderError::BeingRenamed);
            }
            profile.unsettled_address = Some(to.clone());
            members::check_rename(work, to)?;
        }
        BorderCommand::FinishRename { to, aliases } => finish_rename(work, to, aliases)?,
        BorderCommand::EndRetention if is_removed => profile.state = account::PAST_RESTORE,
        BorderCommand::EndRetention => return Err(Rejection::AccountState.into()),
        BorderCommand::SwitchProtocols { switch, is_by_customer } => {
            login::switch(work, *switch, *is_by_customer)?
        }
        BorderCommand::Settle(address) => {
            profile.unsettled_address.take_if(|other| other == address);
        }
    }
    Ok(())
}

fn refuse(error: BorderError) -> Result<(), Abort> {
    Err(Rejection::from(error).into())
}

fn finish_rename(work: &mut Workspace<'_>, to: &Address, checked: &BTreeSet<Address>) -> Result<(), Abort> {
    let from = work.profile.address.clone();
    if work.profile.unsettled_address.as_ref() != Some(to) {
        return if from == *to { Ok(()) } else { refuse(BorderError::BeingRenamed) };
    }
    if DomainName::of(&from) != DomainName::of(to) && !read::aliases(work.stored())?.is_subset(checked) {
        return refuse(BorderError::Crosses);
    }
    work.profile.unsettled_address = Some(from).filter(|from| from != to);
    account::set_address(work, to)
}

fn release_domain(work: &mut Workspace<'_>, domain: DomainId, is_removed: bool) -> Result<(), Abort> {
    let is_inside = |address: &Address| DomainName::of(address).is_some_and(|name| name.id() == domain);
    match (is_inside(&work.profile.address), is_removed) {
        (true, false) => return Ok(()),
        (true, true) => {
            work.profile.marks.set(AccountMarks::FORMER, true);
            work.profile.marks.set(AccountMarks::REMOVED_BY_CUSTOMER, false);
            members::forget_all(work)?;
        }
        (false, _) => {}
    }
    let mut aliases = read::aliases(work.stored())?;
    if aliases.iter().any(is_inside) {
        aliases.retain(|alias| !is_inside(alias));
        work.put(key::ALIASES.to_vec(), rows_of_aliases::encode(&aliases));
    }
    rights::drop_domain(work, domain)
}
