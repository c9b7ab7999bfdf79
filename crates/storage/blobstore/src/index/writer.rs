//! Opens, saves and merges the files of the index.
//!
//! A new run counts once the checkpoint names it, and the runs that it replaces are removed after that. Opening removes
//! whatever a crash has left of either.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard, RwLock};

use super::layer::{Cursor, Layer};
use super::run::{Run, RunFiles, RunInfo, RunWriter};
use super::totals::Totals;
use super::{Checkpoint, Index, Position, SegmentList, State, keys_after, keys_of};
use crate::{BlobStoreOptions, Error, Result};

/// The state of the files.
#[derive(Debug)]
pub(super) struct Saved {
    salt: u64,
    /// What the checkpoint on disk covers.
    checkpoint: Option<Frozen>,
    next_run: u64,
    merge: Option<Merge>,
}

/// Consecutive layers that are being written to one run.
#[derive(Debug)]
struct Merge {
    inputs: usize,
    /// Number of layers that are older than the inputs. Layers are added only at the other end.
    below: usize,
    cursor: Cursor,
    output: RunWriter,
}

/// Exclusive access to the files of the index.
pub(crate) struct IndexWriter<'i> {
    index: &'i Index,
    saved: MutexGuard<'i, Saved>,
}

/// The position, totals and segments of the index when its changes were frozen.
#[derive(Debug, Clone)]
pub(crate) struct Frozen(Position, Totals, SegmentList);

impl Index {
    /// Opens the index of a checkpoint. Without one, or if any of its runs is unusable, the index is empty.
    pub(crate) fn open(
        files: Arc<RunFiles>,
        salt: u64,
        checkpoint: Option<Checkpoint>,
        options: &BlobStoreOptions,
    ) -> Result<Self> {
        let mut state = State::default();
        let mut covered = None;
        if let Some(checkpoint) = checkpoint
            && let Some(runs) = open_runs(&files, checkpoint.runs, options.index_verified_bytes_max)?
        {
            state.older = runs.into();
            state.totals = checkpoint.totals.clone();
            covered = Some(Frozen(checkpoint.position, checkpoint.totals, checkpoint.segments));
        } else {
            // An unusable checkpoint refers to locations that new records may reuse.
            Checkpoint::remove(&*files.disk, &files.dir)?;
        }
        let numbers = files.list()?;
        for number in &numbers {
            if !runs(&state.older).any(|run| run.info.number == *number) {
                files.remove(*number)?;
            }
        }
        let saved = Saved {
            salt,
            checkpoint: covered,
            next_run: numbers.iter().max().map_or(1, |last| last.wrapping_add(1)),
            merge: None,
        };
        Ok(Self {
            files,
            changes_max: options.index_changes_max.max(1),
            state: RwLock::new(state),
            saved: Mutex::new(saved),
        })
    }

    /// Waits until no other thread writes files of the index.
    pub(crate) fn writer(&self) -> IndexWriter<'_> {
        IndexWriter { index: self, saved: self.saved.lock() }
    }
}

impl IndexWriter<'_> {
    /// Returns the position of the checkpoint, if there is one.
    pub(crate) fn position(&self) -> Option<Position> {
        self.saved.checkpoint.as_ref().map(|Frozen(position, ..)| *position)
    }

    pub(crate) fn run_count(&self) -> usize {
        runs(&self.index.read().older).count()
    }

    /// Subtracts the records of forgotten groups from the live bytes of their segments. Reads their entries.
    pub(crate) fn release_forgotten(&mut self) -> Result<()> {
        loop {
            let Some((group, layers)) = self.index.read().unreleased.first().cloned() else {
                return Ok(());
            };
            let mut cursor = Cursor::new(&layers, keys_of(group, None));
            let mut totals = Totals::default();
            while let Some((key, blob)) = cursor.next()? {
                blob.inspect(|blob| totals.add(key, blob));
            }
            let mut state = self.index.write();
            state.totals.release(totals);
            state.unreleased.remove(0);
        }
    }

    /// Freezes the recent changes, which must reflect exactly the records of `segments` before `position`. Returns `None`
    /// if the checkpoint is up to date.
    pub(crate) fn freeze(&mut self, position: Position, segments: SegmentList) -> Result<Option<Frozen>> {
        self.release_forgotten()?;
        let mut state = self.index.write();
        state.changes = 0;
        if !state.recent.is_empty() {
            let frozen = Layer::Memory(Arc::new(std::mem::take(&mut state.recent)));
            state.older = [frozen].into_iter().chain(state.older.iter().cloned()).collect();
        }
        let is_current = |saved: &Frozen| saved.0 == position && saved.2 == segments;
        let is_saved = self.saved.checkpoint.as_ref().is_some_and(is_current) && unsaved(&state.older) == 0;
        Ok((!is_saved).then(|| Frozen(position, state.totals.clone(), segments)))
    }

    /// Writes the frozen changes and a checkpoint. The records before its position must be durable. After a failure the
    /// changes stay in memory, and the next checkpoint includes them.
    pub(crate) fn save(&mut self, frozen: Frozen) -> Result<()> {
        let layers = Arc::clone(&self.index.read().older);
        if unsaved(&layers) == 0 {
            return self.publish(layers, frozen);
        }
        let merge = self.begin_merge(&layers, 0..unsaved(&layers))?;
        self.advance(merge, usize::MAX, frozen)
    }

    /// Does a bounded part of a merge, and returns whether there was any to do.
    pub(crate) fn merge_step(&mut self) -> Result<bool> {
        let layers = Arc::clone(&self.index.read().older);
        let merge = match self.saved.merge.take() {
            Some(merge) => merge,
            None => match self.due_merge(&layers)? {
                Some(inputs) => self.begin_merge(&layers, inputs)?,
                None => return Ok(false),
            },
        };
        let checkpoint = self.saved.checkpoint.clone();
        let checkpoint = checkpoint.expect("invariant: runs belong to a checkpoint");
        self.advance(merge, self.index.changes_max, checkpoint)?;
        Ok(true)
    }

    /// Chooses the newest runs, up to the oldest that is no larger than all before it. Each entry is thereby rewritten,
    /// and each lookup repeated, a logarithmic number of times.
    fn due_merge(&self, layers: &[Layer]) -> Result<Option<Range<usize>>> {
        let first = unsaved(layers);
        let mut pages = 0;
        let mut bytes = 0;
        let mut due = None;
        for (at, layer) in layers.iter().enumerate().skip(first) {
            bytes += layer.run().map_or(0, |run| run.info.bytes);
            // The inputs stay until the output is complete, and mail needs space meanwhile.
            if layer.pages() <= pages && bytes <= self.index.files.disk.free_bytes(&self.index.files.dir)? / 2
            {
                due = Some(first..at + 1);
            }
            pages += layer.pages();
        }
        Ok(due)
    }

    fn begin_merge(&mut self, layers: &[Layer], inputs: Range<usize>) -> Result<Merge> {
        let below = layers.len() - inputs.end;
        let inputs = &layers[inputs];
        let forgotten = if below > 0 {
            inputs.iter().flat_map(Layer::forgotten).copied().collect()
        } else {
            BTreeSet::new()
        };
        let info = RunInfo { number: self.saved.next_run, forgotten, ..RunInfo::default() };
        self.saved.next_run = info.number.wrapping_add(1);
        Ok(Merge {
            inputs: inputs.len(),
            below,
            cursor: Cursor::new(inputs, keys_after(None)),
            output: RunWriter::create(&self.index.files, info, inputs.iter().map(Layer::pages).sum())?,
        })
    }

    /// Merges up to `count` entries. A complete run is published with this checkpoint; otherwise the merge is kept.
    fn advance(&mut self, merge: Merge, count: usize, checkpoint: Frozen) -> Result<()> {
        let number = merge.output.number();
        let advanced = self.try_advance(merge, count, checkpoint);
        if let Err(Error::NoSpace) = advanced {
            // The next deletion may need its space.
            self.index.files.remove(number)?;
        }
        advanced
    }

    fn try_advance(&mut self, mut merge: Merge, count: usize, checkpoint: Frozen) -> Result<()> {
        for _ in 0..count {
            match merge.cursor.next()? {
                // A removal matters only while an older layer may have the blob.
                Some((_, None)) if merge.below == 0 => (),
                Some(entry) => merge.output.push(entry)?,
                None => return self.finish(merge, checkpoint),
            }
        }
        // One sync of a large run would look like a hung disk.
        merge.output.sync()?;
        self.saved.merge = Some(merge);
        Ok(())
    }

    fn finish(&mut self, merge: Merge, checkpoint: Frozen) -> Result<()> {
        let run = merge.output.finish()?;
        tracing::debug!(
            run = run.info.number,
            bytes = run.info.bytes,
            layers = merge.inputs,
            "wrote a run of the blob index"
        );
        let mut layers = self.index.read().older.to_vec();
        let end = layers.len() - merge.below;
        let replaced = layers.splice(end - merge.inputs..end, [Layer::File(Arc::new(run))]);
        let replaced: Vec<Layer> = replaced.collect();
        self.publish(layers.into(), checkpoint)?;
        Ok(runs(&replaced).try_for_each(|run| self.index.files.remove(run.info.number))?)
    }

    /// Writes a checkpoint of the runs among these layers, and makes them the layers of the index.
    fn publish(&mut self, layers: Arc<[Layer]>, Frozen(position, totals, segments): Frozen) -> Result<()> {
        let checkpoint = Checkpoint {
            position,
            runs: runs(&layers).map(|run| run.info.clone()).collect(),
            totals,
            segments,
        };
        checkpoint.write(&*self.index.files.disk, &self.index.files.dir, self.saved.salt)?;
        self.saved.checkpoint = Some(Frozen(position, checkpoint.totals, checkpoint.segments));
        // Freeing the frozen changes takes a while, so it happens after the lock is released.
        let replaced = std::mem::replace(&mut self.index.write().older, layers);
        drop(replaced);
        Ok(())
    }
}

fn runs(layers: &[Layer]) -> impl Iterator<Item = &Arc<Run>> {
    layers.iter().filter_map(Layer::run)
}

/// Returns the number of frozen layers, which precede the runs.
fn unsaved(layers: &[Layer]) -> usize {
    layers.len() - runs(layers).count()
}

/// Opens runs, and verifies as many of them as fit the limit; `None` if one is unusable.
fn open_runs(
    files: &Arc<RunFiles>,
    infos: Vec<RunInfo>,
    verified_bytes_max: u64,
) -> Result<Option<Vec<Layer>>> {
    let mut layers = Vec::new();
    let mut bytes = 0;
    for info in infos {
        let number = info.number;
        bytes += info.bytes;
        match Run::open(files, info)? {
            Some(run) if bytes > verified_bytes_max || run.verify() => {
                layers.push(Layer::File(Arc::new(run)))
            }
            Some(_) | None => {
                tracing::warn!(run = number, "a file of the blob index is missing or damaged");
                return Ok(None);
            }
        }
    }
    Ok(Some(layers))
}
