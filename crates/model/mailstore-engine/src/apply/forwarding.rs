//! Forwards, vacation replies and team addresses.

use super::workspace::Workspace;
use super::{Abort, annotation};
use crate::layout::{key, row};
use crate::read;
use mailstore::Rejection;
use mailstore::annotation::{Annotate, AnnotationChange};
use mailstore::border::{AccountMarks, BorderError};
use mailstore::codec::proto;
use mailstore::command::AccountCommand;
use mailstore::forwarding::{Forwarding, ForwardingCommand, ForwardingError, VacationState, VacationSwap};
use mailstore::limits::{FORWARD_TARGETS_MAX, TEAM_TARGETS_MAX};

pub(super) fn run(work: &mut Workspace<'_>, command: &ForwardingCommand) -> Result<(), Abort> {
    work.check_not_removed()?;
    if let ForwardingCommand::SwapVacation(swap) = command {
        swap_annotation(work, swap)?;
    }
    if matches!(command, ForwardingCommand::MakeTeam { .. }) && !read::members(work.stored())?.is_empty() {
        return Err(Rejection::from(ForwardingError::NotTeam).into());
    }
    let mut forwarding = read::forwarding(work.stored())?;
    change(&mut forwarding, &mut work.profile.marks, command)?;
    if forwarding == Forwarding::default() {
        work.delete(key::FORWARDING.to_vec());
    } else {
        work.put(key::FORWARDING.to_vec(), row::encode::<proto::Forwarding>(&forwarding));
    }
    Ok(())
}

/// Checks the condition of a swap, and replaces the annotation.
fn swap_annotation(work: &mut Workspace<'_>, swap: &VacationSwap) -> Result<(), Abort> {
    let user = work.profile.id;
    if read::vacation_state(work.stored(), user)? != swap.expected {
        return Err(Rejection::DecisionConflict.into());
    }
    let annotate = Annotate {
        mailbox: None,
        user,
        changes: vec![AnnotationChange { entry: VacationState::entry(), value: swap.new.saved.clone() }],
        special_use: None,
        search: None,
    };
    annotation::annotate(work, &annotate).map(drop)
}

fn change(
    forwarding: &mut Forwarding,
    marks: &mut AccountMarks,
    command: &ForwardingCommand,
) -> Result<(), Rejection> {
    let forward = &mut forwarding.forward;
    let is_team = marks.has(AccountMarks::TEAM);
    match command {
        ForwardingCommand::SetForward(_)
        | ForwardingCommand::ChangeForward { .. }
        | ForwardingCommand::SetVacation(_)
        | ForwardingCommand::SwapVacation(_)
            if is_team =>
        {
            return Err(ForwardingError::IsTeam.into());
        }
        ForwardingCommand::SetForward(new) => {
            forward.targets.clone_from(&new.targets);
            forward.keeps_copy = new.keeps_copy && !new.targets.is_empty();
        }
        ForwardingCommand::ChangeForward { change, keeps_copy } => forward.change(change, *keeps_copy),
        ForwardingCommand::SetVacation(vacation) => forwarding.vacation.clone_from(vacation),
        ForwardingCommand::SwapVacation(swap) => forwarding.vacation.clone_from(&swap.new.enabled),
        ForwardingCommand::MakeTeam { targets, is_from_source, .. } => {
            forward.targets.clone_from(targets);
            marks.set(AccountMarks::TEAM, true);
            marks.set(AccountMarks::TEAM_FROM_SOURCE, *is_from_source);
        }
        ForwardingCommand::ChangeTargets(_) if !is_team => return Err(ForwardingError::NotTeam.into()),
        ForwardingCommand::ChangeTargets(_) if marks.has(AccountMarks::TEAM_FROM_SOURCE) => {
            return Err(BorderError::SetBySource.into());
        }
        ForwardingCommand::ChangeTargets(change) => change.apply_to(&mut forward.targets),
        ForwardingCommand::Rebind(pairs) => {
            let present = pairs.iter().filter(|(from, _)| forward.targets.remove(from));
            let new: Vec<_> = present.map(|(_, to)| to.clone()).collect();
            forward.targets.extend(new);
        }
        ForwardingCommand::MarkAsTarget => marks.set(AccountMarks::TARGET, true),
    }
    match (marks.has(AccountMarks::TEAM), forward.targets.len()) {
        (true, 0) => Err(ForwardingError::NoTargets.into()),
        (true, ..=TEAM_TARGETS_MAX) | (false, ..=FORWARD_TARGETS_MAX) => Ok(()),
        _ => Err(ForwardingError::TooManyTargets.into()),
    }
}

/// Rejects a command that would give a team address a login or a quota.
pub(super) fn check_not_for_logins(work: &Workspace<'_>, command: &AccountCommand) -> Result<(), Rejection> {
    if command.properties().is_for_logins && work.profile.marks.has(AccountMarks::TEAM) {
        Err(ForwardingError::IsTeam.into())
    } else {
        Ok(())
    }
}
