//! Keeps a thief out of an account that is created from a state in which they still had access.

use account_store::tables;
use backup::AccountState;
use mailstore::account::Credentials;
use mailstore::command::{AccountCommand, Command, Entry, Subject};
use mailstore::support::SupportCommand;
use mailstore::{AccountId, StoreError};
use mailstore_engine::rows::MemoryRows;
use mailstore_engine::{apply, read};

use super::Restorer;
use super::target::Target;

impl Restorer {
    /// Secures a saved state, without a password, if its account has been secured since.
    pub(super) async fn repeat_securing(
        &self,
        state: &mut AccountState,
        target: &mut Target,
        is_copy: bool,
    ) -> Result<(), StoreError> {
        let saved = tables::account(&state.rows)?;
        let secured = read::safeguards(&self.newest_rows(saved.id).await)?.secured;
        if secured <= read::safeguards(&state.rows)?.secured {
            return Ok(());
        }
        // Queued mail would get UIDs under which clients know other messages.
        if is_copy || !read::has_outgoing(&state.rows)? {
            let secure = SupportCommand::Secure {
                credentials: Some(Credentials::default()),
                is_temporary: false,
            };
            let entry = Entry {
                subject: Subject::Account(saved.id),
                request: None,
                time: state.as_of,
                command: Command::Account(AccountCommand::Support(secure)),
                inline_blobs: Vec::new(),
                policy: None,
            };
            apply(&mut state.rows, u64::MAX, &entry)?;
        }
        if tables::account(&state.rows)?.credentials_version == saved.credentials_version {
            return Err(StoreError::limit(
                "the account was secured later, and cannot be recreated as it was; restore it --to an existing account",
            ));
        }
        target.note("the account was secured later, so it gets no password and nothing of its inventory; set a password");
        Ok(())
    }

    /// Returns the rows in the cluster, or else the last in the backup. They are empty if neither can be read.
    async fn newest_rows(&self, id: AccountId) -> MemoryRows {
        match self.current_rows(id).await {
            Ok(rows) if tables::account(&rows).is_ok() => rows,
            _ if self.at.is_none() => MemoryRows::default(),
            _ => self
                .repository
                .account_at(id, None)
                .await
                .map(|(last, _)| last.rows)
                .unwrap_or_default(),
        }
    }
}
