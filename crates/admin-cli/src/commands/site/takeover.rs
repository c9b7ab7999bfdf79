//! `facteur site takeover`.

use std::time::Duration;

use clap::Args;
use cluster_state::{Refusal, format_groups};
use mailstore::ports::backup::{Backups, SavedAccounts};
use mailstore::{Outage, StoreError};
use rpc::TakeoverRequest;
use tokio::time::Instant;
use topology::{NodeState, TakeoverPlan};

use super::SiteArgument;
use crate::arguments::consent::{Answer, ConsentArguments};
use crate::cluster_service::{ClusterService, Services};
use crate::commands::backup::catch_up;
use crate::commands::node::POLL_INTERVAL;
use crate::console::Console;
use crate::error::CliError;
use crate::output::views::time;
use crate::output::{Format, confirm};
use crate::snapshot::{ClusterSnapshot, known};

/// How often a node that serves may show no takeover, after one that was not confirmed.
const UNCHANGED_POLLS_MAX: u32 = 20;
/// How many accounts of a lost group are named, except in a dry run.
const NAMED_ACCOUNTS_MAX: usize = 20;
/// How long the command waits for the nodes to compare their logs with the backup.
const COMPARISON_WAIT_MAX: Duration = Duration::from_secs(5);
/// What a takeover does to clients, without and with `--keep-caches`.
const RENEWED_CACHES: &str =
    "Every session ends, and every mailbox gets a new UIDVALIDITY, so clients download their mail again.";
const KEPT_CACHES: &str =
    "Every session ends, but mailboxes keep their UIDVALIDITY, so clients keep their caches. The price:
  mbsync and offlineimap delete their local copy of a lost message, which may be the last one.
  mbsync misses a message whose move or deletion was lost, until its user synchronises afresh.
  Until the backup has saved the takeover, a restore from it can hide new mail from clients.
  Apple Mail and Outlook are untested.
If the other site has served for long since that time, leave out --keep-caches: a UID could name two messages.
Accounts that are being migrated, restored or renumbered get a new UIDVALIDITY all the same.";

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
    /// Take over although no majority of some group's standbys survives, or their message bodies cannot be gathered
    #[arg(long)]
    accept_risk: bool,
    /// Keep UIDVALIDITY, so that clients do not download their mail again; mbsync and offlineimap then delete their copies of lost mail
    #[arg(long)]
    keep_caches: bool,
    /// Take over although the other site still writes to the backup; overrides no other check
    #[arg(long)]
    force: bool,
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
        if arguments.keep_caches && !snapshot.topology.sites.reconciliation.keeps_caches {
            return Err(CliError::InvalidState(
                "the site has taken over already, with new UIDVALIDITY values; to wait for it, repeat the command without --keep-caches",
            ));
        }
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
            accepts_risk: arguments.accept_risk,
            keeps_caches: arguments.keep_caches,
            revoked_tokens: arguments.revoke_token.clone(),
        };
        let plan = snapshot.plan_takeover(&request)?;
        let description = describe(snapshot, &plan)
            + &describe_lost(&plan, services.backups, arguments.dry_run).await?
            + &ask_backup(snapshot, &plan, services.backups, arguments.force).await?;
        if arguments.dry_run {
            return confirm(format, console, &description);
        }
        arguments.consent.obtain(console.prompt, &description, Answer::Open(site))?;
        if arguments.consent.yes {
            writeln!(console.errors, "{description}")?;
        }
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
    conclude(arguments, format, services, console).await
}

/// Waits until the site serves, says so, and then catches up from the backup.
async fn conclude(
    arguments: &TakeoverArguments,
    format: Format,
    services: Services<'_>,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let site = arguments.site.name.as_str();
    let mut served = await_service(site, services.cluster, console).await?.0.topology;
    let began = Instant::now();
    while !served.backup.is_compared() && began.elapsed() < COMPARISON_WAIT_MAX {
        tokio::time::sleep(POLL_INTERVAL).await;
        served = known(services.cluster).await?;
    }
    let is_whole = served.sites.reconciliation.lost.is_empty();
    let accounts = if is_whole { "all accounts" } else { "the accounts that have survived" };
    let state = &served.backup;
    // The job may have finished already, and its report is still to be shown.
    let is_behind = !state.forks.is_empty() || state.job.begun > state.job.seen;
    let catches_up = is_behind && state.is_compared() && is_whole && !arguments.dry_run;
    let backup = match (catches_up, state.job.is_enabled()) {
        (true, true) => " Catching up from the backup; Ctrl-C stops only the display.",
        (true, false) => " Catching up from the backup; `facteur backup catch-up` resumes that.",
        _ if !state.may_lack_accounts() => "",
        (false, true) => {
            " The backup may have later changes; the cluster merges them once it can. See `facteur doctor`."
        }
        (false, false) => " The backup may have later changes; get them back with `facteur backup catch-up`.",
    };
    let next = diagnosis::describe_salvage(&served).map(|next| format!(" {next}")).unwrap_or_default();
    confirm(format, console, &format!("Site {site} serves {accounts}.{next}{backup}"))?;
    if !catches_up {
        return Ok(());
    }
    // JSON output is one document, so the report goes to standard error.
    let mut reporting = Console {
        input: console.input,
        output: console.errors,
        errors: &mut std::io::sink(),
        prompt: console.prompt,
        bars: false,
    };
    match format {
        Format::Json => catch_up::complete(false, Format::Table, services.backups, &mut reporting).await,
        Format::Table => catch_up::complete(false, format, services.backups, console).await,
    }
}

/// Describes what the backup has beyond the survivors. Fails if the other site still writes there.
async fn ask_backup(
    snapshot: &ClusterSnapshot,
    plan: &TakeoverPlan,
    backups: &dyn Backups,
    is_forced: bool,
) -> Result<String, CliError> {
    let others = snapshot.topology.nodes.iter().filter(|(_, node)| node.site != plan.site);
    let groups = plan.voters.keys().chain(&plan.lost).copied().collect();
    let observed = match backups.observe_destination(others.map(|(id, _)| *id).collect(), groups).await {
        Ok(observed) => observed,
        Err(StoreError::Unavailable(Outage::NoBackups)) => return Ok(String::new()),
        Err(error) => {
            return Ok(format!(
                "\nThe backup could not be asked whether the other site still writes there, or has saved later changes: {error}."
            ));
        }
    };
    if observed.is_in_use && !is_forced {
        return Err(CliError::InvalidState(
            "the other site is not lost: it still uses the backup, so only the link may be down; nothing was changed. Repair the link, or \
             add --force, which stops that site permanently",
        ));
    }
    let ahead = observed.ends.iter().filter(|(group, saved)| {
        let survivor = plan.voters.get(group).and_then(|(replica, node)| snapshot.replica(*node, *replica));
        survivor.is_some_and(|survivor| survivor.last_index < Some(*saved))
    });
    let remedy = if plan.lost.is_empty() {
        "The site catches up from it while it serves"
    } else {
        "Run `facteur backup catch-up` once all groups are restored"
    };
    let ahead = format_groups(&ahead.map(|(group, _)| *group).collect::<Vec<_>>());
    Ok(ahead
        .map(|groups| format!("\nThe backup is ahead of the standbys in {groups}. {remedy}."))
        .unwrap_or_default())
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
            // The surviving groups must not wait for the destination.
            Err(StoreError::Internal(cause)) => {
                text += &format!(
                    "\nGroup {} has no standby, and its accounts stay closed until the backup destination is repaired or replaced ({cause}).",
                    group.0
                );
                continue;
            }
            saved => saved?,
        };
        let Some(as_of) = as_of else {
            text += &format!(
                "\nGroup {} has neither a standby nor a backup. Its accounts stay closed until `facteur site finish --give-up-groups` gives them up.",
                group.0
            );
            continue;
        };
        let count = if names_all { addresses.len() } else { NAMED_ACCOUNTS_MAX };
        text += &format!(
            "\nGroup {} has no standby. These accounts are closed until it is restored to its state of {}:",
            group.0,
            time(as_of)
        );
        text.extend(addresses.iter().take(count).map(|address| format!("\n  {address}")));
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
    let topology = &snapshot.topology;
    let site = &plan.site;
    let removed =
        topology.nodes.iter().filter(|(id, node)| !plan.nodes.contains(id) && node.state != NodeState::Lost);
    let removed = removed.map(|(_, node)| node.name.as_str()).collect::<Vec<_>>().join(", ");
    let loss = match plan.recovery_point {
        Some(point) => format!("Changes since {} may be lost", time(point)),
        None => "The last changes may be lost; how many is unknown, because some group has no recovery point"
            .to_owned(),
    };
    let caches = if plan.keeps_caches { KEPT_CACHES } else { RENEWED_CACHES };
    let mut text = format!(
        "Site {site} will continue without {removed}, which can only return empty.\n\
         {loss}: mail, flags and deletions, and changes of accounts, passwords and rights.\n\
         {caches}\n\
         If the other site may still run, first cut off its clients and MTAs."
    );
    if let Some(groups) = format_groups(&plan.kept.keys().copied().collect::<Vec<_>>()) {
        text +=
            &format!("\nThe voters of {groups} are in this site, so those mailboxes keep their UIDVALIDITY.");
    }
    if let Some(groups) = format_groups(&plan.minorities) {
        text += &format!("\nNo majority of the standbys of {groups} survives. {}", Refusal::MINORITY_RISK);
    }
    let tokens = topology.taken_over(plan, topology.takeover).api_tokens;
    let tokens = tokens.values().map(|token| token.name.as_str()).collect::<Vec<_>>().join(", ");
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
    let mut unchanged = 0;
    let mut reported = None;
    loop {
        match ClusterSnapshot::take(service).await {
            Ok(now) if has_taken_over(&now, site) => {
                let waiting: Vec<_> = now
                    .topology
                    .groups
                    .keys()
                    .copied()
                    .filter(|id| {
                        now.leader(*id).is_none() || now.topology.sites.reconciliation.unchecked.contains(id)
                    })
                    .collect();
                let Some(groups) = format_groups(&waiting) else {
                    return Ok(now);
                };
                if reported.replace(groups.clone()).as_ref() != Some(&groups) {
                    writeln!(console.errors, "waiting for {groups}, whose nodes must be running")?;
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
