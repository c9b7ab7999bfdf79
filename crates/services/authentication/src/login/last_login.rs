//! Records the logins to an account, with at most one entry a day of each kind, and gives its messages new UIDs or MODSEQs after a takeover.

use std::time::Duration;

use account_store::AccountStore;
use async_trait::async_trait;
use bytes::Bytes;
use mailstore::StoreError;
use mailstore::border::AccountMarks;
use mailstore::command::{AccountCommand, Command, Subject};
use mailstore::last_use::RECORD_INTERVAL;
use mailstore::login::LoginChange;
use mailstore::numbering::NumberingCommand;
use mailstore::ports::{Login, SaslExchange, SaslOutcome};
use mailstore_engine::read;

/// How long a login waits for its record.
const WAIT_MAX: Duration = Duration::from_secs(1);

/// An exchange whose success is recorded. A failure to do so does not fail the login.
pub(super) struct Recorded {
    pub(super) store: AccountStore,
    pub(super) attempt: super::Attempt,
    pub(super) exchange: Box<dyn SaslExchange>,
}

#[async_trait]
impl SaslExchange for Recorded {
    async fn respond(&mut self, message: Bytes) -> Result<SaslOutcome, StoreError> {
        let outcome = self.exchange.respond(message).await?;
        Box::pin(self.attempt.count(&self.store, &outcome)).await;
        if let SaslOutcome::Success { login, .. } = &outcome
            && !matches!(tokio::time::timeout(WAIT_MAX, record(&self.store, login)).await, Ok(Ok(())))
        {
            tracing::debug!(account = %login.account, "failed to record a login; it is recorded as a use in the background");
            self.store.note_use(login.account);
        }
        Ok(outcome)
    }
}

async fn record(store: &AccountStore, login: &Login) -> Result<(), StoreError> {
    let account = login.account;
    if login.master.is_some() {
        store.raise_modseqs(account).await?;
        return store.record_use(account).await;
    }
    let now = store.steady_now();
    let due = store.read_account(account, move |rows| {
        // A user of a backend may have no account.
        let is_due = match read::last_login(rows)? {
            Some(last) => last.after(RECORD_INTERVAL) <= now,
            None => read::is_active(rows)?,
        };
        let marks = read::account(rows)?.map(|found| found.marks);
        Ok((is_due, marks.unwrap_or_default()))
    });
    let (is_due, marks) = due.await?;
    if marks.has(AccountMarks::NEEDS_NEW_MODSEQS) {
        store.raise_modseqs(account).await?;
    }
    let renumber = marks
        .has(AccountMarks::NEEDS_RENUMBERING)
        .then_some(AccountCommand::Numbering(NumberingCommand::Renumber));
    let record_login = is_due.then_some(AccountCommand::ChangeLogin(LoginChange::RecordLogin(now)));
    for command in [renumber, record_login].into_iter().flatten() {
        store.propose_for(Subject::Account(account), None, Command::Account(command)).await?;
    }
    Ok(())
}
