//! The `Emails` port.

use std::sync::Arc;
use std::time::Duration;

use account_store::{Owner, Proposal, Right, tables};
use async_trait::async_trait;
use bytes::Bytes;
use delivery::SpamTraining;
use emails::Viewer;
use futures::future::BoxFuture;
use mailstore::account::AccountState;
use mailstore::command::{AccountCommand, Command, MessageCommand, NewDelivery};
use mailstore::emails::edit::{EditCommand, EditRequest, Edited, Reader, Relocation};
use mailstore::emails::query::{EmailPage, EmailQuery, QueryChanges, Window};
use mailstore::emails::{
    ObjectChanges, ObjectType, Profile, Scope, Selection, SendRefusal, Snapshot, State, Submission,
};
use mailstore::envelope_address::EnvelopeAddress;
use mailstore::forwarding::{ForwardingCommand, ForwardingError, Vacation, VacationSwap};
use mailstore::login::Protocols;
use mailstore::members::SentMail;
use mailstore::outgoing::{OutgoingCommand, OutgoingMail, OutgoingRecipient};
use mailstore::policy::Guard;
use mailstore::ports::{Caller, DeliveryContent, Emails, MtaDirectory, RecipientRefusal, StoredBlob};
use mailstore::search::{SearchKey, SearchProgram, TextScope};
use mailstore::support::{
    HistoryItem, HistoryKind, SubmissionChange, SubmissionLabel, SubmissionList, SubmissionSelection,
    submission_change,
};
use mailstore::{
    AccountId, MailboxId, ModSeq, ReachedLimit, Rejection, Reply, RequestId, StoreError, UidSet,
};
use mailstore_engine::read;

use crate::node::Node;

/// Size of one read of an upload.
const UPLOAD_PIECE_BYTES: u32 = 1024 * 1024;
const BUDGET_PERIOD: Duration = Duration::from_hours(1);
/// The scheduled mail of an account has at most the recipients that its limit allows in so many hours.
const SCHEDULED_HOURS_MAX: u64 = 4;

#[async_trait]
impl Emails for Node {
    async fn snapshot(&self, caller: &Caller, selection: &Selection) -> Result<Snapshot, StoreError> {
        let viewer = self.viewer(caller, Right::Read).await?;
        let mut snapshot = Box::pin(self.emails.snapshot(&viewer, selection)).await?;
        if !selection.excerpt_terms.is_empty() {
            let (ids, bodies): (Vec<_>, Vec<_>) =
                self.emails.bodies(viewer.account, &snapshot.emails).await?.into_iter().unzip();
            let owner = self.store.owner(viewer.account);
            let excerpts = Box::pin(self.search.excerpts(owner, &bodies, &selection.excerpt_terms)).await?;
            for (id, excerpt) in ids.into_iter().zip(excerpts) {
                if let Some(email) = snapshot.emails.iter_mut().find(|email| email.id == id) {
                    email.excerpt = excerpt;
                }
            }
        }
        Ok(snapshot)
    }

    async fn object_changes(
        &self,
        caller: &Caller,
        of: ObjectType,
        since: State,
        objects_max: u64,
    ) -> Result<Option<ObjectChanges>, StoreError> {
        let viewer = self.viewer(caller, Right::Read).await?;
        Box::pin(self.emails.changes(&viewer, of, since, objects_max)).await
    }

    async fn query_emails(
        &self,
        caller: &Caller,
        query: &EmailQuery,
        window: Window,
    ) -> Result<EmailPage, StoreError> {
        let viewer = self.viewer(caller, Right::Read).await?;
        let search = |mailbox, key, within| self.search_emails(caller, mailbox, key, within);
        Box::pin(self.emails.query(&viewer, query, window, &search)).await
    }

    async fn query_changes(
        &self,
        caller: &Caller,
        query: &EmailQuery,
        since: State,
    ) -> Result<Option<QueryChanges>, StoreError> {
        let viewer = self.viewer(caller, Right::Read).await?;
        let search = |mailbox, key, within| self.search_emails(caller, mailbox, key, within);
        Box::pin(self.emails.query_changes(&viewer, query, since, &search)).await
    }

    async fn submit_if(
        &self,
        caller: &Caller,
        request: RequestId,
        command: Command,
        modseq: ModSeq,
    ) -> Result<Reply, StoreError> {
        self.submit_guarded(caller, request, command, &Guard::at(Some(modseq))).await
    }

    async fn submit_guarded(
        &self,
        caller: &Caller,
        request: RequestId,
        command: Command,
        guard: &Guard,
    ) -> Result<Reply, StoreError> {
        // The command itself is checked as in IMAP.
        self.viewer(caller, Right::Change).await?;
        self.submit_command(caller, request, command, Vec::new(), guard.clone()).await
    }

    async fn edit(
        &self,
        caller: &Caller,
        request: RequestId,
        edit: &EditRequest,
    ) -> Result<Result<Edited, SendRefusal>, StoreError> {
        let viewer = self.viewer(caller, Right::Change).await?;
        let request = own(caller, request)?;
        if edit.submission.is_some() && viewer.scope.is_some() {
            return Err(StoreError::Unauthorized);
        }
        if let Some(submission) = &edit.submission
            && let Some(refusal) = self.admit(caller, request, submission).await?
        {
            return Ok(Err(refusal));
        }
        let edited = Box::pin(self.commit_edits(caller, &viewer, request, edit)).await?;
        if let Some(submission) = &edit.submission {
            Box::pin(self.record_sending(caller.owner, submission)).await;
        }
        Ok(Ok(edited))
    }

    async fn submissions(
        &self,
        caller: &Caller,
        selection: &SubmissionSelection,
    ) -> Result<SubmissionList, StoreError> {
        self.store.authorise(caller, Right::Read).await?;
        let count = if selection.is_all { u64::MAX } else { selection.ids.len() as u64 };
        let selection = selection.clone();
        self.store
            .read_messages(caller.owner, count, move |rows| Ok(read::submissions(rows, &selection)?))
            .await
    }

    async fn change_submission(
        &self,
        caller: &Caller,
        request: RequestId,
        change: &SubmissionChange,
    ) -> Result<Reply, StoreError> {
        self.store.authorise(caller, Right::Change).await?;
        if matches!(change.kind, Some(submission_change::Kind::Adopt(_))) {
            return Err(StoreError::Unauthorized);
        }
        let command = Command::Outgoing(OutgoingCommand::Submission(Box::new(change.clone())));
        self.store.propose(self.store.proposal_of(caller, own(caller, request)?, command)?).await
    }

    async fn profile(&self, caller: &Caller) -> Result<Profile, StoreError> {
        self.store.authorise(caller, Right::Read).await?;
        let upload_key = Box::pin(self.emails.upload_key(caller.owner)).await?;
        let owner = caller.owner;
        let (info, vacation, memberships) = self
            .store
            .read_account(owner, move |rows| {
                Ok((
                    tables::account_info(rows)?,
                    read::vacation_state(rows, owner)?,
                    read::memberships(rows)?,
                ))
            })
            .await?;
        let mut memberships: Vec<_> = memberships.into_values().collect();
        memberships.retain(|address| self.store.is_membership_active(&info, address));
        Ok(Profile {
            addresses: [info.account.address].into_iter().chain(info.aliases).collect(),
            memberships,
            vacation,
            upload_key: Bytes::copy_from_slice(&upload_key),
            sendable_bytes_max: self.delivery.outbox.message_bytes_max(),
        })
    }

    async fn read_upload(
        &self,
        caller: &Caller,
        upload: StoredBlob,
        offset: u32,
    ) -> Result<Bytes, StoreError> {
        let group = self.store.authorise(caller, Right::Read).await?;
        self.store.replication().read_barrier(group).await?;
        self.store.fetch_uploaded(group, caller.owner, upload.blob).await?;
        self.store
            .read_bytes(Owner { group, account: caller.owner }, upload.blob, offset, UPLOAD_PIECE_BYTES)
            .await
    }

    async fn set_vacation(
        &self,
        caller: &Caller,
        request: RequestId,
        swap: &VacationSwap,
    ) -> Result<(), StoreError> {
        self.store.authorise(caller, Right::Change).await?;
        let mut swap = Box::new(swap.clone());
        swap.new.enabled = swap.new.enabled.map(Vacation::checked).transpose()?;
        let rules = self.store.read_account(caller.owner, |rows| Ok(read::login_rules(rows)?));
        if swap.new.enabled.is_some() && !rules.await?.protocols.contains(Protocols::SUBMISSION) {
            return Err(ForwardingError::SendingOff.into());
        }
        let change = ForwardingCommand::SwapVacation(swap);
        self.delivery.inbound.check_forwarding(&change).await?;
        let command = Command::Account(AccountCommand::Forwarding(change));
        self.store.propose(self.store.proposal_of(caller, own(caller, request)?, command)?).await.map(drop)
    }

    async fn may_send_as(&self, caller: &Caller, address: String) -> Result<bool, StoreError> {
        self.store.authorise(caller, Right::Read).await?;
        let login = self.store.read_account(caller.owner, tables::account).await?.address;
        let Some(address) = EnvelopeAddress::parse(&address) else {
            return Ok(false);
        };
        let lookup = async {
            match self.store.router()?.sender_logins(&address).await {
                Ok(logins) => Ok(logins.contains(&login)),
                Err(RecipientRefusal::Unknown) => Ok(false),
                Err(_) => Err(StoreError::unavailable("the sender cannot be looked up")),
            }
        };
        self.store.while_leading(caller.owner, lookup).await
    }

    async fn send(
        &self,
        caller: &Caller,
        request: RequestId,
        submission: &Submission,
    ) -> Result<Option<SendRefusal>, StoreError> {
        self.store.authorise(caller, Right::Change).await?;
        let request = own(caller, request)?;
        if let Some(refusal) = self.admit(caller, request, submission).await? {
            return Ok(Some(refusal));
        }
        let delivery = NewDelivery { outgoing: vec![outgoing(submission)], ..NewDelivery::default() };
        self.store
            .propose(self.store.proposal_of(
                caller,
                request,
                Command::Message(MessageCommand::Deliver(delivery)),
            )?)
            .await?;
        Box::pin(self.record_sending(caller.owner, submission)).await;
        Ok(None)
    }
}

impl Node {
    /// Tells the history of a shared account that a member has sent as it. The message is queued already, so nothing here fails.
    async fn record_sending(&self, user: AccountId, submission: &Submission) {
        let login = self.store.read_account(user, |rows| {
            Ok((tables::account(rows)?.address, !read::memberships(rows)?.is_empty()))
        });
        let mail = SentMail {
            senders: submission.authors.iter().chain([&submission.sender]).cloned().collect(),
            recipients: submission.recipients.len() as u64,
            recipient: submission.recipients.first().cloned().unwrap_or_default(),
            queue_id: String::new(),
            protocol: "jmap",
            is_scheduled: submission.label.as_ref().is_some_and(|label| label.hold_until.is_some()),
        };
        match (login.await, self.store.router()) {
            (Ok((login, true)), Ok(router)) => router.record_sending(&login, &mail).await,
            (Ok((_, false)), _) => {}
            (Err(error), _) | (_, Err(error)) => {
                tracing::info!(account = %user, %error, "failed to check whether a user has sent as a shared account; its history may lack the message");
            }
        }
    }

    /// Checks a session, and returns what it sees of the account. The owner needs `right`.
    async fn viewer(&self, caller: &Caller, right: Right) -> Result<Viewer, StoreError> {
        let account = caller.owner;
        if account == caller.actor {
            self.store.authorise(caller, right).await?;
            return Ok(account.into());
        }
        self.store.authorise(caller, Right::Session).await?;
        let user = self.store.visitor(account, caller.actor).await?;
        let access = self.store.read_account(account, move |rows| tables::access(rows, &user, None));
        let listed = access.await?.mailboxes.into_iter().filter(|one| !one.mailbox.is_virtual);
        let scope = Scope(listed.map(|one| (one.mailbox.id, one.rights)).collect());
        if scope.0.is_empty() {
            return Err(Rejection::NoSuchAccount.into());
        }
        Ok(Viewer { account, reader: caller.actor, scope: Some(Arc::new(scope)) })
    }

    fn search_emails<'a>(
        &'a self,
        caller: &'a Caller,
        mailbox: MailboxId,
        key: SearchKey,
        within: UidSet,
    ) -> BoxFuture<'a, Result<UidSet, StoreError>> {
        let program = SearchProgram {
            key: on_visible_text(key),
            comparator: Default::default(),
            within,
            order: Vec::new(),
            relevancy: false,
        };
        Box::pin(async move { Ok(self.search.search(caller, mailbox, program).await?.uids) })
    }

    async fn commit_edits(
        &self,
        caller: &Caller,
        viewer: &Viewer,
        request: RequestId,
        edit: &EditRequest,
    ) -> Result<Edited, StoreError> {
        let account = caller.owner;
        let located = self.emails.locate(viewer, edit.edits.existing().collect()).await?;
        let changed = edit.edits.targets().flatten().chain(located.copies.keys()).copied().collect();
        let command = Command::Emails(Box::new(EditCommand {
            edits: edit.edits.clone(),
            outgoing: edit.submission.as_ref().map(outgoing),
            unscripted: self.delivery.imapsieve.unscripted(account, changed).await?,
            located,
            charges_net_size: true,
            reader: viewer.scope.as_deref().cloned().map(|scope| Reader { account: caller.actor, scope }),
            ..EditCommand::default()
        }));
        let mut proposal =
            Proposal { guard: Guard::at(edit.modseq), ..self.store.proposal_of(caller, request, command)? };
        proposal.by.decisions.extend(edit.submission.as_ref().and_then(scheduling));
        let proposed = self.store.propose(proposal);
        let Reply::Edited(edited) = proposed.await? else {
            return Err(StoreError::Internal("the ID of an edit is that of another request".to_owned()));
        };
        for (command, reply) in edited.relocations.iter().map(Relocation::as_imap) {
            if let (Some(source), Reply::Copied(copied)) = (SpamTraining::source(&command), &reply) {
                self.delivery.spam_training.queue(account, source, copied).await;
            }
        }
        Ok(edited)
    }

    /// Returns why a user may not send a message. A retry gets its first answer, whatever has changed since.
    async fn admit(
        &self,
        caller: &Caller,
        request: RequestId,
        submission: &Submission,
    ) -> Result<Option<SendRefusal>, StoreError> {
        let is_repeated =
            self.store.read_account(caller.owner, move |rows| Ok(read::recorded(rows, &request)?.is_some()));
        if is_repeated.await? {
            return Ok(None);
        }
        let refusal = self.check_submission(caller, submission).await?;
        if let Some(refusal) = refusal {
            tracing::info!(account = %caller.owner, ?refusal, "refused to send a user's message");
        }
        Ok(refusal)
    }

    /// The smarthost trusts this node, so it makes the checks that a submission server would.
    async fn check_submission(
        &self,
        caller: &Caller,
        submission: &Submission,
    ) -> Result<Option<SendRefusal>, StoreError> {
        let info = self.store.read_account(caller.owner, tables::account_info).await?;
        if !self.delivery.outbox.has_smarthost() {
            return Ok(Some(SendRefusal::NoSmarthost));
        }
        if info.account.state != AccountState::Active
            || !info.login_rules.protocols.contains(Protocols::SUBMISSION)
        {
            return Ok(Some(SendRefusal::SwitchedOff));
        }
        let authors = submission.authors.iter().map(|author| (author, SendRefusal::Author));
        for (address, refusal) in authors.chain([(&submission.sender, SendRefusal::Sender)]) {
            if !self.may_send_as(caller, address.clone()).await? {
                return Ok(Some(refusal));
            }
        }
        // Scheduled mail is charged when it is due. By then the budget may have refilled.
        let delay = submission.label.as_ref().and_then(delay);
        if delay.is_some() {
            self.check_room_to_schedule(caller, submission, info.account.limits.storage_bytes).await?;
        }
        let refusal =
            self.store.admit_submission(caller.owner, submission.recipients.len(), delay.is_some()).await?;
        Ok(refusal.filter(|refusal| *refusal != SendRefusal::Budget || delay < Some(BUDGET_PERIOD)))
    }

    /// Scheduled mail has its own allowance, as large as the quota, because a full account can still send, and webmail
    /// schedules every message in order to offer "undo". Its recipients are bounded too, since it outlives a password.
    async fn check_room_to_schedule(
        &self,
        caller: &Caller,
        submission: &Submission,
        quota: Option<u64>,
    ) -> Result<(), StoreError> {
        let scheduled =
            self.store.read_messages(caller.owner, u64::MAX, |rows| Ok(read::scheduled_mail(rows)?)).await?;
        let limit = self.store.sending_limit(caller.owner).await?;
        let recipients = submission.recipients.len() as u64;
        // A message with more recipients than the limit has a refusal of its own.
        let is_beyond_limit =
            recipients <= limit && scheduled.recipients + recipients > limit * SCHEDULED_HOURS_MAX;
        let reason =
            if quota.is_some_and(|quota| scheduled.bytes + u64::from(submission.content.size) > quota) {
                ReachedLimit::ScheduledBytes
            } else if is_beyond_limit {
                ReachedLimit::ScheduledRecipients
            } else {
                return Ok(());
            };
        tracing::info!(account = %caller.owner, ?scheduled, %reason, "refused to schedule a user's message");
        Err(reason.into())
    }
}

/// Proxies send IMAP's keys, which every version of a node knows.
fn on_visible_text(key: SearchKey) -> SearchKey {
    match key {
        SearchKey::And(keys) => SearchKey::And(keys.into_iter().map(on_visible_text).collect()),
        SearchKey::Header { name, value } => SearchKey::Visible(TextScope::Header(name), value),
        SearchKey::Body(text) => SearchKey::Visible(TextScope::Body, text),
        SearchKey::Text(text) => SearchKey::Visible(TextScope::Text, text),
        other => other,
    }
}

/// A session must not use up the request IDs of another.
fn own(caller: &Caller, request: RequestId) -> Result<RequestId, StoreError> {
    Some(request).filter(|request| request.session == caller.session).ok_or(StoreError::Unauthorized)
}

fn delay(label: &SubmissionLabel) -> Option<Duration> {
    Some(Duration::from_millis(label.hold_until?.saturating_sub(label.submitted)))
}

fn outgoing(submission: &Submission) -> OutgoingMail {
    let recipients = submission.recipients.iter().map(|address| OutgoingRecipient {
        address: address.clone(),
        reports: None,
        original: None,
        account: None,
    });
    OutgoingMail {
        sender: submission.sender.clone(),
        recipients: recipients.collect(),
        reported: None,
        envelope_id: None,
        deliver_by: None,
        head: Bytes::new(),
        content: DeliveryContent::Stored(submission.content),
        notify_owner: true,
        // The user has the message, so a failure stores no copy.
        fallback: Some(Box::default()),
        expansion: None,
        submission: submission.label.clone().map(Box::new),
    }
}

/// Returns the history item of scheduled mail, which must not say that it has left.
fn scheduling(submission: &Submission) -> Option<HistoryItem> {
    submission.label.as_ref()?.hold_until?;
    let item = HistoryItem { count: submission.recipients.len() as u64, ..HistoryKind::Sent.into() };
    Some(item.with_detail("scheduled: it leaves later, unless it is cancelled or the account is secured"))
}
