//! Atomic, durable writes of small files that must survive a power loss intact.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

/// These files are private to their owner.
const FILE_MODE: u32 = 0o600;

/// Atomically replaces an owner-only file. Readers see the old or the new content, never a part, even after a power
/// loss; on return the new content is durable.
pub fn replace(path: &Path, content: &[u8]) -> io::Result<()> {
    let temporary = with_suffix(path, ".new");
    // There is only one writer, so an existing temporary file is left from an interrupted start. Remove it, because the
    // mode is only applied to a new file.
    match fs::remove_file(&temporary) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    write_temporary(&temporary, content)?;
    fs::rename(&temporary, path)?;
    sync_directory_of(path)
}

/// Writes a file like [`replace`], unless it exists. If several processes race, one wins and all see its file.
///
/// # Errors
///
/// [`io::ErrorKind::AlreadyExists`] if the file exists, or another I/O error.
pub fn create(path: &Path, content: &[u8]) -> io::Result<()> {
    let name = u64::from_le_bytes(crate::random());
    let temporary = with_suffix(path, &format!(".new-{name:016x}"));
    write_temporary(&temporary, content)?;
    let linked = fs::hard_link(&temporary, path);
    fs::remove_file(&temporary)?;
    // Fsync even if another process won, because the caller relies on the file from now on.
    sync_directory_of(path)?;
    linked
}

fn write_temporary(temporary: &Path, content: &[u8]) -> io::Result<()> {
    let mut options = OpenOptions::new();
    let mut file = options.write(true).create_new(true).mode(FILE_MODE).open(temporary)?;
    file.write_all(content)?;
    file.sync_all()
}

fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.file_name().unwrap_or_default().to_owned();
    name.push(suffix);
    path.with_file_name(name)
}

fn sync_directory_of(path: &Path) -> io::Result<()> {
    match path.parent() {
        Some(directory) if !directory.as_os_str().is_empty() => File::open(directory)?.sync_all(),
        _ => File::open(".")?.sync_all(),
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    fn names(directory: &Path) -> Vec<String> {
        let entries = fs::read_dir(directory).expect("a list");
        let name = |entry: io::Result<fs::DirEntry>| entry.expect("an entry").file_name();
        let mut names: Vec<_> = entries.map(|entry| name(entry).to_string_lossy().into_owned()).collect();
        names.sort();
        names
    }

    #[test]
    fn replace_is_complete_and_private() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("kept");
        replace(&path, b"first, and longer").expect("written");
        replace(&path, b"second").expect("written");
        assert_eq!(fs::read(&path).expect("read"), b"second");
        let mode = fs::metadata(&path).expect("a file").permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
        assert_eq!(names(directory.path()), ["kept"]);
    }

    #[test]
    fn leftover_temporary_file_is_harmless() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("kept");
        let temporary = directory.path().join("kept.new");
        fs::write(&temporary, "").expect("written");
        fs::set_permissions(&temporary, fs::Permissions::from_mode(0o444)).expect("set");
        replace(&path, b"whole").expect("written");
        assert_eq!(fs::read(&path).expect("read"), b"whole");
        assert_eq!(names(directory.path()), ["kept"]);
    }

    #[test]
    fn create_keeps_an_existing_file() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("kept");
        fs::write(directory.path().join("kept.new-0000000000000001"), "").expect("written");
        create(&path, b"first").expect("created");
        let error = create(&path, b"second").expect_err("there is one");
        assert_eq!(error.kind(), io::ErrorKind::AlreadyExists);
        assert_eq!(fs::read(&path).expect("read"), b"first");
        assert_eq!(names(directory.path()), ["kept", "kept.new-0000000000000001"]);
    }
}
