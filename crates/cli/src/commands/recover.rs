//! `facteur recover`: bootstraps a new cluster from the last surviving storage node.

use std::time::Duration;

use admin_cli::{Answer, TerminalPrompt};
use data_dir::DataDir;
use data_dir::completeness::{self, MissingPart};
use host::exit::{Exit, Failure, OrExit};
use host::output;
use mailstore::plural::counted;
use replicas::{Contradiction, Placement};
use server::Build;
use server::compose::original::{self, Witnessed};
use server::compose::{ProcessContext, last_node};
use settings::Settings;
use storage_node::{Recovery, RecoveryError};

use crate::arguments::{RecoverArguments, SettingsArguments};
use crate::commands;

const CLAIM_EFFECT: &str = "This cluster's mail becomes the newest state of the backup, and the later changes there expire.\nProceed only if a \
    copy has made them. If this node was reverted to a snapshot, they are real mail, and its UIDs would be assigned twice.";

/// Asks for confirmation and recovers. It is safe to rerun after an interruption.
///
/// # Errors
///
/// Fails if it is not confirmed, if the cluster still runs, or if some group has no replica on this node.
pub fn run(arguments: &SettingsArguments, recover: &RecoverArguments, build: &Build) -> Result<(), Failure> {
    let configured = commands::load(arguments, None)?;
    let settings = last_node::alone(configured.clone());
    let runtime = server::runtime(&settings)?;
    let data = DataDir::existing(&settings)?;
    if recover.claim_backup {
        return claim_backup(&ProcessContext::of(settings, data, build)?, recover);
    }
    // A recovery expects that the end of the log is lost.
    completeness::check(data.path(), &[MissingPart::Watermark])?;
    let context = ProcessContext::of(settings, data, build)?;
    let placement = last_node::placement(&context.data, &configured)?;
    let known = replicas::persisted_topology(&*context.data.disk()).ok().flatten();
    check_complete(
        &placement,
        known.as_ref().map(|known| server::compose::remedy(known, |node| node == placement.this).advice),
    )?;
    warn_of_awaited_nodes(&context);
    check_name(&placement, recover)?;
    let witnessed = runtime.block_on(Box::pin(ask_witnesses(&context, &configured, build, recover.force)))?;
    if recover.confirm.is_none() {
        let name = placement.name(placement.this).unwrap_or_default();
        let effect = loss(&placement, name) + effect_on_backup(recover, &witnessed);
        recover
            .consent
            .obtain(&mut TerminalPrompt, &effect, Answer::Open(name))
            .or_exit(Exit::Usage, "recover")?;
    }
    let renewed = runtime.block_on(Box::pin(force_single_node(
        &context,
        placement,
        witnessed,
        !recover.no_catch_up,
    )))?;
    // A backup destination that hangs may still occupy a thread.
    runtime.shutdown_background();
    let next = next_step(&context);
    if renewed == 0 && next.is_empty() {
        return output::print(&format!(
            "{} is now a single-node cluster, but it has no accounts. If another node holds the mail, do not start this one, which \
             would bounce that mail: move its data directory aside, and recover the other node.\n",
            context.name.as_str()
        ));
    }
    output::print(&format!(
        "{} is now a single-node cluster with {}. Start it as usual.\nNever \
         restart the other storage nodes with their old data. New nodes must start with empty data directories, and with this node in \
         `cluster.seeds`: otherwise they may bootstrap another cluster. Move their old directories aside, since those may have the last mail.\n{next}",
        context.name.as_str(),
        counted(renewed, "account")
    ))
}

/// Overrules the finding that the cluster was rolled back, which a copy causes by writing to the backup while the cluster is stopped.
fn claim_backup(context: &ProcessContext, recover: &RecoverArguments) -> Result<(), Failure> {
    let disk = context.data.disk();
    let recorded = replicas::recorded_contradiction(&*disk).or_exit(Exit::Data, "recover")?;
    if let Some(other) = recorded.filter(|recorded| *recorded != Contradiction::RolledBack) {
        return Err(Failure::new(Exit::Config, format!("cannot claim the backup: {other}")));
    }
    let agreed = recover.consent.obtain(&mut TerminalPrompt, CLAIM_EFFECT, Answer::Open("claim"));
    agreed.or_exit(Exit::Usage, "recover")?;
    if !replicas::overrule_rollback(&*disk).or_exit(Exit::Io, "recover")? {
        let failure = Failure::new(
            Exit::Config,
            "cannot claim the backup: this node knows of no cluster at feature level 13",
        );
        return Err(failure.advise("give the cluster an empty backup destination, and run `facteur recover`"));
    }
    output::print(
        "This node will claim the backup. Repeat the command on the other storage nodes, and then start them all. If the copy has also used \
         the bucket of offloaded mail, run `facteur backup claim` afterwards.\n",
    )
}

/// Returns the line that leads into the catch-up, if one may be needed.
fn next_step(context: &ProcessContext) -> String {
    let known = context.known.get();
    let forks: Vec<_> =
        known.iter().flat_map(|known| known.backup.forks.values()).flat_map(|forks| forks.values()).collect();
    if forks.is_empty() {
        return String::new();
    }
    let has = if forks.iter().any(|fork| fork.point().is_some()) { "has" } else { "may have" };
    let action = if known.as_ref().is_some_and(|known| known.backup.job.is_enabled()) {
        "it merges them, and `facteur doctor` shows that catch-up"
    } else {
        "get them back with `facteur backup catch-up`"
    };
    format!(
        "The backup {has} later changes. Once the node runs and reaches the backup, {action}. Until then, mail for unknown addresses in known domains is deferred.\n"
    )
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
fn check_complete(placement: &Placement, remedy: Option<String>) -> Result<(), Failure> {
    let missing: Vec<String> = placement.elsewhere().map(|group| group.0.to_string()).collect();
    if missing.is_empty() {
        return Ok(());
    }
    let missing = missing.join(", ");
    let line = format!("this node has no replica of groups {missing}: their mail would be lost");
    Err(Failure::new(Exit::Data, line).advise(remedy.unwrap_or_else(|| {
        "use `facteur salvage --to DIR` to export the mail from each surviving node".to_owned()
    })))
}

fn check_name(placement: &Placement, recover: &RecoverArguments) -> Result<(), Failure> {
    let name = placement.name(placement.this).unwrap_or_default();
    if recover.confirm.as_ref().is_some_and(|confirmed| confirmed != name) {
        return Err(Failure::new(
            Exit::Usage,
            format!("not confirmed: this node is {name}; nothing was changed"),
        ));
    }
    Ok(())
}

fn effect_on_backup(recover: &RecoverArguments, witnessed: &Witnessed) -> &'static str {
    if recover.no_catch_up {
        "\nLater changes in the backup will be discarded, with their mail."
    } else if witnessed.last_group.is_some() {
        "\nLater changes in the backup will be merged, and are not lost."
    } else {
        ""
    }
}

fn loss(placement: &Placement, name: &str) -> String {
    let others: Vec<&str> = placement
        .nodes
        .iter()
        .filter(|(node, _)| **node != placement.this)
        .map(|(_, node)| node.name.as_str())
        .collect();
    if others.is_empty() {
        return format!(
            "{name} will continue from the data that it has now.\nEvery mailbox gets a new UIDVALIDITY, so clients will download their \
             mail again.\nProceed only if no other copy of this server runs."
        );
    }
    format!(
        "{name} will continue without {others}, which will be removed permanently.\nWrites that they \
         acknowledged and {name} did not receive are lost: usually those just before the failure,\nbut \
         all since {name} failed if it failed first. Unacknowledged writes may appear.\nEvery mailbox \
         gets a new UIDVALIDITY, so clients will download their mail again.\nProceed only if the other \
         nodes will never run again with their old data.",
        others = others.join(" and "),
    )
}

/// Returns what the witnesses know. Unless forced, fails if the cluster still runs.
async fn ask_witnesses(
    context: &ProcessContext,
    configured: &Settings,
    build: &Build,
    force: bool,
) -> Result<Witnessed, Failure> {
    let disk = context.data.disk();
    let mut witnessed = Witnessed { is_overruled: force, ..Witnessed::default() };

    // A recovery depends on neither file.
    if let Ok(Some(Contradiction::Superseded(takeover))) = replicas::recorded_contradiction(&*disk) {
        witnessed.takeover = takeover;
    }
    let Ok(Some(known)) = replicas::persisted_topology(&*disk) else {
        output::print_error(
            "warning: this node does not know its cluster's ID, so it cannot check whether that still runs",
        );
        return Ok(witnessed);
    };
    witnessed.ask_nodes(configured, &context.data, build, &known).await;
    let announce_wait = |time: Duration| {
        output::print_error(&format!(
            "waiting up to {} seconds for a node that still uses the backup",
            time.as_secs()
        ));
    };
    let should_wait = !force && witnessed.signs_of_life.is_empty();
    witnessed.ask_backup(configured, &known, should_wait.then_some(&announce_wait)).await;
    for witness in &witnessed.unasked {
        output::print_error(&format!("warning: failed to ask {witness}"));
    }
    if force || witnessed.signs_of_life.is_empty() {
        return Ok(witnessed);
    }
    let line =
        format!("the cluster is still running: {}; nothing was changed", witnessed.signs_of_life.join(", "));
    Err(Failure::new(Exit::TemporaryFailure, line).advise(
        "stop its storage nodes first. To rehearse on a copy, cut the copy off from them and from the backup destination, and keep \
         it so. With --force, the recovery stops those nodes permanently",
    ))
}

async fn force_single_node(
    context: &ProcessContext,
    placement: Placement,
    witnessed: Witnessed,
    catches_up: bool,
) -> Result<u64, Failure> {
    let (storage, _, takeover) =
        last_node::start(context, placement, consensus::GapPolicy::Refuse, &witnessed).await?;
    let recovery = Recovery {
        takeover,
        last_group: witnessed.last_group,
        is_forced: witnessed.is_overruled,
        catches_up,
        reaches_backup: witnessed.has_asked_backup,
    };
    let renewed = match storage.node.recover(&storage.replicas, recovery).await {
        Ok(recovered) => {
            if let Some(cause) = recovered.comparison_failure {
                output::print_error(&format!(
                    "warning: failed to compare this node with its backup: {cause}"
                ));
            }
            Ok(recovered.accounts)
        }
        Err(RecoveryError::Topology(error)) => Err(error).or_exit(Exit::Software, "topology"),
        Err(RecoveryError::Accounts(error)) => Err(error).or_exit(Exit::Software, "accounts"),
        Err(RecoveryError::Finish(error)) => Err(error).or_exit(Exit::Io, "recover"),
    };
    storage.close().await;
    // Otherwise the started node first asks there whether the original still runs.
    let may_publish = witnessed.has_asked_backup || witnessed.is_overruled;
    if let Some(known) = context.known.get()
        && renewed.is_ok()
        && may_publish
        && let Err(cause) = original::record_takeover(&context.settings, &known, takeover).await
    {
        output::print_error(&format!(
            "warning: failed to record the recovery at the backup destination: {cause}"
        ));
    }
    renewed
}
