//! The CPU time of a server's processes, and of the commands that the benchmark has run.
//!
//! The kernel shows the time of a running thread in nanoseconds, and includes ended threads only in ticks of 10 ms. Each
//! gives a lower bound of a job's time, and the greater one counts.

use std::collections::HashMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::ensure;
use cluster_tests::wait;
use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeValLike;

const TICK: Duration = Duration::from_millis(10);
const IDLE_INTERVAL: Duration = Duration::from_millis(100);
/// Processes that use no more CPU time in that interval are idle. An idle cluster still sends heartbeats.
const IDLE_TIME_MAX: Duration = Duration::from_millis(15);
const IDLE_TIMEOUT: Duration = Duration::from_mins(10);

/// The CPU time that has been used up to one moment.
#[derive(Debug, Default)]
pub struct Reading {
    threads: HashMap<PathBuf, Duration>,
    ticks: u32,
    commands: Duration,
}

impl Reading {
    /// Reads these processes with their descendants.
    pub fn take(pids: &[u32]) -> anyhow::Result<Self> {
        let usage = getrusage(UsageWho::RUSAGE_CHILDREN)?;
        let micros = usage.user_time().num_microseconds() + usage.system_time().num_microseconds();
        let mut reading = Self { commands: Duration::from_micros(micros.unsigned_abs()), ..Self::default() };
        for pid in pids {
            reading.add(&pid.to_string());
        }
        Ok(reading)
    }

    /// Waits until the processes are idle, and returns the reading from when that began.
    pub fn once_idle(pids: &[u32]) -> anyhow::Result<Self> {
        let began = Instant::now();
        let mut before = Self::take(pids)?;
        loop {
            wait::pass(IDLE_INTERVAL);
            let after = Self::take(pids)?;
            if after.since(&before) <= IDLE_TIME_MAX {
                return Ok(before);
            }
            ensure!(began.elapsed() < IDLE_TIMEOUT, "the server is still busy after {IDLE_TIMEOUT:?}");
            before = after;
        }
    }

    pub fn since(&self, before: &Self) -> Duration {
        let by_threads: Duration = self
            .threads
            .iter()
            .map(|(thread, time)| {
                time.saturating_sub(before.threads.get(thread).copied().unwrap_or_default())
            })
            .sum();
        // User and system time are each rounded down.
        let by_ticks = TICK * self.ticks.saturating_sub(before.ticks + 2);
        by_threads.max(by_ticks) + self.commands.saturating_sub(before.commands)
    }

    fn add(&mut self, pid: &str) {
        let process = Path::new("/proc").join(pid);
        let stat = read(&process, "stat");
        // These are utime, stime, cutime and cstime (proc(5)); the command name before them may contain any character.
        let fields = stat.rsplit(')').next().unwrap_or_default().split_whitespace().skip(11).take(4);
        self.ticks += fields.filter_map(|field| field.parse::<u32>().ok()).sum::<u32>();
        for entry in fs::read_dir(process.join("task")).into_iter().flatten().flatten() {
            let thread = entry.path();
            for child in read(&thread, "children").split_whitespace() {
                self.add(child);
            }
            let nanos =
                read(&thread, "schedstat").split(' ').next().and_then(|word| word.parse::<u64>().ok());
            self.threads.insert(thread, Duration::from_nanos(nanos.unwrap_or_default()));
        }
    }
}

/// Returns a file of a process or thread, or nothing if that has just ended.
fn read(directory: &Path, file: &str) -> String {
    fs::read_to_string(directory.join(file)).unwrap_or_default()
}
