//! A directory as destination: shared, unmounted, and probed.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use mailstore::GroupId;
use mailstore::ids::NodeId;
use zeroize::Zeroizing;

use super::replica::{Operation, Replica, account};
use super::{CLUSTER, key};
use crate::{BackupKey, BackupLocation, Destination, Error, LogArchive, Progress, Repository, Scope};

fn destination(scratch: &Path, directory: &str) -> Destination {
    Destination {
        location: BackupLocation::Directory(scratch.join(directory)),
        key: Some(key()),
        encrypts_disk: false,
        data_dir: scratch.to_owned(),
    }
}

async fn save(repository: &Repository) -> crate::Result<()> {
    let (group, replica) = (repository.group(GroupId(1)), Replica::default());
    replica.act(account(1), &Operation::Append("text".to_owned(), 1));
    let line = LogArchive::open(group.clone(), &replica).await?.line();
    group.save(line, Scope::Group, &replica, &Progress::default()).await.map(drop)
}

fn entries(directory: &Path) -> usize {
    fs::read_dir(directory).expect("a directory").count()
}

#[tokio::test]
async fn markers_are_visible_only_at_a_shared_destination() {
    let scratch = tempfile::tempdir().expect("a directory");
    let (shared, local) = (destination(scratch.path(), "shared"), destination(scratch.path(), "local"));
    shared.attach(CLUSTER, NodeId(1), Default::default()).await.expect("attached");
    let second = shared.attach(CLUSTER, NodeId(11), Default::default()).await.expect("attached");
    local.attach(CLUSTER, NodeId(3), Default::default()).await.expect("attached");
    let restarted = shared.attach(CLUSTER, NodeId(1), Default::default()).await.expect("attached");
    let expected = [&restarted, &second].map(|node| node.node_marker().expect("a marker").to_owned());
    assert_eq!(second.node_markers().await.expect("listed"), expected.into());
}

#[tokio::test]
async fn unmounted_share_is_neither_written_to_nor_initialized_again() {
    let scratch = tempfile::tempdir().expect("a directory");
    let (share, mount_point) = (destination(scratch.path(), "share"), scratch.path().join("share"));
    let repository = share.attach(CLUSTER, NodeId(1), Default::default()).await.expect("attached");
    save(&repository).await.expect("saved");
    let group = repository.group(GroupId(1));
    let line = group.timelines().await.expect("listed")[0];
    let run = group.runs(line).await.expect("listed")[0];
    fs::rename(&mount_point, scratch.path().join("elsewhere")).expect("unmounted");
    assert!(matches!(share.open(CLUSTER).await, Err(Error::Vanished(_))));
    fs::create_dir(&mount_point).expect("only the share had the directory");

    assert!(matches!(group.put("file", "text".into()).await, Err(Error::Detached)));
    assert!(matches!(group.packs().await, Err(Error::Detached)));
    assert!(matches!(group.run(line, &run).await, Err(Error::Detached)));
    assert!(matches!(repository.groups().await, Err(Error::Detached)));
    assert!(matches!(share.attach(CLUSTER, NodeId(1), Default::default()).await, Err(Error::Vanished(_))));
    assert!(share.probe().await.expect_err("refused").contains("mount the share"));
    assert_eq!(entries(&mount_point), 0);

    fs::write(mount_point.join("facteur-backup"), "").expect("the operator starts over");
    save(&share.attach(CLUSTER, NodeId(1), Default::default()).await.expect("attached"))
        .await
        .expect("saved");
}

#[tokio::test]
async fn wrong_key_is_refused_with_and_without_the_marker_file() {
    let scratch = tempfile::tempdir().expect("a directory");
    let right = destination(scratch.path(), "share");
    save(&right.attach(CLUSTER, NodeId(1), Default::default()).await.expect("attached"))
        .await
        .expect("saved");
    let wrong = Destination {
        key: BackupKey::from_key_file(&Zeroizing::new("fedcba9876543210".repeat(2))).ok(),
        ..right.clone()
    };
    assert!(wrong.probe().await.expect_err("refused").contains("does not match the key"));
    fs::remove_file(scratch.path().join("share/facteur-backup")).expect("removed");
    assert!(wrong.probe().await.expect_err("refused").contains("backup.key_file"));
    assert!(matches!(wrong.open(CLUSTER).await, Err(Error::Unreadable)));
    right.open(CLUSTER).await.expect("the marker is written again");
    assert!(right.probe().await.expect("works")[1].contains("key matches"));
}

#[tokio::test]
async fn probe_leaves_nothing_behind() {
    let scratch = tempfile::tempdir().expect("a directory");
    let findings = destination(scratch.path(), "new/share").probe().await.expect("works");
    assert!(findings.iter().any(|line| line.contains("does not exist")), "{findings:?}");
    assert_eq!(entries(scratch.path()), 0);
    fs::write(scratch.path().join("file"), "").expect("written");
    for (directory, cause) in [("file/share", "Not a directory"), (".", "other files")] {
        let failure = destination(scratch.path(), directory).probe().await.expect_err("refused");
        assert!(failure.contains(cause), "{failure}");
    }
    assert_eq!(entries(scratch.path()), 1);
}

fn assert_private(path: &Path) {
    let mode = fs::metadata(path).expect("exists").permissions().mode();
    assert_eq!(mode & 0o077, 0, "{}: {mode:o}", path.display());
    for entry in fs::read_dir(path).into_iter().flatten() {
        assert_private(&entry.expect("listed").path());
    }
}

#[tokio::test]
async fn backup_in_an_open_directory_is_private() {
    let scratch = tempfile::tempdir().expect("a directory");
    let clusters = scratch.path().join("share/clusters");
    fs::create_dir_all(&clusters).expect("created");
    fs::set_permissions(&clusters, fs::Permissions::from_mode(0o755)).expect("opened");
    let share = destination(scratch.path(), "share");
    save(&share.attach(CLUSTER, NodeId(1), Default::default()).await.expect("attached"))
        .await
        .expect("saved");
    assert_private(&clusters);
    assert_private(&scratch.path().join("share/facteur-backup"));
}

#[tokio::test]
async fn encrypting_node_continues_a_plain_destination_but_begins_none() {
    let scratch = tempfile::tempdir().expect("a directory");
    let plain = Destination { key: None, ..destination(scratch.path(), "share") };
    let encrypting = Destination { encrypts_disk: true, ..plain.clone() };
    assert!(matches!(encrypting.open(CLUSTER).await, Err(Error::KeyRequired)));
    assert!(encrypting.probe().await.expect_err("refused").contains("backup.key_file"));
    assert_eq!(entries(&scratch.path().join("share")), 0);

    plain.open(CLUSTER).await.expect("begun");
    let repository = encrypting.attach(CLUSTER, NodeId(1), Default::default()).await.expect("continued");
    save(&repository).await.expect("saved");
    let with_key = Destination { encrypts_disk: true, ..destination(scratch.path(), "other") };
    with_key.open(CLUSTER).await.expect("begun");
}
