//! Process metrics, read from `/proc` at scrape time.

use opentelemetry::metrics::Meter;

/// The kernel's `USER_HZ`, which is the same on every supported platform.
const TICKS_PER_SECOND: u64 = 100;

/// Fields of `/proc/PID/stat`, all in ticks; see proc(5).
const USER_TIME: usize = 14;
const KERNEL_TIME: usize = 15;
const START_TIME: usize = 22;

/// Registers the observers; they live as long as the meter's provider.
pub fn observe(meter: &Meter) {
    meter
        .u64_observable_gauge("facteur_process_resident")
        .with_callback(|observer| observer.observe(status_bytes("VmRSS:").unwrap_or_default(), &[]))
        .build();
    meter
        .u64_observable_gauge("facteur_process_anonymous")
        .with_callback(|observer| observer.observe(status_bytes("RssAnon:").unwrap_or_default(), &[]))
        .build();
    meter
        .u64_observable_gauge("facteur_process_open_files")
        .with_callback(|observer| observer.observe(open_files().unwrap_or_default(), &[]))
        .build();
    meter
        .f64_observable_counter("facteur_process_cpu")
        .with_callback(|observer| observer.observe(cpu_seconds().unwrap_or_default(), &[]))
        .build();
    // Read once, because the boot time that it is derived from shifts when the clock is set.
    if let Some(start) = start_seconds() {
        meter
            .u64_observable_gauge("facteur_process_start")
            .with_callback(move |observer| observer.observe(start, &[]))
            .build();
    }
}

/// Reads a line such as `VmRSS:     1234 kB`.
fn status_bytes(field: &str) -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix(field))?;
    let kibibytes: u64 = line.trim().strip_suffix("kB")?.trim().parse().ok()?;
    kibibytes.checked_mul(1024)
}

fn open_files() -> Option<u64> {
    let count = std::fs::read_dir("/proc/self/fd").ok()?.count();
    u64::try_from(count).ok()
}

/// Returns the Unix time at which the process started.
fn start_seconds() -> Option<u64> {
    let kernel = std::fs::read_to_string("/proc/stat").ok()?;
    let process = std::fs::read_to_string("/proc/self/stat").ok()?;
    let booted = kernel.lines().find_map(|line| line.strip_prefix("btime "))?;
    let booted: u64 = booted.trim().parse().ok()?;
    Some(booted + stat_field(&process, START_TIME)? / TICKS_PER_SECOND)
}

fn cpu_seconds() -> Option<f64> {
    let process = std::fs::read_to_string("/proc/self/stat").ok()?;
    let ticks = stat_field(&process, USER_TIME)? + stat_field(&process, KERNEL_TIME)?;
    Some(ticks as f64 / TICKS_PER_SECOND as f64)
}

/// Parses a numeric field of `/proc/PID/stat`. Field 2 is a name in parentheses, which may contain anything.
fn stat_field(stat: &str, number: usize) -> Option<u64> {
    let (_, fields) = stat.rsplit_once(") ")?;
    fields.split(' ').nth(number - 3)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn start_time_is_parsed_despite_an_odd_process_name() {
        let fields: Vec<String> = (4..=52).map(|field: u32| field.to_string()).collect();
        let stat = format!("812 (a b) c) S {}\n", fields.join(" "));
        assert_eq!(stat_field(&stat, START_TIME), Some(22));
        assert_eq!(stat_field(&stat, USER_TIME), Some(14));
        assert_eq!(stat_field("812 (a) S 1", START_TIME), None);
        assert!(start_seconds().is_some_and(|start| start > 1_600_000_000));
    }
}
