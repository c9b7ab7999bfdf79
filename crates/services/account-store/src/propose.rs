//! Proposes commands to a group's log.

use futures::future::BoxFuture;
use mailstore::command::{AccountCommand, Command, Entry, InlineBlob, MailboxCommand, Properties, Subject};
use mailstore::policy::{ClockTrust, EntryPolicy, Guard, Origin};
use mailstore::ports::Caller;
use mailstore::support::{Attribution, HistoryItem, HistoryKind};
use mailstore::transfer::TransferCommand;
use mailstore::undelete::SelfServicePolicy;
use mailstore::urlauth::AccessKey;
use mailstore::{AccountId, BlobId, GroupId, ReachedLimit, Rejection, Reply, RequestId, StoreError, codec};
use replicas::random;
use topology::FeatureLevel;

use crate::budgets::AccountLimit;
use crate::store::AccountStore;

/// A command to commit, with everything else that goes into its entry.
#[derive(Debug)]
pub struct Proposal {
    /// What the command changes.
    pub subject: Subject,
    /// The command.
    pub command: Command,
    /// The ID by which a retry gets the first reply and changes nothing.
    pub request: Option<RequestId>,
    /// The content that travels in the entry.
    pub inline_blobs: Vec<InlineBlob>,
    /// Whether a user or the server has caused it.
    pub origin: Origin,
    /// Which changes to the account, since the caller read it, reject the command with [`Rejection::DecisionConflict`].
    pub guard: Guard,
    /// Whom the account's history names as the cause of the change.
    pub by: Attribution,
}

impl Proposal {
    /// Returns an unconditional proposal of the server.
    #[must_use]
    pub fn new(subject: Subject, command: Command) -> Self {
        let origin = match command.without_context() {
            Command::Transfer(TransferCommand::Receive { payload, .. }) if payload.sender.is_some() => {
                Origin::User
            }
            _ => Origin::System,
        };
        Self {
            subject,
            command,
            request: None,
            inline_blobs: Vec::new(),
            origin,
            guard: Guard::default(),
            by: Attribution::default(),
        }
    }

    /// Like [`new`](Self::new), for a command on an account that carries some of its content inline.
    #[must_use]
    pub fn with_content(account: AccountId, command: Command, inline_blobs: Vec<InlineBlob>) -> Self {
        Self { inline_blobs, ..Self::new(Subject::Account(account), command) }
    }
}

impl AccountStore {
    /// Commits a command of the server that has no inline content.
    ///
    /// # Errors
    /// Those of [`propose`](Self::propose).
    pub fn propose_for(
        &self,
        subject: Subject,
        request: Option<RequestId>,
        command: Command,
    ) -> BoxFuture<'_, Result<Reply, StoreError>> {
        self.propose(Proposal { request, ..Proposal::new(subject, command) })
    }

    /// Returns the proposal of a session's command.
    ///
    /// # Errors
    /// If the caller's token is invalid.
    pub fn proposal_of(
        &self,
        caller: &Caller,
        request: RequestId,
        command: Command,
    ) -> Result<Proposal, StoreError> {
        Ok(Proposal {
            request: Some(request),
            origin: Origin::User,
            by: self.attribution_of(caller)?,
            ..Proposal::new(Subject::Account(caller.owner), command)
        })
    }

    /// Commits a command, stamped with this node's time.
    ///
    /// # Errors
    /// Its rejection, or [`StoreError::NoSpace`] if it would add data and the disk is nearly full.
    pub fn propose(&self, proposal: Proposal) -> BoxFuture<'_, Result<Reply, StoreError>> {
        let Proposal { subject, command, request, inline_blobs, origin, guard, by } = proposal;
        Box::pin(async move {
            let command =
                self.with_undelete(command.with_access_key(|| AccessKey(random(self.environment()))));
            let command = command.keeping_inbox().with_trash_allowance(self.options().trash_allowance);
            let Properties { feature_level, grows, revokes, .. } = command.properties();
            if self.feature_level() < FeatureLevel(feature_level) {
                return Err(StoreError::unavailable("not every node supports this change yet"));
            }
            let group = self.group_of_subject(&subject);
            if grows {
                self.check_free_space(group).await?;
            }
            let content = self.content_store();
            let is_transfer = matches!(command.without_context(), Command::Transfer(_));
            let is_unconfirmed = |blob: &BlobId| {
                let is_inline = inline_blobs.iter().any(|inline_blob| inline_blob.blob == *blob);
                let is_safe = || {
                    if is_transfer {
                        // A transfer's sender has replicated the blob to a quorum, unless the group had it already.
                        content.has(group, *blob)
                    } else {
                        content.is_replicated(group, *blob)
                    }
                };
                !is_inline && !is_safe()
            };
            let unconfirmed: Vec<BlobId> =
                command.stored_blobs().into_iter().filter(is_unconfirmed).collect();
            if !unconfirmed.is_empty() {
                self.ensure_replicated(group, &subject, unconfirmed).await?;
            }
            let account = match &subject {
                Subject::Account(account) => Some(*account),
                Subject::Address(_) | Subject::Domain(_) | Subject::Header => None,
            };
            let mut entry = Entry {
                policy: Some(EntryPolicy { guard, ..self.policy_for(&command, origin) }),
                subject,
                request,
                time: self.steady_now(),
                command,
                inline_blobs,
            };
            check_readable(&entry)?;
            self.add_lineages(group, &mut entry).await?;
            self.encrypt_new_content(group, &mut entry).await?;
            Box::pin(self.take_out_of_packs(group, &entry)).await?;
            let began = tokio::time::Instant::now();
            let reply = self.commit_with_attribution(group, entry, by).await;
            if reply.is_ok() {
                content.pacer().note_write(began.elapsed());
            }
            if revokes && reply.is_ok() {
                // A new password or a revoked right should survive a takeover, so wait up to two seconds for a
                // standby. The change is committed whether or not one answers.
                self.replication().is_on_standby(group).await;
            }
            if let Some(account) = account {
                self.report_outcome(account, &reply, grows);
            }
            reply
        })
    }

    /// Commits an entry, and adds what the account's history needs: who has caused it, and any pending *tallies*. Those count
    /// events that have no entry of their own, such as failed logins. They are put back if the outcome is unknown.
    async fn commit_with_attribution(
        &self,
        group: GroupId,
        mut entry: Entry,
        mut by: Attribution,
    ) -> Result<Reply, StoreError> {
        let (&Subject::Account(account), Some(policy)) = (&entry.subject, &mut entry.policy) else {
            return self.replication().propose(group, entry).await;
        };
        if self.history_retention().is_none() {
            by.actor = None;
            by.decisions = Vec::new();
            by.tallies = Vec::new();
        }
        by.notice_style = None;
        by.checks_script = false;
        let tallies = self.tallies().lock().take(account, entry.time);
        let actor = by.actor.clone();
        // `by` has tallies already only if an administrator supplied them, as the demo does to invent a history.
        by.tallies.extend_from_slice(&tallies);
        policy.attribution = (by != Attribution::default()).then(|| Box::new(by));
        let reply = self.replication().propose(group, entry).await;
        match &reply {
            Err(StoreError::Rejected(Rejection::OverQuota)) => {
                self.tally(account, HistoryItem { actor, ..HistoryKind::OverQuota.into() })
            }
            Ok(_) | Err(StoreError::Rejected(_)) => {}
            Err(_) => tallies.iter().for_each(|item| self.tallies().lock().add(account, item, true)),
        }
        reply
    }

    /// Reports that an account has grown, and the limits that it has reached.
    fn report_outcome(&self, account: AccountId, reply: &Result<Reply, StoreError>, grows: bool) {
        if grows && reply.is_ok() {
            self.report_growth(account);
        }
        let has_met = |rejection: Rejection| match reply {
            Ok(Reply::Edited(edited)) => edited.refusals.values().any(|refusal| *refusal == rejection),
            other => *other == Err(rejection.into()),
        };
        if has_met(Rejection::ImpliedMessageLimit) {
            self.report_limit(account, AccountLimit::Messages);
        }
        if has_met(Rejection::TooManyAnnotations) {
            self.report_limit(account, AccountLimit::Annotations);
        }
    }

    /// Returns the policy of the server's own changes to an account.
    #[must_use]
    pub fn system_policy(&self) -> Option<EntryPolicy> {
        Some(self.policy_for(&Command::Account(AccountCommand::RenewUidValidity), Origin::System))
    }

    /// Returns the policy of an entry.
    fn policy_for(&self, command: &Command, origin: Origin) -> EntryPolicy {
        let is_doubted = self.environment().clock_doubt().is_some();
        let policy = EntryPolicy {
            has_wide_limits: true,
            records_release: true,
            has_complete_events: true,
            has_full_history: true,
            keeps_unusual_logins: true,
            keeps_former_holders: self.feature_level() >= FeatureLevel::SHARED_ACCOUNTS,
            keeps_scan_hints: self.feature_level() >= FeatureLevel::SCAN_HINTS,
            started: self.unwitnessed_start(),
            clock: Some(if is_doubted { ClockTrust::Doubted } else { ClockTrust::Trusted }),
            ..self.options().policy.for_command(command, Some(origin))
        };
        if self.feature_level() < FeatureLevel::FLOOR {
            // The replicas of a takeover may run the first version that had a second site, which would ignore these two fields.
            return EntryPolicy { clock: None, history: None, ..policy };
        }
        policy
    }

    /// Makes a deleting command retain what it deletes, if undelete is enabled.
    fn with_undelete(&self, command: Command) -> Command {
        match self.undelete_policy() {
            Some(self_service) => command.with_undelete(self_service),
            None => command,
        }
    }

    /// Returns what owners may do with their deleted mail, if any is retained.
    #[must_use]
    pub fn undelete_policy(&self) -> Option<&SelfServicePolicy> {
        let undelete = &self.options().undelete;
        undelete.retention.is_some().then_some(&undelete.self_service)
    }
}

/// Rejects a saved search that is nested too deeply to decode: a replica would have to stop at such an entry.
fn check_readable(entry: &Entry) -> Result<(), StoreError> {
    let has_search = matches!(
        entry.command.without_context(),
        Command::Mailbox(MailboxCommand::Annotate(annotate)) if annotate.search.is_some()
    );
    if has_search && codec::decode_entry(codec::encode_entry(entry)).is_err() {
        Err(ReachedLimit::SavedSearchDepth.into())
    } else {
        Ok(())
    }
}
