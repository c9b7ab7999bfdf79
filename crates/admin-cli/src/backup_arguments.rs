//! Command-line definitions of `backup` and `restore`.

use clap::{Args, Subcommand};
use mailstore::address::Address;
use mailstore::name::MailboxName;
use mailstore::ports::AccountSelector;
use mailstore::ports::backup::{BackupQuery, RestoreDestination, RestoreRequest, RestoreSelection};
use mailstore::undelete::PointInTime;
use mailstore::{ClusterId, Uid, UidSet};

use crate::arguments::{AccountArgument, CommonArguments, account, new_address};
use crate::point_in_time::until;

/// Arguments of `backup`.
#[derive(Clone, Debug, Args)]
pub struct BackupArguments {
    #[command(flatten)]
    pub(crate) common: CommonArguments,
    /// Address or ID of the account to back up (default: all accounts)
    #[arg(value_parser = account)]
    pub(crate) account: Option<AccountSelector>,
    #[command(subcommand)]
    pub(crate) command: Option<BackupCommand>,
}

/// Subcommands of `backup`.
#[derive(Clone, Debug, Subcommand)]
pub enum BackupCommand {
    /// List the restore points of all accounts or of one account
    List {
        /// Account address or ID
        #[arg(value_parser = account)]
        account: Option<AccountSelector>,
        #[command(flatten)]
        cluster: ClusterArgument,
    },
    /// Show an account's contents in a backup
    Show(ShowArguments),
    /// Verify that every account can be restored to every point that `backup list` shows
    Verify {
        #[command(flatten)]
        cluster: ClusterArgument,
        #[command(flatten)]
        groups: GroupsArgument,
    },
}

/// Arguments of `backup show`.
#[derive(Clone, Debug, Args)]
pub struct ShowArguments {
    #[command(flatten)]
    account: AccountArgument,
    #[command(flatten)]
    point_in_time: PointInTimeArgument,
    #[command(flatten)]
    pub(crate) cluster: ClusterArgument,
    /// List the messages of this mailbox
    #[arg(long, value_name = "NAME", value_parser = MailboxName::parse)]
    mailbox: Option<MailboxName>,
}

impl ShowArguments {
    /// Converts the arguments to a query.
    pub(crate) fn query(&self) -> BackupQuery {
        BackupQuery {
            from: self.cluster.from,
            account: self.account.account.clone(),
            at: self.point_in_time.at,
            mailbox: self.mailbox.clone(),
        }
    }
}

/// Selects the cluster whose backups are read.
#[derive(Clone, Copy, Debug, Args)]
pub struct ClusterArgument {
    /// Read the backups of another cluster, e.g. a lost one, at the same destination; `backup list` shows the IDs
    #[arg(long, value_name = "CLUSTER", value_parser = cluster)]
    pub(crate) from: Option<ClusterId>,
}

/// States how many groups a backup should have.
#[derive(Clone, Copy, Debug, Args)]
pub struct GroupsArgument {
    /// Number of groups that the other cluster had; needed only for some backups without manifests
    #[arg(long = "groups", value_name = "COUNT", requires = "from", value_parser = clap::value_parser!(u32).range(1..=1024))]
    pub(crate) count: Option<u32>,
}

/// A point in time.
#[derive(Clone, Copy, Debug, Args)]
pub struct PointInTimeArgument {
    /// Point in time: a timestamp such as 2026-08-01T09:00:00+02:00, a date (the end of that day in local time), or an
    /// age such as 2h (default: the latest state)
    #[arg(long, value_name = "TIME", value_parser = until)]
    at: Option<PointInTime>,
}

/// Arguments of `restore`.
#[derive(Clone, Debug, Args)]
pub struct RestoreArguments {
    #[command(flatten)]
    pub(crate) common: CommonArguments,
    /// Account ID or address; an address that is in use means the account that has it now
    #[arg(value_parser = account, required_unless_present = "all")]
    pub(crate) account: Option<AccountSelector>,
    /// Restore every account that is in the backup but missing from the cluster
    #[arg(long, conflicts_with_all = ["account", "to", "mailbox", "in_place"])]
    all: bool,
    #[command(flatten)]
    point_in_time: PointInTimeArgument,
    #[command(flatten)]
    pub(crate) cluster: ClusterArgument,
    #[command(flatten)]
    groups: GroupsArgument,
    /// Restore only this mailbox
    #[arg(long, value_name = "NAME", value_parser = MailboxName::parse)]
    mailbox: Option<MailboxName>,
    /// Restore only these UIDs of the mailbox, as listed by `backup show`, e.g. 7 or 4:9; may be repeated
    #[arg(long, value_name = "UID", value_parser = uid_range, requires = "mailbox")]
    uid: Vec<(Uid, Uid)>,
    /// Destination account, created if missing; required to restore into another account (default: the original account)
    #[arg(long, value_name = "ADDRESS", value_parser = new_address)]
    to: Option<Address>,
    /// Restore into the original mailboxes; otherwise an existing account receives the mail under `Restored`
    #[arg(long)]
    in_place: bool,
    /// Read the backup and show the message counts without changing anything
    #[arg(long)]
    pub(crate) dry_run: bool,
}

impl RestoreArguments {
    /// Converts the arguments to a restore request.
    pub(crate) fn request(&self) -> RestoreRequest {
        let mut uids = UidSet::new();
        for (first, last) in &self.uid {
            uids.insert_range(*first, *last);
        }
        RestoreRequest {
            from: self.cluster.from,
            groups: self.groups.count,
            accounts: match &self.account {
                Some(account) => RestoreSelection::One(account.clone(), self.to.clone()),
                None => RestoreSelection::Missing,
            },
            at: self.point_in_time.at,
            mailbox: self.mailbox.clone(),
            uids,
            destination: match self.in_place {
                true => RestoreDestination::Original,
                false => RestoreDestination::Separate,
            },
            is_dry_run: self.dry_run,
        }
    }
}

fn cluster(text: &str) -> Result<ClusterId, &'static str> {
    ClusterId::from_hex(text.trim()).ok_or("invalid cluster ID: expected 32 hexadecimal digits")
}

fn uid_range(text: &str) -> Result<(Uid, Uid), &'static str> {
    let (first, last) = text.split_once(':').unwrap_or((text, text));
    let uid = |text: &str| text.parse().ok().and_then(Uid::new);
    uid(first)
        .zip(uid(last))
        .ok_or("expected a UID or a UID range such as 4:9")
}
