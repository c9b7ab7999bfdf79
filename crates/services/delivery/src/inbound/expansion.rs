//! Passes a message on to the targets of a team address or a forward. The entry of the delivery queues all their copies.
//!
//! The targets are looked up before the scripts run, and the copies are added to their decision. The site's scripts can thus keep
//! spam from being passed on.

use account_store::Proposal;
use accounts::{FoundTarget, Reach};
use futures::{StreamExt, stream};
use mailstore::account::{Account, AccountState};
use mailstore::command::{Command, InlineBlob, MessageCommand, NewDelivery};
use mailstore::forwarding::Forward;
use mailstore::limits::OUTGOING_MAX;
use mailstore::outgoing::{Expansion, OutgoingMail, OutgoingRecipient};
use mailstore::ports::{MessageKey, Overlap};
use mailstore::script::{TrackingKey, TrackingRecord};
use mailstore::target::Target;
use mailstore::{Rejection, StoreError};
use mailstore_engine::read;

use super::Inbound;
use super::siblings::once_key;
use crate::decision::{Decision, Keep, RefusalReason};
use crate::incoming::Incoming;
use crate::mail_log::{DecisionLog, describe_delivery, log_committed};

/// The targets in one entry of the queue. Every SMTP server accepts that many recipients (RFC 5321 §4.5.3.1.8).
const ENTRY_TARGETS_MAX: usize = 100;
/// The entries that may wait for the smarthost or a full mailbox. The rest of the queue is left to the other targets.
const WAITING_MAX: u32 = OUTGOING_MAX - OUTGOING_MAX / 10;
/// Maximum concurrent checks of the targets of a crowded queue.
const CHECKS_MAX: usize = 32;

/// An account that passes a message on, and its live targets.
pub(crate) struct Passing {
    pub(crate) owner: Account,
    targets: Vec<FoundTarget>,
}

impl Inbound {
    /// Returns where an account passes mail on to. A forward that is switched off, suspended or reaches nobody has no effect.
    pub(super) async fn passing(
        &self,
        owner: Account,
        forward: &Forward<Target>,
    ) -> Result<Option<Passing>, StoreError> {
        if !self.passes_on(&owner, forward) {
            return Ok(None);
        }
        let mut targets = self.store.router()?.look_up_targets(&owner, &forward.targets).await;
        targets.retain(|found| found.reach != Reach::Nobody);
        Ok((owner.is_team() || !targets.is_empty()).then_some(Passing { owner, targets }))
    }

    pub(super) fn passes_on(&self, owner: &Account, forward: &Forward<Target>) -> bool {
        owner.is_team()
            || (!forward.targets.is_empty() && owner.state == AccountState::Active && self.allows_forwards())
    }

    /// Adds the copies for the targets to a decision, unless the account has passed this message on before: in an earlier attempt of
    /// the MTA, or when it came by another way.
    pub(super) async fn expand(
        &self,
        incoming: &Incoming<'_>,
        decision: &mut Decision,
        inline_blobs: &[InlineBlob],
    ) -> Result<(), StoreError> {
        if decision.refusal.is_some() {
            return Ok(());
        }
        let Some(passing) = incoming.passing else {
            return Ok(());
        };
        let is_team = passing.owner.is_team();
        let key = once_key(incoming, "team", "");
        let is_filed = is_team && decision.passed_on.is_none() && decision.keeps_it();
        if is_team {
            // The targets' own deliveries run the same scripts, and file it.
            decision.keeps.clear();
            decision.modified.clear();
            if is_filed {
                decision.passed_on = incoming.passed_on().await?;
            }
        }
        let is_repeated = incoming.is_remembered(key).await?;
        let is_looping = match &decision.passed_on {
            None if !is_filed => return Ok(()),
            None => true,
            Some(_) => is_repeated && self.is_in_circle(incoming, passing).await?,
        };
        let mut targets: Vec<_> = passing.targets.iter().collect();
        targets.retain(|found| !is_filed || found.reach.account().is_some());
        match decision.passed_on.clone() {
            _ if is_looping && is_team => decision.refusal = Some(RefusalReason::Loop),
            Some(_) if is_repeated && !is_looping => {}
            _ if passing.targets.is_empty() => return Err(Rejection::NoSuchAddress.into()),
            Some(mail) if !is_looping && !targets.is_empty() => {
                if is_team {
                    self.check_room(incoming, &mail, &targets, inline_blobs).await?;
                }
                let is_redirected = |found: &FoundTarget| {
                    let mut redirects = decision
                        .outgoing
                        .iter()
                        .filter(|mail| mail.notify_owner)
                        .flat_map(|mail| &mail.recipients);
                    redirects.any(|to| to.address.eq_ignore_ascii_case(found.target.address.as_str()))
                };
                targets.retain(|found| !is_redirected(found));
                decision.outgoing.splice(..0, self.copies(incoming, &mail, &targets));
                decision.tracking_records.push(self.record_of(key));
            }
            _ if decision.keeps_it() => {}
            _ => {
                tracing::info!(account = %incoming.account, is_looping, "keeping a message that is not passed on");
                decision.keeps.push(Keep::inbox());
            }
        }
        Ok(())
    }

    /// A message that enters a circle at several places comes back to none of them: each has had it when the other's copy arrives.
    async fn is_in_circle(&self, incoming: &Incoming<'_>, passing: &Passing) -> Result<bool, StoreError> {
        if !matches!(incoming.envelope.overlap, Overlap::FromTeam(_)) {
            return Ok(false);
        }
        let local = passing.targets.iter().filter(|found| found.reach != Reach::Elsewhere);
        let targets = local.map(|found| found.target.clone()).collect();
        Box::pin(self.store.router()?.has_circle(&passing.owner, targets)).await
    }

    /// Returns the entries of the queue for these targets. `mail` is a redirect without recipients.
    fn copies(
        &self,
        incoming: &Incoming<'_>,
        mail: &OutgoingMail,
        targets: &[&FoundTarget],
    ) -> Vec<OutgoingMail> {
        let is_team = incoming.is_for_team();
        let key = MessageKey(incoming.identity);
        let (local, external): (Vec<&FoundTarget>, Vec<_>) =
            targets.iter().partition(|found| found.reach != Reach::Elsewhere);
        let mail = &OutgoingMail { notify_owner: !is_team, ..mail.clone() };
        // Only the copies that leave the cluster get another sender.
        let local = in_entries(&local, ENTRY_TARGETS_MAX).into_iter().map(|recipients| OutgoingMail {
            sender: incoming.envelope.sender.clone(),
            recipients,
            expansion: Some(if is_team { Expansion::Team(key) } else { Expansion::Forward(key) }),
            ..mail.clone()
        });
        let external = in_entries(&external, if is_team { ENTRY_TARGETS_MAX } else { 1 }).into_iter().map(
            |mut recipients| {
                recipients.iter_mut().for_each(|recipient| recipient.account = None);
                OutgoingMail {
                    recipients,
                    expansion: is_team.then_some(Expansion::TeamRelayed),
                    ..mail.clone()
                }
            },
        );
        local.chain(external).collect()
    }

    fn record_of(&self, key: TrackingKey) -> TrackingRecord {
        TrackingRecord { key, until: self.fallbacks.key_expiry(), was_known: false }
    }

    /// Fails if the queue of a team address is crowded and some copies would wait in it. The MTA then keeps the message for those,
    /// and the others are queued now.
    async fn check_room(
        &self,
        incoming: &Incoming<'_>,
        mail: &OutgoingMail,
        targets: &[&FoundTarget],
        inline_blobs: &[InlineBlob],
    ) -> Result<(), StoreError> {
        if incoming.query(|rows| Ok(read::outgoing_count(rows)?)).await? < WAITING_MAX {
            return Ok(());
        }
        let router = &self.store.router()?;
        let if_ready = async |found| {
            let found: &FoundTarget = found;
            let checked = router.check_account(found.reach.account()?).await;
            checked.ok().flatten().map(|_| found)
        };
        let checks: Vec<_> = targets.iter().map(|found| Box::pin(if_ready(*found))).collect();
        let ready: Vec<_> = stream::iter(checks).buffered(CHECKS_MAX).collect().await;
        let ready: Vec<_> = ready.into_iter().flatten().collect();
        if ready.len() == targets.len() {
            return Ok(());
        }
        let names = ready.iter().map(|found| found.target.address.as_str()).collect::<Vec<_>>().join("\0");
        let key = once_key(incoming, "team", &names);
        // If the MTA's retries cannot be recognised, each would be another copy.
        if !ready.is_empty()
            && incoming.identity != incoming.envelope.transaction
            && !incoming.is_remembered(key).await?
        {
            let delivery = NewDelivery {
                outgoing: self.copies(incoming, mail, &ready),
                tracking_records: vec![self.record_of(key)],
                ..NewDelivery::default()
            };
            let events = DecisionLog::default()
                .destinations(&describe_delivery(incoming, self.logs_message_ids).await, &delivery);
            let command = Command::Message(MessageCommand::Deliver(delivery));
            self.store
                .propose(Proposal::with_content(incoming.account, command, inline_blobs.to_vec()))
                .await?;
            log_committed(&self.store, incoming.account, events).await;
        }
        tracing::info!(
            account = %incoming.account, ready = ready.len(),
            "the queue of a team address is nearly full; deferring the message for the targets whose copies would wait"
        );
        Err(Rejection::OutgoingQueueFull.into())
    }
}

/// Splits sorted targets into the recipients of entries. An entry settles its recipients by address, so it has none twice.
fn in_entries(targets: &[&FoundTarget], targets_max: usize) -> Vec<Vec<OutgoingRecipient>> {
    let distinct = targets.chunk_by(|one, next| one.target.address != next.target.address);
    let recipient = |found: &&FoundTarget| OutgoingRecipient {
        address: found.target.address.to_string(),
        reports: None,
        original: None,
        account: found.reach.account(),
    };
    let entries = distinct.flat_map(|targets| targets.chunks(targets_max));
    entries.map(|targets| targets.iter().map(recipient).collect()).collect()
}
