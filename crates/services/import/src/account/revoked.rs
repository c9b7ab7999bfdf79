//! Removes or reports the scripts, rights, annotations and subscriptions that an earlier run found and the source has removed.

use std::collections::{BTreeMap, BTreeSet};

use mailstore::address::Address;
use mailstore::name::MailboxName;
use mailstore::ports::{AccountExtras, ImportedGrant};
use mailstore::rights::Rights;
use mailstore::script::ScriptName;
use mailstore::{Rejection, StoreError};

use crate::account::Account;
use crate::account::target::{Context, IN_USE};
use crate::error::ImportError;
use crate::extras::{Coverage, Item, ItemRecord, grant_value};
use crate::report::{Finding, FindingKind};
use crate::state::digest;
use crate::target::Mode;

/// A digest of the value of each item. It is zero for annotations and subscriptions, which an import cannot remove.
type Values = BTreeMap<Item, u64>;

/// The origin of the account's scripts.
struct LocalScripts {
    /// Scripts that the source has, and that were edited here after their import.
    edited: BTreeSet<Item>,
    /// Scripts that an import may deactivate.
    imported: BTreeSet<Item>,
}

impl Context {
    /// Stores the extras, and handles those that the source has removed: a revoked right or a deleted redirect must not stay
    /// in force unnoticed.
    pub(super) async fn sync_extras(
        &self,
        extras: AccountExtras,
        coverage: &Coverage<'_>,
        mode: Mode,
    ) -> Result<Vec<Finding>, ImportError> {
        let found = coverage.items(&extras);
        // A source that has lost its scripts looks the same as one whose user has deleted them.
        let script_doubt = (extras.scripts.is_empty() && !self.follow_source)
            .then_some("the source shows no scripts at all; --follow-source removes it");
        let mut records = match self.state.items() {
            Some(records) => records,
            None => self.unrecorded(&extras, coverage).await?,
        };
        let items: BTreeSet<Item> = found.keys().chain(records.keys()).cloned().collect();
        let before = self.values(&items).await?;
        let local = self.local_scripts(&found, &records, &before);
        let mut findings = self.add_keeping_scripts(extras, &local, mode).await?;
        let after = self.values(&items).await?;
        let is_from_sieve = coverage.options.scripts.is_some();
        // An edited script keeps its record, so that later runs also recognize the edit.
        for item in items.into_iter().filter(|item| !local.edited.contains(item)) {
            let record = records.get(&item).copied();
            let here = after.get(&item).copied();
            let written_digest =
                record.and_then(|record| record.written_digest).filter(|value| Some(*value) == here);
            if let Some(value) = found.get(&item).copied() {
                let is_written = here == Some(value) && before.get(&item) != Some(&value);
                let written_digest = is_written.then_some(value).or(written_digest);
                let is_outdated =
                    matches!(item, Item::Grant(..)) && written_digest.is_some_and(|old| old != value);
                if let Some(why) = self.change_obstacle()
                    && is_outdated
                {
                    findings.push(
                        item.finding(
                            FindingKind::Changed,
                            format!("changed at the source; not updated: {why}"),
                        ),
                    );
                }
                records.insert(item, ItemRecord { written_digest, is_from_sieve });
            } else if here.is_none() {
                records.remove(&item);
            } else if record.is_some_and(|record| coverage.includes(&item, record)) {
                let obstacle = match &item {
                    // The mailbox itself is reported.
                    Item::Subscription(name) if self.is_orphaned(name, coverage) => continue,
                    Item::Annotation(..) | Item::Subscription(_) => Some("an import cannot remove it"),
                    _ if !coverage.is_complete(&item) => Some("the source could not be read completely"),
                    _ if written_digest.is_none() => Some("its current value is not recorded as imported"),
                    Item::Script(_) => self.change_obstacle().or(script_doubt),
                    Item::Grant(..) => self.change_obstacle(),
                };
                findings.push(self.revoke(&item, obstacle, mode).await?);
            }
        }
        self.state.set_items(records)?;
        Ok(findings)
    }

    fn local_scripts(
        &self,
        found: &Values,
        records: &BTreeMap<Item, ItemRecord>,
        here: &Values,
    ) -> LocalScripts {
        let mut edited = BTreeSet::new();
        let mut imported = BTreeSet::new();
        for (item, value) in here.iter().filter(|(item, _)| matches!(item, Item::Script(_))) {
            let written_digest = records.get(item).and_then(|record| record.written_digest);
            let is_edited = written_digest.is_some_and(|old| old != *value);
            match found.get(item) {
                Some(new) if is_edited && new != value && !self.force => edited.insert(item.clone()),
                None if is_edited || written_digest.is_none() => continue,
                Some(_) | None => imported.insert(item.clone()),
            };
        }
        LocalScripts { edited, imported }
    }

    /// Stores the extras. Unless forced, a script that was written here is neither replaced nor deactivated.
    async fn add_keeping_scripts(
        &self,
        mut extras: AccountExtras,
        local: &LocalScripts,
        mode: Mode,
    ) -> Result<Vec<Finding>, ImportError> {
        if self.change_obstacle().is_some() {
            return self.add_extras(extras, mode).await;
        }
        let Account { storage, selector } = &self.account;
        let active = storage.script_list(selector).await?.active;
        let is_protected =
            |name: &&ScriptName| !self.force && !local.imported.contains(&Item::Script(name.to_string()));
        let mut findings =
            keep_local_scripts(&mut extras, &local.edited, active.as_ref().filter(is_protected));
        let is_switched = !extras.scripts.is_empty() && extras.active_script != active;
        findings.extend(self.add_extras(extras, mode).await?);
        if let Some(name) = active
            && is_switched
            && (mode == Mode::DryRun || storage.script_list(selector).await?.active.as_ref() != Some(&name))
        {
            let reason = "deactivated to match the source".to_owned();
            findings.push(Item::Script(name.to_string()).finding(FindingKind::Notice, reason));
        }
        Ok(findings)
    }

    /// Returns the scripts and rights that earlier imports may have brought without a record: those of an older version, or
    /// before the state file was lost.
    async fn unrecorded(
        &self,
        extras: &AccountExtras,
        coverage: &Coverage<'_>,
    ) -> Result<BTreeMap<Item, ItemRecord>, StoreError> {
        if !self.has_imported || self.state.are_extras_pending() {
            return Ok(BTreeMap::new());
        }
        let Account { storage, selector } = &self.account;
        let scripts = storage.script_list(selector).await?.sizes.into_keys();
        let names = coverage.mailboxes.iter().map(|found| found.name.clone()).chain(self.state.names());
        // Any grant makes `values` read all grants of its mailbox.
        let wanted = names.map(|name| Item::Grant(name.to_string(), None));
        let wanted: BTreeSet<Item> =
            wanted.chain(scripts.map(|name| Item::Script(name.to_string()))).collect();
        let record = ItemRecord {
            written_digest: None,
            // A source that shows no scripts may have them behind ManageSieve.
            is_from_sieve: coverage.options.scripts.is_some() || extras.scripts.is_empty(),
        };
        Ok(self
            .values(&wanted)
            .await?
            .into_keys()
            .filter(|item| matches!(item, Item::Script(_) | Item::Grant(..)))
            .map(|item| (item, record))
            .collect())
    }

    /// Returns whether a mailbox exists here but no longer at the source.
    fn is_orphaned(&self, name: &str, coverage: &Coverage<'_>) -> bool {
        MailboxName::parse(name).is_ok_and(|name| {
            self.mailboxes.contains_key(&name) && coverage.mailboxes.iter().all(|found| found.name != name)
        })
    }

    /// Removes an item unless there is an obstacle, and reports the outcome.
    async fn revoke(
        &self,
        item: &Item,
        mut obstacle: Option<&str>,
        mode: Mode,
    ) -> Result<Finding, ImportError> {
        // Unlike the removal of a message, these commands are not checked by the state machine.
        if obstacle.is_none() && !self.force && self.account.status(None).await?.is_in_use != Some(false) {
            obstacle = Some(IN_USE);
        }
        if let Some(why) = obstacle {
            let kind = item.part().map_or(FindingKind::Notice, |_| FindingKind::Changed);
            let mut effect = "still in force here";
            if let Item::Script(name) = item {
                let active = self.account.storage.script_list(&self.account.selector).await?.active;
                if active.is_none_or(|active| active.as_str() != name) {
                    effect = "still stored here, but not active";
                }
            }
            return Ok(item.finding(kind, format!("not at the source; {effect}: {why}")));
        }
        let removed = match mode {
            Mode::Write => self.remove(item).await.map_err(ImportError::from),
            Mode::DryRun => Ok(()),
        };
        match removed {
            Ok(()) => Ok(item.finding(FindingKind::Notice, "no longer at the source; removed".to_owned())),
            Err(error) if error.is_retryable() => Err(error),
            Err(error) => Ok(item.finding(
                FindingKind::Failed,
                format!("no longer at the source; failed to remove it: {error}"),
            )),
        }
    }

    async fn remove(&self, item: &Item) -> Result<(), StoreError> {
        let Account { storage, selector } = &self.account;
        match item {
            Item::Script(name) => {
                let name = ScriptName::parse(name).ok_or(Rejection::NoSuchScript)?;
                if storage.script_list(selector).await?.active.as_ref() == Some(&name) {
                    storage.script_activate(selector, None).await?;
                }
                storage.script_delete(selector, name).await
            }
            Item::Grant(mailbox, to) => {
                let grant = ImportedGrant {
                    mailbox: self.local_name(mailbox).ok_or(Rejection::NoSuchMailbox)?,
                    to: to
                        .as_deref()
                        .map(|to| Address::parse(to).ok_or(Rejection::NoSuchAccount))
                        .transpose()?,
                    rights: Rights::NONE,
                    denied: Rights::NONE,
                };
                let extras = AccountExtras { rights: vec![grant], ..AccountExtras::default() };
                storage.import_extras(selector, extras).await
            }
            Item::Annotation(..) | Item::Subscription(_) => Ok(()),
        }
    }

    /// Returns the local name of a source mailbox, which the user may have renamed.
    fn local_name(&self, name: &str) -> Option<MailboxName> {
        let name = MailboxName::parse(name).ok()?;
        Some(self.renamed(&name, None).cloned().unwrap_or(name))
    }

    /// Reads the account's current values for the scripts and mailboxes that `items` refer to.
    async fn values(&self, items: &BTreeSet<Item>) -> Result<Values, StoreError> {
        let Account { storage, selector } = &self.account;
        let mut values = Values::new();
        let mut ids = BTreeMap::new();
        for entry in storage.mailbox_list(selector).await?.entries {
            if entry.subscribed {
                values.insert(Item::Subscription(entry.name.to_string()), 0);
            }
            ids.extend(entry.mailbox.map(|mailbox| (entry.name, mailbox.id)));
        }
        for name in storage.script_list(selector).await?.sizes.into_keys() {
            let item = Item::Script(name.to_string());
            if items.contains(&item) {
                values.insert(item, digest(&storage.script_get(selector, &name).await?));
            }
        }
        let in_status = items.iter().filter(|item| matches!(item, Item::Grant(..) | Item::Annotation(..)));
        for mailbox in in_status.map(Item::mailbox).collect::<BTreeSet<_>>() {
            let id = mailbox.and_then(|name| ids.get(&self.local_name(name)?)).copied();
            if id.is_none() && mailbox.is_some() {
                continue;
            }
            let status = self.account.status(id).await?;
            let mailbox = mailbox.map(str::to_owned);
            for grant in &status.rights {
                let to = grant.to.as_ref().map(Address::to_string);
                values.insert(Item::Grant(mailbox.clone().unwrap_or_default(), to), grant_value(grant));
            }
            let entries = status.annotations.iter();
            values.extend(
                entries.map(|entry| (Item::Annotation(mailbox.clone(), entry.as_str().to_owned()), 0)),
            );
        }
        Ok(values)
    }
}

/// Changes `extras` so that storing them neither replaces an `edited` script nor deactivates `active`.
fn keep_local_scripts(
    extras: &mut AccountExtras,
    edited: &BTreeSet<Item>,
    active: Option<&ScriptName>,
) -> Vec<Finding> {
    extras.scripts.retain(|(name, _)| !edited.contains(&Item::Script(name.to_string())));
    let reason = "not replaced: it was edited here; --force overrides this";
    let mut findings: Vec<_> =
        edited.iter().map(|item| item.finding(FindingKind::Skipped, reason.to_owned())).collect();
    if let Some(active) = active
        && let Some(wanted) = extras.active_script.replace(active.clone())
        && wanted != *active
    {
        let reason = format!(
            "not activated: the active script {active} is not recorded as imported; --force overrides this"
        );
        findings.push(Item::Script(wanted.to_string()).finding(FindingKind::Changed, reason));
    }
    findings
}
