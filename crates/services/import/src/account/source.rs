//! A local account as the source of an export.

use async_trait::async_trait;
use mailstore::ports::AccountExtras;
use mailstore::{MailboxId, ModSeq, Rejection, StoreError, Uid, UidSet};

use crate::account::Account;
use crate::error::ImportError;
use crate::extras;
use crate::report::{Finding, FindingKind, Part};
use crate::source::{AccountInventory, Batches, FoundMailbox, Listing, Reader, Source, SourceCounters};

/// The reason reported for skipped annotations.
const NO_FORMAT: &str = "an export does not include annotations";
/// The annotations in which this server keeps a user's settings. No other server would use them.
const OWN_ENTRIES: &str = "/private/vendor/facteur/";

/// A local account being exported.
pub struct AccountSource {
    /// The account.
    pub account: Account,
    /// Whether to omit imported messages.
    pub without_imported: bool,
}

impl AccountSource {
    /// Adds the rights and annotations of a mailbox, or the annotations of the server.
    async fn add_status(
        &self,
        inventory: &mut AccountInventory,
        mailbox: Option<(MailboxId, &FoundMailbox)>,
    ) -> Result<(), ImportError> {
        let status = self.account.status(mailbox.map(|(id, _)| id)).await?;
        let name = mailbox.map(|(_, found)| &found.name);
        inventory.extras.rights.extend(status.rights);
        let findings = status.annotations.iter().map(|entry| {
            let kind = if entry.as_str().starts_with(OWN_ENTRIES) {
                FindingKind::Notice
            } else {
                FindingKind::Skipped
            };
            Finding::new(kind, extras::entry(name, entry), NO_FORMAT).about(Part::Annotations)
        });
        inventory.findings.extend(findings);
        Ok(())
    }

    async fn add_scripts(&self, extras: &mut AccountExtras) -> Result<(), ImportError> {
        let Account { storage, selector } = &self.account;
        let list = storage.script_list(selector).await?;
        for name in list.sizes.into_keys() {
            let content = storage.script_get(selector, &name).await?;
            extras.scripts.push((name, content));
        }
        extras.active_script = list.active;
        Ok(())
    }
}

#[async_trait]
impl Source for AccountSource {
    async fn inventory(&self) -> Result<AccountInventory, ImportError> {
        let tree = self.account.storage.mailbox_list(&self.account.selector).await?;
        let mut inventory = AccountInventory { has_exact_subscriptions: true, ..AccountInventory::default() };
        for entry in tree.entries {
            match entry.mailbox {
                Some(mailbox) if mailbox.id == MailboxId::DELETED => {}
                Some(mailbox) if mailbox.is_virtual => {
                    let reason = "a saved search; its messages are exported with their own mailboxes";
                    inventory.findings.push(Finding::notice(entry.name, reason));
                }
                Some(mailbox) => {
                    let found = FoundMailbox {
                        name: entry.name,
                        location: mailbox.id.0.to_be_bytes().to_vec().into(),
                        special_use: mailbox.special_use,
                        subscribed: entry.subscribed,
                    };
                    let added = self.add_status(&mut inventory, Some((mailbox.id, &found))).await;
                    inventory.findings.extend(failure(
                        format!("{}: rights", found.name),
                        Part::Rights,
                        added,
                    )?);
                    inventory.mailboxes.push(found);
                }
                None => inventory.extras.subscriptions.push(entry.name),
            }
        }
        let added = self.add_status(&mut inventory, None).await;
        inventory.findings.extend(failure("server annotations".to_owned(), Part::Annotations, added)?);
        let added = self.add_scripts(&mut inventory.extras).await;
        inventory.findings.extend(failure("Sieve scripts".to_owned(), Part::Scripts, added)?);
        Ok(inventory)
    }

    async fn open(&self, found: &FoundMailbox) -> Result<Box<dyn Reader>, ImportError> {
        let tree = self.account.storage.mailbox_list(&self.account.selector).await?;
        let mailbox = tree
            .entries
            .into_iter()
            .filter_map(|entry| entry.mailbox)
            .find(|mailbox| mailbox.id.0.to_be_bytes() == found.location.as_ref());
        let mailbox = mailbox.ok_or(StoreError::Rejected(Rejection::NoSuchMailbox))?;
        Ok(Box::new(AccountReader {
            account: self.account.clone(),
            without_imported: self.without_imported,
            name: found.name.to_string(),
            mailbox: mailbox.id,
            numbers: SourceCounters {
                uid_validity: Some(mailbox.uid_validity),
                uid_next: mailbox.uid_next,
                // A partial export must not be mistaken for an up-to-date one.
                highest_modseq: if self.without_imported { ModSeq::ZERO } else { mailbox.highest_modseq },
                messages: mailbox.messages,
            },
        }))
    }
}

/// Turns the permanent failure of a part into a finding, so that the mail is exported without it.
fn failure(
    subject: String,
    part: Part,
    result: Result<(), ImportError>,
) -> Result<Option<Finding>, ImportError> {
    match result {
        Err(error) if error.is_retryable() => Err(error),
        result => Ok(result.err().map(|error| Finding::failed(subject, &error).about(part))),
    }
}

struct AccountReader {
    account: Account,
    without_imported: bool,
    name: String,
    mailbox: MailboxId,
    numbers: SourceCounters,
}

#[async_trait]
impl Reader for AccountReader {
    fn numbers(&self) -> SourceCounters {
        self.numbers
    }

    fn has_reliable_uids(&self) -> bool {
        true
    }

    async fn list(&mut self, _since: Option<ModSeq>) -> Result<Listing, ImportError> {
        let mut messages = self.account.list(self.mailbox, Uid::MIN).await?;
        let all = messages.len();
        messages.retain(|_, held| !(held.is_imported && self.without_imported));
        let excluded = (all > messages.len()).then(|| {
            let reason = "--only-new leaves out imported messages";
            Finding::new(FindingKind::Excluded, &self.name, reason)
                .with_messages((all - messages.len()) as u64)
        });
        Ok(Listing {
            messages: messages.into_iter().map(|(uid, held)| (uid, held.flags)).collect(),
            findings: excluded.into_iter().collect(),
            ..Listing::default()
        })
    }

    async fn read(&mut self, uids: &UidSet, batches: &mut Batches) -> Result<(), ImportError> {
        let mut rest = uids.clone();
        while !rest.is_empty() {
            for (uid, message) in self.account.read_batch(self.mailbox, &mut rest).await? {
                match message {
                    Some(message) => batches.add(message).await,
                    None => batches.report_unreadable(uid, StoreError::ContentUnavailable.into()),
                }
            }
        }
        Ok(())
    }
}
