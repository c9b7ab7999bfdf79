//! Decides the next of IMAP's commands that brings an Email closer to what a client wants.

use std::collections::BTreeSet;

use mailstore::emails::edit::SetPatch;
use mailstore::emails::{Email, EmailCopy};
use mailstore::limits::MAILBOXES_PER_EMAIL_MAX;
use mailstore::{MailboxId, Uid};

use crate::error::SetError;
use crate::methods::mailbox::Tree;

/// Returns the patch that undoes another on a set.
fn inverse_of<T: Ord + Clone>(patch: &SetPatch<T>, before: &BTreeSet<T>) -> SetPatch<T> {
    SetPatch {
        replaces: false,
        added: before.iter().filter(|member| patch.drops(member)).cloned().collect(),
        removed: patch.added.difference(before).cloned().collect(),
    }
}

/// What is to become of an Email.
#[derive(Clone)]
pub(super) enum Edit {
    Update { mailboxes: SetPatch<MailboxId>, keywords: SetPatch<String> },
    Destroy,
}

/// A command on some messages of a mailbox. Keywords come first, so that new copies have them, and the irreversible one last.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Action {
    AddKeywords(Vec<String>),
    RemoveKeywords(Vec<String>),
    CopyTo(MailboxId),
    MoveTo(MailboxId),
    Expunge,
}

/// An action, and the copies that it is for.
pub(super) type Next = (Action, MailboxId, Vec<Uid>);

/// What has been done to an Email. IMAPSIEVE may react between two steps, and its work is neither undone nor met with a repetition.
#[derive(Default)]
pub(super) struct Progress {
    /// The copies before the first step.
    known: BTreeSet<(MailboxId, Uid)>,
    done: BTreeSet<Next>,
}

impl Progress {
    /// Takes the Email on which the next step is planned. It starts again if another client has moved every copy.
    pub(super) fn observe(&mut self, email: &Email) {
        if self.done.is_empty() || (self.own(email).is_empty() && self.entered().is_empty()) {
            self.known = email.copies.iter().map(|copy| (copy.mailbox, copy.uid)).collect();
        }
    }

    pub(super) fn record(&mut self, step: Next) {
        self.done.insert(step);
    }

    /// Returns the mailboxes that the Email has been copied or moved to.
    pub(super) fn entered(&self) -> BTreeSet<MailboxId> {
        let targets = self.done.iter().filter_map(|(action, ..)| match action {
            Action::CopyTo(target) | Action::MoveTo(target) => Some(*target),
            _ => None,
        });
        targets.collect()
    }

    fn own<'a>(&self, email: &'a Email) -> Vec<&'a EmailCopy> {
        email.copies.iter().filter(|copy| self.known.contains(&(copy.mailbox, copy.uid))).collect()
    }
}

impl Edit {
    pub(super) fn inverse(&self, before: &Email) -> Option<Self> {
        let Self::Update { mailboxes, keywords } = self else {
            return None;
        };
        Some(Self::Update {
            mailboxes: inverse_of(mailboxes, &before.mailboxes()),
            keywords: inverse_of(keywords, &before.keywords().into_iter().map(str::to_owned).collect()),
        })
    }

    /// Returns the next command for an Email; `None` if it is as wanted.
    pub(super) fn next(
        &self,
        email: &Email,
        tree: &Tree,
        progress: &Progress,
    ) -> Result<Option<Next>, SetError> {
        let Self::Update { mailboxes, keywords } = self else {
            return Ok(expunge(&email.copies.iter().collect::<Vec<_>>()));
        };
        let own = progress.own(email);
        let done = progress.entered();
        let (leaving, kept): (Vec<&EmailCopy>, Vec<_>) =
            own.iter().copied().partition(|copy| mailboxes.drops(&copy.mailbox));
        let staying = email.copies.iter().filter(|copy| !leaving.contains(copy));
        let staying: BTreeSet<_> = staying.map(|copy| copy.mailbox).collect();
        let entering: Vec<_> = mailboxes.added.difference(&staying).filter(|id| !done.contains(id)).collect();
        let count = staying.len() + entering.len();
        if count == 0 && !done.is_empty() {
            return Ok(None);
        }
        if count == 0 || !entering.iter().all(|id| tree.0.contains_key(id)) {
            return Err(SetError::no_mailbox());
        }
        if count > MAILBOXES_PER_EMAIL_MAX && !entering.is_empty() {
            return Err(SetError::bare("tooManyMailboxes"));
        }
        // A copy that is about to be expunged may have keywords that the others lack, and must not take them along.
        let inherited = email.keywords().into_iter().map(str::to_owned);
        let inherited = inherited.filter(|keyword| !leaving.is_empty() && !keywords.drops(keyword));
        let wanted: BTreeSet<String> = inherited.chain(keywords.added.iter().cloned()).collect();
        let changes = if entering.is_empty() { &kept } else { &own }.iter().flat_map(|copy| {
            let lacking: Vec<_> =
                wanted.iter().filter(|keyword| !copy.keywords.contains(keyword)).cloned().collect();
            let surplus: Vec<_> =
                copy.keywords.iter().filter(|keyword| keywords.drops(keyword)).cloned().collect();
            let actions = [
                (!lacking.is_empty()).then_some(Action::AddKeywords(lacking)),
                (!surplus.is_empty()).then_some(Action::RemoveKeywords(surplus)),
            ];
            actions.into_iter().flatten().map(|action| (action, copy.mailbox, vec![copy.uid]))
        });
        if let Some(change) = changes.into_iter().find(|change| !progress.done.contains(change)) {
            return Ok(Some(change));
        }
        let Some(target) = entering.first() else {
            return Ok(expunge(&leaving));
        };
        let (action, source) = match leaving.first().filter(|_| entering.len() <= leaving.len()) {
            Some(source) => (Action::MoveTo(**target), Some(*source)),
            None => (Action::CopyTo(**target), own.first().copied().or(email.copies.first())),
        };
        Ok(source.map(|source| (action, source.mailbox, vec![source.uid])))
    }
}

/// Expunges those of some copies that are in the mailbox of the first.
fn expunge(copies: &[&EmailCopy]) -> Option<Next> {
    let mailbox = copies.first()?.mailbox;
    let uids = copies.iter().filter(|copy| copy.mailbox == mailbox).map(|copy| copy.uid);
    Some((Action::Expunge, mailbox, uids.collect()))
}
