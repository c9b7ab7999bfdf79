//! The delivery log: one line per recipient with the outcome. Only here does this role log addresses, in dedicated
//! fields, so the logging setup decides whether they are written. Facteur's own log shows `[withheld]` instead unless
//! `log.mail_addresses` is set; a line can be found by its transaction id, which the client also receives.

use std::time::Duration;

use lmtp_wire::{Enhanced, QueueId, Reply};
use mailstore::AccountId;

use crate::instruments::outcome;
use crate::session::Origin;
use crate::transaction_id::TransactionId;

/// A separate target, so that these lines can be routed elsewhere or filtered out.
const TARGET: &str = "facteur::mail_log";

/// The delivery of one message to one recipient.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Mail<'a> {
    pub(crate) transaction: TransactionId,
    pub(crate) origin: Option<&'a Origin>,
    pub(crate) sender: &'a str,
    pub(crate) recipient: &'a str,
    /// The recipient's account, if known.
    pub(crate) account: Option<AccountId>,
    /// The message size, once it is received.
    pub(crate) bytes: Option<u64>,
    /// The time since the message was received.
    pub(crate) elapsed: Option<Duration>,
}

impl Mail<'_> {
    /// Logs the recipient's final reply: the reply to RCPT if it was refused there, otherwise the reply to the message.
    pub(crate) fn answered(&self, reply: &Reply) {
        let result = outcome(reply);
        let client = self.origin.and_then(|origin| origin.address);
        let queue_id = self.origin.and_then(|origin| origin.queue_id.as_ref());
        let elapsed = self.elapsed.map(|elapsed| elapsed.as_millis());
        // A script's text may quote the subject or an address.
        let is_from_script = reply.enhanced() == Some(Enhanced::NOT_AUTHORIZED);
        let reason = if is_from_script { "Rejected by a script" } else { reply.text() };
        tracing::info!(
            target: TARGET,
            transaction = %self.transaction,
            client = client.map(tracing::field::display),
            queue_id = queue_id.map(QueueId::as_str),
            sender = self.sender,
            recipient = self.recipient,
            account = self.account.map(tracing::field::display),
            bytes = self.bytes,
            elapsed_ms = elapsed.map(|elapsed| u64::try_from(elapsed).unwrap_or(u64::MAX)),
            result,
            reply = reply.code().number(),
            reason = (result != "delivered").then_some(reason),
            "recipient"
        );
    }
}
