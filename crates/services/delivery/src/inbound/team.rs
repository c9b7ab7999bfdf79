//! Accepts a message for a team address: one entry queues the copies for all its targets.

use std::collections::BTreeSet;

use mail_message::entity::fields_named;
use mailstore::address::Address;
use mailstore::command::{Command, InlineBlob, MessageCommand, NewDelivery, Subject};
use mailstore::domain::DomainName;
use mailstore::forwarding::{ForwardingCommand, ForwardingError, Targets};
use mailstore::limits::OUTGOING_MAX;
use mailstore::outgoing::{OutgoingMail, OutgoingRecipient, TeamCopy};
use mailstore::ports::{DeliveryOutcome, MessageKey, MtaDirectory, Overlap};
use mailstore::script::{TrackingKey, TrackingRecord};
use mailstore::{Rejection, RequestId, StoreError};
use mailstore_engine::read;

use super::Inbound;
use super::siblings::once_key;
use crate::incoming::Incoming;
use crate::mail_log::{DecisionLog, describe_delivery, log_committed};

/// The targets in one entry of the queue. Every SMTP server accepts that many recipients (RFC 5321 §4.5.3.1.8).
const ENTRY_TARGETS_MAX: usize = 100;
/// The entries that may wait for the smarthost or a full mailbox. The rest of the queue is left to the other targets.
const WAITING_MAX: u32 = OUTGOING_MAX - OUTGOING_MAX / 10;
/// Size of one read of a message.
const READ_BYTES: u32 = 1024 * 1024;

impl Inbound {
    /// Queues the copies, unless the team address has had this message: from an earlier attempt of the MTA, or through another
    /// team address.
    pub(super) async fn queue_copies(
        &self,
        incoming: &Incoming<'_>,
        targets: &Targets,
        request: Option<RequestId>,
        inline_blobs: Vec<InlineBlob>,
    ) -> Result<DeliveryOutcome, StoreError> {
        // This comes first: a message in a circle is also remembered, but may have reached nobody.
        let Some(mail) = incoming.passed_on().await? else {
            tracing::info!(account = %incoming.account, "refusing a message that has come back to a team address");
            return Ok(DeliveryOutcome::RejectedByScript(
                "Mail forwarding loop".to_owned(),
            ));
        };
        let key = once_key(incoming, "team", "");
        if incoming.is_remembered(key).await? {
            return Ok(DeliveryOutcome::Done);
        }
        let queue =
            |targets, key, request| self.queue_for((incoming, mail), targets, (key, request), inline_blobs);
        let Some(ready) = self.ready_if_crowded(incoming, targets).await? else {
            return queue(targets, key, request).await.map(|()| DeliveryOutcome::Done);
        };
        // The MTA keeps the message for the other targets. If its retries cannot be recognised, each would be another copy.
        let names = Vec::from_iter(ready.iter().map(Address::as_str)).join("\0");
        let key = once_key(incoming, "team", &names);
        if !ready.is_empty()
            && incoming.identity != incoming.envelope.transaction
            && !incoming.is_remembered(key).await?
        {
            queue(&ready, key, None).await?;
        }
        tracing::info!(
            account = %incoming.account, ready = ready.len(),
            "the queue of a team address is nearly full; deferring the message for the targets whose copies would wait"
        );
        Err(Rejection::OutgoingQueueFull.into())
    }

    /// Returns the targets that accept a copy at once, if the queue has no room for those of the others.
    async fn ready_if_crowded(
        &self,
        incoming: &Incoming<'_>,
        targets: &Targets,
    ) -> Result<Option<Targets>, StoreError> {
        let waiting = incoming.query(|rows| Ok(read::outgoing_count(rows)?)).await?;
        if waiting < WAITING_MAX {
            return Ok(None);
        }
        let router = self.store.router()?;
        let (mut ready, mut would_wait) = (Targets::new(), false);
        for target in targets {
            let recipient = match Box::pin(router.resolve_target(&target.clone().into())).await {
                Ok(Some(recipient)) => router.check_target(recipient).await,
                other => other,
            };
            match recipient {
                Ok(Some(_)) => ready.extend([target.clone()]),
                // The bounce for an unknown target needs the smarthost too.
                Ok(None) | Err(_) => would_wait = true,
            }
        }
        Ok(would_wait.then_some(ready))
    }

    /// Queues the copies for these targets, and remembers that under `key`.
    async fn queue_for(
        &self,
        (incoming, mail): (&Incoming<'_>, OutgoingMail),
        targets: &Targets,
        (key, request): (TrackingKey, Option<RequestId>),
        inline_blobs: Vec<InlineBlob>,
    ) -> Result<(), StoreError> {
        let recipients = targets.iter().map(|target| OutgoingRecipient {
            address: target.to_string(),
            reports: None,
            original: None,
            account: None,
        });
        let recipients: Vec<_> = recipients.collect();
        let outgoing = recipients
            .chunks(ENTRY_TARGETS_MAX)
            .map(|recipients| OutgoingMail {
                recipients: recipients.to_vec(),
                team_copy: Some(TeamCopy::Local(MessageKey(incoming.identity))),
                ..mail.clone()
            });
        let delivery = NewDelivery {
            outgoing: outgoing.collect(),
            tracking_records: vec![TrackingRecord {
                key,
                until: self.fallbacks.key_expiry(),
                was_known: false,
            }],
            ..NewDelivery::default()
        };
        let events = DecisionLog::default().destinations(&describe_delivery(incoming).await, &delivery);
        let command = Command::Message(MessageCommand::Deliver(delivery));
        match self
            .store
            .propose_with(Subject::Account(incoming.account), request, command, inline_blobs)
            .await
        {
            Ok(_) => log_committed(&self.store, incoming.account, events).await,
            // A concurrent attempt has queued them.
            Err(StoreError::Rejected(Rejection::DecisionConflict)) if incoming.is_remembered(key).await? => {}
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Refuses a forward, a vacation reply or a target that this site could not send mail for.
    ///
    /// # Errors
    /// [`Rejection::Forwarding`], or a storage error.
    pub async fn check_forwarding(&self, command: &ForwardingCommand) -> Result<(), StoreError> {
        let needs_smarthost = match command {
            ForwardingCommand::SetForward(forward) if forward.targets.is_empty() => false,
            ForwardingCommand::SetForward(_)
                if !self.filter.sieve().is_some_and(|sieve| sieve.allows_redirects()) =>
            {
                return Err(ForwardingError::SwitchedOff.into());
            }
            _ if self.outbox.has_smarthost() => false,
            ForwardingCommand::SetForward(_) => true,
            ForwardingCommand::SetVacation(vacation) => vacation.is_some(),
            ForwardingCommand::MakeTeam {
                creates,
                targets,
                is_from_source,
            } => creates.is_some() && !is_from_source && self.has_external(targets).await?,
            ForwardingCommand::ChangeTargets(change) => self.has_external(&change.added).await?,
        };
        match needs_smarthost {
            true => Err(ForwardingError::NoSmarthost.into()),
            false => Ok(()),
        }
    }

    async fn has_external(&self, targets: &Targets) -> Result<bool, StoreError> {
        let router = self.store.router()?;
        for domain in targets.iter().filter_map(DomainName::of).collect::<BTreeSet<_>>() {
            let is_hosted = router.hosts_domain(&domain).await;
            if !is_hosted
                .map_err(|_| StoreError::unavailable("the domain of a target cannot be looked up"))?
            {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// Returns the key of a message: a hash of its sender and of all that follows the trace of LMTP. The MTA's own `Received` field,
/// with its queue ID, tells a retry from a message that was sent again. Without one, each transaction is a message of its own.
pub(super) async fn message_key(incoming: &Incoming<'_>) -> Result<MessageKey, StoreError> {
    if let Overlap::FromTeam(key) = incoming.envelope.overlap {
        return Ok(key);
    }
    let begin = incoming.bytes(0, READ_BYTES).await?;
    let mut trace = fields_named(&begin, "Received");
    let (Some(own), Some(_)) = (trace.next(), trace.next()) else {
        return Ok(MessageKey(incoming.envelope.transaction));
    };
    let own = own.raw();
    let end = begin
        .windows(own.len())
        .position(|field| field == own)
        .map_or(0, |start| start + own.len());
    let mut hasher = blake3::Hasher::new();
    hasher
        .update(incoming.envelope.sender.as_bytes())
        .update(b"\0")
        .update(&begin.slice(end..));
    for offset in (READ_BYTES..incoming.content.size).step_by(READ_BYTES as usize) {
        hasher.update(&incoming.bytes(offset, READ_BYTES).await?);
    }
    let mut key = [0; 16];
    hasher.finalize_xof().fill(&mut key);
    Ok(MessageKey(key))
}
