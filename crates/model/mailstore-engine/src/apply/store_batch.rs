//! Pipelined STOREs in one entry. Each has its own MODSEQ, history item, webhook events and IMAPSIEVE events, as if it had an entry
//! to itself.

use mailstore::command::{BatchedStore, Command};
use mailstore::error::Rejection;
use mailstore::ids::MailboxId;
use mailstore::policy::EntryPolicy;
use mailstore::reply::Reply;

use super::Abort;
use super::series::{Series, without_guard};
use super::workspace::Workspace;

pub(super) fn run(
    work: &mut Workspace<'_>,
    mailbox: MailboxId,
    stores: &[BatchedStore],
    policy: Option<&EntryPolicy>,
) -> Result<Reply, Abort> {
    if !BatchedStore::fit_one_entry(stores) {
        return Err(Rejection::TooManyMessages.into());
    }
    let policy = policy.map(without_guard);
    let mut series = Series::begin(work);
    let mut results = Vec::with_capacity(stores.len());
    for store in stores {
        let command = Command::Message(store.clone().in_mailbox(mailbox));
        let outcome = series.run(&command, policy.as_ref(), |step| {
            step.trigger = work.trigger;
            step.has_remedies = work.has_remedies;
            step.is_clock_doubted = work.is_clock_doubted;
        });
        match outcome {
            Ok(Reply::Stored(stored)) => results.push(stored),
            Ok(_) => unreachable!("invariant: a STORE replies with its result"),
            Err(Abort::Rejected(_)) if !results.is_empty() => break,
            Err(abort) => return Err(abort),
        }
    }
    series.finish(work)?;
    Ok(Reply::StoredBatch(results))
}
