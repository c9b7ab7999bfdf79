//! `facteur export --complete` and `--to zip:`: one account as a whole, with checksums.

use std::io::{self, IsTerminal};
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;

use admin_cli::human;
use host::exit::{Exit, Failure, OrExit};
use host::output;
use import::{
    Account, AccountIdentity, Archive, ArchiveScope, CompleteExport, CompleteReport, Finding, ImportError,
    MailLocation, MoveOptions, NodeReserves, Storage,
};
use mailstore::address::Address;
use mailstore::plural::counted;
use mailstore::ports::AccountSelector;
use mailstore::query::AccountInfo;
use mailstore::{AccountId, ClusterId, Rejection, StoreError};
use serde_json::{Map, Value};

use super::show::{finding_line, report_json};
use super::{connected, omissions, room};
use crate::arguments::{Destination, ExportArguments, Format, SettingsArguments};
use crate::commands;

/// What an export writes.
enum Output {
    Directory(PathBuf),
    ZipFile(PathBuf),
    ZipStream,
}

/// The export of one account.
struct WholeExport {
    storage: Arc<dyn Storage>,
    cluster: Option<ClusterId>,
    scope: ArchiveScope,
    reserves: NodeReserves,
}

pub(super) fn export(settings: &SettingsArguments, arguments: &ExportArguments) -> Result<ExitCode, Failure> {
    let Some(name) = &arguments.accounts.account else {
        return Err(Failure::new(Exit::Usage, "a ZIP file holds one account; name it"));
    };
    let to = output_of(arguments, name)?;
    // Only its ID leads to a removed account whose address has passed to another.
    let selector = AccountId::from_hex(name.as_str())
        .map_or(AccountSelector::Address(name.clone()), AccountSelector::Id);
    let scope = if arguments.complete { ArchiveScope::Complete } else { ArchiveScope::Mail };
    let reserves = room::reserves(&commands::load(settings, None)?, &arguments.connection);
    connected(settings, &arguments.connection, async |storage, cluster| {
        let shown = storage.account_show(&selector).await;
        if matches!(shown, Err(StoreError::Rejected(Rejection::NoSuchAccount)))
            && let Ok(owner) = storage.address_owner(name).await
            && owner.account.address != *name
        {
            let owner = owner.account.address;
            let reason = format!("failed to export {name}: it is an alias of {owner}");
            return Err(
                Failure::new(Exit::Data, reason).advise(format!("export {owner}, which has its mail"))
            );
        }
        let export = WholeExport { storage, cluster: cluster.id, scope, reserves };
        let exported = match shown {
            Ok(info) => Box::pin(export.run(&info, &to)).await,
            Err(error) => Err(error.into()),
        };
        let exit = match &exported {
            Err(error) if error.is_retryable() => Exit::Unavailable,
            Err(ImportError::NoRoom { .. }) => Exit::CannotCreate,
            Err(_) | Ok(_) => Exit::Data,
        };
        let exported = exported.or_exit(exit, format!("failed to export {name}"))?;
        let summary = summary(name.as_str(), &exported, scope, arguments.accounts.output);
        if matches!(arguments.accounts.output, Format::Table) {
            for finding in &exported.report.findings {
                output::print_error(&format!("{name}: {}", finding_line(finding)));
            }
        }
        match to {
            Output::ZipStream => {
                // The archive is written, and there is nowhere left to report a failure.
                let _ = io::Write::write_all(&mut io::stderr(), summary.as_bytes());
            }
            Output::Directory(_) | Output::ZipFile(_) => output::print(&summary)?,
        }
        if exported.report.is_complete() {
            return Ok(ExitCode::SUCCESS);
        }
        Err(Failure::new(Exit::Data, "the export is not complete")
            .advise("keep it, fix the cause, and export again to another place"))
    })
}

fn output_of(arguments: &ExportArguments, name: &Address) -> Result<Output, Failure> {
    let accounts = &arguments.accounts;
    let selections = [
        ("--exclude", !accounts.exclude.is_empty()),
        ("--skip", !accounts.skip.is_empty()),
        ("--into", accounts.into.is_some()),
        ("--dry-run", accounts.dry_run),
        ("--only-new", arguments.only_new),
        ("--follow-source", arguments.follow_source),
    ];
    if let Some((option, _)) = selections.iter().find(|(_, is_given)| *is_given) {
        return Err(Failure::new(Exit::Usage, format!("{option} does not apply to a ZIP file")));
    }
    match &arguments.to {
        Destination::Site(MailLocation::Maildir(path)) => {
            Ok(Output::Directory(path.of(arguments.access.user.as_deref().unwrap_or(name.as_str()))))
        }
        Destination::Site(MailLocation::Imap(_) | MailLocation::Mbox(..)) => {
            Err(Failure::new(Exit::Usage, "--complete needs --to maildir:DIR or zip:FILE"))
        }
        Destination::ZipFile(path) => Ok(Output::ZipFile(path.clone())),
        // A terminal also changes line endings, as with `kubectl exec -t`.
        Destination::ZipStream if io::stdout().is_terminal() => {
            Err(Failure::new(Exit::Usage, "refusing to write a ZIP file to a terminal")
                .advise("redirect standard output, and run `kubectl exec` or `ssh` without -t"))
        }
        Destination::ZipStream => Ok(Output::ZipStream),
    }
}

impl WholeExport {
    async fn run(self, info: &AccountInfo, to: &Output) -> Result<CompleteReport, ImportError> {
        let selector = AccountSelector::Id(info.account.id);
        let is_complete = self.scope == ArchiveScope::Complete;
        if let Output::Directory(path) | Output::ZipFile(path) = to
            && self.reserves.covers(path)
        {
            let plain = MoveOptions::default();
            let options = if is_complete { None } else { Some(&plain) };
            let is_one_file = matches!(to, Output::ZipFile(_));
            let bytes = room::export_bytes(&*self.storage, &selector, options, is_one_file).await?;
            self.reserves.check(&[(path.clone(), bytes)])?;
        }
        let now = jiff::Timestamp::now();
        let (mut description, mut findings) = self.describe(info).await;
        let file = match to {
            Output::Directory(root) => {
                description.insert("exported".to_owned(), format!("{now:.0}").into());
                findings.extend(import::gaps(&info.account));
                let identity = AccountIdentity::new(&info.account, self.cluster);
                let account = Account { storage: self.storage, selector };
                let export = CompleteExport::new(account, identity, root.clone(), findings)?;
                return export.keeping(self.reserves).run(description).await;
            }
            Output::ZipFile(path) => Some(path),
            Output::ZipStream => None,
        };
        let storage = Arc::clone(&self.storage);
        let mut archive = Archive::new(storage, &info.account, self.scope, now);
        archive.description.extend(description);
        archive.findings.extend(findings);
        let mut exported = match file {
            Some(path) => archive.save(path, self.reserves).await?,
            None => archive.print().await?,
        };
        if !is_complete {
            exported.report.record(omissions::of_export(info, &*self.storage).await);
        }
        Ok(exported)
    }

    /// Returns the settings and history that only a complete export has, or why they are missing.
    async fn describe(&self, info: &AccountInfo) -> (Map<String, Value>, Vec<Finding>) {
        if self.scope == ArchiveScope::Mail {
            return (Map::new(), Vec::new());
        }
        match admin_cli::describe_account(info, &*self.storage).await {
            Ok(description) => (description, Vec::new()),
            Err(error) => (Map::new(), vec![Finding::failed("settings and history", &error)]),
        }
    }
}

fn summary(name: &str, exported: &CompleteReport, scope: ArchiveScope, format: Format) -> String {
    let CompleteReport { report, deleted, queued, checksums, digest } = exported;
    match format {
        Format::Json => {
            let mut value = report_json(report);
            value["account"] = name.into();
            value["deleted"] = (*deleted).into();
            value["queued"] = (*queued).into();
            value["sha256"] = digest.as_str().into();
            format!("{value:#}\n")
        }
        Format::Table => {
            let hidden = match scope {
                ArchiveScope::Complete => format!(", of which {deleted} deleted and {queued} queued"),
                ArchiveScope::Mail => String::new(),
            };
            format!(
                "{name}: {}{hidden}; {}, {}\n{digest}  {}\n",
                counted(report.balance.stored, "message"),
                counted(report.mailboxes, "mailbox"),
                human(report.bytes),
                checksums.display()
            )
        }
    }
}
