//! Command-line definitions for login rules, app passwords and account files.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use encoding_rs::Encoding;
use ipnet::IpNet;
use mailstore::login::{AppPasswordName, Protocols};

use crate::account_file::{FileOptions, networks, split_list};
use crate::arguments::AccountArgument;
use crate::size::parse_size;

/// An account file and the defaults for parsing it.
#[derive(Clone, Debug, Args)]
pub struct FileArguments {
    /// Add the accounts in a CSV file with a header line, or in a Dovecot passwd-file; `-` reads standard input.
    /// Existing accounts are kept
    #[arg(long, value_name = "FILE", conflicts_with_all = ["address", "password_stdin", "hash"])]
    pub(crate) file: Option<PathBuf>,
    /// Scheme for hashes in the file that have no scheme prefix, e.g. BLF-CRYPT
    #[arg(long, value_name = "NAME", requires = "file")]
    scheme: Option<String>,
    /// Domain for names in the file that have none
    #[arg(long, value_name = "DOMAIN", requires = "file")]
    domain: Option<String>,
    /// Unit for quotas in the file that have none: B for PostfixAdmin, M for iRedMail
    #[arg(long, value_name = "UNIT", requires = "file", value_parser = unit)]
    quota_unit: Option<u64>,
    /// Encoding of the file, e.g. windows-1250; UTF-8 and UTF-16 are detected automatically
    #[arg(long, value_name = "NAME", requires = "file", value_parser = encoding)]
    encoding: Option<&'static Encoding>,
}

impl FileArguments {
    pub(crate) fn options(&self) -> FileOptions {
        FileOptions {
            scheme: self.scheme.clone(),
            domain: self.domain.clone(),
            quota_unit: self.quota_unit,
            encoding: self.encoding,
        }
    }
}

/// Arguments of `account allow`.
#[derive(Clone, Debug, Args)]
pub struct AllowArguments {
    #[command(flatten)]
    pub(crate) account: AccountArgument,
    /// Allowed protocols, comma-separated (imap, pop3, managesieve, submission), or `all`
    #[arg(long, value_name = "NAMES", value_parser = protocols, required_unless_present = "networks")]
    pub(crate) protocols: Option<Protocols>,
    /// Allowed client addresses and networks, comma-separated (e.g. 192.0.2.0/24), or `all`
    #[arg(long, value_name = "NETWORKS", value_parser = network_list)]
    pub(crate) networks: Option<NetworkList>,
}

/// A list of networks; empty allows all.
#[derive(Clone, Debug)]
pub(crate) struct NetworkList(pub(crate) Vec<IpNet>);

/// Subcommands of `account app-password`.
#[derive(Clone, Debug, Subcommand)]
pub enum AppPasswordCommand {
    /// Generate an app password and print it; it cannot be shown again
    Add {
        #[command(flatten)]
        account: AccountArgument,
        /// Name of the app password, e.g. the device that uses it
        #[arg(value_parser = new_app_password_name)]
        name: AppPasswordName,
        /// Allowed protocols, comma-separated: imap, pop3, managesieve, submission (default: all)
        #[arg(long, value_name = "NAMES", value_parser = protocols)]
        protocols: Option<Protocols>,
    },
    /// List an account's app passwords with their protocols and last use
    List(AccountArgument),
    /// Remove an app password and terminate the sessions that used it
    Remove {
        #[command(flatten)]
        account: AccountArgument,
        /// Name of the app password
        #[arg(value_parser = app_password_name)]
        name: AppPasswordName,
    },
}

fn unit(text: &str) -> Result<u64, &'static str> {
    parse_size(&format!("1{text}")).ok_or("expected B, K, M, G or T")
}

fn encoding(text: &str) -> Result<&'static Encoding, &'static str> {
    Encoding::for_label(text.as_bytes()).ok_or("unknown encoding")
}

fn protocols(text: &str) -> Result<Protocols, &'static str> {
    if text.eq_ignore_ascii_case("all") {
        return Ok(Protocols::ALL);
    }
    let named = Protocols::named(split_list(text));
    let named = named.filter(|_| split_list(text).next().is_some());
    named.ok_or("expected imap, pop3, managesieve or submission")
}

fn network_list(text: &str) -> Result<NetworkList, String> {
    if text.eq_ignore_ascii_case("all") {
        return Ok(NetworkList(Vec::new()));
    }
    match networks(text) {
        Ok(networks) if networks.is_empty() => {
            Err("no network given; use `all` to allow every network".to_owned())
        }
        Ok(networks) => Ok(NetworkList(networks)),
        Err(wrong) => Err(format!("invalid network: {wrong}")),
    }
}

fn new_app_password_name(text: &str) -> Result<AppPasswordName, &'static str> {
    AppPasswordName::for_new_password(app_password_name(text)?.as_str())
        .ok_or("the name must not have . or .. as a path segment")
}

fn app_password_name(text: &str) -> Result<AppPasswordName, &'static str> {
    AppPasswordName::parse(text).ok_or("expected 1 to 100 bytes without control characters")
}
