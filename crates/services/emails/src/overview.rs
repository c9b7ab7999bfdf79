//! Answers the questions of an idle client without loading its account.

use account_store::tables;
use mailstore::emails::{Selection, Snapshot, State, States};
use mailstore::{AccountId, StoreError};
use mailstore_engine::read;

use crate::service::{EmailService, MANY_EMAILS};

/// Set in a state that only signals a change. No number of the log is that high.
const PROVISIONAL: u64 = 1 << 63;

impl EmailService {
    /// Returns `None` if the account has a view, or the selection needs one.
    pub(crate) async fn without_view(
        &self,
        account: AccountId,
        selection: &Selection,
    ) -> Result<Option<Snapshot>, StoreError> {
        if !selection.emails.is_empty() || !selection.threads.is_empty() || self.views.lock().has(account) {
            return Ok(None);
        }
        let kept = self.views.lock().overviews.get(&account).cloned();
        let Selection {
            has_mailboxes,
            is_for_push,
            ..
        } = *selection;
        self.store
            .read_account(account, move |rows| {
                let modseq = tables::account(rows)?.modseq;
                if let Some(mut kept) = kept
                    && kept.modseq == modseq
                    && kept.states == read::email_index(rows)?.states
                {
                    kept.mailboxes.retain(|_| has_mailboxes);
                    return Ok(Some(kept));
                }
                if !is_for_push {
                    return Ok(None);
                }
                let mailboxes = read::mailboxes(rows)?;
                let messages: usize = mailboxes.iter().map(|mailbox| mailbox.messages as usize).sum();
                let arrivals: u64 = mailboxes
                    .iter()
                    .filter_map(|mailbox| mailbox.uid_next)
                    .map(|uid| u64::from(uid.get()))
                    .sum();
                let changed = State(PROVISIONAL | modseq.0);
                let states = States {
                    mailbox: changed,
                    thread: changed,
                    email: changed,
                    delivery: State(PROVISIONAL | arrivals),
                };
                Ok((messages >= MANY_EMAILS).then(|| Snapshot {
                    states,
                    modseq,
                    ..Snapshot::default()
                }))
            })
            .await
    }
}
