//! Auto-expunges Trash and Junk, and purges deleted mail, the records of expunged messages and history past their retention.
//!
//! Once a day a node scans the accounts of the groups that it leads, reading one row for most accounts and a few
//! more for those with such mailboxes. A message can therefore outlive its retention by a day.

use std::time::Duration;

use account_store::{MailEvent, Owner, UndeleteOptions};
use consensus::CallCost;
use jobs::{JobName, RoundError, Runner, Schedule};
use mailstore::command::{AccountCommand, Command, Expire, MessageCommand, Subject};
use mailstore::limits::EXPIRED_MESSAGES_MAX;
use mailstore::mailbox::SpecialUse;
use mailstore::support::SupportCommand;
use mailstore::time::Timestamp;
use mailstore::undelete::UndeleteCommand;
use mailstore::{GroupId, Reply, StoreError};
use mailstore_engine::read;
use replicas::GroupFailures;
use throttle::DiskJob;
use tokio::time::Instant;

use crate::node::Node;

/// Delay from startup to the first scan.
pub(crate) const FIRST_SCAN_DELAY: Duration = Duration::from_secs(15 * 60);
/// Interval between the starts of two scans.
const SCAN_INTERVAL: Duration = Duration::from_secs(24 * 3600);
/// A retry scans all accounts again.
const SCHEDULE: Schedule = Schedule::new(JobName::Expiry, Duration::from_mins(2), Duration::from_hours(4))
    .starting_after(FIRST_SCAN_DELAY);
/// Maximum number of entries that prune an account's records of expunged messages in one scan. It suffices for all that an account can have.
const PRUNING_ENTRIES_MAX: usize = 2048;

/// Retention periods for Trash and Junk; `None` keeps messages indefinitely.
#[derive(Clone, Copy, Debug, Default)]
pub struct Retention {
    /// For the `\Trash` mailbox.
    pub trash: Option<Duration>,
    /// For the `\Junk` mailbox.
    pub junk: Option<Duration>,
}

impl Retention {
    /// Returns the cutoff for each special use: messages saved before it expire.
    fn cutoffs(self, now: Timestamp) -> Vec<(SpecialUse, Timestamp)> {
        let periods = [(SpecialUse::TRASH, self.trash), (SpecialUse::JUNK, self.junk)];
        periods
            .iter()
            .filter_map(|(special_use, period)| Some((*special_use, now.before((*period)?))))
            .collect()
    }
}

/// What the scan has found in one account.
#[derive(Default)]
struct Expired {
    /// Messages expunged from Trash and Junk.
    messages: u64,
    /// Bytes of deleted messages that are still recoverable.
    deleted_bytes: u64,
}

impl Node {
    /// Starts the daily scan. One that is interrupted is made up for after the next start.
    pub(crate) fn spawn_expiry(&self, runner: &mut Runner) {
        let node = self.clone();
        runner.spawn(SCHEDULE, move || {
            let node = node.clone();
            async move {
                let began = Instant::now();
                node.expire_messages().await?;
                Ok(SCAN_INTERVAL.saturating_sub(began.elapsed()))
            }
        });
    }

    /// Expunges expired messages from Trash and Junk and purges expired deleted mail, in all accounts that this node
    /// leads. Returns the number of messages expunged from Trash and Junk.
    ///
    /// # Errors
    /// The first failure. It keeps no other account from being scanned.
    pub async fn expire_messages(&self) -> Result<u64, RoundError> {
        let cutoffs = self.options.retention.cutoffs(self.store.environment().expiry_now());
        let mut messages = 0;
        let mut deleted_bytes = 0;
        let mut failures = GroupFailures::default();
        for group in self.store.replication().groups() {
            if !self.store.replication().leads(group) {
                continue;
            }
            let mut walk = self.store.walk(group, DiskJob::Expiry);
            while let Some(expired) = walk.next(|owner| self.expire_account(owner, &cutoffs)).await {
                messages += expired.messages;
                deleted_bytes += expired.deleted_bytes;
            }
            if let Err(failure) = walk.finish() {
                failure.report(group, &mut failures);
            }
        }
        if messages > 0 {
            tracing::info!(messages, "auto-expunged messages from Trash and Junk");
        }
        self.counters.record_deleted_bytes(deleted_bytes);
        failures.into_result().map(|()| messages)
    }

    async fn expire_account(
        &self,
        owner: Owner,
        cutoffs: &[(SpecialUse, Timestamp)],
    ) -> Result<Expired, StoreError> {
        let Owner { group, account } = owner;
        let mut expired = Expired::default();
        // An abandoned history may have taken a message out of Trash.
        if self.backups.awaits_changes_of(account) {
            return Ok(expired);
        }
        let subject = Subject::Account(account);
        let cutoffs = cutoffs.to_vec();
        // A slightly stale read is harmless: applying the entry determines what expires.
        let mailboxes = self.store.query_local(CallCost::Short, group, subject.clone(), move |rows| {
            read::expired_mailboxes(rows, &cutoffs).map_err(StoreError::from)
        });
        for (mailbox, saved_before) in mailboxes.await? {
            let expire = Command::Message(MessageCommand::Expire(Expire { mailbox, saved_before }));
            let removed = self.expire_all(&subject, expire).await?;
            self.counters.expired(removed);
            expired.messages += removed;
        }
        expired.deleted_bytes = self.expire_deleted(group, &subject).await?;
        self.prune_expunged(group, &subject).await?;
        self.expire_history(group, subject).await?;
        Ok(expired)
    }

    /// Prunes the records of expunged messages, which are kept briefly for open sessions and keep bodies and extracts from being swept.
    /// Every entry of an account prunes some, but an idle account has no entries.
    async fn prune_expunged(&self, group: GroupId, subject: &Subject) -> Result<(), StoreError> {
        // No entry prunes while the clock is doubted.
        if self.store.environment().clock_doubt().is_some() {
            return Ok(());
        }
        let now = self.store.environment().expiry_now();
        for _ in 0..PRUNING_ENTRIES_MAX {
            let is_due = self.store.query_local(CallCost::Short, group, subject.clone(), move |rows| {
                Ok(read::has_stale_expunged(rows, now)?)
            });
            if !is_due.await? {
                break;
            }
            // This command changes nothing else that is not due.
            let prune = Command::Account(AccountCommand::Support(SupportCommand::PruneHistory));
            self.store.propose_for(subject.clone(), None, prune).await?;
        }
        Ok(())
    }

    /// Prunes the history of an account that no entry has pruned, or erases it if it is switched off.
    async fn expire_history(&self, group: GroupId, subject: Subject) -> Result<(), StoreError> {
        let now = self.store.environment().expiry_now();
        let horizon = self.store.history_retention().map(|retention| now.before(retention));
        let is_due = self.store.query_local(CallCost::Short, group, subject.clone(), move |rows| {
            Ok(read::is_history_overdue(rows, horizon)?)
        });
        if is_due.await? {
            let prune = Command::Account(AccountCommand::Support(SupportCommand::PruneHistory));
            self.store.propose_for(subject, None, prune).await?;
        }
        Ok(())
    }

    /// Purges deleted mail past its retention. Returns the size in bytes of the account's deleted mail before the
    /// purge.
    async fn expire_deleted(&self, group: GroupId, subject: &Subject) -> Result<u64, StoreError> {
        let UndeleteOptions { retention, self_service } = &self.options.undelete;
        let now = self.store.environment().expiry_now();
        // If undelete was disabled, everything retained earlier is purged now.
        let deleted_before = retention.map_or(now, |retention| now.before(retention));
        let mailbox = if retention.is_some() { self_service.mailbox.clone() } else { None };
        let name = mailbox.clone();
        let lookup = self.store.query_local(CallCost::Short, group, subject.clone(), move |rows| {
            read::deleted_maintenance_status(rows, deleted_before, name.as_ref()).map_err(StoreError::from)
        });
        let (bytes, is_due) = lookup.await?;
        if is_due {
            let expire = Command::Undelete(UndeleteCommand::Expire { deleted_before, mailbox });
            self.expire_all(subject, expire).await?;
        }
        Ok(bytes)
    }

    /// Repeats a batched expiry command until nothing is left. Returns the number of messages removed.
    async fn expire_all(&self, subject: &Subject, expire: Command) -> Result<u64, StoreError> {
        let mut messages = 0;
        loop {
            let reply = self.store.propose_for(subject.clone(), None, expire.clone()).await?;
            let Reply::Expunged(expunged) = reply else {
                return Ok(messages);
            };
            if let (Subject::Account(account), Command::Message(MessageCommand::Expire(expire))) =
                (subject, &expire)
            {
                let event = MailEvent {
                    mailbox_id: Some(expire.mailbox),
                    uids: Some(expunged.uids.clone()),
                    ..MailEvent::new("expunged", "auto-expunge")
                };
                event.log(*account);
            }
            messages += expunged.uids.len();
            if expunged.uids.len() < EXPIRED_MESSAGES_MAX {
                return Ok(messages);
            }
        }
    }
}
