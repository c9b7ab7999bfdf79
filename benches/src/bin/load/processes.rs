//! Memory use and CPU time of the server, read from `/proc`.

use std::collections::{BTreeMap, HashMap};
use std::fs;
use std::time::{Duration, Instant};

use anyhow::ensure;
use tokio::time::sleep;

/// Clock ticks per second in `/proc/PID/stat`; Linux reports 100 to user space on every platform.
const TICKS_PER_SECOND: u64 = 100;

/// The threads of which a Facteur node has only one, and through which every message passes.
const SERIAL_THREADS: [&str; 4] = ["blob-writer", "blob-sync", "wal-writer", "table-writer"];

/// Longer than the half second for which Dovecot delays the notification of its replicator.
const IDLE_INTERVAL: Duration = Duration::from_millis(700);
/// Servers that each use no more CPU time in that interval, on average, are idle. A storage node's heartbeats take about half of it.
const IDLE_CPU_TIME_MAX: Duration = Duration::from_millis(20);
const IDLE_TIMEOUT: Duration = Duration::from_secs(120);

/// CPU time by the name of a thread.
pub type ThreadTimes = BTreeMap<&'static str, Duration>;

/// A set of processes and their descendants.
#[derive(Debug, Clone)]
pub struct Processes {
    roots: Vec<u32>,
}

/// One line of `/proc/PID/stat`.
struct Stat {
    parent: u32,
    ticks: u64,
}

impl Processes {
    pub fn new(roots: Vec<u32>) -> Self {
        Self { roots }
    }

    pub fn is_empty(&self) -> bool {
        self.roots.is_empty()
    }

    /// Returns the CPU time that each process has used so far, with its descendants, including reaped ones.
    pub fn cpu_times(&self) -> Vec<Duration> {
        let mut all = all();
        let of_root = |root: &u32| {
            let ticks: u64 = take_family(&mut all, vec![*root]).values().map(|stat| stat.ticks).sum();
            Duration::from_millis(ticks * 1000 / TICKS_PER_SECOND)
        };
        self.roots.iter().map(of_root).collect()
    }

    /// Waits until the processes are idle, and returns their [CPU times](Self::cpu_times) from when that began.
    pub async fn cpu_times_once_idle(&self) -> anyhow::Result<Vec<Duration>> {
        let (began, mut before) = (Instant::now(), self.cpu_times());
        let allowance = IDLE_CPU_TIME_MAX * u32::try_from(self.roots.len())?;
        loop {
            sleep(IDLE_INTERVAL).await;
            let after = self.cpu_times();
            if after.iter().sum::<Duration>() <= before.iter().sum::<Duration>() + allowance {
                return Ok(before);
            }
            ensure!(began.elapsed() < IDLE_TIMEOUT, "the server is still busy after {IDLE_TIMEOUT:?}");
            before = after;
        }
    }

    /// Returns the CPU time of each serial thread so far, as the mean of the processes that have it.
    pub fn serial_times(&self) -> ThreadTimes {
        let threads =
            self.roots.iter().flat_map(|pid| fs::read_dir(format!("/proc/{pid}/task"))).flatten().flatten();
        let threads = Vec::from_iter(threads.filter_map(|thread| {
            let read = |file| fs::read_to_string(thread.path().join(file)).ok();
            Some((read("comm")?, Duration::from_nanos(read("schedstat")?.split(' ').next()?.parse().ok()?)))
        }));
        let mean = |name| {
            let times = threads.iter().filter(|(own, _)| own.trim() == name).map(|(_, time)| time);
            Some((name, times.clone().sum::<Duration>().checked_div(times.count().try_into().ok()?)?))
        };
        SERIAL_THREADS.into_iter().filter_map(mean).collect()
    }

    /// Returns the proportional set size (PSS) in bytes, which divides shared pages among the processes that map them.
    pub fn pss_bytes(&self) -> u64 {
        let kibibytes = |pid: &u32| {
            let text = fs::read_to_string(format!("/proc/{pid}/smaps_rollup")).unwrap_or_default();
            let line = text.lines().find_map(|line| line.strip_prefix("Pss:"));
            line.and_then(|rest| rest.trim().trim_end_matches(" kB").trim().parse::<u64>().ok())
        };
        take_family(&mut all(), self.roots.clone()).keys().filter_map(kibibytes).sum::<u64>() * 1024
    }
}

/// Takes these processes and their descendants out of `all`.
fn take_family(all: &mut HashMap<u32, Stat>, mut waiting: Vec<u32>) -> HashMap<u32, Stat> {
    let mut members = HashMap::new();
    while let Some(pid) = waiting.pop() {
        if let Some(stat) = all.remove(&pid) {
            members.insert(pid, stat);
            waiting.extend(all.iter().filter(|(_, stat)| stat.parent == pid).map(|(child, _)| *child));
        }
    }
    members
}

/// Returns the time that the machine's CPUs have been idle or waiting for I/O, summed over all of them.
pub fn idle_time() -> Duration {
    let text = fs::read_to_string("/proc/stat").unwrap_or_default();
    let fields = text.split_whitespace().skip(4).take(2);
    let ticks: u64 = fields.filter_map(|field| field.parse::<u64>().ok()).sum();
    Duration::from_millis(ticks * 1000 / TICKS_PER_SECOND)
}

fn all() -> HashMap<u32, Stat> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse::<u32>().ok());
    pids.filter_map(|pid| {
        let text = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
        Some((pid, parse(&text)?))
    })
    .collect()
}

/// Parses ppid, utime, stime, cutime and cstime (proc(5)); the preceding command name may contain any character.
fn parse(text: &str) -> Option<Stat> {
    let fields: Vec<&str> = text.get(text.rfind(')')? + 1..)?.split_whitespace().collect();
    let parent = fields.get(1)?.parse().ok()?;
    let ticks = fields.get(11..15)?.iter().filter_map(|field| field.parse::<u64>().ok()).sum();
    Some(Stat { parent, ticks })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_name_with_spaces_and_parentheses() {
        let stat = parse("17 (a ) b) S 4 17 17 0 -1 4194304 1 2 3 4 50 60 7 8 20 0 1 0").expect("parsed");
        assert_eq!((stat.parent, stat.ticks), (4, 125));
    }
}
