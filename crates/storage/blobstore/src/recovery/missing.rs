//! Finds the segments that are missing or cut short, as after an incomplete copy.
//!
//! Three records show that, so that one survives the loss of the others: a segment's index file, which exists from its creation
//! until just before its removal; the position of the checkpoint; and a file with the number of the newest segment.

use std::collections::{BTreeMap, BTreeSet};

use disk::{Disk, DiskPath};

use super::{DamagedRange, SegmentFile};
use crate::atomic_replace::replace;
use crate::index::Checkpoint;
use crate::read::read_bytes;
use crate::segment_index::{IndexFiles, parse_index_name};
use crate::{Result, SegmentId};

/// This name sorts before the segments, so that a copy in the order of names has the file.
const NEWEST_FILE: &str = "0-newest";

/// Records a new segment, unless the disk is full.
pub(crate) fn record_newest(disk: &dyn Disk, dir: &DiskPath, segment: SegmentId) -> disk::Result<()> {
    let written = replace(disk, dir, NEWEST_FILE, |file| {
        file.write_all_at(&[segment.0, !segment.0].map(u64::to_le_bytes).concat(), 0)?;
        file.sync_data()
    });
    match written {
        Err(disk::Error::NoSpace { .. }) => Ok(()),
        written => written,
    }
}

/// Returns the recorded segment, unless its file is missing or damaged.
fn recorded_newest(disk: &dyn Disk, dir: &DiskPath) -> Option<SegmentId> {
    let file = disk.open(&dir.join(NEWEST_FILE).ok()?).ok()?;
    let bytes = read_bytes(&*file, 0, 16).ok()??;
    let id = u64::from_le_bytes(*bytes.first_chunk()?);
    let inverse = u64::from_le_bytes(*bytes.last_chunk()?);
    (id == !inverse).then_some(SegmentId(id))
}

/// Returns the segments that are missing or cut short, in ascending order, and what the latter have lost.
pub(super) fn find(
    files: &IndexFiles<'_>,
    names: &[String],
    candidates: &BTreeMap<SegmentId, SegmentFile>,
    checkpoint: Option<&Checkpoint>,
) -> Result<(Vec<SegmentId>, Vec<DamagedRange>)> {
    let reached = checkpoint.map(|checkpoint| checkpoint.position.0);
    let reached = reached.max(recorded_newest(files.disk, files.dir));
    let mut missing: BTreeSet<_> =
        reached.filter(|reached| Some(reached) > candidates.keys().next_back()).into_iter().collect();
    let mut truncated = Vec::new();
    for segment in names.iter().filter_map(|name| parse_index_name(name)) {
        if let Some(file) = candidates.get(&segment) {
            if file.header.is_none() {
                // The checkpoint has confirmed its length.
                continue;
            }
            let offset = file.len;
            let len = files.truncated_bytes(segment, file.len)?;
            if len == 0 {
                continue;
            }
            truncated.push(DamagedRange { segment, offset, len });
        }
        missing.insert(segment);
    }
    Ok((missing.into_iter().collect(), truncated))
}
