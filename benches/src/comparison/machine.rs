//! Describes the machine of a comparison, since results from different machines are not comparable.

use std::fs;

/// Returns one line with the CPUs, memory, kernel and installed Dovecot version.
#[must_use]
pub fn describe() -> String {
    let processors = std::thread::available_parallelism().map_or(1, usize::from);
    let model = field("/proc/cpuinfo", "model name").unwrap_or_else(|| "processor".to_owned());
    let memory =
        field("/proc/meminfo", "MemTotal").and_then(|text| text.split(' ').next()?.parse::<u64>().ok());
    let gibibytes = memory.unwrap_or_default() / (1 << 20);
    let kernel = fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
    let dovecot = cluster_tests::Program::new("dovecot").arguments(["--version"]).run().text();
    format!("{processors} × {model}, {gibibytes} GiB, Linux {}, Dovecot {}", kernel.trim(), dovecot.trim())
}

fn field(file: &str, name: &str) -> Option<String> {
    let text = fs::read_to_string(file).ok()?;
    let line = text.lines().find(|line| line.starts_with(name))?;
    Some(line.split_once(':')?.1.trim().to_owned())
}
