//! Timestamps as stored in entries and rows.

use std::time::Duration;

/// Milliseconds since 1970-01-01T00:00:00Z. Chosen by the leader, never read here from a clock.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct Timestamp(pub u64);

impl Timestamp {
    /// Returns the whole seconds since the epoch.
    #[must_use]
    pub const fn seconds(self) -> u64 {
        self.0 / 1000
    }

    /// Returns the time `duration` earlier, or the epoch.
    #[must_use]
    pub fn before(self, duration: Duration) -> Self {
        Self(self.0.saturating_sub(millis(duration)))
    }

    /// Returns the time `duration` later.
    #[must_use]
    pub fn after(self, duration: Duration) -> Self {
        Self(self.0.saturating_add(millis(duration)))
    }
}

/// The correction of a wrong clock.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ClockStep {
    /// No wrong reading is earlier than this.
    pub since: Timestamp,
    /// The last wrong reading.
    pub from: Timestamp,
    /// The true time of that reading.
    pub to: Timestamp,
}

impl ClockStep {
    /// Returns by how much the clock was wrong.
    #[must_use]
    pub fn size(self) -> Duration {
        Duration::from_millis(self.from.0.abs_diff(self.to.0))
    }

    /// Returns whether the clock was slow.
    #[must_use]
    pub fn is_forward(self) -> bool {
        self.from < self.to
    }
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// A message's INTERNALDATE (RFC 9051 §2.3.3): an instant and its original zone offset, which FETCH returns unchanged.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct InternalDate {
    /// Seconds since the epoch; may be negative.
    pub seconds: i64,
    /// Offset from UTC in minutes.
    pub zone_minutes: i16,
}
