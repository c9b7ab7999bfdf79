//! The semantics of the commands that change mailboxes.

use mailstore::annotation::Annotate;
use mailstore::command::MailboxCommand;
use mailstore::mailbox::SpecialUse;
use mailstore::name::MailboxName;
use mailstore::urlauth::AccessKeyChange;
use mailstore::{Rejection, Reply, Uid, UidSet};

use super::{AccountModel, Outcome};

impl AccountModel {
    /// Applies a command to mailboxes or subscriptions.
    pub fn change_mailboxes(&mut self, command: &MailboxCommand) -> Outcome {
        match command {
            MailboxCommand::Create { name, special_use } => self.create(name, *special_use),
            MailboxCommand::Delete { name } => self.delete(name),
            MailboxCommand::Rename { from, to } if from.is_inbox() => self.rename_inbox(to),
            MailboxCommand::MoveInbox { to } => self.move_inbox(to),
            MailboxCommand::Rename { from, to } => self.rename(from, to),
            MailboxCommand::Subscribe { name, subscribed } => {
                let changed = if *subscribed {
                    self.subscribed.insert(name.clone())
                } else {
                    self.subscribed.remove(name)
                };
                if changed {
                    self.step();
                }
                Ok(Reply::Done)
            }
            MailboxCommand::Annotate(change) => self.annotate(change),
            // ACL changes do not affect the owner's view.
            MailboxCommand::Grant(change) => self.by_name(&change.mailbox).map(|_| Reply::Done),
            MailboxCommand::ChangeAccessKey(AccessKeyChange::RemoveAll) => Ok(Reply::Done),
            MailboxCommand::ChangeAccessKey(
                AccessKeyChange::Ensure { mailbox, .. } | AccessKeyChange::Replace { mailbox, .. },
            ) => self.by_name(mailbox).map(|_| Reply::Done),
        }
    }

    fn annotate(&mut self, annotate: &Annotate) -> Outcome {
        let mailbox = match &annotate.mailbox {
            Some(name) => Some(self.by_name(name)?.id),
            None => None,
        };
        if let (Some(id), Some(special_use)) = (mailbox, annotate.special_use) {
            let mut others = self.mailboxes.values().filter(|other| other.id != id);
            if others.any(|other| other.special_use.0 & special_use.0 != 0) {
                return Err(Rejection::SpecialUseTaken);
            }
            self.by_id(id)?.special_use = special_use;
        }
        if let Some(id) = mailbox {
            let modseq = self.step();
            self.by_id(id)?.highest = modseq;
        }
        for change in &annotate.changes {
            let user = change.entry.is_private().then_some(annotate.user);
            let key = (mailbox, change.entry.clone(), user);
            match &change.value {
                Some(value) => self.annotations.insert(key, value.clone()),
                None => self.annotations.remove(&key),
            };
        }
        Ok(Reply::Done)
    }

    fn create(&mut self, name: &MailboxName, special_use: SpecialUse) -> Outcome {
        if self.mailboxes.contains_key(name) {
            return Err(Rejection::MailboxExists);
        }
        let parents = self.missing_parents(name);
        self.check_mailboxes(parents)?;
        if self.mailboxes.values().any(|mailbox| mailbox.special_use.0 & special_use.0 != 0) {
            return Err(Rejection::SpecialUseTaken);
        }
        self.check_mailboxes(parents + 1)?;
        self.step();
        let mailbox = self.make(name, special_use);
        Ok(Reply::Created { mailbox })
    }

    fn delete(&mut self, name: &MailboxName) -> Outcome {
        if name.is_inbox() {
            return Err(Rejection::Inbox);
        }
        if let Some(deleted) = self.mailboxes.remove(name) {
            self.annotations.retain(|(mailbox, ..), _| *mailbox != Some(deleted.id));
            self.step();
            return Ok(Reply::Done);
        }
        let children = self.mailboxes.keys().any(|other| other.is_below(name));
        Err(if children { Rejection::MailboxHasChildren } else { Rejection::NoSuchMailbox })
    }

    fn rename(&mut self, from: &MailboxName, to: &MailboxName) -> Outcome {
        if to.is_inbox() {
            return Err(Rejection::Inbox);
        }
        if to.is_below(from) {
            return Err(Rejection::RenameBelowItself);
        }
        let concerned = |name: &&MailboxName| *name == from || name.is_below(from);
        let moved: Vec<_> = self.mailboxes.keys().filter(concerned).cloned().collect();
        if moved.is_empty() {
            return Err(Rejection::NoSuchMailbox);
        }
        if from == to || self.mailboxes.contains_key(to) {
            return Err(Rejection::MailboxExists);
        }
        let mut after = self.mailboxes.clone();
        let taken: Vec<_> =
            moved.iter().filter_map(|name| Some((name.rebased(from, to)?, after.remove(name)?))).collect();
        for (name, mailbox) in taken {
            if after.insert(name, mailbox).is_some() {
                return Err(Rejection::MailboxExists);
            }
        }
        let before = std::mem::replace(&mut self.mailboxes, after);
        if let Err(rejection) = self.check_mailboxes(self.missing_parents(to)) {
            self.mailboxes = before;
            return Err(rejection);
        }
        self.step();
        self.make_parent(to);
        Ok(Reply::Done)
    }

    fn rename_inbox(&mut self, to: &MailboxName) -> Outcome {
        if self.mailboxes.contains_key(to) {
            return Err(Rejection::MailboxExists);
        }
        self.check_mailboxes(1 + self.missing_parents(to))?;
        let old = self.mailboxes.remove(&MailboxName::inbox());
        let old = old.ok_or(Rejection::NoSuchMailbox)?;
        self.step();
        let new = self.make(&MailboxName::inbox(), SpecialUse::NONE);
        let copied =
            self.annotations.clone().into_iter().filter(|((mailbox, ..), _)| *mailbox == Some(old.id));
        self.annotations.extend(copied.map(|((_, entry, user), value)| ((Some(new), entry, user), value)));
        self.make_parent(to);
        self.mailboxes.insert(to.clone(), old);
        Ok(Reply::Done)
    }

    fn move_inbox(&mut self, to: &MailboxName) -> Outcome {
        let inbox = MailboxName::inbox();
        self.rename_inbox(to)?;
        // The old mailbox stays INBOX, and the new one takes the name.
        let (old, new) = (self.mailboxes.remove(to), self.mailboxes.remove(&inbox));
        let (old, new) = old.zip(new).ok_or(Rejection::NoSuchMailbox)?;
        let (id, is_empty) = (old.id, old.messages.is_empty());
        self.mailboxes.extend([(inbox, old), (to.clone(), new)]);
        if !is_empty {
            // The move shares the modification sequence of the rename.
            self.modseq -= 1;
            self.transfer((id, &UidSet::range(Uid::MIN, Uid::MAX)), to, false)?;
        }
        Ok(Reply::Done)
    }
}
