//! COPY and MOVE from one account to another.

use std::sync::Arc;
use std::time::Duration;

use mailstore::reply::{Copied, TransferBegun};
use mailstore::transfer::{NewTransfer, TransferKind, TransferState};
use mailstore::{MailboxId, Reply, StoreError, UidSet};
use throttle::Backoff;
use tokio::time::Instant;

use crate::account_handle::AccountHandle;
use crate::connection::location::MailboxLocation;

/// The delay between polls for a transfer's outcome.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(5), Duration::from_millis(500));
/// How long the client waits for a transfer. The transfer still completes after a timeout.
const WAIT_MAX: Duration = Duration::from_secs(300);
/// How much longer a transfer is awaited for each message.
const WAIT_PER_MESSAGE: Duration = Duration::from_millis(15);

/// Transfers messages to a mailbox in another account, subject to the user's rights at both ends. A copy is atomic. A
/// move may exceed one batch; the returned flag says whether messages remain.
pub(super) async fn transfer(
    store: &Arc<AccountHandle>,
    kind: TransferKind,
    mailbox: MailboxId,
    uids: UidSet,
    target: &MailboxLocation,
    requires_all: bool,
) -> Result<(Copied, bool), StoreError> {
    let new = NewTransfer {
        kind,
        mailbox,
        uids,
        to: target.store.account(),
        target: target.name.clone(),
        sender: Some(store.user()),
        requires_all,
    };
    let Reply::TransferBegun(begun) = store.begin_transfer(new).await? else {
        return Err(StoreError::Internal("unexpected reply to a transfer".to_owned()));
    };
    let copied = arrived(store, mailbox, &begun).await?;
    Ok((copied, begun.more))
}

/// Waits until the other account has accepted or rejected the messages.
async fn arrived(
    store: &Arc<AccountHandle>,
    mailbox: MailboxId,
    begun: &TransferBegun,
) -> Result<Copied, StoreError> {
    let messages = u32::try_from(begun.uids.len()).unwrap_or(u32::MAX);
    let end = Instant::now() + WAIT_MAX + WAIT_PER_MESSAGE * messages;
    let mut pauses = 0;
    loop {
        // The transfer has begun, and goes on whether or not its state can be read.
        let state = store.transferred(mailbox, begun.number).await;
        match state.inspect_err(crate::status::log).map_err(|_| StoreError::OutcomeUnknown)? {
            Some(TransferState::Settled(outcome)) => return Ok(outcome?),
            Some(TransferState::Waiting) if Instant::now() < end => {}
            Some(TransferState::Waiting) | None => return Err(StoreError::OutcomeUnknown),
        }
        tokio::time::sleep(BACKOFF.pause(pauses)).await;
        pauses += 1;
    }
}
