//! The semantics of the commands that change messages.

use mailstore::command::{BatchedStore, DeliveredCopy, MessageCommand};
use mailstore::flags::{FlagOperation, NamedFlags, SystemFlag};
use mailstore::mailbox::SpecialUse;
use mailstore::message::NewMessage;
use mailstore::name::MailboxName;
use mailstore::reply::{Appended, Copied, Expunged, Stored};
use mailstore::rights::Rights;
use mailstore::{MailboxId, ModSeq, Rejection, Reply, Uid, UidSet};

use super::{AccountModel, MessageModel, Outcome, lower_case, uid_set};

impl AccountModel {
    /// Applies a command to messages. The reply to a flag change omits the message states.
    pub fn change_messages(&mut self, command: &MessageCommand) -> Outcome {
        match command {
            MessageCommand::Append { mailbox, messages, create } => self.append(mailbox, messages, *create),
            // Sieve tracking records are not observable here.
            MessageCommand::Deliver(delivery) => self.deliver(&delivery.copies),
            MessageCommand::Store { mailbox, uids, operation, flags, unchanged_since } => {
                self.store((*mailbox, uids), *operation, flags, *unchanged_since)
            }
            MessageCommand::StoreBatch { mailbox, stores } => self.store_batch(*mailbox, stores),
            MessageCommand::Replace { mailbox, uid, target, message } => {
                self.replace((*mailbox, uid.get()), target, message)
            }
            MessageCommand::Copy {
                mailbox,
                uids,
                target,
                // The Trash allowance is not modelled.
                ..
            } => self.transfer((*mailbox, uids), target, true),
            MessageCommand::Move { mailbox, uids, target } => self.transfer((*mailbox, uids), target, false),
            MessageCommand::Expunge { mailbox, uids } => self.expunge(*mailbox, uids.as_ref()),
            MessageCommand::PinUidls { .. } => Ok(Reply::Done),
            MessageCommand::ClaimRecent { mailbox, below } => self.claim_recent(*mailbox, *below),
            // Virtual mailboxes are not modelled, and a refresh does not affect other mailboxes.
            MessageCommand::RefreshVirtual(refresh_result) => {
                self.by_id(refresh_result.mailbox).map(|_| Reply::Done)
            }
            // Arrival times are not modelled either.
            MessageCommand::Expire(expire) => self.by_id(expire.mailbox).map(|_| Reply::Done),
        }
    }

    fn store_batch(&mut self, mailbox: MailboxId, stores: &[BatchedStore]) -> Outcome {
        if !BatchedStore::fit_one_entry(stores) {
            return Err(Rejection::TooManyMessages);
        }
        let mut results = Vec::new();
        for store in stores {
            match self.change_messages(&store.clone().in_mailbox(mailbox)) {
                Ok(Reply::Stored(stored)) => results.push(stored),
                outcome if results.is_empty() => return outcome,
                _ => break,
            }
        }
        Ok(Reply::StoredBatch(results))
    }

    fn deliver(&mut self, copies: &[DeliveredCopy]) -> Outcome {
        let before = self.clone();
        for copy in copies {
            let message = std::slice::from_ref(&copy.message);
            if let Err(rejection) = self.append(&copy.mailbox, message, copy.create) {
                *self = before;
                return Err(rejection);
            }
        }
        Ok(Reply::Done)
    }

    fn append(&mut self, name: &MailboxName, messages: &[NewMessage], create: bool) -> Outcome {
        let exists = self.mailboxes.contains_key(name);
        if !exists && !create {
            return Err(Rejection::NoSuchMailbox);
        }
        if !self.fits_quota(messages.iter().map(|message| message.size)) {
            return Err(Rejection::OverQuota);
        }
        if !exists {
            self.check_mailboxes(1 + self.missing_parents(name))?;
        }
        if !exists || !messages.is_empty() {
            self.step();
        }
        if !exists {
            self.make(name, SpecialUse::NONE);
        }
        let modseq = self.modseq;
        let mailbox = self.by_name(name)?;
        let uids = messages.iter().map(|message| {
            mailbox.add_keywords(&message.flags.keywords);
            mailbox.receive(MessageModel {
                blob: message.blob,
                size: message.size,
                email_id: message.email_id,
                flags: message.flags.system,
                keywords: lower_case(&message.flags.keywords),
                modseq,
            })
        });
        let uids = uid_set(uids.collect::<Vec<_>>());
        let (id, uid_validity, highest) = (mailbox.id, mailbox.validity(), mailbox.highest);
        Ok(Reply::Appended(Appended {
            mailbox: id,
            uid_validity,
            uids,
            modseq: ModSeq(highest),
            quota_reached: self.has_reached_quota(),
        }))
    }

    fn store(
        &mut self,
        (id, uids): (MailboxId, &UidSet),
        operation: FlagOperation,
        flags: &NamedFlags,
        since: Option<ModSeq>,
    ) -> Outcome {
        let next = self.modseq + 1;
        let mailbox = self.by_id(id)?;
        let words = lower_case(&flags.keywords);
        let (mut changed, mut modified) = (Vec::new(), Vec::new());
        let found = mailbox.named(uids);
        for (uid, message) in mailbox.messages.iter_mut().filter(|(uid, _)| found.contains(uid)) {
            if since.is_some_and(|since| message.modseq > since.0) {
                modified.push(*uid);
                continue;
            }
            let new = match operation {
                FlagOperation::Replace => (flags.system, words.clone()),
                FlagOperation::Add => (message.flags.with(flags.system), &message.keywords | &words),
                FlagOperation::Remove => (message.flags.without(flags.system), &message.keywords - &words),
                FlagOperation::ReplaceWithin(rights) => {
                    let others = message.flags.without(rights.changeable_flags());
                    let keywords = if rights.contains(Rights::WRITE) {
                        words.clone()
                    } else {
                        &message.keywords | &words
                    };
                    (others.with(flags.system), keywords)
                }
            };
            if (message.flags, &message.keywords) != (new.0, &new.1) {
                (message.flags, message.keywords) = new;
                message.modseq = next;
                changed.push(*uid);
            }
        }
        let once = uid_set(1..mailbox.uid_next);
        let missing = uids.intersection(&once).difference(&uid_set(found));
        if !changed.is_empty() {
            mailbox.highest = next;
            if operation != FlagOperation::Remove {
                mailbox.add_keywords(&flags.keywords);
            }
        }
        let modseq = ModSeq(mailbox.highest);
        self.modseq = if changed.is_empty() { next - 1 } else { next };
        Ok(Reply::Stored(Stored {
            modseq,
            previous: ModSeq::ZERO,
            changed: uid_set(changed),
            modified: uid_set(modified),
            missing,
            states: Vec::new(),
        }))
    }

    /// APPEND plus EXPUNGE of one message each; the quota applies to the difference (RFC 8508 §3.4).
    fn replace(&mut self, (id, uid): (MailboxId, u32), to: &MailboxName, message: &NewMessage) -> Outcome {
        let source = self.by_id(id)?;
        let old = source.messages.get(&uid).map(|old| old.size);
        if !self.mailboxes.contains_key(to) {
            return Err(Rejection::NoSuchMailbox);
        }
        let old = old.ok_or(Rejection::NoSuchMessage)?;
        // The message count does not grow, so its limit does not apply.
        let (bytes, _) = self.usage();
        let bytes = bytes + u64::from(message.size) - u64::from(old);
        let is_over = self.limits.storage_bytes.is_some_and(|limit| bytes > limit);
        if message.size > old && is_over {
            return Err(Rejection::OverQuota);
        }
        let limits = std::mem::take(&mut self.limits);
        let appended = self.append(to, std::slice::from_ref(message), false);
        self.limits = limits;
        let modseq = self.modseq;
        self.by_id(id)?.remove_messages(&[uid], modseq);
        match appended? {
            Reply::Appended(appended) => {
                Ok(Reply::Appended(Appended { quota_reached: self.has_reached_quota(), ..appended }))
            }
            other => Ok(other),
        }
    }

    pub(super) fn transfer(
        &mut self,
        (id, uids): (MailboxId, &UidSet),
        to: &MailboxName,
        keep: bool,
    ) -> Outcome {
        let source = self.by_id(id)?;
        let found = source.named(uids);
        let table = source.keywords.clone();
        let messages: Vec<_> = found.iter().filter_map(|uid| source.messages.get(uid).cloned()).collect();
        if !self.mailboxes.contains_key(to) {
            return Err(Rejection::NoSuchMailbox);
        }
        if keep && !self.fits_quota(messages.iter().map(|message| message.size)) {
            return Err(Rejection::OverQuota);
        }
        if !found.is_empty() {
            self.step();
        }
        let modseq = self.modseq;
        if !keep {
            self.by_id(id)?.remove_messages(&found, modseq);
        }
        let target = self.by_name(to)?;
        let given = messages.into_iter().map(|message| {
            let mut used = table.clone();
            used.retain(|word| message.keywords.contains(&word.as_str().to_lowercase()));
            target.add_keywords(&used);
            target.receive(MessageModel { modseq, ..message })
        });
        let given = uid_set(given.collect::<Vec<_>>());
        let (id, uid_validity, highest) = (target.id, target.validity(), target.highest);
        Ok(Reply::Copied(Copied {
            target: id,
            uid_validity,
            source: uid_set(found),
            uids: given,
            modseq: ModSeq(highest),
            quota_reached: self.has_reached_quota(),
        }))
    }

    fn expunge(&mut self, id: MailboxId, uids: Option<&UidSet>) -> Outcome {
        let next = self.modseq + 1;
        let mailbox = self.by_id(id)?;
        let all = UidSet::range(Uid::MIN, Uid::MAX);
        let mut expunged = mailbox.named(uids.unwrap_or(&all));
        expunged.retain(|uid| {
            let message = mailbox.messages.get(uid);
            message.is_some_and(|message| message.flags.has(SystemFlag::Deleted))
        });
        mailbox.remove_messages(&expunged, next);
        let modseq = ModSeq(mailbox.highest);
        self.modseq = if expunged.is_empty() { next - 1 } else { next };
        Ok(Reply::Expunged(Expunged { uids: uid_set(expunged), modseq }))
    }

    fn claim_recent(&mut self, id: MailboxId, below: Option<Uid>) -> Outcome {
        let mailbox = self.by_id(id)?;
        let end = below.map_or(mailbox.uid_next, |below| below.get().min(mailbox.uid_next));
        let first = mailbox.first_recent;
        if mailbox.recent() == 0 || end <= first {
            return Ok(Reply::RecentClaimed { first: None });
        }
        mailbox.first_recent = end;
        Ok(Reply::RecentClaimed { first: Uid::new(first) })
    }
}
