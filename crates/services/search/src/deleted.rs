//! Searches and lists deleted mail for administrators.

use std::ops::Range;
use std::sync::Arc;

use account_store::{GroupContent, Listed, ScanKind, listed_field, tables};
use futures::future::BoxFuture;
use mailstore::message::MessageRecord;
use mailstore::search::{Comparator, SearchKey, SearchProgram};
use mailstore::time::Timestamp;
use mailstore::undelete::{DeletedMail, DeletedMessage, DeletedQuery, FoundDeleted};
use mailstore::{AccountId, MailboxId, ModSeq, StoreError, Uid, UidSet};
use mailstore_engine::read;

use crate::candidate::Content;
use crate::mailbox_search::MailboxSearch;
use crate::service::SearchService;

/// Maximum number of messages described in a listing.
const LISTED_MESSAGES_MAX: u64 = 1_000;

impl SearchService {
    /// Searches deleted mail and describes the last matching messages.
    pub fn list_deleted<'a>(
        &'a self,
        account: AccountId,
        query: &'a DeletedQuery,
    ) -> BoxFuture<'a, Result<DeletedMail, StoreError>> {
        Box::pin(async move {
            let found = self.find_deleted(account, query).await?;
            Ok(DeletedMail {
                last: self.describe_last(account, &found, query.listed_below).await?,
                messages: found.messages.len(),
                mailboxes: found.mailboxes,
            })
        })
    }

    /// Returns the deleted messages and mailboxes that match a query, as far as the user has lost them.
    pub fn find_deleted<'a>(
        &'a self,
        account: AccountId,
        query: &'a DeletedQuery,
    ) -> BoxFuture<'a, Result<FoundDeleted, StoreError>> {
        Box::pin(async move {
            let now = self.store.steady_now();
            let since = query.since.map_or(Timestamp(0), |since| since.as_of(now));
            let before = query.before.map_or(Timestamp(u64::MAX), |before| before.as_of(now));
            let mailbox = query.mailbox.clone();
            let lookup = self.store.read_messages(account, u64::MAX, move |rows| {
                tables::account(rows)?;
                read::deleted(rows, mailbox.as_ref(), since, before).map_err(StoreError::from)
            });
            let mut found = lookup.await?;
            if let Some(uid) = query.uid {
                found.messages = found.messages.intersection(&[uid].into_iter().collect::<UidSet>());
            }
            let conditions = conditions(query);
            if !conditions.is_empty() || query.uid.is_some() {
                found.mailboxes.clear();
            }
            if !conditions.is_empty() && !found.messages.is_empty() {
                let search = MailboxSearch {
                    service: self,
                    group: self.store.group_of(account),
                    account,
                    mailbox: MailboxId::DELETED,
                    since: ModSeq::ZERO,
                    budget: self.new_budget(),
                    attachments: self.attachments.as_ref(),
                };
                let program = SearchProgram {
                    key: SearchKey::And(conditions),
                    comparator: Comparator::default(),
                    within: found.messages,
                    order: Vec::new(),
                    relevancy: false,
                };
                found.messages = search.search(program).await?.uids;
            }
            let includes_old_drafts = query.includes_old_drafts;
            let lost = self.store.read_messages(account, u64::MAX, move |rows| {
                Ok(FoundDeleted { messages: read::lost(rows, &found, includes_old_drafts)?, ..found })
            });
            lost.await
        })
    }

    async fn describe_last(
        &self,
        account: AccountId,
        found: &FoundDeleted,
        below: Option<Uid>,
    ) -> Result<Vec<DeletedMessage>, StoreError> {
        let wanted: UidSet =
            found.messages.iter().take_while(|uid| below.is_none_or(|below| *uid < below)).collect();
        let earlier = wanted.len().saturating_sub(LISTED_MESSAGES_MAX);
        let earlier = usize::try_from(earlier).unwrap_or(usize::MAX);
        let last: UidSet = wanted.iter().skip(earlier).collect();
        let records = self.store.read_messages(account, last.len(), move |rows| {
            read::messages(rows, MailboxId::DELETED, &last, usize::MAX).map_err(StoreError::from)
        });
        let records = Arc::new(records.await?);
        let described = Arc::clone(&records);
        let describe = move |range: Range<usize>, content: &GroupContent| {
            senders_and_subjects(content, &described[range])
        };
        let listed = records.iter().map(|record| Listed::of(MailboxId::DELETED, record)).collect();
        let owner = self.store.owner(account);
        let steps = self.store.scan(owner, ScanKind::Headers, listed, describe);
        let senders_and_subjects = steps.all().await?.into_iter().flatten();
        let messages = records.iter().zip(senders_and_subjects).map(|(record, (sender, subject))| {
            let source = found.source_mailboxes.iter().find(|(_, uids)| uids.contains(record.uid));
            DeletedMessage {
                uid: Some(record.uid),
                mailbox: source.map(|(name, _)| name.clone()),
                deleted: record.saved,
                size: record.size,
                sender,
                subject,
            }
        });
        Ok(messages.collect())
    }
}

/// Returns the header conditions of a query.
fn conditions(query: &DeletedQuery) -> Vec<SearchKey> {
    let fields = [("from", &query.sender), ("subject", &query.subject)];
    let conditions = fields
        .into_iter()
        .filter_map(|(name, text)| Some(SearchKey::Header { name: name.to_owned(), value: text.clone()? }));
    conditions.collect()
}

/// Returns the sender and subject of each message. An unreadable message does not fail the listing.
pub(crate) fn senders_and_subjects(
    content: &GroupContent,
    records: &[MessageRecord],
) -> Result<Vec<(String, String)>, StoreError> {
    let senders_and_subjects = records.iter().map(|record| {
        let mut message = Content::new(record.blob, content);
        let listed = |header: &[u8]| (listed_field(header, "from"), listed_field(header, "subject"));
        match message.with_listing_fields(listed) {
            Err(StoreError::ContentUnavailable) => Ok((String::new(), String::new())),
            senders_and_subjects => senders_and_subjects,
        }
    });
    senders_and_subjects.collect()
}
