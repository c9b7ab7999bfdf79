//! `facteur site takeover`.

use clap::Args;
use cluster_state::format_groups;
use mailstore::ports::backup::{Backups, SavedAccounts};
use mailstore::{Outage, StoreError};
use rpc::TakeoverRequest;
use topology::{NodeState, TakeoverPlan};

use super::SiteArgument;
use crate::arguments::consent::{Answer, ConsentArguments};
use crate::cluster_service::{ClusterService, Services};
use crate::commands::node::POLL_INTERVAL;
use crate::console::Console;
use crate::error::CliError;
use crate::output::views::time;
use crate::output::{Format, confirm};
use crate::snapshot::ClusterSnapshot;

/// How often a node that serves may show no takeover, after one that was not confirmed.
const UNCHANGED_POLLS_MAX: u32 = 20;
/// How many accounts of a lost group are named, except in a dry run.
const NAMED_ACCOUNTS_MAX: usize = 20;

/// Arguments of `site takeover`.
#[derive(Clone, Debug, Args)]
pub struct TakeoverArguments {
    #[command(flatten)]
    site: SiteArgument,
    /// Show what would be lost, and change nothing
    #[arg(long)]
    dry_run: bool,
    /// Restore the groups without a filled standby from the backup, while the others serve
    #[arg(long)]
    from_backup: bool,
    /// Revoke this API token, whose revocation may have been lost; can be repeated
    #[arg(long, value_name = "NAME")]
    revoke_token: Vec<String>,
    #[command(flatten)]
    consent: ConsentArguments,
}

/// After a takeover that is committed, it only waits.
pub(super) async fn run(
    arguments: &TakeoverArguments,
    snapshot: &ClusterSnapshot,
    format: Format,
    services: Services<'_>,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let site = arguments.site.name.as_str();
    let tokens = &snapshot.topology.api_tokens;
    let is_known = |name: &String| tokens.values().any(|token| token.name == *name);
    if has_taken_over(snapshot, site) {
        if arguments.revoke_token.iter().any(is_known) {
            return Err(CliError::InvalidState(
                "the site has taken over already, and that API token is valid; revoke it with `facteur token revoke`",
            ));
        }
    } else {
        if !arguments.revoke_token.iter().all(is_known) {
            return Err(CliError::InvalidState(
                "the surviving site has no such API token; --dry-run without --revoke-token lists them",
            ));
        }
        let request = TakeoverRequest {
            site: site.to_owned(),
            uses_backup: arguments.from_backup,
            revoked_tokens: arguments.revoke_token.clone(),
        };
        let plan = snapshot.plan_takeover(&request)?;
        let description =
            describe(snapshot, &plan) + &describe_lost(&plan, services.backups, arguments.dry_run).await?;
        if arguments.dry_run {
            return confirm(format, console, &description);
        }
        arguments
            .consent
            .obtain(console.prompt, &description, Answer::Open(site))?;
        match services.cluster.take_over(request).await {
            // The node may have restarted before it answered.
            Ok(()) | Err(StoreError::OutcomeUnknown) => {}
            Err(error) => return Err(error.into()),
        }
    }
    writeln!(
        console.errors,
        "The nodes of site {site} restart. Ctrl-C only stops the waiting; rerun the command to resume it"
    )?;
    let served = await_service(site, services.cluster, console)
        .await?
        .topology
        .clone();
    let accounts = match served.sites.reconciliation.lost.is_empty() {
        true => "all accounts",
        false => "the accounts that have survived",
    };
    let next = diagnosis::describe_salvage(&served).map(|next| format!(" {next}"));
    let catch_up = match served.backup.may_lack_accounts() {
        true => " The backup may have later changes; get them back with `facteur backup catch-up`.",
        false => "",
    };
    confirm(
        format,
        console,
        &format!(
            "Site {site} serves {accounts}.{catch_up}{}",
            next.unwrap_or_default()
        ),
    )
}

/// Names the accounts of the groups that are to be restored.
async fn describe_lost(
    plan: &TakeoverPlan,
    backups: &dyn Backups,
    names_all: bool,
) -> Result<String, CliError> {
    let mut text = String::new();
    for group in &plan.lost {
        let SavedAccounts { addresses, as_of } = match backups.saved_accounts(*group).await {
            Err(StoreError::Unavailable(Outage::NoBackups)) => SavedAccounts::default(),
            saved => saved?,
        };
        let Some(as_of) = as_of else {
            text += &format!(
                "\nGroup {} has neither a standby nor a backup. Its accounts stay closed until `facteur site finish --give-up-groups` gives them up.",
                group.0
            );
            continue;
        };
        let count = if names_all {
            addresses.len()
        } else {
            NAMED_ACCOUNTS_MAX
        };
        text += &format!(
            "\nGroup {} has no standby. These accounts are closed until it is restored to its state of {}:",
            group.0,
            time(as_of)
        );
        text.extend(
            addresses
                .iter()
                .take(count)
                .map(|address| format!("\n  {address}")),
        );
        if addresses.len() > count {
            text += &format!("\n  and {} more, which --dry-run lists", addresses.len() - count);
        }
    }
    if !plan.lost.is_empty() {
        text += "\nMeanwhile, logins and mail are also deferred for other accounts whose address or domain is stored there.";
    }
    Ok(text)
}

fn has_taken_over(snapshot: &ClusterSnapshot, site: &str) -> bool {
    let sites = &snapshot.topology.sites;
    sites.primary == site && sites.standby.is_none() && sites.salvage_since.is_some()
}

fn describe(snapshot: &ClusterSnapshot, plan: &TakeoverPlan) -> String {
    let (topology, site) = (&snapshot.topology, &plan.site);
    let removed = topology
        .nodes
        .iter()
        .filter(|(id, node)| !plan.nodes.contains(id) && node.state != NodeState::Lost);
    let removed = Vec::from_iter(removed.map(|(_, node)| node.name.as_str())).join(", ");
    let loss = match plan.recovery_point {
        Some(point) => format!("Changes since {} may be lost", time(point)),
        None => {
            "The last changes may be lost; how many is unknown, because a switchover was under way".to_owned()
        }
    };
    let mut text = format!(
        "Site {site} will continue without {removed}, which can only return empty.\n\
         {loss}: mail, flags and deletions, and changes of accounts, passwords and rights.\n\
         Every session ends, and every mailbox gets a new UIDVALIDITY, so clients download their mail again.\n\
         If the other site may still run, first cut off its clients and MTAs."
    );
    let tokens = topology.taken_over(plan, topology.takeover).api_tokens;
    let tokens = Vec::from_iter(tokens.values().map(|token| token.name.as_str())).join(", ");
    if !tokens.is_empty() {
        text += &format!(
            "\nThese API tokens will be valid, even if they have been revoked since; leave one out with --revoke-token: {tokens}."
        );
    }
    text
}

/// Waits until every group has a leader, and all addresses are checked. The node that is asked restarts meanwhile.
async fn await_service(
    site: &str,
    service: &dyn ClusterService,
    console: &mut Console<'_>,
) -> Result<ClusterSnapshot, CliError> {
    let (mut unchanged, mut reported) = (0, None);
    loop {
        match ClusterSnapshot::take(service).await {
            Ok(now) if has_taken_over(&now, site) => {
                let waiting = Vec::from_iter(now.topology.groups.keys().copied().filter(|id| {
                    now.leader(*id).is_none() || now.topology.sites.reconciliation.unchecked.contains(id)
                }));
                let Some(groups) = format_groups(&waiting) else {
                    return Ok(now);
                };
                if reported.replace(groups.clone()).as_ref() != Some(&groups) {
                    writeln!(
                        console.errors,
                        "waiting for {groups}, whose nodes must be running"
                    )?;
                }
            }
            Ok(_) if unchanged == UNCHANGED_POLLS_MAX => {
                return Err(CliError::InvalidState(
                    "no node has confirmed the takeover; run the command again",
                ));
            }
            Ok(_) => unchanged += 1,
            // It is still restarting.
            Err(_) => {}
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
