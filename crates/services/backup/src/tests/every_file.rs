//! Every file of a backup is deleted, truncated and flipped in turn: verification and restore must agree.

use std::collections::BTreeSet;
use std::sync::Arc;

use mailstore::time::Timestamp;
use mailstore::{AccountId, GroupId};
use mailstore_engine::read;
use object_store::ObjectStoreExt;
use object_store::memory::InMemory;

use super::damage::{data, names};
use super::replica::{Operation, Replica, account};
use super::{block_on, key, repository};
use crate::archive::LogArchive;
use crate::error::{Damage, Error};
use crate::repository::Repository;
use crate::retention::Retention;
use crate::save::{Progress, Scope};
use crate::source::Source;
use crate::state::{AccountState, GroupState};
use crate::verify::{Fault, messages_by_body};

const GROUPS: u32 = 2;

/// A backup, the replicas that it was made of, and times at which their states differ.
struct Fixture {
    repository: Repository,
    files: Arc<InMemory>,
    replicas: Vec<Replica>,
    times: Vec<Option<Timestamp>>,
}

/// What is reported as affected.
#[derive(Default, PartialEq, Eq, Debug)]
struct Report {
    files: BTreeSet<String>,
    accounts: BTreeSet<String>,
}

/// Returns accounts that a new cluster would put into a group.
fn accounts_of(group: u32) -> impl Iterator<Item = AccountId> {
    let all = (1..=u8::MAX).map(account);
    all.filter(move |id| 1 + u32::from(id.slot().0) % GROUPS == group).take(3)
}

fn address(id: AccountId) -> String {
    format!("user-{:02x}@example.org", id.0[0])
}

impl Fixture {
    /// Each group gets two complete runs, a run of one account, and log files before, between and after them.
    async fn new(is_encrypted: bool, has_manifests: bool) -> Self {
        let (repository, files) = repository(is_encrypted.then(key)).await;
        let (mut replicas, mut times) = (Vec::new(), vec![None]);
        for number in 1..=GROUPS {
            let (group, replica) =
                (repository.group(GroupId(number)), Replica::in_cluster(has_manifests.then_some(GROUPS)));
            let ids: Vec<AccountId> = accounts_of(number).collect();
            let mut archive = LogArchive::open(group.clone(), &replica).await.expect("opened");
            for round in 0..7 {
                if round == 3 {
                    replica.act(ids[0], &Operation::SetSeen(true));
                    replica.act(ids[0], &Operation::Expunge);
                }
                // The last account is newer than all runs.
                for id in &ids[..if round < 6 { 2 } else { 3 }] {
                    replica.act(*id, &Operation::Append(format!("{round} for {id}"), 3));
                }
                replica.wait(100 - replica.now().0 % 100);
                let scope = match round {
                    0 | 3 => Some(Scope::Group),
                    5 => Some(Scope::Accounts(&ids[..1])),
                    _ => None,
                };
                if let Some(scope) = scope {
                    group.save(archive.line(), scope, &replica, &Progress::default()).await.expect("saved");
                }
                archive.take(&replica).await.expect("taken");
                archive.write(&replica).await.expect("written");
                times.extend((number == 1).then(|| Some(replica.now())));
            }
            let retention = Retention {
                pitr_window: std::time::Duration::from_hours(1),
                daily: 1,
                weekly: 0,
                monthly: 0,
            };
            group.prune(&retention, replica.now()).await.expect("pruned");
            replicas.push(replica);
        }
        Self { repository, files, replicas, times }
    }

    async fn verify(&self) -> Report {
        let mut report = Report::default();
        for fault in self
            .repository
            .clone()
            .with_groups(Some(GROUPS))
            .verify(None, &Progress::default())
            .await
            .expect("read")
        {
            match fault {
                Fault::File(damage) => drop(report.files.insert(damage.file)),
                Fault::Account { address, .. } => drop(report.accounts.insert(address.to_string())),
                Fault::Harmless(_) => {}
            }
        }
        report
    }

    /// Reads every account at every time as `restore --all` does, and the newest state of each as `restore ADDRESS` does.
    async fn restore(&self) -> Report {
        let (mut damage, mut accounts) = (BTreeSet::new(), BTreeSet::new());
        // The cluster that restores has to open the repository first.
        if self.repository.clone().existing().await.is_err() {
            let files = ["facteur-backup".to_owned()].into();
            return Report { files, accounts };
        }
        for at in self.times.iter().copied() {
            damage.append(&mut self.repository.coverage(at, None).await.expect("read").damage);
            for (number, replica) in (1..).zip(&self.replicas) {
                let state = self.repository.group(GroupId(number)).state_at(at).await.ok().flatten();
                for id in accounts_of(number) {
                    let Some(expected) = replica.state_hash_at(id, at.unwrap_or(Timestamp(u64::MAX))) else {
                        continue;
                    };
                    let mut is_whole = false;
                    if let Some(state) = &state {
                        is_whole = is_complete(state.account(id).await, state, expected, &mut damage).await;
                    }
                    if at.is_none() {
                        let is_whole_alone = match self.repository.account_at(id, None).await {
                            Ok((found, state)) => {
                                is_complete(Ok(Some(found)), &state, expected, &mut damage).await
                            }
                            Err(error) => !matches!(error, Error::Unrestorable(_)),
                        };
                        assert_eq!(is_whole_alone, is_whole, "{id}");
                    }
                    accounts.extend((!is_whole).then(|| address(id)));
                }
            }
        }
        let files = damage.into_iter().map(|damage| damage.file).collect();
        Report { files, accounts }
    }
}

/// Returns whether an account is complete. Unless it is reported as truncated, it must be exactly as it was.
async fn is_complete(
    found: Result<Option<AccountState>, Error>,
    state: &GroupState,
    expected: u128,
    damage: &mut BTreeSet<Damage>,
) -> bool {
    let found = match found {
        Err(Error::Unrestorable(files)) => {
            damage.extend(files);
            return false;
        }
        found => found.expect("read"),
    };
    let Some(found) = found else {
        assert!(state.is_truncated, "an account is silently missing");
        return false;
    };
    let is_exact = read::state_hash(&found.rows).ok() == Some(expected);
    assert!(is_exact || found.is_truncated, "an account is silently wrong");
    let names: Vec<_> = messages_by_body(&found.rows).expect("valid rows").into_keys().collect();
    let bodies = names.iter().zip(state.bodies(&names).await.expect("read"));
    let lost: Vec<_> = bodies.filter(|(_, body)| body.is_none()).map(|(name, _)| *name).collect();
    damage.extend(found.damage.into_iter().chain(state.blame(&lost).await.expect("read")));
    !found.is_truncated && lost.is_empty()
}

#[test]
fn verify_and_restore_agree_on_damage_to_any_file() {
    block_on(async {
        let fixture = Fixture::new(true, true).await;
        let mut harmful = BTreeSet::new();
        for name in names(&fixture.files).await {
            let whole = data(&fixture.files, &name).await;
            let mut flipped = whole.to_vec();
            flipped[whole.len() / 3] ^= 4;
            for content in [None, Some(whole[..whole.len() / 2].to_vec()), Some(flipped)] {
                let case = format!("{name}, {:?} of {} bytes", content.as_ref().map(Vec::len), whole.len());
                match content {
                    None => fixture.files.delete(&name).await.expect("deleted"),
                    Some(content) => drop(fixture.files.put(&name, content.into()).await.expect("put")),
                }
                let (verified, restored) = (fixture.verify().await, fixture.restore().await);
                assert_eq!(verified.files, restored.files, "{case}");
                // An account that only the lost file knew of cannot be named.
                assert!(verified.accounts.is_subset(&restored.accounts), "{case}: {verified:?} {restored:?}");
                assert!(restored.accounts.is_empty() || !restored.files.is_empty(), "{case}");
                if !verified.files.is_empty() {
                    let is_named = |file: &String| name.as_ref().starts_with(file.trim_end_matches('*'));
                    assert!(verified.files.iter().any(is_named), "{case}: {verified:?}");
                    harmful.extend(
                        ["/packs/", "/runs/", "/log/", "/manifest", "/condemned"]
                            .into_iter()
                            .filter(|kind| name.as_ref().contains(kind)),
                    );
                }
            }
            fixture.files.put(&name, whole.into()).await.expect("put");
        }
        assert_eq!(harmful, ["/log/", "/packs/", "/runs/"].into());
        assert_eq!((fixture.verify().await, fixture.restore().await), Default::default());
    });
}

#[test]
fn marker_that_locks_out_the_key_is_a_fault() {
    block_on(async {
        let fixture = Fixture::new(true, true).await;
        let name = "facteur-backup".into();
        let whole = data(&fixture.files, &name).await;
        let cut = whole.slice(..whole.len() - 4);
        fixture.files.put(&name, cut.into()).await.expect("put");
        assert_eq!(fixture.verify().await.files, [name.to_string()].into());
    });
}

#[test]
fn run_is_due_once_the_runs_of_a_group_are_deleted() {
    block_on(async {
        let fixture = Fixture::new(false, true).await;
        let (group, replica) = (fixture.repository.group(GroupId(1)), &fixture.replicas[0]);
        let mut archive = LogArchive::open(group, replica).await.expect("opened");
        assert!(archive.last_run().is_some());
        for name in names(&fixture.files).await {
            if name.as_ref().contains("/groups/") {
                fixture.files.delete(&name).await.expect("deleted");
            }
        }
        let account = accounts_of(1).next().expect("an account");
        replica.act(account, &Operation::Append("later".to_owned(), 3));
        archive.take(replica).await.expect("taken");
        archive.write(replica).await.expect("written");
        assert_eq!(archive.last_run(), None);
    });
}

#[test]
fn missing_directory_is_reported() {
    block_on(async {
        let cases = ["/groups/1/", "/groups/2/", "/groups/2/lines/", "/groups/2/packs/", "/runs/", "/log/"];
        for (has_manifests, directory) in
            [true, false].into_iter().flat_map(|has| cases.map(|case| (has, case)))
        {
            // Without a manifest, a completely missing log is undetectable.
            if !has_manifests && directory == "/log/" {
                continue;
            }
            let fixture = Fixture::new(false, has_manifests).await;
            // A missing last group is detectable only from the slots of the other groups' accounts.
            let is_traceless = !has_manifests && directory == "/groups/2/";
            for name in names(&fixture.files).await.iter().filter(|name| name.as_ref().contains(directory)) {
                fixture.files.delete(name).await.expect("deleted");
            }
            let known = is_traceless.then_some(GroupId(GROUPS));
            let faults = fixture.repository.verify(known, &Progress::default()).await.expect("read");
            let group = directory.strip_prefix("/groups/").map_or("/groups/", |_| &directory[..10]);
            let is_named =
                |fault: &Fault| matches!(fault, Fault::File(damage) if damage.file.contains(group));
            assert!(faults.iter().any(is_named), "{directory} {has_manifests}: {faults:?}");
        }
    });
}

#[test]
fn a_truncated_pack_yields_its_remaining_items() {
    block_on(async {
        let fixture = Fixture::new(true, true).await;
        for name in names(&fixture.files).await.iter().filter(|name| name.as_ref().contains("/packs/")) {
            let whole = data(&fixture.files, name).await;
            fixture.files.put(name, whole.slice(..whole.len() - 20).into()).await.expect("put");
        }
        assert_eq!((fixture.verify().await, fixture.restore().await), Default::default());
    });
}
