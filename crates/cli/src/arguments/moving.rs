//! Arguments of `facteur import` and `facteur export`.

use std::path::PathBuf;

use admin_cli::ConnectionArguments;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{ArgGroup, Args};
use import::{MailLocation, Part, SiteUidls, UidlForm, Url};
use mailstore::address::Address;
use mailstore::name::MailboxName;

use super::Format;

/// Values of `--skip`.
const PARTS: [(&str, Part); 4] = [
    ("scripts", Part::Scripts),
    ("rights", Part::Rights),
    ("annotations", Part::Annotations),
    ("keywords", Part::Keywords),
];

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("selection").required(true).args(["account", "accounts"])))]
pub struct ImportArguments {
    /// Source: imaps://HOST, imap://HOST (STARTTLS), maildir:DIR or mbox:DIR[:INBOX=FILE]. In paths, %u is the source
    /// user name, %n its local part and %d its domain
    #[arg(long, value_name = "LOCATION")]
    pub from: MailLocation,
    #[command(flatten)]
    pub accounts: AccountsArguments,
    #[command(flatten)]
    pub access: AccessArguments,
    /// Preserve POP3 UIDLs: pop3s://HOST queries the old server; dovecot, uw, cyrus, old-cyrus, courier and gmail
    /// compute them in that server's format. UIDLs that are recorded in files are always kept
    #[arg(long, value_name = "SOURCE", value_parser = uidls, conflicts_with = "into")]
    pub uidl: Option<SiteUidls>,
    /// Import Sieve scripts over ManageSieve from sieve://HOST
    #[arg(long, value_name = "URL", value_parser = Url::of_sieve)]
    pub sieve: Option<Url>,
    /// Add new messages and change nothing else. An account that is in use only gains mail even without this
    #[arg(long, conflicts_with_all = ["follow_source", "force"])]
    pub only_new: bool,
    /// Also remove what came from mailboxes that the source has since renamed, emptied or deleted
    #[arg(long)]
    pub follow_source: bool,
    /// Apply the source's flags, removals, scripts and rights even if the account is in use, or undelete is off
    #[arg(long)]
    pub force: bool,
    /// The mail is this user's own: import scripts, rights and identities even with --into, or from another account's export
    #[arg(long)]
    pub same_user: bool,
    /// Treat the source as the one previously imported from this location, because it has moved
    #[arg(long, value_name = "LOCATION")]
    pub same_source_as: Option<MailLocation>,
    #[command(flatten)]
    pub connection: ConnectionArguments,
}

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("selection").required(true).args(["account", "accounts", "all"])))]
pub struct ExportArguments {
    /// Destination: zip:FILE, zip:- (standard output), maildir:DIR, mbox:DIR, imaps://HOST or imap://HOST (STARTTLS). In DIR,
    /// %u is the destination user name, %n its local part and %d its domain
    #[arg(long, value_name = "LOCATION", value_parser = destination)]
    pub to: Destination,
    /// Also remove the exported messages of mailboxes that were renamed, emptied or deleted since
    #[arg(long, conflicts_with = "only_new")]
    pub follow_source: bool,
    /// Write all that the cluster has of one account, with deleted and queued mail, settings, history and checksums. Needs
    /// zip:, or maildir: and an empty directory. ACCOUNT may be an ID
    #[arg(long, conflicts_with_all = ["all", "accounts", "exclude", "skip", "only_new", "follow_source", "into", "dry_run"])]
    pub complete: bool,
    /// Export all accounts
    #[arg(long, conflicts_with = "user")]
    pub all: bool,
    #[command(flatten)]
    pub accounts: AccountsArguments,
    #[command(flatten)]
    pub access: AccessArguments,
    /// Skip imported messages; use when rolling an account back to the server that still has them
    #[arg(long)]
    pub only_new: bool,
    #[command(flatten)]
    pub connection: ConnectionArguments,
}

/// Where an export goes.
#[derive(Clone, Debug)]
pub enum Destination {
    /// A place that a later export can bring up to date.
    Site(MailLocation),
    /// A new ZIP file.
    ZipFile(PathBuf),
    /// A ZIP file on standard output.
    ZipStream,
}

/// Selects the accounts, and the parts of them, to migrate.
#[derive(Debug, Args)]
pub struct AccountsArguments {
    /// Address of the Facteur account
    #[arg(value_name = "ACCOUNT", value_parser = address)]
    pub account: Option<Address>,
    /// Migrate the accounts listed in a file, one per line: remote user name, remote password (if needed), Facteur
    /// address
    #[arg(long, value_name = "FILE", conflicts_with = "account")]
    pub accounts: Option<PathBuf>,
    /// Skip matching mailboxes; * is a wildcard. Repeatable
    #[arg(long, value_name = "NAME")]
    pub exclude: Vec<String>,
    /// Place all mailboxes under this parent mailbox
    #[arg(long, value_name = "NAME", value_parser = MailboxName::parse)]
    pub into: Option<MailboxName>,
    /// Number of mailboxes to read concurrently
    #[arg(long, value_name = "COUNT", default_value_t = 8, value_parser = clap::value_parser!(u16).range(1..=1000))]
    pub parallel: u16,
    /// Directory for per-account progress [default: facteur-import or facteur-export]
    #[arg(long, value_name = "DIR")]
    pub state: Option<PathBuf>,
    /// Leave out these parts without failing; for keywords, only those that the target cannot hold
    #[arg(long, value_name = "PART", value_delimiter = ',', value_parser = part())]
    pub skip: Vec<Part>,
    /// Read everything and print the summary, but change nothing
    #[arg(long)]
    pub dry_run: bool,
    /// Output format
    #[arg(short, long, value_enum, default_value_t)]
    pub output: Format,
}

/// Set on each option, because `next_help_heading` would also apply to the options that follow these.
const HEADING: &str = "Remote server";

/// Credentials for the remote server.
#[derive(Debug, Args)]
pub struct AccessArguments {
    /// Remote user name [default: the address of the account]
    #[arg(long, help_heading = HEADING, value_name = "NAME", conflicts_with = "accounts")]
    pub user: Option<String>,
    /// File with the password (the master user's, with --master); prompted for if omitted
    #[arg(long, help_heading = HEADING, value_name = "FILE")]
    pub password_file: Option<PathBuf>,
    /// Log in as this master user on behalf of each user; %u expands to the user name, e.g. %u*master
    #[arg(long, help_heading = HEADING, value_name = "NAME")]
    pub master: Option<String>,
    /// Switch from the master user to each user with PROXYAUTH (Oracle and Sun servers)
    #[arg(long, help_heading = HEADING, requires = "master")]
    pub proxyauth: bool,
    /// Treat passwords as OAuth access tokens
    #[arg(long, help_heading = HEADING, conflicts_with = "master")]
    pub token: bool,
    /// PEM file with trusted CA certificates, or with the server's own certificate
    #[arg(
        long, help_heading = HEADING,
        value_name = "FILE",
        default_value = "/etc/ssl/certs/ca-certificates.crt"
    )]
    pub trust: PathBuf,
    /// Do not use TLS; passwords are sent in plaintext
    #[arg(long, help_heading = HEADING)]
    pub clear_text: bool,
}

fn part() -> impl TypedValueParser<Value = Part> {
    PossibleValuesParser::new(PARTS.map(|(name, _)| name)).try_map(|text| {
        let known = PARTS.iter().find(|(name, _)| *name == text);
        known.map(|(_, part)| *part).ok_or("not a part")
    })
}

fn destination(text: &str) -> Result<Destination, &'static str> {
    match text.strip_prefix("zip:") {
        Some("") => Err("expected zip:FILE, or zip:- for standard output"),
        Some("-") => Ok(Destination::ZipStream),
        Some(path) => Ok(Destination::ZipFile(path.into())),
        None if text.contains("://") => text.parse().map(Destination::Site),
        None => text
            .parse()
            .map(Destination::Site)
            .map_err(|_| "expected zip:FILE, maildir:DIR, mbox:DIR, imaps://HOST or imap://HOST"),
    }
}

fn address(text: &str) -> Result<Address, &'static str> {
    Address::parse(text).ok_or("not an address")
}

fn uidls(text: &str) -> Result<SiteUidls, String> {
    if text == "gmail" {
        return Ok(SiteUidls::Gmail);
    }
    if let Some((_, form)) = UidlForm::NAMES.iter().find(|(name, _)| *name == text) {
        return Ok(SiteUidls::Form(*form));
    }
    let url = Url::of_pop3(text).map(SiteUidls::Listed);
    url.map_err(|advice| {
        let names: Vec<&str> = UidlForm::NAMES.iter().map(|(name, _)| *name).collect();
        format!("{advice}, {} or gmail", names.join(", "))
    })
}
