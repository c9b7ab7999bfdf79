//! The layers of the index, and ordered iteration over several of them.
//!
//! A layer overrides all older ones for the keys that it has an entry of, and for the groups that it has forgotten.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::{Bound, RangeBounds};
use std::sync::Arc;

use super::KeyRange;
use super::entry::{Blob, Entry, Key};
use super::run::{PAGE_ENTRIES, Run};
use crate::{GroupId, Result};

/// A layer in memory.
#[derive(Debug, Default)]
pub(super) struct Changes {
    /// `None` marks a removed blob.
    pub(super) entries: BTreeMap<Key, Option<Blob>>,
    /// Groups that were forgotten before any of their `entries` was made.
    pub(super) forgotten: BTreeSet<GroupId>,
}

/// An immutable layer.
#[derive(Debug, Clone)]
pub(super) enum Layer {
    Memory(Arc<Changes>),
    File(Arc<Run>),
}

impl Changes {
    /// Returns what this layer says about a key; `None` if older layers decide.
    pub(super) fn get(&self, key: &Key) -> Option<Option<&Blob>> {
        let entry = self.entries.get(key).map(Option::as_ref);
        entry.or_else(|| self.forgotten.contains(&key.0).then_some(None))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.entries.is_empty() && self.forgotten.is_empty()
    }

    /// Copies all that can affect the first `count` blobs of a range.
    pub(super) fn excerpt(&self, range: KeyRange, count: usize) -> Self {
        let mut blobs = 0;
        let entries = self.entries.range(range).take_while(|(_, blob)| {
            blobs += usize::from(blob.is_some());
            blobs <= count
        });
        Self {
            entries: entries.map(|(key, blob)| (*key, blob.clone())).collect(),
            forgotten: self.forgotten.clone(),
        }
    }
}

impl Layer {
    /// Returns what this layer says about a key; `None` if older layers decide.
    pub(super) fn get(&self, key: &Key) -> Result<Option<Option<Blob>>> {
        let entry = match self {
            Self::Memory(changes) => changes.entries.get(key).cloned(),
            Self::File(run) => run.get(key)?,
        };
        Ok(entry.or_else(|| self.forgotten().contains(&key.0).then_some(None)))
    }

    pub(super) fn forgotten(&self) -> &BTreeSet<GroupId> {
        match self {
            Self::Memory(changes) => &changes.forgotten,
            Self::File(run) => &run.info.forgotten,
        }
    }

    pub(super) fn run(&self) -> Option<&Arc<Run>> {
        match self {
            Self::Memory(_) => None,
            Self::File(run) => Some(run),
        }
    }

    /// Returns the number of pages that its entries fill, and at least one.
    pub(super) fn pages(&self) -> usize {
        match self {
            Self::Memory(changes) => changes.entries.len() / PAGE_ENTRIES + 1,
            Self::File(run) => run.pages().max(1),
        }
    }

    /// Returns the next few entries; none only at the end.
    fn entries_from(&self, start: Bound<Key>) -> Result<Vec<Entry>> {
        match self {
            Self::Memory(changes) => {
                let entries = changes.entries.range((start, Bound::Unbounded)).take(PAGE_ENTRIES);
                Ok(entries.map(|(key, blob)| (*key, blob.clone())).collect())
            }
            Self::File(run) => run.entries_from(start),
        }
    }
}

/// Yields the deciding entry of each key in a range, in key order. It holds one page of each layer.
#[derive(Debug)]
pub(super) struct Cursor {
    sources: Vec<Source>,
    range: KeyRange,
}

#[derive(Debug)]
struct Source {
    layer: Layer,
    /// The groups that newer layers have forgotten.
    hidden: BTreeSet<GroupId>,
    buffered: VecDeque<Entry>,
    /// Where the entries after `buffered` start; `None` at the end.
    rest: Option<Bound<Key>>,
}

impl Cursor {
    /// Starts a cursor over layers, of which the newest is first.
    pub(super) fn new<'l>(layers: impl IntoIterator<Item = &'l Layer>, range: KeyRange) -> Self {
        let mut hidden = BTreeSet::new();
        let sources = layers.into_iter().map(|layer| {
            let source = Source {
                layer: layer.clone(),
                hidden: hidden.clone(),
                buffered: VecDeque::new(),
                rest: Some(range.0),
            };
            hidden.extend(layer.forgotten());
            source
        });
        Self { sources: sources.collect(), range }
    }

    pub(super) fn next(&mut self) -> Result<Option<Entry>> {
        loop {
            self.sources.iter_mut().try_for_each(Source::refill)?;
            let fronts = self.sources.iter().filter_map(|source| source.buffered.front());
            let least = fronts.map(|(key, _)| key).min().copied();
            let Some(least) = least.filter(|key| self.range.contains(key)) else {
                return Ok(None);
            };
            let mut newest = None;
            for source in &mut self.sources {
                let entry = source.buffered.pop_front_if(|(key, _)| *key == least);
                if !source.hidden.contains(&least.0) {
                    newest = newest.or(entry);
                }
            }
            if newest.is_some() {
                return Ok(newest);
            }
        }
    }
}

impl Source {
    fn refill(&mut self) -> Result<()> {
        if self.buffered.is_empty()
            && let Some(start) = self.rest
        {
            self.buffered = self.layer.entries_from(start)?.into();
            self.rest = self.buffered.back().map(|(key, _)| Bound::Excluded(*key));
        }
        Ok(())
    }
}
