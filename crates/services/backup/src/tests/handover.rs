//! Two leaders update one manifest: the slower one writes back what it read before the other's update.

use std::time::Duration;

use mailstore::GroupId;

use super::moves::flush;
use super::replica::{Operation, Replica, account};
use super::{block_on, repository};
use crate::archive::LogArchive;
use crate::manifest::MANIFEST;
use crate::repository::GroupFiles;
use crate::retention::Retention;
use crate::save::{Progress, Scope};
use crate::source::Source;
use crate::verify::Fault;

const RETENTION: Retention =
    Retention { pitr_window: Duration::from_secs(1), daily: 1, weekly: 0, monthly: 0 };

/// Saves a new message in a log file and then in a run.
async fn save(files: &GroupFiles, archive: &mut LogArchive, replica: &Replica) {
    replica.act(account(1), &Operation::Append(replica.now().0.to_string(), 1));
    flush(archive, replica).await;
    let progress = Progress::default();
    let saved = files.save(archive.line(), Scope::Group, replica, &progress);
    saved.await.expect("saved");
    replica.wait(2_000);
}

async fn faulty_files(files: &GroupFiles) -> Vec<String> {
    let faults = files.verify(None, &Progress::default()).await.expect("read");
    let name = |fault| match fault {
        Fault::File(damage) => Some(damage.file),
        Fault::Account { .. } | Fault::Harmless(_) => None,
    };
    faults.into_iter().filter_map(name).collect()
}

#[test]
fn stale_manifest_neither_hides_a_loss_nor_reports_pruned_files() {
    for is_former_leader in [true, false] {
        block_on(async {
            let (repository, _) = repository(None).await;
            let (files, replica) = (repository.group(GroupId(1)), Replica::default());
            let mut other = LogArchive::open(files.clone(), &replica).await.expect("opened");
            save(&files, &mut other, &replica).await;
            let mut slow = LogArchive::open(files.clone(), &replica).await.expect("opened");
            let stale = files.get(MANIFEST).await.expect("read");

            save(&files, &mut other, &replica).await;
            let pruned = files.prune(&RETENTION, replica.now()).await.expect("pruned");
            assert_eq!((pruned.runs, pruned.segments), (1, 1));
            replica.act(account(1), &Operation::SetSeen(true));
            flush(&mut other, &replica).await;
            files.put(MANIFEST, stale).await.expect("written");
            assert!(!faulty_files(&files).await.is_empty(), "it lists the pruned run");

            let reconciled = if is_former_leader {
                files.reconcile_manifest(&RETENTION, replica.now()).await
            } else {
                flush(&mut slow, &replica).await;
                slow.reconcile_manifest(&RETENTION, replica.now()).await
            };
            reconciled.expect("reconciled");
            assert_eq!(faulty_files(&files).await, [""; 0]);

            let line = other.line();
            let run = files.runs(line).await.expect("listed").pop().expect("a run");
            let segments = files.segments(line).await.expect("listed");
            files.delete_run(line, &run).await.expect("deleted");
            for segment in &segments {
                files.delete_segment(line, segment).await.expect("deleted");
            }
            let reconciled = files.reconcile_manifest(&RETENTION, replica.now());
            reconciled.await.expect("reconciled");
            let catalog = files.catalog().await.expect("listed");
            let end = catalog.lines[&line].segments.iter().map(|segment| segment.last).max();
            assert_eq!(end, replica.position().await.ok());
            let faulty = faulty_files(&files).await;
            assert!(faulty.iter().any(|file| file.ends_with(&run.to_string())), "{faulty:?}");
        });
    }
}

/// A copy that includes the memory has its archive open already.
#[test]
fn a_copy_does_not_extend_a_timeline_that_the_original_has_extended() {
    block_on(async {
        let (repository, _) = repository(None).await;
        let files = repository.group(GroupId(1));
        let [original, copy] = <[Replica; 2]>::default();
        let mut first = LogArchive::open(files.clone(), &original).await.expect("opened");
        files.save(first.line(), Scope::Group, &original, &Progress::default()).await.expect("saved");
        let mut second = LogArchive::open(files.clone(), &copy).await.expect("opened");
        assert_eq!(first.line(), second.line());
        save(&files, &mut first, &original).await;
        copy.act(account(2), &Operation::Append("other".to_owned(), 1));
        second.take(&copy).await.expect("read");
        assert!(matches!(second.write(&copy).await, Err(crate::Error::Rival)));
        let run = files.save(first.line(), Scope::Group, &copy, &Progress::default()).await;
        assert!(matches!(run, Err(crate::Error::Rival)));
        assert_eq!(files.segments(first.line()).await.expect("listed").len(), 1);
    });
}

#[test]
fn files_from_a_fast_clock_get_their_true_times() {
    block_on(async {
        let (repository, _) = repository(None).await;
        let files = repository.group(GroupId(1));
        let replica = Replica::default();
        let mut archive = LogArchive::open(files.clone(), &replica).await.expect("opened");
        save(&files, &mut archive, &replica).await;
        let error = Duration::from_hours(9);
        replica.wait(9 * 3_600_000);
        let mut times = Vec::new();
        for _ in 0..2 {
            save(&files, &mut archive, &replica).await;
            times.push(replica.now().before(error + Duration::from_secs(1)));
        }
        archive
            .correct_times(
                replica.now().before(error),
                Some(mailstore::time::ClockStep {
                    since: replica.now().before(error),
                    from: replica.now().before(error).after(error),
                    to: replica.now().before(error),
                }),
                0,
            )
            .await
            .expect("corrected");
        for (time, messages) in times.into_iter().zip(2..) {
            let (state, _) = repository.account_at(account(1), Some(time)).await.expect("saved");
            let saved = mailstore_engine::read::account(&state.rows).expect("intact rows");
            assert_eq!(saved.map(|saved| saved.usage.messages), Some(messages));
        }
        assert_eq!(faulty_files(&files).await, [""; 0]);
    });
}
