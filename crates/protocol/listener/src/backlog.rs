//! Keeps the kernel's backlog of an overloaded listener short.
//!
//! The backlog is first in, first out. If it took longer to pass than clients wait, every connection would be about to give up when it is
//! accepted, and nobody would be served. While newcomers are being shed, it therefore holds what the listener accepts in a second.

use std::time::Duration;

use tokio::time::Instant;

/// The time that a connection should spend in the backlog of an overloaded listener.
const PERIOD: Duration = Duration::from_secs(1);
const LENGTH_MIN: u32 = 16;

/// The length of one listener's backlog.
pub(crate) struct Backlog {
    configured: u32,
    length: u32,
    period_began: Instant,
    accepted: u32,
}

impl Backlog {
    pub(crate) fn new(configured: u32) -> Self {
        Self {
            configured,
            length: configured,
            period_began: Instant::now(),
            accepted: 0,
        }
    }

    /// Counts an accepted connection. Returns the new length, if that changes.
    pub(crate) fn count(&mut self, is_shedding: bool) -> Option<u32> {
        self.accepted = self.accepted.saturating_add(1);
        let mut length = if is_shedding { self.length } else { self.configured };
        if self.period_began.elapsed() >= PERIOD {
            if is_shedding {
                length = self.accepted.max(LENGTH_MIN).min(self.configured);
            }
            self.period_began = Instant::now();
            self.accepted = 0;
        }
        (std::mem::replace(&mut self.length, length) != length).then_some(length)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Accepts so many connections in one second, and returns the changes of the length.
    async fn accept(backlog: &mut Backlog, connections: u32, is_shedding: bool) -> Vec<u32> {
        let mut changes = Vec::new();
        for _ in 0..connections {
            tokio::time::advance(PERIOD / connections).await;
            changes.extend(backlog.count(is_shedding));
        }
        changes
    }

    #[tokio::test(start_paused = true)]
    async fn backlog_holds_one_second_during_an_overload_and_is_restored_at_once() {
        let mut backlog = Backlog::new(200);
        assert_eq!(accept(&mut backlog, 50, false).await, [0; 0]);
        assert_eq!(accept(&mut backlog, 50, true).await, [50]);
        assert_eq!(accept(&mut backlog, 2, true).await, [LENGTH_MIN]);
        assert_eq!(accept(&mut backlog, 500, true).await, [200]);
        assert_eq!(accept(&mut backlog, 100, true).await, [100]);
        assert_eq!(backlog.count(false), Some(200));
    }
}
