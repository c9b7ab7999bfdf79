//! `facteur node`.

use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum};
use cluster_state::{Counting, Refusal};
use mailstore::GroupId;
use mailstore::ids::NodeId;
use mailstore::plural::counted;
use topology::{Command, EnrolmentStep, Group, NodeState, Rejection, Topology};

use super::layout::{WaitArguments, check_moves};
use super::quorum::{self, Disruption, ForceArguments};
use crate::arguments::consent::{Answer, ConsentArguments};
use crate::cluster_service::ClusterService;
use crate::console::Console;
use crate::error::CliError;
use crate::output::progress::{Part, Progress};
use crate::output::{Format, confirm};
use crate::snapshot::{ClusterSnapshot, known, named};

/// Interval between progress polls.
pub(super) const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Whoever has a removed node's disk could issue certificates.
const WIPE_ADVICE: &str = "Its disk may hold the CA's key: wipe it, or rotate the CA.";

const JOIN_INSTRUCTIONS: &str = "\
To add a storage node, run `facteur node invite HOST` here, and `facteur join` on the new machine.
If no storage node has the cluster's ca.key, start the new node with an empty data directory as follows.

1. Change to the directory that has the cluster's ca.key, and issue the node's certificate:
     facteur pki issue storage node-NUMBER --directory .
2. Copy /etc/facteur/facteur.toml from an existing storage node to the new machine, with the files that it names, such
   as a passwd-file, keys and Sieve scripts: storage nodes need the same settings. Copy these into its `tls.ca_dir`:
     ca.pem cluster.secret storage-node-NUMBER.pem storage-node-NUMBER.key
3. Change these settings in the copy, and any others that name the old machine:
     [server]
     roles = [\"storage\"]
     [cluster]
     node_id = NUMBER
     nodes = []
     seeds = [SEEDS]
     advertise = \"HOST:7700\"    # address that the other nodes connect to
     zone = \"RACK\"              # failure domain (optional)
     # site = \"SITE\"            # required outside the primary site, which is PRIMARY
     [listen]
     rpc = [\"0.0.0.0:7700\"]
4. Start the new node:
     facteur config check --config /etc/facteur/facteur.toml
     facteur serve --config /etc/facteur/facteur.toml
5. Here, with the same options as this command, wait for the node and move replicas to it:
     facteur node add --wait node-NUMBER
     facteur layout apply
";

/// Subcommands of `node`.
#[derive(Clone, Debug, Subcommand)]
pub enum NodeCommand {
    /// Print an invitation, with which one machine can run `facteur join` within an hour
    Invite(InviteArguments),
    /// Stop renewing the certificates of a mail host or a storage node, and withdraw its invitation
    Refuse {
        #[command(flatten)]
        node: NodeArgument,
        /// Renew them again
        #[arg(long)]
        undo: bool,
    },
    /// Print the steps for adding a storage node, or wait for one to join
    Add {
        /// Wait until the node with this name has joined
        #[arg(long, value_name = "NAME")]
        wait: Option<String>,
    },
    /// Stop placing new replicas on a node
    Cordon(NodeArgument),
    /// Return a node to service after `cordon`, `drain` or `decommission`, or allow a removed node to rejoin
    Uncordon(NodeArgument),
    /// Move all leadership off a node for maintenance, and wait for completion
    Drain {
        #[command(flatten)]
        node: NodeArgument,
        #[command(flatten)]
        wait: WaitArguments,
        #[command(flatten)]
        force: ForceArguments,
    },
    /// Move a node's replicas to other nodes, then remove it from the cluster
    Decommission(DecommissionArguments),
    /// Declare a node's disk permanently lost, so that its replicas are rebuilt on other nodes
    Replace {
        #[command(flatten)]
        node: NodeArgument,
        #[command(flatten)]
        consent: ConsentArguments,
        #[command(flatten)]
        force: ForceArguments,
    },
}

/// Arguments of `node invite`.
#[derive(Clone, Debug, Args)]
pub struct InviteArguments {
    /// Name of a mail host, or the address at which the others reach a storage node; its port defaults to 7700
    #[arg(value_name = "HOST[:PORT]")]
    pub host: String,
    /// What the machine is to run
    #[arg(long, value_enum, default_value_t = MachineRole::Storage)]
    pub role: MachineRole,
    /// Failure domain of the storage node, such as its rack
    #[arg(long, value_name = "ZONE")]
    pub zone: Option<String>,
    /// Data centre of the storage node, if that is not the primary site
    #[arg(long, value_name = "SITE")]
    pub site: Option<String>,
    /// Number of the storage node, to reuse one that `node replace` has freed [default: an unused one]
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u64).range(1..=1_000_000))]
    pub node_id: Option<u64>,
    /// On a standalone server: the address at which the others will reach it [default: its host name, port 7700]
    #[arg(long, value_name = "HOST[:PORT]")]
    pub own_address: Option<String>,
    /// On a standalone server: its own failure domain
    #[arg(long, value_name = "ZONE")]
    pub own_zone: Option<String>,
    /// Whether a standalone server asks before it opens the cluster's port.
    #[command(flatten)]
    pub consent: ConsentArguments,
}

/// What an invited machine runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum MachineRole {
    /// A storage node
    Storage,
    /// A proxy and an LMTP server
    Mail,
}

/// Arguments of `node decommission`.
#[derive(Clone, Debug, Args)]
pub struct DecommissionArguments {
    #[command(flatten)]
    node: NodeArgument,
    #[command(flatten)]
    wait: WaitArguments,
    #[command(flatten)]
    consent: ConsentArguments,
    #[command(flatten)]
    reuse: ReuseArguments,
    #[command(flatten)]
    force: ForceArguments,
}

/// The node that a command operates on.
#[derive(Clone, Debug, Args)]
pub struct NodeArgument {
    /// Node name
    #[arg(value_name = "NAME")]
    pub(crate) name: String,
}

/// Whether the name of a removed node may be reused.
#[derive(Clone, Copy, Debug, Args)]
pub struct ReuseArguments {
    /// Allow a new node with this name to join automatically; this also admits anyone who has the old node's
    /// certificate
    #[arg(long)]
    pub(crate) reuse_name: bool,
}

pub(crate) async fn run(
    command: &NodeCommand,
    format: Format,
    service: &dyn ClusterService,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    match command {
        NodeCommand::Invite(_) => {
            Err(CliError::InvalidState("only the `facteur` binary can run `node invite`"))
        }
        NodeCommand::Refuse { node, undo } => {
            let sentence = refuse(&node.name, *undo, service).await?;
            confirm(format, console, &sentence)
        }
        NodeCommand::Add { wait: None } => print_join_instructions(service, console).await,
        NodeCommand::Add { wait: Some(name) } => await_node(name, format, service, console).await,
        NodeCommand::Cordon(node) => {
            set_state(&node.name, NodeState::Cordoned, service).await?;
            confirm(format, console, &format!("{} is cordoned and accepts no new replicas.", node.name))
        }
        NodeCommand::Uncordon(node) => {
            let sentence = uncordon(&node.name, service).await?;
            confirm(format, console, &sentence)
        }
        NodeCommand::Drain { node, wait, force } => {
            let id = named(&known(service).await?, &node.name)?;
            quorum::require(Disruption::Drain(id), *force, service, console).await?;
            quorum::submit(Command::SetNodeState(id, NodeState::Drained), *force, service).await?;
            drain(id, &node.name, *wait, format, service, console).await
        }
        NodeCommand::Decommission(arguments) => decommission(arguments, format, service, console).await,
        NodeCommand::Replace { node, consent, force } => {
            replace(&node.name, *consent, *force, format, service, console).await
        }
    }
}

async fn print_join_instructions(
    service: &dyn ClusterService,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let topology = known(service).await?;
    let seeds =
        topology.nodes.values().filter(|node| node.state == NodeState::Active && !node.address.is_empty());
    let seeds: Vec<String> = seeds.map(|node| format!("{:?}", node.address)).collect();
    if seeds.is_empty() {
        return Err(CliError::InvalidState(
            "no active node advertises an address; `facteur node invite HOST` turns this server into a cluster",
        ));
    }
    write!(
        console.output,
        "{}",
        JOIN_INSTRUCTIONS
            .replace("NUMBER", &topology.unused_node_number().to_string())
            .replace("PRIMARY", &topology.sites.primary)
            .replace("SEEDS", &seeds.join(", "))
    )?;
    Ok(())
}

/// Refuses a name further certificates, or undoes that. Returns the message to print.
async fn refuse(name: &str, undo: bool, service: &dyn ClusterService) -> Result<String, CliError> {
    let topology = known(service).await?;
    let enrolment = &topology.enrolment;
    if undo {
        if !enrolment.refused.contains(name) {
            return Err(CliError::InvalidState("this name is not refused"));
        }
        service.submit(Command::Enrol(EnrolmentStep::Allow(name.to_owned()))).await??;
        return Ok(format!("{name} gets certificates again."));
    }
    service.submit(Command::Enrol(EnrolmentStep::Refuse(name.to_owned()))).await??;
    let is_known = enrolment.mail_hosts.contains(name)
        || enrolment.invitations.contains_key(name)
        || enrolment.refused.contains(name)
        || topology.node_named(name).is_some();
    let doubt = if is_known { "" } else { " No machine has joined under this name, so check its spelling." };
    Ok(format!(
        "{name} gets no more certificates. Those that it has work until they expire, or until you rotate the CA.{doubt}"
    ))
}

async fn await_node(
    name: &str,
    format: Format,
    service: &dyn ClusterService,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let mut announced = false;
    loop {
        let snapshot = ClusterSnapshot::take(service).await?;
        if let Some((id, _)) = snapshot.topology.node_named(name)
            && snapshot.is_reachable(id)
        {
            if let Some(mismatch) = snapshot.settings_mismatch(id) {
                return Err(Refusal::Misconfigured { mismatch }.into());
            }
            return confirm(format, console, &format!("{name} has joined as node {id}."));
        }
        if !announced {
            writeln!(console.errors, "waiting for {name}; Ctrl-C only stops waiting")?;
            announced = true;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

async fn set_state(name: &str, state: NodeState, service: &dyn ClusterService) -> Result<(), CliError> {
    let id = named(&known(service).await?, name)?;
    service.submit(Command::SetNodeState(id, state)).await??;
    Ok(())
}

/// Returns a node to service, or allows a removed node's name to rejoin. Returns the message to print.
async fn uncordon(name: &str, service: &dyn ClusterService) -> Result<String, CliError> {
    if known(service).await?.blocked_nodes.contains(name) {
        allow_rejoin(name, service).await?;
        return Ok(format!("{name} may join again, with an empty data directory."));
    }
    set_state(name, NodeState::Active, service).await?;
    Ok(format!("{name} is back in service."))
}

async fn drain(
    id: NodeId,
    name: &str,
    wait: WaitArguments,
    format: Format,
    service: &dyn ClusterService,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    if wait.no_wait {
        return confirm(format, console, &format!("Draining {name}."));
    }
    let mut progress = Progress::begin("leaderships transferred", console);
    loop {
        let snapshot = ClusterSnapshot::take(service).await?;
        let groups = snapshot.topology.groups.iter();
        // A group's only voter must remain its leader.
        let others = groups.filter(|(_, group)| group.voters().len() > 1);
        let led =
            others.filter(|(group, _)| snapshot.leader(**group).is_some_and(|(leader, _)| leader == id));
        let led: Vec<_> = led.collect();
        for (group, known) in &led {
            // Any voter can lead; a failed transfer is retried in the next round.
            if let Some(to) = successor(&snapshot, **group, known, id) {
                drop(service.transfer_leader(**group, to).await);
            }
        }
        let remaining: Vec<Part> = led
            .iter()
            .map(|(group, _)| Part { name: format!("group {}", group.0), bytes: 0, copied: 0, begun: false })
            .collect();
        progress.show(&remaining, console)?;
        if remaining.is_empty() {
            progress.end();
            let risk = snapshot.check_quorum(Disruption::Drain(id), Counting::UpToDate);
            if let Err(Refusal::QuorumAtRisk { groups, .. }) = risk {
                writeln!(
                    console.errors,
                    "facteur: do not stop {name} yet: too few other voters of {groups} are up to date (cluster status)"
                )?;
            }
            return confirm(
                format,
                console,
                &format!("{name} is drained: it leads no group that another node can lead."),
            );
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Chooses the node that takes over a group's leadership.
fn successor(snapshot: &ClusterSnapshot, id: GroupId, group: &Group, from: NodeId) -> Option<NodeId> {
    let topology = &snapshot.topology;
    let preferred =
        topology.preferred_leaders().get(&id).and_then(|replica| group.replicas.get(replica).copied());
    let voters = group.voters().into_values();
    let reachable_nodes =
        preferred.into_iter().chain(voters).filter(|node| *node != from).filter_map(|node| {
            let report = snapshot.reports.get(&node)?;
            report.reachable.then_some((report.disk_at_reserve, node))
        });
    // Ties go to the first candidate.
    reachable_nodes.min_by_key(|(disk_at_reserve, _)| *disk_at_reserve).map(|(_, node)| node)
}

async fn decommission(
    arguments: &DecommissionArguments,
    format: Format,
    service: &dyn ClusterService,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let DecommissionArguments { ref node, wait, consent, reuse, force } = *arguments;
    let name = node.name.as_str();
    let snapshot = ClusterSnapshot::take(service).await?;
    let id = named(&snapshot.topology, name)?;
    let others = snapshot.others_usable(id);
    if others == 0 {
        return Err(Refusal::LastNode.into());
    }
    let wanted = usize::try_from(snapshot.topology.voters).unwrap_or(usize::MAX);
    if others < wanted {
        writeln!(
            console.errors,
            "facteur: the remaining nodes can host only {others} of {wanted} voters per group"
        )?;
    }
    let leaves_already = snapshot.topology.nodes.get(&id).map(|node| node.state) == Some(NodeState::Leaving);
    if !leaves_already {
        quorum::require(Disruption::Decommission(id), force, service, console).await?;
        let loss = format!(
            "{name} will be removed from the cluster once its replicas have moved; its data directory \
             can never be used again."
        );
        consent.obtain(console.prompt, &loss, Answer::Given(name))?;
    }
    let begun = quorum::submit(Command::SetNodeState(id, NodeState::Leaving), force, service).await?;
    if wait.no_wait {
        let sentence =
            format!("Decommissioning {name}; rerun the command without --no-wait to complete the removal.");
        return confirm(format, console, &sentence);
    }
    writeln!(
        console.errors,
        "Ctrl-C only stops the progress display; rerun the command to resume it and complete the removal \
         of {name}"
    )?;
    await_empty(id, &begun, service, console).await?;
    match service.submit(Command::ForgetNode(id)).await? {
        // A concurrent invocation may already have removed it.
        Ok(_) | Err(Rejection::NoSuchNode) => {}
        Err(rejection) => return Err(rejection.into()),
    }
    let next = if reuse.reuse_name {
        allow_rejoin(name, service).await?;
        "A new node may reuse its name.".to_owned()
    } else {
        format!("A node with this name cannot join until you run `facteur node uncordon {name}`.")
    };
    let sentence = format!("{name} is no longer part of the cluster; stop it. {WIPE_ADVICE} {next}");
    confirm(format, console, &sentence)
}

/// Allows the next node with this name to join automatically.
async fn allow_rejoin(name: &str, service: &dyn ClusterService) -> Result<(), CliError> {
    service.submit(Command::AdmitNode(name.to_owned())).await??;
    Ok(())
}

async fn await_empty(
    id: NodeId,
    begun: &topology::CommandApplied,
    service: &dyn ClusterService,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let mut progress = Progress::begin("replicas moved", console);
    let mut reported = None;
    loop {
        let snapshot = ClusterSnapshot::take(service).await?;
        if snapshot.topology.epoch >= begun.epoch {
            snapshot.check_leaving(id)?;
        }
        let remaining = replicas_left(&snapshot, id);
        let obstacle = snapshot.obstacle_to_leaving(id);
        if obstacle.is_none() {
            progress.show(&remaining, console)?;
        }
        if remaining.is_empty() {
            progress.end();
            return Ok(());
        }
        let observed = snapshot.observed();
        if snapshot.pending_changes(&observed).is_empty() {
            let blocked = snapshot.pending_changes(&observed.ignoring_space());
            check_moves(&snapshot, &snapshot, &blocked)?;
        }
        if obstacle != std::mem::replace(&mut reported, obstacle)
            && let Some(obstacle) = obstacle
        {
            // The pause would distort the rate.
            std::mem::replace(&mut progress, Progress::begin("replicas moved", console)).end();
            writeln!(console.errors, "facteur: waiting, because {} (doctor)", snapshot.describe(obstacle))?;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

fn replicas_left(snapshot: &ClusterSnapshot, id: NodeId) -> Vec<Part> {
    let replicas = snapshot.topology.replicas_on(id);
    let part = |(group, replica)| {
        let known = snapshot.topology.groups.get(&group);
        let change = known.and_then(|known| known.change);
        let begun = change.is_some_and(|change| change.leaving() == Some(replica));
        Part {
            name: format!("group {}", group.0),
            bytes: snapshot.size(group),
            copied: if begun { snapshot.copied(group) } else { 0 },
            begun,
        }
    };
    replicas.map(part).collect()
}

async fn replace(
    name: &str,
    consent: ConsentArguments,
    force: ForceArguments,
    format: Format,
    service: &dyn ClusterService,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let topology = known(service).await?;
    let id = named(&topology, name)?;
    let count = topology.replicas_on(id).count();
    let replicas = counted(count, "replica");
    let loss = format!(
        "{name} and its {replicas} will be declared permanently lost; its data directory can never \
         be used again. Do this only if its disk is really gone."
    );
    quorum::require(Disruption::Replace(id), force, service, console).await?;
    let reports = service.report().await.unwrap_or_default();
    if reports.iter().any(|report| report.node == id && !report.diverged.is_empty()) {
        writeln!(
            console.errors,
            "facteur: {name} has diverged, and may have the only copy of some mail; run `facteur salvage` there before \
             you empty its disk"
        )?;
    }
    consent.obtain(console.prompt, &loss, Answer::Open(name))?;
    if !consent.yes {
        // Another node may have failed while the prompt was open, and this cannot be undone.
        quorum::require(Disruption::Replace(id), force, service, console).await?;
    }
    quorum::submit(Command::SetNodeState(id, NodeState::Lost), force, service).await?;
    // The usual next step is a new disk in the same machine.
    if let Err(error) = allow_rejoin(name, service).await {
        writeln!(
            console.errors,
            "facteur: failed to free the name for a new node ({}); run `facteur node uncordon {name}`",
            error.line()
        )?;
    }
    confirm(format, console, &lost_node_message(&topology, id, name, count))
}

fn lost_node_message(topology: &Topology, id: NodeId, name: &str, count: usize) -> String {
    let nodes = topology.nodes.iter();
    let takes = nodes.filter(|(node, known)| {
        **node != id && known.state == NodeState::Active && Some(&*known.site) == topology.site_of(id)
    });
    let wanted = if topology.is_remote(id) { 1 } else { topology.voters };
    let next = if takes.count() + 1 > usize::try_from(wanted).unwrap_or(usize::MAX) {
        "They are rebuilt on the other nodes in each group that still has a quorum"
    } else {
        "They will be rebuilt once another node joins (start one with an empty data directory; it \
             may have the same name)"
    };
    format!(
        "{name} is marked as lost, with {}. {next}, and the lost node is then removed \
         (layout watch, cluster members). {WIPE_ADVICE}",
        counted(count, "replica")
    )
}
