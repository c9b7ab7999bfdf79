//! Imports that record where each message came from.
//!
//! The commands of [`ImportCommand`](super::ImportCommand) identify a source by its UIDVALIDITY alone and fill UIDs in any
//! order, which suits the restore of an account that is not served yet. A tracked import is safe for any account:
//!
//! - Rows map the UIDs of each [`ImportOrigin`] to local UIDs, so an import changes and removes only its own messages.
//! - No message gets a UID below UIDNEXT (RFC 9051 §2.3.1.1). It keeps its UID if it arrives in ascending order before
//!   other mail does; otherwise it gets the next one.
//! - An account that is in use only gains messages, unless the import is forced.
//! - Removed messages go to undelete.

use std::collections::BTreeMap;

use super::{ImportedMailbox, ImportedMessage};
use crate::address::Address;
use crate::annotation::EntryName;
use crate::error::DecodeError;
use crate::flags::NamedFlags;
use crate::ids::{MailboxId, ModSeq, Uid, UidValidity};
use crate::name::MailboxName;
use crate::rights::Rights;
use crate::uid_set::UidSet;
use crate::undelete::SelfServicePolicy;

/// An ACL entry (RFC 4314).
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ImportedGrant {
    /// The mailbox.
    pub mailbox: MailboxName,
    /// The grantee's login address in this cluster; `None` for `anyone`.
    pub to: Option<Address>,
    /// The rights granted.
    pub rights: Rights,
    /// The negative rights, which override any grant.
    pub denied: Rights,
}

/// Identifies an account of another server, or its files.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SourceId(pub [u8; 16]);

impl SourceId {
    /// Returns the id of the source that these values describe, such as its location and user.
    #[must_use]
    pub fn of(parts: &[&[u8]]) -> Self {
        let mut hasher = blake3::Hasher::new();
        for part in parts {
            hasher.update(&(part.len() as u64).to_be_bytes()).update(part);
        }
        let mut id = [0; 16];
        hasher.finalize_xof().fill(&mut id);
        Self(id)
    }
}

/// A source mailbox, within which a UID always identifies the same message.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ImportOrigin {
    /// The source.
    pub source: SourceId,
    /// The name under which the mailbox was imported. It may have been renamed here since.
    pub mailbox: MailboxName,
    /// The mailbox's UIDVALIDITY at the source.
    pub uid_validity: UidValidity,
}

/// The digest of an [`ImportOrigin`], as used in row keys.
pub type OriginKey = [u8; 16];

impl ImportOrigin {
    /// Returns the digest under which rows record this origin.
    #[must_use]
    pub fn key(&self) -> OriginKey {
        let uid_validity = self.uid_validity.get().to_be_bytes();
        SourceId::of(&[&self.source.0, self.mailbox.as_str().as_bytes(), &uid_validity]).0
    }
}

/// Maps source UIDs to local UIDs.
pub type UidMap = BTreeMap<Uid, Uid>;

/// Part of a [`UidMap`] whose UIDs are consecutive on both sides.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct UidRun {
    /// The first UID at the source.
    pub source: u32,
    /// The first local UID.
    pub local: u32,
    /// The number of UIDs.
    pub count: u32,
}

impl UidRun {
    /// Compresses a map.
    #[must_use]
    pub fn of(map: &UidMap) -> Vec<Self> {
        let mut runs: Vec<Self> = Vec::new();
        for (source, local) in map.iter().map(|(source, local)| (source.get(), local.get())) {
            match runs.last_mut() {
                Some(run)
                    if source - run.source == run.count
                        && local.checked_sub(run.local) == Some(run.count) =>
                {
                    run.count += 1;
                }
                _ => runs.push(Self { source, local, count: 1 }),
            }
        }
        runs
    }

    /// Expands runs to a map.
    ///
    /// # Errors
    /// When they contain an invalid UID, or more than `max` UIDs.
    pub fn expand(runs: impl IntoIterator<Item = Self>, max: usize) -> Result<UidMap, DecodeError> {
        const INVALID: DecodeError = DecodeError::Invalid("UID map");
        let mut pairs = Vec::new();
        let uid = |first: u32, step| first.checked_add(step).and_then(Uid::new);
        for run in runs {
            if run.count as usize > max - pairs.len() {
                return Err(INVALID);
            }
            for step in 0..run.count {
                pairs.push(uid(run.source, step).zip(uid(run.local, step)).ok_or(INVALID)?);
            }
        }
        Ok(pairs.into_iter().collect())
    }
}

/// One idempotent step of a tracked import. `M` is the message type.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TrackedImport<M = ImportedMessage> {
    /// Where the mail comes from.
    pub origin: ImportOrigin,
    /// The step.
    pub step: ImportStep<M>,
    /// Whether the step may change and remove messages of an account that is in use, and remove them without undelete. Otherwise
    /// such a step is rejected with [`Rejection::AccountState`](crate::Rejection::AccountState).
    pub force: bool,
    /// How removed messages are retained. Set by the leader; `None` if undelete is off.
    pub undelete: Option<SelfServicePolicy>,
}

/// What a [`TrackedImport`] does. UIDs are source UIDs. A step addresses at most
/// [`IMPORT_MESSAGES_MAX`](crate::limits::IMPORT_MESSAGES_MAX) messages, not counting expunged ones.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ImportStep<M> {
    /// Creates the mailbox, or gives one that never had a message the UIDVALIDITY of the source. Reserves the source's UIDs,
    /// but does not raise UIDNEXT.
    Open(ImportedMailbox),
    /// Adds the messages not yet imported from this origin. The reply has the local UIDs of all of them.
    Messages {
        /// The target mailbox.
        mailbox: MailboxId,
        /// The messages.
        messages: Vec<M>,
    },
    /// Records that messages of the mailbox are copies of messages of the origin.
    Link {
        /// The mailbox that holds the messages.
        mailbox: MailboxId,
        /// The mapping to record.
        uids: UidMap,
    },
    /// Unmaps source UIDs that now identify other messages at the source. The local messages stay.
    Unlink {
        /// The mailbox that holds the messages.
        mailbox: MailboxId,
        /// The source UIDs; any number.
        uids: UidSet,
    },
    /// Sets flags and removes messages. A removed message is unmapped, so it is imported again if it reappears at the
    /// source. The reply has the local UIDs of the removed messages.
    Changes {
        /// The mailbox that holds the messages.
        mailbox: MailboxId,
        /// New flags.
        flags: Vec<(Uid, NamedFlags)>,
        /// Messages that the source no longer has.
        gone: UidSet,
    },
    /// Raises UIDNEXT and HIGHESTMODSEQ to the source's, if the mailbox preserves the source's UIDs.
    Finish {
        /// The mailbox.
        mailbox: MailboxId,
        /// UIDNEXT at the source.
        uid_next: Option<Uid>,
        /// HIGHESTMODSEQ at the source.
        highest_modseq: ModSeq,
    },
    /// Drops the origin and removes the messages that no other origin has. Deletes the mailbox if that leaves neither a
    /// message nor an origin. The reply has the local UIDs of the removed messages.
    Retire {
        /// The mailbox.
        mailbox: MailboxId,
    },
}

impl<M> TrackedImport<M> {
    /// Returns a step that is not forced.
    #[must_use]
    pub fn new(origin: ImportOrigin, step: ImportStep<M>) -> Self {
        Self { origin, step, force: false, undelete: None }
    }

    /// Separates messages from the other steps, which do not depend on the type of a message.
    ///
    /// # Errors
    /// The origin, mailbox and messages of [`ImportStep::Messages`].
    pub fn without_messages<N>(self) -> Result<TrackedImport<N>, (ImportOrigin, MailboxId, Vec<M>)> {
        let step = match self.step {
            ImportStep::Messages { mailbox, messages } => return Err((self.origin, mailbox, messages)),
            ImportStep::Open(mailbox) => ImportStep::Open(mailbox),
            ImportStep::Link { mailbox, uids } => ImportStep::Link { mailbox, uids },
            ImportStep::Changes { mailbox, flags, gone } => ImportStep::Changes { mailbox, flags, gone },
            ImportStep::Finish { mailbox, uid_next, highest_modseq } => {
                ImportStep::Finish { mailbox, uid_next, highest_modseq }
            }
            ImportStep::Unlink { mailbox, uids } => ImportStep::Unlink { mailbox, uids },
            ImportStep::Retire { mailbox } => ImportStep::Retire { mailbox },
        };
        Ok(TrackedImport { origin: self.origin, step, force: self.force, undelete: self.undelete })
    }
}

/// The state of an account or mailbox that an import or export needs.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ImportStatus {
    /// Whether removed messages go to undelete.
    pub has_undelete: bool,
    /// Maximum size of a message, in bytes.
    pub message_bytes_max: Option<u64>,
    /// Whether the account is in use: it was cut over or restored, or something other than an import has added, changed
    /// or removed a message, or renamed an imported mailbox. `None` in the status of a mailbox.
    pub is_in_use: Option<bool>,
    /// The origins of the account, without their UIDs, or those of the mailbox.
    pub origins: Vec<OriginRecord>,
    /// The messages from untracked imports, by the UIDVALIDITY of their source. Empty for a restored account.
    pub untracked: Vec<(UidValidity, UidMap)>,
    /// The ACL of the mailbox.
    pub rights: Vec<ImportedGrant>,
    /// The annotations that the owner sees on the mailbox or, in the status of an account, on the server.
    pub annotations: Vec<EntryName>,
}

/// The messages imported into a mailbox from one origin.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct OriginRecord {
    /// The local mailbox.
    pub mailbox: MailboxId,
    /// The origin.
    pub origin: ImportOrigin,
    /// The origin's messages, including those that the user has since deleted or moved.
    pub uids: UidMap,
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn runs_expand_to_their_map(pairs in proptest::collection::btree_map(1_u32..40, 1_u32..6, 0..40)) {
            let pairs = pairs.iter().filter_map(|(source, shift)| Uid::new(*source).zip(Uid::new(u32::MAX - 42 + source + shift / 2)));
            let map: UidMap = pairs.collect();
            prop_assert_eq!(UidRun::expand(UidRun::of(&map), map.len()), Ok(map.clone()));
            prop_assert!(map.is_empty() || UidRun::expand(UidRun::of(&map), map.len() - 1).is_err());
        }
    }
}
