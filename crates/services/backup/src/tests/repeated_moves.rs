//! Slots that move again and again, while each group saves its log and makes its runs at its own pace.

use std::sync::Arc;

use mailstore::command::{Command, Subject};
use mailstore::domain::{DomainChange, DomainCommand, DomainName, DomainSettings};
use mailstore::slots::{MoveId, SlotStep};
use mailstore::{AccountId, BlobId, GroupId};
use mailstore_engine::read;
use object_store::{ObjectStore, ObjectStoreExt};
use proptest::prelude::*;

use super::bucket::Bucket;
use super::moves::flush;
use super::replica::{Operation, Replica, account};
use super::{CLUSTER, block_on};
use crate::archive::LogArchive;
use crate::repository::Repository;
use crate::save::{Progress, Scope};
use crate::source::Source;
use crate::verify::Fault;

const GROUPS: [GroupId; 3] = [GroupId(1), GroupId(2), GroupId(3)];
/// Longer than any clock skew, so that a run is known to precede a release.
const PAUSE: u64 = 100_000;
const STEPS: usize = 6;
/// The steps after which a move has copied the accounts, and after which the target serves them.
const COPIED: usize = 2;
const OWNED: usize = 5;

/// Three groups, by index. All accounts begin in the first, with one message.
struct Cluster {
    bucket: Bucket,
    repository: Repository,
    replicas: [Replica; 3],
    archives: Vec<LogArchive>,
    epoch: u64,
    appended: u64,
}

struct Move {
    id: MoveId,
    from: usize,
    to: usize,
    accounts: Vec<AccountId>,
    steps_done: usize,
}

impl Cluster {
    async fn unsaved(accounts: &[AccountId]) -> Self {
        let bucket = Bucket::default();
        let repository = Repository::of(Arc::new(bucket.clone()), None, CLUSTER);
        let mut cluster = Self {
            bucket,
            repository: repository.existing_or_created().await.expect("created"),
            replicas: GROUPS.map(|_| Replica::in_cluster(Some(3))),
            archives: Vec::new(),
            epoch: 0,
            appended: 0,
        };
        for id in accounts {
            cluster.append(0, *id);
        }
        for (group, replica) in GROUPS.iter().zip(&cluster.replicas) {
            let opened = LogArchive::open(cluster.repository.group(*group), replica).await;
            cluster.archives.push(opened.expect("opened"));
        }
        cluster
    }

    async fn new(accounts: &[AccountId]) -> Self {
        let cluster = Self::unsaved(accounts).await;
        for group in 0..GROUPS.len() {
            cluster.run(group).await;
        }
        cluster
    }

    fn wait(&self, millis: u64) {
        let latest = self.replicas.iter().map(|replica| replica.now().0).max();
        for replica in &self.replicas {
            replica.wait(latest.unwrap_or_default() + millis - replica.now().0);
        }
    }

    fn append(&mut self, group: usize, id: AccountId) {
        self.appended += 1;
        self.wait(1);
        self.replicas[group].act(id, &Operation::Append(format!("message {}", self.appended), 1));
    }

    async fn flush(&mut self, group: usize) {
        flush(&mut self.archives[group], &self.replicas[group]).await;
    }

    async fn flush_all(&mut self) {
        for group in 0..GROUPS.len() {
            self.flush(group).await;
        }
    }

    async fn run(&self, group: usize) {
        self.wait(1);
        let files = self.repository.group(GROUPS[group]);
        let progress = Progress::default();
        let saved = files.save(self.archives[group].line(), Scope::Group, &self.replicas[group], &progress);
        saved.await.expect("saved");
        self.wait(1);
    }

    fn begin(&mut self, from: usize, to: usize, accounts: &[AccountId]) -> Move {
        self.epoch += 2;
        Move { id: MoveId(self.epoch), from, to, accounts: accounts.to_vec(), steps_done: 0 }
    }

    /// Takes the steps of a move until this many are done.
    fn advance(&self, moving: &mut Move, steps: usize) {
        let source = &self.replicas[moving.from];
        let target = &self.replicas[moving.to];
        let step = |replica: &Replica, step| replica.step_of(moving.id, &moving.accounts, step);
        let from = GROUPS[moving.from];
        let to = GROUPS[moving.to];
        for number in moving.steps_done..steps {
            match number {
                0 => step(target, SlotStep::Accept { from }),
                1 => moving.accounts.iter().for_each(|id| target.install_for(moving.id, *id, source)),
                2 => step(source, SlotStep::Freeze { to }),
                3 => step(source, SlotStep::Release { epoch: moving.id.0 + 1, to }),
                4 => step(target, SlotStep::Own),
                _ => moving.accounts.iter().for_each(|id| source.remove(*id)),
            }
        }
        moving.steps_done = steps;
    }

    fn move_all(&mut self, from: usize, to: usize, accounts: &[AccountId]) {
        let mut moving = self.begin(from, to, accounts);
        self.advance(&mut moving, STEPS);
    }

    /// Verifies the backup as the running cluster does.
    async fn faults(&self) -> Vec<Fault> {
        let faults = self.repository.verify(Some(GROUPS[2]), &Progress::default()).await;
        faults.expect("read").into_iter().collect()
    }

    /// Verifies the backup as the successor of a lost cluster does.
    async fn faults_after_loss(&self) -> Vec<Fault> {
        let faults = self.repository.verify(None, &Progress::default()).await;
        faults.expect("read").into_iter().collect()
    }

    /// Returns the number of messages of an account that is restored by its ID, which must all be readable.
    async fn messages(&self, id: AccountId) -> usize {
        let (found, state) = self.repository.account_at(id, None).await.expect("found");
        assert!(found.damage.is_empty() && !found.is_truncated, "{:?}", found.damage);
        let mut names = Vec::<BlobId>::new();
        read::live_blobs(&found.rows, &mut |name| names.push(name)).expect("valid rows");
        assert!(state.bodies(&names).await.expect("read").iter().all(Option::is_some), "a body is lost");
        names.len()
    }

    /// Returns the accounts that a restore of all finds, ascending, and whether it says that some may be missing.
    async fn all_accounts(&self) -> (Vec<AccountId>, bool) {
        let coverage = self.repository.coverage(None, None).await.expect("read");
        let mut found = Vec::new();
        for group in &coverage.groups {
            let state = self.repository.group(*group).state_at(None).await;
            let state = state.expect("read").expect("a state");
            for id in state.accounts() {
                if !coverage.is_superseded(*group, id.slot()) {
                    found.extend(state.account(id).await.expect("read").map(|_| id));
                }
            }
        }
        for handover in &coverage.handovers {
            let state = self.repository.handed_over(handover, None).await.expect("read");
            for id in state.accounts() {
                if handover.slots.contains(&id.slot()) {
                    found.extend(state.account(id).await.expect("read").map(|_| id));
                }
            }
        }
        found.sort_unstable();
        (found, !coverage.damage.is_empty() || !coverage.pending_moves.is_empty())
    }

    async fn files(&self, part: &str) -> Vec<object_store::path::Path> {
        let files: Vec<_> = futures::TryStreamExt::try_collect(self.bucket.list(None)).await.expect("listed");
        let paths = files.into_iter().map(|file| file.location);
        paths.filter(|path| path.as_ref().contains(part)).collect()
    }

    /// Returns how often a verification, a restore of one account and a search for all ask the bucket, for each 10 of its files.
    async fn requests_per_ten_files(&self, accounts: &[AccountId]) -> [usize; 3] {
        let files = self.files("").await.len();
        let take = || std::mem::take(&mut self.bucket.state().requests) * 10 / files;
        take();
        assert_eq!(self.faults().await, []);
        let verify = take();
        self.messages(accounts[0]).await;
        let one = take();
        assert_eq!(self.all_accounts().await, (accounts.to_vec(), false));
        [verify, one, take()]
    }
}

fn accounts(count: u8) -> Vec<AccountId> {
    (1..=count).map(account).collect()
}

/// Fails if a backup that is several times as large needs more requests for each file.
fn assert_linear(small: [usize; 3], large: [usize; 3]) {
    let is_linear = small.iter().zip(large).all(|(small, large)| large <= small + small / 4 + 5);
    assert!(is_linear, "requests for ten files grow from {small:?} to {large:?}");
}

/// Each command moves ten batches. Only half of each batch moves on, as slots are chosen anew.
#[test]
fn requests_grow_with_the_backup_when_moves_follow_each_other() {
    let requests = async |commands: usize| {
        let accounts = accounts(40);
        let mut cluster = Cluster::new(&accounts).await;
        let mut owners = vec![0; accounts.len()];
        for command in 0..commands {
            let from = command % 2;
            let mut moving: Vec<_> = (0..accounts.len()).filter(|number| owners[*number] == from).collect();
            moving.retain(|number| command == 0 || number % 4 != command % 4);
            for batch in moving.chunks(moving.len().div_ceil(10)) {
                let ids: Vec<_> = batch.iter().map(|number| accounts[*number]).collect();
                cluster.append(from, ids[0]);
                cluster.move_all(from, 1 - from, &ids);
                cluster.flush_all().await;
            }
            moving.iter().for_each(|number| owners[*number] = 1 - from);
        }
        cluster.requests_per_ten_files(&accounts).await
    };
    block_on(async {
        let two = requests(2).await;
        assert_linear(two, requests(3).await);
        assert_linear(two, requests(12).await);
    });
}

/// The target makes a run during every batch, or saves nothing at all.
#[test]
fn requests_grow_with_the_backup_when_a_split_has_many_batches() {
    let requests = async |batches: u8, is_target_saved: bool| {
        let accounts = accounts(batches);
        let mut cluster = Cluster::new(&accounts).await;
        for id in &accounts {
            cluster.wait(PAUSE);
            cluster.append(0, *id);
            let mut moving = cluster.begin(0, 1, &[*id]);
            cluster.advance(&mut moving, COPIED);
            if is_target_saved {
                cluster.run(1).await;
            }
            cluster.advance(&mut moving, STEPS);
            cluster.flush(0).await;
            if is_target_saved {
                cluster.flush(1).await;
            }
        }
        cluster.requests_per_ten_files(&accounts).await
    };
    for is_target_saved in [true, false] {
        block_on(async {
            assert_linear(requests(10, is_target_saved).await, requests(60, is_target_saved).await)
        });
    }
}

#[test]
fn each_move_is_loaded_once_and_all_share_the_log_of_their_source() {
    block_on(async {
        let id = account(1);
        let mut cluster = Cluster::new(&[id]).await;
        for number in 0..1_000 {
            cluster.move_all(number % 2, 1 - number % 2, &[id]);
        }
        cluster.flush_all().await;
        let state = cluster.repository.group(GROUPS[0]).state_at(None).await;
        let state = state.expect("read").expect("a state");
        let sources = state.move_sources.values().filter_map(|source| source.state.as_ref());
        let logs: std::collections::BTreeSet<_> = sources.map(|source| Arc::as_ptr(&source.header)).collect();
        assert_eq!((state.move_sources.len(), logs.len()), (1_000, 2));
        assert_eq!(cluster.messages(id).await, 1);
    });
}

#[test]
fn target_that_saves_before_its_source_has_lost_nothing() {
    for has_run_during_copy in [false, true] {
        block_on(async {
            let id = account(1);
            let mut cluster = Cluster::new(&[id]).await;
            cluster.append(0, id);
            let mut moving = cluster.begin(0, 1, &[id]);
            cluster.advance(&mut moving, COPIED);
            if has_run_during_copy {
                cluster.run(1).await;
            }
            cluster.advance(&mut moving, STEPS);
            cluster.append(1, id);
            cluster.flush(1).await;
            assert_eq!(cluster.faults().await, []);
            assert_eq!(cluster.messages(id).await, 1, "as the source has saved it");
            assert_ne!(cluster.faults_after_loss().await, [], "nobody will save the second message");

            let source = &cluster.replicas[0];
            cluster.archives[0].take(source).await.expect("taken");
            assert!(cluster.archives[0].is_due(source.now(), std::time::Duration::from_mins(1)));
            cluster.flush(0).await;
            assert_eq!(cluster.faults_after_loss().await, []);
            assert_eq!(cluster.messages(id).await, 3);
        });
    }
}

#[test]
fn loss_of_any_file_is_reported_during_a_handover() {
    for is_source_saved in [false, true] {
        block_on(async {
            let id = account(1);
            let mut cluster = Cluster::new(&[id]).await;
            cluster.append(0, id);
            cluster.flush(0).await;
            cluster.append(0, id);
            cluster.move_all(0, 1, &[id]);
            cluster.append(1, id);
            cluster.flush(1).await;
            if is_source_saved {
                cluster.flush(0).await;
            }
            let files = [cluster.files("/packs/").await, cluster.files("/lines/").await].concat();
            assert!(files.len() >= 8, "{files:?}");
            for path in files {
                let content = cluster.bucket.get(&path).await.expect("found").bytes().await;
                cluster.bucket.delete(&path).await.expect("deleted");
                let faults = cluster.faults().await;
                assert!(
                    faults.iter().any(|fault| !matches!(fault, Fault::Harmless(_))),
                    "{path}: {faults:?}"
                );
                cluster.bucket.put(&path, content.expect("read").into()).await.expect("written");
                assert_eq!(cluster.faults().await, []);
            }
        });
    }
}

#[test]
fn bodies_are_found_two_moves_back() {
    block_on(async {
        let id = account(1);
        let mut cluster = Cluster::new(&[id]).await;
        cluster.move_all(0, 1, &[id]);
        cluster.move_all(1, 2, &[id]);
        cluster.flush_all().await;
        assert_eq!(cluster.faults_after_loss().await, []);
        assert_eq!(cluster.messages(id).await, 1);
    });
}

#[test]
fn settings_of_a_domain_are_found_two_moves_back() {
    block_on(async {
        let name = DomainName::parse("example.org").expect("a name");
        let mut ids = (0_u128..).map(|number| AccountId(number.to_be_bytes()));
        let id = ids.find(|id| id.slot() == name.id().slot()).expect("an ID in its slot");
        let mut cluster = Cluster::new(&[id]).await;
        let configure =
            DomainCommand::Configure(DomainChange::of_all(name.clone(), DomainSettings::default()));
        cluster.replicas[0].log(Subject::Domain(name.id()), Command::Domain(configure));
        cluster.move_all(0, 1, &[id]);
        cluster.move_all(1, 2, &[id]);
        cluster.flush_all().await;
        let domains = cluster.repository.group(GROUPS[2]).domains_at(None).await.expect("read");
        assert_eq!(domains.into_iter().map(|domain| domain.name).collect::<Vec<_>>(), [name]);
    });
}

#[test]
fn first_run_has_an_account_whose_slot_leaves_and_is_on_its_way_back() {
    block_on(async {
        let id = account(1);
        let mut cluster = Cluster::unsaved(&[id]).await;
        cluster.run(1).await;
        cluster.run(2).await;
        let mut away = cluster.begin(0, 1, &[id]);
        let mut back = cluster.begin(1, 0, &[id]);
        {
            let mut run = Box::pin(cluster.run(0));
            assert!(futures::poll!(&mut run).is_pending(), "it has read the header");
            cluster.advance(&mut away, STEPS);
            cluster.advance(&mut back, COPIED);
            run.await;
        }
        let files = cluster.repository.group(GROUPS[0]);
        let state = files.state_at(None).await.expect("read").expect("a state");
        assert!(
            state.slot_state(id.slot()).expect("valid rows").is_some(),
            "the run claims a slot whose account it lacks"
        );

        cluster.advance(&mut back, STEPS);
        cluster.run(0).await;
        cluster.flush_all().await;
        assert_eq!(cluster.faults_after_loss().await, []);
        assert_eq!(cluster.messages(id).await, 1);
    });
}

#[test]
fn move_before_the_first_run_of_its_source_is_reported_until_the_target_has_the_accounts() {
    block_on(async {
        let id = account(1);
        let mut cluster = Cluster::unsaved(&[id]).await;
        let mut moving = cluster.begin(0, 1, &[id]);
        cluster.advance(&mut moving, COPIED);
        cluster.run(1).await;
        cluster.run(2).await;
        cluster.advance(&mut moving, STEPS);
        cluster.run(0).await;
        assert_ne!(cluster.faults().await, []);
        cluster.flush_all().await;
        assert_ne!(cluster.faults().await, []);
        cluster.run(1).await;
        assert_eq!(cluster.faults_after_loss().await, []);
        assert_eq!(cluster.messages(id).await, 1);
    });
}

#[derive(Clone, Debug)]
enum Event {
    /// The next steps of the current move, or of a new one with these accounts to the next group or the one after it.
    Steps {
        count: usize,
        first: usize,
        distance: usize,
        takes_all: bool,
    },
    Append(usize),
    Flush(usize),
    Run(usize),
    Pause,
}

fn event() -> impl Strategy<Value = Event> {
    let steps = (1..=STEPS, 0..3_usize, 1..3_usize, any::<bool>());
    prop_oneof![
        5 => steps.prop_map(|(count, first, distance, takes_all)| Event::Steps { count, first, distance, takes_all }),
        2 => (0..3_usize).prop_map(Event::Append),
        3 => (0..3_usize).prop_map(Event::Flush),
        2 => (0..3_usize).prop_map(Event::Run),
        1 => Just(Event::Pause),
    ]
}

async fn check_history(events: Vec<Event>) {
    let accounts = accounts(3);
    let mut cluster = Cluster::new(&accounts).await;
    let mut owners = [0; 3];
    let mut messages = [1; 3];
    let mut current = None::<Move>;
    for event in events {
        match event {
            Event::Steps { count, first, distance, takes_all } => {
                let from = owners[first];
                let chosen =
                    (0..3).filter(|number| *number == first || (takes_all && owners[*number] == from));
                let chosen: Vec<_> = chosen.map(|number| accounts[number]).collect();
                let moving =
                    current.get_or_insert_with(|| cluster.begin(from, (from + distance) % 3, &chosen));
                let steps = STEPS.min(moving.steps_done + count);
                cluster.advance(moving, steps);
                for (id, owner) in accounts.iter().zip(&mut owners) {
                    if steps >= OWNED && moving.accounts.contains(id) {
                        *owner = moving.to;
                    }
                }
                current.take_if(|_| steps == STEPS);
                continue;
            }
            Event::Append(number) => {
                let is_copied = |moving: &Move| {
                    (COPIED..OWNED).contains(&moving.steps_done)
                        && moving.accounts.contains(&accounts[number])
                };
                if !current.as_ref().is_some_and(is_copied) {
                    cluster.append(owners[number], accounts[number]);
                    messages[number] += 1;
                }
                continue;
            }
            Event::Pause => {
                cluster.wait(PAUSE);
                continue;
            }
            Event::Flush(group) => cluster.flush(group).await,
            Event::Run(group) => cluster.run(group).await,
        }
        assert_eq!(cluster.faults().await, []);
        let (found, is_doubtful) = cluster.all_accounts().await;
        assert!(found == accounts || is_doubtful, "{found:?}");
        for id in &accounts {
            cluster.repository.account_at(*id, None).await.expect("found");
        }
    }
    cluster.flush_all().await;
    assert_eq!(cluster.faults_after_loss().await, []);
    assert_eq!(cluster.all_accounts().await, (accounts.clone(), false));
    for (id, messages) in accounts.iter().zip(messages) {
        assert_eq!(cluster.messages(*id).await, messages);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(150))]

    #[test]
    fn no_order_of_moves_runs_and_log_files_loses_an_account(events in prop::collection::vec(event(), 0..40)) {
        block_on(check_history(events));
    }
}
