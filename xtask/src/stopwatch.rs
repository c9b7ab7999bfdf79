//! Measures the wall time of a stage, and the CPU time of its thread and of the programs that it runs.

use std::cell::Cell;
use std::fmt;
use std::ops::RangeInclusive;
use std::process::{Child, ExitStatus};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

/// The unit of the times in `/proc`, which is the same on every Linux system.
const TICK: Duration = Duration::from_millis(10);
/// The time between checks whether a program has ended.
const POLL: Duration = Duration::from_millis(50);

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
        let spent = || SPENT.get() + of_this_thread();
        let before = spent();
        let result = stage();
        let times = Self { wall: start.elapsed(), cpu: spent().saturating_sub(before) };
        (result, times)
    }
}

impl fmt::Display for Times {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{:>6.0} s  {:>6.0} s", self.wall.as_secs_f64(), self.cpu.as_secs_f64())
    }
}

/// Waits for a program, and charges this thread with its CPU time and that of its descendants.
pub fn wait(child: &mut Child) -> std::io::Result<ExitStatus> {
    loop {
        match reap(child)? {
            Some(status) => return Ok(status),
            None => std::thread::sleep(POLL),
        }
    }
}

/// The kernel keeps one sum for the process, so threads take turns to see what their child adds. None may wait in its turn.
fn reap(child: &mut Child) -> std::io::Result<Option<ExitStatus>> {
    static TURN: Mutex<()> = Mutex::new(());
    let _turn = TURN.lock().unwrap_or_else(PoisonError::into_inner);
    let before = of_ended_children();
    let status = child.try_wait()?;
    if status.is_some() {
        SPENT.set(SPENT.get() + of_ended_children().saturating_sub(before));
    }
    Ok(status)
}

fn of_this_thread() -> Duration {
    sum_of_times(14..=15)
}

fn of_ended_children() -> Duration {
    sum_of_times(16..=17)
}

/// Adds fields of this thread's proc_pid_stat(5), by their numbers there.
fn sum_of_times(fields: RangeInclusive<usize>) -> Duration {
    let stat = std::fs::read_to_string("/proc/thread-self/stat").unwrap_or_default();
    let after_name = stat.rsplit(')').next().unwrap_or_default();
    let numbered = (3..).zip(after_name.split_whitespace());
    let ticks = numbered.filter(|(number, _)| fields.contains(number));
    TICK * ticks.filter_map(|(_, ticks)| ticks.parse::<u32>().ok()).sum()
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::process::{Command, Stdio};

    use super::*;

    #[test]
    fn a_stage_is_charged_with_its_own_programs_and_their_children() {
        // A subshell spins until the kernel has charged it with 50 ticks.
        let script = "(while read -r stat </proc/self/stat && set -- $stat && [ $((${14} + ${15})) -lt 50 ]; do :; done); true";
        let spin = || crate::run::run(Path::new("."), "sh", &["-c", script]);
        let ((), idle) = Times::of(|| {
            let (result, busy) = std::thread::spawn(move || Times::of(spin)).join().expect("no panic");
            assert!(result.is_ok() && busy.cpu >= TICK * 45, "{busy}");
        });
        assert!(idle.cpu < TICK * 45, "{idle}");
    }

    #[test]
    fn a_running_program_does_not_delay_the_end_of_another() {
        let mut cat = Command::new("cat").stdin(Stdio::piped()).spawn().expect("cat");
        let input = cat.stdin.take();
        let long = std::thread::spawn(move || wait(&mut cat));
        for _ in 0..3 {
            crate::run::run(Path::new("."), "true", &[]).expect("true");
        }
        drop(input);
        assert!(long.join().expect("no panic").expect("a status").success());
    }
}
