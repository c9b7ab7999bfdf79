//! Catches up with the [parts](crate::restore::parts) of an account, except for its rights.

use std::collections::{BTreeMap, BTreeSet};

use account_store::tables;
use mailstore::account::AccountState;
use mailstore::annotation::{Annotate, AnnotationChange};
use mailstore::border::BorderCommand;
use mailstore::command::{AccountCommand, Command, MailboxCommand};
use mailstore::forwarding::{Forward, ForwardingCommand};
use mailstore::import::ImportCommand;
use mailstore::login::LoginChange;
use mailstore::numbering::LOST_NUMBERS;
use mailstore::ports::Administration;
use mailstore::script::ScriptCommand;
use mailstore::support::SupportCommand;
use mailstore::{AccountId, Rejection, StoreError};
use mailstore_engine::read;
use mailstore_engine::rows::MemoryRows;

use super::account::Sides;
use super::{CatchUp, Stage, merge};
use crate::restore::counterparts::Counterparts;
use crate::restore::parts::{
    CUSTOMER_PROTOCOLS, LAST_LOGIN, LOGIN_RULES, PASSWORD, Part, Parts, TEMPORARY_PASSWORD, parts_of,
};
use crate::restore::secured::{LEFT_OUT, is_secured_since, outlives_password};
use crate::restore::target::Target;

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
            .map(BTreeMap::from_iter);
        let present = settings_of(&target.rows, target.id, &Counterparts::new())?;
        // Removals come last and in reverse, so that a script is deactivated before it is deleted.
        let mut names = Vec::from_iter(abandoned.iter().map(|(name, _)| name.clone()));
        let mut abandoned = BTreeMap::from_iter(abandoned);
        names.extend(
            present
                .iter()
                .rev()
                .map(|(name, _)| name.clone())
                .filter(|name| !abandoned.contains_key(name)),
        );
        let mut present = BTreeMap::from_iter(present);
        if let Some((rows, password)) = sides
            .ancestor
            .zip(at_fork.as_ref().and_then(|settings| settings.get(PASSWORD)))
        {
            for (later, settings) in [
                (&sides.saved.state.rows, &mut abandoned),
                (&target.rows, &mut present),
            ] {
                if has_same_password(rows, later)? {
                    settings.insert(PASSWORD.to_owned(), password.clone());
                }
            }
        }
        let is_secured = is_secured_since(&sides.saved.state.rows, &target.rows)?;
        for name in &names {
            let [new, old] = [&abandoned, &present].map(|settings| settings.get(name));
            let at_fork = at_fork
                .as_ref()
                .map(|settings| settings.get(name).map(comparable));
            if stage_of(old, new) == stage
                && merge::is_due(
                    target,
                    name,
                    at_fork.as_ref(),
                    &new.map(comparable),
                    &old.map(comparable),
                )
            {
                match is_secured && new.is_some_and(outlives_password) {
                    true => target.conflict(format!("{name}: {LEFT_OUT}")),
                    false => self.replace_and_report(target, name, old, new).await?,
                }
            }
        }
        Ok(())
    }

    async fn replace_and_report(
        &self,
        target: &mut Target,
        name: &str,
        old: Option<&Part>,
        new: Option<&Part>,
    ) -> Result<(), StoreError> {
        let outcome = self.replace(target, old, new).await;
        if let Some(Part::Alias(alias)) = new
            && outcome.is_err()
            && let Some(holder) = self.restorer.service.account_with(alias).await?
            && holder.state != AccountState::Active
        {
            // Nobody would read its mail there.
            target.fail(format!("{name}: a suspended or removed account has this address here; rename or purge it, and repeat the command"));
            return Ok(());
        }
        let what = if new.is_some() {
            name.to_owned()
        } else {
            format!("end of {name}")
        };
        target.record(&what, outcome)?;
        Ok(())
    }

    async fn replace(
        &self,
        target: &Target,
        old: Option<&Part>,
        new: Option<&Part>,
    ) -> Result<(), StoreError> {
        // All other parts overwrite their predecessor.
        let is_app_password = matches!(
            old.and_then(first_command),
            Some(Command::Account(AccountCommand::ChangeLogin(
                LoginChange::AddAppPassword(_)
            )))
        );
        match old {
            Some(Part::Alias(alias)) => {
                self.findings.lock().freed.insert(alias.clone());
                self.perform(self.restorer.service.router.alias_remove(alias))
                    .await?;
            }
            Some(old) if new.is_none() || is_app_password => {
                self.restorer.change(target, removal(old, target)?).await?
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
    parts.retain(|(name, part)| name != LAST_LOGIN && !matches!(part, Part::Grant(_)));
    for (main, addition) in [(PASSWORD, TEMPORARY_PASSWORD), (LOGIN_RULES, CUSTOMER_PROTOCOLS)] {
        let added = parts.extract_if(.., |(name, _)| name == addition).next();
        if let Some((_, part)) = parts.iter_mut().find(|(name, _)| name == main)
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
    let raised = tables::account(later)?
        .credentials_version
        .abs_diff(tables::account(at_fork)?.credentials_version);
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

fn first_command(part: &Part) -> Option<&Command> {
    match part {
        Part::Commands(commands) => commands.first(),
        Part::Initial(_) | Part::Alias(_) | Part::Annotation(_) | Part::Grant(_) => None,
    }
}

fn stage_of(old: Option<&Part>, new: Option<&Part>) -> Stage {
    use AccountCommand::{Border, ChangeBackend, ChangeLogin, SetCredentials, SetSuspended};
    match new.or(old).and_then(first_command) {
        Some(Command::Account(SetCredentials(_) | ChangeLogin(_) | SetSuspended(_) | Border(_))) => {
            Stage::Access
        }
        Some(Command::Account(AccountCommand::Support(SupportCommand::RestoreSecured(_)))) => Stage::Access,
        // After a cutover, users must find their mail.
        Some(Command::Account(ChangeBackend(_))) => Stage::Mail,
        _ if matches!(old, Some(Part::Alias(_))) => Stage::Access,
        _ => Stage::Settings,
    }
}

/// Returns the command that removes a part of the present account.
fn removal(part: &Part, target: &Target) -> Result<Command, StoreError> {
    if let Part::Annotation(annotation) = part {
        return Ok(Command::Mailbox(MailboxCommand::Annotate(Annotate {
            mailbox: annotation.mailbox.clone(),
            user: target.id,
            changes: vec![AnnotationChange {
                entry: annotation.entry.clone(),
                value: None,
            }],
            special_use: None,
            search: None,
        })));
    }
    Ok(match first_command(part) {
        Some(Command::Account(command)) => Command::Account(account_removal(command, &target.rows)?),
        Some(Command::Import(ImportCommand::Script(script) | ImportCommand::WithheldScript(script))) => {
            Command::Script(ScriptCommand::Delete {
                name: script.name.clone(),
            })
        }
        Some(Command::Script(ScriptCommand::Activate(_))) => Command::Script(ScriptCommand::Activate(None)),
        Some(Command::Mailbox(MailboxCommand::Subscribe { name, .. })) => {
            Command::Mailbox(MailboxCommand::Subscribe {
                name: name.clone(),
                subscribed: false,
            })
        }
        // Only a virtual mailbox is a part, and it holds no mail.
        Some(Command::Mailbox(MailboxCommand::Create { name, .. })) => {
            Command::Mailbox(MailboxCommand::Delete { name: name.clone() })
        }
        _ => return Err(Rejection::NotPermitted.into()),
    })
}

fn account_removal(command: &AccountCommand, present: &MemoryRows) -> Result<AccountCommand, StoreError> {
    Ok(match command {
        AccountCommand::SetSuspended(_) | AccountCommand::Border(BorderCommand::SetSuspended(_)) => {
            AccountCommand::SetSuspended(false)
        }
        AccountCommand::Support(SupportCommand::SetSendingLimit(_)) => {
            AccountCommand::Support(SupportCommand::SetSendingLimit(None))
        }
        AccountCommand::Forwarding(ForwardingCommand::SetVacation(_)) => {
            AccountCommand::Forwarding(ForwardingCommand::SetVacation(None))
        }
        AccountCommand::Forwarding(ForwardingCommand::SetForward(_)) => {
            AccountCommand::Forwarding(ForwardingCommand::SetForward(Forward::default()))
        }
        AccountCommand::ChangeLogin(LoginChange::AddAppPassword(old)) => {
            let known = read::app_passwords(present)?
                .into_iter()
                .find(|known| known.name == old.name);
            AccountCommand::ChangeLogin(LoginChange::RemoveAppPassword(
                known.ok_or(Rejection::NotPermitted)?.number,
            ))
        }
        _ => return Err(Rejection::NotPermitted.into()),
    })
}
