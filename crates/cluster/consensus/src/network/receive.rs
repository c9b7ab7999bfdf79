//! Receives the chunks of a snapshot.

use std::sync::Arc;

use super::messages::{self, WireChunk};
use crate::Error;
use crate::snapshot::{IncomingSnapshot, SnapshotHandle, SnapshotStore};
use crate::types::Vote;

/// The snapshot that a replica is receiving. A new transfer replaces an abandoned one.
#[derive(Default)]
pub(crate) struct SnapshotReceiver {
    current: Option<Transfer>,
}

struct Transfer {
    sender: u64,
    transfer: u64,
    next: u64,
    incoming: IncomingSnapshot,
}

/// The result of receiving a chunk.
pub(super) enum Received {
    /// More chunks follow.
    Partial,
    /// The snapshot is complete and durable.
    Complete(Vote, SnapshotHandle),
}

impl SnapshotReceiver {
    /// Accepts a chunk. An error aborts the transfer, which must then restart.
    pub(super) fn take(&mut self, chunk: WireChunk, store: &Arc<SnapshotStore>) -> Result<Received, Error> {
        let current = self.current.take();
        let mut transfer = match current {
            _ if chunk.sequence == 0 => Transfer::begin(&chunk, store)?,
            Some(transfer) if transfer.is_followed_by(&chunk) => transfer,
            Some(_) | None => return Err(malformed("a snapshot chunk is missing")),
        };
        transfer.next += 1;
        if chunk.ends {
            let vote = messages::required_vote(chunk.vote).map_err(|error| malformed(&error.to_string()))?;
            return Ok(Received::Complete(vote, transfer.incoming.finish()?));
        }
        if chunk.batch.is_empty() {
            transfer.incoming = transfer.incoming.add(&chunk.bytes, chunk.completes)?;
        }
        for part in &chunk.batch {
            transfer.incoming = transfer.incoming.add(part, true)?;
        }
        self.current = Some(transfer);
        Ok(Received::Partial)
    }
}

impl Transfer {
    fn begin(chunk: &WireChunk, store: &Arc<SnapshotStore>) -> Result<Self, Error> {
        let WireChunk { sender, transfer, .. } = *chunk;
        Ok(Self { sender, transfer, next: 0, incoming: IncomingSnapshot::begin(Arc::clone(store))? })
    }

    fn is_followed_by(&self, chunk: &WireChunk) -> bool {
        (self.sender, self.transfer, self.next) == (chunk.sender, chunk.transfer, chunk.sequence)
    }
}

fn malformed(detail: &str) -> Error {
    Error::Malformed { detail: detail.to_owned() }
}
