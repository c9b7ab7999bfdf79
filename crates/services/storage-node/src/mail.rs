//! The `Mail` port: access to an account's mail for its owner and for users with rights to it.

mod messages;
pub(crate) mod ranges;
mod small_read;
mod urlauth;

use std::collections::BTreeSet;
use std::future::ready;
use std::sync::Arc;

use account_store::{Owner, Proposal, Right, tables};
use async_trait::async_trait;
use bytes::Bytes;
use delivery::SpamTraining;
use futures::StreamExt;
use mailstore::account::QuotaLimits;
use mailstore::annotation::{Annotation, AnnotationQuery};
use mailstore::command::{AccountCommand, Command, InlineBlob};
use mailstore::event::Event;
use mailstore::filter::{FilterProgram, FilterResult};
use mailstore::ids::{MailboxId, ModSeq, RequestId};
use mailstore::members::MemberState;
use mailstore::name::MailboxName;
use mailstore::policy::Guard;
use mailstore::ports::{BlobUpload, BoxStream, Caller, Mail};
use mailstore::query::{
    ContentChunk, ContentRange, FetchedMessage, MailboxChanges, MailboxRef, MailboxSummary, MailboxTree,
    MessageParts, Quota, ReadPermit,
};
use mailstore::rights::{AccountAccess, Rights};
use mailstore::search::{SearchProgram, SearchResult, ThreadMember, ThreadProgram};
use mailstore::small_read::{SmallRead, SmallResponse};
use mailstore::transfer::{TransferNumber, TransferState};
use mailstore::urlauth::{UrlAuth, UrlAuthMessage};
use mailstore::virtual_mailbox::RefreshKind;
use mailstore::{AccountId, Reply, StoreError, UidSet};
use mailstore_engine::read;
use mailstore_engine::rows::ReadRows;

use crate::node::Node;

/// The number of message states that take as long to read as one record.
const STATES_PER_RECORD: u64 = 16;

#[async_trait]
impl Mail for Node {
    async fn submit(
        &self,
        caller: &Caller,
        request: RequestId,
        command: Command,
        contents: Vec<Bytes>,
    ) -> Result<Reply, StoreError> {
        self.submit_command(caller, request, command, contents, Guard::default()).await
    }

    async fn mailbox_tree(
        &self,
        caller: &Caller,
        prefix: Option<&str>,
    ) -> Result<Arc<MailboxTree>, StoreError> {
        self.store.authorise(caller, Right::Read).await?;
        let prefix = prefix.unwrap_or_default().to_owned();
        let tree = self.store.read_account(caller.owner, move |rows| {
            read::mailbox_tree_with_prefix(rows, &prefix).map_err(StoreError::from)
        });
        let mut tree = tree.await?;
        if !tree.memberships.is_empty() {
            let all = self.store.memberships(caller.owner).await?.into_iter();
            let active = all.filter(|membership| membership.state == MemberState::Active);
            tree.memberships = active.map(|membership| membership.account).collect();
        }
        Ok(Arc::new(tree))
    }

    async fn quota(&self, caller: &Caller) -> Result<Quota, StoreError> {
        self.store.authorise_quota(caller).await?;
        self.store.read_account(caller.owner, tables::quota).await
    }

    async fn mailbox_summary(
        &self,
        caller: &Caller,
        mailbox: &MailboxRef,
    ) -> Result<Option<MailboxSummary>, StoreError> {
        self.store.authorise_in(caller, mailbox, Rights::READ).await?;
        self.current_summary(caller, mailbox).await
    }

    async fn annotations(
        &self,
        caller: &Caller,
        query: &AnnotationQuery,
    ) -> Result<Vec<Annotation>, StoreError> {
        self.store.authorise_annotations(caller, &query.scope).await?;
        let user = caller.actor;
        let query = query.clone();
        let read_rows = move |rows: &dyn ReadRows| tables::annotations(rows, user, &query);
        // There may be many, across all mailboxes.
        self.store.read_messages(caller.owner, u64::MAX, read_rows).await
    }

    async fn access(
        &self,
        caller: &Caller,
        mailbox: Option<&MailboxName>,
    ) -> Result<AccountAccess, StoreError> {
        self.store.authorise(caller, Right::Session).await?;
        let user = self.store.visitor(caller.owner, caller.actor).await?;
        let mailbox = mailbox.cloned();
        self.store.read_account(caller.owner, move |rows| tables::access(rows, &user, mailbox.as_ref())).await
    }

    async fn acl(&self, caller: &Caller, mailbox: &MailboxName) -> Result<AccountAccess, StoreError> {
        let mut access = self.access(caller, Some(mailbox)).await?;
        for mailbox in &mut access.mailboxes {
            let shown = self.store.show_grantees(caller.owner, caller.actor, &mut mailbox.grants);
            self.store.while_leading(caller.owner, shown).await?;
        }
        Ok(access)
    }

    async fn transferred(
        &self,
        caller: &Caller,
        mailbox: MailboxId,
        number: TransferNumber,
    ) -> Result<Option<TransferState>, StoreError> {
        self.store.authorise_in(caller, &MailboxRef::Id(mailbox), Rights::READ).await?;
        self.store
            .read_account(caller.owner, move |rows| {
                read::transfer_state(rows, number).map_err(StoreError::from)
            })
            .await
    }

    async fn changes(
        &self,
        caller: &Caller,
        mailbox: &MailboxRef,
        since: ModSeq,
    ) -> Result<MailboxChanges, StoreError> {
        self.store.authorise_in(caller, mailbox, Rights::READ).await?;
        let states = if since == ModSeq::ZERO { u64::MAX } else { 0 };
        self.current_changes(caller, mailbox, since, states).await
    }

    async fn small_read(
        &self,
        caller: &Caller,
        read: &SmallRead,
    ) -> Result<Option<SmallResponse>, StoreError> {
        let group = self.store.authorise_in(caller, &read.mailbox, Rights::READ).await?;
        self.read_small(group, caller, read).await.map(Some)
    }

    async fn messages(
        &self,
        caller: &Caller,
        mailbox: MailboxId,
        uids: UidSet,
        parts: MessageParts,
    ) -> Result<BoxStream<Result<Vec<FetchedMessage>, StoreError>>, StoreError> {
        let group = self.store.authorise_in(caller, &MailboxRef::Id(mailbox), Rights::READ).await?;
        self.store.replication().read_barrier(group).await?;
        let wanted = messages::MessageSelection { group, caller: caller.clone(), mailbox, uids, parts };
        Ok(messages::stream(self.store.clone(), wanted))
    }

    async fn content(
        &self,
        caller: &Caller,
        mailbox: MailboxId,
        ranges: Vec<ContentRange>,
    ) -> Result<BoxStream<Result<ContentChunk, StoreError>>, StoreError> {
        let group = self.store.authorise_in(caller, &MailboxRef::Id(mailbox), Rights::READ).await?;
        let scope = ranges::MailboxScope { group, account: caller.owner, mailbox };
        ranges::content(self.store.clone(), scope, ranges).await
    }

    async fn content_by_permit(
        &self,
        caller: &Caller,
        _: MailboxId,
        permit: ReadPermit,
        ranges: Vec<ContentRange>,
    ) -> Result<BoxStream<Result<ContentChunk, StoreError>>, StoreError> {
        let group = self.store.check_permit(caller, &permit)?;
        ranges::content_of(self.store.clone(), Owner { group, account: caller.owner }, &permit, ranges)
    }

    async fn sign_urlauth(&self, caller: &Caller, url: &UrlAuth) -> Result<Bytes, StoreError> {
        self.store.authorise(caller, Right::Change).await?;
        urlauth::sign(&self.store, caller.owner, url).await
    }

    async fn resolve_urlauth(
        &self,
        caller: &Caller,
        url: &UrlAuth,
        token: &Bytes,
    ) -> Result<Option<UrlAuthMessage>, StoreError> {
        let is_in_audience = self.store.is_in_audience(caller, url.audience).await?;
        urlauth::open(&self.store, caller, url, token, is_in_audience).await
    }

    async fn search(
        &self,
        caller: &Caller,
        mailbox: MailboxId,
        program: SearchProgram,
    ) -> Result<SearchResult, StoreError> {
        self.search.search(caller, mailbox, program).await
    }

    async fn threads(
        &self,
        caller: &Caller,
        mailbox: MailboxId,
        program: ThreadProgram,
    ) -> Result<Vec<ThreadMember>, StoreError> {
        self.search.threads(caller, mailbox, program).await
    }

    async fn filter(
        &self,
        caller: &Caller,
        request: RequestId,
        program: FilterProgram,
    ) -> Result<FilterResult, StoreError> {
        self.delivery.imapsieve.filter_messages(caller, request, program).await
    }

    async fn check_append(
        &self,
        caller: &Caller,
        mailbox: &MailboxName,
        size: u64,
        charged_bytes: Option<u64>,
    ) -> Result<(), StoreError> {
        self.store.authorise_in(caller, &MailboxRef::Name(mailbox.clone()), Rights::INSERT).await?;
        self.store.check_capacity(self.store.group_of(caller.owner), size).await?;
        let mailbox = mailbox.clone();
        let checked = self
            .store
            .read_account(caller.owner, move |rows| {
                tables::check_append(rows, &mailbox, charged_bytes.unwrap_or(size))
            })
            .await;
        self.store.report_refusal(caller.owner, checked).await?;
        self.store.upload_budget(caller.owner, caller.actor).await?.check(size).await
    }

    async fn upload(&self, caller: &Caller, size: u64) -> Result<Box<dyn BlobUpload>, StoreError> {
        let group = self.store.authorise_upload(caller).await?;
        let upload = self.store.upload_for(group, caller.owner, size).await?;
        Ok(self.store.upload_budget(caller.owner, caller.actor).await?.meter(upload))
    }

    async fn watch(
        &self,
        caller: &Caller,
        mailbox: Option<MailboxId>,
    ) -> Result<BoxStream<Event>, StoreError> {
        match mailbox {
            Some(mailbox) => self.store.authorise_in(caller, &MailboxRef::Id(mailbox), Rights::READ).await?,
            None if caller.owner != caller.actor => return self.watch_readable(caller).await,
            None => self.store.authorise(caller, Right::Read).await?,
        };
        let mut watched = mailbox;
        loop {
            let hints = self.store.watchers().watch(caller.owner, watched);
            // If the account moved before the subscription, nothing closed the stream; this read detects it.
            let read_rows = move |rows: &dyn ReadRows| tables::is_virtual(rows, watched);
            if !self.store.read_account(caller.owner, read_rows).await? {
                return Ok(hints);
            }
            // A virtual mailbox can change with any other mailbox.
            watched = None;
        }
    }
}

impl Node {
    /// Commits a session's command, unless the account has changed in a way that the guard excludes.
    pub(crate) async fn submit_command(
        &self,
        caller: &Caller,
        request: RequestId,
        command: Command,
        contents: Vec<Bytes>,
        guard: Guard,
    ) -> Result<Reply, StoreError> {
        let command = self.store.authorise_change(caller, request, command).await?;
        if let Command::Account(AccountCommand::SetLimits(limits)) = command {
            return self.set_limits(caller.owner, limits).await;
        }
        if let Some(name) = crate::stranded_mail::chosen_imapsieve_script(&command) {
            Box::pin(self.delivery.inbound.check_imapsieve_script(caller.owner, &name)).await?;
        }
        let source = SpamTraining::source(&command);
        let command = self.delivery.imapsieve.with_event_context(caller.owner, caller.actor, command).await?;
        let inline_blobs = self.accept_contents(caller, contents).await?;
        let proposed = self.store.propose(Proposal {
            inline_blobs,
            guard,
            ..self.store.proposal_of(caller, request, command)?
        });
        let reply = proposed.await?;
        if matches!(reply, Reply::Stored(_) | Reply::StoredBatch(_)) {
            self.store.sessions().record_store(caller);
        }
        if let (Some(source), Reply::Copied(copied)) = (source, &reply) {
            self.delivery.spam_training.queue(caller.owner, source, copied).await;
        }
        Ok(reply)
    }

    /// Charges the messages that came with a command to the caller's upload budget. Returns them as inline blobs if they fit into
    /// the entry, and otherwise stores them on a quorum.
    async fn accept_contents(
        &self,
        caller: &Caller,
        contents: Vec<Bytes>,
    ) -> Result<Vec<InlineBlob>, StoreError> {
        if contents.is_empty() {
            return Ok(Vec::new());
        }
        let bytes = contents.iter().map(|content| content.len() as u64).sum();
        let mut budget = self.store.upload_budget(caller.owner, caller.actor).await?;
        budget.take(bytes).await?;
        let group = self.store.group_of(caller.owner);
        self.store.stage_contents(group, contents).await
    }

    /// Carries out an authorised SETQUOTA, within what the domain may assign.
    async fn set_limits(&self, account: AccountId, limits: QuotaLimits) -> Result<Reply, StoreError> {
        let account = self.store.read_account(account, tables::account).await?;
        self.store.router()?.apply_quota(account, limits.into()).await?;
        Ok(Reply::Done)
    }

    /// Reads a summary for an authorised caller, after refreshing a virtual mailbox.
    async fn current_summary(
        &self,
        caller: &Caller,
        mailbox: &MailboxRef,
    ) -> Result<Option<MailboxSummary>, StoreError> {
        let summary = self.summary_of(caller.owner, mailbox).await?;
        let Some(known) = summary.as_ref().map(|summary| &summary.mailbox) else {
            return Ok(None);
        };
        let kind = RefreshKind::of(mailbox, ModSeq::ZERO);
        let summary = if known.is_virtual && self.search.refresh_if_stale(caller, known, kind).await? {
            self.summary_of(caller.owner, mailbox).await?
        } else {
            summary
        };
        if kind == RefreshKind::Opening
            && let Some(opened) = &summary
        {
            self.store.sessions().record_open(caller, &opened.mailbox);
        }
        Ok(summary)
    }

    /// Reads changes after refreshing a virtual mailbox. `states` estimates how many message states are read.
    async fn current_changes(
        &self,
        caller: &Caller,
        mailbox: &MailboxRef,
        since: ModSeq,
        states: u64,
    ) -> Result<MailboxChanges, StoreError> {
        let changes = self.changes_of(caller.owner, mailbox, since, states).await?;
        let known = &changes.mailbox;
        let kind = RefreshKind::of(mailbox, since);
        let changes = if known.is_virtual && self.search.refresh_if_stale(caller, known, kind).await? {
            self.changes_of(caller.owner, mailbox, since, u64::MAX).await?
        } else {
            changes
        };
        if kind == RefreshKind::Opening {
            self.store.sessions().record_open(caller, &changes.mailbox);
        }
        Ok(changes)
    }

    async fn summary_of(
        &self,
        account: AccountId,
        mailbox: &MailboxRef,
    ) -> Result<Option<MailboxSummary>, StoreError> {
        let mailbox = mailbox.clone();
        let read_rows =
            move |rows: &dyn ReadRows| read::mailbox_summary(rows, &mailbox).map_err(StoreError::from);
        self.store.read_account(account, read_rows).await
    }

    async fn changes_of(
        &self,
        account: AccountId,
        mailbox: &MailboxRef,
        since: ModSeq,
        states: u64,
    ) -> Result<MailboxChanges, StoreError> {
        let mailbox = mailbox.clone();
        let read_rows = move |rows: &dyn ReadRows| tables::changes(rows, &mailbox, since);
        self.store.read_messages(account, states / STATES_PER_RECORD, read_rows).await
    }

    /// Returns change hints for the mailboxes of another account that the caller may read. The stream ends when the
    /// tree changes, since the readable set may then differ.
    async fn watch_readable(&self, caller: &Caller) -> Result<BoxStream<Event>, StoreError> {
        self.store.authorise(caller, Right::Session).await?;
        let hints = self.store.watchers().watch(caller.owner, None);
        let user = self.store.visitor(caller.owner, caller.actor).await?;
        let access = self.store.read_account(caller.owner, move |rows| tables::access(rows, &user, None));
        let visible = access.await?.mailboxes;
        if visible.is_empty() {
            return Err(StoreError::Unauthorized);
        }
        let readable: BTreeSet<MailboxId> = visible
            .iter()
            .filter(|one| one.rights.contains(Rights::READ))
            .map(|one| one.mailbox.id)
            .collect();
        let hints = hints.take_while(|event| ready(!matches!(event, Event::TreeChanged { .. })));
        let is_readable = move |event: &Event| match event {
            Event::MailboxChanged { mailbox, .. } | Event::MailboxDeleted { mailbox, .. } => {
                readable.contains(mailbox)
            }
            Event::TreeChanged { .. }
            | Event::AccountChanged { .. }
            | Event::TransferBegun { .. }
            | Event::OutgoingAdded { .. }
            | Event::WebhookQueued { .. }
            | Event::ImapSieveEventQueued { .. }
            | Event::SlotOwned { .. }
            | Event::SlotReleased { .. } => false,
        };
        Ok(hints.filter(move |event| ready(is_readable(event))).boxed())
    }
}
