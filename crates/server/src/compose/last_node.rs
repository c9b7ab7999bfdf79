//! Runs the last surviving storage node offline, for `facteur recover`.

use consensus::GapPolicy;
use data_dir::DataDir;
use data_dir::disk_identity;
use futures::future::LocalBoxFuture;
use host::exit::{Exit, Failure, OrExit};
use mailstore::Takeover;
use replicas::{Environment, ForcedLosses, Placement};
use settings::{Role, Settings};

use super::ProcessContext;
use super::clients::Clients;
use super::original::Witnessed;
use super::static_topology::StaticTopology;
use super::storage::{Storage, or_exit_on_start_error, with_remedy};
use crate::machine::Machine;

/// What to do if a salvage cannot build its tables.
pub const SALVAGE_REMEDY: &str =
    "if this node still starts, use `facteur export`; otherwise salvage another node, or restore a backup";

/// Returns settings for a storage-only node without peers.
pub fn alone(mut settings: Settings) -> Settings {
    settings.server.roles = vec![Role::Storage];
    settings.cluster.nodes.clear();
    settings.cluster.seeds.clear();
    settings
}

/// Returns the last placement of the node in this data directory.
///
/// A node serves as soon as it has bootstrapped a cluster, but persists a placement only once the topology has assigned
/// one. Until then the placement follows from the `configured` settings, before [`alone`] is applied.
///
/// # Errors
///
/// Fails if no storage node has run there.
pub fn placement(data: &DataDir, configured: &Settings) -> Result<Placement, Failure> {
    let kept = replicas::persisted_placement(&*data.disk()).or_exit(Exit::Software, "cannot start")?;
    or_initial_placement(kept, data, configured)
}

pub(super) fn or_initial_placement(
    mut kept: Option<Placement>,
    data: &DataDir,
    configured: &Settings,
) -> Result<Placement, Failure> {
    if kept.is_none() && disk_identity::has_bootstrapped(data) {
        // With another number of groups, no account would be found.
        disk_identity::keep_group_count(configured, data)?;
        kept = StaticTopology::of(configured)?.placement()?;
    }
    kept.ok_or_else(|| Failure::new(Exit::Data, "no storage node has run in this data directory"))
}

/// Starts each local replica as the only voter of its group, keeping its whole log. Also returns the takeover number, which is above
/// any that the witnesses know.
///
/// # Errors
///
/// Names any corruption found. Unless forced, it refuses data that a recovery has superseded.
pub fn start<'a>(
    context: &'a ProcessContext,
    placement: Placement,
    policy: GapPolicy,
    witnessed: &'a Witnessed,
) -> LocalBoxFuture<'a, Result<(Storage, ForcedLosses, Takeover), Failure>> {
    Box::pin(async move {
        let clients = Clients::new(&context.settings, None)?;
        let storage = Storage::open_with(context, &clients, placement, policy == GapPolicy::Skip).await?;
        start_opened(storage, policy, witnessed).await
    })
}

/// As [`start`], for a storage that is open.
pub(super) fn start_opened(
    storage: Storage,
    policy: GapPolicy,
    witnessed: &Witnessed,
) -> LocalBoxFuture<'_, Result<(Storage, ForcedLosses, Takeover), Failure>> {
    Box::pin(async move {
        let is_copy = policy == GapPolicy::Skip;
        let own = storage.replicas.highest_number();
        if witnessed.takeover.0 > own && !witnessed.is_overruled {
            storage.close().await;
            let line = "the cluster has been recovered since this data was current; nothing was changed";
            return Err(Failure::new(Exit::Data, line).advise(
                "use a node of the recovered cluster. If that is lost too, --force continues from this data, catches up from its backup, and stops \
                 that cluster's nodes permanently",
            ));
        }
        let takeover = Takeover::after(own.max(witnessed.takeover.0), Machine.now());
        let advise = |failure: Failure| match failure.exit() {
            Exit::Software if is_copy => failure.advise(SALVAGE_REMEDY),
            _ => with_remedy(failure, &storage.replicas),
        };
        let losses = storage.replicas.drop_other_voters(policy, takeover).await;
        let mut losses = or_exit_on_start_error(losses, "cannot start").map_err(advise)?;
        let started = storage.replicas.start_readable(policy, &mut losses).await;
        or_exit_on_start_error(started, "cannot start").map_err(advise)?;
        Ok((storage, losses, takeover))
    })
}
