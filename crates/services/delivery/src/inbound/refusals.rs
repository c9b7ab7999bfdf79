//! Tells an account's history why it has refused a message.

use account_store::MailEvent;
use mailstore::support::{HistoryItem, HistoryKind, clipped};
use mailstore::{AccountId, Rejection};

use super::Inbound;
use crate::decision::RefusalReason;
use crate::incoming::Incoming;

impl Inbound {
    /// Records the rejections that bounce mail. The store counts those of the quota, and the sender retries all others.
    pub(super) fn record_refusal(&self, account: AccountId, sender: &str, rejection: &Rejection) {
        let reason = match rejection {
            Rejection::AccountNotActive | Rejection::AccountState => "the account is removed",
            Rejection::NoSuchAddress => "the team address has no live target",
            Rejection::MessageTooLarge => "the message is too large",
            _ => return,
        };
        self.store.tally_refusal(account, sender, reason);
    }

    pub(super) fn record_rejection(
        &self,
        incoming: &Incoming<'_>,
        event: &MailEvent,
        reason: &RefusalReason,
    ) {
        event.log(incoming.account);
        let HistoryItem { script, line, .. } = event.history_item();
        let sender = clipped(&incoming.envelope.sender);
        match reason {
            RefusalReason::Loop => {
                self.store.tally_refusal(incoming.account, &sender, "the message is in a mail loop")
            }
            RefusalReason::Script(_) => self.store.tally(
                incoming.account,
                HistoryItem { sender, script, line, ..HistoryKind::Rejected.into() },
            ),
        }
    }
}
