//! A background process of a test.

use std::fs::File;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};

use rustix::process::{Pid, Signal, kill_process, kill_process_group};

use crate::{log, wait};

/// A started server; it is killed with its children on drop.
#[derive(Debug)]
pub struct Process {
    name: String,
    child: Child,
    log: PathBuf,
}

impl Process {
    /// Starts a program in its own process group, appending stdout and stderr to a file.
    ///
    /// # Panics
    /// If it is not installed or the file cannot be written.
    #[must_use]
    pub fn start(command: &mut Command, log: &Path) -> Self {
        let name = command.get_program().to_string_lossy().into_owned();
        let output = File::options().create(true).append(true).open(log);
        let output = output.expect("a file for the output");
        let errors = output.try_clone().expect("a second handle of the file");
        let child = command.stdin(Stdio::null()).stdout(output).stderr(errors).process_group(0).spawn();
        assert!(
            child.is_ok(),
            "failed to start {name}: {:?}; run `bash .ci/install` to install the test dependencies",
            child.as_ref().err()
        );
        Self { name, child: child.expect("invariant: asserted above"), log: log.to_owned() }
    }

    /// Returns its output so far.
    #[must_use]
    pub fn output(&self) -> String {
        let bytes = std::fs::read(&self.log).unwrap_or_default();
        String::from_utf8_lossy(&bytes).into_owned()
    }

    /// Returns its PID.
    ///
    /// # Panics
    /// Never: every child has a PID.
    #[must_use]
    pub fn pid(&self) -> Pid {
        Pid::from_child(&self.child)
    }

    /// Sends a signal to the process only, not its group. Does nothing if it has exited.
    pub fn signal(&mut self, signal: Signal) {
        if self.exited().is_none() {
            let _ = kill_process(self.pid(), signal);
        }
    }

    /// Returns its exit status, or `None` while it is running.
    ///
    /// # Panics
    /// If the child's state cannot be queried.
    pub fn exited(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().expect("the state of a child")
    }

    /// Waits for it to exit.
    ///
    /// # Panics
    /// On timeout.
    pub fn wait(&mut self) -> ExitStatus {
        let name = self.name.clone();
        wait::until(&format!("{name} to exit"), || self.exited())
    }

    /// Kills it with SIGKILL and waits for it to exit.
    ///
    /// # Panics
    /// If it cannot be killed.
    pub fn kill(&mut self) {
        self.signal(Signal::KILL);
        self.wait();
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // The group outlives its leader while children run.
        let _ = kill_process_group(self.pid(), Signal::KILL);
        drop(self.child.wait());
        if std::thread::panicking() {
            log::info(&format!("--- output of {} ---\n{}", self.name, tail(&self.output())));
        }
    }
}

/// Returns the last lines of an output.
fn tail(output: &str) -> String {
    let lines: Vec<&str> = output.lines().collect();
    let start = lines.len().saturating_sub(80);
    lines.get(start..).unwrap_or_default().join("\n")
}
