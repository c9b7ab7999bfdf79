//! Commits a delivery decision exactly once per recipient, across leader changes.
//!
//! The request id is derived from the transaction and the recipient, so a retried delivery gets the recorded response.
//! The filter must not run again: it would find its own tracking records and decide differently.

mod expansion;
mod message_key;
mod refusals;
mod siblings;
mod target_rules;

use std::sync::Arc;

use account_store::Proposal;
use account_store::{AccountStore, tables};
use bytes::Bytes;
use futures::future::BoxFuture;
use mailstore::account::Account;
use mailstore::backend::BackendServer;
use mailstore::border::AccountMarks;
use mailstore::command::{Command, InlineBlob, MessageCommand, NewDelivery};
use mailstore::fallback::FallbackCopy;
use mailstore::forwarding::Forward;
use mailstore::ids::RequestId;
use mailstore::message::EmailId;
use mailstore::name::MailboxName;
use mailstore::name_style::NameStyle;
use mailstore::ports::Overlap;
use mailstore::ports::{Acceptance, DeliveryContent, DeliveryEnvelope, DeliveryOutcome, ScriptDiagnostic};
use mailstore::support::InventoryItem;
use mailstore::target::Target;
use mailstore::time::Timestamp;
use mailstore::{AccountId, BlobId, Rejection, SessionId, StoreError};
use mailstore_engine::read;
use mailstore_engine::rows::ReadRows;
use replicas::random;
use throttle::{LanePlace, Shed};

use crate::copies::{attach_fallbacks, copy_for, delivery_of, store_generated_content};
use crate::decision::{DECISIONS_MAX, Decision, Keep, RefusalReason};
use crate::fallback::Fallbacks;
use crate::filter::DeliveryFilter;
use crate::incoming::{Incoming, Owner, detail_names};
use crate::mail_log::{DecisionLog, attribution, describe_delivery, log_committed};
use crate::outgoing::Outbox;
use crate::script_failures::ScriptFailures;
use crate::share::DeliveryShare;
use message_key::message_key;
use siblings::{COPY, once_key};

pub(crate) use expansion::Passing;

/// The error for a delivery to an account on a backend, if the caller did not check or the account has moved there
/// since.
const ON_BACKEND: StoreError = StoreError::unavailable("the account is served by a passthrough backend");

/// Delivers incoming messages to accounts.
pub struct Inbound {
    pub(crate) store: AccountStore,
    pub(crate) filter: Arc<dyn DeliveryFilter>,
    pub(crate) outbox: Arc<Outbox>,
    pub(crate) fallbacks: Fallbacks,
    pub(crate) script_failures: Arc<ScriptFailures>,
    pub(crate) detail_filing: Option<NameStyle>,
    pub(crate) message_bytes_max: u64,
    pub(crate) grace_bytes: u64,
    pub(crate) logs_message_ids: bool,
    pub(crate) share: DeliveryShare,
}

/// What an account's rows say about a delivery before it is decided.
enum DeliveryState {
    /// An earlier attempt has this outcome.
    Committed(Result<(), StoreError>),
    OnBackend,
    Open(Box<Account>, Forward<Target>),
}

impl DeliveryState {
    fn read(rows: &dyn ReadRows, request: RequestId, now: Timestamp) -> Result<Self, StoreError> {
        if let Some(outcome) = read::recorded(rows, &request)? {
            return Ok(Self::Committed(outcome.map(drop).map_err(StoreError::from)));
        }
        Ok(match tables::backend(rows, now)? {
            Some(_) => Self::OnBackend,
            None => Self::Open(Box::new(tables::account(rows)?), read::forwarding(rows)?.forward),
        })
    }
}

impl Inbound {
    /// Keeps adapting how many deliveries may run at once, so that they do not delay users' commands. Never returns.
    pub fn run(&self) -> BoxFuture<'_, ()> {
        let trip = || async {
            tokio::task::yield_now().await;
            self.store.content_pool().wait_for_turn().await;
        };
        Box::pin(self.share.adapt(trip, || self.store.take_user_mark()))
    }

    /// Checks that the account accepts a message of this size now, allowing for the quota grace. A message too large for
    /// any account is rejected as such when it arrives.
    pub async fn check_delivery(&self, account: AccountId, size: u64) -> Result<Acceptance, StoreError> {
        let size = size.min(self.message_bytes_max);
        let size = size.saturating_sub(self.grace_bytes);
        self.store.check_capacity(self.store.group_of(account), size).await?;
        let now = self.store.steady_now();
        let read = self.store.read_account(account, move |rows| match tables::backend(rows, now)? {
            None => {
                let accepted = tables::check_append(rows, &MailboxName::inbox(), size);
                Ok((accepted, tables::account(rows)?, read::forwarding(rows)?.forward))
            }
            Some(_) => Err(ON_BACKEND),
        });
        let (accepted, owner, forward) = read.await?;
        let passes_on = self.passes_on(&owner, &forward);
        match accepted {
            Err(StoreError::Rejected(Rejection::OverQuota)) if passes_on && !forward.keeps_copy => {}
            Err(StoreError::Rejected(rejection)) if rejection != Rejection::OverQuota => {
                self.record_refusal(account, "", &rejection);
                return Err(rejection.into());
            }
            accepted => self.store.report_refusal(account, accepted).await?,
        }
        if owner.is_team()
            && let Ok(router) = self.store.router()
            && !router.has_live_target(&owner, &forward.targets).await
        {
            tracing::info!(%account, "refusing mail for a team address that has no live target");
            self.record_refusal(account, "", &Rejection::NoSuchAddress);
            return Err(Rejection::NoSuchAddress.into());
        }
        Ok(Acceptance { passes_on, has_lost_address: false })
    }

    /// Returns the backend that serves the account during a migration, if there is one.
    pub async fn delivery_backend(&self, account: AccountId) -> Result<Option<BackendServer>, StoreError> {
        let now = self.store.steady_now();
        self.store.read_account(account, move |rows| tables::backend(rows, now)).await
    }

    /// Returns the addresses to which a script can send mail, and whether it computes others at run time. With `follows_own`,
    /// the account's scripts that it includes are examined too.
    pub async fn script_targets(
        &self,
        account: AccountId,
        name: &str,
        follows_own: bool,
    ) -> Result<InventoryItem, StoreError> {
        match self.filter.sieve() {
            Some(sieve) => sieve.targets(Owner { store: &self.store, account }, name, follows_own).await,
            None => Ok(InventoryItem { has_unknown_targets: true, ..InventoryItem::default() }),
        }
    }

    /// Returns the errors that would keep a user's script from running.
    pub async fn script_diagnostics(&self, content: Bytes) -> Result<Vec<ScriptDiagnostic>, StoreError> {
        if content.is_empty() {
            // Empty input usually comes from a failed command. To have no script, the operator deletes it.
            return Ok(vec![ScriptDiagnostic {
                line: 1,
                column: 1,
                message: "The script is empty.".to_owned(),
            }]);
        }
        let filter = Arc::clone(&self.filter);
        let check = move || {
            let sieve = filter.sieve();
            sieve.map(|sieve| sieve.diagnostics(&content)).unwrap_or_default()
        };
        self.store.content_pool().run(check).await
    }

    /// Runs the filter on a message and commits its decision, unless an earlier attempt has done so.
    pub fn deliver<'a>(
        &'a self,
        account: AccountId,
        detail: Option<&'a str>,
        content: DeliveryContent,
        envelope: &'a DeliveryEnvelope,
    ) -> BoxFuture<'a, Result<DeliveryOutcome, StoreError>> {
        Box::pin(async move {
            let turn = self.await_turn(account, &content).await;
            let request = delivery_request_id(envelope, detail);
            let now = self.store.steady_now();
            let state = self.store.read_account(account, move |rows| DeliveryState::read(rows, request, now));
            let delivered = match state.await? {
                DeliveryState::Committed(outcome) => outcome.map(|()| DeliveryOutcome::Done),
                DeliveryState::OnBackend => Ok(DeliveryOutcome::Deferred(ON_BACKEND)),
                // An overloaded node sheds the delivery only here, once it knows that no earlier attempt has stored the
                // message. It answers with an outcome, because the router would retry an error.
                DeliveryState::Open(..) if turn.is_err() => {
                    Ok(DeliveryOutcome::Deferred(StoreError::Overloaded))
                }
                DeliveryState::Open(owner, forward) => {
                    let is_target = owner.marks.has(AccountMarks::TARGET);
                    let version = owner.credentials_version;
                    let passing = self.passing(*owner, &forward).await?;
                    let (content, bytes, inline_blobs) = match content {
                        DeliveryContent::Stored(stored) => (stored, None, Vec::new()),
                        DeliveryContent::Inline(bytes) => {
                            let taken = self.store.stage_content(self.store.group_of(account), bytes.clone());
                            let (stored, inline_blobs) = taken.await?;
                            (stored, Some(bytes), inline_blobs)
                        }
                    };
                    let mut incoming = Incoming {
                        store: &self.store,
                        sender_rewriting: self.outbox.sender_rewriting(),
                        bytes,
                        is_stored: false,
                        account,
                        detail,
                        detail_names: detail_names(detail, self.detail_filing.as_ref()),
                        content,
                        identity: envelope.transaction,
                        may_overlap: envelope.overlap != Overlap::None || is_target || passing.is_some(),
                        passing: passing.as_ref(),
                        envelope,
                    };
                    if incoming.may_overlap {
                        incoming.identity = message_key(&incoming).await?.0;
                    }
                    self.filter_and_commit(&incoming, request, &inline_blobs, version).await
                }
            };
            match delivered {
                Err(StoreError::Rejected(rejection)) => {
                    self.record_refusal(account, &envelope.sender, &rejection);
                    Ok(DeliveryOutcome::Refused(rejection))
                }
                delivered => delivered,
            }
        })
    }

    /// Waits for a place in the deliveries' share of the node. A follower does not wait, because it only redirects the router.
    async fn await_turn(
        &self,
        account: AccountId,
        content: &DeliveryContent,
    ) -> Result<Option<LanePlace<AccountId>>, Shed> {
        if !self.store.replication().leads(self.store.group_of(account)) {
            return Ok(None);
        }
        let bytes = match content {
            DeliveryContent::Stored(stored) => stored.size.into(),
            DeliveryContent::Inline(bytes) => bytes.len() as u64,
        };
        self.share.enter(account, bytes).await.map(Some)
    }

    /// Runs the filter and commits its decision in one entry. Repeats both if another message has invalidated the
    /// decision.
    async fn filter_and_commit(
        &self,
        incoming: &Incoming<'_>,
        request: RequestId,
        inline_blobs: &[InlineBlob],
        credentials_version: u64,
    ) -> Result<DeliveryOutcome, StoreError> {
        let base = describe_delivery(incoming, self.logs_message_ids).await;
        for _ in 0..DECISIONS_MAX {
            let mut decision = self.filter.decide(incoming).await?;
            Box::pin(self.expand(incoming, &mut decision, inline_blobs)).await?;
            // Nothing is committed, so a retry is decided again.
            if let Some(reason) = decision.refusal.take() {
                decision.origins.is_rejected = true;
                self.record_rejection(incoming, &DecisionLog::new(&decision).dropped(&base), &reason);
                return Ok(match reason {
                    RefusalReason::Script(text) => DeliveryOutcome::RejectedByScript(text),
                    RefusalReason::Loop => DeliveryOutcome::Loop,
                });
            }
            self.outbox.drop_forbidden(incoming.account, &mut decision).await?;
            let refusal = self.outbox.admit(incoming.account, &decision).await?;
            let decision =
                self.outbox.drop_unsendable(incoming.account, decision, Keep::inbox(), refusal).await?;
            let failed_script = decision.failed_script.as_ref().map(|failed| failed.name.clone());
            let generated = store_generated_content(incoming, &decision).await?;
            let has_siblings = !incoming.envelope.is_sole_recipient_of_account || incoming.may_overlap;
            let is_redirected = decision.outgoing.iter().any(|mail| !mail.is_own());
            let log = DecisionLog::new(&decision);
            let delivery = self.delivery_for_recipient(incoming, decision, has_siblings).await?;
            let mut events = log.destinations(&base, &delivery);
            if events.is_empty() {
                events.push(log.dropped(&base));
            }
            let named: Vec<BlobId> = delivery.blobs().collect();
            let inline_blobs = inline_blobs.iter().chain(&generated);
            let inline_blobs = inline_blobs.filter(|inline_blob| named.contains(&inline_blob.blob));
            let inline_blobs = inline_blobs.cloned().collect();
            let by = attribution(incoming, &events, credentials_version);
            let command = Command::Message(MessageCommand::Deliver(delivery));
            let committed = self.store.propose(Proposal {
                request: Some(request),
                by,
                ..Proposal::with_content(incoming.account, command, inline_blobs)
            });
            match committed.await {
                Err(StoreError::Rejected(Rejection::DecisionConflict)) => {}
                Err(error) => return Err(error),
                Ok(_) => {
                    if let Some(script) = failed_script {
                        self.script_failures.record(incoming.account, script);
                    }
                    if incoming.is_for_team() {
                        self.outbox.kept_mail.account(incoming.account);
                    } else if is_redirected {
                        self.store.note_use(incoming.account);
                    }
                    log_committed(&self.store, incoming.account, events).await;
                    return Ok(DeliveryOutcome::Done);
                }
            }
        }
        Err(StoreError::unavailable("too many conflicting concurrent deliveries"))
    }

    /// Builds the delivery for one recipient. `has_siblings`: other recipients of the transaction resolve to the same
    /// account.
    async fn delivery_for_recipient(
        &self,
        incoming: &Incoming<'_>,
        mut decision: Decision,
        has_siblings: bool,
    ) -> Result<NewDelivery, StoreError> {
        let fallback = if decision.keeps_it() {
            None
        } else {
            // The key is that of a copy in INBOX, so that a copy for another recipient of the transaction counts.
            Some(FallbackCopy {
                key: once_key(incoming, COPY, MailboxName::inbox().as_str()),
                mailbox: MailboxName::inbox(),
                message: copy_for(
                    &self.store,
                    Keep::inbox(),
                    incoming.content,
                    EmailId(random(self.store.environment())),
                )?
                .message,
            })
        };
        decision.tracking_records.append(&mut decision.reply_records);
        if has_siblings {
            self.drop_repeated(incoming, &mut decision).await?;
        }
        let mut delivery = delivery_of(incoming, decision, self.grace_bytes)?;
        attach_fallbacks(&mut delivery, fallback.as_ref());
        Ok(delivery)
    }
}

/// Returns the request id of a delivery. Every leader must derive the same, so that it recognises a repetition.
fn delivery_request_id(envelope: &DeliveryEnvelope, detail: Option<&str>) -> RequestId {
    if envelope.is_sole_recipient_of_account {
        request_of(envelope.transaction, &[])
    } else {
        request_of(envelope.transaction, &[envelope.recipient.as_str(), detail.unwrap_or_default()])
    }
}

/// Derives the request id for one recipient of a transaction, the same in every attempt. The first six bytes of the
/// transaction id are its start time in milliseconds since the epoch.
fn request_of(transaction: [u8; 16], recipient: &[&str]) -> RequestId {
    let mut began = [0; 8];
    began[2..].copy_from_slice(&transaction[..6]);
    let mut name = blake3::Hasher::new();
    name.update(&transaction);
    for (index, part) in recipient.iter().enumerate() {
        // No part contains a NUL.
        name.update(if index == 0 { b"" } else { b"\0" });
        name.update(part.as_bytes());
    }
    let mut session = [0; 16];
    name.finalize_xof().fill(&mut session);
    RequestId { session: SessionId(session), sequence: 1, created: Timestamp(u64::from_be_bytes(began)) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn request_id_is_derived_from_transaction_and_recipient() {
        let transaction = [0, 0, 0, 0, 1, 2, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7];
        let request = request_of(transaction, &["INBOX"]);
        assert_eq!(request.created, Timestamp(258));
        assert_eq!(request_of(transaction, &["INBOX"]), request);
        for others in [&["lists"][..], &["INBOX", "lists"], &[]] {
            assert_ne!(request_of(transaction, others).session, request.session);
        }
    }
}
