//! Pipelined STOREs in one entry. Each has its own MODSEQ, history item, webhook events and IMAPSIEVE events, as if it had an entry
//! to itself. A command reads only stored rows, so each gets a workspace on top of the rows of those before it.

use mailstore::command::{BatchedStore, Command};
use mailstore::error::Rejection;
use mailstore::ids::MailboxId;
use mailstore::policy::{EntryPolicy, Guard};
use mailstore::reply::Reply;

use super::workspace::Workspace;
use super::{Abort, run_with_policy};
use crate::layout::key;
use crate::rows::{Overlay, Rows};

pub(super) fn run(
    work: &mut Workspace<'_>,
    mailbox: MailboxId,
    stores: &[BatchedStore],
    policy: Option<&EntryPolicy>,
) -> Result<Reply, Abort> {
    if !BatchedStore::fit_one_entry(stores) {
        return Err(Rejection::TooManyMessages.into());
    }
    // The guard has been checked for the whole entry.
    let policy = policy.map(|policy| EntryPolicy { guard: Guard::default(), ..policy.clone() });
    let mut rows = Overlay::on(work.stored());
    // The counters already have the index and the time of the entry.
    rows.put(key::COUNTERS.to_vec(), work.counters.encode());
    let mut results = Vec::with_capacity(stores.len());
    let mut effects = Vec::with_capacity(stores.len());
    for store in stores {
        let command = Command::Message(store.clone().in_mailbox(mailbox));
        let mut step = Workspace::load(&rows)?.ok_or(Rejection::NoSuchAccount)?;
        step.trigger = work.trigger;
        step.has_remedies = work.has_remedies;
        step.is_clock_doubted = work.is_clock_doubted;
        match run_with_policy(&mut step, &command, policy.as_ref()) {
            Ok(Reply::Stored(stored)) => results.push(stored),
            Ok(_) => unreachable!("invariant: a STORE replies with its result"),
            Err(Abort::Rejected(_)) if !results.is_empty() => break,
            Err(abort) => return Err(abort),
        }
        effects.push(step.take_effects());
        let changes = step.finish();
        changes.write(&mut rows)?;
    }
    work.absorb(rows.writes, effects)?;
    Ok(Reply::StoredBatch(results))
}
