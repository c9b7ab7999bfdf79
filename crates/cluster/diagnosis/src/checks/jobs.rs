//! Background jobs that keep failing, or hang.

use jobs::JobName;

use crate::fix::Process;
use crate::problem::{Check, Problem};
use crate::verdict::Diagnosis;
use crate::wording::span;

/// What a job depends on.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Needs {
    /// No other node.
    OwnDisk,
    /// A leader of each group.
    Leaders,
    /// Perhaps a particular node, and not just a leader of each group.
    Nodes,
}

/// Returns the failing jobs that none of the `found` problems explains. One that is left out appears once its cause is gone.
pub(super) fn problems(cluster: &Diagnosis, found: &[Problem]) -> Vec<Problem> {
    let has_found = |check| found.iter().any(|problem| problem.check == check);
    let lacks_leader = !super::nodes::leaderless_groups(cluster).is_empty();
    let lacks_node = !super::nodes::absent(cluster).is_empty();
    let is_explained = |job: &str| {
        // Only a node of a newer version reports an unknown job.
        let (needs, check) = JobName::parse(job).map_or((Needs::Leaders, None), explanations);
        (lacks_leader && needs != Needs::OwnDisk)
            || (lacks_node && needs == Needs::Nodes)
            || check.is_some_and(has_found)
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
                "Remove the cause, which the error names. The job retries by itself, and this clears with its next success. A round that hangs may need a restart of the node.",
                &job.name,
            );
            problems
                .push(Problem::new(Check::Nodes, &text, fix).in_detail(&format!("{text}: {}", job.error)));
        }
    }
    problems
}

/// Returns what a job needs, and the check that reports the usual causes of its failure.
fn explanations(job: JobName) -> (Needs, Option<Check>) {
    match job {
        JobName::AccountScan
        | JobName::Announcement
        | JobName::BodyCheck
        | JobName::DateCheck
        | JobName::DomainIndex
        | JobName::DomainLeftovers
        | JobName::DomainLists
        | JobName::DomainPolicies
        | JobName::Expiry
        | JobName::ForwardTargets
        | JobName::GroupSizes
        | JobName::LastUse
        | JobName::Sweep => (Needs::Leaders, None),
        JobName::BackupLog | JobName::BackupLogHeads | JobName::BackupRuns => {
            (Needs::Leaders, Some(Check::Backups))
        }
        JobName::OffloadClaim
        | JobName::OffloadDamage
        | JobName::OffloadRepairs
        | JobName::OffloadRoom
        | JobName::OffloadRuns => (Needs::Leaders, Some(Check::Offload)),
        JobName::TakeoverDuplicates => (Needs::Leaders, Some(Check::Site)),
        JobName::GroupBootstrap
        | JobName::IndexCompletion
        | JobName::Leaders
        | JobName::LearnerBackfill
        | JobName::ReplicaChanges
        | JobName::ReplicaErasure
        | JobName::SlotMoves
        | JobName::Splits
        | JobName::VoterBackfill => (Needs::Nodes, None),
        JobName::BackupComparison | JobName::CatchUp => (Needs::Nodes, Some(Check::Backups)),
        JobName::TakeoverChecks | JobName::TakeoverRestores => (Needs::Nodes, Some(Check::Site)),
        JobName::Compaction
        | JobName::ExtractorCheck
        | JobName::IndexSpace
        | JobName::Indexing
        | JobName::KeyRotation
        | JobName::PageFill
        | JobName::QueueScan
        | JobName::RecoveryPoints
        | JobName::ReplicaSetup
        | JobName::Scrub
        | JobName::SnapshotScrub
        | JobName::ThoroughCompaction => (Needs::OwnDisk, None),
        JobName::OffloadCacheAgeing | JobName::OffloadCacheTrim => (Needs::OwnDisk, Some(Check::Offload)),
    }
}
