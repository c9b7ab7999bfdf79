//! Property test: for any history and backup schedule, each account is restored exactly at every recoverable point in
//! time.

use mailstore::GroupId;
use mailstore::time::Timestamp;
use mailstore_engine::read;
use proptest::collection::vec;
use proptest::prelude::*;

use super::replica::{Operation, Replica, account};
use super::{block_on, key, repository};
use crate::archive::LogArchive;
use crate::log::contiguous;
use crate::save::{Progress, Scope};

/// An account operation or a backup event.
#[derive(Clone, Debug)]
enum Step {
    Act(u8, Operation),
    /// Buffers entries from the log, and optionally writes them.
    Take {
        write: bool,
    },
    /// Backs up all accounts, or one.
    Save(Option<u8>),
    Purge,
    /// A leader change, which discards the buffered entries.
    LeaderChange,
}

fn step() -> impl Strategy<Value = Step> {
    let text = "[a-c]{1,3}";
    let act = prop_oneof![
        4 => (text, 0_usize..2_000).prop_map(|(text, times)| Operation::Append(text, times)),
        2 => any::<bool>().prop_map(Operation::SetSeen),
        1 => Just(Operation::Expunge),
        1 => "[xyz]".prop_map(Operation::File),
        1 => "[xyz]".prop_map(Operation::Delete),
    ];
    prop_oneof![
        12 => (1_u8..5, act).prop_map(|(account, act)| Step::Act(account, act)),
        4 => any::<bool>().prop_map(|write| Step::Take { write }),
        2 => prop::option::weighted(0.2, 1_u8..5).prop_map(Step::Save),
        1 => Just(Step::Purge),
        1 => Just(Step::LeaderChange),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn accounts_are_restored_exactly(steps in vec(step(), 1..60), encrypted in any::<bool>()) {
        block_on(check(&steps, encrypted));
    }
}

async fn check(steps: &[Step], encrypted: bool) {
    let (repository, _) = repository(encrypted.then(key)).await;
    let (files, replica) = (repository.group(GroupId(3)), Replica::default());
    let open = || async { LogArchive::open(files.clone(), &replica).await.expect("opened") };
    let mut archive = open().await;
    for step in steps {
        match step {
            Step::Act(number, act) => replica.act(account(*number), act),
            Step::Take { write } => {
                archive.take(&replica).await.expect("taken");
                if *write {
                    archive.write(&replica).await.expect("written");
                }
            }
            Step::Save(number) => {
                let accounts = number.map(account);
                let scope = match &accounts {
                    None => Scope::Group,
                    Some(account) => Scope::Accounts(std::slice::from_ref(account)),
                };
                let saved = files.save(archive.line(), scope, &replica, &Progress::default()).await;
                saved.expect("saved");
                replica.wait(1);
            }
            Step::Purge => replica.purge(),
            Step::LeaderChange => archive = open().await,
        }
    }
    archive.take(&replica).await.expect("taken");
    archive.write(&replica).await.expect("written");
    let faults = files.verify(None, &Progress::default()).await.expect("read");
    assert!(faults.is_empty(), "{faults:?}");
    check_points_in_time(&files, &replica).await;
}

/// Compares the restored accounts with their history at points in time after each complete run.
async fn check_points_in_time(files: &crate::GroupFiles, replica: &Replica) {
    for (line, run) in files.catalog().await.expect("listed").runs() {
        if !run.is_complete {
            continue;
        }
        let segments = contiguous(&files.segments(line).await.expect("listed"), run.from);
        let last = segments.last().map_or(run.ended, |last| last.time.max(run.ended));
        for at in (run.ended.0..=last.0).step_by(3).map(Timestamp) {
            let state = files.state_at(Some(at)).await.expect("loaded").expect("a run");
            for number in 1..5 {
                let found = state.account(account(number)).await.expect("read");
                let mut bodies = Vec::new();
                let hash = found.map(|found| {
                    read::live_blobs(&found.rows, &mut |blob| bodies.push(blob)).expect("valid rows");
                    read::state_hash(&found.rows).expect("valid rows")
                });
                let data = state.bodies(&bodies).await.expect("read");
                assert!(data.iter().all(Option::is_some), "account {number} at {at:?}");
                assert_eq!(hash, replica.state_hash_at(account(number), at), "account {number} at {at:?}");
            }
        }
    }
}
