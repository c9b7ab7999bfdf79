//! Supervises the demo's child processes and stops them in sequence.

use std::fs::{File, TryLockError};
use std::future::pending;
use std::io;
use std::path::PathBuf;
use std::process::ExitStatus;
use std::time::Duration;

use data_dir::LOCK_FILE;
use host::exit::Failure;
use rustix::process::{Pid, Signal, kill_process};
use tokio::process::Child;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::launch::Launch;
use super::layout::DemoLayout;
use super::member::{Member, ProcessKind};

/// Grace period before a process is killed: a few seconds more than its longest graceful shutdown.
const STOP_TIME_MAX: Duration = Duration::from_secs(15);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A process that has exited.
pub struct ExitedProcess {
    pub name: String,
    /// The process's exit status, as text.
    pub how: String,
    pub log: PathBuf,
    /// The command that restarts the process.
    pub line: String,
}

/// A process that was started.
pub struct Started {
    pub member: Member,
    pub pid: u32,
}

/// All processes of the demo. They are killed when the value is dropped.
pub struct Processes {
    nodes: Stage,
    proxies: Stage,
    /// The started processes, in start order.
    pub started: Vec<Started>,
}

/// Processes that are stopped concurrently.
#[derive(Default)]
struct Stage {
    tasks: JoinSet<ExitedProcess>,
    stop: CancellationToken,
}

impl Processes {
    /// Starts every process.
    pub fn start(layout: &DemoLayout, launch: &Launch) -> Result<Self, Failure> {
        let mut processes = Self { nodes: Stage::default(), proxies: Stage::default(), started: Vec::new() };
        for member in layout.members() {
            let child = launch.start(member)?;
            processes.started.push(Started { member: member.clone(), pid: child.id().unwrap_or_default() });
            let stage = match member.part {
                ProcessKind::Storage | ProcessKind::SecondSite => &mut processes.nodes,
                ProcessKind::Proxy => &mut processes.proxies,
            };
            stage.supervise(child, member, launch.line(member));
        }
        Ok(processes)
    }

    /// Waits for a process to exit unexpectedly. Cancel-safe.
    pub async fn next_exit(&mut self) -> ExitedProcess {
        tokio::select! {
            ended = self.proxies.next_exit() => ended,
            ended = self.nodes.next_exit() => ended,
        }
    }

    /// Shuts down gracefully: first the proxies, so that no client sees storage disappear, then the storage nodes.
    pub async fn stop(&mut self) {
        self.proxies.stop().await;
        self.nodes.stop().await;
    }
}

impl Stage {
    fn supervise(&mut self, mut child: Child, member: &Member, line: String) {
        let stop = self.stop.clone();
        let name = member.name();
        let log = member.log_file();
        self.tasks.spawn(async move {
            let how = match wait_for_exit(&mut child, &stop).await {
                Ok(status) => status.to_string(),
                Err(error) => error.to_string(),
            };
            ExitedProcess { name, how, log, line }
        });
    }

    async fn next_exit(&mut self) -> ExitedProcess {
        while let Some(ended) = self.tasks.join_next().await {
            if let Ok(ended) = ended {
                return ended;
            }
        }
        pending().await
    }

    async fn stop(&mut self) {
        self.stop.cancel();
        while self.tasks.join_next().await.is_some() {}
    }
}

/// Waits until no process holds a member's directory lock, for at most the grace period.
pub async fn wait_for_others(members: &[Member]) {
    let free = async {
        for member in members {
            while is_held(member) {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        }
    };
    // A process that remains is not a child of this one, so it is not killed.
    let _ = tokio::time::timeout(STOP_TIME_MAX, free).await;
}

fn is_held(member: &Member) -> bool {
    let lock = File::open(member.directory.join(LOCK_FILE));
    lock.is_ok_and(|lock| matches!(lock.try_lock(), Err(TryLockError::WouldBlock)))
}

/// Waits for a process to exit, terminating it on `stop`.
async fn wait_for_exit(child: &mut Child, stop: &CancellationToken) -> io::Result<ExitStatus> {
    // Both are cancel safe.
    tokio::select! {
        status = child.wait() => return status,
        () = stop.cancelled() => {}
    }
    terminate(child);
    if let Ok(status) = tokio::time::timeout(STOP_TIME_MAX, child.wait()).await {
        return status;
    }
    child.start_kill()?;
    child.wait().await
}

/// Sends SIGTERM.
fn terminate(child: &Child) {
    let pid = child.id().and_then(|id| i32::try_from(id).ok()).and_then(Pid::from_raw);
    // A process that has just exited needs no signal.
    if let Some(pid) = pid {
        let _ = kill_process(pid, Signal::TERM);
    }
}
