//! Runs the server as a process.

mod accounts;
mod options;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};

pub(crate) use options::test_engine;
pub use options::{ServerOptions, lift_limits};
use rustix::process::Signal;

use crate::certificates::Certificates;
use crate::log::fail;
use crate::process::Process;
use crate::program::{Program, ProgramOutput};
use crate::{Scratch, binary, wait};

/// The addresses and credentials of a mail server.
#[derive(Clone, Debug)]
pub struct Access {
    /// IMAP with STARTTLS.
    pub imap: SocketAddr,
    /// IMAP with implicit TLS.
    pub imaps: SocketAddr,
    /// LMTP.
    pub lmtp: SocketAddr,
    /// The first account.
    pub user: String,
    /// The second account.
    pub other_user: String,
    /// The password of both.
    pub password: String,
    /// The certificates for verifying it.
    pub certificates: Certificates,
}

/// The accounts of a test server.
pub const ACCOUNTS: [&str; 2] = ["alice@example.org", "bob@example.org"];

/// Their password.
pub const PASSWORD: &str = "correct horse";

/// A server and its directory. Its ports stay the same across restarts.
#[derive(Debug)]
pub struct Server {
    process: Option<Process>,
    scratch: Scratch,
    options: ServerOptions,
    access: Option<Access>,
    certificates: Certificates,
    starts: u32,
}

impl Server {
    /// Starts a server with two accounts on an empty directory.
    ///
    /// # Panics
    /// If it does not come up.
    #[must_use]
    pub fn start() -> Self {
        Self::start_with(ServerOptions::default())
    }

    /// Starts a server with these options and two accounts on an empty directory.
    ///
    /// # Panics
    /// If it does not come up.
    #[must_use]
    pub fn start_with(options: ServerOptions) -> Self {
        let scratch = Scratch::new();
        let server = Self::launch(scratch, options);
        server.add_accounts();
        server
    }

    /// Starts a process on an empty directory without creating accounts, for example as part of a cluster.
    ///
    /// # Panics
    /// If it does not come up.
    #[must_use]
    pub fn start_process(options: ServerOptions) -> Self {
        Self::launch(Scratch::new(), options)
    }

    /// Starts a process on an empty directory.
    ///
    /// # Errors
    /// Returns its output if it exits instead of serving.
    pub fn try_start_process(options: ServerOptions) -> Result<Self, String> {
        let mut server = Self::prepare(Scratch::new(), options);
        server.try_restart()?;
        Ok(server)
    }

    fn launch(scratch: Scratch, options: ServerOptions) -> Self {
        let mut server = Self::prepare(scratch, options);
        server.restart();
        server
    }

    fn prepare(scratch: Scratch, mut options: ServerOptions) -> Self {
        options.choose_ports();
        Self {
            process: None,
            certificates: Certificates::make(&scratch),
            scratch,
            options,
            access: None,
            starts: 0,
        }
    }

    /// Returns how to reach it.
    ///
    /// # Panics
    /// If it has no client listeners.
    #[must_use]
    pub fn access(&self) -> &Access {
        self.access.as_ref().expect("a process with client listeners")
    }

    /// Returns its data directory.
    #[must_use]
    pub fn data(&self) -> PathBuf {
        self.options.data.clone().unwrap_or_else(|| self.scratch.join("data"))
    }

    /// Returns its output since its last start.
    #[must_use]
    pub fn output(&self) -> String {
        self.process.as_ref().map(Process::output).unwrap_or_default()
    }

    /// Returns whether a line of its output since its last start contains all of these parts.
    #[must_use]
    pub fn has_logged(&self, parts: &[&str]) -> bool {
        self.output().lines().any(|line| parts.iter().all(|part| line.contains(part)))
    }

    /// Returns its PID.
    ///
    /// # Panics
    /// If it is not running.
    #[must_use]
    pub fn pid(&self) -> u32 {
        let process = self.process.as_ref().expect("a running server");
        process.pid().as_raw_nonzero().get().unsigned_abs()
    }

    /// Returns whether it is running.
    pub fn runs(&mut self) -> bool {
        self.process.as_mut().is_some_and(|process| process.exited().is_none())
    }

    /// Moves the clock of a stopped server forward, to this long after the machine's.
    ///
    /// # Panics
    /// If its data directory cannot be written.
    pub fn set_clock_ahead(&self, time: std::time::Duration) {
        let now = std::time::UNIX_EPOCH.elapsed().expect("a time after 1970");
        std::fs::write(self.data().join("clock"), (now + time).as_millis().to_string()).expect("written");
    }

    /// Changes its options for the next start.
    pub fn reconfigure(&mut self, change: impl FnOnce(ServerOptions) -> ServerOptions) {
        self.options = change(std::mem::take(&mut self.options));
    }

    /// Waits for it to exit on its own, and returns its exit status.
    ///
    /// # Panics
    /// On timeout.
    pub fn ended(&mut self) -> Option<ExitStatus> {
        self.process.as_mut().map(Process::wait)
    }

    /// Kills it with SIGKILL.
    ///
    /// # Panics
    /// If it cannot be killed.
    pub fn kill(&mut self) {
        if let Some(mut process) = self.process.take() {
            process.kill();
        }
    }

    /// Sends it a signal.
    pub fn signal(&mut self, signal: Signal) {
        if let Some(process) = &mut self.process {
            process.signal(signal);
        }
    }

    /// Shuts it down gracefully and returns its exit status.
    ///
    /// # Panics
    /// If it does not exit, or had to abort tasks that did not stop in time.
    pub fn stop(&mut self) -> Option<ExitStatus> {
        self.signal(Signal::TERM);
        let mut process = self.process.take()?;
        let status = process.wait();
        let output = process.output();
        if output.contains("tasks did not end in time") {
            fail(&output);
        }
        Some(status)
    }

    /// Restarts it on the same directory.
    ///
    /// # Panics
    /// If it does not come up.
    pub fn restart(&mut self) {
        if let Err(output) = self.try_restart() {
            fail(&format!("the server failed to start:\n{output}"));
        }
    }

    /// Restarts it on the same directory.
    ///
    /// # Errors
    /// Returns its output if it exits instead of serving.
    ///
    /// # Panics
    /// If it neither serves nor exits.
    pub fn try_restart(&mut self) -> Result<(), String> {
        let mut process = self.spawn();
        let limit = self.options.start_time_max.unwrap_or(wait::LIMIT);
        let up = wait::within(limit, || match announced(&process.output()) {
            Some(addresses) => Some(Ok(addresses)),
            None => process.exited().map(Err),
        });
        let up =
            up.unwrap_or_else(|| fail(&format!("the server neither served nor exited within {limit:?}")));
        let Ok(addresses) = up else {
            return Err(process.output());
        };
        self.process = Some(process);
        if let Some(addresses) = addresses {
            self.access = Some(self.access_at(addresses));
        }
        Ok(())
    }

    /// Kills it if necessary, and starts it without waiting until it serves.
    pub fn restart_without_waiting(&mut self) {
        self.process = Some(self.spawn());
    }

    fn spawn(&mut self) -> Process {
        self.kill();
        self.starts += 1;
        let log = self.scratch.join(&format!("server-{}.log", self.starts));
        let config = self.write_config();
        let mut command = Command::new(self.options.program.as_deref().unwrap_or(binary::path()));
        command.arg("serve").arg("--config").arg(config);
        command.envs(self.options.variables.iter().cloned());
        match &self.options.host {
            Some(host) => host.within(|| Process::start(&mut command, &log)),
            None => Process::start(&mut command, &log),
        }
    }

    /// Runs an admin command against it.
    ///
    /// # Panics
    /// If the command hangs.
    #[must_use]
    pub fn administer(&self, arguments: &[&str], input: &str) -> ProgramOutput {
        self.admin_command(arguments).input(input).run()
    }

    /// Returns an admin command for it, which has not been started.
    pub fn admin_command(&self, arguments: &[&str]) -> Program {
        Program::new(binary::path())
            .arguments(["--config".as_ref(), self.config_path().as_os_str()])
            .arguments(arguments)
    }

    /// Runs an admin command against it and returns the output.
    ///
    /// # Panics
    /// If the command fails.
    pub fn admin_ok(&self, arguments: &[&str]) -> String {
        let ended = self.administer(arguments, "");
        assert!(ended.status.success(), "{ended}");
        ended.text()
    }

    /// Runs an admin command against it and returns its JSON output, whatever its exit status.
    ///
    /// # Panics
    /// If the command prints no JSON.
    #[must_use]
    pub fn admin_json(&self, arguments: &[&str]) -> serde_json::Value {
        let ended = self.administer(&[arguments, &["--output", "json"]].concat(), "");
        serde_json::from_slice(&ended.output).unwrap_or_else(|_| fail(&ended.to_string()))
    }

    /// Asserts that a check of `facteur doctor` is in use and passes.
    ///
    /// # Panics
    /// If it does not.
    pub fn assert_check_passes(&self, check: &str) {
        let report = self.administer(&["doctor", "--output", "json"], "").text();
        assert!(report.contains(&format!("\"{check}\": \"ok\"")), "{report}");
    }

    fn access_at(&self, addresses: Addresses) -> Access {
        Access {
            imap: addresses.imap,
            imaps: addresses.imaps,
            lmtp: addresses.lmtp,
            user: ACCOUNTS[0].to_owned(),
            other_user: ACCOUNTS[1].to_owned(),
            password: PASSWORD.to_owned(),
            certificates: self.certificates.clone(),
        }
    }

    /// Returns its client-facing certificates.
    #[must_use]
    pub fn certificates(&self) -> &Certificates {
        &self.certificates
    }

    /// Returns the path of its settings file.
    #[must_use]
    pub fn config_path(&self) -> PathBuf {
        self.scratch.join("facteur.toml")
    }

    fn write_config(&self) -> PathBuf {
        let text = self.options.config(&self.data(), &self.certificates);
        self.scratch.file("facteur.toml", text)
    }
}

/// The listen addresses that a server logged.
#[derive(Clone, Copy, Debug)]
pub struct Addresses {
    /// IMAP with STARTTLS.
    pub imap: SocketAddr,
    /// IMAP with implicit TLS.
    pub imaps: SocketAddr,
    /// LMTP.
    pub lmtp: SocketAddr,
}

/// Parses the listen addresses from the line that the server logs when it is ready. A storage-only process has none.
fn announced(output: &str) -> Option<Option<Addresses>> {
    let line = output.lines().find(|line| {
        ["serve: listening", r#""message":"listening""#, " serving "].iter().any(|sign| line.contains(sign))
    })?;
    let addresses = || {
        Some(Addresses {
            imap: address(line, "imap")?,
            imaps: address(line, "imaps")?,
            lmtp: address(line, "lmtp")?,
        })
    };
    Some(addresses())
}

fn address(line: &str, name: &str) -> Option<SocketAddr> {
    // Text, JSON, and the text of released builds.
    let prefixes = [format!(" {name}="), format!(r#""{name}":""#), format!(" {name}: [")];
    let (_, rest) = prefixes.iter().find_map(|prefix| line.split_once(prefix))?;
    rest.split([',', ']', ' ', '"']).next()?.parse().ok()
}

/// Formats a path for use in settings.
fn text(path: &Path) -> String {
    path.to_string_lossy().into_owned()
}
