//! Changes that a test schedules to race with a session's next call.

use mailstore::command::{Command, MessageCommand};
use mailstore::flags::{FlagBits, FlagOperation, NamedFlags};
use mailstore::ports::Caller;
use mailstore::{StoreError, Uid, UidSet};

use super::MemoryStore;

impl MemoryStore {
    /// Applies any racing change that is scheduled before this command.
    pub(super) fn apply_racing_change(&self, caller: &Caller, command: &Command) -> Result<(), StoreError> {
        let racing = self.state.lock().racing_change.take();
        if let Some(racing) = racing {
            self.apply(caller.owner, None, racing)?;
        }
        let Command::Message(MessageCommand::Store { mailbox, .. }) = command else {
            return Ok(());
        };
        let Some(flag) = self.state.lock().racing_flag.take() else {
            return Ok(());
        };
        let racing = MessageCommand::Store {
            mailbox: *mailbox,
            uids: UidSet::range(Uid::MIN, Uid::MAX),
            operation: FlagOperation::Add,
            flags: NamedFlags { system: FlagBits::system(flag), keywords: Vec::new() },
            unchanged_since: None,
        };
        self.apply(caller.owner, None, Command::Message(racing)).map(drop)
    }

    /// Applies any racing change that is scheduled before the next search.
    pub(super) fn apply_racing_search(&self, caller: &Caller) -> Result<(), StoreError> {
        let racing = self.state.lock().racing_search.take();
        racing.map_or(Ok(()), |command| self.apply(caller.owner, None, command).map(drop))
    }
}
