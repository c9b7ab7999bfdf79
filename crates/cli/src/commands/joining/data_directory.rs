//! Empties the data directory of a joining machine, once it is certain that nothing is lost with it.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use data_dir::{DataDir, disk_identity, file_systems};
use futures::TryStreamExt;
use host::durable_file;
use host::exit::{Exit, Failure, OrExit};
use mailstore::StoreError;
use mailstore::ports::{Administration, NodeAdmin, NodeTenants};
use rpc::{AdminClient, Dialer};
use server::Build;
use server::compose::{ProcessContext, last_node};
use settings::Settings;
use storage_node::Node;

use super::block_on;

/// Exists while the directory is being emptied, so that an interrupted `join` can finish that.
const CLEARING_FILE: &str = "join.clearing";

/// What a server keeps in the directory. The first two make it that of a storage node. Anything else may be the operator's.
const SERVER_ENTRIES: &[&str] = &[
    "disk",
    "layout",
    "placement",
    "log",
    "snapshots",
    "snapshots.mounted",
    "blobs",
    "tables",
    "tables.mounted",
    "text",
    "spool",
    "keys",
    "keys.copy",
    "clock",
    "clock-unproven",
    "issued",
    "tables.ahead",
    "keys.rotate",
    "backup-directory",
    "backup-examined",
];

/// Fails if a server runs at `socket` that has accounts, so that `join` does not even stop it.
pub(super) fn check_running(data: &Path, socket: PathBuf) -> Result<(), Failure> {
    if disk_identity::is_blank(data) {
        return Ok(());
    }
    let dialer = Dialer::unix(socket);
    let has_accounts = block_on(async {
        if dialer.probe().await.is_err() {
            return Ok(false);
        }
        let client = AdminClient::new(&dialer);
        let first = client.account_list().await?.try_next().await?;
        Ok::<_, StoreError>(first.is_some())
    })?;
    if has_accounts.or_exit(Exit::Unavailable, "failed to ask the server on this machine for its accounts")? {
        return Err(in_use(data, "has accounts"));
    }
    Ok(())
}

/// Locks the directory, and fails unless it can be replaced. `scratch` is for rebuilt tables.
pub(super) fn lock_unused(settings: &Settings, scratch: &Path, build: &Build) -> Result<DataDir, Failure> {
    let path = &settings.server.data_dir;
    if disk_identity::is_blank(path) {
        let has_log = fs::read_dir(path.join("log")).is_ok_and(|mut entries| {
            entries.any(|entry| entry.is_ok_and(|entry| entry.file_name() != "lost+found"))
        });
        if has_log && !path.join(CLEARING_FILE).exists() {
            return Err(in_use(path, "has the log of a storage node"));
        }
        // Locking must not create data keys.
        let mut unencrypted = settings.clone();
        unencrypted.encryption.keys_file = None;
        return DataDir::open(if path.join("keys").exists() { settings } else { &unencrypted });
    }
    let alone = last_node::alone(settings.clone());
    let data = DataDir::existing(&alone)?;
    let placement = last_node::placement(&data, settings)?;
    if placement.nodes.len() > 1 {
        return Err(in_use(path, "belongs to a cluster"));
    }
    fs::create_dir_all(scratch).or_exit(Exit::CannotCreate, scratch.display())?;
    let runtime = server::runtime(&alone)?;
    let context = ProcessContext::of(alone, data.read_only_view(scratch.to_owned()), build)?;
    let is_unused = runtime.block_on(Box::pin(async {
        let witnessed = Default::default();
        let (storage, losses, _) =
            last_node::start(&context, placement, consensus::GapPolicy::Skip, &witnessed).await?;
        let is_empty = is_empty(&storage.node).await;
        storage.close().await;
        if !losses.unreadable.is_empty() || !losses.gaps.is_empty() {
            return Err(in_use(path, "cannot be read completely"));
        }
        is_empty.or_exit(Exit::Io, path.display())
    }))?;
    if is_unused { Ok(data) } else { Err(in_use(path, "has accounts or domains")) }
}

async fn is_empty(node: &Node) -> Result<bool, StoreError> {
    for group in node.groups() {
        if node.accounts(group).await?.try_next().await?.is_some() || !node.domains(group).await?.is_empty() {
            return Ok(false);
        }
    }
    Ok(true)
}

fn in_use(data: &Path, reason: &str) -> Failure {
    Failure::new(Exit::Data, format!("{}: the data directory {reason}; nothing was changed", data.display())).advise(
        "to grow that server into a cluster, run `facteur node invite` on it. To join nevertheless, stop it and move its data away",
    )
}

/// Empties a directory that [`lock_unused`] has accepted, and moves `credentials` there as its `tls`.
pub(super) fn replace(data: &DataDir, credentials: &Path) -> Result<(), Failure> {
    let steps = || {
        durable_file::replace(&data.join(CLEARING_FILE), b"")?;
        for name in SERVER_ENTRIES {
            remove(&data.join(name))?;
        }
        let tls = data.join("tls");
        if tls.join("ca.key").exists() {
            // It may be the only copy of a CA that the operator still needs.
            fs::rename(
                &tls,
                data.join(format!("tls.before-join-{}", jiff::Timestamp::now().as_millisecond())),
            )?;
        }
        remove(&tls)?;
        fs::rename(credentials, &tls)?;
        fs::remove_file(data.join(CLEARING_FILE))?;
        fs::File::open(data.path())?.sync_all()
    };
    steps().or_exit(Exit::CannotCreate, data.path().display())
}

/// Removes a file or a directory. One that is a mount point or a link to another disk is only emptied.
pub(super) fn remove(path: &Path) -> io::Result<()> {
    if path.is_dir() {
        file_systems::clear(path, None)?;
        let _ = fs::remove_dir(path);
        return Ok(());
    }
    match fs::remove_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}
