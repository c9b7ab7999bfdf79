//! Completes a takeover that has [kept the clients' caches](NumberingCommand::KeepCaches).

use mailstore::border::AccountMarks;
use mailstore::command::{AccountCommand, Command, Subject};
use mailstore::numbering::NumberingCommand;
use mailstore::{AccountId, StoreError};
use mailstore_engine::read;

use crate::store::AccountStore;

/// Messages that one entry changes, while the other accounts of its group wait.
const MESSAGES_PER_ENTRY: u32 = 250_000;

impl AccountStore {
    /// Gives the messages of a locally led account new modification sequences, if a takeover has left that to do. A call that is
    /// cancelled keeps its progress.
    pub async fn raise_modseqs(&self, account: AccountId) -> Result<(), StoreError> {
        loop {
            let is_due = self.read_account(account, |rows| {
                Ok(read::account(rows)?.is_some_and(|found| found.marks.has(AccountMarks::NEEDS_NEW_MODSEQS)))
            });
            if !is_due.await? {
                return Ok(());
            }
            tracing::debug!(%account, "raising the MODSEQ of messages after a takeover");
            let command = AccountCommand::Numbering(NumberingCommand::RaiseModSeqs {
                messages_max: MESSAGES_PER_ENTRY,
            });
            self.propose_for(Subject::Account(account), None, Command::Account(command)).await?;
        }
    }
}
