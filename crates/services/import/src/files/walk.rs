//! Lists the directories of a source, and accounts for every entry that is not imported.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::fs::{self, File, Metadata};
use std::io::{self, Read};
use std::os::unix::ffi::OsStringExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use crate::files::{MESSAGE_BYTES_MAX, manifest, write};
use crate::report::{Finding, FindingKind, Part};

/// Maximum number of entries per directory and reason that are reported individually.
const LISTED_MAX: usize = 20;
/// Files of operating systems, and indexes, locks and caches of clients. `*` matches the rest of a name.
const METADATA: &str = ".DS_Store ._* Thumbs.db desktop.ini .nfs* *.lock \
    dovecot-* dovecot.index* dovecot.list.index* dovecot.mailbox.log* .dovecot.lda-dupes* .temp.* \
    subscriptions .subscriptions .mailboxlist maildirfolder maildirsize courierimap* courierpop3* \
    .mbsyncstate* .uidvalidity .isyncuidmap.db .mutt_hcache* .mh_sequences \
    *.msf popstate.dat filterlog.html junklog.html feeds.json feeditems.json \
    table_of_contents Info.plist archive_browser.html";
const METADATA_DIRECTORIES: &str =
    "__MACOSX lost+found .imap .notmuch .mutt_hcache* courierimap* *.mozmsgs *.wdseml";

/// Files with user data that an import does not convert.
const UNCONVERTED: [(&str, Part, &str); 4] = [
    (
        "dovecot-acl courierimapacl",
        Part::Rights,
        "access rights in files are not read; import over IMAP to keep them",
    ),
    ("dovecot-attributes", Part::Annotations, "annotations in files are not read"),
    ("dovecot-virtual", Part::Annotations, "the definition of a virtual mailbox is not converted"),
    (
        ".procmailrc .mailfilter .forward .qmail* msgFilterRules.dat",
        Part::Scripts,
        "these filter rules are not Sieve and are not converted",
    ),
];

/// A regular file or a directory, possibly behind a symbolic link.
#[derive(Clone, Debug)]
pub(crate) struct Entry {
    pub(crate) name: Vec<u8>,
    pub(crate) path: PathBuf,
    pub(crate) is_dir: bool,
}

/// One pass over a source tree.
#[derive(Debug, Default)]
pub(crate) struct Walk {
    findings: Vec<Finding>,
    /// Entries that are accounted for, and that [`list`](Self::list) therefore omits.
    handled: HashSet<PathBuf>,
    /// The link through which each linked directory is entered.
    links: HashMap<PathBuf, PathBuf>,
    left_out: BTreeMap<(PathBuf, FindingKind, &'static str), Vec<PathBuf>>,
}

impl Walk {
    /// Lists the entries of a directory that are not yet accounted for, sorted by name. Reports those that cannot be used.
    pub(crate) fn list(&mut self, directory: &Path) -> Vec<Entry> {
        let listed = fs::read_dir(directory).and_then(Iterator::collect::<io::Result<Vec<_>>>);
        let mut listed = listed.unwrap_or_else(|error| {
            self.fail(directory, &error);
            Vec::new()
        });
        listed.sort_by_cached_key(fs::DirEntry::file_name);
        let mut entries = Vec::new();
        for entry in listed {
            let name = entry.file_name().into_vec();
            let path = entry.path();
            if self.handled.contains(&path) || manifest::is_own(&name) || write::is_temporary(&name) {
                continue;
            }
            let is_dir = match entry.file_type() {
                Ok(kind) if kind.is_dir() || kind.is_file() => Some(kind.is_dir()),
                Ok(_) | Err(_) => self.resolve(&path, &name),
            };
            entries.extend(is_dir.map(|is_dir| Entry { name, path, is_dir }));
        }
        entries
    }

    /// Returns whether a link leads to a directory; `None` if it is not followed or the entry is a special file.
    fn resolve(&mut self, path: &Path, name: &[u8]) -> Option<bool> {
        let reason = match metadata(path) {
            Ok(found) if found.is_file() => return Some(false),
            _ if is_metadata(name) => return None,
            Ok(found) if !found.is_dir() => "not a regular file",
            Ok(_) if self.is_first_link(path) => return Some(true),
            Ok(_) => "a symbolic link to a directory that is reached by another path",
            Err(error) => {
                self.fail(path, &error);
                return None;
            }
        };
        self.skip(path, reason);
        None
    }

    fn is_first_link(&mut self, link: &Path) -> bool {
        let (Ok(target), Some(Ok(parent))) = (link.canonicalize(), link.parent().map(Path::canonicalize))
        else {
            return false;
        };
        !parent.starts_with(&target) && self.links.entry(target).or_insert_with(|| link.to_owned()) == link
    }

    /// Marks an entry as accounted for.
    pub(crate) fn handle(&mut self, path: &Path) {
        self.handled.insert(path.to_owned());
    }

    /// Accounts for an entry that is known not to be mail. Returns false if it is not known.
    pub(crate) fn recognize(&mut self, entry: &Entry) -> bool {
        if entry.is_dir {
            let is_known = matches(&entry.name, METADATA_DIRECTORIES);
            if is_known {
                self.handled.insert(entry.path.clone());
            }
            return is_known;
        }
        let unconverted = UNCONVERTED.iter().find(|(names, ..)| matches(&entry.name, names));
        let is_empty = || fs::metadata(&entry.path).is_ok_and(|found| found.len() == 0);
        // Thunderbird writes a file without rules for every account, and Dovecot keeps an index of rights.
        let has_no_rules = || {
            entry.name == b"msgFilterRules.dat"
                && read(&entry.path).is_ok_and(|text| memchr::memmem::find(&text, b"name=").is_none())
        };
        if let Some((_, part, reason)) = unconverted
            && !is_empty()
            && !has_no_rules()
        {
            self.report(Finding::skipped(entry.path.display(), reason).about(*part));
        }
        let is_known = unconverted.is_some() || is_metadata(&entry.name);
        if is_known {
            self.handled.insert(entry.path.clone());
        }
        is_known
    }

    /// Reports an entry that is not mail.
    pub(crate) fn skip(&mut self, path: &Path, reason: &'static str) {
        self.leave_out(path, FindingKind::Skipped, reason);
    }

    /// Reports every entry of a directory that is not yet accounted for.
    pub(crate) fn skip_rest(&mut self, directory: &Path, reason: &'static str) {
        for entry in self.list(directory) {
            if self.recognize(&entry) {
                continue;
            }
            if entry.is_dir && self.handled.iter().any(|path| path.starts_with(&entry.path)) {
                self.skip_rest(&entry.path, reason);
            } else if entry.is_dir && self.list(&entry.path).is_empty() {
            } else {
                self.skip(&entry.path, reason);
            }
        }
    }

    pub(crate) fn leave_out(&mut self, path: &Path, kind: FindingKind, reason: &'static str) {
        self.handle(path);
        let directory = path.parent().unwrap_or(path).to_owned();
        self.left_out.entry((directory, kind, reason)).or_default().push(path.to_owned());
    }

    /// Reports an entry that cannot be read.
    pub(crate) fn fail(&mut self, path: &Path, error: &dyn std::error::Error) {
        self.handle(path);
        self.report(Finding::failed(path.display(), error));
    }

    pub(crate) fn report(&mut self, finding: Finding) {
        self.findings.push(finding);
    }

    pub(crate) fn finish(mut self) -> Vec<Finding> {
        for ((directory, kind, reason), paths) in self.left_out {
            let listed = paths.iter().take(LISTED_MAX);
            self.findings.extend(listed.map(|path| Finding::new(kind, path.display(), reason)));
            if paths.len() > LISTED_MAX {
                let subject = format!("{} more entries of {}", paths.len() - LISTED_MAX, directory.display());
                self.findings.push(Finding::new(kind, subject, reason));
            }
        }
        self.findings
    }
}

/// Returns the metadata of a path's target. An import often runs as root over directories that users can write, so a symbolic
/// link is followed only if it belongs to root or to the owner of its target.
pub(crate) fn metadata(path: &Path) -> io::Result<Metadata> {
    let link = fs::symlink_metadata(path)?;
    if !link.is_symlink() {
        return Ok(link);
    }
    let broken = |error| io::Error::other(format!("failed to follow the symbolic link: {error}"));
    let target = fs::metadata(path).map_err(broken)?;
    if link.uid() == 0 || link.uid() == target.uid() {
        Ok(target)
    } else {
        Err(io::Error::other("the symbolic link was not followed: its target belongs to another user"))
    }
}

/// Reads a regular file. It stops one byte after [`MESSAGE_BYTES_MAX`], which lets the caller notice the excess.
pub(crate) fn read(path: &Path) -> io::Result<Vec<u8>> {
    let (file, size) = open(path)?;
    let mut bytes = Vec::with_capacity(usize::try_from(size.min(MESSAGE_BYTES_MAX)).unwrap_or(0));
    file.take(MESSAGE_BYTES_MAX + 1).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Returns the digests of a regular file's pieces, by which files of any size can be compared.
pub(crate) fn digests(path: &Path) -> io::Result<Vec<u8>> {
    const PIECE_BYTES: u64 = 1024 * 1024;
    let (file, _) = open(path)?;
    let mut digests = Vec::new();
    let mut piece = Vec::new();
    while (&file).take(PIECE_BYTES).read_to_end(&mut piece)? > 0 {
        digests.extend(crate::state::digest(&piece).to_be_bytes());
        piece.clear();
    }
    Ok(digests)
}

/// Opens a regular file, and returns its size.
fn open(path: &Path) -> io::Result<(File, u64)> {
    let found = metadata(path)?;
    if !found.is_file() {
        return Err(io::Error::other("not a regular file"));
    }
    Ok((File::open(path)?, found.len()))
}

/// Reads a text file of a mail server without a byte order mark and with LF line endings; `None` if it does not exist.
pub(crate) fn read_text(path: &Path) -> io::Result<Option<Vec<u8>>> {
    /// It fits the UID list of a few million messages.
    const MEBIBYTES_MAX: u64 = 256;
    if metadata(path).is_ok_and(|found| found.len() > MEBIBYTES_MAX << 20) {
        return Err(io::Error::other(format!("larger than the limit of {MEBIBYTES_MAX} MiB")));
    }
    let text = match read(path) {
        Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => {
            return Ok(None);
        }
        text => text?,
    };
    let text = text.trim_prefix("\u{feff}".as_bytes());
    let lines = text.split(|byte| *byte == b'\n');
    let lines: Vec<_> = lines.map(|line| line.trim_suffix(b"\r")).collect();
    Ok(Some(lines.join(&b'\n')))
}

/// Returns whether a name is that of a file that clients or operating systems maintain for themselves.
pub(crate) fn is_metadata(name: &[u8]) -> bool {
    matches(name, METADATA) || matches(name, METADATA_DIRECTORIES)
}

/// Returns whether a name matches one of several patterns, which are separated by spaces.
pub(crate) fn matches(name: &[u8], patterns: &str) -> bool {
    patterns.split(' ').any(|pattern| match pattern.split_once('*') {
        Some((start, end)) => name.starts_with(start.as_bytes()) && name.ends_with(end.as_bytes()),
        None => name == pattern.as_bytes(),
    })
}
