//! What is derived from the content of Emails: stamps, summaries and the sizes of parts.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::num::NonZeroUsize;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use account_store::{ContentReader, GroupContent, Listed, Owner, ScanKind, SummaryForm};
use bytes::Bytes;
use lru::LruCache;
use mail_message::email::BodyPart;
use mail_message::{PartKind, SummaryRef, TransferDecoder, TransferEncoding};
use mailstore::emails::index::Stamp;
use mailstore::emails::{Email, EmailCopy, Selection};
use mailstore::message::{EmailId, MessageRecord, ThreadId};
use mailstore::{AccountId, BlobId, MailboxId, StoreError, Uid, UidSet};
use mailstore_engine::read;
use parking_lot::Mutex;

use crate::service::EmailService;
use crate::view::Unstamped;
use crate::views::Viewer;

/// Size of one read of a body.
const PIECE_BYTES: u32 = 256 * 1024;
/// The sizes of this many messages are kept, unless one has more parts than that.
const CACHED_MESSAGES: NonZeroUsize = NonZeroUsize::new(10_000).expect("invariant: not zero");
const CACHED_PARTS_MAX: usize = 100;
/// An open editor keeps naming the attachments of the version with which it began.
const DRAFT_BLOB_LIFETIME: Duration = Duration::from_hours(24);
const DAMAGED: StoreError = StoreError::unavailable("the summary of a message cannot be read");

/// The decoded sizes of the parts of recently listed messages.
pub(crate) struct PartSizes(Mutex<LruCache<BlobId, Vec<u32>>>);

impl Default for PartSizes {
    fn default() -> Self {
        Self(Mutex::new(LruCache::sparse(CACHED_MESSAGES)))
    }
}

impl EmailService {
    pub(crate) async fn stamps(
        &self,
        account: AccountId,
        emails: Vec<(EmailId, Unstamped)>,
    ) -> Result<HashMap<EmailId, Stamp>, StoreError> {
        let messages = emails
            .iter()
            .filter(|(_, email)| email.known.is_none())
            .map(|(id, email)| (*id, email.message))
            .collect();
        let stamps = self.derive(account, messages, |id, summary| Stamp {
            thread: ThreadId::of(summary.thread_keys().first(), id),
            has_attachment: BodyPart::of(summary).is_some_and(|body| body.has_attachment()),
        });
        let mut stamps: HashMap<_, _> = stamps.await?.into_iter().collect();
        for (id, email) in emails {
            stamps.extend(email.known.map(|stamp| (id, stamp)));
            if let Some((thread, stamp)) = email.joined_thread.zip(stamps.get_mut(&id)) {
                stamp.thread = thread;
            }
        }
        Ok(stamps)
    }

    /// Computes something from the summary of each Email, in any order. A body that is permanently lost has that of an empty message.
    pub(crate) async fn derive<T: Send + 'static>(
        &self,
        account: AccountId,
        mut emails: Vec<(EmailId, Listed)>,
        derive: impl Fn(EmailId, &SummaryRef<'_>) -> T + Send + Sync + 'static,
    ) -> Result<Vec<(EmailId, T)>, StoreError> {
        emails.sort_unstable_by_key(|(_, message)| (message.mailbox, message.uid));
        let listed = emails.iter().map(|(_, message)| *message).collect();
        let step = move |range: Range<usize>, content: &GroupContent| {
            let derived = emails[range].iter().map(|(id, message)| {
                let summary = content.summary(message.blob)?;
                Ok((*id, derive(*id, &SummaryRef::parse(&summary).map_err(|_| DAMAGED)?)))
            });
            // Every missing body is noted before the first error is returned.
            derived.collect::<Vec<_>>().into_iter().collect::<Result<Vec<_>, StoreError>>()
        };
        let owner = self.store.owner(account);
        let steps = self.store.scan(owner, ScanKind::Headers, listed, step).all().await?;
        Ok(steps.into_iter().flatten().collect())
    }

    /// Returns the Emails of messages and their bodies, ascending by mailbox and UID.
    pub(crate) async fn listed(
        &self,
        account: AccountId,
        messages: BTreeSet<(MailboxId, Uid)>,
    ) -> Result<Vec<(EmailId, Listed)>, StoreError> {
        let records = self.records(account, messages.iter().copied().collect()).await?;
        let listed = messages.into_iter().zip(records);
        Ok(listed.map(|((mailbox, _), record)| (record.email_id, Listed::of(mailbox, &record))).collect())
    }

    /// Returns the body of each Email of a snapshot, in any order.
    ///
    /// # Errors
    /// As [`snapshot`](Self::snapshot).
    pub async fn bodies(
        &self,
        account: AccountId,
        emails: &[Email],
    ) -> Result<Vec<(EmailId, BlobId)>, StoreError> {
        let copies = emails.iter().filter_map(|email| email.copies.first());
        let messages = copies.map(|copy| (copy.mailbox, copy.uid)).collect();
        let records = self.records(account, messages).await?;
        Ok(records.iter().map(|record| (record.email_id, record.blob)).collect())
    }

    /// Returns the records of messages, ascending by mailbox and UID, including those that have just been expunged.
    pub(crate) async fn records(
        &self,
        account: AccountId,
        messages: Vec<(MailboxId, Uid)>,
    ) -> Result<Vec<MessageRecord>, StoreError> {
        let messages: BTreeSet<_> = messages.into_iter().collect();
        let count = messages.len();
        let records = self.store.read_messages(account, count as u64, move |rows| {
            let mut by_mailbox = BTreeMap::<MailboxId, UidSet>::new();
            let mut records = Vec::new();
            for (mailbox, uid) in messages {
                by_mailbox.entry(mailbox).or_default().insert(uid);
            }
            for (mailbox, uids) in by_mailbox {
                records.extend(read::messages(rows, mailbox, &uids, count)?);
            }
            Ok(records)
        });
        let records = records.await?;
        // The router asks again, and the view then knows where they are.
        if records.len() == count {
            Ok(records)
        } else {
            Err(StoreError::unavailable("messages were removed during the call"))
        }
    }

    /// Adds the removed Emails, the summaries and the sizes, as far as they are selected. Only the owner has removed Emails.
    pub(crate) async fn add_content(
        &self,
        viewer: &Viewer,
        selection: &Selection,
        emails: &mut Vec<Email>,
    ) -> Result<(), StoreError> {
        let account = viewer.account;
        let shows_removed = selection.includes_removed && viewer.scope.is_none();
        for &id in &selection.emails {
            if shows_removed && emails.iter().all(|email| email.id != id) {
                let since = self.store.steady_now().before(DRAFT_BLOB_LIFETIME);
                let found = self.store.read_messages(account, u64::MAX, move |rows| {
                    if let Some(copy) = read::expunged_copy(rows, id)? {
                        return Ok(Some(copy));
                    }
                    let draft = read::deleted_drafts(rows)?
                        .into_iter()
                        .rfind(|draft| draft.email_id == id && draft.saved >= since);
                    Ok(draft.map(|draft| (MailboxId::DELETED, draft)))
                });
                emails.extend(found.await?.map(|(mailbox, record)| removed(mailbox, &record)));
            }
        }
        if !selection.has_summaries {
            return Ok(());
        }
        let copies = emails.iter().filter_map(|email| email.copies.first());
        let listed = self.listed(account, copies.map(|copy| (copy.mailbox, copy.uid)).collect());
        let (ids, listed): (Vec<_>, Vec<_>) = listed.await?.into_iter().unzip();
        let form = SummaryForm::slim_if(selection.accepts_slim);
        let summaries = self.summaries(account, &listed, form).await?;
        let found: HashMap<_, _> = ids.into_iter().zip(listed.into_iter().zip(summaries)).collect();
        for email in emails {
            let Some((message, summary)) = found.get(&email.id) else {
                continue;
            };
            if selection.has_part_sizes {
                email.part_sizes = self.sizes_of_parts(account, message.blob, summary.clone()).await?;
            }
            email.summary = summary.clone();
        }
        Ok(())
    }

    async fn summaries(
        &self,
        account: AccountId,
        messages: &[Listed],
        form: SummaryForm,
    ) -> Result<Vec<Bytes>, StoreError> {
        let owner = self.store.owner(account);
        let read = |kind, summary: fn(&GroupContent, BlobId) -> Result<Bytes, StoreError>| {
            let wanted = messages.to_vec();
            let step = move |range: Range<usize>, content: &GroupContent| {
                wanted[range]
                    .iter()
                    .map(|message| summary(content, message.blob))
                    .collect::<Vec<_>>()
                    .into_iter()
                    .collect::<Result<Vec<_>, _>>()
            };
            self.store.scan_in_form(owner, kind, form, messages.to_vec(), step).all()
        };
        let steps = match read(ScanKind::Listing, GroupContent::current_summary).await {
            // Only a search tells a lost body from one that cannot be read now.
            Err(StoreError::ContentUnavailable) => read(ScanKind::Headers, GroupContent::summary).await,
            steps => steps,
        };
        Ok(steps?.concat())
    }

    /// Returns none if that would need a body that this node lacks.
    async fn sizes_of_parts(
        &self,
        account: AccountId,
        blob: BlobId,
        summary: Bytes,
    ) -> Result<Vec<u32>, StoreError> {
        let group = self.store.group_of(account);
        let cache = Arc::clone(&self.part_sizes);
        let parts = SummaryRef::parse(&summary).map_err(|_| DAMAGED)?.parts();
        let parts: Vec<_> = parts
            .iter()
            .map(|part| {
                let is_encoded =
                    matches!(part.encoding(), TransferEncoding::Base64 | TransferEncoding::QuotedPrintable);
                (part.body(), (is_encoded && part.kind() == PartKind::Leaf).then(|| part.encoding()))
            })
            .collect();
        if parts.iter().all(|(_, encoding)| encoding.is_none()) {
            return Ok(parts.iter().map(|(body, _)| body.len()).collect());
        }
        let known = cache.0.lock().get(&blob).cloned();
        if known.is_some() || !self.store.content_store().has(group, blob) {
            return Ok(known.unwrap_or_default());
        }
        let measure = move |content: &GroupContent| {
            let sizes = parts.iter().map(|(body, encoding)| match encoding {
                Some(encoding) => decoded_size(content, blob, *body, *encoding),
                None => Ok(body.len()),
            });
            sizes.collect::<Result<Vec<u32>, StoreError>>()
        };
        let sizes = self.store.search_content(Owner { group, account }, measure).await?;
        if sizes.len() <= CACHED_PARTS_MAX {
            cache.0.lock().put(blob, sizes.clone());
        }
        Ok(sizes)
    }
}

fn decoded_size(
    content: &GroupContent,
    blob: BlobId,
    body: mail_message::Span,
    encoding: TransferEncoding,
) -> Result<u32, StoreError> {
    let mut decoder = TransferDecoder::new(encoding);
    let mut decoded = Vec::new();
    let mut size = 0;
    for offset in (0..body.len()).step_by(PIECE_BYTES as usize) {
        let piece = body.partial(offset, PIECE_BYTES);
        decoder.push(&content.read(blob, piece.start(), piece.len())?, &mut decoded);
        size += decoded.len();
        decoded.clear();
    }
    decoder.finish(&mut decoded);
    Ok(u32::try_from(size + decoded.len()).unwrap_or(u32::MAX))
}

/// Returns what is left of a removed Email, which serves only to read its content.
fn removed(mailbox: MailboxId, record: &MessageRecord) -> Email {
    Email {
        id: record.email_id,
        thread: ThreadId::of(None, record.email_id),
        has_attachment: false,
        size: record.size,
        received: record.internal_date.seconds,
        copies: vec![EmailCopy { mailbox, uid: record.uid, keywords: Vec::new() }],
        summary: Bytes::new(),
        part_sizes: Vec::new(),
        excerpt: String::new(),
    }
}
