//! Memory use and CPU time of the server, read from `/proc`.

use std::collections::HashMap;
use std::fs;
use std::time::Duration;

/// Clock ticks per second in `/proc/PID/stat`; Linux reports 100 to user space on every platform.
const TICKS_PER_SECOND: u64 = 100;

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

    /// Returns the CPU time used so far, including that of reaped children.
    pub fn cpu_time(&self) -> Duration {
        let ticks: u64 = self.members().values().map(|stat| stat.ticks).sum();
        Duration::from_millis(ticks * 1000 / TICKS_PER_SECOND)
    }

    /// Returns the proportional set size (PSS) in bytes, which divides shared pages among the processes that map them.
    pub fn pss_bytes(&self) -> u64 {
        let kibibytes = |pid: &u32| {
            let text = fs::read_to_string(format!("/proc/{pid}/smaps_rollup")).unwrap_or_default();
            let line = text.lines().find_map(|line| line.strip_prefix("Pss:"));
            line.and_then(|rest| rest.trim().trim_end_matches(" kB").trim().parse::<u64>().ok())
        };
        self.members().keys().filter_map(kibibytes).sum::<u64>() * 1024
    }

    fn members(&self) -> HashMap<u32, Stat> {
        let mut all = all();
        let mut members = HashMap::new();
        let mut waiting = self.roots.clone();
        while let Some(pid) = waiting.pop() {
            if let Some(stat) = all.remove(&pid) {
                members.insert(pid, stat);
                waiting.extend(
                    all.iter()
                        .filter(|(_, stat)| stat.parent == pid)
                        .map(|(child, _)| *child),
                );
            }
        }
        members
    }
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
    let ticks = fields
        .get(11..15)?
        .iter()
        .filter_map(|field| field.parse::<u64>().ok())
        .sum();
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
