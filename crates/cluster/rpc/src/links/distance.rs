//! Tells the length of a link from the queues at its ends.

use std::time::Duration;

use tokio::time::Instant;

/// The distance grows only after this many longer trips between idle processes, without a shorter trip among them.
const CONFIRMATIONS: u32 = 4;
/// A runtime has no standing queue if a task gets its next turn within this time.
const IDLE_TURN_MAX: Duration = Duration::from_millis(1);

/// The shortest recent round trip. Overload cannot raise it, however long it lasts.
#[derive(Default)]
pub(super) struct Distance {
    shortest: Option<Duration>,
    /// The shortest trip since `shortest` was set.
    candidate: Option<Duration>,
    confirmations: u32,
}

impl Distance {
    /// Records a round trip, and returns the distance.
    pub(super) fn update(&mut self, time: Duration, is_idle: bool) -> Duration {
        let candidate = self.candidate.map_or(time, |candidate| candidate.min(time));
        self.candidate = Some(candidate);
        self.confirmations += u32::from(is_idle);
        match self.shortest {
            Some(shortest) if shortest < candidate && self.confirmations < CONFIRMATIONS => shortest,
            Some(_) | None => {
                *self = Self { shortest: Some(candidate), ..Self::default() };
                candidate
            }
        }
    }
}

pub(super) async fn is_runtime_idle() -> bool {
    let began = Instant::now();
    tokio::task::yield_now().await;
    began.elapsed() < IDLE_TURN_MAX
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_longer_route_becomes_the_distance_and_overload_never_does() {
        let [near, far] = [1, 60].map(Duration::from_millis);
        let mut distance = Distance::default();
        assert_eq!(distance.update(near, true), near);
        assert!((0..10_000).all(|_| distance.update(far * 5, false) == near));
        assert_eq!([true; 4].map(|is_idle| distance.update(far, is_idle)), [near, near, near, far]);
        assert_eq!(distance.update(near, false), near);
    }
}
