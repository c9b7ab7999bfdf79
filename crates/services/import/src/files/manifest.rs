//! The export manifest: records the account, the files written, and what Maildir and mbox cannot represent.
//!
//! It has one JSON value per line, so that a mailbox is recorded by appending. Paths in it are only ever compared with
//! paths that were derived from names or found on disk; they are never opened.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::fs::OpenOptions;
use std::io::{self, Write};
use std::path::Path;

use mailstore::{Uid, UidSet};
use serde::{Deserialize, Serialize};

use crate::error::ImportError;
use crate::files::extras::ExtrasRecord;
use crate::files::layout::Layout;
use crate::files::{walk, write};
use crate::identity::AccountIdentity;
use crate::report::{Finding, FindingKind};
use crate::uids;

pub(crate) const MANIFEST: &str = ".facteur-export";

/// The content of a manifest.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Manifest {
    pub(crate) account: String,
    pub(crate) owner: OwnerRecord,
    pub(crate) layout: Layout,
    /// By path below the export's directory.
    pub(crate) mailboxes: BTreeMap<String, MailboxRecord>,
    /// Mailboxes whose files were away and not written again. They are not part of the export unless they return.
    pub(crate) absent: BTreeMap<String, MailboxRecord>,
    pub(crate) extras: ExtrasRecord,
    /// Number of complete lines that could not be parsed.
    pub(crate) damaged_lines: usize,
}

/// The IDs of the exported account and its cluster. Earlier versions recorded neither.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct OwnerRecord {
    pub(crate) id: Option<String>,
    pub(crate) cluster: Option<String>,
    /// Whether only the account with this ID may import it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_supplement: bool,
}

impl From<&AccountIdentity> for OwnerRecord {
    fn from(account: &AccountIdentity) -> Self {
        Self {
            id: Some(account.id.to_string()),
            cluster: account.cluster.map(|cluster| cluster.to_string()),
            is_supplement: account.is_supplement,
        }
    }
}

/// An exported mailbox.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct MailboxRecord {
    pub(crate) name: String,
    pub(crate) special_use: u8,
    pub(crate) subscribed: bool,
    /// `None` until the export creates the mailbox's files.
    pub(crate) uid_validity: Option<u32>,
    pub(crate) uid_next: Option<u32>,
    /// `None` until an export of the mailbox has finished.
    pub(crate) messages: Option<u64>,
    /// Whether an earlier version adopted the mailbox from an export without a manifest. Its Maildir files may have the names of
    /// such an export.
    #[serde(default)]
    pub(crate) is_adopted: bool,
    /// UIDs of messages that an earlier version adopted without comparing them, as a sequence set. They may be another
    /// account's, so no export changes or removes them.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) unverified: String,
    /// See [`Writer::before_restore`](crate::Writer::before_restore), as a sequence set.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) before_restore: String,
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Line {
    Export {
        account: String,
        layout: Layout,
        #[serde(default)]
        owner: OwnerRecord,
        // Earlier versions ignore an unknown field, but take an unknown line for damage.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        absent: BTreeMap<String, MailboxRecord>,
    },
    /// `None` removes the record.
    Mailbox(String, Option<MailboxRecord>),
    Extras(ExtrasRecord),
}

pub(crate) fn is_own(name: &[u8]) -> bool {
    name == MANIFEST.as_bytes()
}

impl Manifest {
    pub(super) fn new(account: String, layout: Layout) -> Self {
        Self {
            account,
            owner: OwnerRecord::default(),
            layout,
            mailboxes: BTreeMap::new(),
            absent: BTreeMap::new(),
            extras: ExtrasRecord::default(),
            damaged_lines: 0,
        }
    }

    /// Reads the manifest of a directory; `None` if it has none.
    pub(crate) fn read(root: &Path) -> io::Result<Option<Self>> {
        let Some(text) = walk::read_text(&root.join(MANIFEST))? else {
            return Ok(None);
        };
        let mut lines = text.split_inclusive(|byte| *byte == b'\n');
        let Some(Ok(Line::Export { account, layout, owner, absent })) =
            lines.next().map(serde_json::from_slice)
        else {
            return Err(io::Error::other("the manifest is damaged or was written by a newer version"));
        };
        let mut manifest = Self { owner, absent, ..Self::new(account, layout) };
        for line in lines {
            match serde_json::from_slice(line) {
                Ok(line) => manifest.apply(line),
                // An interrupted run leaves an unterminated last line.
                Err(_) => manifest.damaged_lines += usize::from(line.ends_with(b"\n")),
            }
        }
        Ok(Some(manifest))
    }

    /// Fails with `remedy` if the export in `root` is that of another account with the same address.
    pub(crate) fn check_owner(
        &self,
        root: &Path,
        account: &AccountIdentity,
        remedy: &'static str,
    ) -> Result<(), ImportError> {
        if self.account != account.address.as_str() {
            return Ok(());
        }
        match account.conflict(self.owner.id.as_deref(), &root.join(MANIFEST)) {
            Some(accounts) => Err(ImportError::OtherAccount { path: root.to_owned(), accounts, remedy }),
            None => Ok(()),
        }
    }

    /// Records the exported account. If it is a restored copy of the last one, it may have lost any message.
    pub(super) fn set_owner(&mut self, account: &AccountIdentity) {
        let earlier = std::mem::replace(&mut self.owner, account.into());
        if account.restored_from.is_some() && earlier.id != self.owner.id {
            for record in self.mailboxes.values_mut().chain(self.absent.values_mut()) {
                record.before_restore = uids::written(&UidSet::range(Uid::MIN, Uid::MAX));
            }
        }
    }

    /// Moves the records of mailboxes to `absent`, or back.
    pub(super) fn set_absent(&mut self, is_absent: impl Fn(&str) -> bool) {
        self.absent.append(&mut self.mailboxes);
        self.mailboxes = self.absent.extract_if(.., |path, _| !is_absent(path)).collect();
    }

    /// Rewrites the file without superseded lines.
    pub(super) fn rewrite(&self, root: &Path) -> io::Result<()> {
        let account = self.account.clone();
        let layout = self.layout;
        let mailboxes =
            self.mailboxes.iter().map(|(path, record)| Line::Mailbox(path.clone(), Some(record.clone())));
        let lines = [
            Line::Export { account, layout, owner: self.owner.clone(), absent: self.absent.clone() },
            Line::Extras(self.extras.clone()),
        ];
        write::replace_with(&root.join(MANIFEST), |file| {
            lines.into_iter().chain(mailboxes).try_for_each(|line| file.write_all(&line.encode()?))
        })
    }

    /// Records a change.
    pub(super) fn append(&mut self, root: &Path, line: Line) -> io::Result<()> {
        let mut file = OpenOptions::new().append(true).open(root.join(MANIFEST))?;
        file.write_all(&line.encode()?)?;
        self.apply(line);
        Ok(())
    }

    fn apply(&mut self, line: Line) {
        match line {
            Line::Export { .. } => {}
            Line::Mailbox(path, Some(record)) => {
                self.mailboxes.insert(path, record);
            }
            Line::Mailbox(path, None) => {
                self.mailboxes.remove(&path);
            }
            Line::Extras(extras) => self.extras = extras,
        }
    }
}

impl Line {
    fn encode(&self) -> io::Result<Vec<u8>> {
        let mut text = serde_json::to_vec(self)?;
        text.push(b'\n');
        Ok(text)
    }
}

impl MailboxRecord {
    /// Returns a finding if the mailbox's export did not finish, or wrote more than `found` messages.
    pub(crate) fn shortfall(&self, subject: impl Display, found: u64) -> Option<Finding> {
        let reason = match self.messages {
            None => "the export of this mailbox did not finish".to_owned(),
            Some(exported) if found < exported => {
                format!("only {found} of its {exported} exported messages exist")
            }
            Some(_) => return None,
        };
        let missing = self.messages.unwrap_or(0).saturating_sub(found);
        Some(Finding::new(FindingKind::Failed, subject, reason).with_messages(missing))
    }
}
