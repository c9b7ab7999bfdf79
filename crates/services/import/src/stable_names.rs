//! Keeps the name that a mailbox was first imported under.
//!
//! Mailboxes whose names collide here are numbered, as in `é (2)`. Which one gets the number depends on what else the source
//! has, so without a record a mailbox would change its name and be copied again.

use std::collections::{BTreeMap, BTreeSet};

use async_trait::async_trait;
use mailstore::name::MailboxName;

use crate::error::ImportError;
use crate::names::{numbered, renamed_reason};
use crate::report::Finding;
use crate::source::{AccountInventory, FoundMailbox, Reader, Source};
use crate::state::State;

/// A source whose mailboxes keep their names from one run to the next.
pub(crate) struct StableNames {
    pub(crate) source: Box<dyn Source>,
    pub(crate) state: State,
}

#[async_trait]
impl Source for StableNames {
    async fn inventory(&self) -> Result<AccountInventory, ImportError> {
        let mut inventory = self.source.inventory().await?;
        let given: BTreeSet<MailboxName> =
            inventory.mailboxes.iter().map(|found| found.name.clone()).collect();
        let mut mailboxes: Vec<_> =
            inventory.mailboxes.iter_mut().filter(|found| !found.name.is_inbox()).collect();
        // Recorded names go first.
        mailboxes.sort_by_cached_key(|found| self.state.imported_name(&found.location).is_none());
        let mut taken = BTreeSet::new();
        let mut renames = BTreeMap::new();
        for found in mailboxes {
            let recorded = self.state.imported_name(&found.location);
            let others = numbered(found.name.as_str()).map_while(|name| MailboxName::parse(&name).ok());
            let others = others.filter(|name| *name == found.name || !given.contains(name));
            let name = recorded.into_iter().chain(others).find(|name| !taken.contains(name));
            let name = name.ok_or(ImportError::InvalidName)?;
            self.state.set_imported_name(&found.location, &name)?;
            taken.insert(name.clone());
            if name != found.name {
                let outdated = renamed_reason(&found.name);
                inventory.findings.retain(|finding| finding.reason != outdated);
                let subject = String::from_utf8_lossy(&found.location).into_owned();
                renames.insert(std::mem::replace(&mut found.name, name.clone()), (name, subject));
            }
        }
        let rights = inventory.extras.rights.iter_mut().map(|grant| &mut grant.mailbox);
        let annotations = inventory.extras.annotations.iter_mut().filter_map(|one| one.mailbox.as_mut());
        for name in rights.chain(annotations) {
            if let Some((new, _)) = renames.get(name) {
                *name = new.clone();
            }
        }
        let findings =
            renames.values().map(|(name, subject)| Finding::changed(subject, renamed_reason(name)));
        inventory.findings.extend(findings);
        Ok(inventory)
    }

    async fn open(&self, mailbox: &FoundMailbox) -> Result<Box<dyn Reader>, ImportError> {
        self.source.open(mailbox).await
    }
}
