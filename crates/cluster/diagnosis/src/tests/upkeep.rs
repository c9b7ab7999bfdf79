//! The first backups, the garbage and the scrub.

use mailstore::GroupId;
use rpc::{LayoutReport, ScrubReport};
use topology::{PredecessorCluster, Split};

use super::*;

/// Diagnoses a cluster whose one group has this much mail, and has waited so long for its first backup.
fn unsaved(
    mail_bytes: u64,
    seconds: u64,
    change: impl FnOnce(&mut ClusterState, &mut Vec<ProcessReport>),
) -> Diagnosis {
    after(|state, processes| {
        for replica in state.reports.values_mut().flat_map(|report| &mut report.replicas) {
            replica.content_bytes = Some(mail_bytes);
        }
        processes[0].last_backup = Some(LastBackup { age: Duration::from_secs(seconds), is_overdue: false });
        processes[0].unsaved_groups = vec![GroupId(1)];
        change(state, processes);
    })
}

#[test]
fn group_without_a_first_backup_is_a_problem_unless_it_is_new_and_empty() {
    let problem = [("group 1 cannot be restored yet: 0 of 1 group has its first backup", "facteur backup")];
    let with_mail = unsaved(1, 0, |_, _| {});
    check(&with_mail, &problem);
    assert!(status_page(&with_mail, "node-1", "now").contains("1 group pending"));
    check(&unsaved(0, 59, |_, _| {}), &[]);
    check(&unsaved(0, 60, |_, _| {}), &problem);
    check(&unsaved(1, 60, |_, processes| processes[1].saved_groups = vec![GroupId(1)]), &[]);
}

#[test]
fn group_of_a_new_or_earlier_leader_is_neither_saved_nor_a_problem() {
    let unknown = unsaved(1, 60, |_, processes| processes[0].unsaved_groups.clear());
    check(&unknown, &[]);
    let described = unknown.first_backups().expect("a destination").describe();
    assert_eq!(described, "0 of 1 group has its first backup; no report yet on 1");
    assert_eq!(after(|_, _| {}).first_backups(), None);
}

#[test]
fn new_group_of_a_split_needs_no_first_backup_yet() {
    let splitting = unsaved(1, 60, |state, processes| {
        let group = state.topology.groups[&GroupId(1)].clone();
        state.topology.groups.insert(GroupId(2), group);
        let split = Split { from: GroupId(1), slots: Default::default() };
        state.topology.layout.splits.insert(GroupId(2), split);
        processes[0].saved_groups = vec![GroupId(1)];
        processes[0].unsaved_groups = vec![GroupId(2)];
    });
    assert_ne!(splitting.check_state(Check::Backups), CheckState::Problem);
    let described = splitting.first_backups().expect("a destination").describe();
    assert_eq!(described, "1 of 1 group has its first backup");
}

#[test]
fn garbage_and_scrub_are_shown_without_being_problems() {
    let scrub = |verified_bytes, remaining_bytes, finished_seconds| {
        Some(ScrubReport { verified_bytes, remaining_bytes, finished_seconds })
    };
    let diagnosis = after(|state, processes| {
        processes[0].scrub = scrub(0, 800, None);
        processes[1].scrub = scrub(300, 500, None);
        processes[2].scrub = scrub(800, 0, Some(7_230));
        third(state).spare_bytes = Some(90 << 30);
        third(state).layout = Some(LayoutReport { capacity_bytes: 92 << 30, ..LayoutReport::default() });
    });
    check(&diagnosis, &[]);
    let upkeep = diagnosis.upkeep();
    let scrubs: Vec<_> = upkeep.iter().filter_map(crate::Upkeep::describe_scrub).collect();
    assert_eq!(scrubs, ["not begun", "37% done", "finished 2h ago"]);
    assert_eq!(upkeep[2].garbage_bytes, Some(2 << 30));
    let page = status_page(&diagnosis, "node-1", "now");
    assert!(page.contains("37% done") && page.contains("2.0 GiB"), "{page}");
}

#[test]
fn empty_cluster_is_explained_once_without_failing() {
    let diagnosis =
        after(|_, processes| processes.iter_mut().for_each(|process| process.is_cluster_empty = true));
    assert!(diagnosis.problems.is_empty());
    assert_eq!(diagnosis.verdict(), "The server runs, but it has no account yet, and defers all mail.");
    let [advice] = &diagnosis.advice()[..] else { panic!("not one finding") };
    assert!(advice.text.contains("deferred instead of bounced"), "{}", advice.text);
}

#[test]
fn empty_cluster_that_awaits_a_restore_is_not_told_to_add_an_account() {
    let diagnosis = after(|state, processes| {
        state.topology.backup.predecessor = Some(PredecessorCluster::Found(topology::ClusterId([7; 16])));
        processes.iter_mut().for_each(|process| process.is_cluster_empty = true);
    });
    assert!(diagnosis.problems.iter().any(|problem| problem.text.contains("another one in its backup")));
    assert!(diagnosis.advice().is_empty());
}

#[test]
fn large_tables_of_sled_are_advised_against_without_failing() {
    for (table_mebibytes, budget_mebibytes, expected) in [
        (None, 288, None),
        (Some(128), 288, None),
        (Some(129), 288, Some("may not fit in its 288 MiB of memory")),
        (Some(1024), 512, None),
        (Some(1025), 512, Some("reads all of them at each start")),
    ] {
        let diagnosis = after(|_, processes| {
            processes[1].sled_table_bytes = table_mebibytes.map(|size: u64| size << 20);
            processes[1].memory_budget_bytes = budget_mebibytes << 20;
        });
        assert_eq!(diagnosis.verdict(), "All is well.");
        match (&diagnosis.advice()[..], expected) {
            ([], None) => {}
            ([advice], Some(words)) => assert!(advice.text.contains(words), "{}", advice.text),
            (advice, _) => panic!("{} findings for {table_mebibytes:?}", advice.len()),
        }
    }
}
