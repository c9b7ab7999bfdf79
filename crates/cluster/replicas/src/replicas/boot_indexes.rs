//! Keeps where the logs ended at the machine's boot. A slow clock gives later entries the same times as the last ones before it.

use std::collections::BTreeMap;
use std::sync::Arc;

use mailstore::GroupId;
use mailstore::time::Timestamp;
use prost::Message;

use super::checksummed_file::ChecksummedFile;
use super::{Replicas, StartError};

const FILE: ChecksummedFile = ChecksummedFile::new("boot-indexes", b"fboots-1");

#[derive(Clone, PartialEq, Message)]
struct Saved {
    #[prost(uint64, tag = "1")]
    since: u64,
    #[prost(btree_map = "uint32, uint64", tag = "2")]
    indexes: BTreeMap<u32, u64>,
}

impl Replicas {
    /// Returns the `ends` of the first process whose clock was unproven `since` this time.
    pub async fn boot_indexes(
        &self,
        since: Timestamp,
        ends: &BTreeMap<GroupId, u64>,
    ) -> Result<BTreeMap<GroupId, u64>, StartError> {
        let disk = Arc::clone(&self.inner.disk);
        let read = self.inner.blocking.run(move || FILE.read_message::<Saved>(&*disk));
        match read.await.map_err(StartError::PersistInterrupted)? {
            Ok(Some(saved)) if saved.since == since.0 => {
                Ok(saved.indexes.into_iter().map(|(group, index)| (GroupId(group), index)).collect())
            }
            Err(error) if !error.is_damage() => Err(error),
            Ok(_) | Err(_) => {
                let indexes = ends.iter().map(|(group, index)| (group.0, *index)).collect();
                self.write_file(FILE, Saved { since: since.0, indexes }.encode_to_vec()).await?;
                Ok(ends.clone())
            }
        }
    }
}
