//! Chooses UIDVALIDITY, UIDNEXT and HIGHESTMODSEQ for the mailboxes of a recreated account.
//!
//! Clients cache messages by UIDVALIDITY and UID, and may have seen a newer state than the backup has. Messages that
//! they know and that no longer exist simply appear expunged. But a message cannot reappear under a UID that they saw
//! expunged (RFC 9051 §2.3.1.1): in that case the mailbox gets a greater UIDVALIDITY, and clients resynchronize.

use account_store::tables;
use backup::AccountState;
use mailstore::mailbox::Mailbox;
use mailstore::numbering::{LOST_NUMBERS, Leap};
use mailstore::query::MailboxRef;
use mailstore::time::Timestamp;
use mailstore::{ModSeq, StoreError, Uid, UidSet, UidValidity};
use mailstore_engine::read;

use crate::show::{messages_of, uids_of};

/// What clients may have seen of an account.
#[derive(Clone, Copy)]
pub(super) enum ClientKnowledge<'a> {
    /// Nothing: it has another address.
    Nothing,
    /// This state, the newest in the backup, and slightly more.
    Until(&'a AccountState),
    /// Any state after this one.
    Anything(&'a AccountState),
}

/// A mailbox's UIDVALIDITY, UIDNEXT and HIGHESTMODSEQ.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct MailboxCounters {
    pub(super) uid_validity: UidValidity,
    pub(super) uid_next: Option<Uid>,
    pub(super) highest_modseq: ModSeq,
}

impl MailboxCounters {
    fn of(mailbox: &Mailbox) -> Self {
        Self {
            uid_validity: mailbox.uid_validity,
            uid_next: mailbox.uid_next,
            highest_modseq: mailbox.highest_modseq,
        }
    }

    /// Advances the counters past any value that may have been assigned since.
    fn ahead(self, saved: Timestamp, now: Timestamp) -> Self {
        let leap = Leap::since(saved, now);
        Self {
            uid_next: self.uid_next.and_then(|next| Uid::new(leap.number(next.get()))),
            highest_modseq: leap.modseq(self.highest_modseq),
            ..self
        }
    }
}

/// Returns the counters for a mailbox that is restored now with these messages.
pub(super) fn numbers(
    mailbox: &Mailbox,
    uids: &UidSet,
    known: ClientKnowledge<'_>,
    now: Timestamp,
) -> Result<MailboxCounters, StoreError> {
    let last = match known {
        ClientKnowledge::Nothing => return Ok(MailboxCounters::of(mailbox)),
        ClientKnowledge::Anything(last) => last,
        ClientKnowledge::Until(last) => {
            let rows = &last.rows;
            let latest = read::mailbox(rows, &MailboxRef::Name(mailbox.name.clone()))?;
            if let Some(latest) = latest.filter(|latest| latest.uid_validity == mailbox.uid_validity)
                && uids.difference(&uids_of(&messages_of(rows, &latest)?)).is_empty()
            {
                // All mailboxes of an account share one MODSEQ counter.
                let highest_modseq = tables::account(rows)?.modseq;
                let numbers = MailboxCounters { highest_modseq, ..MailboxCounters::of(&latest) };
                return Ok(numbers.ahead(last.as_of, now));
            }
            last
        }
    };
    let newest = mailbox.uid_validity.max(tables::account(&last.rows)?.uid_validity);
    // An account's UIDVALIDITY counter starts at its creation time. Adding the mailbox ID keeps the values distinct.
    let newest = newest.get().max(u32::try_from(now.seconds()).unwrap_or_default());
    let greater = newest.saturating_add(LOST_NUMBERS).saturating_add(mailbox.id.0);
    Ok(MailboxCounters {
        uid_validity: UidValidity::new(greater).unwrap_or(mailbox.uid_validity),
        ..MailboxCounters::of(mailbox).ahead(last.as_of, now)
    })
}
