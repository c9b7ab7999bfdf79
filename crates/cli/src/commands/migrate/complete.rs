//! `facteur export --complete`: everything that the cluster has of one account, with checksums.

use std::process::ExitCode;

use admin_cli::human;
use host::exit::{Exit, Failure, OrExit};
use host::output;
use import::{
    Account, AccountIdentity, CompleteExport, CompleteReport, Finding, FindingKind, ImportError, MailLocation,
};
use mailstore::backend::BackendState;
use mailstore::plural::counted;
use mailstore::ports::AccountSelector;
use mailstore::{AccountId, Rejection, StoreError};

use super::show::{finding_line, report_json};
use super::{connected, room};
use crate::arguments::{ExportArguments, Format, SettingsArguments};
use crate::commands;

pub(super) fn export(settings: &SettingsArguments, arguments: &ExportArguments) -> Result<ExitCode, Failure> {
    let (MailLocation::Maildir(path), Some(name)) = (&arguments.to, &arguments.accounts.account) else {
        return Err(Failure::new(Exit::Usage, "--complete needs --to maildir:DIR"));
    };
    // Only its ID leads to a removed account whose address has passed to another.
    let selector = AccountId::from_hex(name.as_str())
        .map_or(AccountSelector::Address(name.clone()), AccountSelector::Id);
    let root = path.of(arguments.access.user.as_deref().unwrap_or(name.as_str()));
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
        let exported = async {
            let info = shown?;
            let mut findings = gaps(&info.account);
            let described = admin_cli::describe_account(&info, &*storage).await;
            let mut description = described.unwrap_or_else(|error| {
                findings.push(Finding::failed("settings and history", &error));
                serde_json::Map::new()
            });
            description.insert("exported".to_owned(), format!("{:.0}", jiff::Timestamp::now()).into());
            let identity = AccountIdentity::new(&info.account, cluster.id);
            let selector = AccountSelector::Id(info.account.id);
            if reserves.covers(&root) {
                reserves
                    .check(&[(root.clone(), room::export_bytes(&*storage, &selector, None, false).await?)])?;
            }
            let account = Account { storage, selector };
            CompleteExport::new(account, identity, root, findings)?.keeping(reserves).run(description).await
        };
        let exported: Result<_, ImportError> = exported.await;
        let exit = match &exported {
            Err(error) if error.is_retryable() => Exit::Unavailable,
            Err(ImportError::NoRoom { .. }) => Exit::CannotCreate,
            Err(_) | Ok(_) => Exit::Data,
        };
        let exported = exported.or_exit(exit, format!("failed to export {name}"))?;
        print(name.as_str(), &exported, arguments.accounts.output)?;
        if exported.report.is_complete() {
            return Ok(ExitCode::SUCCESS);
        }
        Err(Failure::new(Exit::Data, "the export is not complete")
            .advise("keep it, fix the cause, and export again to another directory"))
    })
}

/// Returns the mail of an account that is not in this cluster.
fn gaps(account: &mailstore::account::Account) -> Vec<Finding> {
    let mut gaps = Vec::new();
    if let Some(backend) = &account.backend
        && backend.state != BackendState::Local
    {
        let subject = format!("mail at {}", backend.server);
        let reason = "the account is served by this passthrough backend; preserve its mail there";
        gaps.push(Finding::new(FindingKind::Failed, subject, reason));
    }
    if let Err(error) = import::check_restored(account.restoration, false) {
        gaps.push(Finding::failed("mail in the backup", &error));
    }
    gaps
}

fn print(name: &str, exported: &CompleteReport, format: Format) -> Result<(), Failure> {
    let CompleteReport { report, deleted, queued, checksums, digest } = exported;
    match format {
        Format::Json => {
            let mut value = report_json(report);
            value["account"] = name.into();
            value["deleted"] = (*deleted).into();
            value["queued"] = (*queued).into();
            value["sha256"] = digest.as_str().into();
            output::print(&format!("{value:#}\n"))
        }
        Format::Table => {
            for finding in &report.findings {
                output::print_error(&format!("{name}: {}", finding_line(finding)));
            }
            output::print(&format!(
                "{name}: {}, of which {deleted} deleted and {queued} queued; {}, {}\n{digest}  {}\n",
                counted(report.balance.stored, "message"),
                counted(report.mailboxes, "mailbox"),
                human(report.bytes),
                checksums.display()
            ))
        }
    }
}
