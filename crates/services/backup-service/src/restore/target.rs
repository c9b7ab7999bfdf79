//! The target account of a restore, and its progress report.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::Arc;

use backup::AccountState;
use mailstore::account::Account;
use mailstore::address::Address;
use mailstore::ports::AccountSelector;
use mailstore::ports::backup::RestoreProgress;
use mailstore::time::Timestamp;
use mailstore::{AccountId, MailboxId, Rejection, StoreError, UidSet};
use mailstore_engine::rows::MemoryRows;
use parking_lot::Mutex;

use super::counterparts::Counterparts;
use super::messages::Messages;
use super::present::Present;
use super::setting::Setting;
use crate::service::{ProgressSender, send_progress};
use crate::show::SAVED_WHILE_RESTORING;

/// Bytes of failures that are listed for one account, so that its last step fits into a gRPC message.
const FAILURES_BYTES_MAX: usize = 1024 * 1024;
/// Ranges of UIDs that one failure lists.
const UID_RANGES_MAX: usize = 1_000;

pub(super) struct Target {
    /// All zeros until the account exists, which in a dry run it may never.
    pub(super) id: AccountId,
    /// What the account had before the restore.
    pub(super) rows: MemoryRows,
    /// The saved state that a partial restore put into it, if the backup still has that state.
    pub(super) base: Option<MemoryRows>,
    /// The mailboxes that an earlier restore of the same account created.
    pub(super) counterparts: Counterparts,
    /// The saved mailboxes whose counterparts in a catch-up only have their names.
    pub(super) namesakes: BTreeSet<MailboxId>,
    /// Whether the account's last securing is a catch-up's repetition of the saved one.
    pub(super) is_secured_again: bool,
    /// Whether the target is a copy of an account that is still served, whose user must not be able to open it.
    pub(super) withholds_passwords: bool,
    /// The current address of each grantee that has an account here, by its label in the saved ACLs.
    pub(super) grantees: BTreeMap<Address, Address>,
    /// If a finished restore is repeated: the messages that are still where it put them, by saved mailbox.
    pub(super) unmoved: BTreeMap<MailboxId, Messages>,
    /// All other messages, in that case.
    pub(super) elsewhere: Option<Arc<Mutex<Present>>>,
    /// Whether `base` is older than the one that is being restored.
    pub(super) is_outdated: bool,
    /// Whether something is left out that repeating the restore may add.
    pub(super) is_partial: bool,
    /// Whether the restore's last entry has also released the lease.
    pub(super) has_ended_lease: bool,
    /// The counts so far. Failures and notes are sent with the last step only.
    pub(super) step: RestoreProgress,
    failures: Vec<String>,
    notes: Vec<String>,
    changes: Vec<String>,
    conflicts: Vec<String>,
    progress: ProgressSender<RestoreProgress>,
}

impl Target {
    pub(super) fn new(
        address: Option<Address>,
        as_of: Timestamp,
        progress: ProgressSender<RestoreProgress>,
    ) -> Self {
        Self {
            id: AccountId([0; 16]),
            rows: MemoryRows::new(),
            base: None,
            counterparts: Counterparts::new(),
            namesakes: BTreeSet::new(),
            is_secured_again: false,
            withholds_passwords: false,
            grantees: BTreeMap::new(),
            unmoved: BTreeMap::new(),
            elsewhere: None,
            is_outdated: false,
            is_partial: false,
            has_ended_lease: false,
            step: RestoreProgress { address, as_of, ..RestoreProgress::default() },
            failures: Vec::new(),
            notes: Vec::new(),
            changes: Vec::new(),
            conflicts: Vec::new(),
            progress,
        }
    }

    pub(super) fn selector(&self) -> AccountSelector {
        AccountSelector::Id(self.id)
    }

    /// Returns whether a setting is left out because it is a password.
    pub(super) fn withholds(&self, setting: &Setting) -> bool {
        self.withholds_passwords
            && matches!(setting, Setting::Password | Setting::TemporaryPassword | Setting::AppPassword(_))
    }

    /// Lists something that was not restored. This makes the exit code non-zero.
    pub(super) fn fail(&mut self, failure: String) {
        self.failures.push(failure);
    }

    /// Lists something that a catch-up changes.
    pub(super) fn changed(&mut self, what: String) {
        self.changes.push(what);
    }

    /// Lists a change of the abandoned history that a catch-up leaves to the operator. Repeating the command would not apply it.
    pub(super) fn conflict(&mut self, conflict: String) {
        tracing::info!(account = %self.id, conflict, "the catch-up leaves out a change of the abandoned history");
        self.conflicts.push(conflict);
    }

    /// Lists a catch-up's change by its outcome: a rejected one is a conflict.
    pub(super) fn record(&mut self, what: &str, outcome: Result<(), StoreError>) -> Result<(), StoreError> {
        match outcome {
            Ok(()) => self.changed(what.to_owned()),
            Err(StoreError::Rejected(rejection)) if rejection != Rejection::OutcomeUnknown => {
                self.conflict(format!("{what}: {rejection}"))
            }
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Returns the conflicts so far as a step of their own, if there are any.
    pub(super) fn conflicts(&self) -> Option<RestoreProgress> {
        (!self.conflicts.is_empty()).then(|| RestoreProgress {
            address: self.step.address.clone(),
            as_of: self.step.as_of,
            is_done: true,
            conflicts: bounded(&self.conflicts, "conflicts"),
            ..RestoreProgress::default()
        })
    }

    pub(super) fn clear_conflicts(&mut self) {
        self.conflicts.clear();
    }

    /// Turns the failures into conflicts.
    pub(super) fn accept_failures(&mut self) {
        std::mem::take(&mut self.failures).into_iter().for_each(|failure| self.conflict(failure));
    }

    /// Returns whether the last step would say nothing.
    pub(super) fn is_blank(&self) -> bool {
        let lists = [&self.failures, &self.notes, &self.changes, &self.conflicts];
        lists.iter().all(|list| list.is_empty()) && self.step.messages + self.step.present == 0
    }

    pub(super) fn has_failures(&self) -> bool {
        !self.failures.is_empty()
    }

    pub(super) fn has_notes(&self) -> bool {
        !self.notes.is_empty()
    }

    /// Lists something that a restore of this kind changes or leaves out by design.
    pub(super) fn note(&mut self, note: &str) {
        if self.notes.iter().all(|other| other != note) {
            self.notes.push(note.to_owned());
        }
    }

    /// Lists why the saved account may be incomplete.
    pub(super) fn record_damage(&mut self, saved: &AccountState, account: &Account) {
        self.failures.extend(saved.damage.iter().map(ToString::to_string));
        self.is_partial = !saved.damage.is_empty() || account.is_being_restored();
        if account.is_being_restored() {
            self.fail(SAVED_WHILE_RESTORING.to_owned());
        } else if account.restoration.is_some_and(|earlier| earlier.partial_at.is_some()) {
            self.note("the saved account came from a partial restore, and lacks what that one lacked");
        }
        self.step.lost += saved.lost_messages;
        if saved.is_truncated {
            self.fail(
                "changes after the restored state cannot be read; more messages than counted may be missing"
                    .to_owned(),
            );
        }
    }

    pub(super) fn count_present(&mut self, messages: usize) {
        self.step.present += messages as u64;
        self.step.waiting = self.step.waiting.saturating_sub(messages as u64);
    }

    /// Reports progress.
    pub(super) async fn report_progress(&mut self) -> Result<(), StoreError> {
        send_progress(&mut self.progress, self.step.clone()).await
    }

    /// Reports what the restore waits for.
    pub(super) async fn report_waiting(&mut self, reason: &str) -> Result<(), StoreError> {
        let step = RestoreProgress { notes: vec![reason.to_owned()], ..self.step.clone() };
        send_progress(&mut self.progress, step).await
    }

    /// Sends the final report. Messages that were not attempted because of an error count as failed.
    pub(super) async fn finish(mut self, error: Option<&StoreError>) -> Result<(), StoreError> {
        let mut failures: Vec<String> = error.iter().map(ToString::to_string).collect();
        failures.extend(bounded(&self.failures, "failures"));
        let step = RestoreProgress {
            is_done: true,
            refused: self.step.refused + self.step.waiting,
            waiting: 0,
            failures,
            notes: self.notes,
            changes: bounded(&self.changes, "changes"),
            conflicts: bounded(&self.conflicts, "conflicts"),
            ..self.step
        };
        send_progress(&mut self.progress, step).await
    }
}

/// Returns the distinct lines that fit into a step.
fn bounded(lines: &[String], what: &str) -> Vec<String> {
    let mut seen = HashSet::new();
    let mut listed = Vec::new();
    let mut bytes = 0;
    for line in lines.iter().filter(|line| seen.insert(*line)) {
        bytes += line.len();
        if bytes <= FAILURES_BYTES_MAX {
            listed.push(line.clone());
        }
    }
    let omitted = seen.len() - listed.len();
    if omitted > 0 {
        listed.push(format!("{omitted} more {what} are not listed"));
    }
    listed
}

/// Formats UIDs as an IMAP sequence set.
pub(super) fn uid_list(uids: &UidSet) -> String {
    let ranges = uids.ranges().take(UID_RANGES_MAX).map(|(first, last)| {
        if first == last { first.get().to_string() } else { format!("{}:{}", first.get(), last.get()) }
    });
    let more = (uids.ranges().len() > UID_RANGES_MAX).then(|| "...".to_owned());
    ranges.chain(more).collect::<Vec<_>>().join(",")
}
