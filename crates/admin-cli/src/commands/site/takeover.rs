//! `facteur site takeover`.

use cluster_state::format_groups;
use mailstore::StoreError;
use topology::{NodeState, TakeoverPlan};

use crate::arguments::consent::{Answer, ConsentArguments};
use crate::cluster_service::ClusterService;
use crate::commands::node::POLL_INTERVAL;
use crate::console::Console;
use crate::error::CliError;
use crate::output::views::time;
use crate::output::{Format, confirm};
use crate::snapshot::ClusterSnapshot;

/// How often a node that serves may show no takeover, after one that was not confirmed.
const UNCHANGED_POLLS_MAX: u32 = 20;

/// Without `consent`, it only describes the takeover. After one that is committed, it only waits.
pub(super) async fn run(
    (site, consent): (&str, Option<&ConsentArguments>),
    snapshot: &ClusterSnapshot,
    format: Format,
    service: &dyn ClusterService,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    if !has_taken_over(snapshot, site) {
        let description = describe(snapshot, &snapshot.plan_takeover(site)?);
        let Some(consent) = consent else {
            return confirm(format, console, &description);
        };
        consent.obtain(console.prompt, &description, Answer::Open(site))?;
        match service.take_over(site).await {
            // The node may have restarted before it answered.
            Ok(()) | Err(StoreError::OutcomeUnknown) => {}
            Err(error) => return Err(error.into()),
        }
    }
    writeln!(
        console.errors,
        "The nodes of site {site} restart. Ctrl-C only stops the waiting; rerun the command to resume it"
    )?;
    let served = await_service(site, service, console).await?;
    let next = diagnosis::describe_salvage(&served.topology)
        .map(|next| format!(" {next}"))
        .unwrap_or_default();
    confirm(
        format,
        console,
        &format!("Site {site} serves all accounts.{next}"),
    )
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
    let tokens = Vec::from_iter(topology.api_tokens.values().map(|token| token.name.as_str())).join(", ");
    if !tokens.is_empty() {
        text += &format!("\nThese API tokens will be valid, even if they have been revoked since: {tokens}.");
    }
    text
}

/// Waits until every group has a leader. The node that is asked restarts meanwhile.
async fn await_service(
    site: &str,
    service: &dyn ClusterService,
    console: &mut Console<'_>,
) -> Result<ClusterSnapshot, CliError> {
    let (mut unchanged, mut reported) = (0, None);
    loop {
        match ClusterSnapshot::take(service).await {
            Ok(now) if has_taken_over(&now, site) => {
                let waiting = Vec::from_iter(
                    now.topology
                        .groups
                        .keys()
                        .copied()
                        .filter(|id| now.leader(*id).is_none()),
                );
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
