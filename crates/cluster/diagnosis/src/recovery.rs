//! Chooses the one way back from a disaster that loses nothing, for the doctor, a fenced node and `facteur recover`.

use mailstore::ids::NodeId;
use topology::{FeatureLevel, Topology};

use crate::fix::Fix;

/// The page of the manual that describes every such way.
const PAGE: &str = "See \"Something is lost\" in the manual.";

/// Returns the steps that keep the mail of both the backup and the nodes that have survived. The advice begins in lower case, and has
/// the command too.
#[must_use]
pub fn remedy(topology: &Topology, has_survived: impl Fn(NodeId) -> bool) -> Fix {
    remedy_given(topology, true, has_survived)
}

/// Like [`remedy`], for a caller who knows whether the cluster has a backup.
pub(crate) fn remedy_given(
    topology: &Topology,
    has_backup: bool,
    has_survived: impl Fn(NodeId) -> bool,
) -> Fix {
    let survivors: Vec<_> = topology.nodes.iter().filter(|(id, _)| has_survived(**id)).collect();
    if let Some(site) = &topology.sites.standby
        && !survivors.is_empty()
        && survivors.iter().all(|(_, node)| node.site == *site)
    {
        let command = format!("facteur site takeover {site}");
        return Fix::new(format!("run `{command}`. {PAGE}"), command);
    }
    let complete =
        survivors.iter().filter(|(id, _)| topology.replicas_on(**id).count() == topology.groups.len());
    let complete: Vec<_> = complete.map(|(_, node)| node.name.as_str()).collect();
    let nodes = complete.join(" or ");
    if !has_backup && complete.is_empty() {
        let advice = format!(
            "keep the data directories, run `facteur salvage --to DIR` on each, and import that mail into a new cluster. {PAGE}"
        );
        return Fix::new(advice, "facteur salvage --to DIR");
    }
    if !has_backup {
        let advice =
            format!("stop all storage nodes, run `facteur recover` on {nodes}, and start that node. {PAGE}");
        return Fix::new(advice, "facteur recover");
    }
    if complete.is_empty() || topology.feature_level < FeatureLevel::BACKUP_FORKS {
        let command = format!("facteur restore --all --from {}", topology.cluster);
        let advice = format!(
            "keep the data directories, bootstrap a new cluster with the same backup, and run `{command}`. Then add the mail that only \
             the old nodes have: run `facteur salvage --to DIR` on each, and `facteur import --from maildir:DIR/%u --accounts LIST` with \
             the addresses that DIR has. {PAGE}"
        );
        return Fix::new(advice, command);
    }
    let then = if topology.feature_level >= FeatureLevel::AUTOMATIC_CATCH_UP {
        "It merges any later changes from the backup"
    } else {
        "Then run `facteur backup catch-up`"
    };
    Fix::new(
        format!(
            "stop all storage nodes, run `facteur recover` on {nodes}, and start that node. {then}. {PAGE}"
        ),
        "facteur recover",
    )
}
