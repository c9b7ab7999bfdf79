//! Mail log events for deliveries and script decisions. They are built before the commit and logged after it.

use account_store::{AccountStore, MailEvent};
use consensus::CallCost;
use mail_message::entity::fields_named;
use mailstore::command::{NewDelivery, Subject};
use mailstore::message::EmailId;
use mailstore::name::MailboxName;
use mailstore::outgoing::OutgoingMail;
use mailstore::query::MailboxRef;
use mailstore::support::{Actor, Attribution, HistoryItem, clipped};
use mailstore::{AccountId, BlobId, MailboxId, StoreError, Uid, UidSet};
use mailstore_engine::read;
use mailstore_engine::rows::ReadRows;

use crate::decision::{ActionOrigins, Decision};
use crate::incoming::Incoming;

/// Length of the message prefix that is searched for the Message-ID.
const HEADER_BYTES_MAX: u32 = 32 * 1024;
const MESSAGE_ID_CHARS_MAX: usize = 250;
/// Numbers of a mailbox's newest UIDs among which a delivered message is looked up. It is nearly always the last.
const NEWEST_UIDS: [u32; 2] = [1, 64];

/// The parts of a decision that the mail log needs and that its command lacks.
#[derive(Default)]
pub(crate) struct DecisionLog {
    origins: ActionOrigins,
    /// Copies of outgoing mail (RFC 8580), which are not the delivered message.
    fcc: Vec<BlobId>,
    is_dropped: bool,
}

impl DecisionLog {
    pub(crate) fn new(decision: &Decision) -> Self {
        let shared = decision.shared.iter().filter(|shared| shared.is_fcc);
        let own = decision.copies.iter().map(|(_, bytes)| bytes);
        let fcc = own.chain(shared.filter_map(|shared| shared.content.as_ref()));
        Self {
            origins: decision.origins.clone(),
            fcc: fcc.map(|bytes| BlobId::of(bytes)).collect(),
            is_dropped: !decision.keeps_it()
                && decision.shared.iter().all(|shared| shared.is_fcc)
                && decision.passed_on.is_none()
                && !decision.outgoing.iter().any(passes_on),
        }
    }

    /// Returns one event for each destination of the message, with the other fields of `base`.
    pub(crate) fn destinations(&self, base: &MailEvent, delivery: &NewDelivery) -> Vec<MailEvent> {
        let own = delivery.copies.iter().map(|copy| (None, copy));
        let shared = delivery.shared_copies.iter();
        let copies = own.chain(shared.map(|shared| (Some(shared.owner), &shared.copy)));
        let mut events = Vec::new();
        for (owner, copy) in copies.filter(|(_, copy)| !self.fcc.contains(&copy.message.blob)) {
            events.push(MailEvent {
                event: if owner.is_some() { "copy_queued" } else { "stored" },
                email_id: Some(copy.message.email_id),
                to_account: owner,
                to_mailbox: Some(copy.mailbox.clone()),
                script: self.origins.filed.get(&(owner, copy.mailbox.to_string())).cloned(),
                ..base.clone()
            });
        }
        for mail in delivery.outgoing.iter().filter(|mail| passes_on(mail)) {
            let fallback = mail.fallback.as_ref().and_then(|fallback| fallback.copy.as_ref());
            events.extend(mail.recipients.iter().map(|to| MailEvent {
                event: "redirected",
                email_id: fallback.map(|copy| copy.message.email_id),
                recipient: Some(to.address.clone()),
                script: self.origins.redirected.get(&to.address).cloned(),
                ..base.clone()
            }));
        }
        events
    }

    /// Returns the event for an incoming message that has no destination.
    pub(crate) fn dropped(&self, base: &MailEvent) -> MailEvent {
        let event = match (self.is_dropped, self.origins.is_rejected) {
            (false, _) => "duplicate",
            (true, false) => "discarded",
            (true, true) => "rejected",
        };
        MailEvent { event, script: self.origins.dropped.clone(), ..base.clone() }
    }

    /// Returns the event for a stored message that scripts did not keep.
    pub(crate) fn marked_deleted(&self, base: &MailEvent) -> MailEvent {
        let ActionOrigins { dropped, filed, redirected, .. } = &self.origins;
        let mut origins = dropped.iter().chain(filed.values()).chain(redirected.values());
        MailEvent { event: "marked_deleted", script: origins.next().cloned(), ..base.clone() }
    }
}

/// Returns the fields that all events of an LMTP delivery share.
pub(crate) async fn describe_delivery(incoming: &Incoming<'_>, logs_message_id: bool) -> MailEvent {
    let message_id = if logs_message_id {
        let header = incoming.bytes(0, HEADER_BYTES_MAX).await.unwrap_or_default();
        let field = fields_named(&header, "Message-ID").next();
        field.map(|field| field.text().trim().chars().take(MESSAGE_ID_CHARS_MAX).collect())
    } else {
        // The log shows only that the field is withheld.
        Some(String::new())
    };
    MailEvent {
        protocol: "lmtp",
        transaction: Some(incoming.envelope.transaction),
        message_id,
        ..MailEvent::default()
    }
}

/// Returns the cause of the entry with these events, which was decided under this version of the credentials.
pub(crate) fn attribution(
    incoming: &Incoming<'_>,
    events: &[MailEvent],
    credentials_version: u64,
) -> Attribution {
    let sender = if incoming.is_stored { "" } else { &incoming.envelope.sender };
    let actions = events.chunk_by(|one, next| {
        one.recipient.is_some() && next.recipient.is_some() && one.script == next.script
    });
    let decisions = actions.filter_map(|alike| {
        Some(HistoryItem {
            count: alike.len() as u64,
            size_bytes: incoming.content.size,
            sender: clipped(sender),
            ..alike.first()?.history_item()
        })
    });
    Attribution {
        actor: events.first().map(|event| Actor { protocol: event.protocol.to_owned(), ..Actor::default() }),
        credentials_version: Some(credentials_version),
        decisions: decisions.collect(),
        ..Attribution::default()
    }
}

/// Logs the events of a committed delivery. Its reply has no UIDs, so they are read from this node's rows.
pub(crate) async fn log_committed(store: &AccountStore, account: AccountId, events: Vec<MailEvent>) {
    for mut event in events {
        if let (None, Some(name), Some(id)) = (event.to_account, event.to_mailbox.clone(), event.email_id) {
            let group = store.group_of(account);
            let subject = Subject::Account(account);
            let found =
                store.query_local(CallCost::Short, group, subject, move |rows| find_copy(rows, name, id));
            (event.to_mailbox_id, event.to_uids) = found.await.unwrap_or_default();
        }
        event.log(account);
    }
}

fn find_copy(
    rows: &dyn ReadRows,
    name: MailboxName,
    id: EmailId,
) -> Result<(Option<MailboxId>, Option<UidSet>), StoreError> {
    let Some(mailbox) = read::mailbox(rows, &MailboxRef::Name(name))? else {
        return Ok((None, None));
    };
    let last = mailbox.uid_next.unwrap_or(Uid::MAX);
    for count in NEWEST_UIDS {
        let first = Uid::new(last.get().saturating_sub(count)).unwrap_or(Uid::MIN);
        let records = read::messages(rows, mailbox.id, &UidSet::range(first, last), usize::MAX)?;
        if let Some(found) = records.iter().rfind(|record| record.email_id == id) {
            return Ok((Some(mailbox.id), Some(UidSet::range(found.uid, found.uid))));
        }
    }
    Ok((Some(mailbox.id), None))
}

/// Returns whether outgoing mail carries the message itself, and not a reply to it.
fn passes_on(mail: &OutgoingMail) -> bool {
    mail.notify_owner || mail.expansion.is_some()
}
