//! A process's resource usage, read from `/proc`.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::Duration;

/// Clock ticks per second in `/proc/PID/stat`; Linux reports 100 to user space on every platform.
const TICKS_PER_SECOND: u64 = 100;

/// Returns the CPU time that a process has used so far.
///
/// # Panics
/// If there is no such process.
#[must_use]
pub fn cpu_time(pid: u32) -> Duration {
    let text = fs::read_to_string(format!("/proc/{pid}/stat")).expect("a running process");
    // The command name may contain any character (proc(5)).
    let (_, fields) = text.rsplit_once(')').expect("a command name");
    let user_and_system = fields.split_whitespace().skip(11).take(2);
    let ticks: u64 = user_and_system.filter_map(|field| field.parse::<u64>().ok()).sum();
    Duration::from_millis(ticks * 1000 / TICKS_PER_SECOND)
}

/// Returns the proportional set size (PSS) of a process in bytes, which divides shared pages among their users.
///
/// # Panics
/// If there is no such process.
#[must_use]
pub fn memory_bytes(pid: u32) -> u64 {
    size(pid, "smaps_rollup", "Pss:")
}

/// Returns the highest resident set size that a process has had, in bytes.
///
/// # Panics
/// If there is no such process.
#[must_use]
pub fn peak_memory_bytes(pid: u32) -> u64 {
    size(pid, "status", "VmHWM:")
}

/// Returns the bytes that a process has caused to be written to a disk, in whole pages.
///
/// # Panics
/// If there is no such process.
#[must_use]
pub fn written_bytes(pid: u32) -> u64 {
    number(pid, "io", "write_bytes:")
}

/// Returns the bytes that a process has caused to be read from a disk, with the kernel's read-ahead.
///
/// # Panics
/// If there is no such process.
#[must_use]
pub fn read_bytes(pid: u32) -> u64 {
    number(pid, "io", "read_bytes:")
}

/// Returns the disk space that the files below a directory take. Files that vanish meanwhile do not count.
#[must_use]
pub fn disk_bytes(directory: &Path) -> u64 {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries
        .map(|entry| entry.metadata().map_or(0, |file| file.blocks() * 512) + disk_bytes(&entry.path()))
        .sum()
}

fn size(pid: u32, file: &str, field: &str) -> u64 {
    number(pid, file, field) * 1024
}

fn number(pid: u32, file: &str, field: &str) -> u64 {
    let text = fs::read_to_string(format!("/proc/{pid}/{file}")).expect("a running process");
    let line = text.lines().find_map(|line| line.strip_prefix(field));
    let number = line.and_then(|rest| rest.split_whitespace().next()?.parse::<u64>().ok());
    number.expect("a number")
}
