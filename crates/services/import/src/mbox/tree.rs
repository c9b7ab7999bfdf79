//! Finds the mbox files below a directory. A file is a mailbox by its content, whatever its name.

use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::path::Path;

use mailstore::name::NAME_DEPTH_MAX;

use crate::error::ImportError;
use crate::files::inventory::InventoryBuilder;
use crate::files::walk::{Entry, is_metadata, matches};
use crate::maildir::is_maildir;
use crate::mbox::scan::first_separator;
use crate::names::decoded;
use crate::report::FindingKind;

/// First bytes of files that may hold mail in a form that is not read.
const SIGNATURES: [(&[u8], &str); 8] = [
    (b"\x1f\x8b", COMPRESSED),
    (b"BZh", COMPRESSED),
    (b"\xfd7zXZ\0", COMPRESSED),
    (b"\x28\xb5\x2f\xfd", COMPRESSED),
    (b"PK\x03\x04", COMPRESSED),
    (b"\x01\x01\x01\x01", "the mailbox is in MMDF format; convert it to mbox, for example with mutt"),
    (b"\xff\xfeF\0", UTF_16),
    (b"\xfe\xff\0F", UTF_16),
];
const COMPRESSED: &str = "the file is compressed or an archive; unpack it first";
const UTF_16: &str = "the file was saved as UTF-16; import the original, or convert it to UTF-8";
const TAR_SIGNATURE: (usize, &[u8]) = (257, b"ustar");

/// What a file holds.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Kind {
    Mbox,
    Empty,
    /// Possibly mail, which cannot be read for this reason.
    Unreadable(&'static str),
    Other,
}

pub(super) const NOT_MBOX: &str = "not an mbox file: no message starts with a `From ` line";

/// Determines what a file holds.
pub(super) fn sniff(path: &Path) -> io::Result<Kind> {
    let mut file = BufReader::new(File::open(path)?);
    let head = file.fill_buf()?;
    let first_line = head.split(|byte| *byte == b'\n').next().unwrap_or_default();
    let is_tar = head.get(TAR_SIGNATURE.0..).is_some_and(|rest| rest.starts_with(TAR_SIGNATURE.1));
    let signature = SIGNATURES.iter().find(|(signature, _)| head.starts_with(signature));
    let is_zeroed = head.starts_with(&[0; 16]);
    let name = path.file_name().unwrap_or_default().as_encoded_bytes();
    Ok(if head.trim_ascii().is_empty() && head.len() < 16 {
        Kind::Empty
    } else if head.starts_with(b"From ") && first_line.trim_ascii_end().contains(&b'\r') {
        Kind::Unreadable("lines end with CR alone; convert them to LF")
    } else if is_metadata(name) && !head.starts_with(b"From ") && matches(name, "*.* *_*") {
        // An index may quote the mail that it is about.
        Kind::Other
    } else if is_tar && !head.starts_with(b"From ") {
        Kind::Unreadable(COMPRESSED)
    } else if let Some((_, reason)) = signature {
        Kind::Unreadable(reason)
    } else if matches(name, "*.emlx *.eml") && !head.starts_with(b"From ") {
        Kind::Unreadable("a single message, not an mbox file; export its mailbox as mbox")
    } else if first_separator(&mut file)?.is_some() {
        Kind::Mbox
    } else if is_zeroed {
        Kind::Unreadable("the file is damaged: it starts with NUL bytes and has no message")
    } else {
        Kind::Other
    })
}

/// Adds the mailboxes in and below a directory, whose own name has these levels.
pub(super) fn visit(builder: &mut InventoryBuilder, directory: &Path, levels: &[String]) {
    // Apple Mail exports the mailbox `Tax` as `Tax.mbox/mbox`.
    let is_package = directory.extension().is_some_and(|extension| extension == "mbox");
    for entry in builder.walk.list(directory) {
        let with = |name: &[u8]| [levels, &[decoded(name)]].concat();
        if !entry.is_dir {
            let is_content = is_package && entry.name == b"mbox" && !levels.is_empty();
            visit_file(builder, &entry, if is_content { levels.to_vec() } else { with(&entry.name) });
        } else if builder.walk.recognize(&entry) {
            continue;
        } else if entry.name.starts_with(b".") {
            builder.walk.skip(&entry.path, "a hidden directory");
        } else if is_maildir(&entry.path) && entry.path.join("tmp").is_dir() {
            let reason = "a Maildir; import it with maildir:";
            builder.walk.leave_out(&entry.path, FindingKind::Failed, reason);
        } else if levels.len() >= NAME_DEPTH_MAX {
            builder.walk.fail(&entry.path, &ImportError::InvalidName);
        } else {
            visit(builder, &entry.path, &with(directory_level(&entry.path)));
        }
    }
}

/// Returns the level of mailbox names that a directory stands for. Thunderbird keeps the children of `Work` in `Work.sbd`.
pub(super) fn directory_level(path: &Path) -> &[u8] {
    let name = path.file_name().unwrap_or_default().as_encoded_bytes();
    let stem = name.strip_suffix(b".sbd").or_else(|| name.strip_suffix(b".mbox"));
    stem.unwrap_or(name)
}

fn visit_file(builder: &mut InventoryBuilder, entry: &Entry, levels: Vec<String>) {
    match sniff(&entry.path) {
        Ok(Kind::Mbox) => builder.add(levels, &entry.path),
        Ok(Kind::Empty) if builder.is_exported(&entry.path) => builder.add(levels, &entry.path),
        Ok(Kind::Unreadable(reason)) => builder.walk.leave_out(&entry.path, FindingKind::Failed, reason),
        Err(error) => builder.walk.fail(&entry.path, &error),
        Ok(Kind::Empty | Kind::Other) if builder.walk.recognize(entry) => {}
        Ok(Kind::Empty) if entry.name.starts_with(b".") => {}
        Ok(Kind::Empty) => builder.add(levels, &entry.path),
        Ok(Kind::Other) => builder.walk.skip(&entry.path, NOT_MBOX),
    }
}
