//! The `Settings` struct and how it is loaded.

use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::path::{Path, PathBuf};

use crate::checks;
use crate::layers::{Layers, Override, SHORT_VARIABLES, Sources, collect};
use crate::nearest::nearest;
use crate::problem::{Fault, Origin, Problem};
use crate::reader::Reader;
use crate::section::SectionInfo;
use crate::sections::{
    Account, Auth, Autoconfig, Backup, Cluster, Console, Encryption, History, Identity, Imap, Jmap, Ldap,
    Limits, Listen, Lmtp, Log, OAuth, Offload, Passthrough, Pop3, Quota, Rspamd, Server, Sharing, Sieve, Sql,
    Storage, Submission, Telemetry, Tls, Undelete, Webhook,
};
use crate::show::Effective;

/// The prefix of the environment variables that OpenTelemetry specifies.
const OTEL_PREFIX: &str = "OTEL_";

/// The settings of one process, with one field per section.
#[derive(Clone, Debug, PartialEq)]
pub struct Settings {
    /// The process itself.
    pub server: Server,
    /// Listen addresses.
    pub listen: Listen,
    /// TLS and certificates.
    pub tls: Tls,
    /// Resource limits.
    pub limits: Limits,
    /// Authentication.
    pub auth: Auth,
    /// Access tokens.
    pub oauth: OAuth,
    /// User sources.
    pub identity: Identity,
    /// The LDAP directory of users.
    pub ldap: Ldap,
    /// The database of users.
    pub sql: Sql,
    /// Log, tables and blobs.
    pub storage: Storage,
    /// Encryption at rest.
    pub encryption: Encryption,
    /// Cluster membership and Raft.
    pub cluster: Cluster,
    /// IMAP.
    pub imap: Imap,
    /// POP3.
    pub pop3: Pop3,
    /// LMTP.
    pub lmtp: Lmtp,
    /// Sieve.
    pub sieve: Sieve,
    /// Outgoing mail: redirects, forwards, vacation replies and what users send by JMAP.
    pub submission: Submission,
    /// rspamd.
    pub rspamd: Rspamd,
    /// Mail events.
    pub webhook: Webhook,
    /// Quotas of new accounts.
    pub quota: Quota,
    /// Shared mailboxes.
    pub sharing: Sharing,
    /// Accounts.
    pub account: Account,
    /// Deleted mail.
    pub undelete: Undelete,
    /// `[history]`
    pub history: History,
    /// `[console]`
    pub console: Console,
    /// Backups.
    pub backup: Backup,
    /// Old mail in object storage.
    pub offload: Offload,
    /// Passthrough to backends during a migration.
    pub passthrough: Passthrough,
    /// JMAP.
    pub jmap: Jmap,
    /// Client autoconfiguration.
    pub autoconfig: Autoconfig,
    /// Logging.
    pub log: Log,
    /// Metrics, and export over OTLP.
    pub telemetry: Telemetry,
    effective: Vec<Effective>,
    otel_variables: Vec<(String, String)>,
}

/// Every section, in the order of the sample file.
pub fn sections() -> Vec<SectionInfo> {
    vec![
        Server::info(),
        Listen::info(),
        Tls::info(),
        Limits::info(),
        Auth::info(),
        OAuth::info(),
        Identity::info(),
        Ldap::info(),
        Sql::info(),
        Storage::info(),
        Encryption::info(),
        Cluster::info(),
        Imap::info(),
        Pop3::info(),
        Lmtp::info(),
        Sieve::info(),
        Submission::info(),
        Rspamd::info(),
        Webhook::info(),
        Quota::info(),
        Sharing::info(),
        Account::info(),
        Undelete::info(),
        History::info(),
        Console::info(),
        Backup::info(),
        Offload::info(),
        Passthrough::info(),
        Jmap::info(),
        Autoconfig::info(),
        Log::info(),
        Telemetry::info(),
    ]
}

/// Returns the metadata of every option, in the order of the sample file.
pub fn options() -> Vec<crate::OptionInfo> {
    sections().into_iter().flat_map(|section| section.options).collect()
}

impl Settings {
    /// Loads the settings from an optional file, the environment and the command line.
    ///
    /// # Errors
    ///
    /// Returns every problem found.
    pub fn load(file: Option<&Path>, overrides: Vec<Override>) -> Result<Self, Vec<Problem>> {
        let mut problems = Vec::new();
        let file = file.and_then(|path| read_file(path, &mut problems));
        let environment = read_environment(&mut problems);
        match Self::from_sources(&Sources { file, environment, overrides }) {
            Ok(settings) if problems.is_empty() => Ok(settings),
            Ok(_) => Err(problems),
            Err(more) => Err(problems.into_iter().chain(more).collect()),
        }
    }

    /// Builds the settings from sources that are already in memory.
    ///
    /// # Errors
    ///
    /// Returns every problem found.
    pub fn from_sources(sources: &Sources) -> Result<Self, Vec<Problem>> {
        let mut problems = Vec::new();
        let layers = collect(sources, &mut problems);
        find_unknown(&layers, &mut problems);
        let mut reader = Reader::new(&layers);
        let mut settings = Self::read(&mut reader);
        problems.append(&mut reader.problems);
        settings.effective = reader.effective;
        settings.otel_variables =
            sources.environment.iter().filter(|(name, _)| name.starts_with(OTEL_PREFIX)).cloned().collect();
        // Invalid values were replaced by defaults, so cross-checking them would mislead.
        if problems.is_empty() {
            problems = checks::check(&settings);
        }
        if problems.is_empty() { Ok(settings) } else { Err(problems) }
    }

    fn read(reader: &mut Reader<'_>) -> Self {
        Self {
            server: Server::read(reader),
            listen: Listen::read(reader),
            tls: Tls::read(reader),
            limits: Limits::read(reader),
            auth: Auth::read(reader),
            oauth: OAuth::read(reader),
            identity: Identity::read(reader),
            ldap: Ldap::read(reader),
            sql: Sql::read(reader),
            storage: Storage::read(reader),
            encryption: Encryption::read(reader),
            cluster: Cluster::read(reader),
            imap: Imap::read(reader),
            pop3: Pop3::read(reader),
            lmtp: Lmtp::read(reader),
            sieve: Sieve::read(reader),
            submission: Submission::read(reader),
            rspamd: Rspamd::read(reader),
            webhook: Webhook::read(reader),
            quota: Quota::read(reader),
            sharing: Sharing::read(reader),
            account: Account::read(reader),
            undelete: Undelete::read(reader),
            history: History::read(reader),
            console: Console::read(reader),
            backup: Backup::read(reader),
            offload: Offload::read(reader),
            passthrough: Passthrough::read(reader),
            jmap: Jmap::read(reader),
            autoconfig: Autoconfig::read(reader),
            log: Log::read(reader),
            telemetry: Telemetry::read(reader),
            effective: Vec::new(),
            otel_variables: Vec::new(),
        }
    }

    /// Returns every option's effective value and origin, in the order of the sample file.
    pub fn effective(&self) -> &[Effective] {
        &self.effective
    }

    /// Returns whether the operator has set the option `key`, even if to its default.
    pub fn is_set(&self, key: &str) -> bool {
        self.effective.iter().any(|option| option.key == key && option.origin != Origin::Default)
    }

    /// Returns one of OpenTelemetry's environment variables, unless it is empty.
    pub fn otel_variable(&self, name: &str) -> Option<&str> {
        let (_, value) = self.otel_variables.iter().find(|(known, _)| known == name)?;
        Some(value.trim()).filter(|value| !value.is_empty())
    }
}

impl Default for Settings {
    /// Returns the default settings.
    fn default() -> Self {
        let layers = Layers::new();
        let mut reader = Reader::new(&layers);
        let mut settings = Self::read(&mut reader);
        settings.effective = reader.effective;
        settings
    }
}

fn read_bounded(path: &Path) -> io::Result<String> {
    const MEBIBYTES_MAX: u64 = 4;
    let mut file = File::open(path)?.take((MEBIBYTES_MAX << 20) + 1);
    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes)?;
    if file.limit() == 0 {
        return Err(io::Error::other(format!("larger than the limit of {MEBIBYTES_MAX} MiB")));
    }
    String::from_utf8(bytes).map_err(|_| ErrorKind::InvalidData.into())
}

fn read_file(path: &Path, problems: &mut Vec<Problem>) -> Option<(PathBuf, String)> {
    match read_bounded(path) {
        Ok(text) => Some((path.to_owned(), text)),
        Err(error) => {
            let origin = Origin::File { path: path.to_owned(), line: 0, column: 0 };
            problems.push(Problem::new(
                origin,
                Fault::Unreadable {
                    reason: match error.kind() {
                        // A Windows editor may save UTF-16.
                        ErrorKind::InvalidData => "it is not UTF-8; save it in that encoding".to_owned(),
                        _ => error.to_string(),
                    },
                },
            ));
            None
        }
    }
}

/// Reads the variables that are settings. Invalid UTF-8 is an error only in those.
fn read_environment(problems: &mut Vec<Problem>) -> Vec<(String, String)> {
    let mut variables = Vec::new();
    for (name, value) in std::env::vars_os() {
        let Some(name) = name.to_str().filter(|name| is_setting(name)) else {
            continue;
        };
        match value.into_string() {
            Ok(value) => variables.push((name.to_owned(), value)),
            Err(_) => {
                let origin = Origin::Environment { variable: name.to_owned() };
                let message = "is not UTF-8".to_owned();
                problems.push(Problem::new(origin, Fault::Invalid { key: name.to_owned(), message }));
            }
        }
    }
    variables.sort();
    variables
}

fn is_setting(variable: &str) -> bool {
    let long = variable.strip_prefix("FACTEUR_").is_some_and(|rest| rest.contains("__"));
    long || variable.starts_with(OTEL_PREFIX) || SHORT_VARIABLES.iter().any(|(name, _)| *name == variable)
}

/// Reports keys that no section declares, each with the closest known name.
fn find_unknown(layers: &Layers, problems: &mut Vec<Problem>) {
    let sections = sections();
    for (key, values) in layers {
        let Some(nearest) = unknown(key, &sections) else {
            continue;
        };
        for value in values {
            let fault =
                Fault::Unknown { key: key.trim_end_matches('.').to_owned(), nearest: nearest.clone() };
            problems.push(Problem::new(value.origin.clone(), fault));
        }
    }
}

/// Returns `None` for a known key, and otherwise a suggestion if there is one.
fn unknown(key: &str, sections: &[SectionInfo]) -> Option<Option<String>> {
    let (section, name) = key.split_once('.').unwrap_or((key, ""));
    let Some(known) = sections.iter().find(|known| known.name == section) else {
        let near = nearest(section, sections.iter().map(|known| known.name));
        return Some(near.map(str::to_owned));
    };
    let is_table = name.is_empty() && key.ends_with('.');
    if is_table || known.options.iter().any(|option| option.name == name) {
        return None;
    }
    let near = nearest(name, known.options.iter().map(|option| option.name));
    let elsewhere = || {
        sections
            .iter()
            .flat_map(|section| &section.options)
            .find(|option| option.name == name)
            .map(crate::OptionInfo::key)
    };
    Some(near.map(|near| format!("{section}.{near}")).or_else(elsewhere))
}
