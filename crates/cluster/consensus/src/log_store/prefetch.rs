//! Bounds the memory of committed entries that wait to be applied.
//!
//! openraft reads them ahead of the state machine, and limits their number but not their size. A follower that catches up
//! could thus hold its whole log. Commands beyond the bound stay in the log, and are read again when their turn comes.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::OwnedSemaphorePermit;

use super::LogStore;
use crate::types::{Entry, EntryPayload};

/// The most bytes of commands that one replica reads ahead, unless a single one is larger.
pub(super) const BYTES_MAX: usize = 4 * 1024 * 1024;

/// How a command that was read ahead is held.
#[derive(Clone)]
pub(crate) enum Prefetch {
    /// In memory, within the bound.
    Held { _room: Arc<OwnedSemaphorePermit> },
    /// Only in the log.
    Deferred { log: Arc<LogStore>, bytes: usize },
}

impl LogStore {
    /// Counts entries towards the bound, or drops the bytes of their commands if they do not fit.
    pub(super) fn prefetch(&self, entries: &mut [Entry]) {
        let bytes = entries.iter().map(size).sum::<usize>().min(BYTES_MAX);
        let permits = u32::try_from(bytes).expect("invariant: the bound fits");
        let room = Arc::clone(&self.prefetch_room).try_acquire_many_owned(permits);
        let room = room.map(Arc::new).map_err(|_| Arc::new(self.clone()));
        for entry in entries {
            if let EntryPayload::Normal(command) = &mut entry.payload {
                command.prefetch = Some(match room.clone() {
                    Ok(room) => Prefetch::Held { _room: room },
                    Err(log) => Prefetch::Deferred {
                        log,
                        bytes: std::mem::replace(&mut command.bytes, Bytes::new()).len(),
                    },
                });
            }
        }
    }
}

/// Returns the size of an entry's command, wherever it is.
pub(crate) fn size(entry: &Entry) -> usize {
    match &entry.payload {
        EntryPayload::Normal(command) => deferred(entry).map_or(command.bytes.len(), |(_, bytes)| bytes),
        EntryPayload::Blank | EntryPayload::Membership(_) => 0,
    }
}

/// Returns consecutive entries with all their commands in memory.
pub(crate) async fn complete(entries: Vec<Entry>) -> io::Result<Vec<Entry>> {
    let (Some((log, _)), Some(first), Some(last)) =
        (entries.iter().find_map(deferred), entries.first(), entries.last())
    else {
        return Ok(entries);
    };
    let range = first.log_id.index..=last.log_id.index;
    let read = log.entries(range.clone(), usize::MAX).await?;
    let id = |entry: &Entry| entry.log_id;
    if read.iter().map(id).eq(entries.iter().map(id)) {
        Ok(read)
    } else {
        Err(io::Error::other(format!(
            "the committed entries {range:?} have left the log before they were applied"
        )))
    }
}

fn deferred(entry: &Entry) -> Option<(&LogStore, usize)> {
    let EntryPayload::Normal(command) = &entry.payload else {
        return None;
    };
    match command.prefetch.as_ref()? {
        Prefetch::Held { .. } => None,
        Prefetch::Deferred { log, bytes } => Some((log, *bytes)),
    }
}
