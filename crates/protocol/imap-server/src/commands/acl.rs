//! SETACL, DELETEACL, GETACL, LISTRIGHTS and MYRIGHTS (RFC 4314 §3).

use std::time::Duration;

use imap_wire::command::StoreAction;
use imap_wire::response::{self, ResponseCode};
use imap_wire::types::MailboxName;
use mailstore::address::Address;
use mailstore::command::MailboxCommand;
use mailstore::rights::{AccountAccess, Grant, GrantChange, Grantee, Rights};
use mailstore::{AccountId, Rejection, StoreError};
use tokio::time::Instant;

use crate::completion::{CommandResult, Completion, Failure};
use crate::connection::Connection;
use crate::connection::location::MailboxLocation;
use crate::convert;

/// The identifier for all authenticated users (RFC 4314 §2).
const ANYONE: &str = "anyone";
/// Identifier prefix for negative rights (RFC 4314 §2).
const DENIED: char = '-';
/// How long it takes to refuse a grantee. One beyond a sharing border needs more lookups than an unknown one, and must not take longer.
const REFUSAL_TIME: Duration = Duration::from_millis(250);

pub(super) async fn set_acl(
    connection: &mut Connection,
    mailbox: &MailboxName,
    identifier: &str,
    action: StoreAction,
    letters: &str,
) -> CommandResult {
    let Some(rights) = Rights::parse(letters) else {
        let known = format!("Unknown right; supported rights are {}", Rights::ALL);
        return Ok(Completion::bad(known));
    };
    let (removed, added) = match action {
        StoreAction::Replace => (Rights::ALL, rights),
        StoreAction::Add => (Rights::NONE, rights),
        StoreAction::Remove => (rights, Rights::NONE),
    };
    change(connection, mailbox, identifier, removed, added).await
}

pub(super) async fn delete_acl(
    connection: &mut Connection,
    mailbox: &MailboxName,
    identifier: &str,
) -> CommandResult {
    let name = convert::mailbox_name(mailbox, connection.name_style())?;
    let user = connection.own_store()?.account();
    if let Some(owner) = connection.account_below(name.as_str()).await?.filter(|owner| !owner.is_own())
        && is_user(connection, identifier, user).await?
        && connection.own_store()?.access(Some(&name)).await.is_err()
    {
        return match owner.drop_shares(user).await {
            // The same for an unknown owner and for one who shares nothing.
            Err(StoreError::Rejected(Rejection::NotPermitted)) => Err(Rejection::NoSuchMailbox.into()),
            dropped => Ok(dropped.map(|()| Completion::ok("Changed"))?),
        };
    }
    change(connection, mailbox, identifier, Rights::ALL, Rights::NONE).await
}

/// Returns whether an identifier is the address of this account.
async fn is_user(connection: &Connection, identifier: &str, account: AccountId) -> Result<bool, Failure> {
    if identifier.starts_with(DENIED) {
        return Ok(false);
    }
    let Some(address) = Address::prepared(identifier) else {
        return Ok(false);
    };
    Ok(connection.services.logins.authentication.account_at(&address).await? == Some(account))
}

async fn change(
    connection: &mut Connection,
    mailbox: &MailboxName,
    identifier: &str,
    removed: Rights,
    added: Rights,
) -> CommandResult {
    let location = connection.location(mailbox).await?;
    let user = connection.own_store()?.account();
    // Users need no right to give up their own.
    let is_waiver =
        added == Rights::NONE && !location.store.is_own() && is_user(connection, identifier, user).await?;
    let grants = if is_waiver { Vec::new() } else { administered(&location).await?.1 };
    let refusal_at = Instant::now() + REFUSAL_TIME;
    let (name, denied) = split_identifier(identifier);
    // Rights are taken from whomever GETACL lists under the name: one who is gone or beyond a border may share it with its next holder.
    let mut grantees = if added == Rights::NONE { listed(name, &grants) } else { Vec::new() };
    if grantees.is_empty() {
        grantees.extend(grantee(connection, name).await?);
    }
    if grantees.is_empty() {
        return refuse_grantee(refusal_at).await;
    }
    if grantees.iter().any(|to| to.account() == Some(location.store.account())) {
        let taken = if denied { added } else { removed.without(added) };
        return Ok(if taken == Rights::NONE {
            Completion::ok("The owner has all rights")
        } else {
            Completion::no(ResponseCode::Cannot, "The owner of a mailbox keeps all rights")
        });
    }
    for to in grantees {
        let change = GrantChange { mailbox: location.name.clone(), to, denied, removed, added };
        match location.store.change_mailboxes(MailboxCommand::Grant(change)).await {
            Ok(_) => {}
            Err(StoreError::Rejected(Rejection::NoSuchAddress)) => return refuse_grantee(refusal_at).await,
            Err(error) => return Err(error.into()),
        }
    }
    Ok(Completion::ok("Changed"))
}

/// Returns the grantees that GETACL lists under a name.
fn listed(name: &str, grants: &[Grant]) -> Vec<Grantee> {
    let spellings = Address::candidates(name);
    let all = grants.iter().map(|grant| &grant.to);
    all.filter(|to| to.address().is_some_and(|address| spellings.contains(&address))).cloned().collect()
}

async fn refuse_grantee(at: Instant) -> CommandResult {
    tokio::time::sleep_until(at).await;
    Ok(Completion::no(ResponseCode::NonExistent, "No such user, or sharing with them is not allowed"))
}

/// Returns the name in an identifier, and whether it denotes negative rights.
fn split_identifier(identifier: &str) -> (&str, bool) {
    match identifier.strip_prefix(DENIED) {
        Some(name) => (name, true),
        None => (identifier, false),
    }
}

/// Resolves a name to its grantee; `None` if there is no such user.
async fn grantee(connection: &Connection, name: &str) -> Result<Option<Grantee>, Failure> {
    if name == ANYONE {
        return Ok(Some(Grantee::Anyone));
    }
    // RFC 4314 §3.
    let Some(address) = Address::prepared(name) else {
        return Err(Completion::bad("Invalid user name").into());
    };
    let authentication = &connection.services.logins.authentication;
    if let Some(account) = authentication.account_at(&address).await? {
        return Ok(Some(Grantee::Account { account, address }));
    }
    Ok(Grantee::for_wildcard(&address))
}

/// Returns a mailbox's access information and grants, if the user has the administer right.
async fn administered(location: &MailboxLocation) -> Result<(AccountAccess, Vec<Grant>), Failure> {
    let mut access = location.store.acl(&location.name).await?;
    let mailbox = access.mailboxes.pop().ok_or(Rejection::NoSuchMailbox)?;
    if mailbox.rights.contains(Rights::ADMINISTER) {
        Ok((access, mailbox.grants))
    } else {
        Err(mailbox.rights.error_challenge().into())
    }
}

pub(super) async fn get_acl(connection: &mut Connection, mailbox: &MailboxName) -> CommandResult {
    let location = connection.location(mailbox).await?;
    let (access, grants) = administered(&location).await?;
    let mut entries = vec![(access.owner.as_str().to_owned(), Rights::ALL.to_string())];
    for grant in grants {
        let address = grant.to.address();
        let name = address.as_ref().map_or(ANYONE, Address::as_str);
        let allowed = (grant.rights != Rights::NONE).then(|| (name.to_owned(), grant.rights.to_string()));
        let denied =
            (grant.denied != Rights::NONE).then(|| (format!("{DENIED}{name}"), grant.denied.to_string()));
        entries.extend(allowed.into_iter().chain(denied));
    }
    let entries: Vec<_> = entries.iter().map(|(name, rights)| (name.as_str(), rights.as_str())).collect();
    let names = connection.session.enabled.names();
    response::acl(connection.out(), mailbox.as_str(), &entries, names);
    Ok(Completion::ok("Listed"))
}

/// Each right can be granted individually; the owner always has all of them. The response does not reveal whether
/// another user exists.
pub(super) async fn list_rights(
    connection: &mut Connection,
    mailbox: &MailboxName,
    identifier: &str,
) -> CommandResult {
    let location = connection.location(mailbox).await?;
    administered(&location).await?;
    let (name, denied) = split_identifier(identifier);
    let to = grantee(connection, name).await?;
    let is_owner = to.and_then(|to| to.account()) == Some(location.store.account());
    let all = Rights::ALL.to_string();
    let (required, optional) = match (is_owner, denied) {
        (true, false) => (all.as_str(), Vec::new()),
        (true, true) => ("", Vec::new()),
        (false, _) => ("", all.split("").filter(|letter| !letter.is_empty()).collect()),
    };
    let names = connection.session.enabled.names();
    response::list_rights(connection.out(), mailbox.as_str(), identifier, required, &optional, names);
    Ok(Completion::ok("Listed"))
}

pub(super) async fn my_rights(connection: &mut Connection, mailbox: &MailboxName) -> CommandResult {
    let rights = connection.location(mailbox).await?.access().await?.rights;
    let names = connection.session.enabled.names();
    response::my_rights(connection.out(), mailbox.as_str(), &rights.to_string(), names);
    Ok(Completion::ok("Listed"))
}
