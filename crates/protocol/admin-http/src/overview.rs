//! The state of the cluster, for the console's home page.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use axum::Json;
use axum::extract::State;
use mailstore::ports::TenantAdministration;
use serde::Serialize;
use utoipa::ToSchema;
use utoipa_axum::routes;

use crate::callers::Admin;
use crate::problem::Problem;
use crate::role::Shared;
use crate::routes::Routes;

/// The totals need every group, and the overview matters most when one is down.
const TOTALS_WAIT_MAX: Duration = Duration::from_secs(3);

/// Collects the reports of all processes.
#[async_trait]
pub trait OverviewSource: Send + Sync {
    /// Describes the cluster. Without `shows_causes`, findings name no account and no reply of another server.
    ///
    /// # Errors
    /// Why this node cannot tell.
    async fn overview(&self, shows_causes: bool) -> Result<ClusterOverview, String>;
}

#[derive(Serialize, ToSchema)]
struct Site {
    cluster: ClusterOverview,
    /// `null` while a group is unavailable.
    totals: Option<SiteTotals>,
}

#[derive(Serialize, ToSchema)]
struct SiteTotals {
    domains: usize,
    accounts: u64,
}

/// What `facteur doctor` and `facteur layout plan` know.
#[derive(Serialize, ToSchema)]
pub struct ClusterOverview {
    /// The doctor's problems, most severe first.
    pub findings: Vec<Finding>,
    /// Always empty. The key remains for clients that expect it.
    pub unchecked: Vec<String>,
    /// The estimated share of the accounts that cannot log in or get mail; `null` if this node misses most others, and cannot tell.
    pub unavailable_percent: Option<u8>,
    /// Whether the cluster defers all mail, because it has no account and no domain.
    pub empty: bool,
    /// The storage nodes.
    pub nodes: Vec<NodeOverview>,
    /// The number of proxies that report.
    pub proxies: usize,
    /// The number of groups.
    pub groups: usize,
    /// The size of the message bodies in one replica of each group; `null` while one is unknown.
    pub mail_bytes: Option<u64>,
    /// The replicas that are moving.
    pub moves: Vec<ReplicaMove>,
    /// The splits that are in progress or due.
    pub splits: Vec<GroupSplit>,
    /// `null` if no node has a backup destination.
    pub backup: Option<BackupOverview>,
    /// `null` without one.
    pub second_site: Option<SecondSite>,
    /// The outgoing messages that wait; `null` unless every group's leader reports its number.
    pub queued_mail: Option<u64>,
}

/// A problem.
#[derive(Serialize, ToSchema)]
pub struct Finding {
    /// The check that has found it, as in `facteur doctor --output json`.
    pub check: &'static str,
    /// What is wrong.
    pub text: String,
    /// What to do.
    pub advice: String,
    /// The command that fixes it, or shows its cause.
    pub command: String,
    /// The process on whose machine to run that.
    pub on: Option<String>,
}

/// A storage node.
#[derive(Serialize, ToSchema)]
pub struct NodeOverview {
    /// The node's name.
    pub name: String,
    /// Empty if it has none.
    pub zone: String,
    /// The node's site.
    pub site: String,
    /// The node's state in the topology, or `unreachable`, `disk_hung` or `disk_full`.
    pub state: &'static str,
    /// The version of its binary.
    pub version: String,
    /// The number of groups that it leads.
    pub leads: usize,
    /// The number of its replicas.
    pub replicas: usize,
    /// The share of its disk that its replicas use, as in `facteur layout plan`.
    pub used_percent: Option<u64>,
    /// The free space in its data directory.
    pub free_bytes: Option<u64>,
    /// The URL of its console; `null` if it has none, does not report, or cannot be reached from another machine.
    pub console_url: Option<String>,
}

/// A replica that is being added, moved or removed.
#[derive(Serialize, ToSchema)]
pub struct ReplicaMove {
    /// The replica's group.
    pub group: u32,
    /// The node that loses it.
    pub from: Option<String>,
    /// The node that gets it.
    pub to: Option<String>,
    /// The size of the group's mail.
    pub mail_bytes: Option<u64>,
}

/// A split.
#[derive(Serialize, ToSchema)]
pub struct GroupSplit {
    /// The group that is too large.
    pub group: u32,
    /// `null` until the split begins.
    pub new_group: Option<u32>,
    /// The slots that have yet to move.
    pub slots_left: usize,
    /// What its next step waits for.
    pub waits_because: Option<String>,
}

/// The age of the backup.
#[derive(Serialize, ToSchema)]
pub struct BackupOverview {
    /// The age of the oldest group's last backup; `null` unless every group's leader reports it.
    pub age_seconds: Option<u64>,
    /// Whether the doctor finds a problem with backups.
    pub failing: bool,
}

/// The standby site.
#[derive(Serialize, ToSchema)]
pub struct SecondSite {
    /// The site's name.
    pub name: String,
    /// The age of the oldest group's recovery point; `null` unless every group has one.
    pub lag_seconds: Option<u64>,
}

pub(crate) fn routes() -> Routes {
    Routes::new().routes(routes!(get_site))
}

/// Show the state of the cluster
///
/// Only for tokens that cover the whole site. Only a site administrator sees the causes of findings that can name accounts.
#[utoipa::path(get, path = "/v1/site", tag = "site", responses((status = 200, description = "The state.", body = Site)))]
async fn get_site(State(shared): State<Arc<Shared>>, Admin(ports): Admin) -> Result<Json<Site>, Problem> {
    let shows_causes = ports.site_overview().await?;
    let (cluster, domains) = tokio::join!(
        shared.parts.overview.overview(shows_causes),
        tokio::time::timeout(TOTALS_WAIT_MAX, ports.domain_list())
    );
    Ok(Json(Site {
        cluster: cluster.map_err(Problem::unavailable)?,
        totals: domains.ok().and_then(Result::ok).map(|domains| SiteTotals {
            domains: domains.len(),
            accounts: domains.iter().map(|domain| domain.accounts).sum(),
        }),
    }))
}
