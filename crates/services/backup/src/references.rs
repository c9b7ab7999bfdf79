//! Determines the live items: the rows of runs, and the bodies that rows or log entries reference.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use mailstore::BlobId;
use mailstore_engine::read;
use mailstore_engine::rows::MemoryRows;
use packs::file::{self, FileWriter, Kind, new_id};
use prost::Message;

use crate::error::{Error, Result};
use crate::log;
use crate::pack::{HashPrefix, short};
use crate::prune::Records;
use crate::repack::{ItemScan, Pack};
use crate::repository::{GroupFiles, REQUESTS_MAX};
use crate::rows::WireRows;

/// The file that caches [`LogReferences`], so that pruning reads each segment once instead of daily. A segment's path
/// determines its entries, so an outdated cache is incomplete but never wrong.
pub(crate) const LOG_REFERENCES: &str = "log-references";

/// For the path of each segment, the concatenated hash prefixes of the bodies that it references.
pub(crate) type LogReferences = BTreeMap<String, Bytes>;

/// One frame of the cache. The last frame is empty.
#[derive(Clone, PartialEq, Eq, Message)]
struct WireSegment {
    #[prost(string, tag = "1")]
    path: String,
    #[prost(bytes = "bytes", tag = "2")]
    bodies: Bytes,
}

impl GroupFiles {
    /// Returns the items that these runs and this log reference.
    pub(crate) async fn referenced(
        &self,
        records: &Records,
        log: LogReferences,
        packs: &[Pack],
    ) -> Result<HashSet<HashPrefix>> {
        let mut referenced = HashSet::new();
        for (line, run) in &records.runs {
            let run = self.run(*line, run).await?;
            referenced.extend(run.accounts.iter().flat_map(|account| &account.rows).map(short));
        }
        let mut rows = ItemScan::new(self, packs, referenced.clone());
        while let Some((_, item)) = rows.next().await? {
            referenced.extend(referenced_bodies(&decode_rows(item)?)?.iter().map(short));
        }
        if let Some(name) = rows.unread.iter().min() {
            let object = format!("item {name:032x} of group {}", self.group().0);
            return Err(Error::Missing { object });
        }
        let bodies = log.values().flat_map(|bodies| bodies.as_chunks().0);
        referenced.extend(bodies.copied().map(HashPrefix::from_be_bytes));
        Ok(referenced)
    }

    /// Returns the references of these segments, reading only those that are not cached.
    pub(crate) async fn log_references(
        &self,
        records: &Records,
        cached: &LogReferences,
    ) -> Result<LogReferences> {
        let reads = stream::iter(records.segments.clone()).map(|(line, segment)| async move {
            let path = log::path(line, &segment);
            let mut bodies = Vec::new();
            if let Some(bodies) = cached.get(&path) {
                return Ok((path, bodies.clone()));
            }
            for saved in self.segment(line, &segment).await? {
                let names = saved.entry()?.command.new_blobs();
                bodies.extend(names.iter().flat_map(|name| short(name).to_be_bytes()));
            }
            Ok((path, Bytes::from(bodies)))
        });
        reads.buffer_unordered(REQUESTS_MAX).try_collect().await
    }

    /// Returns the references of these segments, and caches them. Rebuilds a damaged or missing cache.
    pub(crate) async fn update_log_references(&self, records: &Records) -> Result<LogReferences> {
        let stored = self.get(LOG_REFERENCES).await;
        let kind = Kind::LogReferences;
        let frames = match stored.and_then(|data| Ok(file::read(self.key(), kind, LOG_REFERENCES, data)?)) {
            Err(error) if error.is_loss() => Vec::new(),
            read => read?.1,
        };
        let cached = frames.into_iter().flat_map(WireSegment::decode);
        let cached = cached.map(|segment| (segment.path, segment.bodies)).collect();
        let references = self.log_references(records, &cached).await?;
        let mut file = FileWriter::new(self.key(), kind, new_id());
        for (path, bodies) in references.clone() {
            file.add(&WireSegment { path, bodies }.encode_to_vec());
        }
        // A full destination must not keep pruning from freeing space.
        if let Err(error) = self.put(LOG_REFERENCES, file.finish(&[])).await {
            tracing::warn!(%error, "failed to cache the references of the backup's log; the next prune reads it again");
        }
        Ok(references)
    }
}

/// Returns the rows in an item.
pub(crate) fn decode_rows(item: Bytes) -> Result<MemoryRows> {
    let wire = WireRows::decode(item).map_err(|_| Error::damaged("an item", "rows"))?;
    let mut rows = MemoryRows::new();
    wire.add_to(&mut rows);
    Ok(rows)
}

/// Returns the bodies that an item's rows reference. May include bodies that the account exposes only elsewhere.
pub(crate) fn referenced_bodies(rows: &MemoryRows) -> Result<BTreeSet<BlobId>> {
    let mut bodies = BTreeSet::new();
    read::live_blobs(rows, &mut |blob| {
        bodies.insert(blob);
    })?;
    Ok(bodies)
}
