//! Pruning deletes expired data and nothing else.

use std::time::Duration;

use mailstore::GroupId;
use mailstore_engine::read;

use super::replica::{Operation, Replica, account};
use super::{block_on, repository};
use crate::archive::LogArchive;
use crate::repository::GroupFiles;
use crate::retention::Retention;
use crate::save::{Progress, Scope};

const DAY: u64 = 24 * 3_600_000;

const NEWEST_ONLY: Retention = Retention { pitr_window: Duration::ZERO, daily: 0, weekly: 0, monthly: 0 };

/// Returns a message of pseudorandom text, which compresses poorly.
fn mail(seed: u32) -> Operation {
    let text: Vec<String> = (0..200_u32)
        .map(|part| blake3::hash(&[seed.to_be_bytes(), part.to_be_bytes()].concat()).to_string())
        .collect();
    Operation::Append(text.concat(), 1)
}

async fn save(group: &GroupFiles, replica: &Replica) {
    let mut archive = LogArchive::open(group.clone(), replica).await.expect("opened");
    archive.take(replica).await.expect("taken");
    archive.write(replica).await.expect("written");
    let saved = group.save(archive.line(), Scope::Group, replica, &Progress::default()).await;
    saved.expect("saved");
}

/// Pack ages come from the object store, which uses the system clock.
async fn prune(group: &GroupFiles, replica: &Replica) -> crate::Pruned {
    let pruned = group.prune(&NEWEST_ONLY, crate::source::Source::now(replica)).await;
    pruned.expect("pruned")
}

#[test]
fn space_is_reclaimed_after_grace_period() {
    block_on(async {
        let (repository, _) = repository(None).await;
        let (group, replica) = (repository.group(GroupId(1)), Replica::default());
        // Far ahead of the system clock.
        replica.wait(200_000 * DAY);
        for seed in 0..9 {
            replica.act(account(1), &mail(seed));
        }
        replica.act(account(2), &mail(99));
        save(&group, &replica).await;
        let full = group.bytes().await.expect("listed");
        replica.act(account(1), &Operation::SetSeen(true));
        replica.act(account(1), &Operation::Expunge);
        // Sessions may ask for expunged messages for a while.
        replica.wait(2 * DAY);
        replica.act(account(1), &Operation::File("x".to_owned()));
        save(&group, &replica).await;
        let condemned = prune(&group, &replica).await;
        assert_eq!((condemned.runs, condemned.packs), (1, 0), "{condemned:?}");
        replica.wait(DAY / 2);
        assert_eq!(prune(&group, &replica).await.packs, 0);
        replica.wait(DAY);
        assert!(prune(&group, &replica).await.packs > 0);
        assert!(group.bytes().await.expect("listed") < full / 2);
        let faults = group.verify(None, &Progress::default()).await.expect("read");
        assert!(faults.is_empty(), "{faults:?}");
        let (found, _) = repository.account_at(account(2), None).await.expect("found");
        let hash = read::state_hash(&found.rows).expect("valid rows");
        assert_eq!(Some(hash), replica.state_hash_at(account(2), found.as_of));
    });
}

#[test]
fn run_does_not_rely_on_condemned_packs() {
    block_on(async {
        let (repository, _) = repository(None).await;
        let (group, replica) = (repository.group(GroupId(1)), Replica::default());
        replica.wait(200_000 * DAY);
        for seed in 0..9 {
            replica.act(account(1), &mail(seed));
        }
        save(&group, &replica).await;
        replica.act(account(1), &Operation::SetSeen(true));
        replica.act(account(1), &Operation::Expunge);
        replica.wait(2 * DAY);
        replica.act(account(1), &Operation::File("x".to_owned()));
        save(&group, &replica).await;
        prune(&group, &replica).await;
        // The same message arrives again while its pack is condemned.
        replica.act(account(2), &mail(3));
        save(&group, &replica).await;
        replica.wait(2 * DAY);
        prune(&group, &replica).await;
        let faults = group.verify(None, &Progress::default()).await.expect("read");
        assert!(faults.is_empty(), "{faults:?}");
    });
}

#[test]
fn pruning_forgets_what_it_removes_but_not_a_lost_run() {
    block_on(async {
        let (repository, _) = repository(None).await;
        let (group, replica) = (repository.group(GroupId(1)), Replica::default());
        let retention = Retention { pitr_window: Duration::from_hours(36), daily: 4, ..NEWEST_ONLY };
        let next_day = async |seed| {
            replica.wait(DAY);
            replica.act(account(1), &mail(seed));
            save(&group, &replica).await;
            group.prune(&retention, crate::Source::now(&replica)).await.expect("pruned");
            group.verify(None, &Progress::default()).await.expect("read").len()
        };
        for seed in 0..6 {
            assert_eq!(next_day(seed).await, 0);
        }
        let (line, lost) = group.catalog().await.expect("listed").runs()[1];
        group.delete_run(line, &lost).await.expect("deleted");
        let faults = [next_day(6).await, next_day(7).await, next_day(8).await];
        assert_eq!(
            faults.map(|count| count > 0),
            [true, true, false],
            "reported until it would have expired"
        );
    });
}
