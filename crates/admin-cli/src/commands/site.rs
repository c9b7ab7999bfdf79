//! `facteur site`.

mod status;
mod takeover;

use clap::{Args, Subcommand};
use diagnosis::Check;
use topology::{Command, SiteChange};

use super::layout::WaitArguments;
use super::node::POLL_INTERVAL;
use super::quorum::{self, ForceArguments};
use crate::arguments::consent::{Answer, ConsentArguments};
use crate::cluster_service::{ClusterService, Services};
use crate::console::Console;
use crate::error::{CliError, Exit};
use crate::output::progress::{Part, Progress};
use crate::output::{Format, confirm};
use crate::snapshot::ClusterSnapshot;

/// Subcommands of `site`.
#[derive(Clone, Debug, Subcommand)]
pub enum SiteCommand {
    /// Show the sites and what a loss of the primary site would lose; exit with 75 if the second site is not filled, is behind, or is being switched over
    Status,
    /// Give every group standbys on the nodes with this `cluster.site`, and wait until they are filled
    Add {
        /// Standbys of each mail group, also for a site that is already added (default: as many as voters if they fit, otherwise 1)
        #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..))]
        standbys: Option<u32>,
        #[command(flatten)]
        site: SiteArgument,
        #[command(flatten)]
        wait: WaitArguments,
    },
    /// Make this site the primary one without losing mail or sessions; also resumes or reverses a switchover
    Switchover {
        #[command(flatten)]
        site: SiteArgument,
        #[command(flatten)]
        consent: ConsentArguments,
        #[command(flatten)]
        wait: WaitArguments,
    },
    /// Serve from this site after the other is lost; the changes since the recovery point are lost until they are salvaged
    Takeover(takeover::TakeoverArguments),
    /// After a takeover, declare that the last mail of this lost site has been salvaged, or is given up
    Finish {
        #[command(flatten)]
        site: SiteArgument,
        /// Also give up the accounts of the groups that cannot be restored from the backup
        #[arg(long)]
        give_up_groups: bool,
        #[command(flatten)]
        consent: ConsentArguments,
    },
    /// Stop copying mail to the standby site, and erase its standbys
    Remove {
        #[command(flatten)]
        site: SiteArgument,
        #[command(flatten)]
        consent: ConsentArguments,
    },
}

/// The site that a command operates on.
#[derive(Clone, Debug, Args)]
pub struct SiteArgument {
    /// Site name, as in `cluster.site`
    #[arg(value_name = "NAME")]
    name: String,
}

pub(crate) async fn run(
    command: &SiteCommand,
    format: Format,
    services: Services<'_>,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let service = services.cluster;
    let snapshot = ClusterSnapshot::take(service).await?;
    let (change, wait) = match command {
        SiteCommand::Status => return status::show(&snapshot, format, console),
        SiteCommand::Takeover(arguments) => {
            return takeover::run(arguments, &snapshot, format, services, console).await;
        }
        SiteCommand::Finish { site, .. } => (SiteChange::Finish(site.name.clone()), false),
        SiteCommand::Add { site, standbys, wait } => {
            (addition(&site.name, *standbys, &snapshot, console)?, !wait.no_wait)
        }
        SiteCommand::Switchover { site, wait, .. } => {
            check_bucket(&site.name, &snapshot, service).await?;
            (SiteChange::SwitchOver(site.name.clone()), !wait.no_wait)
        }
        SiteCommand::Remove { site, .. } => (SiteChange::Remove(site.name.clone()), false),
    };
    let submitted = Command::ChangeSites(change.clone());
    snapshot.check_command(&submitted, None)?;
    obtain_consent(command, &snapshot, console)?;
    let applied = quorum::submit(submitted, ForceArguments { force: false }, service).await?;
    if wait {
        await_completion(&change, applied.epoch, service, console).await?;
    }
    let sentence = match &change {
        SiteChange::Finish(site) if !snapshot.topology.sites.reconciliation.lost.is_empty() => format!(
            "The takeover is finished. Only the old data of site {site} has the accounts that were given up. {}",
            diagnosis::describe_lost_domains(&snapshot.topology)
        ),
        SiteChange::Finish(site) if !snapshot.topology.sites.reconciliation.given_up.is_empty() => {
            format!("The loss is acknowledged. Keep the old data of site {site} until it is salvaged.")
        }
        _ => outcome(&change, wait),
    };
    confirm(format, console, &sentence)
}

fn outcome(change: &SiteChange, has_waited: bool) -> String {
    match (change, has_waited) {
        (SiteChange::Add(site) | SiteChange::AddWith(site, _), true) => {
            format!("Site {site} is filled, and receives all changes.")
        }
        (SiteChange::Add(site) | SiteChange::AddWith(site, _), false) => {
            format!("Filling site {site}; `facteur site status` shows how far it is.")
        }
        (SiteChange::SwitchOver(site), true) => {
            format!("Site {site} is the primary site, and the other one receives all changes.")
        }
        (SiteChange::SwitchOver(site), false) => {
            format!("Switching over to site {site}; `facteur site status` shows how far it is.")
        }
        (SiteChange::Finish(site), _) => {
            format!("The takeover is finished; the old data of site {site} is no longer needed.")
        }
        (SiteChange::Remove(site), _) => {
            format!("Site {site} no longer receives mail. Decommission its nodes, or add it again.")
        }
    }
}

/// Returns the change that adds a site. A new one gets as many standbys as voters, if they fit.
fn addition(
    site: &str,
    standbys: Option<u32>,
    snapshot: &ClusterSnapshot,
    console: &mut Console<'_>,
) -> Result<SiteChange, CliError> {
    let topology = &snapshot.topology;
    let plain = SiteChange::Add(site.to_owned());
    let counted = SiteChange::AddWith(site.to_owned(), standbys.unwrap_or(topology.voters));
    let fits = |change: &SiteChange| snapshot.check_command(&Command::ChangeSites(change.clone()), None);
    match standbys {
        Some(count) if count > topology.voters => Err(CliError::Explained {
            message: format!("a group has at most as many standbys as voters: {}", topology.voters),
            exit: Exit::Usage,
        }),
        Some(_) => Ok(counted),
        None if topology.sites.standby.is_none() => {
            fits(&plain)?;
            if fits(&counted).is_ok() {
                return Ok(counted);
            }
            writeln!(
                console.errors,
                "Site {site} lacks the room for {} copies of the mail, so it gets one; --standbys adds more later",
                topology.voters
            )?;
            Ok(plain)
        }
        None => Ok(plain),
    }
}

/// Refuses to begin a switchover to nodes that cannot use the bucket which the primary site uses.
async fn check_bucket(
    site: &str,
    snapshot: &ClusterSnapshot,
    service: &dyn ClusterService,
) -> Result<(), CliError> {
    let topology = &snapshot.topology;
    if !topology.sites.is_standby(site) || !topology.switching_groups().is_empty() {
        return Ok(());
    }
    let processes = service.processes(false).await?;
    let bucket_problem = |node| {
        let process = processes.iter().find(|process| process.name == snapshot.name(node))?;
        let bucket = process.services.iter().find(|service| service.check == Check::Offload.as_str());
        bucket?.problem.clone()
    };
    // An outage of the bucket must not keep the mail in a site that is about to fail.
    let has_bucket = topology.primary_nodes().all(|node| bucket_problem(node).is_none());
    for node in topology.nodes_in(site) {
        if let Some(problem) = bucket_problem(node)
            && has_bucket
        {
            let message = format!("{}: {problem}; nothing was changed", snapshot.name(node));
            return Err(CliError::Explained { message, exit: Exit::Configuration });
        }
    }
    Ok(())
}

fn obtain_consent(
    command: &SiteCommand,
    snapshot: &ClusterSnapshot,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    match command {
        SiteCommand::Switchover { site: SiteArgument { name }, consent, .. }
            if *name != snapshot.topology.sites.primary =>
        {
            let what = format!(
                "All voters will move to site {name}. While a group changes sites, a failure of the link stops its accounts."
            );
            consent.obtain(console.prompt, &what, Answer::Given(name))
        }
        SiteCommand::Remove { site: SiteArgument { name }, consent } => {
            let what = format!("The copy of all mail in site {name} will be erased.");
            consent.obtain(console.prompt, &what, Answer::Open(name))
        }
        SiteCommand::Finish { site: SiteArgument { name }, give_up_groups, consent } => {
            if snapshot.topology.sites.former.as_ref() != Some(name) {
                return Err(CliError::InvalidState(
                    "no takeover has replaced a site of this name; see `facteur site status`",
                ));
            }
            let mut what = format!(
                "Mail that only site {name} has may no longer be salvageable, because its offloaded part may be deleted."
            );
            let lost: Vec<_> = snapshot.topology.sites.reconciliation.lost.iter().copied().collect();
            if let Some(groups) = cluster_state::format_groups(&lost) {
                if !give_up_groups {
                    return Err(CliError::InvalidState(
                        "a group is still being restored; wait for `facteur site status` to succeed, or add --give-up-groups if its backup is lost",
                    ));
                }
                what += &format!(
                    "\nThe restore of {groups} has not finished. If there is no backup to read, those accounts are given up, and their mail bounces. So are the settings of the domains that \
                     were stored there. {}",
                    diagnosis::describe_lost_domains(&snapshot.topology)
                );
            }
            consent.obtain(console.prompt, &what, Answer::Given(name))
        }
        SiteCommand::Status
        | SiteCommand::Add { .. }
        | SiteCommand::Switchover { .. }
        | SiteCommand::Takeover(_) => Ok(()),
    }
}

/// Waits until every group has its voters in the primary site, and its standbys.
async fn await_completion(
    change: &SiteChange,
    epoch: topology::Epoch,
    service: &dyn ClusterService,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    writeln!(console.errors, "Ctrl-C only stops the progress display; rerun the command to resume it")?;
    let mut progress = Progress::begin("groups", console);
    let mut reported = None;
    loop {
        let now = ClusterSnapshot::take(service).await?;
        let holds = match change {
            SiteChange::SwitchOver(site) => now.topology.sites.destination() == site,
            other => now.topology.sites.contains(other.site()),
        };
        if now.topology.epoch >= epoch {
            if !holds {
                return Err(CliError::InvalidState(
                    "another command has reversed this one; see `facteur site status`",
                ));
            }
            let left = parts(&now);
            progress.show(&left, console)?;
            if left.is_empty() {
                progress.end();
                return Ok(());
            }
            let obstacle = now.obstacle_to_sites();
            if let Some(cause) = &obstacle
                && obstacle != reported
            {
                writeln!(console.errors, "facteur: this may have to wait, because {cause} (site status)")?;
            }
            reported = obstacle;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Returns the work that is left for each group.
fn parts(now: &ClusterSnapshot) -> Vec<Part> {
    let topology = &now.topology;
    let switching = topology.switching_groups();
    let groups = topology.groups.values().zip(topology.standbys_wanted());
    let parts = groups.filter_map(|(group, (id, wanted))| {
        let (site, copies) = if switching.contains(&id) {
            (topology.sites.destination(), group.voters().len())
        } else if now.standby(id).is_current() && group.filled_standbys().len() >= wanted {
            return None;
        } else {
            (topology.sites.standby.as_deref()?, wanted)
        };
        let there: Vec<_> =
            group.members().filter(|(_, node)| topology.site_of(*node) == Some(site)).collect();
        Some(Part {
            name: format!("group {}", id.0),
            bytes: now.size(id) * copies as u64,
            copied: there
                .iter()
                .filter_map(|(replica, node)| now.replica(*node, *replica)?.content_bytes)
                .sum(),
            begun: !there.is_empty(),
        })
    });
    parts.collect()
}
