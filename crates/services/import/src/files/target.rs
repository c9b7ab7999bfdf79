//! Exports an account to a directory, and changes only what an export of that account wrote there.

mod writer;

use std::collections::BTreeSet;
use std::fs::{self, File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use async_trait::async_trait;
use mailstore::import::ImportedMailbox;
use mailstore::name::MailboxName;
use mailstore::ports::AccountExtras;
use mailstore::{UidSet, UidValidity};
use parking_lot::Mutex;

use crate::error::ImportError;
use crate::files::extras::ExtrasWriter;
use crate::files::layout::Layout;
use crate::files::manifest::{Line, MANIFEST, MailboxRecord, Manifest};
use crate::files::write::{MailboxFiles, is_temporary, make_private};
use crate::files::{NodeReserves, blocking, walk};
use crate::identity::AccountIdentity;
use crate::maildir::MaildirFiles;
use crate::mbox::MboxFile;
use crate::report::Finding;
use crate::source::FoundMailbox;
use crate::state::digest;
use crate::target::{Mode, Outcome, Target, Writer};
use crate::uids;
pub(crate) use writer::FileWriter;

const UNVERIFIED: &str = "from an export without a manifest, and not verified as this account's";

/// An account that is written as Maildirs or mbox files.
#[derive(Clone, Debug)]
pub struct FileTarget(Arc<Export>, NodeReserves);

#[derive(Debug)]
struct Export {
    root: PathBuf,
    layout: Layout,
    account: AccountIdentity,
    manifest: Mutex<Manifest>,
    /// The open directory, whose lock keeps other exports out.
    lock: Mutex<Option<File>>,
}

impl FileTarget {
    /// Returns a target that writes `account` to `root`, which must be missing, empty, or an earlier export of the account.
    #[must_use]
    pub fn new(root: PathBuf, layout: Layout, account: AccountIdentity) -> Self {
        Self(
            Arc::new(Export {
                manifest: Mutex::new(Manifest::new(account.address.to_string(), layout)),
                lock: Mutex::default(),
                root,
                layout,
                account,
            }),
            NodeReserves::default(),
        )
    }

    /// Makes the target stop before it takes a storage node's reserve.
    #[must_use]
    pub fn keeping(self, reserves: &NodeReserves) -> Self {
        Self(self.0, reserves.clone())
    }

    /// Returns the layout of the export that a directory holds, if it holds one.
    #[must_use]
    pub fn layout_of(root: &Path) -> Option<Layout> {
        Some(Manifest::read(root).ok()??.layout)
    }

    /// Returns whether the directory holds the export of another account with the same address.
    #[must_use]
    pub fn is_of_other_account(&self) -> bool {
        matches!(self.0.read_manifest(), Err(ImportError::OtherAccount { .. }))
    }

    async fn with<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Export) -> Result<T, ImportError> + Send + 'static,
    ) -> Result<T, ImportError> {
        let export = Arc::clone(&self.0);
        blocking(move || work(&export)).await
    }
}

#[async_trait]
impl Target for FileTarget {
    async fn prepare(&self, mailboxes: &[FoundMailbox], mode: Mode) -> Result<Vec<Finding>, ImportError> {
        let mailboxes = mailboxes.to_vec();
        self.with(move |export| export.prepare(&mailboxes, mode)).await
    }

    async fn open(&self, mailbox: &ImportedMailbox, mode: Mode) -> Result<Box<dyn Writer>, ImportError> {
        Ok(Box::new(FileWriter::open(self, mailbox, mode).await?))
    }

    async fn extras(&self, extras: AccountExtras, mode: Mode) -> Result<Vec<Finding>, ImportError> {
        self.with(move |export| export.extras(&extras, mode).map_err(ImportError::file(&export.root))).await
    }

    fn earlier_mailboxes(&self) -> Vec<MailboxName> {
        let manifest = self.0.manifest.lock();
        manifest
            .mailboxes
            .values()
            .filter(|record| record.uid_validity.is_some())
            .filter_map(|record| MailboxName::parse(&record.name).ok())
            .collect()
    }

    async fn retire(&self, name: &MailboxName, mode: Mode) -> Result<Outcome, ImportError> {
        let name = name.clone();
        self.with(move |export| export.retire(&name, mode)).await
    }
}

impl Export {
    /// Claims the directory, and records the mailboxes that are going to be written.
    fn prepare(&self, mailboxes: &[FoundMailbox], mode: Mode) -> Result<Vec<Finding>, ImportError> {
        self.check_ancestors()?;
        if mode == Mode::Write {
            self.lock()?;
        }
        let mut manifest = self.read_manifest()?;
        manifest.set_owner(&self.account);
        let paths: BTreeSet<_> = mailboxes.iter().map(|found| self.layout.path(&found.name)).collect();
        manifest.set_absent(|path| !paths.contains(path) && !self.layout.is_occupied(&self.root.join(path)));
        manifest.mailboxes.retain(|path, record| {
            MailboxName::parse(&record.name).is_ok_and(|name| self.layout.path(&name) == *path)
        });
        for found in mailboxes {
            let record = manifest.mailboxes.entry(self.layout.path(&found.name));
            let record = record.or_insert_with(|| MailboxRecord {
                name: found.name.to_string(),
                ..MailboxRecord::default()
            });
            record.special_use = found.special_use.0;
            record.subscribed = found.subscribed;
        }
        if mode == Mode::Write {
            manifest.rewrite(&self.root).map_err(ImportError::file(&self.root))?;
        }
        let mut findings = Vec::new();
        if manifest.mailboxes.values().any(|record| record.is_adopted) {
            let reason = "not part of this export; kept, and an import of the directory includes it";
            let paths = leftovers(&self.root, &self.root, &manifest);
            findings.extend(paths.iter().map(|path| Finding::notice(path.display(), reason)));
        }
        *self.manifest.lock() = manifest;
        Ok(findings)
    }

    /// Returns the messages in a mailbox's files that an earlier version adopted without verifying them.
    fn unverified(&self, name: &MailboxName, files: &dyn MailboxFiles) -> UidSet {
        let manifest = self.manifest.lock();
        let record = manifest.mailboxes.get(&self.layout.path(name));
        record.map(|record| uids::read(&record.unverified)).unwrap_or_default().intersection(&files.present())
    }

    /// Refuses a directory inside another export: importing the outer export would mistake the inner one for mailboxes.
    fn check_ancestors(&self) -> Result<(), ImportError> {
        let root = std::path::absolute(&self.root).map_err(ImportError::file(&self.root))?;
        let existing = root.ancestors().find_map(|path| path.canonicalize().ok()).unwrap_or_default();
        let mut ancestors = existing.ancestors().skip(usize::from(root.exists()));
        match ancestors.find(|ancestor| ancestor.join(MANIFEST).exists()) {
            Some(outer) => Err(refuse(&self.root, format!("it is inside the export in {}", outer.display()))),
            None => Ok(()),
        }
    }

    fn lock(&self) -> Result<(), ImportError> {
        let mut lock = self.lock.lock();
        *lock = None;
        let directory = make_private(&self.root).and_then(|()| File::open(&self.root));
        let directory = directory.map_err(ImportError::file(&self.root))?;
        // Some network file systems cannot lock a directory, which is no reason not to export to them.
        if let Err(TryLockError::WouldBlock) = directory.try_lock() {
            return Err(refuse(&self.root, "another export is writing to it"));
        }
        *lock = Some(directory);
        Ok(())
    }

    fn read_manifest(&self) -> Result<Manifest, ImportError> {
        let manifest = Manifest::read(&self.root).map_err(ImportError::file(&self.root.join(MANIFEST)))?;
        let reason = match manifest {
            Some(manifest) if manifest.account != self.account.address.as_str() => format!(
                "it holds an export of {}; give each account a directory of its own, for example with %u",
                manifest.account
            ),
            Some(manifest) if manifest.layout != self.layout => {
                format!("it holds an export in {} format", manifest.layout)
            }
            Some(manifest) => {
                manifest.check_owner(
                    &self.root,
                    &self.account,
                    "move it away, or choose another directory",
                )?;
                return Ok(manifest);
            }
            None if is_empty(&self.root).map_err(ImportError::file(&self.root))? => {
                return Ok(Manifest::new(self.account.address.to_string(), self.layout));
            }
            None => format!(
                "it is not empty and has no {MANIFEST} file that names its account; move it away, or export to an empty directory"
            ),
        };
        Err(refuse(&self.root, reason))
    }

    fn open(
        &self,
        name: &MailboxName,
        validity: UidValidity,
        mode: Mode,
    ) -> Result<Box<dyn MailboxFiles>, ImportError> {
        let key = self.layout.path(name);
        let path = self.root.join(&key);
        let record = self.manifest.lock().mailboxes.get(&key).cloned();
        let record = record
            .filter(|record| record.name == name.as_str())
            .ok_or_else(|| refuse(&path, "it belongs to another mailbox"))?;
        let earlier = record.uid_validity.and_then(UidValidity::new);
        if let Some(earlier) = earlier.filter(|earlier| *earlier != validity)
            && !self.files(name, earlier)?.present().is_empty()
        {
            let earlier = earlier.get();
            let validity = validity.get();
            let reason = format!(
                "it holds an earlier mailbox of this name (UIDVALIDITY {earlier}, now {validity}); move it away and run again"
            );
            return Err(refuse(&path, reason));
        }
        let mut files = self.files(name, validity)?;
        // On a file system that ignores case, another mailbox may be claiming the same path at this moment.
        let mut manifest = self.manifest.lock();
        let is_occupied = self.layout.is_occupied(&path);
        if is_occupied && earlier.is_none() {
            return Err(refuse(&path, "it exists and was not written by an export of this mailbox"));
        }
        if mode == Mode::Write {
            if !is_occupied || earlier != Some(validity) {
                let record = MailboxRecord {
                    uid_validity: Some(validity.get()),
                    messages: None,
                    is_adopted: false,
                    unverified: String::new(),
                    ..record
                };
                let line = Line::Mailbox(key, Some(record));
                manifest.append(&self.root, line).map_err(ImportError::file(&self.root))?;
            }
            files.create().map_err(ImportError::file(&path))?;
        }
        Ok(files)
    }

    /// Reads the files of a mailbox, and refuses them if they hold a message that this export did not write.
    fn files(&self, name: &MailboxName, validity: UidValidity) -> Result<Box<dyn MailboxFiles>, ImportError> {
        let key = self.layout.path(name);
        let path = self.root.join(&key);
        let mut components = Path::new(&key).ancestors().filter(|part| !part.as_os_str().is_empty());
        if components.any(|part| self.root.join(part).is_symlink()) {
            return Err(refuse(&path, "it is a symbolic link, or below one"));
        }
        let files: io::Result<Option<Box<dyn MailboxFiles>>> = match self.layout {
            Layout::Mbox => MboxFile::open(&path, validity).map(|file| Some(Box::new(file?) as _)),
            Layout::Maildir | Layout::NestedMaildir => {
                let owner = digest(format!("{} {} {name}", self.account.address, validity.get()).as_bytes());
                let is_adopted =
                    self.manifest.lock().mailboxes.get(&key).is_some_and(|record| record.is_adopted);
                MaildirFiles::open(&path, validity, owner, is_adopted)
                    .map(|files| Some(Box::new(files?) as _))
            }
        };
        let reason = "it holds messages that no export of this mailbox wrote; move it away and run again";
        files.map_err(ImportError::file(&path))?.ok_or_else(|| refuse(&path, reason))
    }

    fn retire(&self, name: &MailboxName, mode: Mode) -> Result<Outcome, ImportError> {
        let key = self.layout.path(name);
        let record = self.manifest.lock().mailboxes.get(&key).cloned();
        let Some(validity) = record.and_then(|record| UidValidity::new(record.uid_validity?)) else {
            return Ok(Outcome::default());
        };
        let mut files = self.files(name, validity)?;
        if !self.unverified(name, &*files).is_empty() {
            let reason = format!("no longer at the source; kept: it has messages {UNVERIFIED}");
            return Ok(Outcome::deferred(Finding::notice(name, reason)));
        }
        let removed = files.present().len();
        if mode == Mode::Write {
            files.remove().map_err(ImportError::file(&self.root.join(&key)))?;
            let recorded = self.manifest.lock().append(&self.root, Line::Mailbox(key, None));
            recorded.map_err(ImportError::file(&self.root))?;
        }
        Ok(Outcome {
            removed,
            findings: vec![Finding::notice(name, "no longer at the source; removed from the export")],
            ..Outcome::default()
        })
    }

    fn extras(&self, extras: &AccountExtras, mode: Mode) -> io::Result<Vec<Finding>> {
        let mut manifest = self.manifest.lock();
        let mut writer = ExtrasWriter { root: &self.root, manifest: &manifest, mode, findings: Vec::new() };
        let record = writer.write(extras);
        let findings = writer.findings;
        if mode == Mode::Write {
            manifest.append(&self.root, Line::Extras(record))?;
            // This is the last step of an export. One call costs far less than an fsync for each message.
            rustix::fs::syncfs(File::open(&self.root)?)?;
        }
        Ok(findings)
    }
}

/// Lists the mailboxes in or below `directory` that the manifest does not have.
fn leftovers(root: &Path, directory: &Path, manifest: &Manifest) -> Vec<PathBuf> {
    let mut paths = Vec::new();
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        let path = entry.path();
        let name = entry.file_name();
        let (name, Ok(found)) = (name.as_encoded_bytes(), entry.metadata()) else {
            continue;
        };
        let (is_mailbox, has_children) = match manifest.layout {
            Layout::Mbox => (
                found.is_file() && found.len() > 0 && !name.starts_with(b".") && !walk::is_metadata(name),
                name.ends_with(b".sbd"),
            ),
            layout => (
                layout.is_occupied(&path),
                layout == Layout::NestedMaildir && !walk::matches(name, "cur new tmp"),
            ),
        };
        let key = path.strip_prefix(root).ok().and_then(Path::to_str);
        if is_mailbox && key.is_none_or(|key| !manifest.mailboxes.contains_key(key)) {
            paths.push(path.clone());
        }
        if has_children && found.is_dir() {
            paths.extend(leftovers(root, &path, manifest));
        }
    }
    paths
}

pub(crate) fn refuse(path: &Path, reason: impl Into<String>) -> ImportError {
    ImportError::Occupied { path: path.to_owned(), reason: reason.into() }
}

pub(crate) fn is_empty(directory: &Path) -> io::Result<bool> {
    let is_ignored = |entry: fs::DirEntry| {
        let name = entry.file_name();
        name == "lost+found" || is_temporary(name.as_encoded_bytes())
    };
    match fs::read_dir(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(true),
        entries => Ok(entries?.all(|entry| entry.is_ok_and(is_ignored))),
    }
}
