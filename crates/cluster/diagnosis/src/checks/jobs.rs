//! Background jobs that keep failing.

use crate::fix::Process;
use crate::problem::{Check, Problem};
use crate::verdict::Diagnosis;
use crate::wording::span;

/// The jobs that need no other node.
const LOCAL_JOBS: [&str; 8] = [
    "replica_setup",
    "indexing",
    "compaction",
    "thorough_compaction",
    "scrub",
    "index_space",
    "offload_cache_trim",
    "offload_cache_ageing",
];
/// The jobs that may need a particular node, and not just a leader of each group.
const NODE_JOBS: [&str; 12] = [
    "replica_changes",
    "leaders",
    "slot_moves",
    "splits",
    "group_bootstrap",
    "voter_backfill",
    "learner_backfill",
    "index_completion",
    "backup_comparison",
    "catch_up",
    "takeover_restores",
    "takeover_checks",
];

/// Returns the failing jobs that none of the `found` problems explains. One that is left out appears once its cause is gone.
pub(super) fn problems(cluster: &Diagnosis, found: &[Problem]) -> Vec<Problem> {
    let has_found = |check| found.iter().any(|problem| problem.check == check);
    let lacks_leader = !super::nodes::leaderless_groups(cluster).is_empty();
    let lacks_node = !super::nodes::absent(cluster).is_empty();
    let is_explained = |job: &str| {
        (lacks_leader && !LOCAL_JOBS.contains(&job))
            || (lacks_node && NODE_JOBS.contains(&job))
            || (has_found(Check::Backups) && (job.starts_with("backup_") || job == "catch_up"))
            || (has_found(Check::Offload) && job.starts_with("offload_"))
            || (has_found(Check::Site) && job.starts_with("takeover_"))
    };
    let mut problems = Vec::new();
    for process in cluster.running() {
        for job in process.failing_jobs.iter().filter(|job| !is_explained(&job.name)) {
            let text = format!(
                "the background job `{}` on {} has been failing for {}",
                job.name,
                process.name,
                span(job.failing_for)
            );
            let fix = Process::from(process).show_log(
                "Remove the cause, which the error names. The job retries by itself, and this clears with its next success.",
                &job.name,
            );
            problems
                .push(Problem::new(Check::Nodes, &text, fix).in_detail(&format!("{text}: {}", job.error)));
        }
    }
    problems
}
