//! The `Mail` port of the in-memory store.

mod races;
mod upload;

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use mailstore::annotation::{Annotation, AnnotationQuery};
use mailstore::command::{Command, MailboxCommand, MessageCommand};
use mailstore::event::Event;
use mailstore::filter::{FilterProgram, FilterResult};
use mailstore::mailbox::Mailbox;
use mailstore::name::MailboxName;
use mailstore::ports::{BlobUpload, BoxStream, Caller, Mail, store_content};
use mailstore::query::{
    ContentChunk, ContentRange, FetchedMessage, MailboxChanges, MailboxRef, MailboxSummary, MailboxTree,
    MessageParts, Quota, ReadPermit,
};
use mailstore::rights::AccountAccess;
use mailstore::search::{SearchProgram, SearchResult, ThreadMember, ThreadProgram};
use mailstore::small_read::{FoundMessages, SmallRead, SmallResponse};
use mailstore::transfer::{TransferNumber, TransferState};
use mailstore::urlauth::{AccessKey, AccessKeyChange, UrlAuth, UrlAuthAudience, UrlAuthMessage};
use mailstore::virtual_mailbox::{RefreshKind, RefreshOptions};
use mailstore::{BlobId, MailboxId, ModSeq, Rejection, Reply, RequestId, StoreError, UidSet};
use mailstore_engine::read;
use mailstore_engine::rows::MemoryRows;
use tokio_stream::wrappers::BroadcastStream;

use self::upload::Upload;
use super::{MemoryStore, State, search};

/// Messages per response batch; small, so that tests see several.
const BATCH: usize = 16;
/// Bytes per chunk; small, so that tests see several.
const CHUNK_BYTES: usize = 1000;

impl MemoryStore {
    /// Runs a query on the caller's rows.
    pub(super) fn query_rows<T>(
        &self,
        caller: &Caller,
        query: impl FnOnce(&State, &MemoryRows) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        let mut state = self.state.lock();
        state.calls += 1;
        state.last_token = caller.token.clone();
        if let Some(fault) = state.faults.pop() {
            return Err(fault);
        }
        if !state.sessions.contains_key(&caller.session) {
            return Err(StoreError::Unauthorized);
        }
        // ACLs are enforced by storage nodes. Here users can access only their own mail.
        if caller.owner != caller.actor {
            return Err(StoreError::Unauthorized);
        }
        let rows = state.accounts.get(&caller.owner).ok_or(StoreError::Unauthorized)?;
        query(&state, rows)
    }

    fn record_open(&self, caller: &Caller, mailbox: &Mailbox, kind: RefreshKind) {
        if kind == RefreshKind::Opening {
            let opened = (mailbox.id, mailbox.highest_modseq);
            self.state.lock().opened.insert(caller.session, opened);
        }
    }

    /// Refreshes a virtual mailbox, as storage nodes do before responding.
    fn refresh_virtual(
        &self,
        caller: &Caller,
        mailbox: MailboxId,
        kind: RefreshKind,
    ) -> Result<(), StoreError> {
        loop {
            let result = self.query_rows(caller, |state, rows| {
                let readers = state.opened.iter().filter(|(session, (opened, _))| {
                    **session != caller.session && *opened == mailbox && state.sessions.contains_key(*session)
                });
                let refresh = RefreshOptions {
                    held_after: readers.map(|(_, (_, modseq))| *modseq).min(),
                    ..kind.into()
                };
                let Some(plan) = read::refresh_plan(rows, mailbox, refresh).map_err(internal)? else {
                    return Ok(None);
                };
                let now = i64::try_from(state.time.seconds()).map_err(internal)?;
                let matching = plan.source_changes.iter().map(|changes| {
                    let program = plan.search_program(changes, now);
                    Ok(scan_mailbox(state, rows, changes.mailbox, &program)?.uids)
                });
                let matching = matching.collect::<Result<_, StoreError>>()?;
                Ok(plan.finish(matching))
            })?;
            let Some(result) = result else {
                return Ok(());
            };
            let refresh_virtual = Command::Message(MessageCommand::RefreshVirtual(result));
            self.apply(caller.owner, None, refresh_virtual)?;
        }
    }
}

fn internal(error: impl std::fmt::Display) -> StoreError {
    StoreError::Internal(error.to_string())
}

#[async_trait]
impl Mail for MemoryStore {
    async fn submit(
        &self,
        caller: &Caller,
        request: RequestId,
        command: Command,
        contents: Vec<Bytes>,
    ) -> Result<Reply, StoreError> {
        for content in contents {
            store_content(self.upload(caller, content.len() as u64).await?, content).await?;
        }
        self.query_rows(caller, |state, _| match &command {
            Command::Account(_) if !state.sessions_set_limits => Err(StoreError::Unauthorized),
            _ => Ok(()),
        })?;
        self.apply_racing_change(caller, &command)?;
        let reply = self.apply(caller.owner, Some(request), command);
        let mut state = self.state.lock();
        if state.lost_replies > 0 {
            state.lost_replies -= 1;
            return Err(StoreError::OutcomeUnknown);
        }
        reply
    }

    async fn transferred(
        &self,
        _: &Caller,
        _: MailboxId,
        _: TransferNumber,
    ) -> Result<Option<TransferState>, StoreError> {
        Err(StoreError::unavailable("the in-memory store has no transfers between accounts"))
    }

    async fn mailbox_tree(
        &self,
        caller: &Caller,
        prefix: Option<&str>,
    ) -> Result<Arc<MailboxTree>, StoreError> {
        let prefix = prefix.unwrap_or_default();
        self.query_rows(caller, |_, rows| {
            read::mailbox_tree_with_prefix(rows, prefix).map(Arc::new).map_err(internal)
        })
    }

    async fn quota(&self, caller: &Caller) -> Result<Quota, StoreError> {
        self.query_rows(caller, |_, rows| {
            let quota = read::quota(rows).map_err(internal)?;
            Ok(quota.ok_or(Rejection::NoSuchAccount)?)
        })
    }

    async fn mailbox_summary(
        &self,
        caller: &Caller,
        mailbox: &MailboxRef,
    ) -> Result<Option<MailboxSummary>, StoreError> {
        let read_current =
            || self.query_rows(caller, |_, rows| read::mailbox_summary(rows, mailbox).map_err(internal));
        let summary = read_current()?;
        let Some(known) = summary.as_ref().map(|summary| &summary.mailbox) else {
            return Ok(None);
        };
        let kind = RefreshKind::of(mailbox, ModSeq::ZERO);
        let summary = if known.is_virtual {
            self.refresh_virtual(caller, known.id, kind).and_then(|()| read_current())?
        } else {
            summary
        };
        if let Some(summary) = &summary {
            self.record_open(caller, &summary.mailbox, kind);
        }
        Ok(summary)
    }

    async fn annotations(
        &self,
        caller: &Caller,
        query: &AnnotationQuery,
    ) -> Result<Vec<Annotation>, StoreError> {
        self.query_rows(
            caller,
            |_, rows| Ok(read::annotations(rows, caller.actor, query).map_err(internal)??),
        )
    }

    async fn acl(&self, caller: &Caller, mailbox: &MailboxName) -> Result<AccountAccess, StoreError> {
        self.access(caller, Some(mailbox)).await
    }

    async fn access(
        &self,
        caller: &Caller,
        mailbox: Option<&MailboxName>,
    ) -> Result<AccountAccess, StoreError> {
        self.query_rows(caller, |_, rows| {
            let user = mailstore::sharing::Visitor::unrestricted(caller.actor);
            Ok(read::access(rows, &user, mailbox).map_err(internal)??)
        })
    }

    async fn changes(
        &self,
        caller: &Caller,
        mailbox: &MailboxRef,
        since: ModSeq,
    ) -> Result<MailboxChanges, StoreError> {
        let racing = std::mem::take(&mut self.state.lock().racing_poll);
        for command in racing {
            self.apply(caller.owner, None, Command::Message(command))?;
        }
        let read_current = || {
            self.query_rows(caller, |_, rows| {
                let changes = read::changes(rows, mailbox, since).map_err(internal)?;
                Ok(changes.ok_or(Rejection::NoSuchMailbox)?)
            })
        };
        let changes = read_current()?;
        let kind = RefreshKind::of(mailbox, since);
        let changes = if changes.mailbox.is_virtual {
            self.refresh_virtual(caller, changes.mailbox.id, kind).and_then(|()| read_current())?
        } else {
            changes
        };
        self.record_open(caller, &changes.mailbox, kind);
        Ok(changes)
    }

    /// Serves only FETCH, and by default only with its first message, so that tests also see what follows an incomplete response.
    async fn small_read(
        &self,
        caller: &Caller,
        read: &SmallRead,
    ) -> Result<Option<SmallResponse>, StoreError> {
        let wanted = &read.messages;
        let is_full = self.state.lock().has_full_small_reads;
        let answered = match wanted.uids.first() {
            None => return Ok(None),
            Some(_) if is_full => wanted.uids.clone(),
            Some(uid) => UidSet::range(uid, uid),
        };
        let changes = self.changes(caller, &read.mailbox, read.since).await?;
        let mailbox = changes.mailbox.id;
        let batches = self.messages(caller, mailbox, answered.clone(), wanted.parts).await?;
        let batch = batches.try_concat().await?;
        let mut room = wanted.content_bytes_max;
        let fitting = batch.iter().map_while(|FetchedMessage { record, .. }| {
            let length = record.size.saturating_sub(wanted.offset).min(wanted.length);
            room = room.checked_sub(if is_full { length.max(1) } else { record.size.saturating_add(1) })?;
            Some(ContentRange { uid: record.uid, offset: wanted.offset, length: wanted.length })
        });
        let ranges: Vec<_> = fitting.collect();
        let mut content = Vec::new();
        if !ranges.is_empty() {
            let chunks = self.content(caller, mailbox, ranges).await?;
            content = chunks.try_collect().await.unwrap_or_default();
        }
        Ok(Some(SmallResponse {
            changes: Some(changes),
            summary: None,
            messages: FoundMessages { answered, batch, content },
        }))
    }

    async fn messages(
        &self,
        caller: &Caller,
        mailbox: MailboxId,
        uids: UidSet,
        parts: MessageParts,
    ) -> Result<BoxStream<Result<Vec<FetchedMessage>, StoreError>>, StoreError> {
        self.query_rows(caller, |state, rows| {
            let records = read::messages(rows, mailbox, &uids, usize::MAX).map_err(internal)?;
            let summary =
                |blob: &BlobId| if parts.summary { state.summaries.get(blob).cloned() } else { None };
            let mut uidls = if parts.uidl {
                read::uidls(rows, mailbox, &uids).map_err(internal)?
            } else {
                BTreeMap::new()
            };
            let answers = records.into_iter().map(|record| FetchedMessage {
                summary: summary(&record.blob),
                uidl: uidls.remove(&record.uid),
                record,
                permit: None,
            });
            let answers: Vec<_> = answers.collect();
            let batches = answers.chunks(BATCH).map(|batch| {
                let mut batch = batch.to_vec();
                if let Some(last) = batch.last_mut() {
                    last.permit = parts.permit.then(|| Bytes::from_static(b"permit"));
                }
                Ok(batch)
            });
            let batches: Vec<_> = batches.collect();
            Ok(stream::iter(batches).boxed())
        })
    }

    async fn content(
        &self,
        caller: &Caller,
        mailbox: MailboxId,
        ranges: Vec<ContentRange>,
    ) -> Result<BoxStream<Result<ContentChunk, StoreError>>, StoreError> {
        self.query_rows(caller, |state, rows| {
            let mut chunks = Vec::new();
            for (index, range) in (0_u32..).zip(&ranges) {
                let uids = UidSet::range(range.uid, range.uid);
                let records = read::messages(rows, mailbox, &uids, 1).map_err(internal)?;
                let record = records.first();
                if record.is_some_and(|record| state.unreadable.contains(&record.blob)) {
                    chunks.push(Err(StoreError::ContentUnavailable));
                    break;
                }
                let content = record.and_then(|record| state.blobs.get(&record.blob));
                chunks.extend(split_into_chunks(index, range, content).into_iter().map(Ok));
            }
            Ok(stream::iter(chunks).boxed())
        })
    }

    async fn content_by_permit(
        &self,
        caller: &Caller,
        mailbox: MailboxId,
        _: ReadPermit,
        ranges: Vec<ContentRange>,
    ) -> Result<BoxStream<Result<ContentChunk, StoreError>>, StoreError> {
        // A permit grants read access regardless of who owns the mail.
        let owner = Caller { actor: caller.owner, ..caller.clone() };
        self.content(&owner, mailbox, ranges).await
    }

    async fn sign_urlauth(&self, caller: &Caller, link: &UrlAuth) -> Result<Bytes, StoreError> {
        let provide = AccessKeyChange::Ensure { mailbox: link.mailbox.clone(), key: AccessKey::default() };
        let provide = MailboxCommand::ChangeAccessKey(provide);
        self.query_rows(caller, |_, _| Ok(()))?;
        self.apply(caller.owner, None, Command::Mailbox(provide))?;
        let key =
            self.query_rows(caller, |_, rows| read::access_key_of(rows, &link.mailbox).map_err(internal))?;
        Ok(sasl::urlauth_token(&key.unwrap_or_default(), link))
    }

    async fn resolve_urlauth(
        &self,
        caller: &Caller,
        link: &UrlAuth,
        token: &Bytes,
    ) -> Result<Option<UrlAuthMessage>, StoreError> {
        let own = Caller { owner: caller.actor, ..caller.clone() };
        self.query_rows(&own, |state, _| {
            let Some(rows) = state.accounts.get(&caller.owner) else {
                return Ok(None);
            };
            let key = read::access_key_of(rows, &link.mailbox).map_err(internal)?;
            let is_good = key.is_some_and(|key| sasl::verify_urlauth_token(&key, link, token))
                && link.expires.is_none_or(|expires| expires > state.time)
                && match link.audience {
                    UrlAuthAudience::AnyAuthenticated => true,
                    UrlAuthAudience::User(account) => account == caller.actor,
                    UrlAuthAudience::Submission => state.submission_users.contains(&caller.actor),
                };
            let target = read::urlauth_target(rows, link).map_err(internal)?;
            if !is_good {
                return Ok(None);
            }
            Ok(target.map(|(mailbox, record)| UrlAuthMessage {
                mailbox,
                message: FetchedMessage {
                    summary: state.summaries.get(&record.blob).cloned(),
                    record,
                    permit: Some(Bytes::from_static(b"permit")),
                    uidl: None,
                },
            }))
        })
    }

    async fn search(
        &self,
        caller: &Caller,
        mailbox: MailboxId,
        program: SearchProgram,
    ) -> Result<SearchResult, StoreError> {
        self.apply_racing_search(caller)?;
        self.query_rows(caller, |state, rows| scan_mailbox(state, rows, mailbox, &program))
    }

    async fn threads(
        &self,
        caller: &Caller,
        mailbox: MailboxId,
        program: ThreadProgram,
    ) -> Result<Vec<ThreadMember>, StoreError> {
        self.apply_racing_search(caller)?;
        self.query_rows(caller, |state, rows| {
            let asked = SearchProgram {
                key: program.key,
                comparator: program.comparator,
                within: program.within,
                order: Vec::new(),
                relevancy: false,
            };
            let found = scan_mailbox(state, rows, mailbox, &asked)?.uids;
            let records = read::messages(rows, mailbox, &found, usize::MAX).map_err(internal)?;
            let summary = |blob: BlobId| state.summaries.get(&blob);
            let threading = (program.algorithm, program.comparator);
            Ok(search::threads(threading, &records, summary))
        })
    }

    async fn filter(
        &self,
        caller: &Caller,
        _: RequestId,
        program: FilterProgram,
    ) -> Result<FilterResult, StoreError> {
        self.run_script(caller, &program)
    }

    async fn check_append(
        &self,
        caller: &Caller,
        mailbox: &MailboxName,
        size: u64,
        charged_bytes: Option<u64>,
    ) -> Result<(), StoreError> {
        self.query_rows(caller, |_, rows| {
            Ok(read::check_append(rows, mailbox, charged_bytes.unwrap_or(size)).map_err(internal)??)
        })
    }

    async fn upload(&self, caller: &Caller, size: u64) -> Result<Box<dyn BlobUpload>, StoreError> {
        self.query_rows(caller, |_, _| Ok(()))?;
        Ok(Box::new(Upload { store: self.clone(), size, content: Vec::new() }))
    }

    async fn watch(
        &self,
        caller: &Caller,
        mailbox: Option<MailboxId>,
    ) -> Result<BoxStream<Event>, StoreError> {
        let (broken, mailbox) = self.query_rows(caller, |state, rows| {
            let known = match mailbox {
                Some(id) => read::mailbox(rows, &MailboxRef::Id(id)).map_err(internal)?,
                None => None,
            };
            // A change in any mailbox can affect a virtual mailbox.
            let is_virtual = known.is_some_and(|known| known.is_virtual);
            Ok((state.watches.clone(), if is_virtual { None } else { mailbox }))
        })?;
        let account = caller.owner;
        let wanted = move |event: &Event| match event {
            Event::MailboxChanged { account: whose, mailbox: changed, .. }
            | Event::MailboxDeleted { account: whose, mailbox: changed } => {
                *whose == account && mailbox.is_none_or(|mailbox| mailbox == *changed)
            }
            Event::TreeChanged { account: whose } => *whose == account,
            Event::AccountChanged { .. }
            | Event::TransferBegun { .. }
            | Event::OutgoingAdded { .. }
            | Event::WebhookQueued { .. }
            | Event::ImapSieveEventQueued { .. }
            | Event::SlotOwned { .. }
            | Event::SlotReleased { .. } => false,
        };
        let events = BroadcastStream::new(self.events.subscribe());
        let events = events.filter_map(move |event| {
            // A lagging watcher must refresh everything.
            let event = event.unwrap_or(Event::TreeChanged { account });
            let event = wanted(&event).then_some(event);
            async move { event }
        });
        let broken = async move { broken.cancelled().await };
        Ok(events.take_until(Box::pin(broken)).boxed())
    }
}

fn scan_mailbox(
    state: &State,
    rows: &MemoryRows,
    mailbox: MailboxId,
    program: &SearchProgram,
) -> Result<SearchResult, StoreError> {
    let reference = MailboxRef::Id(mailbox);
    let found = read::mailbox(rows, &reference).map_err(internal)?;
    let mailbox = found.ok_or(Rejection::NoSuchMailbox)?;
    let changes = read::changes(rows, &reference, ModSeq::ZERO).map_err(internal)?;
    let states = changes.map(|changes| changes.changed).unwrap_or_default();
    let records = read::messages(rows, mailbox.id, &program.within, usize::MAX).map_err(internal)?;
    let content = |blob: BlobId| Some((state.blobs.get(&blob)?, state.summaries.get(&blob)?));
    Ok(search::run(program, &mailbox, &states, records, content))
}

/// Splits a range of a message into chunks.
fn split_into_chunks(index: u32, range: &ContentRange, content: Option<&Bytes>) -> Vec<ContentChunk> {
    let chunk =
        |bytes, last, missing| ContentChunk { range: index, bytes, last, missing, unpacked_size: None };
    let Some(content) = content else {
        return vec![chunk(Bytes::new(), true, true)];
    };
    let start = (range.offset as usize).min(content.len());
    let end = (start + range.length as usize).min(content.len());
    let mut rest = content.slice(start..end);
    let mut chunks = Vec::new();
    while rest.len() > CHUNK_BYTES {
        chunks.push(chunk(rest.split_to(CHUNK_BYTES), false, false));
    }
    chunks.push(chunk(rest, true, false));
    chunks
}
