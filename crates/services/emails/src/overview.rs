//! Answers the questions of an idle client without loading its account.

use std::hash::{Hash, Hasher};
use std::sync::Arc;

use account_store::tables;
use mailstore::emails::{Scope, Selection, Snapshot, State, States};
use mailstore::mailbox::Mailbox;
use mailstore::{AccountId, StoreError};
use mailstore_engine::read;
use xxhash_rust::xxh3::Xxh3;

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
        let Selection { has_mailboxes, is_for_push, .. } = *selection;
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
                let states = provisional_states(modseq.0, mailboxes.iter().map(arrivals).sum());
                Ok((messages >= MANY_EMAILS).then(|| Snapshot { states, modseq, ..Snapshot::default() }))
            })
            .await
    }

    /// Returns the states to push to a reader, or `None` if the scope is small enough to be loaded.
    ///
    /// They are provisional even if there is a view. Otherwise loading or evicting it would change them, and the next hidden change of
    /// the owner's mailboxes would cause an event.
    pub(crate) async fn pushed_to_reader(
        &self,
        account: AccountId,
        scope: Arc<Scope>,
    ) -> Result<Option<Snapshot>, StoreError> {
        let mailboxes = self.store.read_account(account, |rows| Ok(read::mailboxes(rows)?)).await?;
        let mut visible = Xxh3::new();
        let mut messages = 0;
        let mut arrived = 0;
        for mailbox in mailboxes.iter().filter(|mailbox| scope.0.contains_key(&mailbox.id)) {
            (mailbox.id, scope.rights(mailbox.id), mailbox.name.as_str(), mailbox.special_use.0)
                .hash(&mut visible);
            if scope.shows_messages(mailbox.id) {
                (mailbox.uid_validity, mailbox.highest_modseq).hash(&mut visible);
                messages += mailbox.messages as usize;
                arrived += arrivals(mailbox);
            }
        }
        Ok((messages >= MANY_EMAILS).then(|| Snapshot {
            states: provisional_states(visible.finish(), arrived),
            ..Snapshot::default()
        }))
    }
}

/// Returns what a mailbox adds to the state of `EmailDelivery` where the account's log cannot be used: the UIDs that it has assigned.
///
/// UIDs do not tell a delivery from a move. Trash adds nothing, or every deletion would be announced as new mail (RFC 8621 §1.5).
pub(crate) fn arrivals(mailbox: &Mailbox) -> u64 {
    if mailbox.is_trash() { 0 } else { mailbox.uid_next.map_or(0, |uid| u64::from(uid.get() - 1)) }
}

fn provisional_states(version: u64, arrivals: u64) -> States {
    let changed = State(PROVISIONAL | version);
    States { mailbox: changed, thread: changed, email: changed, delivery: State(PROVISIONAL | arrivals) }
}
