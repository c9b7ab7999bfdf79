//! What the doctor says about background jobs.

use std::time::Duration;

use rpc::{BackupHealth, FailingJob};

use super::{after, check, third};
use crate::Diagnosis;

fn failing(names: &[&str]) -> Vec<FailingJob> {
    let job = |name: &&str| FailingJob {
        name: (*name).to_owned(),
        failing_for: Duration::from_mins(5),
        error: "group 2: account 7: overloaded".to_owned(),
    };
    names.iter().map(job).collect()
}

fn named_jobs(diagnosis: &Diagnosis) -> Vec<&str> {
    let texts = diagnosis.problems.iter().map(|problem| &problem.text);
    texts.filter_map(|text| text.strip_prefix("the background job `")?.split('`').next()).collect()
}

#[test]
fn failing_job_is_named_and_only_administrators_see_its_error() {
    let diagnosis = after(|_, processes| processes[1].failing_jobs = failing(&["expiry"]));
    check(
        &diagnosis,
        &[(
            "the background job `expiry` on node-2 has been failing for 5m: group 2: account 7: overloaded",
            "journalctl --unit facteur | grep -F -e expiry",
        )],
    );
    assert!(!diagnosis.problems[0].public_text.contains("account 7"));
}

#[test]
fn failing_backup_is_reported_once() {
    let jobs = failing(&["backup_log", "catch_up", "sweep"]);
    let unexplained = after(|_, processes| processes[2].failing_jobs = jobs.clone());
    assert_eq!(named_jobs(&unexplained), ["backup_log", "catch_up", "sweep"]);
    let explained = after(|state, processes| {
        processes[2].failing_jobs = jobs.clone();
        third(state).backup = Some(BackupHealth {
            is_configured: true,
            problem: Some("the backup destination is unusable".to_owned()),
            ..BackupHealth::default()
        });
    });
    assert_eq!(named_jobs(&explained), ["sweep"]);
}

#[test]
fn absent_node_explains_only_the_jobs_that_may_need_it() {
    let diagnosis = after(|state, processes| {
        third(state).reachable = false;
        processes.remove(2);
        processes[0].failing_jobs = failing(&["replica_changes", "expiry", "scrub"]);
    });
    assert_eq!(named_jobs(&diagnosis), ["expiry", "scrub"]);
}

#[test]
fn job_of_a_newer_version_is_reported() {
    let diagnosis = after(|_, processes| processes[0].failing_jobs = failing(&["unheard_of"]));
    assert_eq!(named_jobs(&diagnosis), ["unheard_of"]);
}
