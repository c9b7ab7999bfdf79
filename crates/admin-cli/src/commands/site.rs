//! `facteur site`.

mod status;
mod takeover;

use clap::{Args, Subcommand};
use cluster_state::Standby;
use mailstore::GroupId;
use topology::{Command, FeatureLevel, SiteChange};

use super::layout::WaitArguments;
use super::node::POLL_INTERVAL;
use super::quorum::{self, ForceArguments};
use crate::arguments::consent::{Answer, ConsentArguments};
use crate::cluster_service::{ClusterService, Services};
use crate::console::Console;
use crate::error::CliError;
use crate::output::progress::{Part, Progress};
use crate::output::{Format, confirm};
use crate::snapshot::ClusterSnapshot;

/// Subcommands of `site`.
#[derive(Clone, Debug, Subcommand)]
pub enum SiteCommand {
    /// Show the sites and what a loss of the primary site would lose; exit with 75 if the second site is not filled, is behind, or is being switched over
    Status,
    /// Give every group a standby on the nodes with this `cluster.site`, and wait until they are filled
    Add {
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
        SiteCommand::Add { site, wait } => (SiteChange::Add(site.name.clone()), !wait.no_wait),
        SiteCommand::Switchover { site, wait, .. } => {
            (SiteChange::SwitchOver(site.name.clone()), !wait.no_wait)
        }
        SiteCommand::Remove { site, .. } => (SiteChange::Remove(site.name.clone()), false),
    };
    if snapshot.topology.feature_level < FeatureLevel::IDENTITIES {
        return Err(CliError::InvalidState(
            "a second site needs `facteur cluster finalize-upgrade`",
        ));
    }
    let submitted = Command::ChangeSites(change.clone());
    snapshot.check_command(&submitted, None)?;
    obtain_consent(command, &snapshot, console)?;
    let applied = quorum::submit(submitted, ForceArguments { force: false }, service).await?;
    if wait {
        await_completion(&change, applied.epoch, service, console).await?;
    }
    let sentence = match (&change, wait) {
        (SiteChange::Add(site), true) => format!("Site {site} is filled, and receives all changes."),
        (SiteChange::Add(site), false) => {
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
    };
    confirm(format, console, &sentence)
}

fn obtain_consent(
    command: &SiteCommand,
    snapshot: &ClusterSnapshot,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    match command {
        SiteCommand::Switchover {
            site: SiteArgument { name },
            consent,
            ..
        } if *name != snapshot.topology.sites.primary => {
            let what = format!(
                "All voters will move to site {name}. Until they have, a failure of the link stops some accounts."
            );
            consent.obtain(console.prompt, &what, Answer::Given(name))
        }
        SiteCommand::Remove {
            site: SiteArgument { name },
            consent,
        } => {
            let what = format!("The copy of all mail in site {name} will be erased.");
            consent.obtain(console.prompt, &what, Answer::Open(name))
        }
        SiteCommand::Finish {
            site: SiteArgument { name },
            give_up_groups,
            consent,
        } => {
            if snapshot.topology.sites.former.as_ref() != Some(name) {
                return Err(CliError::InvalidState(
                    "no takeover has replaced a site of this name; see `facteur site status`",
                ));
            }
            let mut what = format!(
                "Mail that only site {name} has may no longer be salvageable, because its offloaded part may be deleted."
            );
            let lost = Vec::from_iter(snapshot.topology.sites.reconciliation.lost.iter().copied());
            if let Some(groups) = cluster_state::format_groups(&lost) {
                if !give_up_groups {
                    return Err(CliError::InvalidState(
                        "a group is still being restored; wait for `facteur site status` to succeed, or add --give-up-groups if its backup is lost",
                    ));
                }
                what += &format!(
                    "\nThe restore of {groups} has not finished. If there is no backup to read, those accounts are given up, and their mail bounces."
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

/// Waits until every group has its voters in the primary site, and a current standby.
async fn await_completion(
    change: &SiteChange,
    epoch: topology::Epoch,
    service: &dyn ClusterService,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    writeln!(
        console.errors,
        "Ctrl-C only stops the progress display; rerun the command to resume it"
    )?;
    let (mut progress, mut reported) = (Progress::begin("groups", console), None);
    loop {
        let now = ClusterSnapshot::take(service).await?;
        let holds = match change {
            SiteChange::SwitchOver(site) => now.topology.sites.primary == *site,
            other => now.topology.sites.contains(other.site()),
        };
        if now.topology.epoch >= epoch {
            if !holds {
                return Err(CliError::InvalidState(
                    "another command has reversed this one; see `facteur site status`",
                ));
            }
            let left: Vec<Part> = now
                .topology
                .groups
                .keys()
                .filter_map(|id| part(&now, *id))
                .collect();
            progress.show(&left, console)?;
            if left.is_empty() {
                progress.end();
                return Ok(());
            }
            let obstacle = now.obstacle_to_sites();
            if let Some(cause) = obstacle.as_ref().filter(|_| obstacle != reported) {
                writeln!(
                    console.errors,
                    "facteur: this may have to wait, because {cause} (site status)"
                )?;
            }
            reported = obstacle;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Returns the work that is left for a group.
fn part(now: &ClusterSnapshot, id: GroupId) -> Option<Part> {
    let (group, standby) = (now.topology.groups.get(&id)?, now.standby(id));
    let (name, size) = (format!("group {}", id.0), now.size(id));
    if !now.topology.is_switching(group) {
        return (!standby.is_current()).then(|| Part {
            name,
            bytes: size,
            copied: now.standby_bytes(id),
            begun: standby != Standby::Absent,
        });
    }
    let moved = group.members().filter(|(_, node)| !now.topology.is_remote(*node));
    let copied = moved.filter_map(|(replica, node)| now.replica(node, replica)?.content_bytes);
    Some(Part {
        name,
        bytes: size * group.voters().len() as u64,
        copied: copied.sum(),
        begun: group.change.is_some(),
    })
}
