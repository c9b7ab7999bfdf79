//! Catches up with the creation and rename of mailboxes. One that the abandoned history has deleted stays.

use mailstore::StoreError;
use mailstore::annotation::Annotate;
use mailstore::command::{Command, MailboxCommand};
use mailstore::mailbox::Mailbox;
use mailstore::query::MailboxRef;
use mailstore_engine::read;
use mailstore_engine::rows::MemoryRows;

use super::account::Sides;
use super::{CatchUp, merge};
use crate::restore::counterparts::Counterparts;
use crate::restore::messages::like;
use crate::restore::target::Target;
use crate::show::own_mailboxes;

impl CatchUp<'_> {
    pub(super) async fn merge_mailboxes(
        &self,
        target: &mut Target,
        sides: Sides<'_>,
    ) -> Result<(), StoreError> {
        let mut saved = own_mailboxes(&sides.saved.state.rows)?;
        // A parent takes its children along.
        saved.sort_by_key(|(mailbox, _)| mailbox.name.as_str().len());
        for (mailbox, _) in &saved {
            if let Some(at_fork) = same_mailbox(sides.ancestor, mailbox)? {
                self.merge_mailbox(target, sides, &at_fork, mailbox).await?;
            }
        }
        let mut has_created = false;
        for (mailbox, is_subscribed) in saved {
            if !target.counterparts.contains_key(&mailbox.id)
                && same_mailbox(sides.at_fork, &mailbox)?.is_none()
            {
                let created = self
                    .restorer
                    .import_mailbox(&target.selector(), like(&mailbox, is_subscribed))
                    .await;
                target.record(&format!("new mailbox {}", mailbox.name), created.map(drop))?;
                has_created = true;
            }
        }
        if has_created {
            self.read_present(target, sides).await?;
        }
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
        if merge::is_due(
            target,
            &what,
            Some(&at_fork.special_use),
            &saved.special_use,
            &here.special_use,
        ) {
            let annotate = Annotate {
                mailbox: Some(here.name.clone()),
                user: target.id,
                changes: Vec::new(),
                special_use: Some(saved.special_use),
                search: None,
            };
            let outcome = self
                .restorer
                .change(target, Command::Mailbox(MailboxCommand::Annotate(annotate)))
                .await;
            target.record(&what, outcome)?;
        }
        let what = format!("rename of {} to {}", at_fork.name, saved.name);
        if merge::is_due(target, &what, Some(&at_fork.name), &saved.name, &here.name) {
            let rename = MailboxCommand::Rename {
                from: here.name,
                to: saved.name.clone(),
            };
            let outcome = self.restorer.change(target, Command::Mailbox(rename)).await;
            target.record(&what, outcome)?;
            self.read_present(target, sides).await?;
        }
        Ok(())
    }
}

/// Pairs the mailboxes of both saved states with the present ones: by ID, and new ones by name.
pub(super) fn counterparts(sides: Sides<'_>, present: &MemoryRows) -> Result<Counterparts, StoreError> {
    let mut pairs = Counterparts::new();
    for rows in sides.at_fork.into_iter().chain([&sides.saved.state.rows]) {
        for (mailbox, _) in own_mailboxes(rows)? {
            let mut here = same_mailbox(Some(present), &mailbox)?;
            if here.is_none() && same_mailbox(sides.at_fork, &mailbox)?.is_none() {
                here = read::mailbox(present, &MailboxRef::Name(mailbox.name))?;
            }
            pairs.extend(here.map(|here| (mailbox.id, here)));
        }
    }
    Ok(pairs)
}

/// Finds a mailbox in another state. Both histories may have given one ID to different mailboxes.
fn same_mailbox(rows: Option<&MemoryRows>, mailbox: &Mailbox) -> Result<Option<Mailbox>, StoreError> {
    let Some(rows) = rows else { return Ok(None) };
    Ok(read::mailbox(rows, &MailboxRef::Id(mailbox.id))?.filter(|other| other.created == mailbox.created))
}
