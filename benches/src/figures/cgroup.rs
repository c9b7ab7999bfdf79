//! Limits the memory, CPU time or disk reads of servers, with cgroups of version 1 or 2.

use std::fs;
use std::path::{Path, PathBuf};

use cluster_tests::log;

const CGROUPS: &str = "/sys/fs/cgroup";
/// The kernel's default period of a CPU quota, which Kubernetes uses too.
const PERIOD_MICROSECONDS: u64 = 100_000;

/// A cgroup. It is removed on drop, which its processes must not outlive.
pub(super) struct Cgroup {
    directory: PathBuf,
    is_version_1: bool,
}

impl Cgroup {
    /// Creates one with a memory limit and no swap.
    pub(super) fn with_memory(mebibytes: u32) -> Result<Self, String> {
        let created = Self::create("memory", 0)?;
        created.set(["memory.limit_in_bytes", "memory.max"], u64::from(mebibytes) << 20)?;
        let swap = ["memory.swappiness", "memory.swap.max"];
        // The file is missing if the kernel does not account for swap.
        if created.file(swap).exists() {
            created.set(swap, 0)?;
        }
        Ok(created)
    }

    /// Creates one with a CPU quota. `number` distinguishes those that exist at the same time.
    pub(super) fn with_cpu(number: usize, millicores: u32) -> Result<Self, String> {
        let created = Self::create("cpu", number)?;
        created.set(["cpu.cfs_quota_us", "cpu.max"], PERIOD_MICROSECONDS * u64::from(millicores) / 1000)?;
        Ok(created)
    }

    /// Creates one that limits the reads a second from a device, which is given as `MAJOR:MINOR`.
    pub(super) fn with_reads(device: &str, reads: u32) -> Result<Self, String> {
        let created = Self::create("blkio", reads as usize)?;
        let key = if created.is_version_1 { "" } else { "riops=" };
        created.set(["blkio.throttle.read_iops_device", "io.max"], format!("{device} {key}{reads}"))?;
        Ok(created)
    }

    /// Returns the file to which a PID is written to add its process.
    pub(super) fn processes(&self) -> PathBuf {
        self.directory.join("cgroup.procs")
    }

    fn create(controller: &str, number: usize) -> Result<Self, String> {
        let own = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
        let version_1 = own
            .lines()
            .filter_map(|line| line.split_once(":/"))
            .find(|(names, _)| names.split([':', ',']).any(|name| name == controller));
        let parent = match version_1 {
            Some((_, own)) => Path::new(CGROUPS).join(controller).join(own),
            // In version 2, a cgroup that has processes cannot limit its children.
            None => CGROUPS.into(),
        };
        let directory = parent.join(format!("facteur-figures-{}-{number}", std::process::id()));
        fs::create_dir(&directory).map_err(|error| {
            format!("failed to create a {controller} cgroup in {}: {error}", parent.display())
        })?;
        Ok(Self { directory, is_version_1: version_1.is_some() })
    }

    fn file(&self, [version_1, version_2]: [&str; 2]) -> PathBuf {
        self.directory.join(if self.is_version_1 { version_1 } else { version_2 })
    }

    fn set(&self, names: [&str; 2], value: impl std::fmt::Display) -> Result<(), String> {
        let file = self.file(names);
        fs::write(&file, format!("{value}"))
            .map_err(|error| format!("failed to write {}: {error}", file.display()))
    }
}

impl Drop for Cgroup {
    fn drop(&mut self) {
        let events =
            fs::read_to_string(self.file(["memory.oom_control", "memory.events"])).unwrap_or_default();
        let kills = events.lines().find_map(|line| line.strip_prefix("oom_kill "));
        if kills.is_some_and(|kills| kills != "0") {
            log::info("the kernel killed the server for exceeding its memory limit");
        }
        if let Err(error) = fs::remove_dir(&self.directory) {
            log::info(&format!("failed to remove {}: {error}", self.directory.display()));
        }
    }
}
