//! `facteur salvage`: writes the accounts of a stopped storage node to Maildirs.

mod account;
mod queue;
mod summary;

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use data_dir::DataDir;
use data_dir::completeness;
use futures::TryStreamExt;
use host::exit::{Exit, Failure, OrExit};
use import::{FileTarget, Layout, Mode};
use mailstore::ports::NodeAdmin;
use mailstore::{GroupId, StoreError};
use replicas::Placement;
use server::Build;
use server::compose::rescue::{self, Findings, GroupLoss, TablesCopy};
use server::compose::{ProcessContext, last_node};
use settings::{ByteSize, Settings};
use storage_node::Node;

use crate::arguments::{SalvageArguments, SettingsArguments};
use crate::commands;
use summary::Summary;

/// Directory for the tables that are rebuilt from the log. No account's directory starts with a dot.
const SCRATCH: &str = ".salvage";
const TABLES: &str = "view";
/// Directory in there for a copy of the node's own tables.
const TABLES_COPY: &str = "copy";

/// Followed by the node's name, the directory for groups that have lost entries. Their later messages may have other UIDs
/// than on other nodes, and a salvage into the same Maildirs would mistake them for different ones.
const INCOMPLETE: &str = "incomplete-";

/// Writes all accounts to a directory. Does not modify the data directory.
///
/// # Errors
/// Fails if the node cannot start or an item could not be written. All other items are still written.
pub fn run(arguments: &SettingsArguments, salvage: &SalvageArguments, build: &Build) -> Result<(), Failure> {
    let configured = commands::load(arguments, None)?;
    let settings = without_snapshots_or_reserve(last_node::alone(configured.clone()));
    let data = DataDir::for_salvage(&settings)?;
    let mut missing = completeness::missing_parts(data.path());
    // A salvage can build tables of its own.
    missing.retain(|part| *part != completeness::MissingPart::Mount("tables"));
    for part in &missing {
        host::output::print(&format!("{part}\n"))?;
    }
    let runtime = server::runtime(&settings)?;
    check_destination(&salvage.to)?;
    let (scratch, lock) = create_scratch(salvage).or_exit(Exit::CannotCreate, salvage.to.display())?;
    let view = data.read_only_view(scratch.join(TABLES));
    let tables = TablesCopy::new(&settings, &data, scratch.join(TABLES_COPY));
    let mut findings = Findings::default();
    let summary = rescue::placement(&data, &view, &configured, &mut findings).and_then(|placement| {
        let context = ProcessContext::of(settings, view, build)?;
        let summary = runtime.block_on(Box::pin(write_all(&context, placement, tables, findings, salvage)));
        drop(runtime);
        summary
    });
    for (file, bytes) in data.unreadable() {
        host::output::print_error(&format!("damage: {file}: the disk failed to read {bytes} bytes"));
    }
    drop(lock);
    let removed = fs::remove_dir_all(&scratch).or_exit(Exit::Io, scratch.display());
    summary?.finish()?;
    if !missing.is_empty() {
        return Err(Failure::new(
            Exit::Data,
            "the data directory is incomplete, so the result may lack mail",
        ));
    }
    removed
}

/// Disables snapshots and the disk reserve, which only a later start would need.
fn without_snapshots_or_reserve(mut settings: Settings) -> Settings {
    settings.storage.snapshot_log_bytes = ByteSize::new(u64::MAX);
    settings.storage.wal_bytes_max.0 = Some(ByteSize::new(u64::MAX));
    settings.storage.reserve_percent = 0;
    settings
}

/// Refuses a destination that holds anything but the results of an earlier salvage.
fn check_destination(destination: &Path) -> Result<(), Failure> {
    let entries = match fs::read_dir(destination) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        entries => entries.or_exit(Exit::CannotCreate, destination.display())?,
    };
    for entry in entries {
        let path = entry.or_exit(Exit::Io, destination.display())?.path();
        let is_account = FileTarget::layout_of(&path) == Some(Layout::NestedMaildir);
        let is_empty = || fs::read_dir(&path).is_ok_and(|mut entries| entries.next().is_none());
        let is_incomplete =
            path.file_name().is_some_and(|name| name.to_string_lossy().starts_with(INCOMPLETE));
        let is_known = is_account
            || is_incomplete
            || path.ends_with(SCRATCH)
            || path.ends_with(queue::DIRECTORY)
            || path.ends_with("lost+found")
            || is_empty();
        if path.is_symlink() || !is_known {
            let destination = destination.display();
            let path = path.display();
            let line = format!("{destination}: the directory is not empty, and salvage did not write {path}");
            return Err(Failure::new(Exit::CannotCreate, line));
        }
    }
    Ok(())
}

/// Creates and locks the scratch directory on the destination's file system. A dry run does not create the destination.
fn create_scratch(salvage: &SalvageArguments) -> io::Result<(PathBuf, fs::File)> {
    let destination = std::path::absolute(&salvage.to)?;
    let scratch = match destination.ancestors().find(|path| path.is_dir()) {
        Some(existing) if salvage.dry_run && existing != destination => {
            existing.join(format!("{SCRATCH}-{}", std::process::id()))
        }
        Some(_) | None => destination.join(SCRATCH),
    };
    import::make_private(&scratch)?;
    let lock = fs::File::create(scratch.join("lock"))?;
    if matches!(lock.try_lock(), Err(fs::TryLockError::WouldBlock)) {
        return Err(io::Error::other("another salvage is writing there; give each node its own directory"));
    }
    // An interrupted run leaves its tables behind, possibly those of another node.
    if scratch.join(TABLES).exists() {
        fs::remove_dir_all(scratch.join(TABLES))?;
    }
    import::make_private(&scratch.join(TABLES))?;
    Ok((scratch, lock))
}

async fn write_all(
    context: &ProcessContext,
    placement: Placement,
    tables: TablesCopy,
    mut findings: Findings,
    salvage: &SalvageArguments,
) -> Result<Summary, Failure> {
    let this = placement.this;
    let started = rescue::start(context, placement, tables, &mut findings).await;
    for damage in &findings.damage {
        host::output::print_error(&format!("damage: {damage}"));
    }
    let storage = started?;
    let mut summary = Summary::new(salvage.output, salvage.dry_run);
    let incomplete = salvage.to.join(format!("{INCOMPLETE}{}", context.name.as_str()));
    for (group, loss) in &findings.groups {
        if let Some(cause) = describe(loss, &incomplete) {
            summary.add_failed_group(*group, &io::Error::other(cause));
        }
    }
    for group in storage.node.groups() {
        // After a switchover, the bodies that a standby lacks are in the surviving site.
        let is_standby = context.known.get().is_some_and(|known| {
            known.groups.get(&group).is_some_and(|group| group.standby_on(this).is_some())
        });
        let gap = findings.groups.get(&group).and_then(|loss| loss.gaps.first());
        let to = if gap.is_some() { &incomplete } else { &salvage.to };
        if let Err(error) =
            write_group(&storage.node, group, is_standby, to, gap, salvage, &mut summary).await
        {
            summary.add_failed_group(group, &error);
        }
    }
    storage.close().await;
    Ok(summary)
}

/// Says what cannot be read of a group, if anything.
fn describe(loss: &GroupLoss, incomplete: &Path) -> Option<String> {
    if let Some(failure) = &loss.failure {
        return Some(format!("{failure}; {}", last_node::SALVAGE_REMEDY));
    }
    let mut causes: Vec<_> = loss.gaps.iter().map(ToString::to_string).collect();
    if !causes.is_empty() {
        causes.push(format!(
            "the rest goes to {}, which a salvage of another node does not complete",
            incomplete.display()
        ));
    }
    causes.extend(
        loss.accounts
            .iter()
            .map(|id| format!("account {id} is in a damaged part of the snapshot, and is left out")),
    );
    if loss.may_lack_end {
        causes.push("its last changes may have been in the damaged part of the log".to_owned());
    }
    if causes.is_empty() { None } else { Some(causes.join("; ")) }
}

async fn write_group(
    node: &Node,
    group: GroupId,
    is_standby: bool,
    to: &Path,
    gap: Option<&consensus::LogGap>,
    salvage: &SalvageArguments,
    summary: &mut Summary,
) -> Result<(), StoreError> {
    let mode = if salvage.dry_run { Mode::DryRun } else { Mode::Write };
    let mut accounts = node.accounts(group).await?;
    while let Some(info) = accounts.try_next().await? {
        let queued = Box::pin(queue::salvage(node, info.account.id, salvage)).await;
        let (directory, mut report) = match Box::pin(account::salvage(
            node,
            &info,
            to,
            mode,
            salvage.since,
            is_standby && salvage.since.is_some(),
        ))
        .await
        {
            Some(written) => written,
            None if queued.is_empty() => continue,
            None => (salvage.to.join(queue::DIRECTORY), import::Report::default()),
        };
        report.record(queued);
        report.record(gap.map(|gap| import::Finding::failed("some changes may be missing", gap)));
        summary.add_account(&info.account.address, &directory, &report);
    }
    Ok(())
}
