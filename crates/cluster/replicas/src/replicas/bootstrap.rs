//! Bootstraps groups whose founder is down.
//!
//! Every initial voter would write the same first entry, so any of them may initialize the group. The founder goes first
//! only to avoid split votes and to spread the leaders.

use std::collections::BTreeMap;
use std::time::Duration;

use async_trait::async_trait;
use jobs::{Job, JobName, Round, Runner, Schedule};
use mailstore::GroupId;
use tokio::time::Instant;

use super::any_group::AnyGroup;
use super::{GroupReplicas, Replicas};
use crate::rounds::GroupFailures;

/// How long a replica waits for each replica ahead of it in the bootstrap order.
const TURN: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(500);
const SCHEDULE: Schedule =
    Schedule::new(JobName::GroupBootstrap, POLL_INTERVAL, POLL_INTERVAL).starting_after(POLL_INTERVAL);

struct Bootstrap {
    replicas: Replicas,
    blank_since: BTreeMap<GroupId, Instant>,
}

#[async_trait]
impl Job for Bootstrap {
    async fn round(&mut self) -> Round {
        let placement = self.replicas.placement();
        let mut failures = GroupFailures::default();
        for (id, placed) in &placement.groups {
            let Some((group, turns)) = self.replicas.blank_replica(*id, placed) else {
                self.blank_since.remove(id);
                continue;
            };
            if self.blank_since.entry(*id).or_insert_with(Instant::now).elapsed() < TURN * turns {
                continue;
            }
            match group.begin(placed.replicas.clone()).await {
                Ok(true) => tracing::info!(group = id.0, "bootstrapped the group without its founder"),
                Ok(false) => {}
                Err(error) => failures.add(*id, error),
            }
        }
        failures.into_round(POLL_INTERVAL)
    }
}

impl Replicas {
    /// Starts the job that initializes the new groups which no other replica has initialized in time.
    pub(crate) fn spawn_bootstrap(&self, runner: &mut Runner) {
        let job = Bootstrap { replicas: self.clone(), blank_since: BTreeMap::new() };
        runner.spawn(SCHEDULE, job);
    }

    /// Returns the local replica of a new group if it has neither a log nor a vote, and its position in the bootstrap
    /// order.
    fn blank_replica(&self, id: GroupId, placed: &GroupReplicas) -> Option<(AnyGroup, u32)> {
        let founder = placed.founder?;
        let group = self.any_group(id).ok()?;
        let status = group.status();
        let this = group.replica();
        let before = placed.replicas.keys();
        let before = before.filter(|replica| **replica == founder || **replica < this);
        let turns = u32::try_from(before.count()).ok()?;
        (status.term == 0 && status.last_index.is_none()).then_some((group, turns))
    }
}
