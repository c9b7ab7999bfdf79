//! Deletions with undelete: the owner sees the same state as without it, and everything can be restored.

use std::collections::BTreeMap;
use std::fmt::Debug;

use mailstore::account::QuotaLimits;
use mailstore::command::{AccountCommand, Command};
use mailstore::message::EmailId;
use mailstore::query::MailboxRef;
use mailstore::time::Timestamp;
use mailstore::undelete::{SelfServicePolicy, UndeleteCommand};
use mailstore::{Entry, MailboxId, ModSeq, Reply, Uid, UidSet, UidValidity};
use mailstore_engine::rows::MemoryRows;
use mailstore_engine::{apply, read};

use crate::model::check::visible;

/// Returns the entries of a log with undelete enabled for every deletion.
pub fn with_undelete(log: &[Entry], self_service: &SelfServicePolicy) -> Vec<Entry> {
    let entries = log
        .iter()
        .map(|entry| Entry { command: entry.command.clone().with_undelete(self_service), ..entry.clone() });
    entries.collect()
}

/// Runs a log with and without undelete, then restores everything. Returns the number of messages restored.
pub fn run(log: &[Entry]) -> usize {
    let (mut plain, mut rows) = (MemoryRows::new(), MemoryRows::new());
    let mut deleted: Vec<EmailId> = Vec::new();
    for (index, (entry, kept)) in
        log.iter().zip(with_undelete(log, &SelfServicePolicy::default())).enumerate()
    {
        let index = index as u64 + 1;
        let before = messages(&plain);
        apply(&mut plain, index, entry).expect("intact rows");
        apply(&mut rows, index, &kept).expect("intact rows");
        assert_eq!(seen(&rows), seen(&plain), "{:?}", entry.command);
        if kept.command != entry.command {
            let after = messages(&plain);
            let gone = before.into_iter().filter(|(location, _)| !after.contains_key(location));
            deleted.extend(gone.map(|(_, email)| email));
        }
        let there: Vec<EmailId> = messages_in(&rows, MailboxId::DELETED).into_values().collect();
        // The quota may hold only the most recent ones.
        assert!(deleted.ends_with(&there), "{:?}", entry.command);
    }
    restore(&mut rows, log)
}

fn restore(rows: &mut MemoryRows, log: &[Entry]) -> usize {
    let last = log.last().expect("the account was created");
    let mut index = log.len() as u64;
    let mut commit = |rows: &mut MemoryRows, command| {
        index += 1;
        let entry = Entry { request: None, command, ..last.clone() };
        apply(rows, index, &entry).expect("intact rows").reply
    };
    let unlimited = AccountCommand::SetLimits(QuotaLimits::default());
    assert_eq!(commit(rows, Command::Account(unlimited)), Ok(Reply::Done));
    let found = read::deleted(rows, None, Timestamp(0), Timestamp(u64::MAX)).expect("intact rows");
    let deleted = messages_in(rows, MailboxId::DELETED);
    let expected = sorted(messages(rows).into_values().chain(deleted.values().copied()));
    let restored = commit(
        rows,
        Command::Undelete(UndeleteCommand::Restore {
            messages: found.messages,
            mailboxes: found.mailboxes.iter().map(|mailbox| mailbox.id).collect(),
        }),
    );
    let Ok(Reply::Restored(restored)) = restored else {
        unreachable!("{restored:?}");
    };
    assert_eq!(restored.messages, deleted.len() as u64);
    assert_eq!(restored.mailboxes.len(), found.mailboxes.len());
    assert_eq!(sorted(messages(rows).into_values()), expected);
    assert!(messages_in(rows, MailboxId::DELETED).is_empty());
    let quota = read::quota(rows).expect("intact rows").expect("an account");
    assert_eq!(quota.usage.messages, expected.len() as u64);
    deleted.len()
}

fn sorted(emails: impl Iterator<Item = EmailId>) -> Vec<EmailId> {
    let mut emails: Vec<EmailId> = emails.collect();
    emails.sort_unstable();
    emails
}

/// The state that the owner sees, except UIDVALIDITY, because the mailbox of deleted messages uses up one value.
fn seen(rows: &MemoryRows) -> impl PartialEq + Debug + use<> {
    let (mut tree, quota, mut contents, annotations) = visible(rows);
    let listed = tree.entries.iter_mut().filter_map(|entry| entry.mailbox.as_mut());
    let opened = contents.iter_mut().map(|content| &mut content.mailbox);
    for mailbox in listed.chain(opened) {
        mailbox.uid_validity = UidValidity::MIN;
    }
    (tree, quota, contents, annotations)
}

/// All messages by mailbox and UID.
fn messages(rows: &MemoryRows) -> BTreeMap<(MailboxId, Uid), EmailId> {
    let tree = read::mailbox_tree(rows).expect("intact rows");
    let mailboxes = tree.entries.iter().filter_map(|entry| entry.mailbox.as_ref());
    let messages = mailboxes.flat_map(|mailbox| {
        let messages = messages_in(rows, mailbox.id).into_iter();
        messages.map(|(uid, email)| ((mailbox.id, uid), email))
    });
    messages.collect()
}

fn messages_in(rows: &MemoryRows, mailbox: MailboxId) -> BTreeMap<Uid, EmailId> {
    let changes = read::changes(rows, &MailboxRef::Id(mailbox), ModSeq::ZERO).expect("intact rows");
    let states = changes.map(|changes| changes.changed).unwrap_or_default();
    let uids: UidSet = states.iter().map(|state| state.uid).collect();
    let records = read::messages(rows, mailbox, &uids, usize::MAX).expect("intact rows");
    records.iter().map(|record| (record.uid, record.email_id)).collect()
}
