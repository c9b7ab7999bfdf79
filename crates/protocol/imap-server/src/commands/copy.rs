//! COPY (RFC 3501 §6.4.7) and MOVE (RFC 6851), with COPYUID (RFC 4315 §3).

use imap_wire::command::{Addressing, CopyOrMove};
use imap_wire::response::{Condition, ResponseCode, Status};
use mailstore::account::QuotaUsage;
use mailstore::command::MessageCommand;
use mailstore::reply::Copied;
use mailstore::rights::Rights;
use mailstore::transfer::TransferKind;
use mailstore::{Rejection, Reply, StoreError, UidSet};

use super::limit::{self, Cut};
use super::{message_set, quota, transfer};
use crate::completion::{Code, CommandResult, Completion, Failure};
use crate::connection::Connection;
use crate::connection::location::MailboxLocation;
use crate::convert;
use crate::session::selected::Expunges;
use crate::status;

pub(super) async fn copy(connection: &mut Connection, copy: CopyOrMove) -> CommandResult {
    let (uids, target) = arguments(connection, &copy).await?;
    limit::check_copy(connection, &uids)?;
    let requires_all = copy.addressing == Addressing::Sequence;
    let (copied, _) = execute(connection, TransferKind::Copy, uids, &target, requires_all).await?;
    let completion = Completion::ok("Copied");
    Ok(match copied {
        copied if copied.uids.is_empty() => completion,
        copied => completion.with(copy_uid(&copied)),
    })
}

/// Handles MOVE: as one atomic change, or atomically per message for a large move to another account. The untagged
/// COPYUID precedes the expunge responses (RFC 6851 §4.3).
pub(super) async fn move_messages(connection: &mut Connection, copy: CopyOrMove) -> CommandResult {
    connection.writable()?;
    let (mut uids, target) = arguments(connection, &copy).await?;
    let cut = limit::cut(connection, &mut uids);
    let mut has_moved = false;
    loop {
        let (moved, more) = execute(connection, TransferKind::Move, uids.clone(), &target, false).await?;
        if !moved.uids.is_empty() {
            report_moved(connection, &moved);
            has_moved = true;
        }
        uids = uids.difference(&moved.source);
        if copy.addressing == Addressing::Sequence && !more && !uids.is_empty() {
            return expunge_issued(connection, has_moved).await;
        }
        let completion = report_expunged(connection, Completion::ok("Moved")).await?;
        if !more {
            return Ok(Cut::report(cut, connection, completion));
        }
    }
}

/// Fails a command whose sequence numbers name an expunged message, after the EXPUNGE responses that let the client retry
/// (RFC 2180 §4.4.1).
///
/// If the expunge commits between the check in [`arguments`] and the entry, a MOVE has moved the other messages
/// (RFC 6851 §3.3): `is_partial`.
async fn expunge_issued<T>(connection: &mut Connection, is_partial: bool) -> Result<T, Failure> {
    connection.sync(Expunges::Requested).await?;
    let text = if is_partial {
        "Some of the messages no longer exist; the others are in the destination"
    } else {
        "Some of the messages no longer exist"
    };
    Err(Completion::no(ResponseCode::ExpungeIssued, text).into())
}

fn report_moved(connection: &mut Connection, moved: &Copied) {
    let from = ranges(&moved.source);
    let to = ranges(&moved.uids);
    let status = Status {
        tag: None,
        condition: Condition::Ok,
        code: Some(ResponseCode::CopyUid(convert::wire_uid_validity(moved.uid_validity), &from, &to)),
        text: "Moved",
    };
    connection.write_status(status);
}

/// Reports expunged messages, then returns the tagged response.
pub(super) async fn report_expunged(connection: &mut Connection, completion: Completion) -> CommandResult {
    connection.sync(Expunges::Requested).await?;
    if !connection.session.enabled.qresync {
        return Ok(completion);
    }
    // RFC 7162 §3.2.7, §3.2.9, and for MOVE §3.2.10.2 and RFC 6851 §4.4: all changes up to this MODSEQ have just been
    // reported.
    let highest = convert::wire_modseq(connection.selected()?.resume_point.complete());
    Ok(completion.with_plain(ResponseCode::HighestModSeq(highest)))
}

/// Resolves the messages and the destination. Only UIDs may name messages that no longer exist (RFC 3501 §6.4.8).
async fn arguments(
    connection: &mut Connection,
    copy: &CopyOrMove,
) -> Result<(UidSet, MailboxLocation), Failure> {
    let target = connection.location(&copy.mailbox).await?;
    let uids = message_set::resolve(connection.login()?, &copy.set, copy.addressing.into())?;
    if copy.addressing == Addressing::Sequence && connection.has_pending_expunges(&uids).await? {
        return expunge_issued(connection, false).await;
    }
    Ok((uids, target))
}

/// Copies or moves messages of the selected mailbox, in one change if possible. Also returns whether messages remain
/// for another step.
async fn execute(
    connection: &mut Connection,
    kind: TransferKind,
    uids: UidSet,
    target: &MailboxLocation,
    requires_all: bool,
) -> Result<(Copied, bool), Failure> {
    let store = connection.store()?;
    let mailbox = connection.selected()?.mailbox;
    let copied = if is_one_change(connection, target).await? {
        let target = target.name.clone();
        let command = match kind {
            TransferKind::Copy => MessageCommand::Copy {
                mailbox,
                uids,
                target,
                trash_allowance: QuotaUsage::default(),
                requires_all,
            },
            TransferKind::Move => MessageCommand::Move { mailbox, uids, target },
        };
        match connection.commit_in_progress(store.change_messages(command)).await? {
            Ok(Reply::Copied(copied)) => Ok((copied, false)),
            Ok(_) => return Err(super::unexpected_reply()),
            Err(error) => Err(error),
        }
    } else {
        let transfer = transfer::transfer(&store, kind, mailbox, uids, target, requires_all);
        connection.commit_in_progress(transfer).await?
    };
    match copied {
        Ok((copied, more)) => {
            let account = target.store.account();
            connection.record_added((account, copied.target), copied.modseq, &copied.uids);
            // A move within an account uses no additional quota.
            let uses_quota = kind == TransferKind::Copy || account != store.account();
            if uses_quota && copied.quota_reached && !copied.uids.is_empty() {
                quota::warn_quota_reached(connection);
            }
            Ok((copied, more))
        }
        Err(StoreError::Rejected(Rejection::NoSuchMessage)) => expunge_issued(connection, false).await,
        // A transfer gives up without knowing whether the content will return.
        Err(StoreError::Rejected(Rejection::ContentLost)) => Err(StoreError::ContentUnavailable.into()),
        Err(error) => {
            // The client may create a missing destination (RFC 3501 §6.4.7). A deleted source is reported as for any
            // other command.
            if matches!(error, StoreError::Rejected(Rejection::NoSuchMailbox)) {
                connection.sync(Expunges::Held).await?;
            }
            Err(status::for_target(error))
        }
    }
}

/// Returns whether one change suffices: the destination is in the same account and the user may set any flag there.
/// Otherwise the messages take the cross-account path, which drops flags that the user may not set (RFC 4314 §4).
async fn is_one_change(connection: &Connection, target: &MailboxLocation) -> Result<bool, Failure> {
    let is_same_account = target.store.account() == connection.store()?.account();
    if target.store.is_own() {
        return Ok(is_same_account);
    }
    let rights = target.access().await.map_err(status::for_target)?.rights;
    if !rights.contains(Rights::INSERT) {
        // Do not start a transfer that the destination would reject.
        return Err(status::for_target(rights.error_challenge().into()));
    }
    Ok(is_same_account && rights.contains(Rights::ADD_WITH_ANY_FLAGS))
}

fn copy_uid(copied: &Copied) -> Code {
    let validity = convert::wire_uid_validity(copied.uid_validity);
    Code::CopyUid(validity, ranges(&copied.source), ranges(&copied.uids))
}

fn ranges(uids: &UidSet) -> Vec<imap_wire::response::NumberRange> {
    convert::wire_ranges(uids).collect()
}
