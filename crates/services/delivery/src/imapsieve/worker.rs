//! Processes the queued IMAPSIEVE events of all accounts.

use std::time::Duration;

use account_store::ScriptWork;
use accounts::AccountRouter;
use futures::FutureExt;
use futures::future::BoxFuture;
use mailstore::command::{Command, Subject};
use mailstore::imapsieve_event::{ImapSieveCommand, ImapSieveEvent, ImapSieveEventNumber};
use mailstore::ports::{AccountSelector, Administration};
use mailstore::{AccountId, ErrorKind, Rejection, StoreError, UidSet};
use mailstore_engine::read;
use mailstore_engine::rows::ReadRows;
use throttle::Backoff;
use tokio::sync::{Semaphore, mpsc};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::message::{Outcome, RunReason, ScriptTarget};
use super::{ImapSieve, TURN_TIME_MAX};
use crate::incoming::Owner;
use crate::queues::{AccountQueue, AllQueuesDue, drain_each, find_queues};

/// Maximum number of accounts processed concurrently.
const ACCOUNTS_MAX: usize = 256;
/// Maximum number of events whose scripts run concurrently.
const CONCURRENT_EVENTS: usize = 4;
/// Maximum number of discovered accounts waiting to be processed.
const FOUND_MAX: usize = 64;
/// Number of unchanged messages dequeued per entry.
const DEQUEUE_BATCH_MESSAGES: u64 = 1_000;
/// The pause after scripts could not run.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(10));
/// Number of attempts after which an unreadable message is skipped.
const ATTEMPTS_MAX: u32 = 32;
/// Number of attempts after which an unreadable offloaded message is skipped. They take about 25 seconds, during which the account's
/// later events wait.
const OFFLOADED_ATTEMPTS_MAX: u32 = 8;

impl ImapSieve {
    /// Runs scripts on queued events until the token is cancelled. The router looks up the users who caused them.
    pub fn run<'a>(
        &'a self,
        due: &'a AllQueuesDue,
        router: &'a AccountRouter,
        stop: &'a CancellationToken,
    ) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let (found, accounts) = mpsc::channel(FOUND_MAX);
            let permits = &Semaphore::new(CONCURRENT_EVENTS);
            let settle = |queue| self.drain_account_events(router, queue, permits).boxed();
            let work = async {
                tokio::join!(
                    find_queues(&self.store, &due.imapsieve_events, found),
                    drain_each(accounts, ACCOUNTS_MAX, settle)
                )
            };
            // The next leader resumes interrupted work.
            let _ = stop.run_until_cancelled(work).await;
        })
    }

    /// Processes an account's events in order until none is left, or until leadership or the account moves. The new
    /// leader discovers the queue itself.
    async fn drain_account_events(&self, router: &AccountRouter, queue: AccountQueue, permits: &Semaphore) {
        let mut failures = 0;
        while self.store.replication().leads(queue.group) {
            // The semaphore is never closed.
            let permit = permits.acquire().await;
            let error = match self.handle_next_event(router, queue, failures).await {
                Ok(Some(pause)) => {
                    drop(permit);
                    failures = 0;
                    if !pause.is_zero() {
                        tokio::time::sleep(pause).await;
                    }
                    continue;
                }
                Ok(None) | Err(StoreError::NotLeader { .. } | StoreError::WrongGroup { .. }) => return,
                Err(error) => error,
            };
            drop(permit);
            tracing::info!(account = %queue.account, %error, "failed to process IMAPSIEVE events; will retry");
            tokio::time::sleep(BACKOFF.pause(failures)).await;
            failures += 1;
        }
    }

    /// Works on the oldest event of an account for one turn, and returns the pause before the next. Returns `None` if there is no
    /// event, or the account is not active. After enough `failures`, unreadable messages are skipped.
    async fn handle_next_event(
        &self,
        router: &AccountRouter,
        queue: AccountQueue,
        failures: u32,
    ) -> Result<Option<Duration>, StoreError> {
        let query = |rows: &dyn ReadRows| {
            if read::is_active(rows)? { Ok(read::next_imapsieve_event(rows)?) } else { Ok(None) }
        };
        let next = self.store.query_group(queue.group, Subject::Account(queue.account), query);
        let Some(event) = next.await? else {
            return Ok(None);
        };
        if let Some(pause) = self.store.script_pause(queue.account, ScriptWork::Stored) {
            return Ok(Some(pause));
        }
        let owner = Owner { store: &self.store, account: queue.account };
        let untouched = self.run_scripts_for_event(router, owner, &event, failures).await?;
        self.dequeue_messages(queue.account, event.number, untouched).await?;
        Ok(Some(Duration::ZERO))
    }

    /// Runs scripts on the messages of an event until the turn is over. Returns those that still have to be dequeued.
    async fn run_scripts_for_event(
        &self,
        router: &AccountRouter,
        owner: Owner<'_>,
        event: &ImapSieveEvent,
        failures: u32,
    ) -> Result<UidSet, StoreError> {
        let Some(sieve) = self.filter.sieve() else {
            return Ok(event.uids.clone());
        };
        let Some((_, script_set)) = sieve.for_changes(owner, event.mailbox).await? else {
            return Ok(event.uids.clone());
        };
        let user = match event.user {
            Some(user) => address_of(router, user).await?,
            None => script_set.account.account.address.to_string(),
        };
        let mut untouched = UidSet::new();
        let began = Instant::now();
        for (done, uid) in event.uids.iter().enumerate() {
            let is_over = || {
                began.elapsed() >= TURN_TIME_MAX
                    || self.store.script_pause(owner.account, ScriptWork::Stored).is_some()
            };
            if done > 0 && is_over() {
                break;
            }
            let script_target = ScriptTarget {
                owner,
                script_set: &script_set,
                mailbox: event.mailbox,
                uid,
                reason: RunReason::Change(event, &user),
            };
            match self.run_scripts(sieve, script_target).await {
                Ok((Outcome::Done, _)) => {
                    tracing::debug!(
                        account = %owner.account, number = event.number.0, uid = uid.get(),
                        "dequeued an IMAPSIEVE message whose scripts have run"
                    );
                    continue;
                }
                Ok((Outcome::Gone | Outcome::Untouched | Outcome::Aborted(_), _)) => {}
                Ok((Outcome::Failed(fault), _)) => sieve.log_script_error(owner.account, &fault),
                Err(error) if gives_up(&error, failures) => {
                    tracing::warn!(
                        account = %owner.account, uid = uid.get(), %error,
                        "failed to run IMAPSIEVE scripts; skipping the message"
                    );
                }
                Err(error) => return Err(error),
            }
            untouched.insert(uid);
            if untouched.len() >= DEQUEUE_BATCH_MESSAGES {
                let settled = std::mem::take(&mut untouched);
                self.dequeue_messages(owner.account, event.number, settled).await?;
            }
        }
        Ok(untouched)
    }

    /// Dequeues messages for which there is nothing to do.
    async fn dequeue_messages(
        &self,
        account: AccountId,
        number: ImapSieveEventNumber,
        uids: UidSet,
    ) -> Result<(), StoreError> {
        if uids.is_empty() {
            return Ok(());
        }
        let settle = Command::ImapSieveEvent(ImapSieveCommand::Settle { number, uids });
        self.store.propose_for(Subject::Account(account), None, settle).await?;
        tracing::debug!(%account, number = number.0, "dequeued IMAPSIEVE messages that no script changes");
        Ok(())
    }
}

fn gives_up(error: &StoreError, failures: u32) -> bool {
    match error {
        StoreError::OffloadUnavailable => failures >= OFFLOADED_ATTEMPTS_MAX,
        error => error.kind() == ErrorKind::Internal && failures >= ATTEMPTS_MAX,
    }
}

/// Returns the address of the user who caused an event, or an empty string if their account is gone.
async fn address_of(router: &AccountRouter, user: AccountId) -> Result<String, StoreError> {
    match router.account_show(&AccountSelector::Id(user)).await {
        Ok(info) => Ok(info.account.address.to_string()),
        Err(StoreError::Rejected(Rejection::NoSuchAccount)) => Ok(String::new()),
        Err(error) => Err(error),
    }
}
