//! Corrupts the files of a stopped server.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

/// The disk's atomic write size.
const SECTOR_BYTES: u64 = 512;
const FLIPPED_BIT: u8 = 0x10;

/// Returns the files below a directory, sorted by path.
#[must_use]
pub fn files(root: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    let mut open = vec![root.to_owned()];
    while let Some(folder) = open.pop() {
        for entry in fs::read_dir(&folder).into_iter().flatten().flatten() {
            let path = entry.path();
            if path.is_dir() {
                open.push(path);
            } else {
                found.push(path);
            }
        }
    }
    found.sort();
    found
}

/// Returns the offset after a file's last non-zero byte; files may be preallocated.
///
/// # Panics
/// If the file cannot be read.
#[must_use]
pub fn content_end(file: &Path) -> u64 {
    let bytes = fs::read(file).expect("a readable file");
    let end = bytes.iter().rposition(|byte| *byte != 0).map_or(0, |at| at + 1);
    u64::try_from(end).expect("invariant: a length")
}

/// Returns the offset at which the next write to a file would start: a sector that holds durable bytes is never
/// rewritten.
///
/// # Panics
/// If the file cannot be read.
#[must_use]
pub fn next_sector(file: &Path) -> u64 {
    content_end(file).next_multiple_of(SECTOR_BYTES)
}

/// Overwrites bytes at an offset, which may be past the end of the file.
///
/// # Panics
/// If the file cannot be written.
pub fn overwrite(file: &Path, at: u64, bytes: &[u8]) {
    let file = File::options().write(true).open(file).expect("a writable file");
    file.write_all_at(bytes, at).expect("the write succeeds");
}

/// Flips one bit of a non-zero byte in the middle of a file's content. Padding is zeros, and corrupting it would have
/// no effect. A second call restores the file, because a byte that would become zero is skipped too.
///
/// # Panics
/// If there is no such byte.
pub fn flip(file: &Path) {
    let bytes = fs::read(file).expect("a readable file");
    let end = bytes.iter().rposition(|byte| *byte != 0).expect("content");
    let used = bytes.iter().enumerate().skip(end / 2).find(|(_, byte)| **byte & !FLIPPED_BIT != 0);
    let at = used.map(|(at, _)| at).unwrap_or(end);
    let at = u64::try_from(at).expect("invariant: a file offset");
    let handle = File::options().read(true).write(true).open(file).expect("a writable file");
    let mut byte = [0];
    handle.read_exact_at(&mut byte, at).expect("a byte to flip");
    handle.write_all_at(&[byte[0] ^ FLIPPED_BIT], at).expect("the write succeeds");
}

/// Truncates a file.
///
/// # Panics
/// If that fails.
pub fn truncate(file: &Path, length: u64) {
    let handle = File::options().write(true).open(file).expect("a writable file");
    handle.set_len(length).expect("the truncation succeeds");
}

/// Makes sled's markers in a data directory those of an earlier boot, as after a real power cut. Otherwise the start would trust its tables.
///
/// # Panics
/// If a marker cannot be replaced.
pub fn change_boot_id(data: &Path) {
    let boot = fs::read_to_string("/proc/sys/kernel/random/boot_id").expect("the boot ID");
    let markers = files(&data.join("tables")).into_iter();
    for marker in markers.filter(|file| file.ends_with("marker")) {
        let text = fs::read_to_string(&marker).expect("a marker");
        fs::write(&marker, text.replace(boot.trim(), "earlier-boot")).expect("a writable marker");
    }
}
