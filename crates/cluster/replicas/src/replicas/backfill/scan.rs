//! Finds the bodies that a replica's rows reference but that are missing locally.
//!
//! All rows are scanned once. From then on the log shows which accounts need another scan, so that the work scales with
//! the number of new entries and not with the size of the accounts. Where the log has been purged, the accounts that
//! have changed since are scanned.

use std::collections::BTreeSet;
use std::sync::Arc;

use consensus::{Group, LogPosition, MailMachine, mail_subject};
use mailstore::command::{Command, Subject};
use mailstore::slots::{RowsCommand, SlotState, SlotStep};
use mailstore::{AccountId, BlobId, GroupId, Slot, StoreError};
use mailstore_engine::read;

use super::{Backfill, Replicas};

/// Bytes of the log read at a time.
const LOG_BYTES_MAX: usize = 1024 * 1024;

/// The accounts that may lack bodies.
enum Suspects {
    /// These, among the accounts changed by entries up to this position.
    InLog(Logged, LogPosition),
    /// The accounts that have changed after this position, from which the log does not continue.
    ChangedAfter(LogPosition),
    All,
}

/// What entries have added.
#[derive(Default)]
struct Logged {
    /// The accounts whose rows have arrived from another group.
    installed: BTreeSet<AccountId>,
    /// The bodies that are not here.
    absent: Vec<(AccountId, BlobId)>,
}

impl Replicas {
    /// Adds the blobs found missing since the last scan to `fill`.
    pub(super) async fn scan(
        &self,
        group: &Arc<Group<MailMachine>>,
        fill: &mut Backfill,
    ) -> Result<(), StoreError> {
        if fill.checked.is_some() && fill.checked == group.applied() && !fill.is_recheck_due {
            return Ok(());
        }
        let mut stable = self.stable_rows(group).await?;
        let applied = stable.applied;
        let mut is_full_scan = false;
        let mut is_recheck = fill.is_recheck_due;
        let is_standby = self.is_standby(group.id());
        let mut missing = BTreeSet::new();
        let mut owners = Vec::new();
        let (mut accounts, checked) = match self.suspects(group, fill.checked, applied).await? {
            // It lacks every new body, and reading the whole account for each would cost more than the rare one that is not needed.
            Suspects::InLog(logged, checked) if is_standby => {
                (owners, missing) = logged.absent.into_iter().unzip();
                (logged.installed, checked)
            }
            Suspects::InLog(Logged { mut installed, absent }, checked) => {
                installed.extend(absent.into_iter().map(|(account, _)| account));
                (installed, checked)
            }
            // Taking over a slot does not change its accounts, so only a full scan finds those that were skipped.
            Suspects::ChangedAfter(checked) if Some(checked) <= stable.snapshot && !fill.has_skipped => {
                is_recheck |= fill.unowned.is_empty();
                let changed = self.changed_accounts(group, Some(checked.index), &mut stable);
                (changed.await?, applied)
            }
            Suspects::ChangedAfter(_) | Suspects::All => {
                tracing::debug!(group = group.id().0, "checking all accounts for missing bodies");
                is_full_scan = true;
                (self.changed_accounts(group, None, &mut stable).await?, applied)
            }
        };
        if is_recheck {
            accounts.extend(&fill.owners);
        }
        let suspected = accounts.len();
        let foreign = if accounts.is_empty() { BTreeSet::new() } else { self.foreign_slots(group).await? };
        if group.votes() || is_standby {
            accounts.retain(|account| !foreign.contains(&account.slot()));
        }
        let has_skipped = accounts.len() < suspected;
        let mut needed = BTreeSet::new();
        for account in accounts {
            let referenced = self.stable_blobs(group, account, &mut stable).await?;
            let absent = self.missing_among(group.id(), referenced).await?;
            if !foreign.contains(&account.slot()) {
                needed.extend(absent.intersection(&fill.lost));
            }
            if !absent.is_empty() {
                missing.extend(absent);
                owners.push(account);
            }
        }
        if is_full_scan || is_recheck {
            fill.forget_missing();
            fill.still_needed = needed;
        }
        fill.missing.extend(missing.difference(&fill.lost));
        fill.owners.extend(owners);
        fill.has_skipped = has_skipped || fill.has_skipped && !is_full_scan;
        fill.checked = Some(checked);
        Ok(())
    }

    /// Reads the log after `checked`, up to about `end`. An account that it names may lack a body, which only its rows
    /// can confirm: the entry may have been rejected, or the message expunged since.
    async fn suspects(
        &self,
        group: &Group<MailMachine>,
        checked: Option<LogPosition>,
        end: LogPosition,
    ) -> Result<Suspects, StoreError> {
        let Some(start) = checked else {
            return Ok(Suspects::All);
        };
        let mut logged = Logged::default();
        let mut checked = start;
        while checked < end {
            let entries = group.applied_after(checked, LOG_BYTES_MAX).await;
            let Some(entries) = entries.map_err(|error| self.store_error(&error))? else {
                return Ok(Suspects::ChangedAfter(start));
            };
            let Some((last, _)) = entries.last() else { break };
            checked = *last;
            let mut added = Vec::new();
            for entry in entries.iter().filter_map(|(_, entry)| entry.as_ref()) {
                match (&entry.subject, &entry.command) {
                    (_, Command::Slots(slots)) if slots.step == SlotStep::Own => return Ok(Suspects::All),
                    (Subject::Account(account), Command::Rows(RowsCommand::Install(_))) => {
                        logged.installed.insert(*account);
                    }
                    (Subject::Account(account), command) => {
                        added.extend(command.stored_blobs().into_iter().map(|blob| (*account, blob)));
                    }
                    _ => {}
                }
            }
            let blobs = added.iter().map(|(_, blob)| *blob).collect();
            let missing = self.missing_among(group.id(), blobs).await?;
            added.retain(|(_, blob)| missing.contains(blob));
            logged.absent.extend(added);
        }
        Ok(Suspects::InLog(logged, checked))
    }

    /// Returns those of the blobs that are not stored here.
    pub(crate) async fn missing_among(
        &self,
        group: GroupId,
        mut blobs: Vec<BlobId>,
    ) -> Result<BTreeSet<BlobId>, StoreError> {
        if blobs.is_empty() {
            return Ok(BTreeSet::new());
        }
        let content = self.inner.content.clone();
        let look_up = move || {
            // In this order, neighbours share a page of the index.
            blobs.sort_unstable();
            blobs.dedup();
            let lacking = content.lacking(group, blobs);
            lacking.map(|blobs| blobs.into_iter().collect::<BTreeSet<_>>())
        };
        let missing = self.inner.blocking.run(look_up).await;
        missing.map_err(|error| self.store_error(&error))?
    }

    /// Returns the slots whose bodies are in another group: during a move, rows arrive before their bodies, and the
    /// source keeps its rows for a while afterwards.
    pub(crate) async fn foreign_slots(
        &self,
        group: &Group<MailMachine>,
    ) -> Result<BTreeSet<Slot>, StoreError> {
        let states = group.read(mail_subject(&Subject::Header), |header| read::slot_states(header));
        let states = states.await.map_err(|error| self.store_error(&error))??;
        let foreign = states.into_iter().filter(|(_, state)| match state {
            SlotState::Arriving { .. } | SlotState::Released { .. } => true,
            SlotState::Owned { .. } | SlotState::Frozen { .. } => false,
        });
        Ok(foreign.map(|(slot, _)| slot).collect())
    }
}
