//! `facteur recover`: bootstraps a new cluster from the last surviving storage node.

use admin_cli::{Answer, TerminalPrompt};
use data_dir::DataDir;
use data_dir::completeness::{self, MissingPart};
use host::exit::{Exit, Failure, OrExit};
use host::output;
use mailstore::plural::counted;
use replicas::Placement;
use server::Build;
use server::compose::{ProcessContext, last_node};

use crate::arguments::{RecoverArguments, SettingsArguments};
use crate::commands;

/// Asks for confirmation and recovers. It is safe to rerun after an interruption.
///
/// # Errors
///
/// Fails if it is not confirmed, or if some group has no replica on this node.
pub fn run(arguments: &SettingsArguments, recover: &RecoverArguments, build: &Build) -> Result<(), Failure> {
    let configured = commands::load(arguments, None)?;
    let settings = last_node::alone(configured.clone());
    let runtime = server::runtime(&settings)?;
    let data = DataDir::existing(&settings)?;
    // A recovery expects that the end of the log is lost.
    completeness::check(data.path(), &[MissingPart::Watermark])?;
    let context = ProcessContext::of(settings, data, build)?;
    let placement = last_node::placement(&context.data, &configured)?;
    check_complete(&placement)?;
    warn_of_awaited_nodes(&context);
    confirm(&placement, recover)?;
    let renewed = runtime.block_on(Box::pin(force_single_node(&context, placement)))?;
    if renewed == 0 {
        return output::print(&format!(
            "{} is now a single-node cluster, but it has no accounts. If another node holds the mail, do not start this one, which \
             would bounce that mail: empty its data directory, and recover the other node.\n",
            context.name.as_str()
        ));
    }
    output::print(&format!(
        "{} is now a single-node cluster with {}. Stop the other storage nodes, then start it as usual.\nNever \
         restart them with their old data. New nodes must start with empty data directories, and with this node in \
         `cluster.seeds`: otherwise they may bootstrap another cluster.\n",
        context.name.as_str(),
        counted(renewed, "account")
    ))
}

/// Warns if this node may belong to a second cluster, which empty nodes have bootstrapped.
fn warn_of_awaited_nodes(context: &ProcessContext) {
    // A recovery does not depend on this file.
    let known = replicas::persisted_topology(&*context.data.disk()).ok().flatten();
    for node in known.iter().flat_map(|known| known.awaited_nodes()) {
        output::print_error(&format!(
            "warning: {} never joined this node's cluster. If it has data, it belongs to an earlier cluster: recover that node instead",
            node.name
        ));
    }
}

/// Refuses to abandon groups that only other nodes have.
fn check_complete(placement: &Placement) -> Result<(), Failure> {
    let missing: Vec<String> = placement.elsewhere().map(|group| group.0.to_string()).collect();
    if missing.is_empty() {
        return Ok(());
    }
    let missing = missing.join(", ");
    let line = format!("this node has no replica of groups {missing}: their mail would be lost");
    Err(Failure::new(Exit::Data, line)
        .advise("use `facteur salvage --to DIR` to export the mail from each surviving node"))
}

fn confirm(placement: &Placement, recover: &RecoverArguments) -> Result<(), Failure> {
    let name = placement.name(placement.this).unwrap_or_default();
    match &recover.confirm {
        Some(confirmed) if confirmed == name => Ok(()),
        Some(_) => Err(Failure::new(
            Exit::Usage,
            format!("not confirmed: this node is {name}; nothing was changed"),
        )),
        None => {
            let (loss, answer) = (loss(placement, name), Answer::Open(name));
            let agreed = recover.consent.obtain(&mut TerminalPrompt, &loss, answer);
            agreed.or_exit(Exit::Usage, "recover")
        }
    }
}

fn loss(placement: &Placement, name: &str) -> String {
    let others = placement
        .nodes
        .iter()
        .filter(|(node, _)| **node != placement.this);
    let others: Vec<&str> = others.map(|(_, node)| node.name.as_str()).collect();
    format!(
        "{name} will continue without {others}, which will be removed permanently.\nWrites that they \
         acknowledged and {name} did not receive are lost: usually those just before the failure,\nbut \
         all since {name} failed if it failed first. Unacknowledged writes may appear.\nEvery mailbox \
         gets a new UIDVALIDITY, so clients will download their mail again.\nProceed only if the other \
         nodes will never run again with their old data.",
        others = others.join(" and "),
    )
}

async fn force_single_node(context: &ProcessContext, placement: Placement) -> Result<u64, Failure> {
    let (storage, _) = last_node::start(context, placement, consensus::GapPolicy::Refuse).await?;
    let recovered = storage.replicas.force_single_voter().await;
    recovered.or_exit(Exit::Software, "topology")?;
    let renewed = storage.node.renew_uid_validity().await;
    let renewed = renewed.or_exit(Exit::Software, "accounts");
    storage.close().await;
    renewed
}
