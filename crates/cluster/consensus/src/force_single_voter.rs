//! Disaster recovery for a group that has permanently lost its quorum.

use bytes::Bytes;
use tokio::sync::oneshot;
use wal::{Log, LogPosition};

use crate::types::{EntryPayload, Host, Membership};
use crate::{Error, NodeId, ReplicaId, Result, wire};

/// See [`crate::Groups::force_single_voter`].
pub(crate) async fn force_single_voter(log: &Log, node: NodeId, replica: ReplicaId) -> Result<bool> {
    let log = log.group(wal::GroupId(replica.0));
    let state = log.state()?;
    let Some(last) = state.last.or(state.purged) else {
        return Ok(false);
    };
    let members = [(replica, Host { node })];
    let alone = Membership::new(vec![[replica].into()], std::collections::BTreeMap::from(members));
    let alone = alone.map_err(|error| Error::Membership {
        detail: error.to_string(),
    })?;
    let entry = wal::Entry {
        position: LogPosition {
            term: last.term,
            index: last.index.next(),
            id: Bytes::new(),
        },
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
