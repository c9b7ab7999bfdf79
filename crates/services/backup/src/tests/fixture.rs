//! Repositories written by earlier versions must stay readable. There is one fixture per format, with and without a
//! key.

use std::path::{Path, PathBuf};

use mailstore::{GroupId, ModSeq, UidSet};
use mailstore_engine::read;

use super::replica::{Operation, Replica, account};
use super::{CLUSTER, block_on, key};
use crate::BackupKey;
use crate::BackupLocation;
use crate::archive::LogArchive;
use crate::repository::Repository;
use crate::save::{Progress, Scope};
use crate::verify::Fault;

/// The expected content of each fixture.
const EXPECTED: &str = "\
INBOX 1 Subject: first\n\
INBOX 2 Subject: second\n\
Kept 1 Subject: first\n";

fn directory(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("fixtures").join(name)
}

/// Creates the fixture for a new format. Existing fixtures are never regenerated.
async fn make(location: &BackupLocation, key: Option<BackupKey>) {
    let repository = Repository::open_or_create(location, key, CLUSTER).await.expect("started");
    let (group, replica) = (repository.group(GroupId(1)), Replica::default());
    let mail = |text: &str| Operation::Append(format!("Subject: {text}\r\n\r\n"), 1);
    replica.act(account(1), &mail("first"));
    replica.act(account(1), &Operation::File("Kept".to_owned()));
    let mut archive = LogArchive::open(group.clone(), &replica).await.expect("opened");
    let saved = group.save(archive.line(), Scope::Group, &replica, &Progress::default()).await;
    saved.expect("saved");
    replica.act(account(1), &mail("second"));
    archive.take(&replica).await.expect("taken");
    archive.write(&replica).await.expect("written");
}

/// Returns mailboxes, UIDs and the first lines of messages.
async fn listed(repository: &Repository) -> String {
    let (found, state) = repository.account_at(account(1), None).await.expect("found");
    let mut lines = String::new();
    for entry in read::mailbox_tree(&found.rows).expect("valid rows").entries {
        let Some(mailbox) = entry.mailbox else { continue };
        let reference = mailstore::query::MailboxRef::Id(mailbox.id);
        let changes = read::changes(&found.rows, &reference, ModSeq::ZERO).expect("valid rows");
        let uids: UidSet = changes.expect("a mailbox").changed.iter().map(|message| message.uid).collect();
        let records = read::messages(&found.rows, mailbox.id, &uids, 9).expect("valid rows");
        let names: Vec<_> = records.iter().map(|record| record.blob).collect();
        for (record, body) in records.iter().zip(state.bodies(&names).await.expect("read")) {
            let body = String::from_utf8(body.expect("exists").into()).expect("text");
            let first = body.lines().next().unwrap_or_default();
            lines.push_str(&format!("{} {} {first}\n", entry.name, record.uid.get()));
        }
    }
    lines
}

#[test]
fn all_repository_formats_stay_readable() {
    block_on(async {
        for (name, key) in [("format-1", None), ("format-1-encrypted", Some(key()))] {
            let (directory, location) = (directory(name), BackupLocation::Directory(directory(name)));
            if !directory.exists() {
                make(&location, key.clone()).await;
            }
            let repository = Repository::open(&location, key, CLUSTER).await.expect("opened");
            assert_eq!(listed(&repository).await, EXPECTED, "{name}");
            let repository = repository.with_groups(Some(1));
            let faults = repository.verify(None, &Progress::default()).await.expect("read");
            // The fixtures predate manifests.
            let is_warning = |fault: &Fault| matches!(fault, Fault::Harmless(damage) if damage.detail.contains("not checked"));
            assert!(faults.iter().all(is_warning), "{name}: {faults:?}");
        }
    });
}
