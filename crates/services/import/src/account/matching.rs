//! Recognizes messages of a source in a mailbox that has no record of where they came from: after a restore, after the
//! source changed its UIDVALIDITY, or after an import by an older version.

use std::collections::{BTreeMap, HashMap, VecDeque};

use mailstore::import::tracked::UidMap;
use mailstore::ports::MessageWithContent;
use mailstore::{BlobId, MailboxId, Uid, UidSet};

use crate::account::{Account, Contents};
use crate::error::ImportError;
use crate::source::{Reader, read_each};
use crate::state::Seen;

/// Finds byte-identical copies among the unclaimed messages of a mailbox. Each is read at most once and matches at most once.
#[derive(Default)]
pub(super) struct Copies {
    unread: BTreeMap<usize, Vec<Uid>>,
    read: HashMap<BlobId, VecDeque<Uid>>,
}

impl Copies {
    pub(super) fn among(contents: &Contents, claimed: &UidSet) -> Self {
        let mut copies = Self::default();
        for (uid, held) in contents.iter().filter(|(uid, _)| !claimed.contains(**uid)) {
            copies.unread.entry(held.size as usize).or_default().push(*uid);
        }
        copies
    }

    /// Reads the candidates that have the size of one of these messages.
    pub(super) async fn load(
        &mut self,
        account: &Account,
        mailbox: MailboxId,
        messages: &[MessageWithContent],
    ) -> Result<(), ImportError> {
        let sizes = messages.iter().map(|message| message.content.len());
        let uids = sizes.filter_map(|size| self.unread.remove(&size)).flatten().collect();
        for (uid, digest) in digests(account, mailbox, uids).await? {
            self.read.entry(digest).or_default().push_back(uid);
        }
        Ok(())
    }

    /// Returns the UID of a loaded copy.
    pub(super) fn take(&mut self, message: &MessageWithContent) -> Option<Uid> {
        if self.read.is_empty() {
            return None;
        }
        self.read.get_mut(&BlobId::of(&message.content))?.pop_front()
    }
}

pub(super) async fn digests(
    account: &Account,
    mailbox: MailboxId,
    mut uids: UidSet,
) -> Result<BTreeMap<Uid, BlobId>, ImportError> {
    let mut digests = BTreeMap::new();
    while !uids.is_empty() {
        let read = account.read_batch(mailbox, &mut uids).await?.into_iter();
        digests.extend(read.filter_map(|(uid, message)| Some((uid, BlobId::of(&message?.content)))));
    }
    Ok(digests)
}

/// Messages from an untracked import with the source's UIDVALIDITY. They may have come from another source.
pub(super) struct Untracked<'a> {
    pub(super) uids: UidMap,
    pub(super) contents: &'a Contents,
    /// The messages that the source has now.
    pub(super) listed: &'a UidSet,
    /// The state file's record of this mailbox at this UIDVALIDITY.
    pub(super) seen: Option<Seen>,
    pub(super) is_in_use: bool,
}

impl Untracked<'_> {
    /// Returns the part that came from this source, or `None` if the evidence points to another one. Comparing a few
    /// messages spares a migration in progress from downloading everything again.
    pub(super) async fn adopt(
        self,
        account: &Account,
        mailbox: MailboxId,
        source: &mut dyn Reader,
    ) -> Result<Option<UidMap>, ImportError> {
        let existing = || self.uids.iter().filter(|(_, local)| self.contents.contains_key(local));
        let samples = samples(&comparable(&self.uids, self.listed, self.contents));
        let is_same_source = if samples.is_empty() {
            self.seen.is_some()
        } else {
            compare(account, mailbox, source, &samples).await?.equal == samples.len()
        };
        if !is_same_source {
            return Ok(None);
        }
        // A message that the source no longer has becomes removable, so the last run must account for all such messages.
        let seen = self.seen.filter(|seen| {
            let known = existing().filter(|(uid, _)| uid.get() < seen.uid_next);
            !samples.is_empty() && known.count() <= seen.messages as usize
        });
        let mut uids = self.uids.clone();
        uids.retain(|uid, local| match (self.listed.contains(*uid), self.contents.contains_key(local)) {
            (true, true) => true,
            // Unless the user deleted it, an import did, so it must be copied again.
            (true, false) => self.is_in_use,
            (false, true) => seen.is_some_and(|seen| uid.get() < seen.uid_next),
            (false, false) => false,
        });
        Ok(Some(uids))
    }
}

/// Returns the part of a map whose messages exist on both sides.
fn comparable(uids: &UidMap, listed: &UidSet, contents: &Contents) -> UidMap {
    let mut uids = uids.clone();
    uids.retain(|uid, local| listed.contains(*uid) && contents.contains_key(local));
    uids
}

/// Returns the first, middle and last entry.
fn samples(uids: &UidMap) -> UidMap {
    let samples = [uids.first_key_value(), uids.iter().nth(uids.len() / 2), uids.last_key_value()];
    samples.into_iter().flatten().map(|(uid, local)| (*uid, *local)).collect()
}

/// Returns the recorded UIDs that no longer name the same messages at a source without reliable UIDs. Compares all messages
/// if the state file that numbered them is lost or a sample differs.
pub(super) async fn stale(
    account: &Account,
    mailbox: MailboxId,
    source: &mut dyn Reader,
    uids: &UidMap,
    listed: &UidSet,
    contents: &Contents,
    has_state: bool,
) -> Result<UidSet, ImportError> {
    let common = comparable(uids, listed, contents);
    if has_state && compare(account, mailbox, source, &samples(&common)).await?.different.is_empty() {
        return Ok(UidSet::new());
    }
    let mut stale = compare(account, mailbox, source, &common).await?.different;
    if !stale.is_empty() {
        // These may be other files altogether, so they prove nothing about the messages that cannot be compared.
        stale.extend(uids.keys().filter(|uid| !common.contains_key(uid)).copied());
    }
    Ok(stale)
}

/// Messages that could be read on both sides.
#[derive(Default)]
struct Comparison {
    equal: usize,
    /// Source UIDs of the messages that differ.
    different: UidSet,
}

async fn compare(
    account: &Account,
    mailbox: MailboxId,
    source: &mut dyn Reader,
    uids: &UidMap,
) -> Result<Comparison, ImportError> {
    let here = digests(account, mailbox, uids.values().copied().collect()).await?;
    let mut comparison = Comparison::default();
    read_each(source, &uids.keys().copied().collect(), |uid, bytes| {
        match uids.get(&uid).and_then(|local| here.get(local)) {
            Some(digest) if *digest == BlobId::of(bytes) => comparison.equal += 1,
            Some(_) => comparison.different.insert(uid),
            None => {}
        }
    })
    .await?;
    Ok(comparison)
}
