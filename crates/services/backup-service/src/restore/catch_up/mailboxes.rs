//! Catches up with the creation and rename of mailboxes. One that the abandoned history has deleted stays.

use mailstore::annotation::Annotate;
use mailstore::command::{Command, MailboxCommand};
use mailstore::mailbox::Mailbox;
use mailstore::name::MailboxName;
use mailstore::query::MailboxRef;
use mailstore::{Rejection, StoreError};
use mailstore_engine::read;
use mailstore_engine::rows::MemoryRows;

use super::account::Sides;
use super::marks::Mark;
use super::{CatchUp, merge};
use crate::restore::counterparts::{Counterparts, counterparts};
use crate::restore::messages::like;
use crate::restore::target::Target;
use crate::show::own_mailboxes;

/// Ends the name of a new mailbox whose namesake here is another one.
const SEPARATE_SUFFIX: &str = " (restored)";

impl CatchUp<'_> {
    pub(super) async fn merge_mailboxes(
        &self,
        target: &mut Target,
        sides: Sides<'_>,
    ) -> Result<(), StoreError> {
        let mut saved = own_mailboxes(&sides.saved.state.rows)?;
        // A parent takes its children along.
        saved.sort_by_key(|(mailbox, _)| mailbox.name.as_str().len());
        let mut changed = Vec::new();
        for (mailbox, _) in &saved {
            let at_fork = same_mailbox(sides.ancestor, mailbox)?;
            let at_fork =
                at_fork.filter(|old| old.name != mailbox.name || old.special_use != mailbox.special_use);
            changed.extend(at_fork.map(|at_fork| (at_fork, mailbox)));
        }
        while !changed.is_empty() {
            // A rename waits for the one that frees its name.
            let is_ready = |name: &MailboxName| {
                !changed.iter().any(|(old, _)| *name == old.name || name.is_below(&old.name))
            };
            let next = changed.iter().position(|(_, new)| is_ready(&new.name));
            let (at_fork, mailbox) = changed.remove(next.unwrap_or_default());
            self.merge_mailbox(target, sides, &at_fork, mailbox).await?;
        }
        let mut new = Vec::new();
        for (mailbox, is_subscribed) in saved {
            if !target.counterparts.contains_key(&mailbox.id)
                && same_mailbox(sides.at_fork, &mailbox)?.is_none()
            {
                new.push((mailbox, is_subscribed));
            }
        }
        self.create_mailboxes(target, sides, new).await
    }

    /// Gives saved mailboxes counterparts, each with its subscription. They get their saved rights instead of those that they inherit from
    /// their parents, so mail may be stored in them afterwards.
    pub(super) async fn create_mailboxes(
        &self,
        target: &mut Target,
        sides: Sides<'_>,
        saved: Vec<(Mailbox, bool)>,
    ) -> Result<(), StoreError> {
        let mut created = Vec::new();
        for (mut mailbox, is_subscribed) in saved {
            if named(&target.rows, &mailbox.name)?.is_none() {
                self.mark(target, Mark::Mailbox(mailbox.id)).await?;
            } else if !self.is_marked(target, Mark::Mailbox(mailbox.id))? {
                mailbox.name = separate_name(&mailbox.name)?;
            }
            let outcome =
                self.restorer.import_mailbox(&target.selector(), like(&mailbox, is_subscribed)).await;
            let what = format!("new mailbox {}", mailbox.name);
            if matches!(outcome, Ok(Some(_))) {
                created.push(mailbox);
            }
            target.record(&what, outcome.map(drop))?;
        }
        if created.is_empty() {
            return Ok(());
        }
        self.read_present(target, sides).await?;
        let mut pairs = Counterparts::new();
        for mailbox in created {
            if let Some(here) = named(&target.rows, &mailbox.name)? {
                self.replace_inherited_rights(target, sides, mailbox.id, &here).await?;
                pairs.insert(mailbox.id, here);
            }
        }
        self.read_present(target, sides).await?;
        target.namesakes.extend(pairs.keys());
        target.counterparts.extend(pairs);
        Ok(())
    }

    async fn merge_mailbox(
        &self,
        target: &mut Target,
        sides: Sides<'_>,
        at_fork: &Mailbox,
        saved: &Mailbox,
    ) -> Result<(), StoreError> {
        let Some(here) = target.counterparts.get(&saved.id).cloned() else {
            return Ok(());
        };
        let what = format!("special use of {}", saved.name);
        if merge::is_due(target, &what, Some(&at_fork.special_use), &saved.special_use, &here.special_use) {
            let annotate = Annotate {
                mailbox: Some(here.name.clone()),
                user: target.id,
                changes: Vec::new(),
                special_use: Some(saved.special_use),
                search: None,
            };
            let outcome =
                self.restorer.change(target, Command::Mailbox(MailboxCommand::Annotate(annotate))).await;
            target.record(&what, outcome)?;
        }
        let what = format!("rename of {} to {}", at_fork.name, saved.name);
        if merge::is_due(target, &what, Some(&at_fork.name), &saved.name, &here.name) {
            let rename = MailboxCommand::Rename { from: here.name, to: saved.name.clone() };
            let outcome = self.restorer.change(target, Command::Mailbox(rename)).await;
            target.record(&what, outcome)?;
            self.read_present(target, sides).await?;
        }
        Ok(())
    }
}

/// Pairs the mailboxes of both saved states with the present ones: by ID, and new ones by name.
pub(super) fn pair(target: &mut Target, sides: Sides<'_>) -> Result<(), StoreError> {
    // A restore gives mailboxes new creation times, so they are found through the state that it restored.
    let through = sides.restored.map(|restored| counterparts(restored, &target.rows)).transpose()?;
    target.counterparts.clear();
    target.namesakes.clear();
    for rows in sides.at_fork.into_iter().chain([&sides.saved.state.rows]) {
        for (mailbox, _) in own_mailboxes(rows)? {
            let mut here = match &through {
                Some(through) => {
                    same_mailbox(sides.restored, &mailbox)?.and_then(|same| through.get(&same.id).cloned())
                }
                None => same_mailbox(Some(&target.rows), &mailbox)?,
            };
            if here.is_none() && same_mailbox(sides.at_fork, &mailbox)?.is_none() {
                here = namesake(rows, &mailbox, &target.rows)?;
                target.namesakes.insert(mailbox.id);
            }
            target.counterparts.extend(here.map(|here| (mailbox.id, here)));
        }
    }
    Ok(())
}

/// Returns the present mailbox that gets the mail of a new saved one. Nobody may read it there who could not read it before.
fn namesake(rows: &MemoryRows, saved: &Mailbox, present: &MemoryRows) -> Result<Option<Mailbox>, StoreError> {
    if let Ok(separate) = separate_name(&saved.name)
        && named(rows, &separate)?.is_none()
        && let Some(here) = named(present, &separate)?
    {
        return Ok(Some(here));
    }
    let Some(here) = named(present, &saved.name)? else {
        return Ok(None);
    };
    let granted = read::grants_on(rows, saved.id)?;
    let is_private = read::grants_on(present, here.id)?.iter().all(|grant| {
        granted.iter().any(|saved| saved.to.is_same(&grant.to) && saved.rights.contains(grant.rights))
    });
    Ok((is_private && !here.is_virtual).then_some(here))
}

fn separate_name(name: &MailboxName) -> Result<MailboxName, Rejection> {
    Ok(MailboxName::parse(&format!("{name}{SEPARATE_SUFFIX}"))?)
}

fn named(rows: &MemoryRows, name: &MailboxName) -> Result<Option<Mailbox>, StoreError> {
    Ok(read::mailbox(rows, &MailboxRef::Name(name.clone()))?)
}

/// Finds a mailbox in another state. Both histories may have given one ID to different mailboxes.
fn same_mailbox(rows: Option<&MemoryRows>, mailbox: &Mailbox) -> Result<Option<Mailbox>, StoreError> {
    let Some(rows) = rows else { return Ok(None) };
    Ok(read::mailbox(rows, &MailboxRef::Id(mailbox.id))?.filter(|other| other.created == mailbox.created))
}
