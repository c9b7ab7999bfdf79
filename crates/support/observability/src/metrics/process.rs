//! Process metrics, read from `/proc` at scrape time.

use opentelemetry::metrics::Meter;
use procfs::process::{Process, Status};

/// Registers the observers; they live as long as the meter's provider.
pub fn observe(meter: &Meter) {
    meter
        .u64_observable_gauge("facteur_process_resident")
        .with_callback(|observer| {
            observer.observe(status_bytes(|status| status.vmrss).unwrap_or_default(), &[])
        })
        .build();
    meter
        .u64_observable_gauge("facteur_process_anonymous")
        .with_callback(|observer| {
            observer.observe(status_bytes(|status| status.rssanon).unwrap_or_default(), &[])
        })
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

/// Returns a field of `/proc/self/status` that counts KiB.
fn status_bytes(field: fn(Status) -> Option<u64>) -> Option<u64> {
    field(Process::myself().ok()?.status().ok()?)?.checked_mul(1024)
}

fn open_files() -> Option<u64> {
    u64::try_from(Process::myself().ok()?.fd_count().ok()?).ok()
}

/// Returns the Unix time at which the process started.
fn start_seconds() -> Option<u64> {
    let stat = Process::myself().ok()?.stat().ok()?;
    Some(procfs::boot_time_secs().ok()? + stat.starttime / procfs::ticks_per_second())
}

fn cpu_seconds() -> Option<f64> {
    let stat = Process::myself().ok()?.stat().ok()?;
    Some((stat.utime + stat.stime) as f64 / procfs::ticks_per_second() as f64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_figure_is_available() {
        assert!(status_bytes(|status| status.vmrss).is_some_and(|bytes| bytes > 1 << 20));
        assert!(status_bytes(|status| status.rssanon).is_some_and(|bytes| bytes > 0));
        assert!(open_files().is_some_and(|count| count >= 3));
        assert!(cpu_seconds().is_some());
        assert!(start_seconds().is_some_and(|start| start > 1_600_000_000));
    }
}
