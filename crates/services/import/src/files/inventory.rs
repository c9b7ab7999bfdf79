//! Turns the mailboxes that a walk has found into an account inventory, with names, special uses and subscriptions.

use std::collections::{BTreeSet, HashMap};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use mailstore::mailbox::SpecialUse;
use mailstore::name::MailboxName;

use crate::error::ImportError;
use crate::files::manifest::{MANIFEST, MailboxRecord, Manifest};
use crate::files::scripts;
use crate::files::walk::{self, Walk};
use crate::names::{Names, guess_uses, renamed_reason};
use crate::report::{Finding, FindingKind};
use crate::source::{AccountInventory, FoundMailbox};
use crate::state::digest;

/// A mailbox that has no name yet.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Candidate {
    pub(crate) levels: Vec<String>,
    /// The mailbox's file or directory. A Gmail label has a path that does not exist.
    pub(crate) path: PathBuf,
    pub(crate) special_use: SpecialUse,
}

/// The records of an export's mailboxes, by their paths.
pub(crate) type Records = HashMap<PathBuf, MailboxRecord>;

/// Builds an account inventory.
pub(crate) struct InventoryBuilder {
    pub(crate) walk: Walk,
    pub(crate) candidates: Vec<Candidate>,
    root: PathBuf,
    manifest: Option<Manifest>,
    records: Records,
    inventory: AccountInventory,
    script_directories: Vec<PathBuf>,
}

impl InventoryBuilder {
    /// Starts with the directory's manifest and scripts, so that the walk skips them.
    pub(crate) fn new(root: &Path) -> Self {
        let mut walk = Walk::default();
        let manifest = Manifest::read(root).unwrap_or_else(|error| {
            walk.fail(&root.join(MANIFEST), &error);
            None
        });
        let mut inventory = AccountInventory::default();
        let script_directories = scripts::find(root, manifest.as_ref(), &mut walk, &mut inventory.extras);
        let records = manifest.iter().flat_map(|manifest| &manifest.mailboxes);
        Self {
            records: records.map(|(path, record)| (root.join(path), record.clone())).collect(),
            root: root.to_owned(),
            candidates: Vec::new(),
            walk,
            manifest,
            inventory,
            script_directories,
        }
    }

    /// Returns whether the manifest has a mailbox at this path.
    pub(crate) fn is_exported(&self, path: &Path) -> bool {
        self.records.contains_key(path)
    }

    pub(crate) fn add(&mut self, levels: Vec<String>, path: &Path) {
        self.walk.handle(path);
        self.candidates.push(Candidate { levels, path: path.to_owned(), special_use: SpecialUse::NONE });
    }

    /// Completes the inventory. `subscriptions` are the levels of the subscribed names; `None` subscribes to every
    /// mailbox.
    pub(crate) fn finish(
        mut self,
        subscriptions: Option<Vec<Vec<String>>>,
    ) -> Result<(AccountInventory, Records), ImportError> {
        for directory in std::mem::take(&mut self.script_directories) {
            self.walk.skip_rest(&directory, "not a Sieve script: the name does not end in .sieve");
        }
        let subscriptions = match self.recorded_subscriptions() {
            Some(recorded) => Some(recorded),
            None => subscriptions.map(|listed| self.name_subscriptions(listed)),
        };
        self.inventory.has_exact_subscriptions = self.manifest.is_some();
        // An export already has the names that mailboxes have here.
        self.inventory.naming.shared = self.manifest.as_ref().map(|_| Vec::new());
        let owner =
            self.manifest.as_ref().map(|manifest| &manifest.owner).filter(|owner| owner.is_supplement);
        self.inventory.supplement = owner.and_then(|owner| Some((self.root.clone(), owner.id.clone()?)));
        self.check_manifest();
        self.name_mailboxes(subscriptions);
        if self.manifest.is_none() {
            let uses = self.inventory.mailboxes.iter_mut();
            guess_uses(uses.map(|found| (&found.name, &mut found.special_use)));
        }
        self.inventory.findings = self.walk.finish();
        if self.inventory.mailboxes.is_empty() {
            let error = ImportError::NoMail { path: self.root };
            if self.inventory.findings.is_empty() {
                return Err(error);
            }
            self.inventory.findings.push(Finding::failed("source", &error));
        }
        Ok((self.inventory, self.records))
    }

    /// Returns the manifest's subscriptions, whose names are exact, unless a server has changed the subscriptions file since.
    fn recorded_subscriptions(&self) -> Option<BTreeSet<MailboxName>> {
        let manifest = self.manifest.as_ref()?;
        let file = walk::read(&self.root.join(manifest.layout.subscriptions_file()));
        if file.is_ok_and(|text| Some(digest(&text)) != manifest.extras.subscriptions_digest) {
            return None;
        }
        let names = manifest
            .mailboxes
            .values()
            .filter(|record| record.subscribed)
            .map(|record| &record.name)
            .chain(&manifest.extras.subscriptions);
        Some(names.filter_map(|name| MailboxName::parse(name).ok()).collect())
    }

    fn name_subscriptions(&mut self, listed: Vec<Vec<String>>) -> BTreeSet<MailboxName> {
        let names = listed.into_iter().filter_map(|levels| {
            let name = Names::default().assign(levels.iter().map(String::as_str));
            if name.is_none() {
                let subject = format!("subscription {}", levels.join("/"));
                self.walk.report(Finding::skipped(subject, ImportError::InvalidName));
            }
            name
        });
        names.collect()
    }

    fn check_manifest(&mut self) {
        let Some(manifest) = &self.manifest else { return };
        if !manifest.extras.restore(&mut self.inventory.extras) || manifest.damaged_lines > 0 {
            let reason = "the manifest is damaged; names, subscriptions and rights may be incomplete";
            self.walk.report(Finding::new(FindingKind::Failed, self.root.join(MANIFEST).display(), reason));
        }
        let found: BTreeSet<&Path> =
            self.candidates.iter().map(|candidate| candidate.path.as_path()).collect();
        for (path, record) in &manifest.mailboxes {
            if !found.contains(self.root.join(path).as_path()) {
                let finding =
                    Finding::new(FindingKind::Failed, &record.name, "the mailbox is missing from the export");
                self.walk.report(finding.with_messages(record.messages.unwrap_or(0)));
            }
        }
    }

    fn name_mailboxes(&mut self, subscriptions: Option<BTreeSet<MailboxName>>) {
        let mut names = Names::default();
        let mut unmatched = subscriptions.clone().unwrap_or_default();
        for mut candidate in std::mem::take(&mut self.candidates) {
            if let Some(record) = self.records.get(&candidate.path) {
                candidate.levels = record.name.split('/').map(str::to_owned).collect();
                candidate.special_use = SpecialUse(record.special_use);
            }
            let levels = || candidate.levels.iter().map(String::as_str);
            let (Some(wanted), Some(name)) = (Names::default().assign(levels()), names.assign(levels()))
            else {
                self.walk.fail(&candidate.path, &ImportError::InvalidName);
                continue;
            };
            if MailboxName::parse(&candidate.levels.join("/")).as_ref() != Ok(&name) {
                let reason = renamed_reason(&name);
                self.walk.report(Finding::changed(candidate.path.display(), reason));
            }
            unmatched.remove(&wanted);
            self.inventory.mailboxes.push(FoundMailbox {
                subscribed: subscriptions.as_ref().is_none_or(|names| names.contains(&wanted)),
                location: Bytes::copy_from_slice(candidate.path.as_os_str().as_bytes()),
                special_use: candidate.special_use,
                name,
            });
        }
        self.inventory.extras.subscriptions.extend(unmatched);
    }
}

/// Returns the path of a mailbox that a [`InventoryBuilder`] has found.
pub(crate) fn path_of(mailbox: &FoundMailbox) -> PathBuf {
    std::ffi::OsStr::from_bytes(&mailbox.location).into()
}

/// Reads a subscriptions file of Dovecot, Courier or UW IMAP into names with their levels; `None` if it does not exist.
/// `separators` divide levels unless the file has Dovecot's version header.
pub(crate) fn read_subscriptions(
    path: &Path,
    separators: &[u8],
    walk: &mut Walk,
) -> Option<Vec<Vec<Vec<u8>>>> {
    let text = walk::read_text(path).inspect_err(|error| walk.fail(path, error)).ok()??;
    let (text, separators) = match text.strip_prefix(b"V\t2\n") {
        Some(text) => (text, b"\t".as_slice()),
        None => (text.as_slice(), separators),
    };
    let lines = text.split(|byte| *byte == b'\n').filter(|line| !line.is_empty());
    let levels = |line: &[u8]| line.split(|byte| separators.contains(byte)).map(<[u8]>::to_vec).collect();
    Some(lines.map(levels).collect())
}
