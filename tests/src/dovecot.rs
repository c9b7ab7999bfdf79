//! Runs Debian's Dovecot.

use std::ffi::OsString;
use std::fs;
use std::path::PathBuf;
use std::process::Command;

use rustix::process::Signal;

use crate::certificates::Certificates;
use crate::ports::free_address;
use crate::process::Process;
use crate::server::{ACCOUNTS, Access, PASSWORD};
use crate::{Imap, Program, Scratch, wait};

/// The UID and GID of Debian's `nobody`.
const NOBODY: u32 = 65_534;

/// A Dovecot with its own directory, listening on loopback only.
#[derive(Debug)]
pub struct Dovecot {
    process: Option<Process>,
    scratch: Scratch,
    access: Access,
    host_name: Option<&'static str>,
    starts: u32,
}

/// Overrides of the default Dovecot, which has two accounts.
#[derive(Clone, Debug)]
pub struct DovecotOptions {
    /// Login names.
    pub accounts: Vec<String>,
    /// The password field for [`PASSWORD`] in the user file, with its scheme in braces.
    pub password: String,
    /// Extra configuration lines, which take precedence over the defaults.
    pub settings: String,
    /// A Sieve script for all accounts. If set, delivery requires Debian's `dovecot-sieve`.
    pub script: Option<&'static str>,
    /// Replaces the machine's name.
    pub host_name: Option<&'static str>,
}

impl Default for DovecotOptions {
    fn default() -> Self {
        Self {
            accounts: ACCOUNTS.map(str::to_owned).to_vec(),
            password: format!("{{PLAIN}}{PASSWORD}"),
            settings: String::new(),
            script: None,
            host_name: None,
        }
    }
}

impl Dovecot {
    /// Starts Dovecot.
    ///
    /// # Panics
    /// If it does not come up.
    #[must_use]
    pub fn start(options: &DovecotOptions) -> Self {
        let scratch = Scratch::new();
        let certificates = Certificates::make(&scratch);
        let access = Access {
            imap: free_address(),
            imaps: free_address(),
            lmtp: free_address(),
            user: ACCOUNTS[0].to_owned(),
            other_user: ACCOUNTS[1].to_owned(),
            password: PASSWORD.to_owned(),
            certificates,
        };
        let mail = scratch.folder("mail");
        let script = options.script.map(|script| filing(&scratch, script));
        let config = config(&scratch, &access) + &options.settings + &script.unwrap_or_default();
        let _config = scratch.file("dovecot.conf", config);
        let _users = scratch.file("users", users(&scratch, options));
        if rustix::process::geteuid().is_root() {
            // Dovecot refuses mail that is owned by root.
            std::os::unix::fs::chown(&mail, Some(NOBODY), Some(NOBODY)).expect("chown of the mail directory");
        }
        let mut dovecot = Self { process: None, scratch, access, host_name: options.host_name, starts: 0 };
        dovecot.restart();
        dovecot
    }

    /// Returns how to reach it.
    #[must_use]
    pub fn access(&self) -> &Access {
        &self.access
    }

    /// Returns the path of its settings file.
    #[must_use]
    pub fn config_path(&self) -> PathBuf {
        self.scratch.join("dovecot.conf")
    }

    /// Returns the PID of its master process.
    ///
    /// # Panics
    /// Never: it is running.
    #[must_use]
    pub fn pid(&self) -> u32 {
        let process = self.process.as_ref().expect("invariant: started by `start`");
        process.pid().as_raw_nonzero().get().unsigned_abs()
    }

    /// Shuts it down gracefully and restarts it on the same directory.
    ///
    /// # Panics
    /// If it does not stop or does not come up.
    pub fn restart(&mut self) {
        if let Some(mut process) = self.process.take() {
            process.signal(Signal::TERM);
            process.wait();
        }
        self.starts += 1;
        let log = self.scratch.join(&format!("dovecot-{}.log", self.starts));
        let mut command = Command::new("dovecot");
        command.arg("-F").arg("-c").arg(self.config_path());
        command.envs(self.host_name.map(|name| ("DOVECOT_HOSTNAME", name)));
        self.process = Some(Process::start(&mut command, &log));
        wait::until("Dovecot", || Imap::connect(&self.access).ok());
    }

    /// Returns the number of messages in all accounts.
    ///
    /// # Panics
    /// If `doveadm` fails.
    #[must_use]
    pub fn count_messages(&self) -> usize {
        let totals = Program::new("doveadm")
            .arguments(["-c"])
            .arguments([self.config_path()])
            .arguments(["mailbox", "status", "-A", "-t", "messages", "*"])
            .succeed();
        let count = |line: &str| line.rsplit('=').next()?.trim().parse::<usize>().ok();
        totals.lines().map(|line| count(line).expect("a count")).sum()
    }

    /// Copies a mailbox on disk under each of these names, and subscribes to the copies. Dovecot's own CREATE gets
    /// slower with every mailbox.
    ///
    /// # Panics
    /// If the mailbox does not exist, or the copies cannot be written.
    pub fn copy_mailbox(&self, account: &str, mailbox: &str, copies: &[String]) {
        let home = self.scratch.join("mail").join(account);
        let folder = |name: &str| home.join("mailboxes").join(name).join("dbox-Mails");
        let files = fs::read_dir(folder(mailbox)).expect("a mailbox");
        let files = files.map(|file| {
            let file = file.expect("a file of the mailbox");
            (file.file_name(), fs::read(file.path()).expect("its content"))
        });
        let files: Vec<(OsString, Vec<u8>)> = files.collect();
        let mut subscriptions = fs::read_to_string(home.join("subscriptions")).expect("a subscription");
        for copy in copies {
            let folder = folder(copy);
            fs::create_dir_all(&folder).expect("a directory for a copy");
            for (name, content) in &files {
                fs::write(folder.join(name), content).expect("a file of a copy");
            }
            // That file uses a tab as the hierarchy separator.
            subscriptions.extend([copy.replace('/', "\t").as_str(), "\n"]);
        }
        fs::write(home.join("subscriptions"), subscriptions).expect("more subscriptions");
        let owner = format!("--reference={}", folder(mailbox).display());
        let changed = home.display().to_string();
        Program::new("chown").arguments(["--recursive", &owner, &changed]).succeed();
    }
}

fn config(scratch: &Scratch, access: &Access) -> String {
    let base = scratch.path().display();
    let certificates = &access.certificates;
    format!(
        "protocols = imap lmtp
listen = 127.0.0.1
base_dir = {base}/run
state_dir = {base}/run
log_path = /dev/stderr
mail_location = sdbox:{base}/mail/%u
auth_failure_delay = 0
auth_mechanisms = plain login scram-sha-256
ssl = required
ssl_cert = <{certificate}
ssl_key = <{key}
passdb {{
  driver = passwd-file
  args = {base}/users
}}
userdb {{
  driver = passwd-file
  args = {base}/users
}}
namespace inbox {{
  inbox = yes
  separator = /
  mailbox Drafts {{
    special_use = \\Drafts
  }}
}}
service imap-login {{
  inet_listener imap {{
    port = {imap}
  }}
  inet_listener imaps {{
    port = {imaps}
  }}
}}
service lmtp {{
  inet_listener lmtp {{
    port = {lmtp}
  }}
}}
protocol lmtp {{
  postmaster_address = postmaster@example.org
}}
{rights}",
        certificate = certificates.certificate.display(),
        key = certificates.key.display(),
        imap = access.imap.port(),
        imaps = access.imaps.port(),
        lmtp = access.lmtp.port(),
        rights = rights(),
    )
}

/// Returns the settings for a delivery script. The script is stored where Dovecot can write its compiled form.
fn filing(scratch: &Scratch, script: &str) -> String {
    let script = scratch.file("mail/filing.sieve", script);
    format!(
        "protocol lmtp {{\n  mail_plugins = sieve\n}}\nplugin {{\n  sieve = file:{}\n}}\n",
        script.display()
    )
}

/// Returns the settings that let Dovecot run as the current user, without setuid or chroot.
fn rights() -> String {
    if rustix::process::geteuid().is_root() {
        return String::new();
    }
    let name = |option: &str| Program::new("id").arguments([option, "-n"]).succeed().trim().to_owned();
    let (user, group) = (name("-u"), name("-g"));
    let services = ["anvil", "imap-login", "pop3-login", "stats"]
        .map(|service| format!("service {service} {{\n  chroot =\n}}\n"));
    format!(
        "default_internal_user = {user}\ndefault_login_user = {user}\ndefault_internal_group = {group}\n{}",
        services.concat()
    )
}

/// Returns the accounts in passwd format.
fn users(scratch: &Scratch, options: &DovecotOptions) -> String {
    let base = scratch.path().display();
    let (uid, gid) = (rustix::process::geteuid(), rustix::process::getegid());
    let (uid, gid) = if uid.is_root() { (NOBODY, NOBODY) } else { (uid.as_raw(), gid.as_raw()) };
    let password = &options.password;
    let user = |name: &String| format!("{name}:{password}:{uid}:{gid}::{base}/mail/{name}::\n");
    options.accounts.iter().map(user).collect()
}
