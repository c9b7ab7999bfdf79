//! Disaster recovery for a group that has permanently lost its quorum.

use bytes::Bytes;
use tokio::sync::oneshot;
use wal::{Log, LogPosition, Term};

use crate::history::SavedOrigins;
use crate::log_store::encode_vote;
use crate::types::{EntryPayload, Host, Membership, Vote};
use crate::{Error, NodeId, ReplicaId, Result, wire};

/// See [`crate::Groups::force_single_voter`].
pub(crate) async fn force_single_voter(
    log: &Log,
    node: NodeId,
    replica: ReplicaId,
    term_min: u64,
) -> Result<bool> {
    let log = log.group(wal::GroupId(replica.0));
    let state = log.state()?;
    let Some(last) = state.last.or(state.purged) else {
        return Ok(false);
    };
    let members = [(replica, Host { node })];
    let alone = Membership::new(vec![[replica].into()], std::collections::BTreeMap::from(members));
    let alone = alone.map_err(|error| Error::Membership { detail: error.to_string() })?;
    let known = state.vote.map_or(last.term, |vote| vote.term.max(last.term));
    let term = term_min.max(known.0 + 1);
    // The log writes in order, so the entry's callback covers the vote too.
    let vote = encode_vote(&Vote::new(term, replica), &SavedOrigins::default());
    log.save_vote(vote, Box::new(drop))?;
    let entry = wal::Entry {
        position: LogPosition { term: Term(term), index: last.index.next(), id: Bytes::new() },
        payload: wire::encode_payload(&EntryPayload::Membership(alone)),
    };
    let (written, outcome) = oneshot::channel();
    let report = move |result| {
        // A caller that stopped waiting retries.
        let _ = written.send(result);
    };
    log.append([entry], Box::new(report))?;
    outcome.await.unwrap_or(Err(wal::Error::Closed))?;
    Ok(true)
}
