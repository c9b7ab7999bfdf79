//! The rules that turn reports into problems, one module per subject.

mod addresses;
pub(crate) mod backups;
mod certificates;
mod clocks;
mod consistency;
mod disks;
mod domains;
pub(crate) mod isolation;
mod jobs;
mod links;
pub(crate) mod load;
mod nodes;
mod offload;
mod placement;
mod processes;
pub(crate) mod redundancy;
mod services;
pub(crate) mod sites;
mod stranded_mail;
pub(crate) mod tables;
mod tokens;

use crate::kubernetes::Workstation;
use crate::problem::{Check, Problem};
use crate::verdict::Diagnosis;

/// Returns all problems, most severe first.
pub(crate) fn problems(cluster: &Diagnosis) -> Vec<Problem> {
    let rules: [fn(&Diagnosis) -> Vec<Problem>; 33] = [
        isolation::other_cluster,
        isolation::rejected_certificate,
        isolation::minority,
        nodes::below_floor,
        links::broken,
        consistency::disagreements,
        nodes::leaderless_groups,
        consistency::diverged_replicas,
        processes::proxies,
        disks::problems,
        nodes::absent,
        backups::missing_accounts,
        services::problems,
        load::problems,
        redundancy::problems,
        placement::problems,
        sites::standbys,
        sites::duplicates,
        sites::idle_nodes,
        sites::takeover,
        nodes::stalled_decommissions,
        nodes::differing_settings,
        certificates::problems,
        certificates::rejected,
        clocks::problems,
        backups::problems,
        offload::problems,
        tables::problems,
        addresses::conflicts,
        domains::leftovers,
        domains::orphaned_targets,
        redundancy::missing_voters,
        processes::missing_reports,
    ];
    let mut problems: Vec<Problem> = rules.iter().flat_map(|rule| rule(cluster)).collect();
    problems.extend(jobs::problems(cluster, &problems));
    // After the jobs, because these explain the failure of none.
    problems.extend(backups::unsaved_groups(cluster));
    problems.extend(tokens::overdue(cluster));
    problems.extend(stranded_mail::problems(cluster));
    if cluster.state.topology.below_floor().is_some() {
        // No node has looked at its backup yet.
        problems.retain(|problem| problem.check != Check::Backups);
    }
    if let Some(workstation) = Workstation::of(cluster) {
        problems.iter_mut().for_each(|problem| workstation.adapt(&mut problem.fix));
    }
    problems
}
