//! The topology API for administrators. Any node accepts a change and forwards it to the leader.

use std::time::Duration;

use async_trait::async_trait;
use audit::Actor;
use bytes::Bytes;
use mailstore::StoreError;
use mailstore::ports::BoxStream;
use replicas::Replicas;
use router::TopologyAccess;
use rpc::{NodeDescription, Submission, TopologyHandler};
use tokio::time::Instant;
use topology::{CommandApplied, Rejection, codec};

/// How long a response waits for the change to reach this node.
const PROPAGATION_TIMEOUT: Duration = Duration::from_secs(2);

/// How long a request waits for a topology leader that accepts writes: an election may be under way, or the leader may
/// be stepping down because its disk is full.
const LEADER_TIMEOUT: Duration = Duration::from_secs(5);
/// Delay between retries.
const RETRY_DELAY: Duration = Duration::from_millis(300);

/// Serves this node's view of the topology and forwards changes to the leader.
pub struct TopologyService {
    replicas: Replicas,
    access: TopologyAccess,
}

impl TopologyService {
    /// Returns the service of a node with these replicas.
    pub fn new(replicas: Replicas, access: TopologyAccess) -> Self {
        Self { replicas, access }
    }

    async fn change(&self, submission: &Submission) -> Result<Result<CommandApplied, Rejection>, StoreError> {
        let deadline = Instant::now() + LEADER_TIMEOUT;
        loop {
            let response = self.access.forward(submission).await;
            if let Err(StoreError::Limit(refusal)) = response {
                // Clients of every version show this text, and report a temporary failure.
                return Err(StoreError::Unavailable(refusal.to_string().into()));
            }
            let is_refused = matches!(response, Err(StoreError::Unavailable(_) | StoreError::NoSpace));
            if !is_refused || Instant::now() >= deadline {
                return response;
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }
}

#[async_trait]
impl TopologyHandler for TopologyService {
    fn describe(&self) -> NodeDescription {
        self.replicas.describe()
    }

    async fn submit(&self, submission: Submission) -> Result<Bytes, StoreError> {
        codec::decode_command(submission.command.clone()).map_err(|error| {
            tracing::warn!(%error, "failed to decode a topology command; it may come from a newer version");
            StoreError::unavailable("this version does not support that change")
        })?;
        let reply = self.change(&submission).await?;
        if let Ok(done) = &reply {
            // Read-your-writes for the administrator. A partitioned node still shows the old topology.
            let heard = self.replicas.topology_cache().reached(done.epoch);
            let _ = tokio::time::timeout(PROPAGATION_TIMEOUT, heard).await;
        }
        Ok(codec::encode_reply(&reply))
    }

    async fn submit_for(&self, actor: &Actor, submission: Submission) -> Result<Bytes, StoreError> {
        admin_access::audit_cluster_change(actor, submission.command.clone(), self.submit(submission)).await
    }

    async fn announce(&self, name: &str, command: Bytes) -> Result<Bytes, StoreError> {
        if replicas::is_announcement_of(name, &command) {
            self.submit(Submission { command, force: false }).await
        } else {
            Err(StoreError::Unauthorized)
        }
    }

    fn watch(&self, epoch: u64) -> BoxStream<Bytes> {
        self.replicas.watch(epoch)
    }
}
