//! GETQUOTA, GETQUOTAROOT and SETQUOTA (RFC 9208 §4.1), and the OVERQUOTA warning.

use std::sync::Arc;

use imap_wire::response::{self, Condition, QuotaResource, QuotaUsage, ResponseCode, Status};
use imap_wire::types::{Atom, MailboxName};
use mailstore::account::QuotaLimits;
use mailstore::limits::MAILBOXES_MAX;
use mailstore::query::Quota;
use mailstore::rights::Rights;
use mailstore::{Rejection, StoreError};

use crate::account_handle::AccountHandle;
use crate::completion::{CommandResult, Completion, Failure};
use crate::connection::Connection;
use crate::connection::location::MailboxLocation;

/// The single quota root of the user's own account, covering all its mailboxes. Another account's root is named after
/// its namespace prefix.
const ROOT: &str = "";

/// The unit of STORAGE (RFC 9208 §5.1).
const UNIT_BYTES: u64 = 1024;

pub(super) async fn get_quota(connection: &mut Connection, root: &[u8]) -> CommandResult {
    let Ok(root) = std::str::from_utf8(root) else {
        return Ok(no_such_root());
    };
    let Some(store) = account_of(connection, root).await? else {
        return Ok(no_such_root());
    };
    let usages = usages(&store.quota().await?);
    response::quota(connection.out(), root, &usages);
    Ok(Completion::ok("Listed"))
}

/// Returns a quota root's account, if the user may see it. Another user's root requires the read right.
async fn account_of(connection: &Connection, root: &str) -> Result<Option<Arc<AccountHandle>>, Failure> {
    if root == ROOT {
        return Ok(Some(connection.own_store()?));
    }
    let other = connection.account_below(root).await?;
    let Some(other) = other.filter(|store| !store.is_own()) else {
        return Ok(None);
    };
    match other.access(None).await {
        Ok(access) => {
            let may_read = access.mailboxes.iter().any(|mailbox| mailbox.rights.contains(Rights::READ));
            Ok(may_read.then_some(other))
        }
        Err(StoreError::Rejected(_)) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// Reports a mailbox's quota root. The mailbox need not exist yet (RFC 9208 §4.1.2).
///
/// If no limit is set there is no root, and only GETQUOTA reports the mailbox limit: Balsa closes the connection on
/// limits without STORAGE (docs/internals/client-expectations.md, 21).
pub(super) async fn get_quota_root(connection: &mut Connection, mailbox: &MailboxName) -> CommandResult {
    let location = connection.location(mailbox).await?;
    if !location.store.is_own() {
        check_readable(&location).await?;
    }
    let root = location.level.as_deref().unwrap_or(ROOT);
    let quota = location.store.quota().await?;
    let names = connection.session.enabled.names();
    if quota.limits == QuotaLimits::default() {
        response::quota_root(connection.out(), mailbox, &[], names);
    } else {
        response::quota_root(connection.out(), mailbox, &[root], names);
        response::quota(connection.out(), root, &usages(&quota));
    }
    Ok(Completion::ok("Listed"))
}

/// Requires the read right on another user's mailbox or, if it does not exist yet, on its nearest ancestor
/// (RFC 9208 §6).
async fn check_readable(location: &MailboxLocation) -> Result<(), Failure> {
    let mut location = location.clone();
    loop {
        let access = location.access().await;
        let above = location.name.parent();
        match (access, above) {
            (Err(StoreError::Rejected(Rejection::NoSuchMailbox)), Some(above)) => location.name = above,
            (Ok(access), _) if access.rights.contains(Rights::READ) => return Ok(()),
            (Ok(access), _) => return Err(access.rights.error_challenge().into()),
            (Err(error), _) => return Err(error.into()),
        }
    }
}

/// Replaces all limits, removing those not listed (RFC 9208 §4.1.3). The storage checks whether the session is
/// authorized.
pub(super) async fn set_quota(
    connection: &mut Connection,
    root: &[u8],
    limits: &[(Atom, u64)],
) -> CommandResult {
    let Ok(root) = std::str::from_utf8(root) else {
        return Ok(no_such_root());
    };
    let Some(store) = account_of(connection, root).await? else {
        return Ok(no_such_root());
    };
    let limits = requested(limits)?;
    match store.set_limits(limits).await {
        // If the session has ended, the next command reports that.
        Err(StoreError::Unauthorized) => {
            return Ok(Completion::no(ResponseCode::NoPerm, "The administrator sets the quota"));
        }
        changed => changed?,
    }
    let usages = usages(&store.quota().await?);
    response::quota(connection.out(), root, &usages);
    Ok(Completion::ok("Limits are set"))
}

/// Warns, during a command that added messages, that the quota is now reached (RFC 9208 §4.3.1).
pub(super) fn warn_quota_reached(connection: &mut Connection) {
    let status = Status {
        tag: None,
        condition: Condition::No,
        code: Some(ResponseCode::OverQuota),
        text: "Quota is reached, no more messages fit",
    };
    connection.write_status(status);
}

fn no_such_root() -> Completion {
    Completion::no(ResponseCode::NonExistent, "No such quota root")
}

/// Parses the requested limits.
fn requested(list: &[(Atom, u64)]) -> Result<QuotaLimits, Failure> {
    let mut limits = QuotaLimits::default();
    for (name, limit) in list {
        let (slot, limit) = match name {
            name if name.is("STORAGE") => (&mut limits.storage_bytes, limit.saturating_mul(UNIT_BYTES)),
            name if name.is("MESSAGE") => (&mut limits.messages, *limit),
            name if name.is("MAILBOX") => (&mut limits.mailboxes, *limit),
            _ => {
                let text = "Only STORAGE, MESSAGE and MAILBOX can be limited";
                return Err(Completion::no(ResponseCode::Cannot, text).into());
            }
        };
        if slot.replace(limit).is_some() {
            return Err(Completion::bad("Duplicate resource name").into());
        }
    }
    Ok(limits)
}

/// Lists the limited resources; the others are omitted (RFC 9208 §4.2.1).
fn usages(quota: &Quota) -> Vec<QuotaUsage> {
    let mut usages = of_messages(quota);
    usages.push(of_mailboxes(quota));
    usages
}

fn of_messages(quota: &Quota) -> Vec<QuotaUsage> {
    let storage = quota.limits.storage_bytes.map(|limit| QuotaUsage {
        resource: QuotaResource::Storage,
        used: quota.usage.storage_bytes.div_ceil(UNIT_BYTES),
        limit: limit / UNIT_BYTES,
    });
    let messages = quota.limits.messages.map(|limit| QuotaUsage {
        resource: QuotaResource::Message,
        used: quota.usage.messages,
        limit,
    });
    storage.into_iter().chain(messages).collect()
}

/// Returns the mailbox usage. Every account has a mailbox limit, and implicit limits are reported too (RFC 9208 §3.2).
fn of_mailboxes(quota: &Quota) -> QuotaUsage {
    let most = u64::from(MAILBOXES_MAX);
    QuotaUsage {
        resource: QuotaResource::Mailbox,
        used: quota.mailboxes.into(),
        limit: quota.limits.mailboxes.map_or(most, |limit| limit.min(most)),
    }
}

#[cfg(test)]
mod tests {
    use mailstore::account::QuotaUsage as Usage;

    use super::*;

    fn quota(limits: QuotaLimits) -> Quota {
        Quota { limits, usage: Usage { storage_bytes: 1025, messages: 3 }, mailboxes: 6 }
    }

    #[test]
    fn storage_is_counted_in_kibibytes() {
        let quota = quota(QuotaLimits { storage_bytes: Some(10_240), ..QuotaLimits::default() });
        let expected = QuotaUsage { resource: QuotaResource::Storage, used: 2, limit: 10 };
        assert_eq!(of_messages(&quota), [expected]);
    }

    #[test]
    fn mailboxes_are_limited_with_and_without_a_setting() {
        for (set, reported) in [(None, 10_000), (Some(0), 0), (Some(9_999), 9_999), (Some(10_001), 10_000)] {
            let quota = quota(QuotaLimits { mailboxes: set, ..QuotaLimits::default() });
            let usage = of_mailboxes(&quota);
            assert_eq!((usage.used, usage.limit), (6, reported), "{set:?}");
        }
    }

    #[test]
    fn limits_parse_in_any_case_and_size() {
        let check = |list: &[(&str, u64)]| {
            let atom = |name: &str| Atom::new(name.as_bytes()).expect("an atom");
            let list: Vec<_> = list.iter().map(|(name, limit)| (atom(name), *limit)).collect();
            requested(&list).ok()
        };
        let limits =
            |storage_bytes, messages, mailboxes| Some(QuotaLimits { storage_bytes, messages, mailboxes });
        assert_eq!(check(&[]), limits(None, None, None));
        assert_eq!(check(&[("storage", 0), ("MAILBOX", 7)]), limits(Some(0), None, Some(7)));
        assert_eq!(check(&[("STORAGE", u64::MAX)]), limits(Some(u64::MAX), None, None));
        assert_eq!(check(&[("MESSAGE", 1), ("Message", 2)]), None);
        assert_eq!(check(&[("ANNOTATION-STORAGE", 1)]), None);
    }
}
