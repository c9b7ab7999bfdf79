//! Every moment of a split restores, whenever its groups happen to be saved.

use std::time::Duration;

use mailstore::slots::SlotStep;
use mailstore::time::Timestamp;
use mailstore::{BlobId, GroupId};
use mailstore_engine::read;

use super::moves::flush;
use super::replica::{Operation, Replica, account};
use super::{block_on, repository};
use crate::archive::LogArchive;
use crate::repository::Repository;
use crate::retention::Retention;
use crate::save::{Progress, Scope};
use crate::source::Source;
use crate::verify::Fault;

const SOURCE: usize = 0;
const TARGET: usize = 1;
const GROUPS: [GroupId; 2] = [GroupId(1), GroupId(2)];
const HOUR: u64 = 3_600_000;
const STEPS: usize = 8;

/// Two groups that have been saved once, when the source had one message.
struct Split {
    repository: Repository,
    replicas: [Replica; 2],
    archives: Vec<LogArchive>,
}

impl Split {
    async fn new() -> Self {
        let mut split = Self {
            repository: repository(None).await.0,
            replicas: [Replica::in_cluster(Some(2)), Replica::in_cluster(Some(2))],
            archives: Vec::new(),
        };
        split.append(SOURCE, "first");
        for side in [SOURCE, TARGET] {
            let opened = LogArchive::open(split.repository.group(GROUPS[side]), &split.replicas[side]).await;
            split.archives.push(opened.expect("opened"));
            split.save(side).await;
        }
        split
    }

    fn append(&self, side: usize, text: &str) {
        self.replicas[side].act(account(1), &Operation::Append(text.to_owned(), 1));
    }

    /// Takes a step an hour after the last, and returns how many messages the account then has.
    fn step(&self, number: usize) -> u64 {
        let ([source, target], id) = (&self.replicas, account(1));
        self.wait();
        let [from, to] = GROUPS;
        match number {
            0 => target.step(id, SlotStep::Accept { from }),
            1 => self.append(SOURCE, "second"),
            2 => target.install(id, source),
            3 => source.step(id, SlotStep::Freeze { to }),
            4 => source.step(id, SlotStep::Release { epoch: 2, to }),
            5 => target.step(id, SlotStep::Own),
            6 => self.append(TARGET, "third"),
            _ => {}
        }
        1 + u64::from(number >= 1) + u64::from(number >= 6)
    }

    fn wait(&self) {
        self.replicas.iter().for_each(|replica| replica.wait(HOUR));
    }

    fn now(&self) -> Timestamp {
        Timestamp(self.replicas[SOURCE].now().0 + HOUR / 2)
    }

    async fn flush(&mut self, side: usize) {
        flush(&mut self.archives[side], &self.replicas[side]).await;
    }

    async fn save(&self, side: usize) {
        let (files, progress) = (self.repository.group(GROUPS[side]), Progress::default());
        let saved = files.save(self.archives[side].line(), Scope::Group, &self.replicas[side], &progress);
        saved.await.expect("saved");
    }

    /// Returns the number of messages that are restored, by the account's ID and with all accounts.
    async fn messages(&self, at: Option<Timestamp>) -> u64 {
        let id = account(1);
        let (found, state) = self.repository.account_at(id, at).await.expect("found");
        assert!(found.damage.is_empty() && !found.is_truncated, "{found:?}");
        let mut bodies = Vec::<BlobId>::new();
        read::live_blobs(&found.rows, &mut |body| bodies.push(body)).expect("valid rows");
        assert!(state.bodies(&bodies).await.expect("read").iter().all(Option::is_some));

        let coverage = self.repository.coverage(at, None).await.expect("read");
        assert_eq!(coverage.damage, [].into());
        let mut states = Vec::new();
        for group in coverage.groups.iter().filter(|group| !coverage.is_superseded(**group, id.slot())) {
            states.extend(self.repository.group(*group).state_at(at).await.expect("read"));
        }
        for handover in &coverage.handovers {
            states.push(self.repository.handed_over(handover, at).await.expect("read"));
        }
        let mut copies = Vec::new();
        for state in states.iter().filter(|state| state.accounts().contains(&id)) {
            copies.extend(state.account(id).await.expect("read"));
        }
        let [copy] = &copies[..] else {
            panic!("{} copies", copies.len());
        };
        let count = read::account(&copy.rows).expect("valid rows").expect("an account").usage.messages;
        assert_eq!(count, bodies.len() as u64);
        count
    }
}

#[test]
fn every_time_restores_whichever_steps_the_runs_follow() {
    block_on(async {
        for runs_after in (0..STEPS).flat_map(|source| (0..STEPS).map(move |target| [source, target])) {
            let (mut split, mut expected) = (Split::new().await, Vec::new());
            for number in 0..STEPS {
                let messages = split.step(number);
                for side in [SOURCE, TARGET] {
                    split.flush(side).await;
                    if runs_after[side] == number {
                        split.save(side).await;
                    }
                }
                assert_eq!(split.messages(None).await, messages, "{runs_after:?}, step {number}");
                let faults = split.repository.verify(None, &Progress::default()).await;
                assert_eq!(faults.expect("read"), [].into(), "{runs_after:?}, step {number}");
                expected.push((split.now(), messages));
            }
            for (at, messages) in expected {
                assert_eq!(split.messages(Some(at)).await, messages, "{runs_after:?}, at {at:?}");
            }
        }
    });
}

#[test]
fn pruned_log_leaves_the_last_run_of_the_source_with_the_slot() {
    block_on(async {
        let mut split = Split::new().await;
        for number in 0..=4 {
            split.step(number);
        }
        split.flush(SOURCE).await;
        split.replicas.iter().for_each(|replica| replica.wait(24 * HOUR));
        // The last log file is never pruned.
        split.append(SOURCE, "refused");
        split.flush(SOURCE).await;
        split.save(SOURCE).await;
        let retention = Retention { pitr_window: Duration::ZERO, daily: 7, weekly: 0, monthly: 0 };
        split.wait();
        let files = split.repository.group(GROUPS[SOURCE]);
        files.prune(&retention, split.now()).await.expect("pruned");

        assert_eq!(split.messages(Some(split.now())).await, 1);
        let coverage = split.repository.coverage(Some(split.now()), None).await.expect("read");
        let [handover] = &coverage.handovers[..] else {
            panic!("{coverage:?}");
        };
        assert!(!handover.is_exact && handover.as_of.0 < HOUR, "{handover:?}");
    });
}

#[test]
fn target_whose_log_is_lost_remains_damage() {
    block_on(async {
        let mut split = Split::new().await;
        for number in 0..STEPS {
            split.step(number);
        }
        split.flush(SOURCE).await;
        split.flush(TARGET).await;
        let (files, line) = (split.repository.group(GROUPS[TARGET]), split.archives[TARGET].line());
        for name in files.segments(line).await.expect("listed") {
            files.delete(&crate::log::path(line, &name), "a test").await.expect("deleted");
        }
        let faults = split.repository.verify(None, &Progress::default()).await.expect("read");
        let is_uncovered =
            |fault: &Fault| matches!(fault, Fault::File(damage) if damage.detail.contains("of 1 slot that"));
        assert!(faults.iter().any(is_uncovered), "{faults:?}");
        let (stale, _) = split.repository.account_at(account(1), None).await.expect("found");
        assert!(stale.is_truncated);
    });
}

#[test]
fn groups_that_never_had_a_slot_are_not_missed() {
    block_on(async {
        let (repository, _) = repository(None).await;
        for group in [1, 3, 5] {
            let (files, replica) = (repository.group(GroupId(group)), Replica::in_cluster(Some(3)));
            replica.retire(GroupId(2));
            let archive = LogArchive::open(files.clone(), &replica).await.expect("opened");
            let saved = files.save(archive.line(), Scope::Group, &replica, &Progress::default()).await;
            saved.expect("saved");
        }
        let coverage = repository.coverage(None, None).await.expect("read");
        assert_eq!((coverage.groups, coverage.damage), ([1, 3, 5].map(GroupId).to_vec(), [].into()));
    });
}
