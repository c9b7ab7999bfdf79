//! What an export has besides mail: the account as its first pass lists it, and the mailboxes that later passes add.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use mailstore::mailbox::Mailbox;
use mailstore::name::MailboxName;
use mailstore::ports::{AccountExtras, ExportItem, ImportedAnnotation, ImportedGrant};
use mailstore::query::TreeEntry;
use mailstore::{MailboxId, UidValidity};

use crate::source::FoundMailbox;

/// Mailboxes, scripts, annotations and rights. Each mailbox has the name that it has in the Maildir.
#[derive(Default)]
pub(super) struct Catalog {
    pub(super) entries: Vec<TreeEntry>,
    /// Without subscriptions, which the entries have.
    pub(super) extras: AccountExtras,
    names: BTreeMap<(MailboxId, UidValidity), MailboxName>,
    has_listing: bool,
}

impl Catalog {
    /// Adds all of the first listing, and of a later one the new mailboxes with their annotations and rights.
    pub(super) fn add(&mut self, items: &[ExportItem]) {
        let is_first = !self.has_listing;
        self.has_listing = true;
        let added = self.add_mailboxes(items);
        for item in items {
            match item {
                ExportItem::Annotation(annotation) => {
                    let mailbox = annotation.mailbox.as_ref().and_then(|name| added.get(name));
                    if is_first || mailbox.is_some() {
                        self.extras.annotations.push(ImportedAnnotation {
                            mailbox: mailbox.or(annotation.mailbox.as_ref()).cloned(),
                            ..annotation.clone()
                        });
                    }
                }
                ExportItem::Grant(grant) => {
                    let grant = added
                        .get(&grant.mailbox)
                        .map(|name| ImportedGrant { mailbox: name.clone(), ..grant.clone() });
                    self.extras.rights.extend(grant);
                }
                ExportItem::Mailbox(entry) if is_first && entry.mailbox.is_none() => {
                    self.entries.push(entry.clone());
                }
                ExportItem::Script(name, content) if is_first => {
                    self.extras.scripts.push((name.clone(), content.clone()));
                }
                ExportItem::ActiveScript(name) if is_first => self.extras.active_script = Some(name.clone()),
                ExportItem::Mailbox(_)
                | ExportItem::Script(..)
                | ExportItem::ActiveScript(_)
                | ExportItem::Messages(..)
                | ExportItem::Deleted(..)
                | ExportItem::Queued(_) => {}
            }
        }
        // A name that was only subscribed may have got its mailbox.
        let named: BTreeSet<_> = added.values().collect();
        self.entries.retain(|entry| entry.mailbox.is_some() || !named.contains(&entry.name));
        self.entries.sort_by(|one, other| one.name.cmp(&other.name));
    }

    /// Returns the name of a mailbox in the Maildir.
    pub(super) fn name_of<'a>(&'a self, mailbox: &'a Mailbox) -> &'a MailboxName {
        let name = self.names.get(&(mailbox.id, mailbox.uid_validity));
        name.unwrap_or(&mailbox.name)
    }

    /// Returns the mailboxes that the Maildir has, which are not the virtual ones.
    pub(super) fn maildirs(&self) -> Vec<FoundMailbox> {
        let found = self.entries.iter().filter_map(|entry| {
            Some(FoundMailbox {
                special_use: real_mailbox(entry)?.special_use,
                name: entry.name.clone(),
                location: Bytes::new(),
                subscribed: entry.subscribed,
            })
        });
        found.collect()
    }

    /// Returns what an import of the Maildir restores besides the mail.
    pub(super) fn maildir_extras(&self) -> AccountExtras {
        let written: BTreeSet<_> = self.maildirs().into_iter().map(|found| found.name).collect();
        let subscribed = self.entries.iter().filter(|entry| entry.mailbox.is_none());
        let mut extras = AccountExtras {
            subscriptions: subscribed.map(|entry| entry.name.clone()).collect(),
            ..self.extras.clone()
        };
        extras.rights.retain(|grant| written.contains(&grant.mailbox));
        extras.annotations.retain(|annotation| {
            let mailbox = annotation.mailbox.as_ref();
            mailbox.is_none_or(|name| written.contains(name))
        });
        extras
    }

    /// Adds the new mailboxes, and maps their listed names to those in the export. A mailbox keeps its name if it is renamed or
    /// deleted, so a later one may find its own taken.
    fn add_mailboxes(&mut self, items: &[ExportItem]) -> BTreeMap<MailboxName, MailboxName> {
        let taken: BTreeSet<_> = self.names.values().cloned().collect();
        let mut added = BTreeMap::new();
        for item in items {
            let ExportItem::Mailbox(entry) = item else {
                continue;
            };
            let Some(mailbox) = &entry.mailbox else { continue };
            let key = (mailbox.id, mailbox.uid_validity);
            if self.names.contains_key(&key) {
                continue;
            }
            let mut name = entry.name.clone();
            if taken.contains(&name) {
                name =
                    MailboxName::parse(&format!("{name} ({})", mailbox.uid_validity.get())).unwrap_or(name);
            }
            self.names.insert(key, name.clone());
            added.insert(entry.name.clone(), name.clone());
            self.entries.push(TreeEntry { name, ..entry.clone() });
        }
        added
    }
}

/// Returns the mailbox of a name, if it stores messages of its own.
pub(super) fn real_mailbox(entry: &TreeEntry) -> Option<&Mailbox> {
    entry.mailbox.as_ref().filter(|mailbox| !mailbox.is_virtual)
}
