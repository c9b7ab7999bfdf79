//! Submits the controller's commands to the topology.

use mailstore::StoreError;
use topology::{Command, CommandApplied, Rejection, Topology};

use super::Controller;

/// What became of a command. Only a committed one has changed anything.
#[derive(Clone, PartialEq, Eq, Debug)]
#[must_use]
pub(super) enum Submitted {
    Committed,
    /// The command is already done, or will be planned again. That is no failure.
    Rejected(Objection),
}

/// Why a command was not committed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Objection {
    /// What the command was decided on does not hold any more.
    Outdated,
    /// The command would not pass as an administrator's command, for this reason.
    Unsafe(String),
    /// The topology has rejected it.
    Invalid(Rejection),
}

/// What ends a submission before its command is proposed.
enum Unproposed {
    Rejected(Objection),
    Failed(StoreError),
}

impl From<StoreError> for Unproposed {
    fn from(error: StoreError) -> Self {
        Self::Failed(error)
    }
}

impl Submitted {
    pub(super) fn is_committed(&self) -> bool {
        *self == Self::Committed
    }

    fn of(command: &Command, reply: Result<CommandApplied, Rejection>) -> Self {
        log_rejection(command, reply);
        reply.map_or_else(|rejection| Self::Rejected(Objection::Invalid(rejection)), |_| Self::Committed)
    }
}

impl Controller {
    /// Submits a command after which no step or log line depends on its outcome.
    pub(super) async fn submit(&self, command: &Command) -> Result<(), StoreError> {
        log_rejection(command, self.replicas.change_topology(command).await?);
        Ok(())
    }

    /// Submits a command that was decided on an earlier topology, if the current one passes `check`.
    ///
    /// # Errors
    /// Only if group 0 is not available, or the outcome is unknown.
    pub(super) async fn submit_if(
        &self,
        command: &Command,
        check: &(dyn Fn(&Topology) -> Result<(), Objection> + Sync),
    ) -> Result<Submitted, StoreError> {
        let check = |now: &Topology| check(now).map_err(Unproposed::Rejected);
        match self.replicas.change_topology_if(command, &check).await {
            Ok(reply) => Ok(Submitted::of(command, reply)),
            Err(Unproposed::Rejected(objection)) => {
                tracing::debug!(?command, ?objection, "topology command was not proposed");
                Ok(Submitted::Rejected(objection))
            }
            Err(Unproposed::Failed(error)) => Err(error),
        }
    }
}

pub(super) fn log_rejection(command: &Command, reply: Result<CommandApplied, Rejection>) {
    if let Err(rejection) = reply {
        tracing::info!(?command, %rejection, "topology command was rejected");
    }
}

/// Objects unless what a command was decided on still holds.
pub(super) fn unchanged(holds: bool) -> Result<(), Objection> {
    holds.then_some(()).ok_or(Objection::Outdated)
}
