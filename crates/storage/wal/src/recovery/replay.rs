//! Rebuilds the index from the records and determines which groups are affected by corruption.

use std::collections::BTreeMap;

use crate::damage::{Damage, DamageReason, GroupDamage, LossCertainty};
use crate::format::{CheckpointState, Frame, FrameKind};
use crate::index::{Index, Location};
use crate::{BatchNumber, GroupId, LogIndex, SegmentId};

/// The state of a replay.
#[derive(Debug, Default)]
pub(crate) struct Replay {
    pub(crate) index: Index,
    pub(crate) damages: Vec<Damage>,
    groups: BTreeMap<GroupId, GroupEvidence>,
    /// The batch that must come next; `None` when any may.
    pub(crate) expected: Option<BatchNumber>,
    /// The newest batch that has been replayed.
    pub(crate) newest: Option<BatchNumber>,
    /// The entries that were found after a gap in their group.
    pub(crate) after_gap: BTreeMap<GroupId, BTreeMap<LogIndex, Location>>,
    /// How many corrupt ranges have cost a known number of records, and the sum of those.
    counted_damages: usize,
    lost_records: u64,
    /// The records that the sequence numbers of all groups skip.
    skipped_records: u64,
}

/// The evidence about the integrity of one group.
#[derive(Debug, Default, Clone, Copy)]
struct GroupEvidence {
    /// The number of corrupt ranges before its latest record.
    damages_survived: usize,
    sequence: u64,
    broken: Option<HistoryGap>,
}

/// Where a group's history breaks.
#[derive(Debug, Clone, Copy)]
struct HistoryGap {
    last_before: Option<LogIndex>,
    highest_after: Option<LogIndex>,
}

impl Replay {
    /// Returns whether a batch may come after those replayed so far.
    pub(super) fn may_follow(&self, number: BatchNumber) -> bool {
        self.newest.is_none_or(|newest| number > newest)
    }

    /// Replays a batch, or its valid records.
    pub(super) fn batch(
        &mut self,
        segment: SegmentId,
        number: BatchNumber,
        frames: &[(u64, usize, Frame<'_>)],
    ) {
        for (offset, len, frame) in frames {
            let len = u32::try_from(*len).unwrap_or(u32::MAX);
            self.record(frame, Location { segment, offset: *offset, len, term: frame.term });
        }
        self.newest = Some(number);
        self.expected = Some(BatchNumber(number.0.saturating_add(1)));
    }

    /// Replays the valid records of the batch in the latest corrupt range. Their groups may have had further records in that batch.
    pub(super) fn broken_batch(
        &mut self,
        segment: SegmentId,
        number: BatchNumber,
        frames: &[(u64, usize, Frame<'_>)],
    ) {
        self.batch(segment, number, frames);
        for (_, _, frame) in frames {
            if let Some(evidence) = self.groups.get_mut(&frame.group) {
                evidence.damages_survived = self.damages.len().saturating_sub(1);
            }
        }
    }

    /// Records that the latest corrupt range has cost exactly this many records.
    pub(super) fn count_lost_records(&mut self, count: u64) {
        self.counted_damages += 1;
        self.lost_records += count;
    }

    fn record(&mut self, frame: &Frame<'_>, location: Location) {
        // A checkpoint repeats the number of the group's last record, and a removal lets the numbers begin again.
        let is_checkpoint = frame.kind == FrameKind::Checkpoint;
        if let Some(evidence) = self.groups.get(&frame.group) {
            let expected = evidence.sequence.saturating_add(u64::from(!is_checkpoint));
            self.skipped_records =
                self.skipped_records.saturating_add(frame.sequence.saturating_sub(expected));
        }
        self.apply(frame, location);
        if let Some(evidence) = self.groups.get_mut(&frame.group) {
            evidence.damages_survived = self.damages.len();
            evidence.sequence = frame.sequence;
        }
    }

    fn apply(&mut self, frame: &Frame<'_>, location: Location) {
        if self.is_broken(frame.group) {
            self.record_after_gap(frame, location);
            return;
        }
        match self.index.apply(frame, location) {
            Ok(()) => {
                self.groups.entry(frame.group).or_default();
            }
            Err(_) => {
                if self.damages.is_empty() {
                    let segment = location.segment;
                    let offset = location.offset;
                    let len = u64::from(location.len);
                    self.damages.push(Damage { segment, offset, len, reason: DamageReason::Inconsistent });
                }
                self.break_group(frame.group);
                self.record_after_gap(frame, location);
            }
        }
    }

    fn break_group(&mut self, group: GroupId) {
        let state = self.index.groups.entry(group).or_default();
        let last_before = match state.first_hole() {
            Some(hole) => hole.0.checked_sub(1).map(LogIndex).filter(|last| Some(*last) >= state.first()),
            None => state.last(),
        };
        let broken = Some(HistoryGap { last_before, highest_after: None });
        self.groups.entry(group).or_default().broken = broken;
    }

    /// Handles a record after a gap in its group. Entries there can no longer be trusted to be contiguous, but a vote
    /// remains binding whatever else was lost.
    fn record_after_gap(&mut self, frame: &Frame<'_>, location: Location) {
        if frame.kind == FrameKind::Remove {
            self.index.remove(frame.group);
            self.groups.remove(&frame.group);
            self.after_gap.remove(&frame.group);
            return;
        }
        let found = self.after_gap.entry(frame.group).or_default();
        if matches!(frame.kind, FrameKind::Append | FrameKind::Truncate) {
            drop(found.split_off(&frame.index));
        }
        if matches!(frame.kind, FrameKind::Append | FrameKind::Carry) {
            found.insert(frame.index, location);
        }
        let checkpoint =
            (frame.kind == FrameKind::Checkpoint).then(|| CheckpointState::decode(frame.payload)).flatten();
        let vote = match &checkpoint {
            Some(state) => state.vote.clone(),
            None => (frame.kind == FrameKind::Vote).then(|| frame.vote()),
        };
        if let (Some(vote), Some(state)) = (vote, self.index.groups.get_mut(&frame.group)) {
            state.vote = Some(vote);
        }
        let highest = match (frame.kind, checkpoint) {
            (FrameKind::Append | FrameKind::Carry, _) => Some(frame.index),
            (_, Some(state)) => last_of(state.entries.0, state.entries.1),
            _ => None,
        };
        if let Some(broken) = self.groups.get_mut(&frame.group).and_then(|evidence| evidence.broken.as_mut())
        {
            broken.highest_after = broken.highest_after.max(highest);
        }
    }

    /// Finds groups with missing entries.
    pub(super) fn finish(&mut self) {
        let holes: Vec<_> = self
            .index
            .groups
            .iter()
            .filter(|(group, state)| !self.is_broken(**group) && state.first_hole().is_some())
            .map(|(group, state)| (*group, state.last()))
            .collect();
        for (group, last) in holes {
            if self.damages.is_empty() {
                let segment = self.index.segments.keys().next().copied().unwrap_or_default();
                let reason = DamageReason::Inconsistent;
                self.damages.push(Damage { segment, offset: 0, len: 0, reason });
            }
            self.break_group(group);
            if let Some(broken) = self.groups.get_mut(&group).and_then(|evidence| evidence.broken.as_mut()) {
                broken.highest_after = last;
            }
        }
    }

    fn is_broken(&self, group: GroupId) -> bool {
        self.groups.get(&group).is_some_and(|evidence| evidence.broken.is_some())
    }

    /// Returns whether records may be lost after the last one that was found of a group. They are not if the gaps in sequence numbers
    /// account for every lost record.
    pub(crate) fn may_lack_end(&self, group: GroupId) -> bool {
        let is_explained =
            self.counted_damages == self.damages.len() && self.lost_records == self.skipped_records;
        !is_explained
            && self.groups.get(&group).is_none_or(|evidence| evidence.damages_survived < self.damages.len())
    }

    /// Returns the groups that lost records or may have.
    pub(super) fn group_damages(&self) -> Vec<GroupDamage> {
        let mut damages = Vec::new();
        for (group, evidence) in &self.groups {
            let Some(state) = self.index.groups.get(group) else {
                continue;
            };
            let damage = match evidence.broken {
                Some(broken) => GroupDamage {
                    group: *group,
                    certainty: LossCertainty::Certain,
                    last_before: broken.last_before,
                    highest_after: broken.highest_after,
                },
                None if self.may_lack_end(*group) => GroupDamage {
                    group: *group,
                    certainty: LossCertainty::Possible,
                    last_before: state.last(),
                    highest_after: None,
                },
                None => continue,
            };
            damages.push(damage);
        }
        damages
    }
}

fn last_of(first: LogIndex, count: u64) -> Option<LogIndex> {
    (count > 0).then(|| LogIndex(first.0.saturating_add(count - 1)))
}
