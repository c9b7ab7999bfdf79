//! Keeps the spans of a trace that is not sampled, until it is known whether its command was slow or has failed.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// Further spans of one command are dropped, except for its root.
const SPANS_MAX: usize = 256;
/// Maximum number of such traces that a process exports in a `WINDOW`, so that an outage does not flood the collector.
const TRACES_MAX: u32 = 200;
const WINDOW: Duration = Duration::from_secs(10);

/// The ended spans of one command in this process.
pub struct Tail<T>(Mutex<State<T>>);

enum State<T> {
    Undecided(Vec<T>),
    Exported,
    Dropped,
}

impl<T> Tail<T> {
    pub fn new() -> Self {
        Self(Mutex::new(State::Undecided(Vec::new())))
    }

    /// Keeps a span, or returns it if it outlives a command that was exported.
    pub fn add(&self, span: T) -> Option<T> {
        match &mut *self.0.lock() {
            State::Undecided(spans) if spans.len() < SPANS_MAX => spans.push(span),
            State::Exported => return Some(span),
            State::Undecided(_) | State::Dropped => {}
        }
        None
    }

    /// Returns the spans that were kept, if the trace is exported.
    pub fn decide(&self, is_exported: bool) -> Vec<T> {
        let decided = if is_exported { State::Exported } else { State::Dropped };
        match std::mem::replace(&mut *self.0.lock(), decided) {
            State::Undecided(spans) if is_exported => spans,
            _ => Vec::new(),
        }
    }
}

/// The start of the current window, and the traces in it.
#[derive(Default)]
pub struct Budget(Mutex<Option<(Instant, u32)>>);

impl Budget {
    /// Returns whether one more trace may be exported.
    pub fn take(&self, now: Instant) -> bool {
        let mut window = self.0.lock();
        window.take_if(|(start, _)| now - *start >= WINDOW);
        let (_, traces) = window.get_or_insert((now, 0));
        *traces = traces.saturating_add(1);
        *traces <= TRACES_MAX
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spans_follow_the_decision_even_if_they_end_after_it() {
        for is_exported in [false, true] {
            let tail = Tail::new();
            assert!((0..1000).all(|span| tail.add(span).is_none()));
            assert_eq!(tail.decide(is_exported).len(), if is_exported { SPANS_MAX } else { 0 });
            assert_eq!(tail.add(0).is_some(), is_exported);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn an_outage_exports_a_bounded_number_of_traces() {
        let (budget, start) = (Budget::default(), tokio::time::Instant::now().into_std());
        let taken = (0..20_000).filter(|at| budget.take(start + Duration::from_millis(*at)));
        assert_eq!(taken.count(), 2 * TRACES_MAX as usize);
    }
}
