//! Mail log events of a group leader. Proxies log the changes of sessions with the same field names.

use mailstore::message::EmailId;
use mailstore::name::MailboxName;
use mailstore::support::{HistoryItem, HistoryKind, clipped};
use mailstore::{AccountId, MailboxId, UidSet};

/// One line of the mail log. `docs/operate/logs.md` documents the fields.
#[derive(Clone, Debug, Default)]
pub struct MailEvent {
    pub event: &'static str,
    pub protocol: &'static str,
    pub actor: Option<AccountId>,
    /// The commit id of an LMTP transaction: six bytes of time, then the id that LMTP prints.
    pub transaction: Option<[u8; 16]>,
    pub message_id: Option<String>,
    pub email_id: Option<EmailId>,
    pub mailbox: Option<MailboxName>,
    pub mailbox_id: Option<MailboxId>,
    pub uids: Option<UidSet>,
    pub to_account: Option<AccountId>,
    pub to_mailbox: Option<MailboxName>,
    pub to_mailbox_id: Option<MailboxId>,
    pub to_uids: Option<UidSet>,
    pub transfer: Option<u64>,
    pub recipient: Option<String>,
    /// The name and line of the script.
    pub script: Option<(String, u32)>,
}

impl MailEvent {
    /// Creates an event without optional fields.
    #[must_use]
    pub fn new(event: &'static str, protocol: &'static str) -> Self {
        Self { event, protocol, ..Self::default() }
    }

    /// Returns an event of a delivery or a script as an item of the history.
    #[must_use]
    pub fn history_item(&self) -> HistoryItem {
        let (kind, detail) = match self.event {
            "redirected" => (HistoryKind::Redirected, ""),
            "copy_queued" => (HistoryKind::Redirected, "to a mailbox of another account"),
            "discarded" => (HistoryKind::Discarded, ""),
            "rejected" => (HistoryKind::Discarded, "rejected"),
            "duplicate" => (HistoryKind::Duplicate, ""),
            "marked_deleted" => (HistoryKind::MarkedDeleted, ""),
            _ => (HistoryKind::Delivered, ""),
        };
        let (script, line) = self.script.as_ref().map_or(("", 0), |(name, line)| (name.as_str(), *line));
        let target = if self.to_account.is_none() { self.to_mailbox.as_ref() } else { None };
        let mut item = HistoryItem {
            mailbox: clipped(target.map_or("", MailboxName::as_str)),
            mailbox_id: self.mailbox_id.map_or(0, |id| id.0),
            transaction: self.transaction.map(|id| hex::encode(&id[6..])).unwrap_or_default(),
            recipient: clipped(self.recipient.as_deref().unwrap_or_default()),
            script: clipped(script),
            line,
            ..HistoryItem::from(kind).with_detail(detail)
        };
        if let Some(uids) = &self.uids {
            item.set_uids(uids);
        }
        item
    }

    /// Logs the event for the account that owns the mail, unless its set of UIDs is empty.
    pub fn log(&self, account: AccountId) {
        if self.uids.as_ref().is_some_and(UidSet::is_empty) {
            return;
        }
        tracing::info!(
            target: "facteur::mail_log",
            event = self.event,
            %account,
            transaction = self.transaction.map(|id| hex::encode(&id[6..])),
            message_id = self.message_id.as_deref(),
            object_id = self.email_id.map(|id| hex::encode(id.0)),
            mailbox = self.mailbox.as_ref().map(MailboxName::as_str),
            mailbox_id = self.mailbox_id.map(MailboxId::object_id),
            uids = self.uids.as_ref().map(UidSet::to_string),
            to_account = self.to_account.map(tracing::field::display),
            to_mailbox = self.to_mailbox.as_ref().map(MailboxName::as_str),
            to_mailbox_id = self.to_mailbox_id.map(MailboxId::object_id),
            to_uids = self.to_uids.as_ref().map(UidSet::to_string),
            transfer = self.transfer,
            recipient = self.recipient.as_deref(),
            script = self.script.as_ref().map(|(name, _)| name.as_str()),
            line = self.script.as_ref().map(|(_, line)| *line),
            protocol = self.protocol,
            actor = self.actor.map(tracing::field::display),
            "mail event"
        );
    }
}
