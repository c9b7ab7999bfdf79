//! Node and replica ids, and log positions.

use std::fmt;

pub use mailstore::ids::{NodeId, ReplicaId};

/// The position of an entry in a group's log. Positions are ordered by term, then index.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct LogPosition {
    /// The term of the leader that proposed it.
    pub term: u64,
    /// The entry's index, counted from zero.
    pub index: u64,
}

impl fmt::Display for LogPosition {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}.{}", self.term, self.index)
    }
}
