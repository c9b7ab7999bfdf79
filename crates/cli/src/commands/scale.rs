//! `facteur check-scale`: the Helm chart's hook, which refuses a replica count that would stop a member of the cluster.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use data_dir::DataDir;
use host::exit::{Exit, Failure};
use host::output;
use server::Build;
use server::compose::{ProcessContext, members};
use settings::Settings;
use topology::{NodeState, Topology};

use crate::arguments::SettingsArguments;
use crate::commands;

/// Checks that the site of the nodes with these numbers has no member with a higher one.
///
/// # Errors
///
/// Fails only if a node reports such a member. An outage must not block its own repair.
pub fn run(arguments: &SettingsArguments, kept: &RangeInclusive<u64>, build: &Build) -> Result<(), Failure> {
    let dropped = match ask(commands::load(arguments, None)?, build) {
        Ok(known) => dropped(&known, kept).join(", "),
        Err(failure) => {
            output::print_error(&format!(
                "warning: the replica count is not checked: {}",
                failure.lines().join("; ")
            ));
            return Ok(());
        }
    };
    if dropped.is_empty() {
        return output::print("The replica count keeps every member of the cluster.\n");
    }
    let line = format!(
        "storage.replicas: this would stop {dropped}, which the cluster still counts on; nothing was changed"
    );
    Err(Failure::new(Exit::Config, line).advise(
        "keep the present count, or first run `facteur node decommission NAME --reuse-name` for each of them",
    ).advise("if this refused a rollback by Helm, the release stays in pending-rollback and refuses upgrades; to keep the nodes, run `helm rollback` to the failed revision"))
}

fn ask(settings: Settings, build: &Build) -> Result<std::sync::Arc<Topology>, Failure> {
    let runtime = server::runtime(&settings)?;
    let data = DataDir::open(&settings)?;
    let context = ProcessContext::of(settings, data, build)?;
    let known = runtime.block_on(Box::pin(members::ask_seeds(&context)));
    // A name lookup may still occupy a thread.
    runtime.shutdown_background();
    known?.ok_or_else(|| Failure::new(Exit::Unavailable, "no storage node answers"))
}

fn dropped<'a>(known: &'a Topology, kept: &RangeInclusive<u64>) -> Vec<&'a str> {
    let members = known.nodes.values().filter(|node| node.state != NodeState::Lost);
    let numbered: Vec<_> = members
        .filter_map(|node| Some((node.name.strip_prefix("node-")?.parse::<u64>().ok()?, node)))
        .collect();
    // The other site's release has the other numbers.
    let site = numbered.iter().find(|(number, _)| kept.contains(number)).map(|(_, node)| &node.site);
    let higher = numbered.iter().filter(|(number, node)| number > kept.end() && Some(&node.site) == site);
    let by_number: BTreeMap<_, _> = higher.map(|(number, node)| (number, node.name.as_str())).collect();
    by_number.into_values().collect()
}
