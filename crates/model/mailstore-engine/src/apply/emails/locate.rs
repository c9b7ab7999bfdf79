//! Finds the copies that Emails have now.

use std::collections::{BTreeMap, BTreeSet};

use mailstore::emails::edit::{EditCommand, Located};
use mailstore::emails::{EmailCopy, keywords_of};
use mailstore::error::TableError;
use mailstore::flags::SystemFlag;
use mailstore::mailbox::Mailbox;
use mailstore::message::{EmailId, MessageState};
use mailstore::query::MailboxRef;

use crate::apply::workspace::Workspace;
use crate::read;
use crate::rows::Rows;

/// Returns the visible copies of each Email that has any, ascending by mailbox and UID.
///
/// A message gets a new modification sequence when it arrives or loses `\Deleted`, so a copy that the leader did not know has changed since.
pub(super) fn copies<'a>(
    rows: &dyn Rows,
    EditCommand { located, reader, .. }: &EditCommand,
    emails: impl Iterator<Item = &'a EmailId>,
) -> Result<BTreeMap<EmailId, Vec<EmailCopy>>, TableError> {
    let wanted: BTreeSet<_> = emails.collect();
    let mut found = BTreeMap::<_, Vec<_>>::new();
    if wanted.is_empty() {
        return Ok(found);
    }
    let Some(work) = Workspace::load(rows)? else {
        return Ok(found);
    };
    for mailbox in mailboxes(&work, located)?
        .iter()
        .filter(|mailbox| !mailbox.is_virtual)
        .filter(|mailbox| reader.as_ref().is_none_or(|reader| reader.scope.shows_messages(mailbox.id)))
    {
        let states = candidates(&work, mailbox, located)?;
        read::with_records(rows, mailbox.id, &states, &mut |state, record| {
            if wanted.contains(&record.email_id) {
                found.entry(record.email_id).or_default().push(EmailCopy {
                    mailbox: mailbox.id,
                    uid: state.uid,
                    keywords: keywords_of(state.flags, &mailbox.keywords).collect(),
                });
            }
        })?;
    }
    Ok(found)
}

/// Returns the mailboxes that may have a copy.
fn mailboxes(work: &Workspace<'_>, located: &Located) -> Result<Vec<Mailbox>, TableError> {
    if work.counters.modseq != located.at {
        return read::mailboxes(work.stored());
    }
    let known = located.copies.keys();
    known.filter_map(|id| read::mailbox(work.stored(), &MailboxRef::Id(*id)).transpose()).collect()
}

/// Returns the messages of a mailbox that may be copies.
fn candidates(
    work: &Workspace<'_>,
    mailbox: &Mailbox,
    located: &Located,
) -> Result<Vec<MessageState>, TableError> {
    let mut states = match located.copies.get(&mailbox.id) {
        Some(known) => work.select(mailbox.id, known)?,
        None => Vec::new(),
    };
    if mailbox.highest_modseq > located.at {
        let changes = read::changes(work.stored(), &MailboxRef::Id(mailbox.id), located.at)?;
        states.extend(changes.into_iter().flat_map(|changes| changes.changed));
        states.sort_by_key(|state| state.uid);
        states.dedup();
    }
    states.retain(|state| !state.flags.has(SystemFlag::Deleted));
    Ok(states)
}
