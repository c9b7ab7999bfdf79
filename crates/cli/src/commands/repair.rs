//! `facteur repair`: reports damage in the Raft log and repairs it.

mod missing;

use std::fmt::Write;

use admin_cli::{Answer, TerminalPrompt};
use data_dir::{DataDir, disk_path};
use host::exit::{Exit, Failure, OrExit};
use host::output;
use server::options;
use wal::{LossCertainty, RepairPlan};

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
    output::print(&described(&plan))?;
    match repair.apply {
        None => Err(Failure::new(
            Exit::Data,
            "nothing was changed; repair with --apply keep-prefix or --apply drop-affected",
        )),
        Some(policy) => {
            let (loss, answer) = confirmation(policy);
            let agreed = repair.consent.obtain(&mut TerminalPrompt, loss, answer);
            agreed.or_exit(Exit::Usage, "repair")?;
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
            "All entries after the damage will be discarded. Do this only if no other node has more \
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

fn described(plan: &RepairPlan) -> String {
    let mut text = String::new();
    // Writing to a string cannot fail.
    for damage in &plan.report().damages {
        let _ = writeln!(text, "damage: {damage}");
    }
    for damage in &plan.report().groups {
        let certainty = match damage.certainty {
            LossCertainty::Certain => "lost entries",
            LossCertainty::Possible => "may have lost entries",
        };
        let bound =
            |index: Option<wal::LogIndex>| index.map_or_else(|| "none".to_owned(), |index| index.to_string());
        let _ = writeln!(
            text,
            "{} {certainty}; last index before the damage: {}, highest after it: {}",
            damage.group,
            bound(damage.last_before),
            bound(damage.highest_after)
        );
    }
    text
}
