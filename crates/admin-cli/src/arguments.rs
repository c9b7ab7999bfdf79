//! The top level of the command line, and the arguments that several commands share. Each command defines its own.

pub(crate) mod addresses;
pub(crate) mod consent;
pub(crate) mod examples;
pub(crate) mod point_in_time;
pub(crate) mod size;

use clap::{Args, Subcommand};

use crate::commands::account::AccountCommand;
use crate::commands::acl::AclCommand;
use crate::commands::address::AddressCommand;
use crate::commands::alias::AliasCommand;
use crate::commands::backup::BackupArguments;
use crate::commands::cluster::ClusterCommand;
use crate::commands::doctor::DoctorArguments;
use crate::commands::domain::DomainCommand;
use crate::commands::forwarding::{ForwardCommand, VacationCommand};
use crate::commands::group::GroupCommand;
use crate::commands::layout::LayoutCommand;
use crate::commands::mail::MailCommand;
use crate::commands::mailbox::MailboxCommand;
use crate::commands::member::MemberCommand;
use crate::commands::node::{InviteArguments, NodeCommand};
use crate::commands::offload::{self, OffloadCommand};
use crate::commands::queue::QueueCommand;
use crate::commands::quota::QuotaCommand;
use crate::commands::restore::RestoreArguments;
use crate::commands::session::SessionCommand;
use crate::commands::sieve::ScriptCommand;
use crate::commands::site::SiteCommand;
use crate::commands::team::TeamCommand;
use crate::commands::token::TokenCommand;
use crate::commands::undelete::UndeleteCommand;
use crate::connection::ConnectionArguments;
use crate::output::Format;

/// An administration command.
#[derive(Clone, Debug, Subcommand)]
pub enum AdminCommand {
    /// Create, list and modify accounts
    #[command(after_help = examples::ACCOUNT)]
    Account(CommandGroup<AccountCommand>),
    /// Manage aliases: additional addresses that deliver to an account
    Alias(CommandGroup<AliasCommand>),
    /// Manage team addresses: addresses that deliver to several local or external targets
    #[command(after_help = examples::TEAM)]
    Team(CommandGroup<TeamCommand>),
    /// Manage the members of an account: users who work in all its folders, and may send as it
    #[command(after_help = examples::MEMBER)]
    Member(CommandGroup<MemberCommand>),
    /// Forward the mail of an account
    Forward(CommandGroup<ForwardCommand>),
    /// Manage the vacation reply of an account
    #[command(after_help = examples::VACATION)]
    Vacation(CommandGroup<VacationCommand>),
    /// Find out who has an address
    Address(CommandGroup<AddressCommand>),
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
    /// Find and remove mail across accounts, and undo that
    #[command(after_help = examples::MAIL)]
    Mail(CommandGroup<MailCommand>),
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
    /// Checks nodes, proxies, zones, the second site, certificates, disks, whether each process would start again, and every external service,
    /// within 10 seconds. Changes nothing. Exits with 75 if it finds a problem or cannot check everything.
    Doctor(DoctorArguments),
    /// List and terminate sessions
    Session(CommandGroup<SessionCommand>),
    /// Inspect, retry and remove queued outgoing mail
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
    /// Invite machines, and drain, decommission and replace storage nodes
    #[command(after_help = examples::NODE)]
    Node(CommandGroup<NodeCommand>),
    /// Inspect Raft groups and move their replicas, leaders and slots
    Group(CommandGroup<GroupCommand>),
    /// Rebalance replicas across storage nodes
    #[command(after_help = examples::LAYOUT)]
    Layout(CommandGroup<LayoutCommand>),
    /// Keep a copy of all mail in a second data centre, and switch over to it
    #[command(after_help = examples::SITE)]
    Site(CommandGroup<SiteCommand>),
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

impl AdminCommand {
    /// Returns the arguments of `node invite`. The binary runs that command itself, because it may change the settings file.
    #[must_use]
    pub fn invitation(&self) -> Option<&InviteArguments> {
        match self {
            Self::Node(CommandGroup { command: NodeCommand::Invite(arguments), .. }) => Some(arguments),
            _ => None,
        }
    }

    /// Returns the options common to all commands.
    #[must_use]
    pub fn common(&self) -> &CommonArguments {
        match self {
            Self::Account(family) => &family.common,
            Self::Alias(family) => &family.common,
            Self::Team(family) => &family.common,
            Self::Member(family) => &family.common,
            Self::Forward(family) => &family.common,
            Self::Vacation(family) => &family.common,
            Self::Address(family) => &family.common,
            Self::Domain(family) => &family.common,
            Self::Acl(family) => &family.common,
            Self::Mailbox(family) => &family.common,
            Self::Mail(family) => &family.common,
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
            Self::Site(family) => &family.common,
            Self::Doctor(arguments) => &arguments.common,
            Self::Status(common) => common,
        }
    }
}
