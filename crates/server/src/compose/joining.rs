//! Decides how a storage node starts: it resumes from its data directory, or bootstraps or joins a cluster as
//! `replicas::JoiningNode` decides.

use data_dir::disk_identity;
use host::exit::{Exit, Failure, OrExit};
use replicas::{JoinDecision, JoiningNode, Placement, StartError};
use router::{TopologyAccess, TopologyNodes};
use rpc::{Members, ReplaceableServices};
use settings::Settings;
use topology::{Announcement, ClusterId, DiskId, Topology};

use super::health::SharedPhase;
use super::storage::or_exit_on_start_error;
use super::{ProcessContext, static_topology};

/// The initial state of a storage node.
pub struct InitialState {
    /// The node's replicas and the other nodes.
    pub placement: Placement,
    /// The initial topology, if the cluster may not have been bootstrapped yet.
    pub founding: Option<Box<Topology>>,
    /// The node's announcement to the cluster.
    pub announcement: Announcement,
}

/// Determines this node's initial state. While a node without replicas looks for a cluster, it answers other such nodes
/// and administrators through `offers`.
///
/// # Errors
///
/// Fails if the settings do not match the data directory.
pub async fn start(
    context: &ProcessContext,
    access: &TopologyAccess,
    nodes: &dyn TopologyNodes,
    offers: &[ReplaceableServices],
    progress: &SharedPhase,
) -> Result<InitialState, Failure> {
    let kept = or_exit_on_start_error(replicas::persisted_placement(&*context.data.disk()), "cannot start")?;
    super::fencing::check_unrecorded(context)?;
    let disk = disk_identity::read(&context.data)?;
    if let Some((disk, kept)) = disk.zip(kept.as_ref()) {
        check_membership(context, kept, &announcement(context, disk)?)?;
    }
    let make_disk = |disk: Option<DiskId>| disk.map_or_else(|| disk_identity::make(&context.data), Ok);
    let listed = context.topology.placement()?;
    // A node that was stopped while joining must not bootstrap its own cluster now, nor mistake the id in its settings
    // for the one that the cluster assigned.
    let begun = match &listed {
        Some(listed)
            if !context.topology.is_networked() || disk_identity::has_bootstrapped(&context.data) =>
        {
            Some(listed.clone())
        }
        _ => None,
    };
    let (placement, disk) = match (disk, kept.or(begun)) {
        (Some(disk), Some(placement)) => (placement, disk),
        (disk, _) if context.topology.is_networked() => {
            let only_seeds = context.topology.has_only_seeds();
            let report = |reason: &str| progress.set_blocker(Some(reason));
            let cluster = context.address_book.cluster();
            let heard = cluster.clone();
            let joining = JoiningNode::new(context.name.as_str(), listed, only_seeds, access, nodes)
                .reporting_to(&report)
                .with_signs(disk.is_some(), move || heard.has_heard_of_one())
                .replacing_lost_disk(context.settings.cluster.replace_lost_volume && host::pod().is_some());
            let services = joining.services().for_members(Members::of(cluster.clone(), None));
            offers.iter().for_each(|offer| offer.replace(services.clone()));
            let beginning = joining.discover_cluster().await;
            let disk = make_disk(disk)?;
            let placement = match beginning {
                JoinDecision::Bootstrap(placement) => *placement,
                JoinDecision::Join => joined(&joining, &announcement(context, disk)?).await?,
            };
            progress.set_blocker(None);
            (placement, disk)
        }
        (disk, Some(placement)) => (placement, make_disk(disk)?),
        (_, None) => return Err(not_listed()),
    };
    let begins = placement.epoch.0 == 0;
    if begins {
        disk_identity::keep_group_count(&context.settings, &context.data)?;
    }
    let mut founding = begins.then(|| Box::new(founding(context, &placement)));
    if let Some(topology) = &mut founding {
        topology.backup.predecessor =
            Box::pin(super::original::predecessor(&context.settings, topology.cluster)).await?;
    }
    Ok(InitialState { announcement: announcement(context, disk)?, placement, founding })
}

/// Refuses to start a node that learned of its removal before it was stopped, regardless of which peers are reachable
/// now.
fn check_membership(
    context: &ProcessContext,
    kept: &Placement,
    announcement: &Announcement,
) -> Result<(), Failure> {
    let known = or_exit_on_start_error(replicas::persisted_topology(&*context.data.disk()), "cannot start")?;
    let membership = known.map_or(Ok(()), |known| replicas::check_membership(&known, kept, announcement));
    membership.or_exit(Exit::Config, "cluster")
}

async fn joined(joining: &JoiningNode<'_>, announcement: &Announcement) -> Result<Placement, Failure> {
    let joined = joining.join(announcement).await;
    joined.map_err(|error| {
        let exit = match error {
            StartError::UnsupportedFeatureLevel => Exit::Config,
            _ => Exit::Unavailable,
        };
        Failure::new(exit, format!("cannot join: {error}"))
    })
}

fn not_listed() -> Failure {
    Failure::new(Exit::Config, "settings: `cluster.nodes` does not list this node")
}

fn founding(context: &ProcessContext, placement: &Placement) -> Topology {
    let voters = u32::try_from(static_topology::voters(&context.settings)).unwrap_or(1);
    let slots = context.topology.layout.slots().clone();
    Topology {
        // The first layout must follow from `cluster.nodes` alone, which has no zones, so that all nodes and versions agree
        // on it. The controller then spreads the still empty groups as the nodes announce their zones.
        balancing: context.settings.cluster.zone.is_some() && placement.nodes.len() > 1,
        ..placement.initial_topology(ClusterId(host::random()), slots, voters)
    }
}

/// Builds this node's announcement.
fn announcement(context: &ProcessContext, disk: DiskId) -> Result<Announcement, Failure> {
    Ok(Announcement {
        name: context.name.as_str().to_owned(),
        address: advertised_address(&context.settings)?,
        zone: context.settings.cluster.zone.clone().unwrap_or_default(),
        site: context.settings.cluster.site.clone(),
        disk,
        feature_level_max: context.formats.level_max(),
        version: context.version.to_owned(),
        returning: None,
    })
}

/// Returns the node's advertised address, which is empty for a standalone process.
pub(crate) fn advertised_address(settings: &Settings) -> Result<String, Failure> {
    let cluster = &settings.cluster;
    let listed = cluster.nodes.iter().find(|node| node.id == cluster.node_id);
    let named = cluster.advertise.clone().or_else(|| listed.map(|node| node.address.clone()));
    let bound = settings.listen.rpc.first();
    match (named, bound) {
        (Some(named), _) => Ok(named),
        (None, Some(bound)) if !bound.ip().is_unspecified() => Ok(bound.to_string()),
        (None, Some(_)) => Err(Failure::new(
            Exit::Config,
            "settings: `cluster.advertise` is required because `listen.rpc` is a wildcard address",
        )),
        (None, None) => Ok(String::new()),
    }
}

#[cfg(test)]
mod tests {

    use testkit::settings_of;

    use super::*;

    #[test]
    fn settings_check_finds_a_missing_advertised_address() {
        let settings = settings_of(&[("cluster.seeds", "seed:7700"), ("listen.rpc", "0.0.0.0:7700")]);
        let failure = crate::options::check(&settings).expect_err("no address");
        assert!(failure.lines().iter().any(|line| line.contains("`cluster.advertise`")));
    }

    #[test]
    fn advertised_address_falls_back_to_the_listener() {
        let check = |assignments: &[(&str, &str)], address: Option<&str>| {
            let found = advertised_address(&settings_of(assignments)).ok();
            assert_eq!(found.as_deref(), address, "{assignments:?}");
        };
        let seeds = ("cluster.seeds", "seed:7700");
        check(&[], Some(""));
        check(&[seeds, ("listen.rpc", "10.0.0.7:7700")], Some("10.0.0.7:7700"));
        check(&[seeds, ("listen.rpc", "0.0.0.0:7700")], None);
        let advertise = ("cluster.advertise", "node-4.mail:7700");
        check(&[seeds, ("listen.rpc", "0.0.0.0:7700"), advertise], Some("node-4.mail:7700"));
        check(&[("cluster.nodes", "1=a:7700"), ("listen.rpc", "0.0.0.0:7700")], Some("a:7700"));
    }
}
