//! A private Postfix instance in front of the server, as on most sites.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::os::unix::fs::chown;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::mta_listeners::MtaListeners;
use crate::ports::free_address;
use crate::process::Process;
use crate::program::ProgramOutput;
use crate::server::Access;
use crate::{Program, Scratch, wait};

/// Postfix with its own queue and configuration directory, set up as in `deploy/postfix`. It accepts mail on loopback
/// and delivers mail for `example.org` to a server, which it also queries for recipients and authentication. Nothing
/// leaves the machine.
#[derive(Debug)]
pub struct Postfix {
    /// Its SMTP address.
    pub smtp: SocketAddr,
    /// Its submission address, with STARTTLS.
    pub submission: SocketAddr,
    /// Its submission address, with implicit TLS.
    pub submissions: SocketAddr,
    config: PathBuf,
    log: PathBuf,
    // Dropped before its directory.
    process: Process,
    scratch: Scratch,
}

impl Postfix {
    /// Starts it in front of a server.
    ///
    /// # Panics
    /// If it does not come up, for example without root.
    #[must_use]
    pub fn start(access: &Access, listeners: MtaListeners) -> Self {
        Self::start_with(free_address(), access, listeners, "")
    }

    /// Starts it on an SMTP address that the server may already know, with extra lines in `main.cf`.
    ///
    /// # Panics
    /// If it does not come up, for example without root.
    #[must_use]
    pub fn start_with(smtp: SocketAddr, access: &Access, listeners: MtaListeners, more: &str) -> Self {
        let scratch = Scratch::new();
        let [submission, submissions] = [(); 2].map(|()| free_address());
        let config = scratch.folder("config");
        let data = scratch.folder("data");
        let owner = Program::new("id").arguments(["-u", "postfix"]).succeed();
        chown(&data, owner.trim().parse().ok(), None).expect("root, to start Postfix");
        let _queue = scratch.folder("queue");
        let log = scratch.join("maillog");
        let main = main_config(scratch.path(), access, listeners) + more;
        std::fs::write(config.join("main.cf"), main).expect("a file");
        let master = master_config(smtp, submission, submissions)
            .replace("127.0.0.1:7724", &listeners.lookup.to_string());
        std::fs::write(config.join("master.cf"), master).expect("a file");
        Self { smtp, submission, submissions, process: run(&config, smtp, &scratch), config, log, scratch }
    }

    /// Stops it and closes all sessions. Accepted mail stays in its queue.
    ///
    /// # Panics
    /// If it does not stop.
    pub fn stop(&mut self) {
        Program::new("postfix")
            .arguments(["-c".as_ref(), self.config.as_os_str(), "stop".as_ref()])
            .succeed();
        self.process.wait();
    }

    /// Overrides a parameter of the submission service with STARTTLS, from the next start on.
    ///
    /// # Panics
    /// If `postconf` fails.
    pub fn set_for_submission(&self, assignment: &str) {
        Program::new("postconf")
            .arguments(["-c".as_ref(), self.config.as_os_str()])
            .arguments(["-P", &format!("{}/inet/{assignment}", self.submission)])
            .succeed();
    }

    /// Restarts it with the same queue and addresses.
    ///
    /// # Panics
    /// If it does not come up.
    pub fn restart(&mut self) {
        self.process = run(&self.config, self.smtp, &self.scratch);
    }

    /// Submits a message with `sendmail`.
    ///
    /// # Panics
    /// If it is not accepted.
    pub fn send(&self, sender: &str, recipients: &[&str], message: &[u8]) {
        Program::new("sendmail")
            .arguments(["-C".as_ref(), self.config.as_os_str()])
            .arguments(["-i", "-f", sender])
            .arguments(recipients)
            .input(message)
            .succeed();
    }

    /// Waits for a log line that contains all these words, and returns it.
    ///
    /// # Panics
    /// If none appears.
    #[must_use]
    pub fn logged(&self, words: &[&str]) -> String {
        wait::until(&format!("{words:?} in Postfix's log"), || {
            let log = self.log();
            let found = log.lines().find(|line| words.iter().all(|word| line.contains(word)));
            found.map(str::to_owned)
        })
    }

    /// Returns the Message-ID of each message that was deferred at end of data and therefore resent, once per deferral.
    #[must_use]
    pub fn sent_again(&self) -> Vec<String> {
        let log = self.log();
        let mut queue = BTreeMap::new();
        let mut again = Vec::new();
        // As in `Mar  2 10:00:00 mx postfix/cleanup[7]: 7C733A36544: message-id=<a@example.net>`.
        let entries = log.lines().filter_map(|line| line.split_once("]: ")?.1.split_once(": "));
        for (name, entry) in entries {
            if let Some(id) = entry.strip_prefix("message-id=") {
                queue.insert(name, id);
            }
            let unknown = ["end of data", "end of DATA"].iter().any(|state| entry.contains(state));
            if unknown && entry.contains("status=deferred") {
                again.extend(queue.get(name).map(|id| (*id).to_owned()));
            }
        }
        again
    }

    /// Looks up a key in a table, as its own processes do.
    ///
    /// # Panics
    /// If the lookup hangs.
    #[must_use]
    pub fn look_up(&self, table: &str, key: &str) -> ProgramOutput {
        Program::new("postmap")
            .arguments(["-c".as_ref(), self.config.as_os_str()])
            .arguments(["-q", key, table])
            .run()
    }

    /// Retries deferred mail.
    ///
    /// # Panics
    /// If that fails.
    pub fn flush(&self) {
        Program::new("postqueue")
            .arguments(["-c".as_ref(), self.config.as_os_str(), "-f".as_ref()])
            .succeed();
    }

    /// Returns whether its queue is empty.
    ///
    /// # Panics
    /// If the queue cannot be listed.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        let queue = Program::new("postqueue")
            .arguments(["-c".as_ref(), self.config.as_os_str(), "-p".as_ref()])
            .succeed();
        queue.contains("queue is empty")
    }

    fn log(&self) -> String {
        std::fs::read_to_string(&self.log).unwrap_or_default()
    }
}

impl Drop for Postfix {
    fn drop(&mut self) {
        if std::thread::panicking() {
            crate::log::info(&format!("--- Postfix ---\n{}", self.log()));
        }
        let stop =
            Program::new("postfix").arguments(["-c".as_ref(), self.config.as_os_str(), "stop".as_ref()]);
        drop(stop.run());
        let _ = wait::within(wait::LIMIT, || self.process.exited());
    }
}

/// Starts it and waits until it accepts connections.
fn run(config: &Path, smtp: SocketAddr, scratch: &Scratch) -> Process {
    let mut command = Command::new("postfix");
    command.arg("-c").arg(config).arg("start-fg");
    let process = Process::start(&mut command, &scratch.join("postfix.log"));
    wait::until("Postfix", || std::net::TcpStream::connect(smtp).ok());
    process
}

/// The configuration that operators add to their own.
const MAIN: &str = include_str!("../../deploy/postfix/main.cf");
const MASTER: &str = include_str!("../../deploy/postfix/master.cf");

/// Returns the deployment configuration with the given substitutions.
fn deployed(text: &str, substitutions: &[(&str, String)]) -> String {
    substitutions.iter().fold(text.to_owned(), |text, (pattern, other)| {
        assert!(text.contains(pattern), "no {pattern} in {text}");
        text.replace(pattern, other)
    })
}

/// Builds `main.cf`: the deployment configuration, followed by settings that keep all mail on this machine.
fn main_config(base: &Path, access: &Access, listeners: MtaListeners) -> String {
    let base = base.display();
    let substitutions = [
        ("lmtp:inet:127.0.0.1:24", format!("lmtp:inet:{}", access.lmtp)),
        ("127.0.0.1:7724", listeners.lookup.to_string()),
        ("127.0.0.1:7725", listeners.sasl.to_string()),
    ];
    format!(
        "{deployed}
smtpd_tls_chain_files = {key}, {certificate}
smtpd_tls_security_level = may
compatibility_level = 3.6
queue_directory = {base}/queue
data_directory = {base}/data
command_directory = /usr/sbin
daemon_directory = /usr/lib/postfix/sbin
maillog_file = {base}/maillog
maillog_file_prefixes = {base}
import_environment = MAIL_CONFIG MAIL_DEBUG MAIL_LOGTAG TZ LANG=C
inet_interfaces = 127.0.0.1
inet_protocols = ipv4
myhostname = mx.example.org
mydestination =
mynetworks = 127.0.0.1/32
smtpd_relay_restrictions = permit_mynetworks, reject_unauth_destination
alias_maps =
default_transport = error:nothing leaves this machine
local_transport = error:nothing is local
smtputf8_enable = yes
queue_run_delay = 1s
minimal_backoff_time = 1s
maximal_backoff_time = 2s
lmtp_destination_recipient_limit = 50
",
        deployed = deployed(MAIN, &substitutions),
        key = access.certificates.key.display(),
        certificate = access.certificates.certificate.display(),
    )
}

fn master_config(smtp: SocketAddr, submission: SocketAddr, submissions: SocketAddr) -> String {
    let substitutions = [
        ("submission inet", format!("{submission} inet")),
        ("submissions inet", format!("{submissions} inet")),
    ];
    let mut config = format!("{smtp} inet n - n - - smtpd\n{}", deployed(MASTER, &substitutions));
    for (name, kind, private, wakeup, limit, program) in SERVICES {
        config += &format!("{name} {kind} {private} - n {wakeup} {limit} {program}\n");
    }
    config
}

/// The services that Postfix requires: name, type, private, wake-up, process limit, program.
const SERVICES: &[(&str, &str, &str, &str, &str, &str)] = &[
    ("pickup", "unix", "n", "1", "1", "pickup"),
    ("cleanup", "unix", "n", "-", "0", "cleanup"),
    ("qmgr", "unix", "n", "1", "1", "qmgr"),
    ("tlsmgr", "unix", "-", "1000?", "1", "tlsmgr"),
    ("rewrite", "unix", "-", "-", "-", "trivial-rewrite"),
    ("bounce", "unix", "-", "-", "0", "bounce"),
    ("defer", "unix", "-", "-", "0", "bounce"),
    ("trace", "unix", "-", "-", "0", "bounce"),
    ("verify", "unix", "-", "-", "1", "verify"),
    ("flush", "unix", "n", "1000?", "0", "flush"),
    ("proxymap", "unix", "-", "-", "-", "proxymap"),
    ("showq", "unix", "n", "-", "-", "showq"),
    ("error", "unix", "-", "-", "-", "error"),
    ("retry", "unix", "-", "-", "-", "error"),
    ("discard", "unix", "-", "-", "-", "discard"),
    ("lmtp", "unix", "-", "-", "-", "lmtp"),
    ("smtp", "unix", "-", "-", "-", "smtp"),
    ("anvil", "unix", "-", "-", "1", "anvil"),
    ("scache", "unix", "-", "-", "1", "scache"),
    ("postlog", "unix-dgram", "n", "-", "1", "postlogd"),
];
