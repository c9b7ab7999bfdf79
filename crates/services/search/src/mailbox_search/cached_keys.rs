//! Loads the keys for SORT and THREAD from the cache or from the messages.

use std::ops::Range;
use std::sync::Arc;

use account_store::{GroupContent, Listed, Owner, ScanKind};
use futures::{StreamExt, TryStreamExt};
use mailstore::message::MessageRecord;
use mailstore::{StoreError, Uid, UidSet};
use mailstore_engine::read;

use super::{BATCH_SUMMARIES, CONCURRENT_BATCHES, MailboxSearch, SearchMatches};
use crate::candidate::Content;
use crate::key_cache::{MailboxCacheKey, MessageKeyCache};
use crate::message_keys::{MessageKeys, UidCursor, joined};

impl MailboxSearch<'_> {
    /// Returns the keys of all matching messages, and possibly of others, ascending by UID. Messages that have
    /// disappeared in the meantime are removed from `found`.
    pub(super) async fn keys<N: MessageKeys>(
        &self,
        cache: &MessageKeyCache<N>,
        form: N::Form,
        found: &mut SearchMatches,
    ) -> Result<Arc<N>, StoreError> {
        let key = MailboxCacheKey {
            account: self.account,
            mailbox: self.mailbox,
            uid_validity: found.mailbox.uid_validity,
            form,
        };
        let known = cache.find(&key).unwrap_or_else(|| Arc::new(N::new(&key.form)));
        let mut positions = UidCursor::among(known.uids());
        let missing: Vec<Uid> = found
            .messages
            .iter()
            .map(|message| message.uid)
            .filter(|uid| positions.find(*uid).is_none())
            .collect();
        if missing.is_empty() {
            return Ok(known);
        }
        let blank = known.pick(&[]);
        let others = self.read_keys(&missing, &blank).await?;
        // If most cached messages were expunged, keep only those requested now.
        let most_have_gone = known.uids().len() / 2 > found.mailbox.messages as usize;
        let stay = most_have_gone.then(|| UidCursor::among(known.uids()).of(&found.messages));
        let join = move || match stay {
            Some(positions) => joined(&known.pick(&positions), others),
            None => joined(&*known, others),
        };
        let keys = Arc::new(self.service.store.search_pool().run(self.account, join).await?);
        cache.insert(key, &keys);
        let mut positions = UidCursor::among(keys.uids());
        found.messages.retain(|message| positions.find(message.uid).is_some());
        Ok(keys)
    }

    /// Reads the keys of messages, ascending by UID, in the same form as `blank`.
    async fn read_keys<N: MessageKeys>(&self, messages: &[Uid], blank: &N) -> Result<N, StoreError> {
        let batches = messages.chunks(BATCH_SUMMARIES);
        let batches: Vec<UidSet> = batches.map(|batch| batch.iter().copied().collect()).collect();
        let read_batch_keys = |batch| self.read_batch_keys(batch, blank);
        let mut batch_keys = futures::stream::iter(batches).map(read_batch_keys).buffered(CONCURRENT_BATCHES);
        let mut keys = blank.clone();
        while let Some(later) = batch_keys.try_next().await? {
            keys.append(later);
            keys.check()?;
        }
        Ok(keys)
    }

    async fn read_batch_keys<N: MessageKeys>(&self, batch: UidSet, blank: &N) -> Result<N, StoreError> {
        let mailbox = self.mailbox;
        let lookup = self.service.store.read_messages(self.account, batch.len(), move |rows| {
            read::messages(rows, mailbox, &batch, usize::MAX).map_err(StoreError::from)
        });
        let records = lookup.await?;
        let store = &self.service.store;
        let owner = Owner { group: self.group, account: self.account };
        let budget = self.budget.clone();
        let empty = blank.clone();
        if !blank.needs_content() {
            let unused = GroupContent::for_scan(store, owner);
            let take = move || budget.spend(|| extract_keys(&records, &unused, empty));
            return store.search_pool().run(self.account, take).await?;
        }
        let listed = records.iter().map(|record| Listed::of(mailbox, record)).collect();
        let take = move |range: Range<usize>, content: &GroupContent| {
            budget.spend(|| extract_keys(&records[range], content, empty.clone()))
        };
        let mut keys = blank.clone();
        for later in store.scan(owner, ScanKind::Headers, listed, take).all().await? {
            keys.append(later);
        }
        Ok(keys)
    }
}

/// Appends the keys of `records` to `keys`.
fn extract_keys<N: MessageKeys>(
    records: &[MessageRecord],
    content: &GroupContent,
    mut keys: N,
) -> Result<N, StoreError> {
    for record in records {
        keys.push_message(record, &mut Content::new(record.blob, content))?;
    }
    Ok(keys)
}
