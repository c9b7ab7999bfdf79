//! The command line.

mod examples;
mod moving;
mod overview;

use std::path::PathBuf;

use admin_cli::{AdminCommand, CompletionsArguments, ConsentArguments, ScriptCommand};
use clap::{Args, Parser, Subcommand, ValueEnum};
use mailstore::name::MailboxName;
pub use moving::{AccessArguments, AccountsArguments, Destination, ExportArguments, ImportArguments};
pub use overview::program;
use settings::{Override, Role};

/// Maximum number of storage nodes in one Kubernetes Secret, which holds 1 MiB.
pub const SECRET_NODES_MAX: u64 = 500;

/// The column at which help is wrapped on a wide terminal.
const HELP_WIDTH_MAX: usize = 100;

/// A distributed mail server: IMAP, JMAP, POP3, LMTP and Sieve on Raft-replicated storage
#[derive(Debug, Parser)]
#[command(name = "facteur", version, about, max_term_width = HELP_WIDTH_MAX)]
pub struct Arguments {
    #[command(flatten)]
    pub settings: SettingsArguments,
    #[command(subcommand)]
    pub command: Command,
}

/// Sources of settings other than the environment.
#[derive(Clone, Debug, Default, Args)]
pub struct SettingsArguments {
    /// Settings file (TOML); `facteur config sample` lists every setting
    #[arg(long, global = true, value_name = "FILE")]
    pub config: Option<PathBuf>,
    /// Data directory; also FACTEUR_DATA_DIR [default: facteur-data]
    #[arg(long, global = true, value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
    /// Override a setting, e.g. `--set limits.append_bytes_max=50MiB`; lists are comma-separated
    #[arg(long = "set", global = true, value_name = "SECTION.KEY=VALUE", value_parser = assignment)]
    pub assignments: Vec<(String, String)>,
}

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Run the server until SIGTERM or SIGINT
    #[command(after_help = examples::SERVE)]
    Serve(ServeArguments),
    /// Try a server with sample mail and customers, on loopback addresses only; the same as `serve --demo`
    #[command(after_help = examples::DEMO)]
    Demo(DemoArguments),
    /// Join a cluster with an invitation from `facteur node invite`, which is read from the terminal or standard input
    ///
    /// Writes this machine's settings and keys, checks them, and restarts the package's service. It replaces a data directory only if
    /// that has no accounts and no domains. Without --config, it changes /etc/facteur/facteur.toml. Options given with --set are
    /// written there too.
    Join,
    /// Validate, show and document settings
    #[command(subcommand, after_help = examples::CONFIG)]
    Config(ConfigCommand),
    /// Manage the cluster's CA and certificates
    #[command(subcommand, after_help = examples::PKI)]
    Pki(PkiCommand),
    /// Test Sieve scripts offline and manage users' scripts
    #[command(subcommand, after_help = examples::SIEVE)]
    Sieve(SieveCommand),
    /// Query the configured user sources directly, without a server
    #[command(subcommand, after_help = examples::IDENTITY)]
    Identity(IdentityCommand),
    /// Test the receiver of mail events, without a server
    #[command(subcommand)]
    Webhook(WebhookCommand),
    /// Show client autoconfiguration data
    #[command(subcommand)]
    Autoconfig(AutoconfigCommand),
    /// Manage encryption at rest (see `docs/operate/encryption.md`)
    #[command(subcommand, after_help = examples::ENCRYPTION)]
    Encryption(EncryptionCommand),
    /// Inspect a damaged Raft log or an incomplete data directory, and optionally repair it; the server must be stopped
    #[command(after_help = examples::REPAIR)]
    Repair(RepairArguments),
    /// Write all accounts of a stopped storage node to Maildirs, without changing its data directory
    #[command(after_help = examples::SALVAGE)]
    Salvage(SalvageArguments),
    /// Bootstrap a new cluster from this storage node after permanent loss of all others; the server must be stopped
    Recover(RecoverArguments),
    /// Import accounts from IMAP, Maildir or mbox, preserving UIDs; rerun to sync changes
    #[command(after_help = examples::IMPORT)]
    Import(Box<ImportArguments>),
    /// Export accounts to a ZIP file, Maildir, mbox or an IMAP server
    #[command(after_help = examples::EXPORT)]
    Export(Box<ExportArguments>),
    /// Check that the cluster needs no storage node beyond these; the Helm chart runs this before a change
    #[command(hide = true)]
    CheckScale {
        /// Number of the release's first node
        first: u64,
        /// Number of its last node
        last: u64,
    },
    /// Print a shell completion script
    Completions(CompletionsArguments),
    #[command(flatten)]
    Admin(AdminCommand),
}

#[derive(Clone, Debug, Default, Args)]
pub struct ServeArguments {
    /// Serve a demo account with sample mail, on loopback addresses only
    #[arg(long, conflicts_with_all = ["config", "role"])]
    pub demo: bool,
    /// With --demo: number of storage nodes, each a separate process, 1 to 9 [with --proxies: 3]
    #[arg(long, value_name = "COUNT")]
    pub nodes: Option<u32>,
    /// With --demo: number of proxies, 1 to 9 [with --nodes: 2]
    #[arg(long, value_name = "COUNT")]
    pub proxies: Option<u32>,
    /// With --demo: also start a second site with as many storage nodes
    #[arg(long)]
    pub second_site: bool,
    /// Exit when the process that holds the lock on this file releases it
    #[arg(long, value_name = "FILE", hide = true)]
    pub while_locked: Option<PathBuf>,
    /// Run only this role; repeatable [default: all]
    #[arg(long, value_name = "ROLE", value_parser = role)]
    pub role: Vec<Role>,
}

#[derive(Clone, Copy, Debug, Args)]
pub struct DemoArguments {
    /// Number of storage nodes, each a separate process, 1 to 9 [with --proxies: 3]
    #[arg(long, value_name = "COUNT")]
    pub nodes: Option<u32>,
    /// Number of proxies, 1 to 9 [with --nodes: 2]
    #[arg(long, value_name = "COUNT")]
    pub proxies: Option<u32>,
    /// Also start a second site with as many storage nodes
    #[arg(long)]
    pub second_site: bool,
}

#[derive(Debug, Subcommand)]
pub enum ConfigCommand {
    /// Validate the settings and print one line per problem
    Check {
        /// Also test every configured service, such as user sources, backups, the bucket and the smarthost
        #[arg(long)]
        connect: bool,
    },
    /// Show the effective value and origin of every setting
    Show {
        /// Output format
        #[arg(short, long, value_enum, default_value_t)]
        output: Format,
    },
    /// Print a sample settings file with every default and description
    Sample,
    /// Print the settings reference in Markdown
    Reference,
}

/// Output format of a command.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// Human-readable text
    #[default]
    Table,
    /// Machine-readable JSON
    Json,
}

#[derive(Debug, Subcommand)]
pub enum PkiCommand {
    /// Create the cluster CA and the storage nodes' shared secret
    Init {
        /// CA directory [default: `tls.ca_dir`]
        #[arg(long, value_name = "DIR")]
        directory: Option<PathBuf>,
    },
    /// Issue a certificate for a cluster process or for the client-facing listeners
    Issue {
        /// Role of the process: storage, proxy, lmtp or admin; `server` for the client-facing certificate
        #[arg(value_parser = certificate_subject)]
        role: CertificateSubject,
        /// Name of the process: `node-1` for the storage node with `cluster.node_id = 1`, `server.host_name` for other
        /// roles; for `server`, the host name that clients connect to
        #[arg(value_parser = node_name)]
        name: tls::NodeName,
        /// Fail instead of creating a CA if the directory has none
        #[arg(long)]
        renew: bool,
        /// CA directory [default: `tls.ca_dir`]
        #[arg(long, value_name = "DIR")]
        directory: Option<PathBuf>,
    },
    /// Renew every certificate in the CA's directory that expires within 60 days or is from an earlier CA
    Renew {
        /// CA directory [default: `tls.ca_dir`]
        #[arg(long, value_name = "DIR")]
        directory: Option<PathBuf>,
    },
    /// Rotate the CA or the storage nodes' shared secret without downtime
    Replace {
        /// What to rotate
        #[arg(value_enum)]
        subject: RotationTarget,
        /// `prepare` creates the new one, `activate` starts issuing or signing with it, `retire` removes the old one.
        /// Each step says what to do next
        #[arg(value_enum)]
        step: RotationStep,
        /// CA directory [default: `tls.ca_dir`]
        #[arg(long, value_name = "DIR")]
        directory: Option<PathBuf>,
    },
    /// Print a Kubernetes Secret with all of a cluster's certificates, for `kubectl apply -f -`
    Secret(SecretArguments),
}

/// The subject of a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CertificateSubject {
    /// A cluster process, authenticating to its peers.
    Process(tls::Role),
    /// The client-facing listeners.
    MailServer,
}

/// A cluster-wide credential that can be rotated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum RotationTarget {
    /// The CA that cluster processes trust
    Authority,
    /// The shared secret with which storage nodes sign session tokens
    Secret,
}

/// A step of a rotation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum RotationStep {
    Prepare,
    Activate,
    Retire,
}

#[derive(Debug, Args)]
pub struct SecretArguments {
    /// Name of the Secret
    #[arg(long, value_parser = node_name, default_value = "facteur-tls")]
    pub name: tls::NodeName,
    /// Namespace of the Secret [default: the current namespace]
    #[arg(long, value_parser = node_name)]
    pub namespace: Option<tls::NodeName>,
    /// Number of storage nodes to issue certificates for, including future ones
    #[arg(long, value_name = "COUNT", default_value_t = 9, value_parser = clap::value_parser!(u64).range(1..=SECRET_NODES_MAX))]
    pub storage_nodes: u64,
    /// Host name that clients connect to; repeatable
    #[arg(long, value_name = "NAME", value_parser = host_name)]
    pub host_name: Vec<String>,
    /// The proxies' common `server.host_name`
    #[arg(long, value_name = "NAME", value_parser = node_name, default_value = "proxy")]
    pub proxy_name: tls::NodeName,
    /// Fail instead of creating a CA, and keep the storage nodes and host names that the directory has certificates for
    #[arg(long)]
    pub renew: bool,
    /// CA directory; a CA is created if it has none [default: `tls.ca_dir`]
    #[arg(long, value_name = "DIR")]
    pub directory: Option<PathBuf>,
}

#[derive(Debug, Subcommand)]
pub enum AutoconfigCommand {
    /// Print the DNS records that let clients discover a domain's servers (RFC 6186, RFC 8314)
    Records {
        /// Mail domain
        domain: String,
    },
}

#[derive(Debug, Subcommand)]
pub enum EncryptionCommand {
    /// Generate a master key and print it as a line for `encryption.keys_file`
    Key,
    /// Show how much of the data directory is encrypted, and how much with the newest data key
    Status,
    /// Re-encrypt with a new data key; starts within seconds on a running server, otherwise at its next start
    Rotate,
}

#[derive(Debug, Subcommand)]
pub enum SieveCommand {
    /// Run a script and the site-wide scripts against a message and explain the result
    Test(SieveTestArguments),
    /// Validate a script and print one line per error
    Check {
        /// Sieve script file
        script: PathBuf,
    },
    #[command(flatten)]
    OfUsers(ScriptCommand),
}

#[derive(Debug, Args)]
pub struct SieveTestArguments {
    /// Sieve script file; includes are read as NAME.sieve from the same directory
    pub script: PathBuf,
    /// Message file
    pub message: PathBuf,
    /// Envelope sender [default: the address in `Return-Path:` or `From:`]
    #[arg(long, value_name = "ADDRESS")]
    pub from: Option<String>,
    /// Recipient [default: the first address in `To:`]
    #[arg(long, value_name = "ADDRESS")]
    pub to: Option<String>,
    /// A mailbox that exists besides INBOX; repeatable
    #[arg(long, value_name = "NAME", value_parser = mailbox_name)]
    pub mailbox: Vec<MailboxName>,
    /// Skip the site-wide scripts
    #[arg(long)]
    pub alone: bool,
    /// Output format
    #[arg(short, long, value_enum, default_value_t)]
    pub output: Format,
}

#[derive(Debug, Subcommand)]
pub enum WebhookCommand {
    /// Send a signed event of the type `vnd.facteur.Test` from this machine
    Test,
}

#[derive(Debug, Subcommand)]
pub enum IdentityCommand {
    /// Look up a user in every source; no password is needed or shown
    Test {
        /// Login name or recipient address
        name: String,
        /// Protocol of the lookup: imap, pop3, managesieve, submission, or lmtp for delivery
        #[arg(long, value_name = "PROTOCOL", value_parser = protocol, default_value = "imap")]
        protocol: &'static str,
        /// Simulate an unencrypted connection
        #[arg(long)]
        insecure: bool,
    },
}

#[derive(Debug, Args)]
pub struct RepairArguments {
    /// Apply a repair: `keep-prefix` truncates each log at the damage (safe only if no other node has more);
    /// `drop-affected` drops the affected groups (use if other nodes have replicas)
    #[arg(long, value_enum, value_name = "POLICY")]
    pub apply: Option<RepairPolicy>,
    /// Let the node start without its missing blob segments; the messages in them become unreadable
    #[arg(long)]
    pub accept_missing: bool,
    #[command(flatten)]
    pub consent: ConsentArguments,
}

#[derive(Debug, Args)]
pub struct SalvageArguments {
    /// Destination: a new or empty directory, or that of an earlier salvage to continue
    #[arg(long, value_name = "DIR")]
    pub to: PathBuf,
    /// Write only the messages saved since this time, which `site status` shows after a takeover
    #[arg(long, value_name = "TIME", value_parser = admin_cli::start_of_period)]
    pub since: Option<mailstore::time::Timestamp>,
    /// Read every message and print the summary, but write no mail
    #[arg(long)]
    pub dry_run: bool,
    /// Output format
    #[arg(short, long, value_enum, default_value_t)]
    pub output: Format,
}

#[derive(Debug, Args)]
pub struct RecoverArguments {
    /// Skip the confirmation prompt; the value must be this node's name, e.g. `node-3`
    #[arg(long, value_name = "NODE", conflicts_with = "yes")]
    pub confirm: Option<String>,
    /// Recover even if the cluster still runs or was recovered elsewhere, which stops its nodes permanently
    #[arg(long)]
    pub force: bool,
    /// Roll back on purpose: discard the later changes in the backup instead of merging them
    #[arg(long, conflicts_with = "claim_backup")]
    pub no_catch_up: bool,
    /// Keep the cluster as it is, and let this node start although a copy of the cluster has written to its backup
    #[arg(long, conflicts_with_all = ["force", "confirm"])]
    pub claim_backup: bool,
    #[command(flatten)]
    pub consent: ConsentArguments,
}

/// How a repair treats the affected groups.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum RepairPolicy {
    KeepPrefix,
    DropAffected,
}

impl SettingsArguments {
    /// Returns the settings overrides from the global arguments.
    pub fn overrides(&self) -> Vec<Override> {
        let mut overrides: Vec<_> =
            self.assignments.iter().map(|(key, value)| Override::new(key, value, "--set")).collect();
        if let Some(directory) = &self.data_dir {
            let directory = directory.display().to_string();
            overrides.push(Override::new("server.data_dir", directory, "--data-dir"));
        }
        overrides
    }
}

impl From<DemoArguments> for ServeArguments {
    fn from(demo: DemoArguments) -> Self {
        Self {
            demo: true,
            nodes: demo.nodes,
            proxies: demo.proxies,
            second_site: demo.second_site,
            ..Self::default()
        }
    }
}

impl ServeArguments {
    /// Returns the settings override from `--role`.
    pub fn overrides(&self) -> Option<Override> {
        let words: Vec<&str> = self.role.iter().map(|role| role.word()).collect();
        (!words.is_empty()).then(|| Override::new("server.roles", words.join(","), "--role"))
    }
}

fn assignment(text: &str) -> Result<(String, String), String> {
    let pair = text.split_once('=').filter(|(key, _)| key.contains('.'));
    let (key, value) = pair.ok_or("expected SECTION.KEY=VALUE")?;
    Ok((key.trim().to_owned(), value.trim().to_owned()))
}

fn role(text: &str) -> Result<Role, String> {
    let found = Role::ALL.iter().find(|role| role.word() == text);
    found.copied().ok_or_else(|| "expected proxy, storage or lmtp".to_owned())
}

fn protocol(text: &str) -> Result<&'static str, String> {
    let all = ["imap", "pop3", "managesieve", "submission", "lmtp"];
    let found = all.into_iter().find(|known| *known == text);
    found.ok_or_else(|| format!("expected one of {}", all.join(", ")))
}

fn certificate_subject(text: &str) -> Result<CertificateSubject, String> {
    match text.parse::<tls::Role>() {
        Ok(role) if role != tls::Role::Invited => Ok(CertificateSubject::Process(role)),
        Err(_) if text == "server" => Ok(CertificateSubject::MailServer),
        Ok(_) | Err(_) => Err("expected storage, proxy, lmtp, admin or server".to_owned()),
    }
}

fn node_name(text: &str) -> Result<tls::NodeName, String> {
    text.parse().map_err(|_| "expected only lower-case letters, digits, hyphens and dots".to_owned())
}

fn mailbox_name(text: &str) -> Result<MailboxName, String> {
    MailboxName::parse(text).map_err(|error| error.to_string())
}

/// Parses a host name or IP address for a certificate. Internationalized names must be given as A-labels.
fn host_name(text: &str) -> Result<String, String> {
    let name = text.to_ascii_lowercase();
    let is_address = name.parse::<std::net::IpAddr>().is_ok();
    if is_address || name.parse::<tls::NodeName>().is_ok() {
        Ok(name)
    } else {
        Err("expected a host name, such as mail.example.org or xn--bcher-kva.example, or an IP address"
            .to_owned())
    }
}

#[cfg(test)]
mod tests;
