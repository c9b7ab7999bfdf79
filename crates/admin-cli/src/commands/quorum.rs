//! The quorum check as a command makes it: before the prompt, and waiting for voters that are catching up. The server
//! repeats it.

use std::time::Duration;

use clap::Args;
use cluster_state::Counting;
pub(super) use cluster_state::Disruption;
use mailstore::StoreError;
use mailstore::ids::NodeId;
use tokio::time::Instant;
use topology::{Command, CommandApplied, NodeState};

use super::node::POLL_INTERVAL;
use crate::cluster_service::ClusterService;
use crate::console::Console;
use crate::error::CliError;
use crate::snapshot::ClusterSnapshot;

/// How long a command waits for voters that are catching up, as they do after a restart or an election.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a command looks for the effect of a change whose reply was lost.
const OUTCOME_TIMEOUT: Duration = Duration::from_secs(15);

/// Whether to skip the safety check.
#[derive(Clone, Copy, Debug, Args)]
pub struct ForceArguments {
    /// Proceed even if a group would lose its quorum or its last copy, or move to a node with different settings
    #[arg(long)]
    pub(crate) force: bool,
}

/// Fails unless the disruption is safe or forced.
pub(super) async fn require(
    disruption: Disruption<'_>,
    force: ForceArguments,
    service: &dyn ClusterService,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    if force.force {
        return Ok(());
    }
    let deadline = Instant::now() + CATCH_UP_TIMEOUT;
    let mut announced = false;
    loop {
        let snapshot = ClusterSnapshot::take(service).await?;
        let Err(risk) = snapshot.check_quorum(disruption, Counting::UpToDate) else {
            return Ok(());
        };
        snapshot.check_quorum(disruption, Counting::Reachable)?;
        if Instant::now() >= deadline {
            return Err(risk.into());
        }
        if !std::mem::replace(&mut announced, true) {
            writeln!(console.errors, "waiting for voters to catch up")?;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Submits a command, and waits for voters that have fallen behind since [`require`], as those of a new group have.
///
/// The server's refusal arrives as a general failure, so the check is repeated to name it.
pub(super) async fn submit(
    command: Command,
    force: ForceArguments,
    service: &dyn ClusterService,
) -> Result<CommandApplied, CliError> {
    let deadline = Instant::now() + CATCH_UP_TIMEOUT;
    let mut has_seemed_safe = false;
    loop {
        let submitted = service.submit_with(command.clone(), force.force).await;
        if let (Err(StoreError::OutcomeUnknown), Command::SetNodeState(node, state)) = (&submitted, &command)
        {
            return await_state(*node, *state, service).await;
        }
        let Err(StoreError::Unavailable(_)) = &submitted else {
            return Ok(submitted??);
        };
        let Ok(snapshot) = ClusterSnapshot::take(service).await else {
            return Ok(submitted??);
        };
        let check = |counting| snapshot.check_command(&command, (!force.force).then_some(counting));
        match check(Counting::UpToDate) {
            Err(risk) if Instant::now() >= deadline || check(Counting::Reachable).is_err() => {
                return Err(risk.into());
            }
            Err(_) => tokio::time::sleep(POLL_INTERVAL).await,
            // The voters may have caught up since the refusal. A second one has another cause.
            Ok(()) if std::mem::replace(&mut has_seemed_safe, true) => return Ok(submitted??),
            Ok(()) => {}
        }
    }
}

/// Finds out from the topology whether a change whose reply was lost has been made.
async fn await_state(
    node: NodeId,
    state: NodeState,
    service: &dyn ClusterService,
) -> Result<CommandApplied, CliError> {
    let deadline = Instant::now() + OUTCOME_TIMEOUT;
    // A node that was lost or leaving may be gone already.
    let may_be_gone = matches!(state, NodeState::Lost | NodeState::Leaving);
    while Instant::now() < deadline {
        if let Ok(Some(topology)) = service.topology().await
            && topology.nodes.get(&node).map_or(may_be_gone, |known| known.state == state)
        {
            return Ok(CommandApplied { epoch: topology.epoch, node: None });
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Err(CliError::Explained {
        message: "the reply was lost, and the change may have been made; check `facteur cluster members` on another node".to_owned(),
        exit: CliError::from(StoreError::OutcomeUnknown).exit(),
    })
}
