//! Refuses an export that would fill the disk of the storage node on this machine.

use std::path::{Path, PathBuf};

use admin_cli::ConnectionArguments;
use data_dir::disk_path;
use data_dir::file_systems::FileSystem;
use disk::DiskPath;
use import::{AccountEntry, MailLocation, MoveOptions, NodeReserves, Storage};
use mailstore::ports::{AccountSelector, ExportQuery};
use mailstore::{MailboxId, StoreError, Uid, UidSet};
use server::options::storage::Reserve;
use settings::Settings;

/// The average disk space that a message takes beyond its size: half a block.
const FILE_OVERHEAD_BYTES: u64 = 2048;

/// Returns the reserves of the node that the settings or `--socket` lead to.
pub(super) fn reserves(settings: &Settings, connection: &ConnectionArguments) -> NodeReserves {
    let beside_socket = connection.socket.as_deref().and_then(Path::parent);
    let mut reserves = NodeReserves::default();
    for data in beside_socket.into_iter().chain([settings.server.data_dir.as_path()]) {
        // Only a storage node's data directory has a log.
        let Ok(log) = FileSystem::of(data, disk_path("log")) else { continue };
        let own = FileSystem::of(data, DiskPath::root());
        for found in FileSystem::mounted_in(data).into_iter().flatten().chain(own).chain([log]) {
            let reserve = Reserve::of(settings, found.total_bytes).content;
            // A node hands over its groups shortly before the reserve, and mail keeps arriving.
            reserves.add(&data.join(found.directory.as_str()), reserve.saturating_add(reserve / 4));
        }
    }
    reserves
}

/// Returns about how much disk space the export of an account takes. `options` is `None` for a complete export.
pub(super) async fn export_bytes(
    storage: &dyn Storage,
    account: &AccountSelector,
    options: Option<&MoveOptions>,
    is_mbox: bool,
) -> Result<u64, StoreError> {
    let mailboxes =
        storage.mailbox_list(account).await?.entries.into_iter().filter_map(|entry| entry.mailbox);
    let overhead = if is_mbox { 0 } else { FILE_OVERHEAD_BYTES };
    let exported = mailboxes.filter(|mailbox| match options {
        Some(options) => !mailbox.is_virtual && !options.excludes(mailbox.name.as_str()),
        None => !mailbox.is_virtual || mailbox.id == MailboxId::DELETED,
    });
    let mut bytes = 0;
    for mailbox in exported {
        bytes += if options.is_some_and(|options| options.only_new) {
            new_bytes(storage, account, mailbox.id, overhead).await?
        } else {
            mailbox.size_bytes + u64::from(mailbox.messages) * overhead
        };
    }
    Ok(bytes)
}

/// Returns the size of a mailbox's messages that no import has brought, with `overhead` bytes for each.
async fn new_bytes(
    storage: &dyn Storage,
    account: &AccountSelector,
    mailbox: MailboxId,
    overhead: u64,
) -> Result<u64, StoreError> {
    let mut bytes = 0;
    let mut next = Some(Uid::MIN);
    while let Some(first) = next {
        let query = ExportQuery { mailbox, uids: UidSet::range(first, Uid::MAX), content_offset: None };
        let page = storage.export_messages(account, query).await?;
        next = page.last().and_then(|last| last.message.uid?.next());
        bytes += page
            .iter()
            .filter(|found| !found.is_imported)
            .map(|found| u64::from(found.size) + overhead)
            .sum::<u64>();
    }
    Ok(bytes)
}

/// Returns the directory and the size of each export that goes to the node's file systems. An account that cannot be listed is left
/// out, because its export reports that.
pub(super) async fn planned(
    storage: &dyn Storage,
    accounts: &[AccountEntry],
    location: &MailLocation,
    options: &MoveOptions,
    reserves: &NodeReserves,
) -> Vec<(PathBuf, u64)> {
    let is_mbox = matches!(location, MailLocation::Mbox(..));
    let mut exports = Vec::new();
    for account in accounts {
        let selector = AccountSelector::Address(account.address.clone());
        if let Some(root) = location.directory(&account.user)
            && reserves.covers(&root)
            && let Ok(bytes) = export_bytes(storage, &selector, Some(options), is_mbox).await
        {
            exports.push((root, bytes));
        }
    }
    exports
}
