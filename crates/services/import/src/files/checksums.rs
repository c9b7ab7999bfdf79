//! The checksums of a directory, in the format of `sha256sum`.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Write};
use std::path::{Path, PathBuf};

use sha2::{Digest, Sha256};

use crate::files::write::replace_with;

/// The name of the file.
pub(crate) const CHECKSUMS: &str = "SHA256SUMS";

/// Lists every file below `root` as it is on disk, makes them all durable, and returns the digest of the list.
pub(crate) fn write(root: &Path) -> io::Result<String> {
    let files = files_below(root)?;
    let path = root.join(CHECKSUMS);
    replace_with(&path, |list| {
        files.iter().try_for_each(|file| writeln!(list, "{}  {}", digest(&root.join(file))?, file.display()))
    })?;
    rustix::fs::syncfs(File::open(root)?)?;
    digest(&path)
}

/// Returns the relative paths of the files and links below a directory, sorted.
fn files_below(root: &Path) -> io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    let mut directories = vec![PathBuf::new()];
    while let Some(directory) = directories.pop() {
        for entry in fs::read_dir(root.join(&directory))? {
            let entry = entry?;
            let path = directory.join(entry.file_name());
            if !entry.file_type()?.is_dir() {
                files.push(path);
            } else if path != Path::new("lost+found") {
                directories.push(path);
            }
        }
    }
    files.sort();
    Ok(files)
}

fn digest(path: &Path) -> io::Result<String> {
    let mut file = BufReader::new(File::open(path)?);
    let mut hasher = Sha256::new();
    loop {
        let bytes = file.fill_buf()?;
        if bytes.is_empty() {
            return Ok(hex::encode(hasher.finalize()));
        }
        hasher.update(bytes);
        let length = bytes.len();
        file.consume(length);
    }
}
