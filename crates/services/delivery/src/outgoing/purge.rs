//! Empties the queue of an account that is being purged.
//!
//! Suspension and removal hold the mail for the smarthost, because the account may return. Its purge ends the hold: mail that was
//! accepted for other recipients is sent or bounced, and only the account's own mail is discarded. The data is deleted afterwards.

use account_store::tables;
use mailstore::account::AccountState;
use mailstore::border::BorderCommand;
use mailstore::command::{AccountCommand, Command, Subject};
use mailstore::outgoing::{Outgoing, QueueRemoval};
use mailstore::time::Timestamp;
use mailstore::{AccountId, StoreError};
use mailstore_engine::read;
use mailstore_engine::rows::ReadRows;

use super::Outbox;

/// Number of entries that are read at once. Each may include inline content.
const PAGE_MESSAGES: usize = 64;
/// The state that [`BorderCommand::EndRetention`] leaves, from which no account returns.
const BEING_PURGED: AccountState = AccountState::Removed { purge_after: Timestamp(0) };

/// Whether the state of an account holds its mail for the smarthost.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Hold {
    None,
    InForce,
    /// The account's purge has begun at this time.
    EndedByPurge(Timestamp),
}

impl Hold {
    pub(super) fn read(rows: &dyn ReadRows) -> Result<Self, StoreError> {
        if !read::is_outgoing_held(rows)? {
            Ok(Self::None)
        } else if read::account(rows)?.is_some_and(|account| account.state == BEING_PURGED) {
            // Each change of the state is one of access.
            Ok(Self::EndedByPurge(read::safeguards(rows)?.access_changed.unwrap_or_default()))
        } else {
            Ok(Self::InForce)
        }
    }

    /// Begins the lifetime of an entry no earlier than the end of the hold.
    pub(super) fn discount(self, outgoing: &mut Outgoing) {
        if let Self::EndedByPurge(time) = self {
            outgoing.lifetime_start = outgoing.lifetime_start.max(time);
        }
    }
}

impl Outbox {
    /// Ends the hold on the queue of an account whose retention period is over, and discards its own mail.
    pub async fn release_for_purge(&self, account: AccountId) -> Result<(), StoreError> {
        let now = self.store.environment().expiry_now();
        let is_due = self.store.read_account(account, move |rows| {
            let state = tables::account(rows)?.state;
            let is_over = matches!(state, AccountState::Removed { purge_after } if purge_after <= now);
            Ok(is_over && read::has_outgoing(rows)? && Hold::read(rows)? == Hold::InForce)
        });
        if is_due.await? {
            let end = Command::Account(AccountCommand::Border(BorderCommand::EndRetention));
            self.store.propose_for(Subject::Account(account), None, end).await?;
            tracing::info!(%account, "released the outgoing queue of an account that is due to be purged");
        }
        self.discard_own(account).await
    }

    /// Discards the mail that an account has written itself, if its purge has begun.
    pub async fn discard_own(&self, account: AccountId) -> Result<(), StoreError> {
        let mut after = None;
        let mut discarded = 0_u32;
        loop {
            let page = self.store.read_account(account, move |rows| match Hold::read(rows)? {
                Hold::EndedByPurge(_) => Ok(read::outgoing_after(rows, after, PAGE_MESSAGES)?),
                Hold::None | Hold::InForce => Ok(Vec::new()),
            });
            let page = page.await?;
            let Some(last) = page.last() else { break };
            after = Some(last.number);
            for outgoing in &page {
                if outgoing.mail.is_own() {
                    self.remove(account, outgoing.number, QueueRemoval { report: false, discard: true })
                        .await?;
                    discarded += 1;
                }
            }
        }
        if discarded > 0 {
            tracing::warn!(%account, discarded, "discarded the unsent messages that a purged account had written");
        }
        Ok(())
    }

    /// Returns whether an entry must not be sent, because it is the own mail of an account that is not active.
    pub(super) async fn withhold_own(
        &self,
        account: AccountId,
        outgoing: &Outgoing,
    ) -> Result<bool, StoreError> {
        if !outgoing.mail.is_own() || self.store.read_account(account, Hold::read).await? == Hold::None {
            return Ok(false);
        }
        Box::pin(self.discard_own(account)).await.map(|()| true)
    }
}
