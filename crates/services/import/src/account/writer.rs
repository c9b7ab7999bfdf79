//! Writes one local mailbox during an import.

mod changes;
mod returning;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use async_trait::async_trait;
use mailstore::flags::{KEYWORDS_MAX, Keyword, NamedFlags};
use mailstore::import::tracked::{ImportOrigin, ImportStatus, ImportStep, OriginRecord, UidMap};
use mailstore::import::{ImportReply, ImportedMailbox};
use mailstore::limits::IMPORT_MESSAGES_MAX;
use mailstore::plural::counted;
use mailstore::ports::{MessageWithContent, in_batches};
use mailstore::{MailboxId, ReachedLimit, Rejection, StoreError, Uid, UidSet};

use crate::account::compare::{Expected, compare};
use crate::account::matching::{Copies, Untracked, stale};
use crate::account::target::{Context, local_uids};
use crate::account::{Account, Contents};
use crate::error::ImportError;
use crate::report::Finding;
use crate::source::{Alteration, Reader, SourceCounters};
use crate::state::Seen;
use crate::target::{Added, Mode, Outcome, Writer};
use returning::Returning;

/// An open mailbox.
pub(super) struct AccountWriter {
    context: Arc<Context>,
    /// The source mailbox, under its local name.
    mailbox: ImportedMailbox,
    /// `None` in a dry run if the mailbox does not exist.
    id: Option<MailboxId>,
    protocol: Protocol,
    /// The state file's record of the mailbox at its current UIDVALIDITY.
    seen: Option<Seen>,
    /// The source's messages that exist or once existed locally.
    uids: UidMap,
    /// Messages from an untracked import with the same UIDVALIDITY, until they are identified.
    untracked: UidMap,
    /// The origins that this mailbox of the source had under earlier UIDVALIDITY values.
    superseded: Vec<OriginRecord>,
    /// Number of the superseded origins' messages that are to be removed.
    retirable: u64,
    /// The messages of all other origins.
    foreign: UidSet,
    /// The messages before this run added any.
    contents: Option<Contents>,
    copies: Option<Copies>,
    returning: Returning,
    keywords: Vec<Keyword>,
    /// What this run wrote.
    expected: Vec<Expected>,
    renumbered: usize,
    is_waiting: Arc<AtomicBool>,
}

/// How a mailbox is written.
enum Protocol {
    /// Nothing is written.
    DryRun,
    /// With tracked import steps.
    Tracked(ImportOrigin),
    /// With plain import commands, because the source has no persistent UIDs. Its messages get new ones, and are recognized by
    /// content.
    Untracked,
}

impl Protocol {
    /// Creates or opens the mailbox.
    async fn begin(
        context: &Context,
        origin: Option<&ImportOrigin>,
        mailbox: &ImportedMailbox,
    ) -> Result<(MailboxId, Self), StoreError> {
        if let Some(origin) = origin {
            let reply = context.step(origin, ImportStep::Open(mailbox.clone())).await?;
            return Ok((reply.mailbox, Self::Tracked(origin.clone())));
        }
        let Account { storage, selector } = &context.account;
        let begin = ImportedMailbox { uid_next: None, ..mailbox.clone() };
        Ok((storage.import_mailbox(selector, begin).await?.mailbox, Self::Untracked))
    }
}

impl AccountWriter {
    pub(super) async fn open(
        context: Arc<Context>,
        origin: Option<ImportOrigin>,
        mailbox: ImportedMailbox,
        mode: Mode,
    ) -> Result<Self, ImportError> {
        let existing = context.mailboxes.get(&mailbox.name);
        if existing.is_some_and(|existing| existing.is_virtual) {
            return Err(StoreError::from(Rejection::VirtualMailbox).into());
        }
        let (id, protocol) = match mode {
            Mode::DryRun => (existing.map(|existing| existing.id), Protocol::DryRun),
            Mode::Write => {
                let (id, protocol) = Protocol::begin(&context, origin.as_ref(), &mailbox).await?;
                (Some(id), protocol)
            }
        };
        let status = match id {
            Some(id) => context.account.status(Some(id)).await?,
            None => ImportStatus::default(),
        };
        let mut uids = UidMap::new();
        let mut superseded = Vec::new();
        let mut others = Vec::new();
        for record in status.origins {
            match &origin {
                Some(own) if *own == record.origin => uids = record.uids,
                Some(own) if (own.source, &own.mailbox) == (record.origin.source, &record.origin.mailbox) => {
                    superseded.push(record)
                }
                Some(_) | None => others.push(record),
            }
        }
        let foreign = local_uids(&others);
        let same =
            status.untracked.into_iter().filter(|(validity, _)| Some(*validity) == mailbox.uid_validity);
        let mut untracked: UidMap = same.flat_map(|(_, uids)| uids).collect();
        untracked.retain(|_, local| uids.is_empty() && !foreign.contains(*local));
        let was_deleted =
            existing.is_none() && context.state.seen(&mailbox.name).is_some_and(|seen| seen.messages > 0);
        let returning = Returning::new(was_deleted);
        Ok(Self {
            keywords: existing.map(|existing| existing.keywords.clone()).unwrap_or_default(),
            context: Arc::clone(&context),
            mailbox,
            id,
            protocol,
            seen: origin.and_then(|origin| {
                context
                    .state
                    .seen(&origin.mailbox)
                    .filter(|seen| seen.uid_validity == origin.uid_validity.get())
            }),
            uids,
            untracked,
            superseded,
            retirable: 0,
            foreign,
            contents: None,
            copies: None,
            returning,
            expected: Vec::new(),
            renumbered: 0,
            is_waiting: Arc::default(),
        })
    }

    async fn contents(&mut self) -> Result<&Contents, StoreError> {
        if let (None, Some(id)) = (&self.contents, self.id) {
            self.contents = Some(self.context.account.list(id, Uid::MIN).await?);
        }
        Ok(self.contents.get_or_insert_default())
    }

    /// Records the local UIDs of source messages.
    async fn link(&mut self, uids: UidMap) -> Result<(), StoreError> {
        if let (Protocol::Tracked(origin), Some(mailbox)) = (&self.protocol, self.id) {
            let pairs: Vec<_> = uids.iter().map(|(uid, local)| (*uid, *local)).collect();
            for pairs in pairs.chunks(IMPORT_MESSAGES_MAX) {
                let uids = pairs.iter().copied().collect();
                self.context.step(origin, ImportStep::Link { mailbox, uids }).await?;
            }
        }
        self.uids.extend(uids);
        Ok(())
    }

    /// Unlinks the source UIDs that now refer to other messages, so that those messages are imported.
    async fn unlink_stale(&mut self, source: &mut dyn Reader, listed: &UidSet) -> Result<(), ImportError> {
        let Some(mailbox) = self.id else {
            return Ok(());
        };
        if self.uids.is_empty() {
            return Ok(());
        }
        let context = Arc::clone(&self.context);
        let known = self.uids.clone();
        let has_state = self.seen.is_some();
        let contents = self.contents().await?;
        let uids = stale(&context.account, mailbox, source, &known, listed, contents, has_state).await?;
        let unlinked = self.uids.extract_if(.., |uid, _| uids.contains(*uid));
        self.returning.unlinked = unlinked.map(|(_, local)| local).collect();
        if let (Protocol::Tracked(origin), false) = (&self.protocol, uids.is_empty()) {
            context.step(origin, ImportStep::Unlink { mailbox, uids }).await?;
        }
        Ok(())
    }

    /// Removes the messages that have an unclaimed local copy from a batch, and returns their UIDs.
    async fn take_copies(&mut self, messages: &mut Vec<MessageWithContent>) -> Result<UidSet, ImportError> {
        let Some(id) = self.id else {
            return Ok(UidSet::new());
        };
        if self.copies.is_none() {
            let mut claimed = if self.context.is_supplement { UidSet::new() } else { self.foreign.clone() };
            claimed.extend(self.uids.values().copied());
            self.copies = Some(Copies::among(self.contents().await?, &claimed));
        }
        let copies = self.copies.get_or_insert_default();
        copies.load(&self.context.account, id, messages).await?;
        let mut found = UidMap::new();
        messages.retain(|message| {
            let pair = message.uid.zip(copies.take(message));
            found.extend(pair);
            pair.is_none()
        });
        let present = found.keys().copied().collect();
        self.link(found).await?;
        Ok(present)
    }

    /// Removes the keywords that exceed the mailbox's keyword limit, and returns them.
    fn limit_keywords(&mut self, flags: &mut NamedFlags) -> Vec<Alteration> {
        let dropped = flags.keywords.extract_if(.., |keyword| {
            let is_new = !self.keywords.contains(keyword);
            let fits = self.keywords.len() < KEYWORDS_MAX;
            if is_new && fits {
                self.keywords.push(keyword.clone());
            }
            is_new && !fits
        });
        let why = format!("a mailbox has at most {KEYWORDS_MAX} keywords");
        dropped.map(|keyword| Alteration::flag_dropped(keyword.as_str(), &why)).collect()
    }

    /// Stores messages in one log entry, as soon as the disks have room.
    async fn store(&mut self, batch: &[MessageWithContent]) -> Result<(), StoreError> {
        loop {
            let stored = self.try_store(batch).await;
            // The call has waited, and has stored nothing.
            let is_waiting = stored == Err(ReachedLimit::Offloading.into());
            self.is_waiting.store(is_waiting, Ordering::Relaxed);
            if !is_waiting {
                return stored;
            }
        }
    }

    async fn try_store(&mut self, batch: &[MessageWithContent]) -> Result<(), StoreError> {
        let (Some(mailbox), mut messages) = (self.id, batch.to_vec()) else {
            return Ok(());
        };
        let reply: ImportReply = match &self.protocol {
            Protocol::DryRun => return Ok(()),
            Protocol::Tracked(origin) => {
                self.context.step(origin, ImportStep::Messages { mailbox, messages }).await?
            }
            Protocol::Untracked => {
                for message in &mut messages {
                    message.uid = None;
                }
                let Account { storage, selector } = &self.context.account;
                storage.import_messages(selector, mailbox, messages).await?
            }
        };
        let mut batch: Vec<_> = batch.iter().collect();
        batch.sort_by_key(|message| message.uid);
        let is_same_validity = self.mailbox.uid_validity == Some(reply.uid_validity);
        for (message, local) in batch.into_iter().zip(reply.imported.iter()) {
            self.renumbered += usize::from(!is_same_validity || message.uid != Some(local));
            self.expected.push(Expected {
                uid: local,
                flags: Some(message.flags.clone()),
                size: u32::try_from(message.content.len()).ok(),
            });
        }
        Ok(())
    }

    /// Stores messages in one log entry or, if that is rejected, individually. Returns the rejected ones.
    async fn store_each(
        &mut self,
        batch: &[MessageWithContent],
    ) -> Result<Vec<(Uid, ImportError)>, StoreError> {
        let concerns_message = |error: &StoreError| match error {
            StoreError::Rejected(rejection) => *rejection == Rejection::MessageTooLarge,
            error => matches!(error, StoreError::Refused(_) | StoreError::Limit(_)),
        };
        let mut refused = Vec::new();
        match self.store(batch).await {
            Err(error) if concerns_message(&error) => {}
            stored => return stored.map(|()| refused),
        }
        for message in batch {
            match self.store(std::slice::from_ref(message)).await {
                Err(error) if concerns_message(&error) => {
                    refused.extend(message.uid.map(|uid| (uid, error.into())))
                }
                stored => stored?,
            }
        }
        Ok(refused)
    }

    /// Compares what this run wrote with what the mailbox has. In an account in use, the user may have changed it since.
    async fn verify(&mut self, id: MailboxId) -> Result<Vec<Finding>, StoreError> {
        if matches!(self.protocol, Protocol::DryRun) {
            return Ok(Vec::new());
        }
        let Some(first) = self.expected.iter().map(|expected| expected.uid).min() else {
            return Ok(Vec::new());
        };
        let contents = self.context.account.list(id, first).await?;
        if self.context.is_in_use() {
            self.expected.retain(|expected| contents.contains_key(&expected.uid));
            self.expected.iter_mut().for_each(|expected| expected.flags = None);
        }
        Ok(compare(&self.expected, &contents)
            .into_iter()
            .map(|error| Finding::failed(&self.mailbox.name, &error))
            .collect())
    }
}

#[async_trait]
impl Writer for AccountWriter {
    fn present(&self) -> UidSet {
        self.uids.keys().copied().collect()
    }

    async fn identify(&mut self, source: &mut dyn Reader, listed: &UidSet) -> Result<(), ImportError> {
        if !source.has_reliable_uids() {
            self.unlink_stale(source, listed).await?;
        }
        self.find_vacancies().await?;
        let uids = std::mem::take(&mut self.untracked);
        let Some(id) = self.id else {
            return Ok(());
        };
        if uids.is_empty() {
            return Ok(());
        }
        let context = Arc::clone(&self.context);
        let untracked = Untracked {
            uids,
            seen: self.seen,
            contents: self.contents().await?,
            listed,
            is_in_use: context.is_in_use(),
        };
        if let Some(uids) = untracked.adopt(&context.account, id, source).await? {
            self.link(uids).await?;
        }
        Ok(())
    }

    async fn add(&mut self, mut messages: Vec<MessageWithContent>) -> Result<Added, ImportError> {
        let mut added = Added { present: self.take_copies(&mut messages).await?, ..Added::default() };
        self.withhold(&mut messages, &mut added).await?;
        let max = self.context.status.message_bytes_max.unwrap_or(u64::MAX);
        let large = messages.extract_if(.., |message| message.content.len() as u64 > max);
        let large = large.filter_map(|message| Some((message.uid?, ImportError::TooLarge { max })));
        added.refused.extend(large);
        for message in &mut messages {
            let dropped = self.limit_keywords(&mut message.flags).into_iter();
            added.altered.extend(dropped.filter_map(|alteration| Some((message.uid?, alteration))));
        }
        for batch in in_batches(messages).iter().filter(|batch| !batch.is_empty()) {
            added.refused.extend(self.store_each(batch).await?);
        }
        Ok(added)
    }

    fn report_waits_to(&mut self, is_waiting: &Arc<AtomicBool>) {
        self.is_waiting = Arc::clone(is_waiting);
    }

    async fn update(&mut self, flags: Vec<(Uid, NamedFlags)>) -> Result<Outcome, ImportError> {
        let mut outcome = Outcome::default();
        self.update_flags(flags, &mut outcome).await?;
        Ok(outcome)
    }

    async fn finish(&mut self, numbers: SourceCounters, is_complete: bool) -> Result<Outcome, ImportError> {
        let mut outcome = Outcome::default();
        let Some(id) = self.id else { return Ok(outcome) };
        outcome.findings = self.returning_findings();
        if is_complete {
            self.forget_vacancies(id).await?;
        }
        self.check_superseded(id, is_complete, &mut outcome).await?;
        if let Protocol::Tracked(origin) = &self.protocol {
            // A missing message can keep its UID in a later run only while UIDNEXT stays below it.
            let uid_next = if is_complete { numbers.uid_next } else { None };
            let finish = ImportStep::Finish { mailbox: id, uid_next, highest_modseq: numbers.highest_modseq };
            self.context.step(origin, finish).await?;
        }
        outcome.findings.extend(self.verify(id).await?);
        if self.renumbered > 0 {
            let reason =
                format!("new UIDs for {}, which clients download again", counted(self.renumbered, "message"));
            outcome.findings.push(Finding::notice(&self.mailbox.name, reason));
        }
        Ok(outcome)
    }

    async fn remove(&mut self, gone: &UidSet) -> Result<Outcome, ImportError> {
        let mut outcome = Outcome::default();
        self.remove_gone(gone, &mut outcome).await?;
        self.retire_superseded(&mut outcome).await?;
        Ok(outcome)
    }
}
