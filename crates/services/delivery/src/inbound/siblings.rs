//! Deduplicates actions when several recipients of a transaction resolve to one account, by aliases or subaddresses.
//! Copies that come through team addresses and forwards count as such recipients.
//!
//! Scripts run for each recipient, and their decisions are merged: each mailbox and each redirect address gets the
//! message once. The first delivery records its actions, and the others skip them.

use mailstore::StoreError;
use mailstore::limits::REQUEST_RETENTION;
use mailstore::script::{TrackingKey, TrackingRecord};
use mailstore::time::Timestamp;

use super::Inbound;
use crate::decision::{Decision, Keep};
use crate::incoming::Incoming;

/// Kinds of actions. A reply or its `:fcc` copy must not stand in for the message itself.
pub(super) const COPY: &str = "copy";
const FCC: &str = "fcc";
const REDIRECT: &str = "mail";
const REPLY: &str = "reply";

/// Returns the tracking key of an action in a transaction.
pub(super) fn once_key(incoming: &Incoming<'_>, kind: &str, target: &str) -> TrackingKey {
    TrackingKey::of(&[kind.as_bytes(), &incoming.identity, target.as_bytes()])
}

impl Inbound {
    /// Removes the actions that were committed for another recipient of the transaction, and records the others.
    pub(super) async fn drop_repeated(
        &self,
        incoming: &Incoming<'_>,
        decision: &mut Decision,
    ) -> Result<(), StoreError> {
        let mut first = FirstActions {
            incoming,
            // A copy also stops the fallback of another recipient's redirect, which can fail days later.
            until: self.fallbacks.key_expiry(),
            tracking_records: &mut decision.tracking_records,
        };
        let copy = |keep: &Keep| (COPY, keep.mailbox.to_string());
        first.retain(&mut decision.keeps, copy).await?;
        first.retain(&mut decision.modified, |(keep, _)| copy(keep)).await?;
        first.until = self.store.steady_now().after(REQUEST_RETENTION);
        first.retain(&mut decision.copies, |(keep, _)| (FCC, keep.mailbox.to_string())).await?;
        first
            .retain(&mut decision.shared, |shared| {
                let kind = if shared.is_fcc { FCC } else { COPY };
                (kind, format!("{}\0{}", shared.owner, shared.keep.mailbox))
            })
            .await?;
        // The expansion has its own record.
        let mut copies: Vec<_> = decision.outgoing.extract_if(.., |mail| mail.expansion.is_some()).collect();
        first
            .retain(&mut decision.outgoing, |mail| {
                let recipients: Vec<&str> = mail.recipients.iter().map(|to| to.address.as_str()).collect();
                let kind = if mail.notify_owner { REDIRECT } else { REPLY };
                // Addresses compare as they do within one run of a script.
                (kind, recipients.join("\0").to_ascii_lowercase())
            })
            .await?;
        decision.outgoing.append(&mut copies);
        Ok(())
    }
}

/// Finds the actions that no other recipient has performed.
struct FirstActions<'a> {
    incoming: &'a Incoming<'a>,
    until: Timestamp,
    tracking_records: &'a mut Vec<TrackingRecord>,
}

impl FirstActions<'_> {
    async fn retain<T>(
        &mut self,
        actions: &mut Vec<T>,
        name: impl Fn(&T) -> (&'static str, String),
    ) -> Result<(), StoreError> {
        for action in std::mem::take(actions) {
            let (kind, target) = name(&action);
            let key = once_key(self.incoming, kind, &target);
            if !self.incoming.is_remembered(key).await? {
                self.tracking_records.push(TrackingRecord { key, until: self.until, was_known: false });
                actions.push(action);
            }
        }
        Ok(())
    }
}
