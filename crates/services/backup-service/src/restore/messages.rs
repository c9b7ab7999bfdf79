//! Restores the messages of one mailbox.

use std::collections::BTreeMap;

use bytes::Bytes;
use futures::{StreamExt, stream};
use mailstore::command::{Command, MessageCommand};
use mailstore::flags::FlagOperation;
use mailstore::import::ImportedMailbox;
use mailstore::mailbox::{Mailbox, SpecialUse};
use mailstore::message::{MessageRecord, MessageState};
use mailstore::name::MailboxName;
use mailstore::ports::backup::RestoreDestination;
use mailstore::ports::{AccountSelector, Import, MessageWithContent};
use mailstore::query::MailboxRef;
use mailstore::{BlobId, MailboxId, ModSeq, ReachedLimit, Rejection, StoreError, Uid, UidSet};
use mailstore_engine::read;
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::batch::Outcome;
use super::counters::numbers;
use super::present::Present;
use super::target::{Target, uid_list};
use super::{Mode, Restorer, Saved, WantedMailbox};
use crate::error::store_error;
use crate::show::{bodies_of, messages_of, uids_of};

/// Target batch size in bytes.
const BATCH_BYTES: u64 = 8 * 1024 * 1024;
/// Maximum number of messages per batch.
const BATCH_MESSAGES: usize = 1_000;
/// Number of concurrent batches when their order does not matter.
const BATCHES_AT_ONCE: usize = 4;

/// The parent mailbox for mail that is restored alongside the user's existing mail.
pub(super) const RESTORED_MAILBOX: &str = "Restored";

/// Message records with their state.
pub(super) type Messages = Vec<(MessageRecord, MessageState)>;

/// Messages to restore into one mailbox.
struct Transfer<'a> {
    /// The saved mailbox.
    mailbox: &'a Mailbox,
    /// `None` in a dry run, and if the mailbox is created with its first message.
    into: Option<MailboxId>,
    /// The mailbox to create then.
    new: Option<ImportedMailbox>,
    messages: Messages,
    batches_at_once: usize,
    /// Whether the messages keep their EMAILIDs, UIDLs and threads. Beside their originals they must not, or JMAP would delete both at once.
    keeps_identities: bool,
}

impl Restorer {
    /// Recreates a mailbox with its original UIDs.
    pub(super) async fn recreate_mailbox(
        &self,
        target: &mut Target,
        saved: Saved<'_>,
        wanted: WantedMailbox,
    ) -> Result<(), StoreError> {
        let finished = self.recreated(target, saved, &wanted)?;
        let WantedMailbox { mailbox, mut messages, .. } = wanted;
        let unfinished = ImportedMailbox { highest_modseq: ModSeq::ZERO, ..finished.clone() };
        let into = self.import_mailbox(&target.selector(), unfinished).await?;
        let begun = read::mailbox(&target.rows, &MailboxRef::Name(mailbox.name.clone()))?;
        let all = messages.len();
        let before = restored_before(target, begun.as_ref())?;
        messages.retain(|(record, _)| !before.contains(record.uid));
        target.count_present(all - messages.len());
        let numbered = |message: &(MessageRecord, MessageState), content| {
            Some(MessageWithContent {
                uid: Some(message.0.uid),
                ..unnumbered(&message.0, &message.1, &mailbox, content)
            })
        };
        let transfer = Transfer {
            mailbox: &mailbox,
            into,
            new: None,
            messages,
            batches_at_once: BATCHES_AT_ONCE,
            keeps_identities: true,
        };
        self.restore_messages(target, saved, transfer, numbered).await?;
        self.import_mailbox(&target.selector(), finished).await.map(drop)
    }

    /// Returns the properties that a recreated mailbox has once its messages are stored.
    pub(super) fn recreated(
        &self,
        target: &mut Target,
        saved: Saved<'_>,
        wanted: &WantedMailbox,
    ) -> Result<ImportedMailbox, StoreError> {
        let mailbox = &wanted.mailbox;
        let now = self.service.backups.store.steady_now();
        let mut numbers = numbers(mailbox, &uids_of(&wanted.messages), saved.known, now)?;
        // Keep the UIDVALIDITY that an earlier attempt chose.
        let begun = read::mailbox(&target.rows, &MailboxRef::Name(mailbox.name.clone()))?;
        if let Some(begun) = begun.filter(|begun| begun.uid_next != Some(Uid::MIN)) {
            numbers.uid_validity = begun.uid_validity;
        }
        if numbers.uid_validity != mailbox.uid_validity {
            target.note("some mailboxes have a new UIDVALIDITY, since clients may have seen a later state; they resynchronize");
        }
        Ok(ImportedMailbox {
            name: mailbox.name.clone(),
            special_use: mailbox.special_use,
            subscribed: wanted.is_subscribed,
            uid_validity: Some(numbers.uid_validity),
            uid_next: numbers.uid_next,
            highest_modseq: numbers.highest_modseq,
        })
    }

    /// Adds messages to an account that is in use, under new UIDs.
    pub(super) async fn add(
        &self,
        target: &mut Target,
        saved: Saved<'_>,
        wanted: WantedMailbox,
        mode: Mode,
    ) -> Result<(), StoreError> {
        let mailbox = wanted.mailbox;
        let mut messages = wanted.messages;
        let is_completing = matches!(mode, Mode::Complete(_));
        let name = destination(target, saved, &mailbox, mode)?;
        let existing = read::mailbox(&target.rows, &MailboxRef::Name(name.clone()))?;
        let new = ImportedMailbox {
            name,
            special_use: if is_completing { mailbox.special_use } else { SpecialUse::NONE },
            ..like(&mailbox, wanted.is_subscribed || !is_completing)
        };
        // Do not create an empty copy, or a mailbox that the user has renamed or deleted since the first restore.
        let is_optional = mode == Mode::Add(RestoreDestination::Separate)
            || in_base(target, &mailbox).is_some_and(|base| base.id == mailbox.id);
        let (into, present) = match &existing {
            Some(existing) if existing.is_virtual => return Err(Rejection::VirtualMailbox.into()),
            Some(existing) => {
                ((!self.request.is_dry_run).then_some(existing.id), messages_of(&target.rows, existing)?)
            }
            None if is_optional => (None, Vec::new()),
            None => (self.import_mailbox(&target.selector(), new.clone()).await?, Vec::new()),
        };
        if let Some(existing) = &existing
            && target.is_outdated
        {
            self.update_flags(target, &mailbox, &messages, existing, &present).await?;
        }
        // What the first restore stored counts as present even if the user has since moved or deleted it.
        let same = existing.filter(|existing| is_completing && is_restored_from(target, existing, &mailbox));
        let before = restored_before(target, same.as_ref())?;
        if target.is_outdated && !before.difference(&uids_of(&messages)).is_empty() {
            target.note("some messages of the first restore had been moved or deleted by the time of this state; they are kept");
        }
        let present = target.unmoved.remove(&mailbox.id).unwrap_or(present);
        let present = Mutex::new(Present::new(target.id, read::body_keys(&target.rows)?, &present));
        let all = messages.len();
        let elsewhere = target.elsewhere.clone();
        let places = || std::iter::once(&present).chain(elsewhere.as_deref());
        messages.retain(|(record, _)| {
            !places().any(|place| place.lock().take_named(record)) && !before.contains(record.uid)
        });
        target.count_present(all - messages.len());
        let unnumbered = |message: &(MessageRecord, MessageState), content: Bytes| {
            let is_present = places().any(|place| place.lock().take_same(&content));
            (!is_present).then(|| unnumbered(&message.0, &message.1, &mailbox, content))
        };
        let transfer = Transfer {
            mailbox: &mailbox,
            into,
            new: Some(new),
            messages,
            // New UIDs follow the order in which messages arrive.
            batches_at_once: 1,
            keeps_identities: is_completing,
        };
        self.restore_messages(target, saved, transfer, unnumbered).await
    }

    /// Adds those messages of a saved mailbox that are not `present` to its counterpart, with their identities.
    pub(super) async fn add_absent(
        &self,
        target: &mut Target,
        saved: Saved<'_>,
        mailbox: &Mailbox,
        messages: Messages,
        present: &Mutex<Present>,
    ) -> Result<(), StoreError> {
        if self.request.is_dry_run || messages.is_empty() {
            target.step.messages += messages.len() as u64;
            return Ok(());
        }
        target.step.waiting += messages.len() as u64;
        let into = target.counterparts.get(&mailbox.id).ok_or(Rejection::NoSuchMailbox)?;
        let transfer = Transfer {
            mailbox,
            into: Some(into.id),
            new: None,
            messages,
            batches_at_once: 1,
            keeps_identities: true,
        };
        let absent = |message: &(MessageRecord, MessageState), content: Bytes| {
            (!present.lock().take_same(&content))
                .then(|| unnumbered(&message.0, &message.1, mailbox, content))
        };
        self.restore_messages(target, saved, transfer, absent).await
    }

    /// Gives messages that were restored from an older state their saved flags, unless the user has changed them since.
    async fn update_flags(
        &self,
        target: &Target,
        mailbox: &Mailbox,
        messages: &Messages,
        existing: &Mailbox,
        present: &Messages,
    ) -> Result<(), StoreError> {
        let mut changes = BTreeMap::new();
        for (record, state) in messages {
            let found = present.binary_search_by_key(&record.uid, |(here, _)| here.uid);
            let flags = mailbox.named_flags(state.flags);
            if let Some((here, here_state)) = found.ok().and_then(|at| present.get(at))
                && (here.size, here.internal_date) == (record.size, record.internal_date)
                && existing.named_flags(here_state.flags) != flags
            {
                let (_, uids) = changes.entry(state.flags.0).or_insert((flags, UidSet::new()));
                uids.insert(record.uid);
            }
        }
        for (flags, uids) in changes.into_values() {
            let store = MessageCommand::Store {
                mailbox: existing.id,
                uids,
                operation: FlagOperation::Replace,
                flags,
                // The first restore left all its messages at this modification sequence.
                unchanged_since: Some(existing.expunge_floor),
            };
            self.change(target, Command::Message(store)).await?;
        }
        Ok(())
    }

    /// Creates or updates a mailbox. Returns `None` in a dry run.
    pub(super) async fn import_mailbox(
        &self,
        account: &AccountSelector,
        mailbox: ImportedMailbox,
    ) -> Result<Option<MailboxId>, StoreError> {
        if self.request.is_dry_run {
            return Ok(None);
        }
        let reply = self.service.router.import_mailbox(account, mailbox).await?;
        Ok(Some(reply.mailbox))
    }

    /// Reads messages from the backup and stores them. `with_content` returns `None` for one that turns out to be present.
    async fn restore_messages(
        &self,
        target: &mut Target,
        saved: Saved<'_>,
        transfer: Transfer<'_>,
        with_content: impl Fn(&(MessageRecord, MessageState), Bytes) -> Option<MessageWithContent>,
    ) -> Result<(), StoreError> {
        let account = &target.selector();
        let with_content = &with_content;
        let into = transfer.into;
        let new = &transfer.new;
        let waits = &Notify::new();
        let uidls = &read::uidls(&saved.state.rows, transfer.mailbox.id, &uids_of(&transfer.messages))?;
        let keeps_identities = transfer.keeps_identities;
        let restored = batches(transfer.messages).into_iter().map(|batch| async move {
            let bodies = bodies_of(&saved.state.rows, saved.group, &batch).await?;
            let mut outcome = Outcome::default();
            let mut whole = Vec::new();
            for (message, body) in batch.iter().zip(bodies) {
                match body.map(|body| with_content(message, body)) {
                    None => outcome.lost.push((message.0.uid, message.0.blob)),
                    Some(None) => outcome.present += 1,
                    Some(Some(content)) => {
                        whole.push(Self::prepare(&message.0, content, keeps_identities.then_some(uidls)))
                    }
                }
            }
            let into = match new.clone() {
                Some(new) if into.is_none() && !whole.is_empty() => self.import_mailbox(account, new).await?,
                Some(_) | None => into,
            };
            match into {
                Some(into) => self.store(account, into, whole, &mut outcome, waits).await?,
                None => outcome.stored = whole.len() as u64,
            }
            Ok::<_, StoreError>(outcome)
        });
        let restored: Vec<_> = restored.collect();
        let mut restored = stream::iter(restored).buffer_unordered(transfer.batches_at_once);
        let mut all = Outcome::default();
        loop {
            let outcome = tokio::select! {
                outcome = restored.next() => outcome,
                () = waits.notified() => {
                    target.report_waiting(&ReachedLimit::Offloading.to_string()).await?;
                    continue;
                }
            };
            let Some(mut outcome) = outcome.transpose()? else {
                break;
            };
            let lost = outcome.lost.len() as u64;
            let refused = outcome.refused.len() as u64;
            target.count_present(outcome.present);
            let step = &mut target.step;
            step.messages += outcome.stored;
            step.lost += lost;
            step.refused += refused;
            step.waiting = step.waiting.saturating_sub(outcome.stored + lost + refused);
            all.lost.append(&mut outcome.lost);
            all.refused.append(&mut outcome.refused);
            all.keywords_dropped += outcome.keywords_dropped;
            target.report_progress().await?;
        }
        report(target, saved, &transfer.mailbox.name, all).await
    }
}

/// Lists what was not restored of a mailbox.
async fn report(
    target: &mut Target,
    saved: Saved<'_>,
    name: &MailboxName,
    all: Outcome,
) -> Result<(), StoreError> {
    if !all.lost.is_empty() {
        let (uids, bodies): (Vec<Uid>, Vec<BlobId>) = all.lost.into_iter().unzip();
        let uids = uid_list(&uids.into_iter().collect());
        target.fail(format!("{name}: UID {uids} damaged or missing in the backup"));
        for damage in saved.group.blame(&bodies).await.map_err(store_error)? {
            target.fail(damage.to_string());
        }
    }
    let mut refused = BTreeMap::<String, UidSet>::new();
    for (uid, rejection) in all.refused {
        refused.entry(rejection.to_string()).or_default().insert(uid);
    }
    for (reason, uids) in refused {
        target.fail(format!("{name}: UID {} not stored: {reason}", uid_list(&uids)));
    }
    if all.keywords_dropped > 0 {
        let dropped = all.keywords_dropped;
        target.fail(format!("{name}: {dropped} keywords dropped: the mailbox has reached its keyword limit"));
    }
    Ok(())
}

/// Returns the name of the mailbox of an account in use that gets the messages of a saved one.
fn destination(
    target: &Target,
    saved: Saved<'_>,
    mailbox: &Mailbox,
    mode: Mode,
) -> Result<MailboxName, StoreError> {
    // The backup may hold the result of an earlier, possibly interrupted restore. While that is there, it is not nested again.
    let is_earlier_result = target.id == saved.id
        && mailbox.name.as_str().split('/').next() == Some(RESTORED_MAILBOX)
        && read::mailbox(&target.rows, &MailboxRef::Name(mailbox.name.clone()))?.is_some();
    if mode == Mode::Add(RestoreDestination::Separate) && !is_earlier_result {
        return Ok(
            MailboxName::parse(&format!("{RESTORED_MAILBOX}/{}", mailbox.name)).map_err(Rejection::from)?
        );
    }
    Ok(target.counterparts.get(&mailbox.id).unwrap_or(mailbox).name.clone())
}

/// Describes a new mailbox that has the name and the special uses of a saved one, but none of its numbers.
pub(super) fn like(saved: &Mailbox, subscribed: bool) -> ImportedMailbox {
    ImportedMailbox {
        name: saved.name.clone(),
        special_use: saved.special_use,
        subscribed,
        uid_validity: None,
        uid_next: None,
        highest_modseq: ModSeq::ZERO,
    }
}

/// Returns the mailbox of the same name in the state that a partial restore was made from.
fn in_base(target: &Target, saved: &Mailbox) -> Option<Mailbox> {
    let name = MailboxRef::Name(saved.name.clone());
    read::mailbox(target.base.as_ref()?, &name).ok().flatten()
}

/// Returns whether a partial restore filled a mailbox from this saved one, and not from an earlier one of the same name.
fn is_restored_from(target: &Target, existing: &Mailbox, saved: &Mailbox) -> bool {
    saved.uid_validity == in_base(target, saved).as_ref().unwrap_or(existing).uid_validity
}

/// Returns the UIDs that an earlier restore stored in a mailbox under their saved UIDs.
fn restored_before(target: &Target, mailbox: Option<&Mailbox>) -> Result<UidSet, StoreError> {
    Ok(mailbox.map(|mailbox| read::imported(&target.rows, mailbox.id)).transpose()?.unwrap_or_default())
}

fn unnumbered(
    record: &MessageRecord,
    state: &MessageState,
    mailbox: &Mailbox,
    content: Bytes,
) -> MessageWithContent {
    MessageWithContent {
        content,
        flags: state.flags.named(&mailbox.keywords),
        internal_date: record.internal_date,
        saved: Some(record.saved),
        uid: None,
        uidl: None,
    }
}

/// Splits messages into batches.
fn batches(messages: Messages) -> Vec<Messages> {
    let mut batches = Vec::new();
    let mut batch = Vec::new();
    let mut bytes = 0;
    for message in messages {
        bytes += u64::from(message.0.size);
        batch.push(message);
        if bytes >= BATCH_BYTES || batch.len() >= BATCH_MESSAGES {
            batches.push(std::mem::take(&mut batch));
            bytes = 0;
        }
    }
    batches.push(batch);
    batches.retain(|batch| !batch.is_empty());
    batches
}
