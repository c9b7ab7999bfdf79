//! Sets `\Seen` on the messages whose body is fetched (RFC 3501 §6.4.5), but only once their content has been read: a client that
//! fetches unseen mail would never ask again for one that it did not get.

use mailstore::command::MessageCommand;
use mailstore::flags::{FlagBits, FlagOperation, NamedFlags, SystemFlag};
use mailstore::message::MessageState;
use mailstore::reply::Stored;
use mailstore::rights::Rights;
use mailstore::{Rejection, Reply, StoreError, Uid, UidSet};

use super::FetchJob;
use crate::commands::unexpected_reply;
use crate::completion::Failure;
use crate::connection::Connection;
use crate::session::selected::Selected;

/// The flag changes of one FETCH.
#[derive(Default)]
pub(super) struct Marking {
    /// The requested messages that were unseen.
    unseen: UidSet,
    /// The commit for the messages that are being sent, with its states in ascending UID order.
    marked: Option<Stored>,
    /// Messages that were too large to read ahead, and have been sent without the flag.
    streamed: UidSet,
}

impl Marking {
    /// Marks nothing after EXAMINE, or if the user lacks the right (RFC 4314 §4).
    pub(super) fn of(selected: &Selected, job: &FetchJob, uids: &UidSet) -> Self {
        let mut marking = Self::default();
        if let (Some(view), true) = (&job.view, job.plan.sets_seen && selected.may(Rights::SEEN)) {
            let states = uids.ranges().flat_map(|(first, last)| view.view().range(first, last));
            let unseen = states.filter(|state| !state.flags.has(SystemFlag::Seen));
            marking.unseen.extend(unseen.map(|state| state.uid));
        }
        marking
    }

    /// Returns whether the FETCH changes any flag.
    pub(super) fn is_needed(&self) -> bool {
        !self.unseen.is_empty()
    }

    /// Returns the state of a message that [`mark`](Self::mark) has just changed.
    pub(super) fn state(&self, uid: Uid) -> Option<MessageState> {
        let states = &self.marked.as_ref()?.states;
        let index = states.binary_search_by_key(&uid, |state| state.uid).ok()?;
        states.get(index).copied()
    }

    /// Marks messages whose content is in memory, in one commit.
    pub(super) async fn mark(&mut self, connection: &mut Connection, loaded: &UidSet) -> Result<(), Failure> {
        self.marked = commit(connection, loaded.intersection(&self.unseen)).await?;
        Ok(())
    }

    /// Records that the responses for those messages are written.
    pub(super) fn record_reported(&mut self, selected: &mut Selected) {
        // Another session may have given them a keyword that the responses could not name, so then they are reported again.
        let has_keyword = |state: &MessageState| state.flags.keyword_indexes().next().is_some();
        let is_uncertain =
            |marked: &Stored| selected.resume_point.is_overtaken() && marked.states.iter().any(has_keyword);
        if let Some(marked) = self.marked.take().filter(|marked| !is_uncertain(marked)) {
            selected.record_own_change(&marked);
        }
    }

    /// Records that a message was sent as it was read.
    pub(super) fn record_streamed(&mut self, uid: Uid) {
        if self.unseen.contains(uid) {
            self.streamed.insert(uid);
        }
    }

    /// Marks the messages that were sent as they were read, and returns whether there is a change to report.
    pub(super) async fn mark_streamed(&mut self, connection: &mut Connection) -> Result<bool, Failure> {
        Ok(commit(connection, std::mem::take(&mut self.streamed)).await?.is_some())
    }
}

async fn commit(connection: &mut Connection, uids: UidSet) -> Result<Option<Stored>, Failure> {
    if uids.is_empty() {
        return Ok(None);
    }
    let command = MessageCommand::Store {
        mailbox: connection.selected()?.mailbox,
        uids,
        operation: FlagOperation::Add,
        flags: NamedFlags { system: FlagBits::system(SystemFlag::Seen), keywords: Vec::new() },
        unchanged_since: None,
    };
    let mut stored = match connection.store()?.change_messages(command).await {
        Ok(Reply::Stored(stored)) => stored,
        Ok(_) => return Err(unexpected_reply()),
        // RFC 4314 §4: the fetch proceeds even if the right was revoked.
        Err(StoreError::Rejected(Rejection::NotPermitted)) => return Ok(None),
        Err(error) => return Err(error.into()),
    };
    connection.selected_mut()?.resume_point.record_commit(&stored);
    stored.states.sort_unstable_by_key(|state| state.uid);
    Ok(Some(stored))
}
