//! Damage is detected, and everything else can be restored.

use std::sync::Arc;

use bytes::Bytes;
use futures::TryStreamExt;
use mailstore::GroupId;
use mailstore_engine::read;
use object_store::memory::InMemory;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt};

use super::replica::{Operation, Replica, account};
use super::{CLUSTER, block_on, key, repository};
use crate::archive::LogArchive;
use crate::error::Error;
use crate::repository::Repository;
use crate::save::{Progress, Scope};
use crate::verify::Fault;

fn mail(text: &str) -> Operation {
    Operation::Append(text.to_owned(), 40)
}

/// Creates a run with two accounts, followed by one log entry.
async fn saved(key: Option<crate::BackupKey>) -> (Repository, Arc<InMemory>, Replica) {
    let (repository, files) = repository(key).await;
    let (group, replica) = (repository.group(GroupId(1)), Replica::default());
    replica.act(account(1), &mail("one"));
    replica.act(account(2), &mail("two"));
    let mut archive = LogArchive::open(group.clone(), &replica).await.expect("opened");
    let saved = group.save(archive.line(), Scope::Group, &replica, &Progress::default()).await;
    saved.expect("saved");
    replica.act(account(1), &mail("three"));
    archive.take(&replica).await.expect("taken");
    archive.write(&replica).await.expect("written");
    (repository, files, replica)
}

pub(super) async fn names(files: &InMemory) -> Vec<Path> {
    let listed = files.list(None).map_ok(|file| file.location);
    listed.try_collect().await.expect("listed")
}

pub(super) async fn data(files: &InMemory, name: &Path) -> Bytes {
    files.get(name).await.expect("exists").bytes().await.expect("read")
}

#[test]
fn corrupt_bytes_are_detected() {
    block_on(async {
        for key in [None, Some(key())] {
            let (repository, files, _) = saved(key).await;
            let group = repository.group(GroupId(1));
            for name in names(&files).await {
                if !name.as_ref().starts_with("clusters") {
                    continue;
                }
                let whole = data(&files, &name).await;
                // The tests in `file.rs` cover every byte.
                for at in (0..whole.len()).step_by(9) {
                    let mut damaged = whole.to_vec();
                    damaged[at] ^= 1 << (at % 8);
                    files.put(&name, damaged.into()).await.expect("put");
                    let faults = group.verify(None, &Progress::default()).await.expect("read");
                    assert!(!faults.is_empty(), "{name} at {at}");
                }
                files.put(&name, whole.into()).await.expect("put");
            }
            let faults = group.verify(None, &Progress::default()).await.expect("read");
            assert!(faults.is_empty(), "{faults:?}");
        }
    });
}

#[test]
fn missing_packs_are_reported_by_account() {
    block_on(async {
        let (repository, files, _) = saved(None).await;
        let group = repository.group(GroupId(1));
        for name in names(&files).await.iter().filter(|name| name.as_ref().contains("packs")) {
            files.delete(name).await.expect("deleted");
        }
        let faults = group.verify(None, &Progress::default()).await.expect("read");
        let accounts = faults.iter().filter_map(|fault| match fault {
            Fault::Account { address, messages, .. } => Some((address.to_string(), *messages)),
            Fault::File(_) | Fault::Harmless(_) => None,
        });
        let expected =
            ["user-01@example.org", "user-02@example.org"].map(|address| (address.to_owned(), None));
        assert_eq!(accounts.collect::<Vec<_>>(), expected);
        // The account is unrestorable until the next run.
        let lost = repository.account_at(account(1), None).await;
        assert!(matches!(lost, Err(Error::Unrestorable(_))));
    });
}

#[test]
fn next_run_replaces_lost_packs() {
    block_on(async {
        let (repository, files, replica) = saved(None).await;
        let group = repository.group(GroupId(1));
        for name in names(&files).await.iter().filter(|name| name.as_ref().contains("packs")) {
            files.delete(name).await.expect("deleted");
        }
        replica.wait(1);
        let archive = LogArchive::open(group.clone(), &replica).await.expect("opened");
        let again = group.save(archive.line(), Scope::Group, &replica, &Progress::default()).await;
        again.expect("saved");
        for number in [1, 2] {
            let (found, _) = repository.account_at(account(number), None).await.expect("found");
            let hash = read::state_hash(&found.rows).expect("valid rows");
            assert_eq!(Some(hash), replica.state_hash_at(account(number), found.as_of));
        }
    });
}

#[test]
fn damaged_run_falls_back_to_older_run() {
    block_on(async {
        let (repository, files, replica) = saved(None).await;
        let group = repository.group(GroupId(1));
        let archive = LogArchive::open(group.clone(), &replica).await.expect("opened");
        replica.wait(1);
        let second = group.save(archive.line(), Scope::Group, &replica, &Progress::default()).await;
        let (second, _) = second.expect("saved");
        let name = names(&files).await.into_iter().find(|name| name.as_ref().ends_with(&second.to_string()));
        files.put(&name.expect("exists"), "no record".into()).await.expect("put");
        let (found, _) = repository.account_at(account(1), None).await.expect("found");
        let hash = read::state_hash(&found.rows).expect("valid rows");
        assert_eq!(Some(hash), replica.state_hash_at(account(1), found.as_of));
    });
}

#[test]
fn unavailable_body_is_retried_by_next_run() {
    block_on(async {
        let (repository, _) = repository(None).await;
        let (group, replica) = (repository.group(GroupId(1)), Replica::default());
        let text = "gone".repeat(40);
        replica.act(account(1), &mail("gone"));
        replica.lose(text.as_bytes());
        let archive = LogArchive::open(group.clone(), &replica).await.expect("opened");
        let progress = Progress::default();
        let (first, _) = group.save(archive.line(), Scope::Group, &replica, &progress).await.expect("saved");
        assert_eq!(group.run(archive.line(), &first).await.expect("read").lost, 1);
        let faults = group.verify(None, &progress).await.expect("read");
        assert!(matches!(faults.last(), Some(Fault::Account { messages: Some(1), .. })), "{faults:?}");
        // Another account's copy has made the body available again.
        replica.act(account(2), &mail("gone"));
        replica.wait(1);
        let (second, _) = group.save(archive.line(), Scope::Group, &replica, &progress).await.expect("saved");
        assert_eq!(group.run(archive.line(), &second).await.expect("read").lost, 0);
    });
}

#[test]
fn foreign_destinations_and_wrong_keys_are_rejected() {
    block_on(async {
        let check = async |files: &Arc<InMemory>, key, expected: &str| {
            let opened = Repository::of(Arc::clone(files) as _, key, CLUSTER).existing_or_created().await;
            let error = opened.expect_err("refused").to_string();
            assert!(error.contains(expected), "{error}");
        };
        let (_, open, _) = saved(None).await;
        check(&open, Some(key()), "not encrypted").await;
        let (_, closed, _) = saved(Some(key())).await;
        check(&closed, None, "a key is required").await;
        let other = crate::BackupKey::from_key_file(&zeroize::Zeroizing::new("f".repeat(32))).expect("a key");
        check(&closed, Some(other), "does not match the key").await;
        let later = "A backup of Facteur, format 2, not encrypted\n";
        open.put(&Path::from("facteur-backup"), later.into()).await.expect("put");
        check(&open, None, "format 2").await;
        let others = Arc::new(InMemory::new());
        others.put(&Path::from("holiday.jpg"), "a picture".into()).await.expect("put");
        check(&others, None, "other files").await;
        // A damaged marker does not make the backups inaccessible.
        open.put(&Path::from("facteur-backup"), "A bac".into()).await.expect("put");
        let opened = Repository::of(Arc::clone(&open) as _, None, CLUSTER)
            .existing_or_created()
            .await
            .expect("opened");
        assert!(opened.account_at(account(1), None).await.is_ok());
    });
}

#[test]
fn damaged_body_falls_back_to_second_copy() {
    block_on(async {
        let (repository, files) = repository(None).await;
        let (group, replica) = (repository.group(GroupId(1)), Replica::default());
        let mut archive = LogArchive::open(group.clone(), &replica).await.expect("opened");
        replica.act(account(1), &Operation::Append("body".to_owned(), 1));
        let (line, progress) = (archive.line(), Progress::default());
        group.save(line, Scope::Group, &replica, &progress).await.expect("saved");
        archive.take(&replica).await.expect("taken");
        archive.write(&replica).await.expect("written");
        let mut packs = names(&files).await;
        packs.retain(|name| name.as_ref().contains("packs"));
        assert_eq!(packs.len(), 2);
        for name in packs {
            let whole = data(&files, &name).await;
            let mut damaged = whole.to_vec();
            damaged[whole.windows(4).position(|part| part == b"body").expect("a copy")] ^= 1;
            files.put(&name, damaged.into()).await.expect("put");
            let (_, state) = repository.account_at(account(1), None).await.expect("found");
            let bodies = state.bodies(&[mailstore::BlobId::of(b"body")]).await.expect("read");
            assert_eq!(bodies, [Some(Bytes::from_static(b"body"))]);
            let faults = Vec::from_iter(repository.verify(None, &progress).await.expect("read"));
            assert!(
                matches!(&faults[..], [Fault::Harmless(damage)] if damage.file == name.as_ref()),
                "{faults:?}"
            );
            files.put(&name, whole.into()).await.expect("put");
        }
    });
}
