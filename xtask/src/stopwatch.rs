//! Measures the wall time of a stage, and the CPU time of the programs that it runs.

use std::cell::Cell;
use std::fmt;
use std::process::{Child, ExitStatus};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

/// The unit of the times in `/proc`, which is the same on every Linux system.
const TICK: Duration = Duration::from_millis(10);

thread_local! {
    /// The CPU time of the programs that this thread has waited for.
    static SPENT: Cell<Duration> = const { Cell::new(Duration::ZERO) };
}

/// The times of a stage. A daemon that outlives its parent is not counted.
#[derive(Clone, Copy)]
pub struct Times {
    pub wall: Duration,
    pub cpu: Duration,
}

impl Times {
    /// The heading of the columns that [`Display`](fmt::Display) writes.
    pub const HEADING: &str = "    wall       CPU";

    /// Runs a stage on this thread. Stages on other threads are measured separately.
    pub fn of<T>(stage: impl FnOnce() -> T) -> (T, Self) {
        let start = Instant::now();
        let before = SPENT.get();
        let result = stage();
        let times = Self {
            wall: start.elapsed(),
            cpu: SPENT.get() - before,
        };
        (result, times)
    }
}

impl fmt::Display for Times {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            formatter,
            "{:>6.0} s  {:>6.0} s",
            self.wall.as_secs_f64(),
            self.cpu.as_secs_f64()
        )
    }
}

/// Waits for a program, and charges this thread with its CPU time and that of its descendants.
pub fn wait(child: &mut Child) -> std::io::Result<ExitStatus> {
    // The kernel keeps one sum for the process, so threads take turns to see what their child adds.
    static TURN: Mutex<()> = Mutex::new(());
    let _turn = TURN.lock().unwrap_or_else(PoisonError::into_inner);
    let before = of_ended_children();
    let status = child.wait();
    SPENT.set(SPENT.get() + of_ended_children().saturating_sub(before));
    status
}

/// Returns `cutime` plus `cstime` of proc_pid_stat(5).
fn of_ended_children() -> Duration {
    let stat = std::fs::read_to_string("/proc/self/stat").unwrap_or_default();
    let after_name = stat.rsplit(')').next().unwrap_or_default();
    let ticks = after_name.split_whitespace().skip(13).take(2);
    TICK * ticks.filter_map(|ticks| ticks.parse::<u32>().ok()).sum()
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    #[test]
    fn a_stage_is_charged_with_its_own_programs_and_their_children() {
        let spin = || {
            crate::run::run(
                Path::new("."),
                "sh",
                &[
                    "-c",
                    "(ulimit -S -t 1; trap exit XCPU; while :; do :; done); true",
                ],
            )
        };
        let ((), idle) = Times::of(|| {
            let (result, busy) = std::thread::spawn(move || Times::of(spin))
                .join()
                .expect("no panic");
            assert!(result.is_ok() && busy.cpu >= Duration::from_millis(900), "{busy}");
        });
        assert_eq!(idle.cpu, Duration::ZERO);
    }
}
