//! The machine's clocks, randomness, name and resource limits.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::time::{Duration, SystemTime};

use nix::sys::resource::{UsageWho, getrusage};
use rand::Rng;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use rustix::time::{ClockId, clock_gettime};

/// Returns the wall-clock time.
#[expect(clippy::disallowed_methods, reason = "this is the driver that reads the clock for all other code")]
pub fn now() -> SystemTime {
    SystemTime::now()
}

/// Returns the time since boot, including suspend.
pub fn uptime() -> Duration {
    let uptime = clock_gettime(ClockId::Boottime);
    // Neither field is ever negative.
    let seconds = u64::try_from(uptime.tv_sec).unwrap_or_default();
    Duration::new(seconds, u32::try_from(uptime.tv_nsec).unwrap_or_default())
}

/// Returns the CPU time that the calling thread has used.
pub fn thread_cpu_time() -> Duration {
    clock_gettime(ClockId::ThreadCPUTime).try_into().unwrap_or_default()
}

/// Returns that time, plus the time for which the thread was ready to run but was preempted or throttled, if the kernel records it.
pub fn thread_runnable_time() -> Duration {
    thread_cpu_time() + run_queue_time().unwrap_or_default()
}

/// Reads the second field of `schedstat`; see the kernel's "Scheduler Statistics". The first one lags by up to a tick.
fn run_queue_time() -> Option<Duration> {
    thread_local! {
        // Opening it costs several times as much as reading it.
        static SCHEDSTAT: Option<File> = File::open("/proc/thread-self/schedstat").ok();
    }
    let mut line = [0; 64];
    let length = SCHEDSTAT.with(|file| file.as_ref()?.read_at(&mut line, 0).ok())?;
    let nanoseconds = str::from_utf8(&line[..length]).ok()?.split(' ').nth(1)?;
    nanoseconds.parse().ok().map(Duration::from_nanos)
}

/// Returns the bytes that the process has read from disks or written to files. Reads from the page cache do not count.
pub fn disk_bytes() -> u64 {
    const BLOCK_BYTES: u64 = 512;
    // `/proc/self/io` tells more, but belongs to root once core dumps are forbidden.
    let blocks =
        getrusage(UsageWho::RUSAGE_SELF).map_or(0, |usage| usage.block_reads() + usage.block_writes());
    u64::try_from(blocks).unwrap_or_default() * BLOCK_BYTES
}

/// Returns `N` cryptographically random bytes.
pub fn random<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    rand::rng().fill_bytes(&mut bytes);
    bytes
}

/// Returns the machine's host name.
pub fn name() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}

/// Returns the name of the pod, if the process runs on Kubernetes.
pub fn pod() -> Option<String> {
    std::env::var_os("KUBERNETES_SERVICE_HOST").map(|_| name())
}

/// Returns the namespace of that pod, which the chart passes.
pub fn namespace() -> Option<String> {
    pod().and(std::env::var("POD_NAMESPACE").ok())
}

/// Raises the open file limit to the hard limit. Each connection needs a descriptor, and the usual 1,024 exists only
/// for programs that use select(2).
pub fn raise_open_files() {
    let limit = getrlimit(Resource::Nofile);
    let raised = Rlimit { current: limit.maximum, maximum: limit.maximum };
    if let Err(error) = setrlimit(Resource::Nofile, raised) {
        tracing::warn!(%error, "failed to raise the open file limit");
    }
}

#[cfg(test)]
mod tests {
    use rustix::thread::{CpuSet, sched_getcpu, sched_setaffinity};

    use super::*;

    #[test]
    fn threads_that_share_a_cpu_are_runnable_for_longer_than_they_run() {
        const WORK: Duration = Duration::from_millis(50);
        const THREADS: u32 = 4;
        let mut one_cpu = CpuSet::new();
        one_cpu.set(sched_getcpu());
        let work = || {
            sched_setaffinity(None, &one_cpu).unwrap();
            while thread_cpu_time() < WORK {}
            thread_runnable_time()
        };
        let total: Duration = std::thread::scope(|scope| {
            let threads: Vec<_> = (0..THREADS).map(|_| scope.spawn(work)).collect();
            threads.into_iter().map(|thread| thread.join().unwrap()).sum()
        });
        assert!(total > WORK * THREADS * 3 / 2, "{total:?}");
    }
}
