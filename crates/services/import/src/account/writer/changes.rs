//! Applies the flag changes and removals of the source, as far as the account allows them.

use std::collections::BTreeSet;

use mailstore::flags::NamedFlags;
use mailstore::import::tracked::ImportStep;
use mailstore::limits::IMPORT_MESSAGES_MAX;
use mailstore::plural::counted;
use mailstore::{MailboxId, StoreError, Uid, UidSet};

use super::{AccountWriter, Protocol};
use crate::account::Account;
use crate::account::compare::{Expected, are_same};
use crate::account::target::{IN_USE, local_uids};
use crate::report::{Finding, Part};
use crate::target::Outcome;

impl AccountWriter {
    /// Applies changes. Returns false if the account came into use during the run.
    async fn change(&self, flags: Vec<(Uid, NamedFlags)>, gone: UidSet) -> Result<bool, StoreError> {
        match (&self.protocol, self.id) {
            (Protocol::Tracked(origin), Some(mailbox)) => {
                self.context.change(origin, ImportStep::Changes { mailbox, flags, gone }).await
            }
            (Protocol::Untracked, Some(mailbox)) => {
                let Account { storage, selector } = &self.context.account;
                storage.import_changes(selector, mailbox, flags, UidSet::new()).await.map(|()| true)
            }
            (Protocol::DryRun, _) | (_, None) => Ok(true),
        }
    }

    pub(super) async fn update_flags(
        &mut self,
        flags: Vec<(Uid, NamedFlags)>,
        outcome: &mut Outcome,
    ) -> Result<(), StoreError> {
        let mut changed = Vec::new();
        let mut expected = Vec::new();
        let mut obstacle = self.context.change_obstacle();
        let mut dropped = BTreeSet::new();
        for (uid, mut flags) in flags {
            let Some(local) = self.uids.get(&uid).copied() else {
                continue;
            };
            let Some(held) = self.contents().await?.get(&local).map(|held| held.flags.clone()) else {
                continue;
            };
            let alterations = self.limit_keywords(&mut flags);
            if obstacle.is_none() {
                dropped.extend(alterations.into_iter().map(|alteration| alteration.reason));
            }
            if !are_same(&flags, &held) {
                expected.push(Expected { uid: local, flags: Some(flags.clone()), size: None });
                changed.push((uid, flags));
            }
        }
        for chunk in changed.chunks(IMPORT_MESSAGES_MAX) {
            if obstacle.is_none() && !self.change(chunk.to_vec(), UidSet::new()).await? {
                obstacle = Some(IN_USE);
            }
        }
        let name = &self.mailbox.name;
        outcome
            .findings
            .extend(dropped.iter().map(|reason| Finding::changed(name, reason).about(Part::Keywords)));
        match obstacle {
            Some(why) if !changed.is_empty() => outcome.defer(
                name,
                format!(
                    "kept the flags of {}, although they differ from the source: {why}",
                    counted(changed.len(), "message")
                ),
            ),
            Some(_) | None => self.expected.append(&mut expected),
        }
        Ok(())
    }

    /// Decides whether to remove the messages that were imported under an earlier UIDVALIDITY and that the source no longer has.
    pub(super) async fn check_superseded(
        &mut self,
        id: MailboxId,
        is_complete: bool,
        outcome: &mut Outcome,
    ) -> Result<(), StoreError> {
        let current: UidSet = self.uids.values().copied().collect();
        let left = local_uids(&self.superseded).difference(&current).difference(&self.foreign);
        let count = if left.is_empty() { 0 } else { self.context.existing(id, &left).await? };
        if count == 0 {
            return Ok(());
        }
        let obstacle = match (self.context.follow_source, is_complete) {
            (false, _) => Some("--follow-source removes them"),
            (true, false) => Some("the mailbox was not copied completely"),
            (true, true) => self.context.removal_obstacle(),
        };
        match obstacle {
            Some(why) => self.keep_superseded(count, why, outcome),
            None => (self.retirable, outcome.superseded) = (count, count),
        }
        Ok(())
    }

    /// Removes the messages that [`check_superseded`](Self::check_superseded) has released.
    pub(super) async fn retire_superseded(&self, outcome: &mut Outcome) -> Result<(), StoreError> {
        let writes = self.retirable > 0 && matches!(self.protocol, Protocol::Tracked(_));
        match self.id {
            Some(id) if writes && !self.context.retire(id, &self.superseded).await? => {
                self.keep_superseded(self.retirable, IN_USE, outcome);
            }
            Some(_) | None => outcome.removed += self.retirable,
        }
        Ok(())
    }

    fn keep_superseded(&self, count: u64, why: &str, outcome: &mut Outcome) {
        let count = counted(count, "message");
        let reason = format!("kept {count} from before the source changed its UIDVALIDITY: {why}");
        outcome.defer(&self.mailbox.name, reason);
    }

    /// Removes the messages that the source no longer has.
    pub(super) async fn remove_gone(
        &mut self,
        gone: &UidSet,
        outcome: &mut Outcome,
    ) -> Result<(), StoreError> {
        let local: Vec<Uid> = gone.iter().filter_map(|uid| self.uids.get(&uid).copied()).collect();
        if local.is_empty() {
            return Ok(());
        }
        let contents = self.contents().await?;
        let count = local.iter().filter(|uid| contents.contains_key(uid)).count() as u64;
        let mut obstacle = self.context.removal_obstacle();
        if obstacle.is_none() && !self.change(Vec::new(), gone.clone()).await? {
            obstacle = Some(IN_USE);
        }
        match obstacle {
            Some(why) if count > 0 => outcome.defer(
                &self.mailbox.name,
                format!("kept {} that the source no longer has: {why}", counted(count, "message")),
            ),
            Some(_) | None => outcome.removed += count,
        }
        Ok(())
    }
}
