//! Backups without manifests: a loss is reported where it leaves a trace, and a complete backup never fails.

use std::time::Duration;

use mailstore::address::Address;
use mailstore::command::AddressCommand;
use mailstore::time::Timestamp;
use mailstore::{AccountId, GroupId, Slot};

use super::moves::flush;
use super::replica::{Operation, Replica, account};
use super::{block_on, repository};
use crate::archive::LogArchive;
use crate::items::PackWriter;
use crate::repository::{GroupFiles, Repository};
use crate::retention::Retention;
use crate::save::{Progress, Scope};
use crate::source::Source;
use crate::verify::Fault;

fn group_of(slot: Slot, groups: u32) -> u32 {
    1 + u32::from(slot.0) % groups
}

fn accounts_in(group: u32, groups: u32) -> impl Iterator<Item = AccountId> {
    let all = (1..=u8::MAX).map(account);
    all.filter(move |id| group_of(id.slot(), groups) == group)
}

async fn save(files: &GroupFiles, replica: &Replica) -> LogArchive {
    let archive = LogArchive::open(files.clone(), replica).await.expect("opened");
    let progress = Progress::default();
    let saved = files.save(archive.line(), Scope::Group, replica, &progress);
    saved.await.expect("saved");
    replica.wait(1_000);
    archive
}

/// Returns the groups reported as missing, and the first group reported as unchecked.
async fn reported_groups(repository: &Repository) -> (Vec<u32>, Option<u32>) {
    let (mut missing, mut unchecked) = (Vec::new(), None);
    let number = |file: &str| file.strip_suffix('/')?.rsplit('/').next()?.parse().ok();
    for fault in repository.verify(None, &Progress::default()).await.expect("read") {
        match fault {
            Fault::File(damage) if damage.detail.starts_with("may be missing") => {
                unchecked = number(&damage.file)
            }
            Fault::File(damage) => missing.push(number(&damage.file).expect("a group")),
            Fault::Harmless(_) => {}
            Fault::Account { .. } => unreachable!("no account is damaged"),
        }
    }
    (missing, unchecked)
}

#[test]
fn missing_last_groups_are_inferred_from_the_slots_of_accounts() {
    let check = |groups, saved, accounts_each, expected: (&[u32], Option<u32>)| {
        block_on(async {
            let (repository, _) = repository(None).await;
            for group in 1..=saved {
                let replica = Replica::in_cluster(None);
                let ids = accounts_in(group, groups).take(accounts_each);
                ids.for_each(|id| replica.act(id, &Operation::SetSeen(true)));
                save(&repository.group(GroupId(group)), &replica).await;
            }
            let (missing, unchecked) = reported_groups(&repository).await;
            assert_eq!((&missing[..], unchecked), expected, "{saved} of {groups}");
            let stated = reported_groups(&repository.with_groups(Some(groups))).await;
            assert_eq!(stated, ((saved + 1..=groups).collect(), None), "{saved} of {groups}");
        });
    };
    check(1, 1, 35, (&[], None));
    check(3, 3, 8, (&[], None));
    check(3, 2, 8, (&[3], None));
    // The lower half fits half as many groups, but not by chance.
    check(2, 1, 35, (&[2], None));
    check(4, 2, 18, (&[3, 4], None));
    check(2, 1, 3, (&[], Some(2)));
    check(1, 1, 0, (&[], Some(2)));
}

#[test]
fn address_of_an_unknown_account_reveals_a_missing_group() {
    block_on(async {
        let (repository, _) = repository(None).await;
        let replica = Replica::in_cluster(None);
        let mut archive = save(&repository.group(GroupId(1)), &replica).await;
        let addresses = (0..).filter_map(|number| Address::parse(&format!("{number}@example.org")));
        let mut addresses = addresses.filter(|address| group_of(address.slot(), 2) == 1);
        let address = addresses.next().expect("an address");
        let account = accounts_in(2, 2).next().expect("an account");
        for (command, expected) in [
            (AddressCommand::Activate { account }, (vec![2], None)),
            // The account may have been purged.
            (AddressCommand::Release { account }, (vec![], Some(2))),
        ] {
            replica.change_address(&address, command);
            flush(&mut archive, &replica).await;
            assert_eq!(reported_groups(&repository).await, expected);
        }
    });
}

#[test]
fn bodies_without_a_record_reveal_a_missing_last_log_file() {
    block_on(async {
        let (repository, _) = repository(None).await;
        let (files, replica) = (repository.group(GroupId(1)), Replica::in_cluster(None));
        replica.act(account(1), &Operation::Append("first".to_owned(), 1));
        let mut archive = save(&files, &replica).await;
        replica.act(account(1), &Operation::Append("second".to_owned(), 1));
        flush(&mut archive, &replica).await;
        assert_eq!(files.unrecorded_mail(None).await.expect("read"), []);

        let last = files.segments(archive.line()).await.expect("listed").pop();
        let deleted = files.delete_segment(archive.line(), last.as_ref().expect("a log file"));
        deleted.await.expect("deleted");
        let faults = repository.verify(None, &Progress::default()).await.expect("read");
        assert!(
            matches!(faults.first(), Some(Fault::File(damage)) if damage.detail.starts_with("1 message cannot")),
            "{faults:?}"
        );
        assert_eq!(files.unrecorded_mail(Some(Timestamp(1))).await.expect("read"), []);
    });
}

#[test]
fn leftovers_of_pruning_and_of_an_interrupted_run_are_no_loss() {
    block_on(async {
        let (repository, _) = repository(None).await;
        let (files, replica) = (repository.group(GroupId(1)), Replica::in_cluster(None));
        let mut archive = save(&files, &replica).await;
        let mut packs = PackWriter::new(&files);
        let body = bytes::Bytes::from(vec![b'x'; crate::pack::PACK_BYTES]);
        packs.add(mailstore::BlobId::of(&body), body).await.expect("added");
        packs.finish().await.expect("written");
        assert_eq!(files.unrecorded_mail(None).await.expect("read"), []);

        for act in [Operation::Append("deleted".to_owned(), 1), Operation::SetSeen(true), Operation::Expunge]
        {
            replica.act(account(1), &act);
        }
        flush(&mut archive, &replica).await;
        replica.wait(48 * 3_600_000);
        replica.act(account(1), &Operation::File("Empty".to_owned()));
        flush(&mut archive, &replica).await;
        save(&files, &replica).await;
        let retention = Retention { pitr_window: Duration::ZERO, daily: 0, weekly: 0, monthly: 0 };
        let pruned = files.prune(&retention, replica.now()).await.expect("pruned");
        assert_eq!((pruned.segments, pruned.packs), (1, 0));
        assert_eq!(files.unrecorded_mail(None).await.expect("read"), []);
    });
}

const HOUR: u64 = 3_600_000;

/// Saves a run, two log files an hour apart, a second run after `pause`, and a third log file. Returns a time within
/// the first log file.
async fn save_two_runs(files: &GroupFiles, replica: &Replica, pause: u64) -> Timestamp {
    replica.act(account(1), &Operation::SetSeen(true));
    let mut archive = save(files, replica).await;
    let at = replica.now().after(Duration::from_secs(1));
    for number in 2..=4 {
        if number == 4 {
            replica.wait(pause);
            save(files, replica).await;
        }
        replica.act(account(number), &Operation::SetSeen(true));
        flush(&mut archive, replica).await;
        replica.wait(HOUR);
    }
    at
}

/// Returns whether verification fails, and whether it names a part of the log as unchecked.
async fn verdict(files: &GroupFiles) -> (bool, bool) {
    let faults = files.verify(None, &Progress::default()).await.expect("read");
    let is_named =
        |fault: &Fault| matches!(fault, Fault::Harmless(damage) if damage.detail.contains("pruned or lost"));
    (faults.iter().any(|fault| !matches!(fault, Fault::Harmless(_))), faults.iter().any(is_named))
}

async fn notes_earlier_state(files: &GroupFiles, at: Timestamp) -> bool {
    let state = files.state_at(Some(at)).await.expect("read").expect("a run");
    state.unchecked().is_some_and(|note| note.detail.contains("earlier state"))
}

#[test]
fn missing_first_log_files_fail_unless_pruning_explains_them() {
    let check = |pause_hours: u64, is_pruned: bool, lost_files: usize, is_loss: bool| {
        block_on(async {
            let (repository, _) = repository(None).await;
            let (files, replica) = (repository.group(GroupId(1)), Replica::in_cluster(None));
            let at = save_two_runs(&files, &replica, pause_hours * HOUR).await;
            if is_pruned {
                let pruned = files.prune(&keeping_log_for(100), replica.now()).await;
                assert_eq!(pruned.expect("pruned").segments, 0);
            }
            assert_eq!(verdict(&files).await, (false, false));
            assert!(!notes_earlier_state(&files, at).await);

            let line = files.timelines().await.expect("listed")[0];
            for segment in &files.segments(line).await.expect("listed")[..lost_files] {
                files.delete_segment(line, segment).await.expect("deleted");
            }
            let case = format!("{pause_hours} {is_pruned} {lost_files}");
            assert_eq!(verdict(&files).await, (is_loss, !is_loss), "{case}");
            let damage = repository.coverage(Some(at), None).await.expect("read").damage;
            assert_eq!(!damage.is_empty(), is_loss, "{case}");
            assert_eq!(notes_earlier_state(&files, at).await, !is_loss, "{case}");
        });
    };
    check(0, false, 1, true);
    check(0, true, 2, true);
    check(48, true, 1, true);
    // Pruning may have been interrupted.
    check(48, false, 1, false);
    // Pruning with a shorter window leaves the same files.
    check(48, true, 2, false);
}

fn keeping_log_for(hours: u64) -> Retention {
    Retention { pitr_window: Duration::from_hours(hours), daily: 7, weekly: 0, monthly: 0 }
}

#[test]
fn pruned_log_is_no_loss_and_restore_notes_the_earlier_state() {
    for groups in [None, Some(1)] {
        block_on(async {
            let (repository, _) = repository(None).await;
            let (files, replica) = (repository.group(GroupId(1)), Replica::in_cluster(groups));
            let at = save_two_runs(&files, &replica, 48 * HOUR).await;
            let pruned = files.prune(&keeping_log_for(0), replica.now()).await;
            assert_eq!(pruned.expect("pruned").segments, 2);
            assert_eq!(verdict(&files).await, (false, groups.is_none()));
            assert!(notes_earlier_state(&files, at).await);
            assert!(!notes_earlier_state(&files, replica.now()).await);
        });
    }
}
