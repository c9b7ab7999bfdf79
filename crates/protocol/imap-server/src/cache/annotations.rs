//! Fingerprints of the annotations that one user sees in an account, used to detect changes.

use std::collections::{BTreeMap, HashMap};
use std::hash::{DefaultHasher, Hash, Hasher};

use mailstore::annotation::{AnnotationQuery, AnnotationScope, EntryDepth, EntryName};
use mailstore::{MailboxId, StoreError};

use crate::account_handle::AccountHandle;

/// A mailbox's special use (RFC 6154 §4). This entry is stored differently from the others.
pub(crate) const SPECIAL_USE: &str = "/private/specialuse";

/// Entries that have a value, with its fingerprint.
pub(crate) type Entries = BTreeMap<EntryName, Fingerprint>;

/// A 64-bit hash of a value, for comparing values of any length with those of an earlier refresh.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Fingerprint(u64);

/// The annotations of all mailboxes and of the server.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Annotations {
    /// `None` for the server.
    by_mailbox: HashMap<Option<MailboxId>, Entries>,
}

impl Fingerprint {
    pub(crate) fn of(value: &[u8]) -> Self {
        let mut hasher = DefaultHasher::new();
        value.hash(&mut hasher);
        Self(hasher.finish())
    }
}

impl Annotations {
    /// Fetches all annotations from the storage.
    pub(crate) async fn load(store: &AccountHandle) -> Result<Self, StoreError> {
        let mut all = Self::default();
        for scope in [AnnotationScope::Server, AnnotationScope::Mailboxes] {
            let query = AnnotationQuery {
                scope,
                entries: ["/private", "/shared"].into_iter().filter_map(EntryName::parse).collect(),
                depth: EntryDepth::All,
            };
            for annotation in store.annotations(&query).await? {
                all.put(annotation.mailbox, annotation.entry, Fingerprint::of(&annotation.value));
            }
        }
        Ok(all)
    }

    pub(crate) fn put(&mut self, mailbox: Option<MailboxId>, entry: EntryName, value: Fingerprint) {
        self.by_mailbox.entry(mailbox).or_default().insert(entry, value);
    }

    /// Returns the entries of a mailbox, or of the server; `None` if there are none.
    pub(crate) fn of(&self, mailbox: Option<MailboxId>) -> Option<&Entries> {
        self.by_mailbox.get(&mailbox)
    }
}
