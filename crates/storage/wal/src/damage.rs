//! Describes corruption in a log, precisely enough to choose a repair.

use std::fmt;

use crate::{BatchNumber, GroupId, LogIndex, SegmentId};

/// Everything known about the corruption in a log. Nothing on disk has been changed when it is returned.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct DamageReport {
    /// The corrupt ranges, in log order.
    pub damages: Vec<Damage>,
    /// The groups that lost records or may have, in ascending order. A group whose records were all in corrupt ranges
    /// is not listed.
    pub groups: Vec<GroupDamage>,
}

/// One corrupt range of the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Damage {
    /// The segment that holds, or should hold, the bytes.
    pub segment: SegmentId,
    /// The range's offset, in bytes.
    pub offset: u64,
    /// How many bytes cannot be trusted, as far as is known.
    pub len: u64,
    /// Why the range counts as corrupt.
    pub reason: DamageReason,
}

/// Why a range counts as corrupt rather than as the torn tail of an unfinished write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DamageReason {
    /// The segment header is unreadable although the segment had been in use.
    SegmentHeader,
    /// Bytes are unreadable although later batches exist, which were written only after these were synced.
    BeforeValidData,
    /// The log ends before a batch that is known to have been synced.
    MissingSynced {
        /// The last batch known to have been synced.
        synced: BatchNumber,
    },
    /// The batch numbers are not consecutive: a segment is missing or was replaced.
    MissingBatches {
        /// The expected batch.
        expected: BatchNumber,
        /// The batch found instead.
        found: BatchNumber,
    },
    /// All bytes are readable but the records are inconsistent.
    Inconsistent,
}

/// The effect of the corruption on one group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupDamage {
    /// The group concerned.
    pub group: GroupId,
    /// Whether the group certainly lost records.
    pub certainty: LossCertainty,
    /// The last entry of the intact prefix of its log.
    pub last_before: Option<LogIndex>,
    /// The highest entry seen after the corruption.
    pub highest_after: Option<LogIndex>,
}

/// Whether a group is known to have lost records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LossCertainty {
    /// A gap in the group's record sequence numbers proves it.
    Certain,
    /// The group has no later record that would rule it out.
    Possible,
}

impl fmt::Display for DamageReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut separator = "";
        for damage in &self.damages {
            write!(f, "{separator}{damage}")?;
            separator = "; ";
        }
        let plural = if self.groups.len() == 1 { "" } else { "s" };
        write!(f, "{separator}{} group{plural} affected", self.groups.len())
    }
}

impl fmt::Display for Damage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at byte {}, {} bytes: ", self.segment, self.offset, self.len)?;
        match self.reason {
            DamageReason::SegmentHeader => f.write_str("unreadable segment header"),
            DamageReason::BeforeValidData => f.write_str("unreadable bytes before valid batches"),
            DamageReason::MissingSynced { synced } => write!(f, "log ends before {synced}, which was synced"),
            DamageReason::MissingBatches { expected, found } => {
                write!(f, "found {found}, expected {expected}")
            }
            DamageReason::Inconsistent => f.write_str("inconsistent records"),
        }
    }
}
