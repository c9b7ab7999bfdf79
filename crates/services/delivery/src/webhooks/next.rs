//! Reads what the receiver is to be told next.

use mail_message::entity::fields_named;
use mailstore::StoreError;
use mailstore::account::AccountState;
use mailstore::address::Address;
use mailstore::command::Subject;
use mailstore::webhook::{EventKind, EventNumber, EventQueue, LostEvents, WebhookEvent};
use mailstore_engine::read;
use webhook::Headers;

use super::Webhooks;
use crate::queues::AccountQueue;
use account_store::{Owner, tables};

/// Length of the message prefix that is searched for header fields.
const HEADER_BYTES_MAX: u32 = 64 * 1024;
/// Maximum length of a header field in an event, in characters.
const FIELD_CHARS_MAX: usize = 1_000;

/// The part of a queue that the receiver has not confirmed.
pub(super) struct Unconfirmed {
    pub(super) queued: EventQueue,
    /// What is announced before the first event, with the account's address.
    pub(super) gap: Option<(Address, Gap)>,
    pub(super) first: Option<WebhookEvent>,
}

/// Why the receiver has to read an account again.
#[derive(Clone, Copy)]
pub(super) enum Gap {
    Dropped(LostEvents),
    Unreported(LostEvents),
}

impl Webhooks {
    pub(super) async fn unconfirmed(
        &self,
        queue: AccountQueue,
        confirmed: EventNumber,
    ) -> Result<Unconfirmed, StoreError> {
        let found = self.store.query_group(queue.group, Subject::Account(queue.account), move |rows| {
            let queued = read::event_queue(rows)?;
            let first = read::events_after(rows, confirmed, 1)?.pop();
            let dropped = queued.lost.filter(|lost| lost.through > confirmed);
            let unreported = queued.unreported.filter(|changes| {
                changes.through > confirmed
                    && first.as_ref().is_none_or(|first| changes.through < first.number)
            });
            let gap = match dropped.map(Gap::Dropped).or(unreported.map(Gap::Unreported)) {
                Some(gap) => Some((tables::account(rows)?.address, gap)),
                None => None,
            };
            Ok(Unconfirmed { queued, gap, first })
        });
        found.await
    }

    /// Returns the sender and subject of a new message, if it can be read and neither it nor its account was removed.
    pub(super) async fn headers(&self, queue: AccountQueue, event: &WebhookEvent) -> Option<Headers> {
        if event.kind != EventKind::MessageNew {
            return None;
        }
        let mailbox = event.mailbox.as_ref()?.id;
        let uids = event.uids.clone();
        let records =
            self.store.read_account(queue.account, move |rows| match tables::account(rows)?.state {
                AccountState::Removed { .. } => Ok(Vec::new()),
                AccountState::Active | AccountState::Suspended => {
                    Ok(read::messages(rows, mailbox, &uids, 1)?)
                }
            });
        let blob = records.await.ok()?.first()?.blob;
        let header = self
            .store
            .read_bytes(Owner { group: queue.group, account: queue.account }, blob, 0, HEADER_BYTES_MAX)
            .await
            .ok()?;
        let [from, subject] = ["From", "Subject"].map(|name| {
            let text = fields_named(&header, name).next().map(|field| field.text());
            // A receiver that cannot store a NUL would reject the event, and hold up the account's others.
            let printable = |c: char| if c.is_control() { ' ' } else { c };
            text.unwrap_or_default().chars().map(printable).take(FIELD_CHARS_MAX).collect()
        });
        Some(Headers { from, subject })
    }
}
