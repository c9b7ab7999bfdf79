//! Invariants of an account that hold in any order of its commands.

use std::collections::BTreeMap;

use mailstore::message::MessageRecord;
use mailstore::query::MailboxChanges;
use mailstore::reply::Appended;
use mailstore::{BlobId, MailboxId, ModSeq, Uid, UidSet, UidValidity};

/// Identifies a client, which issues its requests sequentially.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Client(pub u32);

/// What a client last saw of a mailbox.
#[derive(Clone, Copy)]
struct Counters {
    uid_validity: UidValidity,
    uid_next: Option<Uid>,
    highest_modseq: ModSeq,
}

/// All observations of one account.
#[derive(Default)]
pub struct Facts {
    messages: BTreeMap<(MailboxId, UidValidity, Uid), BlobId>,
    counters: BTreeMap<(Client, MailboxId), Counters>,
    recent: BTreeMap<MailboxId, UidSet>,
}

impl Facts {
    /// Records messages that were acknowledged under their UIDs.
    ///
    /// # Errors
    /// Fails if a UID already identified another message.
    pub fn appended(&mut self, appended: &Appended, blobs: &[BlobId]) -> Result<(), String> {
        for (uid, blob) in appended.uids.iter().zip(blobs) {
            self.message((appended.mailbox, appended.uid_validity, uid), *blob)?;
        }
        Ok(())
    }

    /// Records a message that was read.
    ///
    /// # Errors
    /// Fails if its UID already identified another message (RFC 9051 §2.3.1.1).
    pub fn record(
        &mut self,
        mailbox: MailboxId,
        uid_validity: UidValidity,
        record: &MessageRecord,
    ) -> Result<(), String> {
        self.message((mailbox, uid_validity, record.uid), record.blob)
    }

    fn message(&mut self, key: (MailboxId, UidValidity, Uid), blob: BlobId) -> Result<(), String> {
        let known = *self.messages.entry(key).or_insert(blob);
        if known == blob {
            Ok(())
        } else {
            Err(format!("UID {key:?} identifies {blob}, but earlier identified {known}"))
        }
    }

    /// Records messages that were claimed as `\Recent`.
    ///
    /// # Errors
    /// Fails if one of them was already claimed (RFC 3501 §2.3.2).
    pub fn claimed(&mut self, mailbox: MailboxId, uids: &UidSet) -> Result<(), String> {
        let taken = self.recent.entry(mailbox).or_default();
        let twice = taken.intersection(uids);
        uids.ranges().for_each(|(first, last)| taken.insert_range(first, last));
        if twice.is_empty() {
            Ok(())
        } else {
            Err(format!("{twice:?} of {mailbox:?} were recent for two sessions"))
        }
    }

    /// Records the state of a mailbox as seen by a client.
    ///
    /// # Errors
    /// Fails if a counter decreased or UIDVALIDITY changed.
    pub fn mailbox(&mut self, client: Client, changes: &MailboxChanges) -> Result<(), String> {
        let mailbox = &changes.mailbox;
        let now = Counters {
            uid_validity: mailbox.uid_validity,
            uid_next: mailbox.uid_next,
            highest_modseq: mailbox.highest_modseq,
        };
        let Some(before) = self.counters.insert((client, mailbox.id), now) else {
            return Ok(());
        };
        if now.uid_validity != before.uid_validity {
            return Err(format!("UIDVALIDITY of {:?} changed", mailbox.id));
        }
        if now.highest_modseq < before.highest_modseq {
            return Err(format!("HIGHESTMODSEQ of {:?} decreased", mailbox.id));
        }
        if now.uid_next.is_some_and(|now| before.uid_next.is_none_or(|before| now < before)) {
            return Err(format!("UIDNEXT of {:?} decreased", mailbox.id));
        }
        Ok(())
    }
}
