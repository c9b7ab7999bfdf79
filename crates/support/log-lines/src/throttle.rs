//! Rate limiting of repeated log messages.

use std::collections::HashMap;
use std::hash::Hash;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// Tracks recently logged events by key, so that rejections can be logged without filling the disk.
#[derive(Debug)]
pub struct LogThrottle<T> {
    windows: Mutex<HashMap<T, Window>>,
    keys_max: usize,
}

/// The rate limit per key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LogRate {
    /// Length of a window, which starts with its first line.
    pub window: Duration,
    /// Maximum number of lines per window.
    pub lines_max: u32,
}

impl LogRate {
    /// Returns the rate of one line in each window.
    #[must_use]
    pub const fn once_per(window: Duration) -> Self {
        Self { window, lines_max: 1 }
    }
}

/// Permission to log one line now.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LogPermit {
    /// Whether the line is the first of its window.
    pub is_first: bool,
    /// Number of occurrences suppressed since the last line.
    pub suppressed: u64,
}

#[derive(Debug)]
struct Window {
    ends: Instant,
    lines: u32,
    suppressed: u64,
}

impl<T: Clone + Eq + Hash> LogThrottle<T> {
    /// Creates a throttle that tracks up to `keys_max` keys. Beyond that it evicts the key whose window ends first,
    /// which may then be logged more often.
    #[must_use]
    pub fn new(keys_max: usize) -> Self {
        Self { windows: Mutex::default(), keys_max }
    }

    /// Records an occurrence, and returns `Some` if it should be logged.
    pub fn record(&self, key: T, pace: LogRate) -> Option<LogPermit> {
        let now = Instant::now();
        let mut windows = self.windows.lock();
        if !windows.contains_key(&key) {
            self.evict_if_full(&mut windows, now);
        }
        let window =
            windows.entry(key).or_insert(Window { ends: now + pace.window, lines: 0, suppressed: 0 });
        if now >= window.ends {
            window.ends = now + pace.window;
            window.lines = 0;
        }
        if window.lines >= pace.lines_max {
            window.suppressed += 1;
            return None;
        }
        window.lines += 1;
        Some(LogPermit { is_first: window.lines == 1, suppressed: std::mem::take(&mut window.suppressed) })
    }

    /// Returns whether `key` can be recorded without evicting another key's active window.
    pub fn has_capacity_for(&self, key: &T) -> bool {
        let now = Instant::now();
        let windows = self.windows.lock();
        windows.len() < self.keys_max
            || windows.contains_key(key)
            || windows.values().any(|window| now >= window.ends)
    }

    fn evict_if_full(&self, windows: &mut HashMap<T, Window>, now: Instant) {
        if windows.len() < self.keys_max {
            return;
        }
        windows.retain(|_, window| now < window.ends);
        if windows.len() >= self.keys_max {
            let first = windows.iter().min_by_key(|(_, window)| window.ends);
            let first = first.map(|(key, _)| key.clone());
            first.and_then(|key| windows.remove(&key));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PACE: LogRate = LogRate { window: Duration::from_secs(60), lines_max: 2 };

    #[tokio::test(start_paused = true)]
    async fn flood_is_throttled_and_counted() {
        let lines = LogThrottle::new(10);
        let line = |is_first, suppressed| Some(LogPermit { is_first, suppressed });
        let logged: Vec<_> = (0..1000).filter_map(|_| lines.record("flood", PACE)).collect();
        assert_eq!(logged.len(), 2);
        assert_eq!((Some(logged[0]), Some(logged[1])), (line(true, 0), line(false, 0)));
        assert_eq!(lines.record("drought", PACE), line(true, 0), "keys are throttled separately");
        tokio::time::advance(PACE.window).await;
        assert_eq!(lines.record("flood", PACE), line(true, 998));
    }

    #[tokio::test(start_paused = true)]
    async fn number_of_keys_is_bounded() {
        let lines = LogThrottle::new(10);
        for number in 0..20 {
            assert_eq!(lines.has_capacity_for(&number), number < 10);
            assert!(lines.record(number, PACE).is_some());
            tokio::time::advance(Duration::from_secs(1)).await;
        }
        assert_eq!(lines.windows.lock().len(), 10);
        assert!(lines.has_capacity_for(&19) && !lines.has_capacity_for(&0), "the oldest key was evicted");
        tokio::time::advance(PACE.window).await;
        assert!(lines.has_capacity_for(&0));
    }
}
