//! Tests with an in-memory replica and repository.

mod absence;
mod aging;
mod branches;
mod bucket;
mod damage;
mod destination;
mod every_file;
mod fixture;
mod handover;
mod history;
mod inference;
mod lifecycle;
mod moves;
mod prune;
mod repeated_moves;
mod replica;
mod splits;

use std::sync::Arc;

use mailstore::ClusterId;
use object_store::memory::InMemory;
use zeroize::Zeroizing;

use crate::BackupKey;
use crate::repository::Repository;

const CLUSTER: ClusterId = ClusterId([0xc1; 16]);

/// Runs a future that needs no I/O driver or timers.
fn block_on<T>(future: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().build();
    runtime.expect("a runtime").block_on(future)
}

fn key() -> BackupKey {
    let text = Zeroizing::new("0123456789abcdef0123456789abcdef".to_owned());
    BackupKey::from_key_file(&text).expect("a key")
}

async fn repository(key: Option<BackupKey>) -> (Repository, Arc<InMemory>) {
    let files = Arc::new(InMemory::new());
    let repository = Repository::of(Arc::clone(&files) as _, key, CLUSTER).existing_or_created().await;
    (repository.expect("a repository"), files)
}

/// The server runs these futures on a multi-threaded runtime.
#[test]
fn futures_are_send() {
    fn check<T>(_: impl Future<Output = T> + Send) {}
    let (repository, _) = block_on(repository(None));
    let (files, replica) = (repository.group(mailstore::GroupId(1)), replica::Replica::default());
    let source: &dyn crate::Source = &replica;
    let (line, progress) =
        (block_on(crate::LogArchive::open(files.clone(), source)), crate::Progress::default());
    let mut archive = line.expect("opened");
    let (line, account) = (archive.line(), replica::account(1));
    check(files.save(line, crate::Scope::Group, source, &progress));
    check(repository.verify(None, &progress));
    check(files.overview());
    check(repository.account_at(account, None));
    check(async {
        archive.take(source).await?;
        archive.write(source).await
    });
}
