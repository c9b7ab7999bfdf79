//! The options that select a backup, for `backup` and `restore`.

use clap::Args;
use mailstore::ClusterId;
use mailstore::undelete::PointInTime;

use crate::arguments::point_in_time::until;

/// Selects the cluster whose backups are read.
#[derive(Clone, Copy, Debug, Args)]
pub struct ClusterArgument {
    /// Read the backups of another cluster, e.g. a lost one, at the same destination; `backup list` shows the IDs
    #[arg(long, value_name = "CLUSTER", value_parser = parse_cluster)]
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
    pub(crate) at: Option<PointInTime>,
}

fn parse_cluster(text: &str) -> Result<ClusterId, &'static str> {
    ClusterId::from_hex(text.trim()).ok_or("invalid cluster ID: expected 32 hexadecimal digits")
}
