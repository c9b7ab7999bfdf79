//! Where an export puts mailboxes, scripts and subscriptions.

use std::fmt;
use std::path::Path;

use imap_wire::mutf7;
use mailstore::name::{MailboxName, SEPARATOR};
use serde::{Deserialize, Serialize};

use crate::files::path::{NAME_BYTES_MAX, file_name_unless, is_substitute, substitute};
use crate::files::walk::{is_metadata, matches};

/// The arrangement of an account's files.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Layout {
    /// Maildir++: INBOX is the directory itself, and `A/B` is `.A.B`.
    Maildir,
    /// One Maildir inside another, as with Dovecot's `LAYOUT=fs`: `A/B` is `A/B`.
    NestedMaildir,
    /// mbox files as Thunderbird arranges them: `A/B` is `A.sbd/B`.
    Mbox,
}

impl Layout {
    /// Returns the path of a mailbox below the account's directory. No two mailboxes share one, and none is the path of a
    /// metadata file.
    pub(crate) fn path(self, name: &MailboxName) -> String {
        let levels = name.as_str().split(SEPARATOR);
        let escaped = |reserved: &str| -> Vec<String> {
            let is_reserved =
                |level: &str| matches(level.as_bytes(), reserved) || is_metadata(level.as_bytes());
            levels.clone().map(|level| file_name_unless(level, is_reserved(level))).collect()
        };
        match self {
            Self::Maildir if name.is_inbox() => String::new(),
            Self::Maildir => {
                let dotted = self.storage_name(name);
                let is_reserved =
                    matches(dotted.as_bytes(), "facteur-* dovecot.* sieve") || is_substitute(&dotted);
                if is_reserved || dotted.len() > NAME_BYTES_MAX {
                    format!(".{}", substitute(name.as_str()))
                } else {
                    format!(".{dotted}")
                }
            }
            Self::NestedMaildir => escaped("cur new tmp sieve").join("/"),
            Self::Mbox => escaped("*.sbd").join(".sbd/"),
        }
    }

    /// Returns the name by which Dovecot's subscriptions file refers to a mailbox.
    pub(super) fn storage_name(self, name: &MailboxName) -> String {
        match self {
            Self::Maildir => {
                // Dovecot's listescape plugin writes the separator in this way.
                let level = |level: &str| mutf7::encode(&level.replace('\\', "\\5c").replace('.', "\\2e"));
                name.as_str().split(SEPARATOR).map(level).collect::<Vec<_>>().join(".")
            }
            Self::NestedMaildir | Self::Mbox => self.path(name),
        }
    }

    /// Returns whether anything exists that writing a mailbox to this path could affect.
    pub(super) fn is_occupied(self, path: &Path) -> bool {
        let exists = |path: &Path| path.symlink_metadata().is_ok();
        match self {
            Self::Maildir | Self::NestedMaildir => {
                let parts = ["cur", "new", "dovecot-uidlist", "dovecot-keywords"];
                parts.iter().any(|part| exists(&path.join(part)))
            }
            Self::Mbox => exists(path),
        }
    }

    /// Hidden for mbox, because clients treat every visible file as a mailbox.
    pub(crate) fn scripts_directory(self) -> &'static str {
        if self == Self::Mbox { ".sieve" } else { "sieve" }
    }

    pub(crate) fn subscriptions_file(self) -> &'static str {
        if self == Self::Mbox { ".subscriptions" } else { "subscriptions" }
    }
}

impl fmt::Display for Layout {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Maildir => "Maildir++",
            Self::NestedMaildir => "nested Maildir",
            Self::Mbox => "mbox",
        })
    }
}
