//! Coalesces "changes since" requests from sessions that were woken by the same hint and are at the same MODSEQ.

use std::sync::Arc;

use futures::FutureExt;
use futures::future::{BoxFuture, Shared};
use mailstore::query::{MailboxChanges, MailboxRef};
use mailstore::{MailboxId, ModSeq, StoreError};
use parking_lot::Mutex;

use crate::account_handle::AccountHandle;

/// Maximum number of messages in a response that is cached for later callers.
const KEPT_MESSAGES_MAX: usize = 1024;

type ChangesResult = Result<Arc<MailboxChanges>, StoreError>;

/// The latest request for one mailbox.
#[derive(Default)]
pub(crate) struct ChangeRequests(Mutex<Option<ChangeRequest>>);

#[derive(Clone)]
struct ChangeRequest {
    since: ModSeq,
    /// Number of hints received before the request was sent. The response covers all of them.
    hints: u64,
    response: Shared<BoxFuture<'static, ChangesResult>>,
}

impl ChangeRequests {
    /// Fetches the mailbox's changes, or joins an identical request that was sent after at least `hints` hints.
    pub(crate) async fn fetch(
        &self,
        store: &Arc<AccountHandle>,
        mailbox: MailboxId,
        since: ModSeq,
        hints: u64,
    ) -> ChangesResult {
        let fetch = self.join(store, mailbox, since, hints);
        let response = fetch.response.clone().await;
        if !response.as_ref().is_ok_and(|changes| changes.changed.len() <= KEPT_MESSAGES_MAX) {
            self.forget(&fetch);
        }
        response
    }

    fn join(
        &self,
        store: &Arc<AccountHandle>,
        mailbox: MailboxId,
        since: ModSeq,
        hints: u64,
    ) -> ChangeRequest {
        let mut newest = self.0.lock();
        if let Some(fetch) = newest.as_ref().filter(|fetch| fetch.since == since && fetch.hints >= hints) {
            return fetch.clone();
        }
        let store = Arc::clone(store);
        let fetching = async move {
            let changes = store.changes(&MailboxRef::Id(mailbox), since).await;
            changes.map(Arc::new)
        };
        let fetch = ChangeRequest { since, hints, response: fetching.boxed().shared() };
        *newest = Some(fetch.clone());
        fetch
    }

    fn forget(&self, fetch: &ChangeRequest) {
        let mut newest = self.0.lock();
        if newest.as_ref().is_some_and(|newest| newest.response.ptr_eq(&fetch.response)) {
            *newest = None;
        }
    }
}
