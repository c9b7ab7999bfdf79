//! Keeps mail that the user has deleted or moved from returning unnoticed under a new source UID.
//!
//! The cluster records the local UID of every imported message, but not its content. When the source's UIDs change,
//! each recorded UID without a message is a *vacancy*. A message with a copy in undelete or in another mailbox is
//! linked to a vacancy instead of being stored. Without both a vacancy and a copy, nothing proves that the user removed
//! it, so it is stored and reported.

use mailstore::import::tracked::{ImportStep, UidMap};
use mailstore::ports::MessageWithContent;
use mailstore::{MailboxId, StoreError, Uid, UidSet};

use super::{AccountWriter, Protocol};
use crate::account::departed::Departed;
use crate::account::target::local_uids;
use crate::error::ImportError;
use crate::report::Finding;
use crate::source::Alteration;
use crate::target::Added;
use crate::uids;

/// What one run knows of the mail that left a mailbox.
#[derive(Default)]
pub(super) struct Returning {
    /// Whether an earlier run imported the mailbox and it no longer exists locally.
    was_deleted: bool,
    /// Local UIDs that this run has unlinked from stale source UIDs.
    pub(super) unlinked: UidSet,
    vacancies: UidSet,
    departed: Departed,
    /// Source UIDs of the messages that were linked to vacancies.
    withheld: UidSet,
    /// Source UIDs of the messages stored since the source's UIDs changed.
    stored: UidSet,
}

impl Returning {
    pub(super) fn new(was_deleted: bool) -> Self {
        Self { was_deleted, ..Self::default() }
    }
}

impl AccountWriter {
    pub(super) async fn find_vacancies(&mut self) -> Result<(), StoreError> {
        let mut earlier = local_uids(&self.superseded);
        let renumbered =
            self.uids.iter().filter(|(_, local)| !earlier.is_empty() && !earlier.contains(**local));
        self.returning.stored = renumbered.map(|(uid, _)| *uid).collect();
        uids::add(&mut earlier, &self.returning.unlinked);
        let unclaimed = earlier.difference(&self.uids.values().copied().collect());
        if self.context.is_in_use() && !unclaimed.is_empty() {
            let existing = self.contents().await?.keys().copied().collect();
            self.returning.vacancies = unclaimed.difference(&existing);
        }
        Ok(())
    }

    /// Drops from a batch the messages that the user has removed from this mailbox, and marks those that they may have
    /// removed.
    pub(super) async fn withhold(
        &mut self,
        messages: &mut Vec<MessageWithContent>,
        added: &mut Added,
    ) -> Result<(), ImportError> {
        let context = &*self.context;
        if messages.is_empty() || !(context.is_supplement || (context.is_in_use() && context.has_imported)) {
            return Ok(());
        }
        let returning = &mut self.returning;
        let candidates = context.candidates().await?;
        let copies = returning.departed.among(&context.account, self.id, candidates, messages).await?;
        if context.is_supplement {
            messages.retain(|message| message.uid.is_none_or(|uid| !copies.contains(uid)));
            returning.withheld.extend(copies.iter());
            added.present.extend(copies.iter());
            return Ok(());
        }
        // A forced run puts messages into undelete itself, so a copy there proves nothing.
        let links = if context.force {
            UidMap::new()
        } else {
            copies.iter().zip(returning.vacancies.iter()).collect()
        };
        returning.vacancies = returning.vacancies.difference(&links.values().copied().collect());
        messages.retain(|message| message.uid.is_none_or(|uid| !links.contains_key(&uid)));
        for uid in messages.iter().filter_map(|message| message.uid) {
            let reason = if returning.was_deleted {
                "stored again, although the mailbox was deleted here"
            } else if copies.contains(uid) {
                "stored, although an identical message was deleted here or is in another mailbox"
            } else {
                returning.stored.insert(uid);
                continue;
            };
            added.altered.push((uid, Alteration::new(reason)));
        }
        returning.withheld.extend(links.keys().copied());
        added.present.extend(links.keys().copied());
        Ok(self.link(links).await?)
    }

    pub(super) fn returning_findings(&self) -> Vec<Finding> {
        let Returning { vacancies, withheld, stored, .. } = &self.returning;
        let subject = |uids| format!("{} UID {}", self.mailbox.name, uids::written(uids));
        let mut findings = Vec::new();
        if !withheld.is_empty() {
            findings.push(Finding::notice(subject(withheld), "not stored again: deleted or moved here"));
        }
        if !vacancies.is_empty() && !stored.is_empty() {
            let reason = format!(
                "stored, but up to {} of them may have been deleted here before: the source's UIDs changed, and no copy is \
                 left to compare them with",
                vacancies.len().min(stored.len())
            );
            findings.push(Finding::changed(subject(stored), reason));
        }
        findings
    }

    /// Forgets the vacancies of superseded origins, so that later mail is not suspected. Only after a complete run.
    pub(super) async fn forget_vacancies(&self, mailbox: MailboxId) -> Result<(), StoreError> {
        if !matches!(self.protocol, Protocol::Tracked(_)) || self.superseded.is_empty() {
            return Ok(());
        }
        let contents = self.context.account.list(mailbox, Uid::MIN).await?;
        for record in &self.superseded {
            let uids: UidSet = record
                .uids
                .iter()
                .filter(|(_, local)| !contents.contains_key(local))
                .map(|(uid, _)| *uid)
                .collect();
            if !uids.is_empty() {
                self.context.step(&record.origin, ImportStep::Unlink { mailbox, uids }).await?;
            }
        }
        Ok(())
    }
}
