//! Command-line definitions of the administration commands.

use std::time::Duration;

use crate::commands::doctor::DoctorArguments;
use crate::commands::offload::{self, OffloadCommand};
use crate::commands::rename::RenameArguments;
use clap::{Args, Subcommand, ValueEnum};
use mailstore::address::Address;
use mailstore::mailbox::SpecialUse;
use mailstore::name::MailboxName;
use mailstore::ports::AccountSelector;
use mailstore::undelete::{DeletedQuery, PointInTime};
use mailstore::{AccountId, SessionId};

use crate::backup_arguments::{BackupArguments, RestoreArguments};
use crate::cluster_arguments::{ClusterCommand, GroupCommand, LayoutCommand, NodeCommand};
use crate::connection::ConnectionArguments;
use crate::consent::ConsentArguments;
use crate::examples;
use crate::login_arguments::{AllowArguments, AppPasswordCommand, FileArguments};
use crate::migration_arguments::MigrationCommand;
use crate::point_in_time::parse_point_in_time;
use crate::script_arguments::{QueueCommand, ScriptCommand};
use crate::size::{Limit, count_limit, storage_limit};
use crate::tenant_arguments::{AccountListArguments, AclCommand, DomainCommand};
use crate::token_arguments::TokenCommand;

/// An administration command.
#[derive(Clone, Debug, Subcommand)]
pub enum AdminCommand {
    /// Create, list and modify accounts
    #[command(after_help = examples::ACCOUNT)]
    Account(CommandGroup<AccountCommand>),
    /// Manage aliases: additional addresses that deliver to an account
    Alias(CommandGroup<AliasCommand>),
    /// Manage domains: their default quota, limits, sharing policy, suspension and aliases
    #[command(after_help = examples::DOMAIN)]
    Domain(CommandGroup<DomainCommand>),
    /// List, create and delete mailboxes, and transfer messages between accounts
    Mailbox(CommandGroup<MailboxCommand>),
    /// List and change who has rights in users' mailboxes
    #[command(after_help = examples::ACL)]
    Acl(CommandGroup<AclCommand>),
    /// Find and restore deleted messages and mailboxes
    #[command(after_help = examples::UNDELETE)]
    Undelete(CommandGroup<UndeleteCommand>),
    /// Back up all accounts or one account now, and inspect existing backups
    #[command(after_help = examples::BACKUP)]
    Backup(BackupArguments),
    /// Restore mail from backups to a point in time
    #[command(after_help = examples::RESTORE)]
    Restore(RestoreArguments),
    /// Inspect, verify and recall the old mail in object storage
    #[command(after_help = offload::EXAMPLES)]
    Offload(CommandGroup<OffloadCommand>),
    /// Show and set account quotas
    Quota(CommandGroup<QuotaCommand>),
    /// Show the status of every storage node; exit with 75 if any is unreachable
    Status(CommonArguments),
    /// Check the whole cluster and the services that it uses, and print a fix for each problem
    ///
    /// Checks nodes, proxies, zones, certificates, disks, whether each process would start again, and every external service,
    /// within 10 seconds. Changes nothing. Exits with 75 if it finds a problem or cannot check everything.
    Doctor(DoctorArguments),
    /// List and terminate sessions
    Session(CommandGroup<SessionCommand>),
    /// Inspect, retry and remove queued outgoing mail from Sieve scripts
    #[command(after_help = examples::QUEUE)]
    Queue(CommandGroup<QueueCommand>),
    /// Manages users' Sieve scripts. The binary merges these commands with its own `sieve` subcommands.
    #[command(skip)]
    Sieve(ScriptCommand),
    /// Create, list and revoke the tokens of the REST API
    #[command(after_help = examples::TOKEN)]
    Token(CommandGroup<TokenCommand>),
    /// Bootstrap the cluster, show its status and finalize upgrades
    #[command(after_help = examples::CLUSTER)]
    Cluster(CommandGroup<ClusterCommand>),
    /// Add, drain, decommission and replace storage nodes
    #[command(after_help = examples::NODE)]
    Node(CommandGroup<NodeCommand>),
    /// Inspect Raft groups and move their replicas, leaders and slots
    Group(CommandGroup<GroupCommand>),
    /// Rebalance replicas across storage nodes
    #[command(after_help = examples::LAYOUT)]
    Layout(CommandGroup<LayoutCommand>),
}

/// A set of related subcommands with the common options.
#[derive(Clone, Debug, Args)]
pub struct CommandGroup<C: Subcommand> {
    #[command(flatten)]
    pub(crate) common: CommonArguments,
    #[command(subcommand)]
    pub(crate) command: C,
}

/// Options accepted by every command.
#[derive(Clone, Debug, Args)]
pub struct CommonArguments {
    /// Output format
    #[arg(short, long, value_enum, default_value_t = Format::Table, global = true)]
    pub output: Format,
    /// Options for connecting to the administration service.
    #[command(flatten)]
    pub connection: ConnectionArguments,
}

/// An output format.
#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub enum Format {
    /// Human-readable text
    Table,
    /// Machine-readable JSON, with sizes in bytes and RFC 3339 timestamps
    Json,
}

/// Subcommands of `account`.
#[derive(Clone, Debug, Subcommand)]
pub enum AccountCommand {
    /// Create an account with its special-use mailboxes, or many accounts from a file
    ///
    /// Prompts for the password unless --password-stdin, --hash or --file is given.
    #[command(after_help = examples::ACCOUNT_ADD)]
    Add {
        /// Login address of the new account
        #[arg(value_parser = new_address, required_unless_present = "file")]
        address: Option<Address>,
        #[command(flatten)]
        secret: SecretArguments,
        #[command(flatten)]
        limits: LimitArguments,
        #[command(flatten)]
        file: FileArguments,
    },
    /// List all accounts, unsorted, or those of one domain
    List(AccountListArguments),
    /// Show an account
    Show(AccountArgument),
    /// Change an account's password and terminate its sessions
    ///
    /// Prompts for the password unless --password-stdin or --hash is given.
    Passwd {
        #[command(flatten)]
        account: AccountArgument,
        #[command(flatten)]
        secret: SecretArguments,
        /// Remove the password, and give the account to the user who has its address in an identity source
        #[arg(long, conflicts_with_all = ["hash", "password_stdin"])]
        from_source: bool,
    },
    /// Restrict logins by protocol and client network
    ///
    /// An omitted option keeps its current value. The account's sessions are terminated; clients that are still allowed
    /// can reconnect.
    Allow(AllowArguments),
    /// Manage app passwords: additional passwords for individual clients
    #[command(subcommand)]
    AppPassword(AppPasswordCommand),
    /// Block logins and terminate the account's sessions; mail is still delivered
    Suspend(AccountArgument),
    /// Allow a suspended account to log in again
    Resume(AccountArgument),
    /// Change an account's login address and release the old one
    Rename(RenameArguments),
    /// Remove an account; it can be restored until its data is purged
    Remove {
        #[command(flatten)]
        account: AccountArgument,
        /// How long the account stays restorable, e.g. 30d (default: the configured retention); its address is released
        /// afterwards, or immediately with 0s
        #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration)]
        keep: Option<Duration>,
        #[command(flatten)]
        consent: ConsentArguments,
    },
    /// Restore a removed account that has not been purged yet
    Restore(AccountArgument),
    #[command(flatten)]
    Migration(MigrationCommand),
}

/// Subcommands of `alias`.
#[derive(Clone, Debug, Subcommand)]
pub enum AliasCommand {
    /// Deliver mail for another address to an account; an alias cannot be used to log in
    Add {
        #[command(flatten)]
        account: AccountArgument,
        /// Alias address; '*@example.org' is a catch-all for the domain
        #[arg(value_name = "ADDRESS", value_parser = new_alias)]
        alias: Address,
    },
    /// List the aliases of one account or of all accounts
    List {
        /// Account address or ID
        #[arg(value_parser = account)]
        account: Option<AccountSelector>,
    },
    /// Remove an alias and release its address
    Remove {
        /// Alias address
        #[arg(value_name = "ADDRESS", value_parser = address)]
        alias: Address,
    },
}

/// Subcommands of `mailbox`.
#[derive(Clone, Debug, Subcommand)]
pub enum MailboxCommand {
    /// List an account's mailboxes and subscriptions
    List(AccountArgument),
    /// Create a mailbox and subscribe to it
    Create {
        #[command(flatten)]
        account: AccountArgument,
        /// Mailbox name, with / as the hierarchy separator
        #[arg(value_parser = MailboxName::parse)]
        name: MailboxName,
        /// Special-use attribute (RFC 6154); may be repeated
        #[arg(long, value_name = "USE", value_enum)]
        special_use: Vec<SpecialUseName>,
    },
    /// Delete a mailbox and its messages
    Delete {
        #[command(flatten)]
        account: AccountArgument,
        /// Mailbox name, with / as the hierarchy separator
        #[arg(value_parser = MailboxName::parse)]
        name: MailboxName,
        #[command(flatten)]
        consent: ConsentArguments,
    },
    /// Move a mailbox's messages to another account and wait for completion
    Transfer(TransferArguments),
}

/// Arguments of `mailbox transfer`.
#[derive(Clone, Debug, Args)]
pub struct TransferArguments {
    /// Address or ID of the source account
    #[arg(value_name = "FROM-ACCOUNT", value_parser = account)]
    pub(crate) from: AccountSelector,
    /// Source mailbox, with / as the hierarchy separator
    #[arg(value_parser = MailboxName::parse)]
    pub(crate) mailbox: MailboxName,
    /// Address or ID of the destination account
    #[arg(value_name = "TO-ACCOUNT", value_parser = account)]
    pub(crate) to: AccountSelector,
    /// Destination mailbox, created if missing (default: the source mailbox's name)
    #[arg(long, value_name = "NAME", value_parser = MailboxName::parse)]
    pub(crate) to_mailbox: Option<MailboxName>,
    /// Copy the messages instead of moving them
    #[arg(long)]
    pub(crate) copy: bool,
}

/// Subcommands of `undelete`.
#[derive(Clone, Debug, Subcommand)]
pub enum UndeleteCommand {
    /// List deleted mail that can be restored
    List {
        #[command(flatten)]
        account: AccountArgument,
        #[command(flatten)]
        deleted: DeletedArguments,
    },
    /// Restore deleted mail that matches all given filters; at least one is required
    Restore {
        #[command(flatten)]
        account: AccountArgument,
        #[command(flatten)]
        deleted: DeletedArguments,
    },
    /// Permanently remove all deleted mail of an account
    Purge {
        #[command(flatten)]
        account: AccountArgument,
        #[command(flatten)]
        consent: ConsentArguments,
    },
}

/// Filters for deleted mail.
#[derive(Clone, Debug, Args)]
pub struct DeletedArguments {
    /// Only mail deleted from this mailbox, with / as the hierarchy separator; a deleted mailbox is restored with
    /// everything it held when it was deleted
    #[arg(long, value_name = "NAME", value_parser = MailboxName::parse)]
    mailbox: Option<MailboxName>,
    /// Only mail deleted since this time: a timestamp such as 2026-08-01T09:00:00+02:00, or an age such as 2h
    #[arg(long, value_name = "TIME", value_parser = parse_point_in_time)]
    since: Option<PointInTime>,
    /// Only mail deleted before this time; same format as --since
    #[arg(long, value_name = "TIME", value_parser = parse_point_in_time)]
    before: Option<PointInTime>,
    /// Only mail whose sender name or address contains this text
    #[arg(long, value_name = "TEXT")]
    from: Option<String>,
    /// Only mail whose subject contains this text
    #[arg(long, value_name = "TEXT")]
    subject: Option<String>,
}

impl DeletedArguments {
    /// Converts the filters to a query.
    pub(crate) fn query(&self) -> DeletedQuery {
        DeletedQuery {
            mailbox: self.mailbox.clone(),
            since: self.since,
            before: self.before,
            sender: self.from.clone(),
            subject: self.subject.clone(),
        }
    }
}

/// Subcommands of `quota`.
#[derive(Clone, Debug, Subcommand)]
pub enum QuotaCommand {
    /// Show an account's limits and usage
    Show(AccountArgument),
    /// Set an account's limits; omitted limits are unchanged
    Set {
        #[command(flatten)]
        account: AccountArgument,
        #[command(flatten)]
        limits: LimitArguments,
    },
}

/// Subcommands of `session`.
#[derive(Clone, Debug, Subcommand)]
pub enum SessionCommand {
    /// List the sessions of one account or of all accounts
    List {
        /// Account address or ID
        #[arg(value_parser = account)]
        account: Option<AccountSelector>,
    },
    /// Terminate an account's sessions
    Kick {
        #[command(flatten)]
        account: AccountArgument,
        /// Terminate only the session with this ID
        #[arg(long, value_name = "ID", value_parser = session)]
        session: Option<SessionId>,
    },
}

/// The account that a command operates on.
#[derive(Clone, Debug, Args)]
pub struct AccountArgument {
    /// Account address or ID
    #[arg(value_parser = account)]
    pub(crate) account: AccountSelector,
}

/// The source of a password. It is never an argument, because every local user can read the command line.
#[derive(Clone, Debug, Args)]
#[group(multiple = false)]
pub struct SecretArguments {
    /// Read the password from the first line of standard input
    #[arg(long)]
    pub(crate) password_stdin: bool,
    /// Import a password hash in Dovecot or crypt(3) format ({SSHA512}..., $6$..., $2y$...); SCRAM is unavailable until
    /// the user has logged in once with the password
    #[arg(long, value_name = "HASH")]
    pub(crate) hash: Option<String>,
}

/// Quota limits of an account.
#[derive(Clone, Debug, Args)]
pub struct LimitArguments {
    /// Maximum total size of mail, e.g. 2GiB, or `none`
    #[arg(long, value_name = "SIZE", value_parser = storage_limit)]
    pub(crate) storage: Option<Limit>,
    /// Maximum number of messages, or `none`
    #[arg(long, value_name = "COUNT", value_parser = count_limit)]
    pub(crate) messages: Option<Limit>,
    /// Maximum number of mailboxes, or `none`
    #[arg(long, value_name = "COUNT", value_parser = count_limit)]
    pub(crate) mailboxes: Option<Limit>,
}

impl LimitArguments {
    /// The number of limit options.
    pub(crate) const COUNT: usize = 3;

    /// Returns how many limits were given.
    pub(crate) fn given(&self) -> usize {
        let all: [_; Self::COUNT] = [self.storage, self.messages, self.mailboxes];
        all.iter().flatten().count()
    }
}

/// The special uses of RFC 6154 §2 and RFC 8457.
#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub enum SpecialUseName {
    /// \All
    All,
    /// \Archive
    Archive,
    /// \Drafts
    Drafts,
    /// \Flagged
    Flagged,
    /// \Junk
    Junk,
    /// \Sent
    Sent,
    /// \Trash
    Trash,
    /// \Important
    Important,
}

impl SpecialUseName {
    pub(crate) fn special_use(self) -> SpecialUse {
        match self {
            Self::All => SpecialUse::ALL,
            Self::Archive => SpecialUse::ARCHIVE,
            Self::Drafts => SpecialUse::DRAFTS,
            Self::Flagged => SpecialUse::FLAGGED,
            Self::Junk => SpecialUse::JUNK,
            Self::Sent => SpecialUse::SENT,
            Self::Trash => SpecialUse::TRASH,
            Self::Important => SpecialUse::IMPORTANT,
        }
    }
}

impl AdminCommand {
    /// Returns the options common to all commands.
    #[must_use]
    pub fn common(&self) -> &CommonArguments {
        match self {
            Self::Account(family) => &family.common,
            Self::Alias(family) => &family.common,
            Self::Domain(family) => &family.common,
            Self::Acl(family) => &family.common,
            Self::Mailbox(family) => &family.common,
            Self::Undelete(family) => &family.common,
            Self::Backup(arguments) => &arguments.common,
            Self::Restore(arguments) => &arguments.common,
            Self::Offload(family) => &family.common,
            Self::Quota(family) => &family.common,
            Self::Session(family) => &family.common,
            Self::Queue(family) => &family.common,
            Self::Sieve(command) => command.common(),
            Self::Token(family) => &family.common,
            Self::Cluster(family) => &family.common,
            Self::Node(family) => &family.common,
            Self::Group(family) => &family.common,
            Self::Layout(family) => &family.common,
            Self::Doctor(arguments) => &arguments.common,
            Self::Status(common) => common,
        }
    }
}

fn address(text: &str) -> Result<Address, &'static str> {
    Address::parse(text).ok_or("invalid address")
}

/// Parses an address for a new account.
pub(crate) fn new_address(text: &str) -> Result<Address, &'static str> {
    Address::for_new_account(new_alias(text)?.as_str())
        .ok_or("*@DOMAIN is a catch-all, not an account; add it with `facteur alias add`")
}

fn new_alias(text: &str) -> Result<Address, &'static str> {
    Address::for_new_alias(text).ok_or(
        "invalid account address: it may contain at most one @, which a host name must follow, and no spaces, \
         quotes, brackets, commas, colons, backslashes or the path segments . and ..",
    )
}

/// Parses an account ID or address. An account whose address looks like an ID can only be selected by its ID.
pub(crate) fn account(text: &str) -> Result<AccountSelector, &'static str> {
    match AccountId::from_hex(text) {
        Some(id) => Ok(AccountSelector::Id(id)),
        None => address(text)
            .map(AccountSelector::Address)
            .map_err(|_| "expected an account address or ID"),
    }
}

fn session(text: &str) -> Result<SessionId, &'static str> {
    SessionId::from_hex(text).ok_or("invalid session ID")
}
