//! `facteur repair`: reports damage in the Raft log and repairs it.

mod losses;
mod missing;

use admin_cli::{Answer, TerminalPrompt};
use data_dir::{DataDir, disk_path};
use host::exit::{Exit, Failure, OrExit};
use host::output;
use server::compose::rescue;
use server::options;
use wal::RepairPlan;

use crate::arguments::{RepairArguments, RepairPolicy, SettingsArguments};
use crate::commands;

/// Scans the log, and repairs it if `--apply` is given.
///
/// # Errors
///
/// Fails if the data directory is in use or on a disk error.
pub fn run(arguments: &SettingsArguments, repair: &RepairArguments) -> Result<(), Failure> {
    let settings = commands::load(arguments, None)?;
    let data = DataDir::existing(&settings)?;
    let missing = missing::find(&data, &settings)?;
    let plan = RepairPlan::prepare(data.disk(), disk_path("log"), options::storage::wal(&settings));
    let Some(plan) = plan.or_exit(Exit::Io, "log")? else {
        output::print(
            "the log is not damaged\nwhether it continues the snapshots is checked when the node starts\n",
        )?;
        return missing.settle(&data, &settings, repair);
    };
    let losses = losses::assess(&plan, &data, &settings);
    output::print(&losses.text)?;
    match repair.apply {
        None => Err(Failure::new(
            Exit::Data,
            "nothing was changed; repair with --apply keep-prefix or --apply drop-affected",
        )),
        Some(policy) => {
            let (loss, answer) = confirmation(policy);
            let agreed = repair.consent.obtain(&mut TerminalPrompt, loss, answer);
            agreed.or_exit(Exit::Usage, "repair")?;
            if matches!(policy, RepairPolicy::KeepPrefix) && !losses.only_in_tables.is_empty() {
                rescue::record_ahead(data.path(), &losses.only_in_tables).or_exit(Exit::Io, "repair")?;
            }
            plan.apply(policy.into()).or_exit(Exit::Io, "repair")?;
            output::print("the log was repaired\n")?;
            if settings.backup.destination.is_some() {
                output::print_error(
                    "note: if the backup has discarded entries, the server refuses to start until `facteur recover` has run",
                );
            }
            missing.settle(&data, &settings, repair)
        }
    }
}

/// Returns a policy's warning and the word that confirms it.
fn confirmation(policy: RepairPolicy) -> (&'static str, Answer<'static>) {
    match policy {
        RepairPolicy::KeepPrefix => (
            "The log of these groups will be cut at the damage. Do this only if no other node has more \
             entries of these groups.",
            Answer::Given("keep-prefix"),
        ),
        RepairPolicy::DropAffected => (
            "These groups will be dropped here and replicated from the other nodes. Do this only if \
             other nodes have them.",
            Answer::Given("drop-affected"),
        ),
    }
}

impl From<RepairPolicy> for wal::RepairPolicy {
    fn from(policy: RepairPolicy) -> Self {
        match policy {
            RepairPolicy::KeepPrefix => Self::KeepPrefix,
            RepairPolicy::DropAffected => Self::DropAffected,
        }
    }
}
