//! Recognizes the export of a version that wrote no manifest, by comparing its messages with those of the account.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, BufReader};
use std::path::{Path, PathBuf};

use mailstore::ports::AccountExtras;
use mailstore::{BlobId, Uid, UidSet, UidValidity};

use crate::error::ImportError;
use crate::files::extras::{ExtrasRecord, script_file};
use crate::files::layout::Layout;
use crate::files::manifest::{MANIFEST, MailboxRecord, Manifest};
use crate::files::scripts::ACTIVE_LINK;
use crate::files::target::refuse;
use crate::files::{blocking, walk};
use crate::maildir::legacy_files;
use crate::mbox::legacy;
use crate::source::{AccountInventory, Reader, Source, read_each};
use crate::state::digest;
use crate::uids;

/// The metadata files that those versions wrote.
const METADATA: &str = "dovecot-uidlist dovecot-keywords subscriptions *.sieve";

/// A mailbox as an earlier version exported it.
#[derive(Default)]
struct Exported {
    /// `None` for an empty mbox file.
    uid_validity: Option<UidValidity>,
    messages: BTreeMap<Uid, BlobId>,
}

/// Returns the manifest that the directory would have.
///
/// A mailbox is adopted if it has the UIDVALIDITY of the account's and nothing but exported messages. Accounts can share
/// a UIDVALIDITY and some messages, so
/// the account must have every message, if only in undelete, and at least one still in its mailbox.
pub(super) async fn adopt(
    root: &Path,
    mut manifest: Manifest,
    source: &dyn Source,
    inventory: &AccountInventory,
) -> Result<Manifest, ImportError> {
    let layout = manifest.layout;
    let account = manifest.account.clone();
    let refusal = |why: String| {
        let reason = format!(
            "it is not empty, has no {MANIFEST} file, and is not recognized as an earlier export of {account}: {why}; move it \
             away or export to an empty directory"
        );
        refuse(root, reason)
    };
    let mut equal = 0;
    let mut current = 0;
    let mut all = 0;
    for found in &inventory.mailboxes {
        let key = layout.path(&found.name);
        let path = root.join(&key);
        let exported = blocking(move || read(layout, &path).map_err(ImportError::file(&path))).await?;
        let Some(exported) = exported else { continue };
        let mut reader = source.open(found).await?;
        let numbers = reader.numbers();
        let is_blank = exported.messages.is_empty();
        all += exported.messages.len() as u64;
        if exported.uid_validity != numbers.uid_validity && !is_blank {
            continue;
        }
        let (same, different) = compare(&exported, &mut *reader).await?;
        if !different.is_empty() {
            let uids = uids::written(&different);
            return Err(refusal(format!("{} UID {uids} differs from the account's", found.name)));
        }
        let listed = reader.list(None).await?.messages;
        current += listed.iter().filter(|(uid, _)| same.contains(*uid)).count();
        equal += same.len();
        let record = MailboxRecord {
            name: found.name.to_string(),
            uid_validity: numbers.uid_validity.map(UidValidity::get),
            is_adopted: !is_blank,
            ..MailboxRecord::default()
        };
        manifest.mailboxes.insert(key, record);
    }
    if current > 0 && equal < all {
        return Err(refusal(format!("the account has only {equal} of its {all} messages")));
    }
    // Scripts cannot be verified, so they are claimed only along with mail.
    let extras = (current > 0).then(|| inventory.extras.clone());
    let path = root.to_owned();
    blocking(move || claim(&path, manifest, extras.as_ref()).map_err(ImportError::file(&path)))
        .await?
        .map_err(refusal)
}

/// Completes the manifest, or says why not. `extras` is given if the directory has mail of the account.
fn claim(
    root: &Path,
    mut manifest: Manifest,
    extras: Option<&AccountExtras>,
) -> io::Result<Result<Manifest, String>> {
    if manifest.mailboxes.is_empty() || (extras.is_none() && !holds_no_mail(root)?) {
        return Ok(Err("it has no exported message in common with the account".to_owned()));
    }
    for path in leftovers(root, root, &manifest) {
        if path.is_file() || !holds_no_mail(&path)? {
            return Ok(Err(format!("{} is no exported mailbox of the account", path.display())));
        }
    }
    manifest.extras = extras_record(root, manifest.layout, extras);
    Ok(Ok(manifest))
}

/// Reads a mailbox; `None` if it does not exist or holds anything that those versions did not write.
fn read(layout: Layout, path: &Path) -> io::Result<Option<Exported>> {
    let mut exported = Exported::default();
    if layout == Layout::Mbox {
        let Some(found) = path.symlink_metadata().ok().filter(fs::Metadata::is_file) else {
            return Ok(None);
        };
        exported.uid_validity = legacy::read(&mut BufReader::new(File::open(path)?), |message, _, _| {
            exported.messages.extend(message.uid.map(|uid| (uid, fingerprint(&message.content))));
        })?;
        return Ok((exported.uid_validity.is_some() || found.len() == 0).then_some(exported));
    }
    let Some((uid_validity, files)) = legacy_files(path)? else {
        return Ok(None);
    };
    exported.uid_validity = Some(uid_validity);
    for (uid, file) in files {
        exported.messages.insert(uid, fingerprint(&walk::read(&file)?));
    }
    Ok(Some(exported))
}

fn fingerprint(message: &[u8]) -> BlobId {
    BlobId::of(&legacy::canonical(message.split_inclusive(|byte| *byte == b'\n')))
}

/// Returns the UIDs of equal messages, and those that name other messages in the account or were never assigned there.
async fn compare(exported: &Exported, reader: &mut dyn Reader) -> Result<(UidSet, UidSet), ImportError> {
    let uids: UidSet = exported.messages.keys().copied().collect();
    let unassigned = reader.numbers().uid_next.map(|next| UidSet::range(next, Uid::MAX));
    let mut equal = UidSet::new();
    let mut different = uids.intersection(&unassigned.unwrap_or_default());
    read_each(reader, &uids, |uid, bytes| {
        if exported.messages.get(&uid) == Some(&fingerprint(bytes)) {
            equal.insert(uid)
        } else {
            different.insert(uid)
        }
    })
    .await?;
    Ok((equal, different))
}

/// Lists the mailboxes in or below `directory` that the manifest does not have.
pub(super) fn leftovers(root: &Path, directory: &Path, manifest: &Manifest) -> Vec<PathBuf> {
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

fn holds_no_mail(directory: &Path) -> io::Result<bool> {
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let found = entry.metadata()?;
        let is_harmless = if found.is_dir() {
            holds_no_mail(&entry.path())?
        } else {
            found.len() == 0 || walk::matches(entry.file_name().as_encoded_bytes(), METADATA)
        };
        if !is_harmless {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Claims the files that those versions replaced in every run. Scripts are claimed only with `extras`.
fn extras_record(root: &Path, layout: Layout, extras: Option<&AccountExtras>) -> ExtrasRecord {
    let mut record = ExtrasRecord::default();
    if layout == Layout::Mbox {
        return record;
    }
    let digest_of = |path: &Path| walk::read(&root.join(path)).ok().map(|content| digest(&content));
    record.subscriptions_digest = digest_of(layout.subscriptions_file().as_ref());
    let Some(extras) = extras else { return record };
    // The account may have deleted the script that was active then.
    let active = fs::read_link(root.join(ACTIVE_LINK)).ok();
    let active = active.and_then(|target| Some(target.file_stem()?.to_str()?.to_owned()));
    for name in extras.scripts.iter().map(|(name, _)| name.to_string()).chain(active) {
        let digest = digest_of(&Path::new(layout.scripts_directory()).join(script_file(&name)));
        record.scripts.extend(digest.map(|digest| (name, digest)));
    }
    record
}
