//! Finds messages that the user has moved or deleted, by their content.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use mailstore::ports::MessageWithContent;
use mailstore::{BlobId, MailboxId, Rejection, StoreError, Uid, UidSet};

use crate::account::Account;
use crate::account::matching::digests;
use crate::error::ImportError;

/// Recoverable deleted messages and all messages that no import stored (for a supplement, those too), indexed by size.
#[derive(Default)]
pub(super) struct Candidates(HashMap<usize, Vec<(MailboxId, Uid)>>);

impl Candidates {
    pub(super) async fn list(
        account: &Account,
        mut mailboxes: BTreeSet<MailboxId>,
        with_imported: bool,
    ) -> Result<Self, StoreError> {
        let mut candidates = Self::default();
        mailboxes.insert(MailboxId::DELETED);
        for id in mailboxes {
            let contents = match account.list(id, Uid::MIN).await {
                Err(StoreError::Rejected(Rejection::NoSuchMailbox)) => continue,
                contents => contents?,
            };
            for (uid, held) in contents.into_iter().filter(|(_, held)| with_imported || !held.is_imported) {
                candidates.0.entry(held.size as usize).or_default().push((id, uid));
            }
        }
        Ok(candidates)
    }
}

/// The digests of the candidates outside one mailbox. Each is read at most once.
#[derive(Default)]
pub(super) struct Departed {
    sizes: HashSet<usize>,
    digests: HashSet<BlobId>,
}

impl Departed {
    /// Returns the UIDs of those messages that have a byte-identical candidate outside `mailbox`.
    pub(super) async fn among(
        &mut self,
        account: &Account,
        mailbox: Option<MailboxId>,
        candidates: &Candidates,
        messages: &[MessageWithContent],
    ) -> Result<UidSet, ImportError> {
        let mut unread = BTreeMap::<MailboxId, Vec<Uid>>::new();
        let sizes = messages.iter().map(|message| message.content.len());
        let found = sizes.filter(|size| self.sizes.insert(*size)).filter_map(|size| candidates.0.get(&size));
        for (id, uid) in found.flatten().filter(|(id, _)| Some(*id) != mailbox) {
            unread.entry(*id).or_default().push(*uid);
        }
        for (id, uids) in unread {
            self.digests.extend(digests(account, id, uids.into_iter().collect()).await?.into_values());
        }
        let has_copy = |message: &&MessageWithContent| {
            !self.digests.is_empty() && self.digests.contains(&BlobId::of(&message.content))
        };
        Ok(messages.iter().filter(has_copy).filter_map(|message| message.uid).collect())
    }
}
