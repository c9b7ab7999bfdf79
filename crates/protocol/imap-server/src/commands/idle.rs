//! IDLE (RFC 2177).

use std::time::Duration;

use imap_wire::parse;
use imap_wire::response::{self, Condition, Status};
use logins::Stage;
use tokio::time::Instant;

use super::{notify, search};
use crate::cache::watch_hub::MailboxSubscription;
use crate::completion::{CommandResult, Completion, Failure};
use crate::connection::Connection;
use crate::connection::client::Input;
use crate::connection::notify::notified;
use crate::session::selected::Expunges;
use crate::status as error_status;

/// Delay before retrying an unresponsive storage.
const RESUME_WAIT: Duration = Duration::from_millis(500);

/// Reports changes as they happen, until the client sends DONE. Input after DONE is left for the next command
/// (docs/internals/client-expectations.md, 4). An idle connection holds no buffers.
///
/// A command also ends IDLE and is executed; otherwise a client that forgot DONE would wait forever for its response. A
/// late DONE is ignored.
///
/// IDLE starts and continues even while the storage is unavailable (docs/internals/invariants.md, "Sessions"); the client gets
/// its updates once the storage recovers.
pub(super) async fn idle(connection: &mut Connection) -> CommandResult {
    // Send no progress reports for IDLE, whatever is looked up meanwhile.
    connection.session.tag = None;
    connection.enter(Stage::Idle);
    let mut watching = watch(connection);
    connection.sync_notify_watch();
    response::continuation(connection.out(), "Waiting");
    repeat_count(connection);
    // Boxed, so that an idle session does not hold its memory.
    Box::pin(notify::repeat_statuses(connection)).await?;
    let keepalive = connection.services.options.times.idle_keepalive;
    let mut next_keepalive = Instant::now() + keepalive;
    // Pending updates share a write with the continuation (docs/internals/client-expectations.md, 19).
    let mut again = send_updates(connection, None, next_keepalive.min(resume_at())).await?;
    loop {
        connection.client.transport.flush().await?;
        connection.client.transport.release_memory();
        tokio::select! {
            input = connection.client.next() => {
                let input = input?;
                if !matches!(&input, Input::Command(frame) if parse::is_done(frame)) {
                    connection.client.put_back(input);
                }
                // Updates sent during IDLE need not be repeated.
                if let Some(selected) = connection.session.selected_mut() {
                    selected.take_reported_outside_idle();
                }
                if let Some(notifying) = connection.session.notifying_mut() {
                    notifying.take_reported_outside_idle();
                }
                return Ok(Completion::ok("Done waiting"));
            }
            () = hint(&mut watching) => again = send_updates(connection, watching.as_ref(), next_keepalive).await?,
            () = notified(&mut connection.session.login) => {
                super::send_updates(connection, Expunges::Sent).await?;
            }
            () = at(again) => again = send_updates(connection, watching.as_ref(), next_keepalive).await?,
            over = connection.control.ended() => return Err(over.into()),
            () = tokio::time::sleep_until(next_keepalive) => {
                write_keepalive(connection.out());
                next_keepalive = Instant::now() + keepalive;
            }
        }
    }
}

/// Repeats EXISTS if messages arrived or were expunged since the last IDLE. Those updates accompanied other commands'
/// responses, where Thunderbird ignores them (docs/internals/client-expectations.md, 19). Clients that use NOTIFY accept updates for
/// the selected mailbox at any time.
fn repeat_count(connection: &mut Connection) {
    let uses_notify = connection.session.notifying().is_some();
    let Some(selected) = connection.session.selected_mut() else {
        return;
    };
    if selected.take_reported_outside_idle() && !uses_notify {
        let count = selected.sequence().count();
        response::exists(connection.out(), count);
    }
}

/// Sends pending updates. Waits for the storage only until `limit`, when something else is due, and returns when to retry
/// if it did not respond.
async fn send_updates(
    connection: &mut Connection,
    watching: Option<&MailboxSubscription>,
    limit: Instant,
) -> Result<Option<Instant>, Failure> {
    // Boxed, so that an idle session does not hold its memory.
    let sending = Box::pin(async {
        match watching {
            Some(watching) => connection.sync_watched(watching).await?,
            None => connection.sync(Expunges::Sent).await?,
        }
        search::update(connection).await
    });
    let sent = tokio::time::timeout_at(limit, sending).await;
    connection.correct_resume_point();
    match sent {
        Ok(Ok(())) => Ok(None),
        Ok(Err(Failure::Disconnect(over))) => Err(over.into()),
        Ok(Err(Failure::Completion(_))) => Ok(None),
        Ok(Err(Failure::Store(error))) => {
            error_status::log(&error);
            Ok(error.is_retryable().then(resume_at))
        }
        Err(_) => Ok(Some(resume_at())),
    }
}

fn resume_at() -> Instant {
    Instant::now() + RESUME_WAIT
}

async fn at(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => tokio::time::sleep_until(deadline).await,
        None => std::future::pending().await,
    }
}

/// Watches the selected mailbox, except after NOTIFY, whose events also apply during IDLE (RFC 5465 §4).
fn watch(connection: &Connection) -> Option<MailboxSubscription> {
    let login = connection.session.login.as_ref()?;
    if login.notify.is_some() {
        return None;
    }
    let selected = login.selected.as_ref()?;
    let services = &connection.services;
    Some(services.watches.watch(&services.connections.tasks, &login.selected_store, selected.mailbox))
}

async fn hint(watching: &mut Option<MailboxSubscription>) {
    match watching {
        Some(watching) => watching.hint().await,
        None => std::future::pending().await,
    }
}

/// Sends a keepalive for NAT gateways and the client's own timers (docs/internals/client-expectations.md, 8).
fn write_keepalive(out: &mut Vec<u8>) {
    let status = Status { tag: None, condition: Condition::Ok, code: None, text: "Still here" };
    status.encode(out);
}
