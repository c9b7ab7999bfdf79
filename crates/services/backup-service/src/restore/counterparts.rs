//! Matches the mailboxes of a restored account to the saved ones. The user may have renamed them since.

use std::collections::{BTreeMap, BTreeSet};

use mailstore::mailbox::Mailbox;
use mailstore::message::MessageRecord;
use mailstore::query::MailboxRef;
use mailstore::{MailboxId, StoreError, Uid};
use mailstore_engine::read;
use mailstore_engine::rows::MemoryRows;

use super::target::Target;
use crate::show::{messages_of, own_mailboxes};

/// Mailboxes of the target account, by the id of the saved one.
pub(super) type Counterparts = BTreeMap<MailboxId, Mailbox>;

/// What a restore preserves of a message, apart from its body, which may have another name under another key.
type Fingerprint = (Uid, u32, i64, u64);

/// How a mailbox is recognized, the most reliable way first. A restore may have changed its UIDVALIDITY, and imported
/// mailboxes may share one.
#[derive(Clone, Copy)]
enum Pass {
    Name,
    Message,
    Validity,
}

/// Pairs the saved mailboxes with those that an earlier restore created from them.
pub(super) fn counterparts(saved: &MemoryRows, target: &MemoryRows) -> Result<Counterparts, StoreError> {
    let mut unpaired = Vec::new();
    for (mailbox, _) in own_mailboxes(target)? {
        let restored = read::imported(target, mailbox.id)?;
        let mut messages = fingerprints(target, &mailbox)?;
        messages.retain(|(uid, ..)| restored.contains(*uid));
        unpaired.push((mailbox, messages));
    }
    let mailboxes = own_mailboxes(saved)?;
    let mut pairs = Counterparts::new();
    for pass in [Pass::Name, Pass::Message, Pass::Validity] {
        for (mailbox, _) in &mailboxes {
            if pairs.contains_key(&mailbox.id) {
                continue;
            }
            let messages = fingerprints(saved, mailbox)?;
            let found = unpaired.iter().position(|(here, restored)| {
                let has_message = !restored.is_disjoint(&messages);
                let has_validity = here.uid_validity == mailbox.uid_validity;
                match pass {
                    Pass::Name => here.name == mailbox.name && (has_message || has_validity),
                    Pass::Message => has_message,
                    Pass::Validity => has_validity && restored.is_empty(),
                }
            });
            pairs.extend(found.map(|at| (mailbox.id, unpaired.swap_remove(at).0)));
        }
    }
    Ok(pairs)
}

/// Unpairs the mailboxes that were renamed in the part of the backup that the first restore could not read. They are
/// restored under their saved name, since their old one may belong to another saved mailbox by then.
pub(super) fn follow_only_local_renames(target: &mut Target, saved: &MemoryRows) -> Result<(), StoreError> {
    let Some(base) = &target.base else { return Ok(()) };
    for (mailbox, _) in own_mailboxes(saved)? {
        let before = read::mailbox(base, &MailboxRef::Id(mailbox.id))?;
        if before.is_none_or(|before| before.name != mailbox.name) {
            target.counterparts.remove(&mailbox.id);
        }
    }
    Ok(())
}

/// Returns whether an account has a message that was restored from the saved one under its UID.
pub(super) fn shares_message(saved: &MemoryRows, target: &MemoryRows) -> Result<bool, StoreError> {
    let mut restored = BTreeSet::new();
    for (mailbox, _) in own_mailboxes(target)? {
        restored.append(&mut fingerprints(target, &mailbox)?);
    }
    for (mailbox, _) in own_mailboxes(saved)? {
        if !restored.is_disjoint(&fingerprints(saved, &mailbox)?) {
            return Ok(true);
        }
    }
    Ok(false)
}

fn fingerprints(rows: &MemoryRows, mailbox: &Mailbox) -> Result<BTreeSet<Fingerprint>, StoreError> {
    let fingerprint =
        |record: &MessageRecord| (record.uid, record.size, record.internal_date.seconds, record.saved.0);
    let messages = messages_of(rows, mailbox)?;
    Ok(messages.iter().map(|(record, _)| fingerprint(record)).collect())
}
