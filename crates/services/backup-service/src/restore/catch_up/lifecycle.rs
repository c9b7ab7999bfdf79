//! Catches up with the creation, rename and removal of accounts.

use std::time::Duration;

use account_store::tables;
use mailstore::account::{Account, AccountState};
use mailstore::command::{AccountCommand, Command};
use mailstore::domain::DomainName;
use mailstore::ports::Administration;
use mailstore::time::Timestamp;
use mailstore::{Rejection, StoreError};
use mailstore_engine::rows::MemoryRows;

use super::account::Sides;
use super::{CatchUp, Stage, mail, merge};
use crate::restore::Saved;
use crate::restore::removed::{is_former, purge_time};
use crate::restore::successor::is_served;
use crate::restore::target::Target;

/// How long an account that the abandoned history has given up is kept: until an operator decides.
const UNDECIDED_TIME: Duration = Duration::from_hours(100 * 365 * 24);
const KEPT: &str =
    "it is removed here, and keeps its mail until `facteur account purge` or `facteur account restore`";
const ADDRESS_TAKEN: &str = "another account has this address here; rename that account or remove its alias, and repeat the command. \
    That account keeps the mail that it has received; `facteur export` and `facteur import` transfer it";

impl CatchUp<'_> {
    /// Restores an account that the abandoned history has created. `begun` is what an earlier stage or command has made of it.
    pub(super) async fn create(
        &self,
        target: &mut Target,
        saved: Saved<'_>,
        begun: Option<Account>,
        stage: Stage,
    ) -> Result<(), StoreError> {
        let restoration = begun.as_ref().and_then(|begun| begun.restoration);
        if !matches!(stage, Stage::Accounts | Stage::Mail)
            || restoration.is_some_and(|done| done.is_complete && done.partial_at.is_none())
        {
            return Ok(());
        }
        let address = &saved.account.address;
        if begun.is_none() && self.is_left_out(target, saved.account) {
            return Ok(());
        }
        // An interrupted creation may have left the account without its address.
        let is_reachable = match &begun {
            Some(begun) => {
                self.restorer.service.router.address_holder(&begun.address).await? == Some(begun.id)
            }
            None => false,
        };
        let is_freed = self.is_dry_run() && self.findings.lock().freed.contains(address);
        let account = if is_reachable || is_freed {
            Ok(begun)
        } else {
            self.restorer.create_account(saved, address).await
        };
        if account == Err(Rejection::AddressTaken.into()) {
            target.fail(ADDRESS_TAKEN.to_owned());
            target.step.skipped = if stage == Stage::Mail { saved.account.usage.messages } else { 0 };
            return Ok(());
        }
        let account = account?;
        if stage == Stage::Accounts {
            target.changed("new account".to_owned());
        } else if self.is_dry_run() {
            target.step.messages = saved.account.usage.messages;
        } else {
            let wanted = self.restorer.wanted(&saved.state.rows, target)?;
            self.restorer.restore(target, saved, account.as_ref(), wanted).await?;
            if !target.is_partial {
                target.accept_failures();
            }
        }
        Ok(())
    }

    /// Reports a new account that must not return, and returns whether it is one.
    fn is_left_out(&self, target: &mut Target, saved: &Account) -> bool {
        if DomainName::of(&saved.address)
            .is_some_and(|domain| self.findings.lock().removed_domains.contains(&domain))
        {
            target.conflict("new account: left out, because its domain has been removed here".to_owned());
            return true;
        }
        let is_gone = is_former(saved) || purge_time(saved).is_some_and(|time| time <= self.restorer.began);
        if is_gone {
            target.note("created and removed since the fork, and left out because its retention has ended or its domain is gone");
        }
        is_gone
    }

    /// Renames an account. It has a second turn in [`Stage::Accounts`], because another rename may have to free the address.
    pub(super) async fn merge_address(
        &self,
        target: &mut Target,
        sides: Sides<'_>,
        stage: Stage,
    ) -> Result<(), StoreError> {
        let at_fork = sides.ancestor_account()?.map(|account| account.address);
        let old = tables::account(&target.rows)?.address;
        let new = &sides.saved.account.address;
        if !merge::is_due(
            target,
            &format!("address ({old} here; mail for {new} needs `facteur account rename` or an alias)"),
            at_fork.as_ref(),
            new,
            &old,
        ) {
            return Ok(());
        }
        let router = &self.restorer.service.router;
        match self.perform(router.account_rename(&target.selector(), new.clone(), true)).await {
            Err(StoreError::Rejected(Rejection::AddressTaken)) if stage == Stage::Addresses => {}
            Err(StoreError::Rejected(Rejection::AddressTaken)) => target.fail(format!(
                "rename from {old}: {ADDRESS_TAKEN}; if two have swapped addresses, give both their new ones"
            )),
            outcome => target.record(&format!("rename from {old}"), outcome)?,
        }
        self.findings.lock().freed.insert(old);
        Ok(())
    }

    /// Suspends an account that the abandoned history has removed, and brings back one that it has brought back. Returns whether the
    /// account accepts changes.
    pub(super) async fn merge_removal(
        &self,
        target: &mut Target,
        sides: Sides<'_>,
        stage: Stage,
    ) -> Result<bool, StoreError> {
        let at_fork = sides.ancestor_account()?;
        let present = tables::account(&target.rows)?;
        if is_served(&present) {
            if stage == Stage::Access
                && sides.saved.purge_after.is_some()
                && at_fork.is_some_and(|account| is_served(&account))
            {
                self.suspend(target, &present).await?;
            }
            return Ok(true);
        }
        if sides.saved.purge_after.is_some() || at_fork.is_none_or(|at_fork| at_fork.state != present.state) {
            if stage == Stage::Mail {
                report_removed(target, sides)?;
            }
            return Ok(false);
        }
        let outcome = self.perform(self.restorer.service.router.account_restore(&target.selector())).await;
        let is_back = outcome.is_ok();
        match outcome {
            Err(StoreError::Rejected(rejection)) => {
                target.fail(format!("return from its removal: {rejection}"))
            }
            outcome => target.record("return from its removal", outcome)?,
        }
        self.read_present(target, sides).await?;
        Ok(is_back)
    }

    /// Removes an account as the abandoned history has, but without a purge that would delete mail which that history never had, or at once.
    pub(super) async fn remove_if_due(
        &self,
        target: &mut Target,
        sides: Sides<'_>,
        has_own_mail: bool,
    ) -> Result<(), StoreError> {
        let Some(purge_after) = sides.saved.purge_after else {
            return Ok(());
        };
        let was_removed = sides.ancestor_account()?.map(|account| !is_served(&account));
        if !merge::is_due(target, "removal", was_removed.as_ref(), &true, &false) {
            return Ok(());
        }
        let present = tables::account(&target.rows)?;
        if has_own_mail || purge_after <= self.restorer.began {
            return self.keep_removed(target, &present, "removed").await;
        }
        self.remove(target, &present, purge_after).await
    }

    async fn remove(
        &self,
        target: &mut Target,
        present: &Account,
        purge_after: Timestamp,
    ) -> Result<(), StoreError> {
        let removal = self.restorer.service.router.restore_removal(present, purge_after);
        target.record("removal", self.perform(removal).await)
    }

    /// Makes an account accept no mail, and deletes none.
    async fn keep_removed(
        &self,
        target: &mut Target,
        present: &Account,
        fate: &str,
    ) -> Result<(), StoreError> {
        target.conflict(format!("{fate} in the backup; {KEPT}"));
        self.remove(target, present, self.restorer.began.after(UNDECIDED_TIME)).await
    }

    /// Removes an account that the abandoned history has purged.
    pub(super) async fn close_purged(
        &self,
        target: &mut Target,
        at_fork: &MemoryRows,
    ) -> Result<(), StoreError> {
        let present = self.restorer.service.existing_account(target.id).await?;
        if let Some(present) = present.filter(is_served)
            && is_served(&tables::account(at_fork)?)
        {
            target.step.address = Some(present.address.clone());
            self.keep_removed(target, &present, "purged").await?;
        }
        Ok(())
    }

    async fn suspend(&self, target: &mut Target, present: &Account) -> Result<(), StoreError> {
        if present.state != AccountState::Active {
            return Ok(());
        }
        let outcome =
            self.restorer.change(target, Command::Account(AccountCommand::SetSuspended(true))).await;
        target.record("suspension", outcome)
    }
}

/// Lists what a removed account lacks. It can still be brought back, so its mail keeps the catch-up open.
fn report_removed(target: &mut Target, sides: Sides<'_>) -> Result<(), StoreError> {
    target.step.skipped = mail::count_missing(sides, target)?;
    if target.step.skipped > 0 {
        target.fail("removed here, and the backup has more of its mail; run `facteur account restore` or `facteur account purge`, and repeat the command".to_owned());
    } else if sides.saved.purge_after.is_none() {
        target.conflict("removed here, so its changes are left out".to_owned());
    }
    Ok(())
}
