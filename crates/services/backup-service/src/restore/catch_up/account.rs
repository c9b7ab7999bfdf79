//! Takes one account through a stage.

use account_store::tables;
use futures::future::BoxFuture;
use mailstore::account::Account;
use mailstore::command::{AccountCommand, Command};
use mailstore::numbering::NumberingCommand;
use mailstore::{AccountId, StoreError};
use mailstore_engine::read;
use mailstore_engine::rows::MemoryRows;

use super::marks::Mark;
use super::saved_group::SavedGroup;
use super::{CatchUp, Stage, mailboxes, settings};
use crate::error::store_error;
use crate::identity::continues;
use crate::restore::Saved;
use crate::restore::lease::RestoreLease;
use crate::restore::removed::purge_time;
use crate::restore::successor::is_served;
use crate::restore::target::Target;
use crate::show::own_mailboxes;

const UNFINISHED: &str = "a recovery has interrupted its restore; repeat that, unless it was a catch-up";

/// An account in the backup. Its present rows are those of the [`Target`].
#[derive(Clone, Copy)]
pub(super) struct Sides<'a> {
    /// The account's last state in the abandoned history.
    pub(super) saved: Saved<'a>,
    /// The account's rows at the fork, if it existed and the backup has them.
    pub(super) at_fork: Option<&'a MemoryRows>,
    /// The account's rows at the fork, if the abandoned history is known to descend from them.
    pub(super) ancestor: Option<&'a MemoryRows>,
    /// The rows from which `restore --all` has created the present account, if the history is another cluster's.
    pub(super) restored: Option<&'a MemoryRows>,
}

impl Sides<'_> {
    pub(super) fn ancestor_account(&self) -> Result<Option<Account>, StoreError> {
        self.ancestor.map(|rows| tables::account(rows)).transpose()
    }
}

impl CatchUp<'_> {
    /// Takes an account through a stage, and reports the outcome. Fails only if that cannot be reported.
    pub(super) fn visit<'a>(
        &'a self,
        group: &'a SavedGroup,
        id: AccountId,
        stage: Stage,
    ) -> BoxFuture<'a, Result<(), StoreError>> {
        Box::pin(async move {
            let address = group.last.address_of(id).cloned();
            let mut target = Target::new(address, group.last.as_of(), self.restorer.progress.clone());
            target.id = id;
            let outcome = self.read_and_merge(&mut target, group, stage).await;
            self.pass.keep_conflicts(&mut target).await?;
            if outcome.is_err() || target.has_failures() {
                self.pass.fails(target.id, group.addresses_of(id).await);
                let mut findings = self.findings.lock();
                findings.failed_accounts.insert(id);
                findings.failed_groups.insert(group.id);
            }
            if outcome.is_ok() && target.is_blank() {
                target.report_progress().await
            } else {
                target.finish(outcome.as_ref().err()).await
            }
        })
    }

    async fn read_and_merge(
        &self,
        target: &mut Target,
        group: &SavedGroup,
        stage: Stage,
    ) -> Result<(), StoreError> {
        let id = target.id;
        if group.has_released(id).map_err(store_error)? {
            return Ok(());
        }
        let at_fork = group.account_at_fork(id).await.map_err(store_error)?;
        let ancestor = if group.includes_fork { at_fork.as_ref() } else { None };
        let Some(state) = &group.last.account(id).await.map_err(store_error)? else {
            return match ancestor {
                Some(ancestor) if stage == Stage::Access && group.last.damage().is_empty() => {
                    self.close_purged(target, ancestor).await
                }
                Some(_) | None => Ok(()),
            };
        };
        let account = &tables::account(&state.rows)?;
        target.step.address = Some(account.address.clone());
        // It has never served in that history. What was being restored into it is in an earlier one, or in another backup.
        if account.is_being_restored() {
            if stage == Stage::Mail {
                target.note(UNFINISHED);
            }
            return Ok(());
        }
        let saved = Saved {
            id,
            account,
            state,
            group: &group.last,
            known: self.restorer.known(state, None),
            purge_after: purge_time(account),
        };
        // Damage can leave a state from before the fork, which would undo later changes.
        let is_older = state.is_truncated && read::applied_index(&state.rows)? < group.common_index;
        if is_older {
            target.record_damage(state, account);
            return Ok(());
        }
        let sides = Sides { saved, at_fork: at_fork.as_ref(), ancestor, restored: None };
        if stage == Stage::Access {
            if !is_reconfigured(sides)? {
                return Ok(());
            }
            self.findings.lock().reconfigured.entry(group.id).or_default().insert(id);
        }
        self.merge_or_create(target, sides, group, stage).await
    }

    async fn merge_or_create(
        &self,
        target: &mut Target,
        sides: Sides<'_>,
        group: &SavedGroup,
        stage: Stage,
    ) -> Result<(), StoreError> {
        let Sides { saved, at_fork, .. } = sides;
        let Saved { id, account, .. } = saved;
        let present = self.present_account(account).await?;
        // An account that a catch-up has created is younger than the saved one with its ID.
        let is_created = |present: &Account| present.id == id && present.created != account.created;
        match present {
            Some(present) if at_fork.is_some() || !is_created(&present) => {
                let restored = self.restored_rows(group, id).await?;
                let sides = Sides { restored: restored.as_ref(), ..sides };
                Box::pin(self.merge(target, sides, &present, stage)).await
            }
            None if at_fork.is_some() || group.has_accounts => {
                if stage == Stage::Mail && is_served(account) {
                    target.conflict("purged here, so its changes are left out".to_owned());
                }
                Ok(())
            }
            present => Box::pin(self.create(target, saved, present, stage)).await,
        }
    }

    /// Returns the account with a saved one's ID, or else the one into which an operator has restored it.
    async fn present_account(&self, saved: &Account) -> Result<Option<Account>, StoreError> {
        let service = &self.restorer.service;
        match service.existing_account(saved.id).await? {
            None => {
                Ok(service.account_with(&saved.address).await?.filter(|holder| continues(holder, saved.id)))
            }
            same => Ok(same),
        }
    }

    async fn merge(
        &self,
        target: &mut Target,
        sides: Sides<'_>,
        present: &Account,
        stage: Stage,
    ) -> Result<(), StoreError> {
        target.id = present.id;
        if stage == Stage::Mail && is_served(present) && !self.is_dry_run() {
            // Two commands at once would both find a message missing.
            let lease = RestoreLease::acquire(self.restorer, present.id, target).await?;
            let merged = async { self.merge_stage(target, sides, stage).await.map(|()| false) };
            return lease.hold(Box::pin(merged)).await;
        }
        self.merge_stage(target, sides, stage).await
    }

    async fn merge_stage(
        &self,
        target: &mut Target,
        sides: Sides<'_>,
        stage: Stage,
    ) -> Result<(), StoreError> {
        self.read_present(target, sides).await?;
        let has_passed = |stage| self.is_marked(target, Mark::Passed(stage));
        if has_passed(Stage::Mail)? || has_passed(stage)? || !self.merge_removal(target, sides, stage).await?
        {
            return Ok(());
        }
        if !Self::check_converted(target, sides, stage)? {
            return Ok(());
        }
        let secured = self.merge_securing(target, sides, stage).await?;
        let sides = Sides { ancestor: secured.as_ref().or(sides.ancestor), ..sides };
        match stage {
            // A rename has a second turn.
            Stage::Addresses => return self.merge_address(target, sides, stage).await,
            Stage::Accounts => self.merge_address(target, sides, stage).await?,
            Stage::Mail => return Box::pin(self.finish(target, sides)).await,
            Stage::Access | Stage::Settings => {
                if stage == Stage::Settings {
                    self.merge_mailboxes(target, sides).await?;
                }
                self.merge_settings(target, sides, stage).await?;
                self.merge_rights(target, sides, stage).await?;
                Box::pin(self.merge_members(target, sides, stage)).await?;
            }
        }
        if self.has_failed(target, sides) {
            return Ok(());
        }
        self.mark(target, Mark::Passed(stage)).await
    }

    fn has_failed(&self, target: &Target, sides: Sides<'_>) -> bool {
        target.has_failures() || self.findings.lock().failed_accounts.contains(&sides.saved.id)
    }

    async fn finish(&self, target: &mut Target, sides: Sides<'_>) -> Result<(), StoreError> {
        // Otherwise a login could change the UIDs that the following commands name.
        if read::needs_renumbering(&target.rows)? {
            let renumber = Command::Account(AccountCommand::Numbering(NumberingCommand::Renumber));
            self.restorer.change(target, renumber).await?;
            self.read_present(target, sides).await?;
        }
        self.restorer.add_queue(target, sides.saved, sides.at_fork).await?;
        let transfer = read::next_transfer(&sides.saved.state.rows)?;
        if let Some(transfer) = transfer {
            target.fail(format!(
                "queued transfers left out, the first to account {}: they may have arrived already",
                transfer.to
            ));
        }
        if !target.is_partial {
            target.accept_failures();
        }
        target.record_damage(sides.saved.state, sides.saved.account);
        let has_own_mail = self.merge_mail(target, sides).await?;
        if self.has_failed(target, sides) {
            return Ok(());
        }
        self.merge_settings(target, sides, Stage::Mail).await?;
        self.mark(target, Mark::Passed(Stage::Mail)).await?;
        self.remove_if_due(target, sides, has_own_mail).await
    }

    pub(super) async fn read_present(&self, target: &mut Target, sides: Sides<'_>) -> Result<(), StoreError> {
        target.rows = self.restorer.current_rows(target.id).await?;
        mailboxes::pair(target, sides)
    }
}

/// Returns whether the abandoned history may have changed more of an account than its messages.
fn is_reconfigured(sides: Sides<'_>) -> Result<bool, StoreError> {
    let outline = |rows: &MemoryRows| {
        let account = tables::account(rows)?;
        let names: Vec<_> = own_mailboxes(rows)?
            .into_iter()
            .map(|(mailbox, _)| (mailbox.id, mailbox.name, mailbox.special_use))
            .collect();
        let settings = settings::settings_of(rows, account.id, &Default::default())?;
        Ok::<_, StoreError>((account.address, account.state, names, settings, read::all_grants(rows)?))
    };
    Ok(sides.ancestor.map(outline).transpose()? != Some(outline(&sides.saved.state.rows)?))
}
