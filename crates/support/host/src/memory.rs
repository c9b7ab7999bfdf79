//! The memory that is available to this process.

use std::fs;
use std::path::Path;
use std::sync::LazyLock;

/// The limits of the machine and of the process's cgroup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemoryLimits {
    /// The machine's physical memory.
    pub machine_bytes: u64,
    /// The lowest limit of the cgroup and its ancestors, if it is below the machine's memory.
    pub cgroup_bytes: Option<u64>,
}

/// Returns the limits as they were at the first call.
pub fn limits() -> MemoryLimits {
    static LIMITS: LazyLock<MemoryLimits> = LazyLock::new(|| {
        let machine = rustix::system::sysinfo();
        let machine_bytes = (machine.totalram as u64).saturating_mul(machine.mem_unit.into());
        let groups = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
        let cgroup_bytes = cgroup_limit(Path::new("/sys/fs/cgroup"), &groups);
        MemoryLimits { machine_bytes, cgroup_bytes: cgroup_bytes.filter(|bytes| *bytes < machine_bytes) }
    });
    *LIMITS
}

/// Returns the lowest memory limit of the cgroups in `/proc/self/cgroup` and their ancestors; see cgroups(7).
///
/// A container without a cgroup namespace sees the host's path, but has its own cgroup mounted at the root, which is
/// the last ancestor.
fn cgroup_limit(mounts: &Path, groups: &str) -> Option<u64> {
    let mut files = Vec::new();
    for line in groups.lines() {
        let Some((controllers, group)) = line.split_once(':').and_then(|(_, rest)| rest.split_once(":/"))
        else {
            continue;
        };
        let (mount, names): (_, &[&str]) = match controllers {
            "" => ("", &["memory.max", "memory.high"]),
            _ if controllers.split(',').any(|name| name == "memory") => {
                ("memory", &["memory.limit_in_bytes"])
            }
            _ => continue,
        };
        for ancestor in Path::new(group).ancestors() {
            files.extend(names.iter().map(|name| mounts.join(mount).join(ancestor).join(name)));
        }
    }
    // Version 2 writes `max` for no limit, and version 1 a huge number.
    let limit = |file| fs::read_to_string(file).ok()?.trim().parse().ok();
    files.into_iter().filter_map(limit).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(groups: &str, files: &[(&str, &str)], expected: Option<u64>) {
        let mounts = tempfile::tempdir().expect("a directory");
        for (name, text) in files {
            let file = mounts.path().join(name);
            fs::create_dir_all(file.parent().expect("a parent")).expect("created");
            fs::write(file, format!("{text}\n")).expect("written");
        }
        assert_eq!(cgroup_limit(mounts.path(), groups), expected, "{groups} {files:?}");
    }

    #[test]
    fn lowest_limit_of_a_cgroup_and_its_ancestors_applies() {
        check("0::/\n", &[("memory.max", "500")], Some(500));
        check("0::/\n", &[("memory.max", "max"), ("memory.high", "max")], None);
        check("0::/a/b\n", &[("a/b/memory.max", "900"), ("a/memory.max", "700")], Some(700));
        check("0::/a\n", &[("a/memory.max", "900"), ("a/memory.high", "800")], Some(800));
        check("0::/a\n", &[("other/memory.max", "1")], None);
        let version_1 = "5:cpu,cpuacct:/other\n4:memory:/a:b\n0::/\n";
        let limits = [
            ("memory/memory.limit_in_bytes", "9223372036854771712"),
            ("memory/a:b/memory.limit_in_bytes", "600"),
            ("memory/other/memory.limit_in_bytes", "1"),
        ];
        check(version_1, &limits, Some(600));
        check(version_1, &[("memory/memory.limit_in_bytes", "400")], Some(400));
        check("", &limits, None);
    }
}
