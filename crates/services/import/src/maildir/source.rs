//! An account whose mailboxes are Maildirs.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use async_trait::async_trait;
use mailstore::flags::NamedFlags;
use mailstore::import::Uidl;
use mailstore::time::InternalDate;
use parking_lot::Mutex;

use crate::compressed::plain;
use crate::error::ImportError;
use crate::files::inventory::{Records, path_of};
use crate::files::reader::{Content, Listed, Location, MailboxInventory};
use crate::files::walk::{self, Walk};
use crate::files::{blocking, check_length};
use crate::flags;
use crate::maildir::metadata::{KEYWORDS, MaildirMetadata};
use crate::maildir::name::{self, Exported, base};
use crate::maildir::tree;
use crate::mbox::Status;
use crate::message::with_crlf;
use crate::report::{Finding, FindingKind};
use crate::source::{AccountInventory, Alteration, FoundMailbox, Reader, Source};
use crate::state::{State, digest};

/// Number of bytes at the start of a file that are searched for Thunderbird's status fields.
const THUNDERBIRD_BYTES_MAX: u64 = 4096;

/// An account whose mailboxes are Maildirs.
#[derive(Clone, Debug)]
pub struct MaildirSource {
    root: PathBuf,
    state: State,
    /// Manifest records from the last inventory.
    records: Arc<Mutex<Records>>,
}

type Files = BTreeMap<Vec<u8>, BTreeSet<PathBuf>>;

#[derive(Clone, Debug)]
struct MessageFile {
    path: PathBuf,
    uidl: Option<Uidl>,
    dropped_flags: Vec<Alteration>,
}

impl MaildirSource {
    /// Creates a source for `root`, which is a Maildir or a home directory that contains one.
    #[must_use]
    pub fn new(root: PathBuf, state: State) -> Self {
        let records = Arc::default();
        Self { root, state, records }
    }
}

#[async_trait]
impl Source for MaildirSource {
    async fn inventory(&self) -> Result<AccountInventory, ImportError> {
        let root = self.root.clone();
        let (inventory, records) = blocking(move || tree::inventory(&root)).await?;
        *self.records.lock() = records;
        Ok(inventory)
    }

    async fn open(&self, mailbox: &FoundMailbox) -> Result<Box<dyn Reader>, ImportError> {
        let folder = path_of(mailbox);
        let state = self.state.clone();
        let record = self.records.lock().get(&folder).cloned();
        blocking(move || inventory(&folder)?.open(&state, record.as_ref())).await
    }
}

fn inventory(folder: &Path) -> Result<MailboxInventory<MessageFile>, ImportError> {
    let metadata = MaildirMetadata::read(folder)?;
    let mut walk = Walk::default();
    let mut messages = Vec::new();
    let files = files(folder, &mut walk)?;
    let doubt = check_directories(folder, &metadata, &files, &mut walk);
    // Messages without a UID are numbered in the order of their names, which start with the time of delivery.
    for (base, paths) in files {
        for (index, path) in distinct(paths, &mut walk).into_iter().enumerate() {
            let is_first = index == 0;
            let stored = if is_first { metadata.of(&base) } else { None };
            let (flags, dropped_flags) = flags(&metadata, &path);
            let relative = path.strip_prefix(folder).unwrap_or(&path).as_os_str();
            messages.push(Listed {
                digest: digest(if is_first { &base } else { relative.as_encoded_bytes() }),
                uid: stored.and_then(|stored| stored.uid),
                flags,
                location: MessageFile {
                    uidl: stored.and_then(|stored| stored.uidl.clone()),
                    path,
                    dropped_flags,
                },
            });
        }
    }
    if let Some(file) = metadata.damaged {
        let reason = "the file is damaged; messages that it does not list got new UIDs";
        walk.report(Finding::changed(folder.join(file).display(), reason));
    }
    Ok(MailboxInventory {
        key: folder.to_string_lossy().into_owned(),
        uid_validity: metadata.uid_validity,
        uid_next: metadata.uid_next,
        messages,
        findings: walk.finish(),
        doubt,
    })
}

/// Returns a doubt if a message directory is missing. Archives drop empty directories, and UID lists keep expunged messages
/// for a while, so only a missing `cur` together with missing messages is reported as a failure.
fn check_directories(
    folder: &Path,
    metadata: &MaildirMetadata,
    files: &Files,
    walk: &mut Walk,
) -> Option<String> {
    let directories = ["cur", "new"].map(|part| folder.join(part));
    let missing = directories.iter().find(|directory| !directory.is_dir())?;
    let mut listed = metadata.messages.iter().filter(|(_, stored)| stored.uid.is_some());
    if missing.ends_with("cur") && listed.any(|(base, _)| !files.contains_key(base)) {
        let reason = "the directory is missing, and the UID list names messages that were not found";
        walk.report(Finding::new(FindingKind::Failed, missing.display(), reason));
    }
    Some(format!("{} is missing; create it if it was empty", missing.display()))
}

/// Returns the files of a Maildir by their base names. A file that is renamed while its directory is read may be missed under
/// both names, so each directory is read twice.
fn files(folder: &Path, walk: &mut Walk) -> Result<Files, ImportError> {
    let mut files = Files::new();
    for part in ["new", "cur", "new", "cur"] {
        let directory = folder.join(part);
        match walk::metadata(&directory).and_then(|_| fs::read_dir(&directory)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            Err(error) => return Err(ImportError::file(&directory)(error)),
            Ok(_) => {}
        }
        for entry in walk.list(&directory) {
            if entry.is_dir {
                walk.skip(&entry.path, "a directory among the messages of a Maildir");
            } else if !entry.name.starts_with(b".") && !walk::matches(&entry.name, "Thumbs.db desktop.ini") {
                files.entry(base(&entry.name).to_owned()).or_default().insert(entry.path);
            } else if !walk.recognize(&entry) {
                walk.skip(&entry.path, "a hidden file, which Maildir readers ignore");
            }
        }
    }
    Ok(files)
}

/// Returns one file for each different message among files with the same base name. Repeated copying leaves a file for each
/// state of the flags; the most recent one counts.
fn distinct(paths: BTreeSet<PathBuf>, walk: &mut Walk) -> Vec<PathBuf> {
    if paths.len() == 1 {
        return paths.into_iter().collect();
    }
    let changed =
        |path: PathBuf| fs::metadata(&path).map(|found| ((found.ctime(), found.ctime_nsec()), path)).ok();
    let mut paths: Vec<_> = paths.into_iter().filter_map(changed).collect();
    paths.sort_by(|(one, _), (other, _)| other.cmp(one));
    let mut by_content = BTreeMap::new();
    for (_, path) in paths {
        let content = walk::digests(&path).unwrap_or_else(|_| path.as_os_str().as_encoded_bytes().to_vec());
        let first: &PathBuf = by_content.entry(digest(&content)).or_insert_with(|| path.clone());
        if *first != path {
            walk.report(Finding::notice(path.display(), format!("an identical copy of {}", first.display())));
        }
    }
    let mut paths: Vec<PathBuf> = by_content.into_values().collect();
    paths.sort();
    paths
}

/// Returns the flags of a message, and those that cannot be kept.
fn flags(metadata: &MaildirMetadata, path: &Path) -> (NamedFlags, Vec<Alteration>) {
    if is_thunderbird(path) {
        let mut head = Vec::new();
        // A file that cannot be read fails when its message is read.
        drop(File::open(path).and_then(|file| file.take(THUNDERBIRD_BYTES_MAX).read_to_end(&mut head)));
        let status = Status::of_thunderbird(&head).unwrap_or_default();
        return (status.flags.clone(), status.alterations());
    }
    let file = path.file_name().unwrap_or_default().as_encoded_bytes();
    let mut names = Vec::new();
    let mut unknown = Vec::new();
    for letter in name::letters(file).unwrap_or_default() {
        let name = match letter {
            b'D' => Some("\\Draft"),
            b'F' => Some("\\Flagged"),
            b'P' => Some("$Forwarded"),
            b'R' => Some("\\Answered"),
            b'S' => Some("\\Seen"),
            b'T' => Some("\\Deleted"),
            letter => metadata.keyword(*letter),
        };
        names.extend(name);
        if name.is_none() {
            let why = format!("this letter of the file name is not defined in {KEYWORDS}");
            unknown.push(Alteration::flag_dropped(&char::from(*letter).to_string(), &why));
        }
    }
    let recorded = metadata.of(file).into_iter().flat_map(|stored| &stored.keywords);
    let (flags, invalid) = flags::parse(names.into_iter().chain(recorded.map(String::as_str)));
    (flags, [unknown, invalid].concat())
}

/// Thunderbird's Maildir has the flags in header fields, as in its mbox files.
fn is_thunderbird(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().as_encoded_bytes();
    name::letters(name).is_none() && (name.ends_with(b".eml") || name.iter().all(u8::is_ascii_digit))
}

impl Location for MessageFile {
    fn has_recorded_uidl(&self) -> bool {
        self.uidl.is_some()
    }

    fn read(&self, bytes_max: u64) -> Result<Option<Content>, ImportError> {
        let name = self.path.file_name().unwrap_or_default().as_encoded_bytes();
        let Some((bytes, seconds)) = self.read_or_follow(base(name), bytes_max)? else {
            return Ok(None);
        };
        let exported = Exported::parse(name);
        let mut alterations = self.dropped_flags.clone();
        let bytes = if exported.is_some_and(|exported| exported.size == bytes.len() as u64) {
            bytes.into()
        } else {
            let bytes = plain(bytes, bytes_max)?;
            let status = is_thunderbird(&self.path).then(|| Status::of_thunderbird(&bytes)).flatten();
            let bytes = with_crlf(status.map(|status| status.strip(&bytes)).unwrap_or(bytes));
            if name::field(name, "S=").is_some_and(|size: usize| bytes.len() < size) {
                alterations
                    .push(Alteration::new("the file is shorter than its name states; it may be truncated"));
            }
            bytes
        };
        let modified = InternalDate { seconds, zone_minutes: 0 };
        Ok(Some(Content {
            date: exported.map_or(modified, |exported| exported.date),
            uidl: self.uidl.clone(),
            bytes,
            alterations,
        }))
    }
}

impl MessageFile {
    /// Reads the file with its modification time, under its new name if its flags have changed. `None`: it is gone.
    fn read_or_follow(&self, base: &[u8], bytes_max: u64) -> Result<Option<(Vec<u8>, i64)>, ImportError> {
        let read = |path: &Path| {
            let found = walk::metadata(path).map_err(ImportError::file(path))?;
            check_length(found.len(), bytes_max)?;
            Ok((walk::read(path).map_err(ImportError::file(path))?, found.mtime()))
        };
        match read(&self.path) {
            Err(ImportError::File { source, .. }) if source.kind() == io::ErrorKind::NotFound => {
                let folder = self.path.ancestors().nth(2).unwrap_or(&self.path);
                let renamed = files(folder, &mut Walk::default())?.remove(base);
                renamed
                    .and_then(|paths| paths.into_iter().find(|path| path.exists()))
                    .as_deref()
                    .map(read)
                    .transpose()
            }
            content => content.map(Some),
        }
    }
}
