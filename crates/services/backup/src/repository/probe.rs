//! Tests the destination and the key without leaving anything behind.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use bytes::Bytes;
use mailstore::ClusterId;
use object_store::ObjectStoreExt;
use object_store::path::Path;
use packs::file::new_id;

use super::{CLUSTERS, Destination, Repository, unreachable};
use crate::error::{Error, Result};

/// Time limit of each step, retries included.
const STEP_TIMEOUT: Duration = Duration::from_secs(30);

/// The step that failed and its cause, as one line.
type Probed<T> = std::result::Result<T, String>;

impl Destination {
    /// Checks the key against existing backups, then writes, reads, lists and deletes a test file. Returns its findings,
    /// one line each.
    ///
    /// # Errors
    /// The step that failed, with its cause.
    pub async fn probe(&self) -> Probed<Vec<String>> {
        let missing = self.blocking(|this| {
            this.check_not_vanished()?;
            Ok(this.missing_directories())
        });
        let missing = step("open", missing).await?;
        let findings = self.probe_files().await;
        let is_missing = missing.len() > 1;
        // Fails if it was not created, or a server has started to use it.
        let remove = move || missing.iter().for_each(|directory| drop(fs::remove_dir(directory)));
        let _ = tokio::time::timeout(STEP_TIMEOUT, self.location.bulkhead().run_blocking(remove)).await;
        let mut findings = findings?;
        if is_missing {
            findings
                .push("the directory does not exist and will be created; is the share mounted?".to_owned());
        }
        Ok(findings)
    }

    /// Returns the directories that the probe creates, innermost first.
    fn missing_directories(&self) -> Vec<PathBuf> {
        let Some(clusters) = self.directory().map(|directory| directory.join(CLUSTERS)) else {
            return Vec::new();
        };
        let missing = clusters.ancestors().take_while(|path| !path.exists());
        missing.map(PathBuf::from).collect()
    }

    async fn probe_files(&self) -> Probed<Vec<String>> {
        let opening = self.blocking(|this| Ok((this.location.open()?, this.shares_data_disk())));
        let (files, shares_data_disk) = step("open", opening).await?;
        // Nothing below is specific to a cluster.
        let repository = Repository::of(files, self.key.clone(), ClusterId([0; 16]));
        let checking = async {
            match repository.clone().existing().await {
                Err(Error::NoRepository) if self.lacks_key() => Err(Error::KeyRequired),
                Err(Error::NoRepository) => Ok(false),
                existing => existing?.check_key_against_runs().await.map(|()| true),
            }
        };
        let key = match (step("open", checking).await?, &self.key) {
            (false, _) => "there are no backups yet",
            (true, Some(_)) => "the key matches the existing backups",
            (true, None) => "the existing backups are not encrypted",
        };
        repository.round_trip().await?;
        let mut findings = vec!["write, read, list and delete work".to_owned(), key.to_owned()];
        if shares_data_disk {
            findings.push("it is on the same file system as the data directory".to_owned());
        }
        Ok(findings)
    }
}

impl Repository {
    async fn round_trip(&self) -> Probed<()> {
        // Below `clusters/`, a file that cannot be deleted does not make a new destination look foreign.
        let name = format!("probe-{:032x}", u128::from_be_bytes(new_id()));
        let path = Path::from(format!("{CLUSTERS}/{name}"));
        let content = Bytes::from(name);
        step("write a test file", self.put(&path, content.clone())).await?;
        let reading = async {
            if self.get(&path).await? == content {
                Ok(())
            } else {
                Err(Error::damaged(&path, "its content differs from what was written"))
            }
        };
        let read = step("read the test file", reading).await;
        let listing = async {
            let listed = self.files.list_with_delimiter(Some(&Path::from(CLUSTERS))).await;
            let listed = listed.map_err(|source| unreachable(CLUSTERS, source))?;
            let object = path.to_string();
            let is_listed = listed.objects.iter().any(|file| file.location == path);
            is_listed.ok_or(Error::Missing { object })
        };
        let listed = step("list the test file", listing).await;
        let deleting = async { self.files.delete(&path).await.map_err(|source| unreachable(&path, source)) };
        let deleted = step("delete the test file, so old backups cannot be pruned", deleting).await;
        read.and(listed).and(deleted)
    }
}

async fn step<T>(action: &str, work: impl Future<Output = Result<T>>) -> Probed<T> {
    match tokio::time::timeout(STEP_TIMEOUT, work).await {
        Ok(done) => done.map_err(|error| format!("failed to {action}: {error}")),
        Err(_) => Err(format!("failed to {action}: no response within {STEP_TIMEOUT:?}")),
    }
}
