//! Catches up with the [parts](crate::restore::parts) of an account, except for its rights.

use std::collections::{BTreeMap, BTreeSet};

use account_store::tables;
use mailstore::account::AccountState;
use mailstore::backend::BackendChange;
use mailstore::command::{AccountCommand, Command};
use mailstore::forwarding::{Forward, ForwardingCommand};
use mailstore::numbering::LOST_NUMBERS;
use mailstore::ports::Administration;
use mailstore::{AccountId, StoreError};
use mailstore_engine::rows::MemoryRows;

use super::account::Sides;
use super::{CatchUp, Stage, merge};
use crate::restore::counterparts::Counterparts;
use crate::restore::parts::{Part, Parts, parts_of};
use crate::restore::secured::{LEFT_OUT, is_secured_since};
use crate::restore::setting::Setting;
use crate::restore::target::Target;

const CUT_OVER_AGAIN: &str = "cut over again, but the old server may have received mail meanwhile; repeat the `facteur import` of this account";

impl CatchUp<'_> {
    pub(super) async fn merge_settings(
        &self,
        target: &mut Target,
        sides: Sides<'_>,
        stage: Stage,
    ) -> Result<(), StoreError> {
        let saved_settings = |rows| settings_of(rows, target.id, &target.counterparts);
        let abandoned = saved_settings(&sides.saved.state.rows)?;
        let at_fork = sides
            .ancestor
            .map(saved_settings)
            .transpose()?
            .map(|settings| settings.into_iter().collect::<BTreeMap<_, _>>());
        let present = settings_of(&target.rows, target.id, &Counterparts::new())?;
        // Removals come last and in reverse, so that a script is deactivated before it is deleted.
        let mut names: Vec<_> = abandoned.iter().map(|(name, _)| name.clone()).collect();
        let mut abandoned: BTreeMap<_, _> = abandoned.into_iter().collect();
        names.extend(
            present.iter().rev().map(|(name, _)| name.clone()).filter(|name| !abandoned.contains_key(name)),
        );
        let mut present: BTreeMap<_, _> = present.into_iter().collect();
        if let Some((rows, password)) =
            sides.ancestor.zip(at_fork.as_ref().and_then(|settings| settings.get(&Setting::Password)))
        {
            if has_same_password(rows, &sides.saved.state.rows)? {
                abandoned.insert(Setting::Password, password.clone());
            }
            // A restore resets the versions, so only those of the state that it restored can be compared.
            let later = sides.restored.unwrap_or(&target.rows);
            if has_same_password(rows, later)?
                && tables::account(later)?.credentials == tables::account(&target.rows)?.credentials
            {
                present.insert(Setting::Password, password.clone());
            }
        }
        let is_secured = is_secured_since(&sides.saved.state.rows, target)?;
        for name in &names {
            let [new, old] = [&abandoned, &present].map(|settings| settings.get(name));
            let at_fork = at_fork.as_ref().map(|settings| settings.get(name).map(comparable));
            if name.properties(old).stage == Some(stage)
                && merge::is_due(
                    target,
                    &name.to_string(),
                    at_fork.as_ref(),
                    &new.map(comparable),
                    &old.map(comparable),
                )
            {
                if is_secured && new.is_some() && name.properties(new).outlives_password {
                    target.conflict(format!("{name}: {LEFT_OUT}"));
                } else {
                    self.replace_and_report(target, name, old, new).await?;
                }
            }
        }
        Ok(())
    }

    async fn replace_and_report(
        &self,
        target: &mut Target,
        name: &Setting,
        old: Option<&Part>,
        new: Option<&Part>,
    ) -> Result<(), StoreError> {
        let outcome = self.replace(target, name, old, new).await;
        if let Some(Part::Alias(alias)) = new
            && outcome.is_err()
            && let Some(holder) = self.restorer.service.account_with(alias).await?
            && holder.state != AccountState::Active
        {
            // Nobody would read its mail there.
            target.fail(format!("{name}: a suspended or removed account has this address here; rename or purge it, and repeat the command"));
            return Ok(());
        }
        let what = if new.is_some() { name.to_string() } else { format!("end of {name}") };
        if outcome.is_ok() && new.is_some_and(cuts_over) && old.is_some_and(|old| !cuts_over(old)) {
            target.conflict(format!("{name}: {CUT_OVER_AGAIN}"));
        }
        if outcome.is_ok() && new.is_none() && matches!(name, Setting::Alias(_)) {
            target.note(&format!("{name}: any mail that it has received since the recovery or takeover is still in this account"));
        }
        target.record(&what, outcome)
    }

    async fn replace(
        &self,
        target: &Target,
        name: &Setting,
        old: Option<&Part>,
        new: Option<&Part>,
    ) -> Result<(), StoreError> {
        // All other parts overwrite their predecessor.
        let is_app_password = matches!(name, Setting::AppPassword(_));
        match old {
            Some(Part::Alias(alias)) => {
                self.findings.lock().freed.insert(alias.clone());
                self.perform(self.restorer.service.router.alias_remove(alias)).await?;
            }
            Some(_) if new.is_none() || is_app_password => {
                self.restorer.change(target, name.unset(target)?).await?
            }
            Some(_) | None => {}
        }
        match new {
            Some(Part::Alias(alias)) if self.is_dry_run() && self.findings.lock().freed.contains(alias) => {
                Ok(())
            }
            Some(new) => self.restorer.store_part(target, new.clone()).await,
            None => Ok(()),
        }
    }
}

/// Returns the parts that are merged, each independent of the others.
pub(super) fn settings_of(
    rows: &MemoryRows,
    target: AccountId,
    counterparts: &Counterparts,
) -> Result<Parts, StoreError> {
    let mut parts = parts_of(rows, target, false, counterparts)?;
    parts.retain(|(name, _)| !matches!(name, Setting::LastLogin | Setting::LastUse | Setting::Rights(..)));
    for (main, addition) in
        [(Setting::Password, Setting::TemporaryPassword), (Setting::LoginRules, Setting::CustomerProtocols)]
    {
        let added = parts.extract_if(.., |(name, _)| *name == addition).next();
        if let Some((_, part)) = parts.iter_mut().find(|(name, _)| *name == main)
            && let Part::Initial(first) = part
        {
            let mut commands = vec![Command::Account(first.clone())];
            if let Some((_, Part::Commands(more))) = added {
                commands.extend(more);
            }
            *part = Part::Commands(commands);
        }
    }
    Ok(parts)
}

/// Returns whether a password is known to be the one at the fork, although a login may have rehashed it. Only takeovers have then raised
/// its version.
fn has_same_password(at_fork: &MemoryRows, later: &MemoryRows) -> Result<bool, StoreError> {
    let raised =
        tables::account(later)?.credentials_version.abs_diff(tables::account(at_fork)?.credentials_version);
    Ok(raised.is_multiple_of(LOST_NUMBERS.into()))
}

/// Returns a part without the targets that are accounts, and their IDs instead. A rename changes such a target's address.
fn comparable(part: &Part) -> (Part, BTreeSet<AccountId>) {
    use ForwardingCommand::{MakeTeam, SetForward};
    let mut part = part.clone();
    let mut accounts = BTreeSet::new();
    if let Part::Commands(commands) = &mut part
        && let Some(Command::Account(AccountCommand::Forwarding(command))) = commands.first_mut()
        && let SetForward(Forward { targets, .. }) | MakeTeam { targets, .. } = command
    {
        accounts.extend(targets.iter().filter_map(|target| target.account()));
        targets.retain(|target| target.account().is_none());
    }
    (part, accounts)
}

fn cuts_over(part: &Part) -> bool {
    part.commands().contains(&Command::Account(AccountCommand::ChangeBackend(BackendChange::CutOver)))
}
