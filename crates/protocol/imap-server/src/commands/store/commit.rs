//! Commits a STORE, in one log entry with the adjacent ones that have already arrived.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use imap_wire::command::{Addressing, CommandBody, Store};
use mailstore::command::{BatchedStore, MessageCommand};
use mailstore::flags::FlagBits;
use mailstore::reply::Stored;
use mailstore::{ModSeq, Rejection, Reply, StoreError, Uid};

use crate::cache::snapshot::Snapshot;
use crate::commands::limit::{self, Cut};
use crate::commands::{message_set, pipeline, unexpected_reply};
use crate::completion::Failure;
use crate::connection::Connection;
use crate::convert;
use crate::session::selected::Expunges;

/// What the storage has answered to the STOREs that still lack their responses.
pub(in crate::commands) struct Outcomes {
    pub(super) before: Before,
    /// Each command's result, and where the message limit has cut its set.
    pub(super) queue: VecDeque<(Result<Stored, StoreError>, Option<Cut>)>,
}

/// The mailbox as the client knows it before the next response.
pub(super) struct Before {
    /// The mailbox before the first STORE.
    pub(super) view: Arc<Snapshot>,
    /// Up to this MODSEQ, the only changes since `view` are those of earlier STOREs of the batch.
    pub(super) modseq: ModSeq,
    /// The flags that those have left.
    stored: BTreeMap<Uid, FlagBits>,
}

impl Before {
    pub(super) fn flags(&self, uid: Uid) -> Option<FlagBits> {
        self.stored.get(&uid).copied().or_else(|| Some(self.view.view().get(uid)?.flags))
    }

    /// Moves past a STORE of a batch.
    pub(super) fn advance(&mut self, stored: &Stored) {
        if stored.previous == self.modseq {
            self.modseq = stored.modseq;
        }
        self.stored.extend(stored.states.iter().map(|state| (state.uid, state.flags)));
    }
}

/// Sends pending updates, and commits the current command and perhaps some that follow it. The first outcome is its own.
pub(super) async fn commit(connection: &mut Connection, store: &Store) -> Result<Outcomes, Failure> {
    connection.writable()?;
    if store.unchanged_since.is_some() {
        connection.enable_condstore(expunges_for(store.addressing)).await?;
    }
    // Report other sessions' changes first: afterwards they would be indistinguishable from this one.
    let view = connection.sync_view(expunges_for(store.addressing)).await?;
    let (first, cut) = resolve(connection, store)?;
    let mut queue = VecDeque::new();
    let batch = batch_from(connection, &view, store.addressing, &first, cut);
    if let Some((stores, cuts)) = batch {
        let results = submit_batch(connection, stores).await?;
        queue.extend(results.into_iter().zip(cuts));
    }
    if queue.is_empty() {
        let command = first.in_mailbox(connection.selected()?.mailbox);
        let Reply::Stored(stored) = submit(connection, command).await?? else {
            return Err(unexpected_reply());
        };
        queue.push_back((Ok(stored), cut));
    }
    Ok(Outcomes { before: Before { modseq: view.modseq(), view, stored: BTreeMap::new() }, queue })
}

/// Expunges may be sent during UID STORE; otherwise sequence numbers must stay stable.
fn expunges_for(addressing: Addressing) -> Expunges {
    match addressing {
        Addressing::Sequence => Expunges::Held,
        Addressing::Uid => Expunges::Sent,
    }
}

fn resolve(connection: &Connection, store: &Store) -> Result<(BatchedStore, Option<Cut>), Failure> {
    let mut uids = message_set::resolve(connection.login()?, &store.set, store.addressing.into())?;
    let cut = limit::cut(connection, &mut uids);
    let resolved = BatchedStore {
        uids,
        operation: convert::flag_operation(store.action),
        flags: convert::named_flags(&store.flags),
        unchanged_since: store.unchanged_since.map(convert::modseq),
    };
    Ok((resolved, cut))
}

/// Returns the current command with those that can share its entry, if there are any. No update may be due between two of them,
/// as it is after a new keyword or the enabling of CONDSTORE, in a virtual mailbox, and for a search context.
fn batch_from(
    connection: &Connection,
    view: &Snapshot,
    addressing: Addressing,
    first: &BatchedStore,
    cut: Option<Cut>,
) -> Option<(Vec<BatchedStore>, Vec<Option<Cut>>)> {
    let mailbox = view.mailbox();
    let can_join = |store: &BatchedStore| {
        store.flags.keywords.iter().all(|keyword| mailbox.keywords.contains(keyword))
            && (store.unchanged_since.is_none() || connection.session.enabled.condstore)
    };
    let has_contexts = connection.session.selected()?.contexts.get(0).is_some();
    if mailbox.is_virtual || has_contexts || !can_join(first) {
        return None;
    }
    let mut stores = vec![first.clone()];
    let mut cuts = vec![cut];
    for body in pipeline::arrived(connection, addressing) {
        let CommandBody::Store(next) = body else { break };
        let Some((store, cut)) = resolve(connection, &next).ok().filter(|(store, _)| can_join(store)) else {
            break;
        };
        stores.push(store);
        if !BatchedStore::fit_one_entry(&stores) {
            stores.pop();
            break;
        }
        cuts.push(cut);
    }
    (stores.len() > 1).then_some((stores, cuts))
}

/// Returns the results of the first commands. The others have not been applied, and never will be.
async fn submit_batch(
    connection: &mut Connection,
    stores: Vec<BatchedStore>,
) -> Result<Vec<Result<Stored, StoreError>>, Failure> {
    let count = stores.len();
    let mailbox = connection.selected()?.mailbox;
    let batch = MessageCommand::StoreBatch { mailbox, stores };
    let results: Vec<Result<Stored, StoreError>> = match submit(connection, batch).await? {
        Ok(Reply::StoredBatch(results)) => results.into_iter().map(Ok).collect(),
        Ok(_) => return Err(unexpected_reply()),
        Err(StoreError::Rejected(rejection)) if rejection != Rejection::OutcomeUnknown => {
            vec![Err(rejection.into())]
        }
        // The entry may yet be applied. If one of its commands succeeded in a second attempt, it could then undo a later one.
        Err(error) => vec![Err(error); count],
    };
    let answered = results.len();
    if answered < count {
        tracing::debug!(
            mailbox = mailbox.0,
            count,
            answered,
            "a batch of STOREs ended early; submitting the rest again"
        );
    }
    Ok(results)
}

async fn submit(
    connection: &mut Connection,
    command: MessageCommand,
) -> Result<Result<Reply, StoreError>, Failure> {
    let store = connection.store()?;
    connection.commit_in_progress(store.change_messages(command)).await
}
