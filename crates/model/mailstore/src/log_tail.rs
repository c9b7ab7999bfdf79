//! Fingerprints of log entries. Copies of a cluster write different entries at the same term and index, so positions alone do not tell
//! their histories apart.

use std::collections::BTreeMap;

use crate::codec::encode_subject;
use crate::command::Entry;

/// Tells an entry from another history's entry at the same index. All versions compute the same one, however they encode the entry.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Fingerprint(pub u64);

impl Fingerprint {
    /// Returns the fingerprint of an entry.
    #[must_use]
    pub fn of(entry: &Entry) -> Self {
        let mut hasher = blake3::Hasher::new();
        hasher.update(&entry.time.0.to_be_bytes()).update(&encode_subject(&entry.subject));
        let mut bytes = [0; 8];
        hasher.finalize_xof().fill(&mut bytes);
        Self(u64::from_be_bytes(bytes))
    }
}

/// The end of a group's log before a takeover.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct LogTail {
    /// The index after which it begins.
    pub after: u64,
    /// The index of the log's last entry, which may be one of Raft's own.
    pub end: u64,
    /// The term of that entry.
    pub term: u64,
    /// The entries that have a command, by index.
    pub entries: BTreeMap<u64, Fingerprint>,
    /// Whether the takeover has discarded mail of this log for lack of its bodies.
    pub has_discards: bool,
}

impl LogTail {
    /// Returns the index after which the log has no command.
    #[must_use]
    pub fn last_change(&self) -> u64 {
        self.entries.keys().next_back().copied().unwrap_or(self.after)
    }
}

/// What a replica has committed at an index.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Logged {
    /// This entry.
    Entry(Fingerprint),
    /// No command, and neither has its group.
    Nothing,
    /// The replica has purged the entry, or may be behind its group.
    Unknown,
}
