//! `facteur group`.

use std::time::Duration;

use clap::Subcommand;
use mailstore::GroupId;
use mailstore::ids::{NodeId, ReplicaId};
use serde_json::{Value, json};
use tokio::time::Instant;
use topology::{ChangeReason, Command, Group, LayoutStep, NodeState, Topology};

use super::layout::{WaitArguments, change_layout};
use super::node::POLL_INTERVAL;
use super::quorum::{self, Disruption, ForceArguments};
use super::slots::{self, MoveSlotsArguments};
use super::text_index;
use crate::arguments::size::human;
use crate::cluster_error::ClusterError;
use crate::cluster_service::{ClusterService, Services};
use crate::console::Console;
use crate::error::{CliError, Exit};
use crate::output::list::write_array;
use crate::output::table::{Align, Column, TableWriter, write_fields};
use crate::output::{Format, confirm, json};
use crate::snapshot::{ClusterSnapshot, ReplicaChange, known, named};

/// How long a node may take to win the election that a leadership transfer starts.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(10);
const TRANSFER_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Subcommands of `group`.
#[derive(Clone, Debug, Subcommand)]
pub enum GroupCommand {
    /// List the Raft groups
    List,
    /// Show a group and its replicas
    Show {
        /// Group number
        #[arg(value_parser = parse_group)]
        group: GroupId,
    },
    /// Transfer a group's leadership to another node, and pin the group against balancing
    TransferLeader {
        /// Group number
        #[arg(value_parser = parse_group)]
        group: GroupId,
        /// Node that becomes the leader
        #[arg(long, value_name = "NODE")]
        to: String,
    },
    /// Return a group to balancing after `transfer-leader` or `move`
    Unpin {
        /// Group number
        #[arg(value_parser = parse_group)]
        group: GroupId,
    },
    /// Create a group; it stores no mail until slots are moved to it
    Add {
        #[command(flatten)]
        wait: WaitArguments,
    },
    /// Move slots, with all their accounts, from other groups to a group
    MoveSlots(MoveSlotsArguments),
    /// Cancel the slot moves in progress
    CancelMoves,
    /// Show the state of the full-text index on each replica
    ShowTextIndex {
        /// Group number (default: all groups)
        #[arg(value_parser = parse_group)]
        group: Option<GroupId>,
    },
    /// Discard and rebuild a group's full-text indexes; meanwhile searches are slower but return the same results
    RebuildTextIndex {
        /// Group number
        #[arg(value_parser = parse_group)]
        group: GroupId,
        /// Rebuild only on this node (default: every node that has an index)
        #[arg(long, value_name = "NODE")]
        on: Option<String>,
    },
    /// Start moving a replica to another node, and pin the group against balancing
    Move {
        /// Group number
        #[arg(value_parser = parse_group)]
        group: GroupId,
        /// Source node
        #[arg(long, value_name = "NODE")]
        from: String,
        /// Destination node
        #[arg(long, value_name = "NODE")]
        to: String,
        #[command(flatten)]
        force: ForceArguments,
    },
}

const COLUMNS: [Column; 7] = [
    ("GROUP", Align::Right),
    ("LEADER", Align::Left),
    ("TERM", Align::Right),
    ("VOTERS", Align::Left),
    ("SLOTS", Align::Right),
    ("MAIL", Align::Right),
    ("CHANGE", Align::Left),
];

const REPLICA_COLUMNS: [Column; 9] = [
    ("REPLICA", Align::Right),
    ("NODE", Align::Left),
    ("ROLE", Align::Left),
    ("TERM", Align::Right),
    ("LOGGED", Align::Right),
    ("COMMITTED", Align::Right),
    ("APPLIED", Align::Right),
    ("MISSING", Align::Right),
    ("MAIL", Align::Right),
];

pub(crate) async fn run(
    command: &GroupCommand,
    format: Format,
    services: Services<'_>,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let service = services.cluster;
    match command {
        GroupCommand::List => list(&ClusterSnapshot::take(service).await?, format, console),
        GroupCommand::Show { group } => show(&ClusterSnapshot::take(service).await?, *group, format, console),
        GroupCommand::TransferLeader { group, to } => {
            transfer(*group, to, service, console).await?;
            let sentence = format!("{to} now leads group {}.", group.0);
            confirm(format, console, &sentence)
        }
        GroupCommand::Unpin { group } => {
            change_layout(LayoutStep::Unpin(*group), service).await?;
            confirm(format, console, &format!("Balancing may move group {} again.", group.0))
        }
        GroupCommand::Add { wait } => add(*wait, format, service, console).await,
        GroupCommand::MoveSlots(arguments) => slots::move_slots(arguments, format, services, console).await,
        GroupCommand::CancelMoves => slots::cancel(format, service, console).await,
        GroupCommand::ShowTextIndex { group } => text_index::show(*group, format, services, console).await,
        GroupCommand::RebuildTextIndex { group, on } => {
            text_index::rebuild(*group, on.as_deref(), format, services, console).await
        }
        GroupCommand::Move { group, from, to, force } => {
            begin_move(*group, from, to, *force, service, console).await?;
            let sentence = format!(
                "Moving a replica of group {} from {from} to {to}; check progress with `facteur group \
                 show {0}`.",
                group.0
            );
            confirm(format, console, &sentence)
        }
    }
}

fn voters(snapshot: &ClusterSnapshot, group: &Group) -> Vec<String> {
    let voters = group.voters();
    voters.values().map(|node| snapshot.name(*node)).collect()
}

fn change(snapshot: &ClusterSnapshot, group: &Group) -> Option<String> {
    let change = group.change?;
    let name = |replica: Option<ReplicaId>| Some(snapshot.name(*group.replicas.get(&replica?)?));
    let mut words = vec![change.reason.as_str().to_owned()];
    words.extend(name(change.remove).map(|node| format!("from {node}")));
    words.extend(name(change.add).map(|node| format!("to {node}")));
    if change.abandoned {
        words.push("(being undone)".to_owned());
    }
    Some(words.join(" "))
}

fn group_value(snapshot: &ClusterSnapshot, id: GroupId, group: &Group) -> Value {
    let leader = snapshot.leader(id);
    json!({
        "group": id.0,
        "leader": leader.map(|(node, _)| snapshot.name(node)),
        "term": leader.map(|(_, replica)| replica.term),
        "voters": voters(snapshot, group),
        "slots": snapshot.topology.slots.count(id),
        "content_bytes": leader.and_then(|(_, replica)| replica.content_bytes),
        "change": change(snapshot, group),
        "pinned": snapshot.topology.layout.pinned.contains(&id),
    })
}

fn list(snapshot: &ClusterSnapshot, format: Format, console: &mut Console<'_>) -> Result<(), CliError> {
    if format == Format::Json {
        let groups = snapshot.topology.groups.iter();
        return write_array(groups.map(|(id, group)| group_value(snapshot, *id, group)), console);
    }
    let mut table = TableWriter::begin(console.output, COLUMNS);
    for (id, group) in &snapshot.topology.groups {
        let leader = snapshot.leader(*id);
        table.push([
            id.0.to_string(),
            leader.map_or_else(|| "none".to_owned(), |(node, _)| snapshot.name(node)),
            leader.map_or_else(String::new, |(_, replica)| replica.term.to_string()),
            voters(snapshot, group).join(", "),
            snapshot.topology.slots.count(*id).to_string(),
            snapshot.size_cell(*id),
            change(snapshot, group).unwrap_or_default(),
        ])?;
    }
    Ok(table.finish()?)
}

fn role(snapshot: &ClusterSnapshot, node: NodeId, replica: ReplicaId) -> &'static str {
    match snapshot.replica(node, replica) {
        Some(report) if report.leads => "leader",
        Some(report) if report.votes => "follower",
        Some(report) if snapshot.group(report.group).is_ok_and(|group| group.standby_on(node).is_some()) => {
            "standby"
        }
        Some(_) => "learner",
        None => "silent",
    }
}

fn replica_value(snapshot: &ClusterSnapshot, node: NodeId, replica: ReplicaId) -> Value {
    let report = snapshot.replica(node, replica);
    json!({
        "replica": replica.0,
        "node": snapshot.name(node),
        "role": role(snapshot, node, replica),
        "term": report.map(|report| report.term),
        "last_index": report.and_then(|report| report.last_index),
        "committed_index": report.and_then(|report| report.committed_index),
        "applied_index": report.and_then(|report| report.applied_index),
        "missing_blobs": report.and_then(|report| report.missing_blobs),
        "content_bytes": report.and_then(|report| report.content_bytes),
    })
}

fn show(
    snapshot: &ClusterSnapshot,
    id: GroupId,
    format: Format,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let group = snapshot.group(id)?;
    let replicas = group.members().map(|(replica, node)| (node, replica));
    if format == Format::Json {
        let mut value = group_value(snapshot, id, group);
        let replicas: Vec<Value> =
            replicas.map(|(node, replica)| replica_value(snapshot, node, replica)).collect();
        if let Some(members) = value.as_object_mut() {
            members.insert("replicas".to_owned(), Value::Array(replicas));
        }
        return Ok(json::write_value(console.output, &value)?);
    }
    let leader = snapshot.leader(id).map(|(node, _)| snapshot.name(node));
    let fields = [
        ("Group", id.0.to_string()),
        ("Leader", leader.unwrap_or_else(|| "none".to_owned())),
        ("Slots", snapshot.topology.slots.count(id).to_string()),
        ("Mail", snapshot.size_cell(id)),
        ("Change", change(snapshot, group).unwrap_or_else(|| "none".to_owned())),
    ];
    write_fields(console.output, &fields)?;
    writeln!(console.output)?;
    let mut table = TableWriter::begin(console.output, REPLICA_COLUMNS);
    for (node, replica) in replicas {
        table.push(replica_row(snapshot, node, replica))?;
    }
    Ok(table.finish()?)
}

fn replica_row(snapshot: &ClusterSnapshot, node: NodeId, replica: ReplicaId) -> [String; 9] {
    let report = snapshot.replica(node, replica);
    let number = |value: Option<u64>| value.map_or_else(|| "-".to_owned(), |value| value.to_string());
    [
        replica.0.to_string(),
        snapshot.name(node),
        role(snapshot, node, replica).to_owned(),
        number(report.map(|report| report.term)),
        number(report.and_then(|report| report.last_index)),
        number(report.and_then(|report| report.committed_index)),
        number(report.and_then(|report| report.applied_index)),
        number(report.and_then(|report| report.missing_blobs)),
        report.and_then(|report| report.content_bytes).map_or_else(|| "-".to_owned(), human),
    ]
}

async fn add(
    wait: WaitArguments,
    format: Format,
    service: &dyn ClusterService,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let diagnosis::ClusterState { topology, reports } = ClusterSnapshot::take(service).await?.0;
    let next = topology.next_group();
    let group = next.ok_or(CliError::InvalidState("the maximum number of groups has been reached"))?;
    let takes_more = |node: &NodeId| {
        let is_reachable = reports.get(node).is_some_and(|report| report.reachable);
        is_reachable && topology.nodes.get(node).map(|node| node.state) == Some(NodeState::Active)
    };
    let on =
        topology.primary_nodes().filter(takes_more).min_by_key(|node| topology.replicas_on(*node).count());
    let on = on.ok_or(CliError::InvalidState(
        "no node accepts new replicas; `facteur cluster members` shows their states",
    ))?;
    service.submit(Command::CreateGroup { group, on }).await??;
    let advice = format!("`facteur group move-slots {}` assigns it a share of the slots.", group.0);
    if wait.no_wait {
        let sentence = format!("Creating group {}. Once it has its replicas, {advice}", group.0);
        return confirm(format, console, &sentence);
    }
    writeln!(console.errors, "waiting for the replicas of group {}; Ctrl-C only stops waiting", group.0)?;
    while !is_fully_replicated(&known(service).await?, group) {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    confirm(format, console, &format!("Created group {}. {advice}", group.0))
}

/// Returns whether a group is bootstrapped and has as many voters as the others.
fn is_fully_replicated(topology: &Topology, id: GroupId) -> bool {
    let voters = |group: &Group| group.voters().len();
    let most = topology.groups.values().map(voters).max();
    let group = topology.groups.get(&id);
    group
        .is_some_and(|group| group.founder.is_none() && group.change.is_none() && Some(voters(group)) == most)
}

/// Transfers a group's leadership, and waits until the node leads.
async fn transfer(
    group: GroupId,
    to: &str,
    service: &dyn ClusterService,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let failed = |problem| replica_error(to, problem, group, Exit::TemporaryFailure);
    let snapshot = ClusterSnapshot::take(service).await?;
    let node = named(&snapshot.topology, to)?;
    let replica = snapshot.group(group)?.on(node);
    let replica = replica.and_then(|replica| snapshot.replica(node, replica));
    if !replica.is_some_and(|replica| replica.votes) {
        return Err(failed("has no reachable voter of"));
    }
    if snapshot.leader(group).is_none() {
        return Err(failed("cannot take over: there is no reachable leader of"));
    }
    let pin = Command::Layout(LayoutStep::PinLeader(group, node));
    snapshot.check_command(&pin, None)?;
    service.submit(pin).await??;
    note_pin(group, console)?;
    service.transfer_leader(group, node).await?;
    let deadline = Instant::now() + TRANSFER_TIMEOUT;
    while Instant::now() < deadline {
        let now = ClusterSnapshot::take(service).await?;
        if now.leader(group).is_some_and(|(leader, _)| leader == node) {
            return Ok(());
        }
        tokio::time::sleep(TRANSFER_POLL_INTERVAL).await;
    }
    Err(failed("did not become the leader of"))
}

fn note_pin(group: GroupId, console: &mut Console<'_>) -> std::io::Result<()> {
    writeln!(console.errors, "balancing leaves the group alone until `facteur group unpin {}`", group.0)
}

fn replica_error(node: &str, problem: &'static str, group: GroupId, exit: Exit) -> CliError {
    let node = node.to_owned();
    let group = group.0;
    ClusterError::Replica { node, problem, group, exit }.into()
}

async fn begin_move(
    group: GroupId,
    source: &str,
    destination: &str,
    force: ForceArguments,
    service: &dyn ClusterService,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let snapshot = ClusterSnapshot::take(service).await?;
    let topology = &snapshot.topology;
    let from = named(topology, source)?;
    let to = named(topology, destination)?;
    let placed = snapshot.group(group)?;
    let invalid = |node, problem| replica_error(node, problem, group, Exit::Data);
    let remove = placed.on(from).ok_or_else(|| match placed.standby_on(from) {
        Some(_) => {
            invalid(source, "has a standby, which only `layout apply` and `node decommission` move, of")
        }
        None => invalid(source, "has no replica of"),
    })?;
    if placed.on(to).is_some() {
        return Err(invalid(destination, "already has a replica of"));
    }
    if topology.nodes.get(&to).map(|node| node.state) != Some(NodeState::Active) {
        return Err(invalid(destination, "is not active, so it takes no replica of"));
    }
    if !snapshot.space().fits(group, to) {
        let problem = "lacks the disk space (facteur status) for a replica of";
        return Err(replica_error(destination, problem, group, Exit::TemporaryFailure));
    }
    let step = ReplicaChange {
        group,
        from: Some(from),
        to: Some(to),
        reason: ChangeReason::Order.as_str(),
        begun: false,
        is_standby: false,
    };
    quorum::require(Disruption::Moves(&[step]), force, service, console).await?;
    let command =
        Command::BeginChange { group, add_on: Some(to), remove: Some(remove), reason: ChangeReason::Order };
    quorum::submit(command, force, service).await?;
    Ok(note_pin(group, console)?)
}

pub(super) fn parse_group(text: &str) -> Result<GroupId, &'static str> {
    text.parse().map(GroupId).map_err(|_| "invalid group number")
}
