//! Finds the Maildirs of an account: flat with dotted names (Maildir++), or nested (Dovecot's `LAYOUT=fs`).

use std::fs;
use std::path::{Path, PathBuf};

use mailstore::name::NAME_DEPTH_MAX;

use crate::error::ImportError;
use crate::files::inventory::{InventoryBuilder, Records, read_subscriptions};
use crate::files::manifest::MANIFEST;
use crate::files::walk::{self, Walk, matches};
use crate::maildir::metadata::UID_LISTS;
use crate::names::decoded;
use crate::source::AccountInventory;

/// Directories of Dovecot's sdbox and mdbox formats.
const DBOX: [&str; 2] = ["dbox-Mails", "mailboxes/INBOX/dbox-Mails"];
const NOT_MAILDIR: &str = "not part of a Maildir";

/// A directory with a UID list counts even without its messages, so that it is not taken for a deleted mailbox.
pub(crate) fn is_maildir(path: &Path) -> bool {
    let has_uids = || UID_LISTS.iter().any(|name| path.join(name).is_file());
    path.join("cur").is_dir() || path.join("new").is_dir() || has_uids()
}

/// Takes the inventory of an account's Maildir, or of a home directory that contains it as `Maildir`.
pub(super) fn inventory(named: &Path) -> Result<(AccountInventory, Records), ImportError> {
    fs::read_dir(named).map_err(ImportError::file(named))?;
    let root = mail_root(named)?;
    let mut builder = InventoryBuilder::new(&root);
    visit(&mut builder, &root, &[]);
    if builder.candidates.is_empty() && DBOX.iter().any(|name| root.join(name).is_dir()) {
        return Err(ImportError::DboxFormat { path: root });
    }
    if root != named {
        builder.walk.handle(&root);
        builder.walk.skip_rest(named, "outside the Maildir");
    }
    let subscriptions = subscriptions(&root, &mut builder.walk);
    let (mut inventory, records) = builder.finish(Some(subscriptions))?;
    // In Maildir++ a dot always separates levels. Scripts in an export of ours already use our separator.
    if is_maildir(&root) && !root.join(MANIFEST).exists() {
        inventory.naming.separator = Some('.');
        // Below the prefix `INBOX.`, mailboxes are stored without it.
        if inventory.mailboxes.iter().all(|found| !found.name.as_str().starts_with("INBOX/")) {
            "INBOX.".clone_into(&mut inventory.naming.prefix);
        }
    }
    Ok((inventory, records))
}

fn mail_root(named: &Path) -> Result<PathBuf, ImportError> {
    let inner = named.join("Maildir");
    // In a nested layout, `Maildir` is a mailbox like any other.
    if !is_maildir(&inner) || named.join(MANIFEST).exists() || is_maildir(&named.join("INBOX")) {
        return Ok(named.to_owned());
    }
    walk::metadata(&inner).map_err(ImportError::file(&inner))?;
    Ok(inner)
}

/// Adds the Maildirs in and below a directory, whose own name has these levels.
fn visit(builder: &mut InventoryBuilder, directory: &Path, levels: &[String]) {
    if is_maildir(directory) {
        let own = if levels.is_empty() { vec!["INBOX".to_owned()] } else { levels.to_vec() };
        builder.add(own, directory);
    }
    for entry in builder.walk.list(directory) {
        let is_mailbox = entry.is_dir && is_maildir(&entry.path);
        // `tmp` holds deliveries that are in progress or have failed.
        let is_part = entry.is_dir && matches(&entry.name, "cur new tmp");
        if is_part || (!is_mailbox && builder.walk.recognize(&entry)) {
            continue;
        }
        let hidden = entry.name.strip_prefix(b".");
        if !entry.is_dir {
            builder.walk.skip(&entry.path, NOT_MAILDIR);
        } else if levels.len() >= NAME_DEPTH_MAX {
            builder.walk.fail(&entry.path, &ImportError::InvalidName);
        } else if hidden.is_some() && !is_mailbox {
            builder.walk.skip_rest(&entry.path, NOT_MAILDIR);
        } else if let Some(dotted) = hidden
            && levels.is_empty()
        {
            let levels: Vec<String> = dotted.split(|byte| *byte == b'.').map(level).collect();
            visit(builder, &entry.path, &levels);
        } else {
            visit(builder, &entry.path, &[levels, &[nested_level(&entry.name)]].concat());
        }
    }
}

/// Decodes one level of a name. Dovecot's listescape plugin writes characters that a layout reserves as `\2e`.
fn level(name: &[u8]) -> String {
    let escapes = [("\\2e", "."), ("\\2f", "/"), ("\\7e", "~"), ("\\5c", "\\")];
    escapes.iter().fold(decoded(name), |text, (escaped, character)| text.replace(escaped, character))
}

/// Thunderbird keeps the children of `Work` in `Work.sbd`. Earlier versions of `facteur salvage` put `%` before a reserved name.
fn nested_level(name: &[u8]) -> String {
    let name = name.trim_suffix(b".sbd");
    level(name.strip_prefix(b"%").filter(|rest| matches(rest, "cur new tmp .*")).unwrap_or(name))
}

/// Returns the subscribed names, from Dovecot's file or else Courier's.
fn subscriptions(root: &Path, walk: &mut Walk) -> Vec<Vec<String>> {
    let separators: &[u8] = if is_maildir(root) { b"./" } else { b"/" };
    let dovecot = read_subscriptions(&root.join("subscriptions"), separators, walk);
    let names = dovecot.filter(|names| !names.is_empty()).unwrap_or_else(|| {
        let mut names =
            read_subscriptions(&root.join("courierimapsubscribed"), b".", walk).unwrap_or_default();
        // Courier has all mailboxes below INBOX.
        for levels in &mut names {
            if levels.len() > 1 && levels.first().is_some_and(|first| first == b"INBOX") {
                levels.remove(0);
            }
        }
        names
    });
    names.iter().map(|levels| levels.iter().map(|name| level(name)).collect()).collect()
}
