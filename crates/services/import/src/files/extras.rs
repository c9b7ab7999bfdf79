//! Exports subscriptions and scripts as Dovecot stores them, and rights and annotations into the manifest.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use mailstore::address::Address;
use mailstore::annotation::EntryName;
use mailstore::name::MailboxName;
use mailstore::ports::{AccountExtras, ImportedAnnotation, ImportedGrant};
use mailstore::rights::Rights;
use serde::{Deserialize, Serialize};

use crate::files::manifest::Manifest;
use crate::files::scripts::ACTIVE_LINK;
use crate::files::write::{make_private, remove_if_present, replace};
use crate::files::{file_name, walk};
use crate::report::{Finding, Part};
use crate::state::digest;
use crate::target::Mode;

const FOREIGN: &str = "the file was not written by this export, or has been edited; it was left unchanged";

/// The part of a manifest that is not about mailboxes.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct ExtrasRecord {
    /// Subscribed names that have no mailbox.
    pub(crate) subscriptions: Vec<String>,
    /// Digest of the subscriptions file as it was written.
    pub(crate) subscriptions_digest: Option<u64>,
    /// The digest of each script as it was written, by the script's name.
    pub(crate) scripts: BTreeMap<String, u64>,
    rights: Vec<GrantRecord>,
    annotations: Vec<AnnotationRecord>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
struct GrantRecord {
    mailbox: String,
    to: Option<String>,
    rights: u16,
    denied: u16,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
struct AnnotationRecord {
    mailbox: Option<String>,
    entry: String,
    base64: String,
}

pub(crate) fn script_file(name: &str) -> String {
    format!("{}.sieve", file_name(name))
}

/// One update of an export's extras.
pub(super) struct ExtrasWriter<'a> {
    pub(super) root: &'a Path,
    pub(super) manifest: &'a Manifest,
    pub(super) mode: Mode,
    pub(super) findings: Vec<Finding>,
}

impl ExtrasWriter<'_> {
    /// Writes the files and returns what the manifest has to record.
    pub(super) fn write(&mut self, extras: &AccountExtras) -> ExtrasRecord {
        let grant = |grant: &ImportedGrant| GrantRecord {
            mailbox: grant.mailbox.to_string(),
            to: grant.to.as_ref().map(Address::to_string),
            rights: grant.rights.0,
            denied: grant.denied.0,
        };
        let annotation = |annotation: &ImportedAnnotation| AnnotationRecord {
            mailbox: annotation.mailbox.as_ref().map(MailboxName::to_string),
            entry: annotation.entry.as_str().to_owned(),
            base64: STANDARD.encode(&annotation.value),
        };
        ExtrasRecord {
            subscriptions: extras.subscriptions.iter().map(MailboxName::to_string).collect(),
            subscriptions_digest: self.subscriptions(extras),
            scripts: self.scripts(extras),
            rights: extras.rights.iter().map(grant).collect(),
            annotations: extras.annotations.iter().map(annotation).collect(),
        }
    }

    fn subscriptions(&mut self, extras: &AccountExtras) -> Option<u64> {
        let layout = self.manifest.layout;
        let earlier = self.manifest.extras.subscriptions_digest;
        let names = self
            .manifest
            .mailboxes
            .values()
            .filter(|record| record.subscribed)
            .filter_map(|record| MailboxName::parse(&record.name).ok());
        let text: String = names
            .chain(extras.subscriptions.iter().cloned())
            .map(|name| layout.storage_name(&name) + "\n")
            .collect();
        let path = self.root.join(layout.subscriptions_file());
        match self.replace_own(&path, earlier, Some(text.as_bytes())) {
            Ok(()) => Some(digest(text.as_bytes())),
            Err(error) => {
                self.findings.push(Finding::failed(path.display(), &error));
                earlier
            }
        }
    }

    fn scripts(&mut self, extras: &AccountExtras) -> BTreeMap<String, u64> {
        let mut recorded = self.manifest.extras.scripts.clone();
        let directory = PathBuf::from(self.manifest.layout.scripts_directory());
        if extras.scripts.is_empty() {
            // The operator may have left scripts out, or the source may have failed to list them.
            let reason = "this run exported no scripts; those of an earlier run were kept";
            if !recorded.is_empty() {
                self.findings.push(Finding::notice(self.root.join(directory).display(), reason));
            }
            return recorded;
        }
        let mut wanted: BTreeMap<String, Option<&[u8]>> =
            recorded.keys().map(|name| (name.clone(), None)).collect();
        wanted
            .extend(extras.scripts.iter().map(|(name, content)| (name.to_string(), Some(content.as_ref()))));
        let targets: Vec<_> = wanted.keys().map(|name| directory.join(script_file(name))).collect();
        for ((name, content), target) in wanted.into_iter().zip(&targets) {
            let path = self.root.join(target);
            match (self.replace_own(&path, recorded.get(&name).copied(), content), content) {
                (Ok(()), Some(content)) => {
                    recorded.insert(name, digest(content));
                }
                (Ok(()), None) => {
                    recorded.remove(&name);
                    self.findings.push(Finding::notice(
                        path.display(),
                        "removed: the account no longer has this script",
                    ));
                }
                (Err(error), _) => {
                    self.findings.push(Finding::failed(path.display(), &error).about(Part::Scripts))
                }
            }
        }
        let link = self.root.join(ACTIVE_LINK);
        let active = extras.active_script.as_ref();
        let active = active.map(|name| directory.join(script_file(name.as_str())));
        if let Err(error) = self.link(&link, active, &targets) {
            self.findings.push(Finding::failed(link.display(), &error).about(Part::Scripts));
        }
        recorded
    }

    /// Points the link to the active script, unless it is anything but a link to one of `own`.
    fn link(&self, link: &Path, active: Option<PathBuf>, own: &[PathBuf]) -> io::Result<()> {
        let current = fs::read_link(link).ok();
        if link.symlink_metadata().is_ok() && !current.as_ref().is_some_and(|target| own.contains(target)) {
            return Err(io::Error::other(FOREIGN));
        }
        if current == active || self.mode == Mode::DryRun {
            return Ok(());
        }
        remove_if_present(link)?;
        active.map_or(Ok(()), |target| symlink(target, link))
    }

    /// Writes or removes a file, unless its content is neither the one with the `earlier` digest nor the new one.
    fn replace_own(&self, path: &Path, earlier: Option<u64>, content: Option<&[u8]>) -> io::Result<()> {
        let directory = path.parent().unwrap_or(self.root);
        let current = match walk::read(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            current => Some(current?),
        };
        if current.as_deref() == content {
            return Ok(());
        }
        let is_linked = directory != self.root && directory.is_symlink();
        if is_linked || current.is_some_and(|current| Some(digest(&current)) != earlier) {
            return Err(io::Error::other(FOREIGN));
        }
        match (self.mode, content) {
            (Mode::DryRun, _) => Ok(()),
            (Mode::Write, Some(content)) => make_private(directory).and_then(|()| replace(path, content)),
            (Mode::Write, None) => fs::remove_file(path),
        }
    }
}

impl ExtrasRecord {
    /// Adds the recorded rights and annotations. Returns false if one of them is invalid.
    pub(crate) fn restore(&self, extras: &mut AccountExtras) -> bool {
        extras.rights.extend(self.rights.iter().filter_map(|grant| {
            Some(ImportedGrant {
                mailbox: MailboxName::parse(&grant.mailbox).ok()?,
                to: grant.to.as_deref().map_or(Some(None), |to| Address::parse(to).map(Some))?,
                rights: Rights(grant.rights),
                denied: Rights(grant.denied),
            })
        }));
        extras.annotations.extend(self.annotations.iter().filter_map(|annotation| {
            Some(ImportedAnnotation {
                mailbox: annotation.mailbox.as_deref().map(MailboxName::parse).transpose().ok()?,
                entry: EntryName::parse(&annotation.entry)?,
                value: STANDARD.decode(&annotation.base64).ok()?.into(),
            })
        }));
        extras.rights.len() == self.rights.len() && extras.annotations.len() == self.annotations.len()
    }
}
