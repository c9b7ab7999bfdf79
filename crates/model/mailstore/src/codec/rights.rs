//! Mailbox rights and sharing notices.

use super::domain::domain_name;
use super::field::{account_id, address, all, bytes_of, each, name, required};
use super::proto;
use super::table::messages;
use crate::error::DecodeError;
use crate::rights::{AccountAccess, Grant, GrantChange, Grantee, MailboxAccess, Rights, SharingNotice};

pub(crate) fn rights(bits: u32) -> Result<Rights, DecodeError> {
    u16::try_from(bits)
        .ok()
        .map(Rights)
        .filter(|rights| Rights::ALL.contains(*rights))
        .ok_or(DecodeError::Unknown("right"))
}

fn bits(rights: Rights) -> u32 {
    u32::from(rights.0)
}

/// Stands in for the account of a domain grantee. Earlier versions reject it, whereas they would read an empty one as `anyone`.
const DOMAIN: &[u8] = b"*";

/// Returns the grantee's account and address, both empty for `anyone`.
fn named(to: &Grantee) -> (bytes::Bytes, String) {
    match to {
        Grantee::Anyone => Default::default(),
        Grantee::Domain(domain) => (bytes_of(DOMAIN), domain.to_string()),
        Grantee::Account { account, address } => (bytes_of(&account.0), address.as_str().to_owned()),
    }
}

fn grantee(account: &[u8], text: &str) -> Result<Grantee, DecodeError> {
    if account.is_empty() {
        return Ok(Grantee::Anyone);
    }
    if account == DOMAIN {
        return domain_name(text).map(Grantee::Domain);
    }
    Ok(Grantee::Account { account: account_id(account)?, address: address(text)? })
}

impl From<&Grant> for proto::Grant {
    fn from(grant: &Grant) -> Self {
        let (account, address) = named(&grant.to);
        Self { account, address, rights: bits(grant.rights), denied: bits(grant.denied) }
    }
}

impl TryFrom<proto::Grant> for Grant {
    type Error = DecodeError;

    fn try_from(grant: proto::Grant) -> Result<Self, DecodeError> {
        Ok(Self {
            to: grantee(&grant.account, &grant.address)?,
            rights: rights(grant.rights)?,
            denied: rights(grant.denied)?,
        })
    }
}

impl From<&GrantChange> for proto::GrantChange {
    fn from(change: &GrantChange) -> Self {
        let (account, address) = named(&change.to);
        Self {
            mailbox: change.mailbox.as_str().to_owned(),
            account,
            address,
            denied: change.denied,
            removed: bits(change.removed),
            added: bits(change.added),
        }
    }
}

impl TryFrom<proto::GrantChange> for GrantChange {
    type Error = DecodeError;

    fn try_from(change: proto::GrantChange) -> Result<Self, DecodeError> {
        Ok(Self {
            mailbox: name(&change.mailbox)?,
            to: grantee(&change.account, &change.address)?,
            denied: change.denied,
            removed: rights(change.removed)?,
            added: rights(change.added)?,
        })
    }
}

messages! {
    SharingNotice => SharingNotice { account => from, number, shares, member_of };
    AccountAccess => Access { owner, mailboxes as Repeated };
}

impl From<&MailboxAccess> for proto::MailboxAccess {
    fn from(access: &MailboxAccess) -> Self {
        Self {
            mailbox: Some((&access.mailbox).into()),
            rights: bits(access.rights),
            grants: all(&access.grants),
        }
    }
}

impl TryFrom<proto::MailboxAccess> for MailboxAccess {
    type Error = DecodeError;

    fn try_from(access: proto::MailboxAccess) -> Result<Self, DecodeError> {
        Ok(Self {
            mailbox: required(access.mailbox, "mailbox")?,
            rights: rights(access.rights)?,
            grants: each(access.grants)?,
        })
    }
}
