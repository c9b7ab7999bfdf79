//! Applies client operations to the account model and checks responses against it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use mailstore::account::QuotaLimits;
use mailstore::command::MessageCommand;
use mailstore::flags::{NamedFlags, SystemFlag};
use mailstore::mailbox::SpecialUse;
use mailstore::message::{EmailId, NewMessage};
use mailstore::name::MailboxName;
use mailstore::query::{MailboxChanges, MailboxTree, Vanished};
use mailstore::time::InternalDate;
use mailstore::{BlobId, Rejection, Reply, Uid};
use testkit::model::{AccountModel, MailboxModel, Outcome, uid_set};

use super::operation::{Observed, Operation};

/// Builds an account model from a consistent snapshot of its mailbox tree.
#[must_use]
pub fn model_of(tree: &MailboxTree, limits: QuotaLimits) -> AccountModel {
    let mut model = AccountModel { limits, ..AccountModel::default() };
    for entry in &tree.entries {
        if entry.subscribed {
            model.subscribed.insert(entry.name.clone());
        }
        let Some(mailbox) = &entry.mailbox else { continue };
        model.modseq = model.modseq.max(mailbox.highest_modseq.0);
        model.uid_validity = model.uid_validity.max(mailbox.uid_validity.get());
        model.next_id = model.next_id.max(mailbox.id.0 + 1);
        let mailbox = MailboxModel {
            id: mailbox.id,
            uid_validity: mailbox.uid_validity.get(),
            uid_next: mailbox.uid_next.map_or(0, Uid::get),
            first_recent: mailbox.first_recent_uid.map_or(1, Uid::get),
            highest: mailbox.highest_modseq.0,
            special_use: mailbox.special_use,
            keywords: mailbox.keywords.clone(),
            messages: BTreeMap::new(),
            expunged: BTreeMap::new(),
        };
        model.mailboxes.insert(entry.name.clone(), Arc::new(mailbox));
    }
    model
}

/// Applies an operation and returns its response, or `None` for a query.
#[must_use]
pub fn apply(model: &mut AccountModel, operation: &Operation) -> Option<Observed> {
    let messages = model.awaits_deleted_mail.then(|| model.usage().1);
    let outcome = match operation {
        Operation::Mailbox(command) => model.change_mailboxes(command),
        // No query reveals who claimed what, and indistinguishable states must compare equal.
        Operation::Message(MessageCommand::ClaimRecent { mailbox, .. }) => {
            let is_there = model.mailboxes.values().any(|known| known.id == *mailbox);
            is_there.then_some(Reply::RecentClaimed { first: None }).ok_or(Rejection::NoSuchMailbox)
        }
        Operation::Message(command) => model.change_messages(command),
        Operation::Deliver { blob, size, detail } => {
            return Some(match deliver(model, *blob, *size, detail.as_ref()) {
                Ok(_) => Observed::Delivered,
                Err(rejection) => Observed::Refused(rejection),
            });
        }
        Operation::Tree | Operation::Changes(..) | Operation::Records(_) | Operation::Quota => {
            return None;
        }
    };
    if messages.is_some_and(|before| model.usage().1 < before) {
        model.awaits_deleted_mail = false;
        model.uid_validity += 1;
    }
    Some(match outcome {
        Ok(reply) => Observed::Reply(reply),
        Err(rejection) => Observed::Refused(rejection),
    })
}

/// Returns whether a query can produce this response in this state.
#[must_use]
pub fn is_valid_response(model: &AccountModel, operation: &Operation, observed: &Observed) -> bool {
    match (operation, observed) {
        (Operation::Tree, Observed::Tree(tree)) => is_tree(model, tree),
        (Operation::Changes(id, _), Observed::Changes(reported)) => {
            model.mailboxes.values().any(|mailbox| mailbox.id == *id && agrees(mailbox, reported))
        }
        (Operation::Changes(id, _), Observed::Refused(Rejection::NoSuchMailbox)) => {
            model.mailboxes.values().all(|mailbox| mailbox.id != *id)
        }
        (Operation::Records(id), Observed::Records(records)) => {
            let mut mailboxes = model.mailboxes.values();
            mailboxes.any(|mailbox| mailbox.id == *id && has(mailbox, records))
        }
        (Operation::Quota, Observed::Quota { storage_bytes, messages }) => {
            model.usage() == (*storage_bytes, *messages)
        }
        _ => false,
    }
}

fn is_tree(model: &AccountModel, tree: &MailboxTree) -> bool {
    let names: BTreeSet<_> = model.mailboxes.keys().chain(&model.subscribed).collect();
    names.len() == tree.entries.len()
        && tree.entries.iter().all(|entry| {
            let reported = entry.mailbox.as_ref();
            let reported = reported.map(|reported| {
                (reported.id, reported.uid_validity.get(), reported.highest_modseq.0, reported.messages)
            });
            let known = model.mailboxes.get(&entry.name);
            let known = known.map(|known| {
                let messages = u32::try_from(known.messages.len()).unwrap_or(u32::MAX);
                (known.id, known.uid_validity, known.highest, messages)
            });
            reported == known && entry.subscribed == model.subscribed.contains(&entry.name)
        })
}

/// Returns whether these are the mailbox's messages, possibly with some expunged ones.
fn has(model: &MailboxModel, records: &[(u32, BlobId, u32)]) -> bool {
    let known = |uid: &u32| model.messages.contains_key(uid);
    let (present, others): (Vec<_>, Vec<_>) = records.iter().partition(|(uid, ..)| known(uid));
    let expected = model.messages.iter().map(|(uid, message)| (*uid, message.blob, message.size));
    expected.eq(present.into_iter().copied())
        && others.iter().all(|(uid, ..)| model.expunged.contains_key(uid))
}

/// Returns whether the reported changes since a mod-sequence match the model.
fn agrees(model: &MailboxModel, reported: &MailboxChanges) -> bool {
    let since = reported.since.0;
    let mailbox = &reported.mailbox;
    let changed = model.messages.iter().filter(|(_, message)| message.modseq > since);
    let changed = changed.map(|(uid, message)| (*uid, message.flags, message.modseq));
    let reported_changed = reported.changed.iter();
    let reported_changed = reported_changed.map(|state| (state.uid.get(), state.flags, state.modseq.0));
    let vanished = match &reported.vanished {
        Vanished::Exactly(uids) => {
            let gone = model.expunged.iter().filter(|(_, modseq)| **modseq > since);
            *uids == uid_set(gone.map(|(uid, _)| *uid))
        }
        Vanished::AllBut { present } => *present == uid_set(model.messages.keys().copied()),
    };
    mailbox.id == model.id
        && mailbox.uid_validity.get() == model.uid_validity
        && mailbox.uid_next.map(Uid::get) == Some(model.uid_next)
        && mailbox.highest_modseq.0 == model.highest
        && mailbox.messages as usize == model.messages.len()
        && mailbox.unseen as usize == model.messages.len() - model.count(SystemFlag::Seen)
        && mailbox.deleted as usize == model.count(SystemFlag::Deleted)
        && mailbox.size_bytes == model.messages.values().map(|message| u64::from(message.size)).sum::<u64>()
        && changed.eq(reported_changed)
        && vanished
}

/// Returns whether a `+detail` selects this mailbox. Renaming keeps a special use, so the name alone does not tell.
pub(super) fn is_open_to_senders(model: &AccountModel, name: &MailboxName) -> bool {
    model.mailboxes.get(name).is_some_and(|mailbox| SpecialUse::JUNK.contains(mailbox.special_use))
}

fn deliver(model: &mut AccountModel, blob: BlobId, size: u32, detail: Option<&MailboxName>) -> Outcome {
    let named = detail.filter(|name| is_open_to_senders(model, name)).cloned();
    let message = NewMessage {
        blob,
        size,
        flags: NamedFlags::default(),
        internal_date: InternalDate { seconds: 0, zone_minutes: 0 },
        // The storage node assigns it, and no simulated client reads it.
        email_id: EmailId([0; 12]),
    };
    model.change_messages(&MessageCommand::Append {
        mailbox: named.unwrap_or_else(MailboxName::inbox),
        messages: vec![message],
        create: true,
    })
}
