//! Atomic writes of files that only their owner can read.

use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, BufWriter, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use mailstore::flags::NamedFlags;
use mailstore::ports::MessageWithContent;
use mailstore::{Uid, UidSet};

use crate::state::digest;

const TEMPORARY_PREFIX: &str = ".facteur-tmp-";

/// The files of one exported mailbox. Opening one reads it and writes nothing.
pub(crate) trait MailboxFiles: Send {
    /// Returns the messages that are completely written.
    fn present(&self) -> UidSet;

    /// Creates the empty mailbox if it does not exist.
    fn create(&mut self) -> io::Result<()>;

    fn add(&mut self, uid: Uid, message: &MessageWithContent) -> io::Result<()>;

    /// Like [`add`](Self::add), but the content is that of a file on the same file system, which it moves. Only a Maildir can.
    fn add_file(&mut self, uid: Uid, message: &MessageWithContent, file: &Path) -> io::Result<()>;

    fn update(&mut self, flags: &[(Uid, NamedFlags)], gone: &UidSet) -> io::Result<()>;

    /// Returns the disk space that [`finish`](Self::finish) needs for a new copy of the messages.
    fn rewrite_bytes(&self, _uid_next: Option<Uid>) -> u64 {
        0
    }

    fn finish(&mut self, uid_next: Option<Uid>) -> io::Result<()>;

    /// Removes the mailbox with its messages.
    fn remove(&mut self) -> io::Result<()>;
}

/// Creates a directory and its parents, accessible only to their owner.
pub fn make_private(directory: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(directory)
}

/// Creates a file that only its owner can read. It replaces the leftover of an interrupted run, and never follows a link.
pub(crate) fn create_private(path: &Path) -> io::Result<File> {
    let create = || OpenOptions::new().read(true).write(true).create_new(true).mode(0o600).open(path);
    match create() {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
            fs::remove_file(path).and_then(|()| create())
        }
        file => file,
    }
}

/// Replaces a file. After a failure or a crash it has either its old or its new content.
pub(crate) fn replace_with(
    path: &Path,
    write: impl FnOnce(&mut BufWriter<File>) -> io::Result<()>,
) -> io::Result<()> {
    let temporary = temporary(path);
    let mut file = BufWriter::new(create_private(&temporary)?);
    let written = write(&mut file).and_then(|()| file.flush());
    let replaced =
        written.and_then(|()| file.get_ref().sync_all()).and_then(|()| fs::rename(&temporary, path));
    // The first error is the one to report.
    replaced.inspect_err(|_| drop(fs::remove_file(&temporary)))
}

pub(crate) fn replace(path: &Path, content: &[u8]) -> io::Result<()> {
    replace_with(path, |file| file.write_all(content))
}

pub(crate) fn remove_if_present(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

/// Returns a path beside a file that no mailbox or script can have.
pub(crate) fn temporary(path: &Path) -> PathBuf {
    let name = path.file_name().unwrap_or_default().as_encoded_bytes();
    path.with_file_name(format!("{TEMPORARY_PREFIX}{:016x}", digest(name)))
}

pub(crate) fn is_temporary(name: &[u8]) -> bool {
    name.starts_with(TEMPORARY_PREFIX.as_bytes())
}
