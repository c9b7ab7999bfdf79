//! Runs a call on a group's leader, with retries, or on several nodes at once.

use std::sync::Arc;
use std::time::Duration;

use mailstore::command::{AccountCommand, Command, Subject};
use mailstore::ports::{Caller, StorageNode};
use mailstore::{AccountId, GroupId, Reply, StoreError};

use super::Router;
use super::leader_search::LeaderSearch;
use crate::destination::Destination;
use crate::group_gate::Subscription;
use crate::lanes::Work;
use crate::retry::Attempts;

/// Per-node timeout of a request that is sent to all nodes.
const NODE_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for a search. The node limits its CPU time, and keepalives detect a node that has failed.
const SEARCH_TIMEOUT: Duration = Duration::from_mins(15);
/// Further searches wait here, where they hold neither a request permit nor memory on the node.
pub(super) const SEARCHES_PER_USER_MAX: usize = 8;

impl Router {
    /// Runs `call` on all nodes concurrently and returns the results by node name. A timeout yields an unknown outcome.
    pub(crate) async fn at_every_node<T, C, F>(&self, call: C) -> Vec<(String, Result<T, StoreError>)>
    where
        C: Fn(Arc<dyn StorageNode>) -> F,
        F: Future<Output = Result<T, StoreError>>,
    {
        let names = self.routes().nodes.keys().cloned().collect();
        self.at_nodes(names, call).await
    }

    /// Like [`at_every_node`](Self::at_every_node), but does not wait for nodes that have only standbys.
    pub(crate) async fn at_serving_nodes<T, C, F>(&self, call: C) -> Vec<(String, Result<T, StoreError>)>
    where
        C: Fn(Arc<dyn StorageNode>) -> F,
        F: Future<Output = Result<T, StoreError>>,
    {
        let routes = self.routes();
        let names = routes.nodes.keys().filter(|name| routes.layout.is_serving(name));
        self.at_nodes(names.cloned().collect(), call).await
    }

    /// Like [`at_every_node`](Self::at_every_node), for the named nodes.
    pub(crate) async fn at_nodes<T, C, F>(
        &self,
        names: Vec<String>,
        call: C,
    ) -> Vec<(String, Result<T, StoreError>)>
    where
        C: Fn(Arc<dyn StorageNode>) -> F,
        F: Future<Output = Result<T, StoreError>>,
    {
        let routes = self.routes();
        let known = names.into_iter().filter_map(|name| {
            let node = Arc::clone(routes.nodes.get(&name)?);
            Some((name, tokio::time::timeout(NODE_TIMEOUT, call(node))))
        });
        let results = known.map(|(name, result)| async move {
            let late = Err(StoreError::OutcomeUnknown);
            (name, result.await.unwrap_or(late))
        });
        futures::future::join_all(results).await
    }

    /// Starts a retry budget. All requests of one port call share it, so that the configured deadline covers the whole
    /// call.
    #[must_use]
    pub fn attempts(&self) -> Attempts {
        let mut policy = self.inner.retry_policy;
        policy.total = policy.total.min(self.patience.unwrap_or(policy.total));
        let attempts = Attempts::new(policy, self.inner.retry_waits.clone());
        if self.is_unattended { attempts.unattended() } else { attempts }
    }

    /// Backs off before the caller repeats a step.
    ///
    /// # Errors
    /// If the pause would reach the deadline.
    pub async fn pause(&self, attempts: &mut Attempts) -> Result<(), StoreError> {
        attempts.pause(self.jitter()).await
    }

    /// Runs `call` on the group leader under the configured retry policy. A write must carry a request id or be idempotent.
    ///
    /// # Errors
    /// The error of the call, or why no leader has served it in time.
    pub async fn at_leader<T, C, F>(
        &self,
        destination: impl Into<Destination>,
        call: C,
    ) -> Result<T, StoreError>
    where
        C: Fn(Arc<dyn StorageNode>) -> F,
        F: Future<Output = Result<T, StoreError>>,
    {
        self.at_leader_within(&mut self.attempts(), destination, call).await
    }

    /// Commits a command once, however often it has to be sent.
    ///
    /// # Errors
    /// Its rejection, or if the commit is not confirmed.
    pub async fn propose(&self, subject: Subject, command: Command) -> Result<Reply, StoreError> {
        // A group header cannot be changed through the router.
        let slot = subject.slot().ok_or(StoreError::Unauthorized)?;
        let subject = &subject;
        let command = &command;
        let request = self.new_request();
        self.at_leader(slot, |node| async move {
            node.propose(subject.clone(), Some(request), command.clone()).await
        })
        .await
    }

    /// Like [`propose`](Self::propose), for a command on an account.
    ///
    /// # Errors
    /// Its rejection, or if the commit is not confirmed.
    pub async fn propose_account(
        &self,
        account: AccountId,
        command: AccountCommand,
    ) -> Result<Reply, StoreError> {
        self.propose(Subject::Account(account), Command::Account(command)).await
    }

    /// Like [`at_leader`](Self::at_leader), for a session, whose requests are queued fairly with those of other sessions. A
    /// *guest*, who uses another user's mailbox, waits as long as the owner: a client that repeats a change of unknown outcome
    /// may duplicate mail.
    pub(crate) async fn for_session<T, C, F>(&self, caller: &Caller, call: C) -> Result<T, StoreError>
    where
        C: Fn(Arc<dyn StorageNode>) -> F,
        F: Future<Output = Result<T, StoreError>>,
    {
        let attempts = self.attempts().of_session(caller.session);
        self.as_command(attempts, caller, call).await
    }

    /// Like [`for_session`](Self::for_session), for a read. A guest gives it up early in an outage, so that one
    /// unavailable shared mailbox does not freeze their client.
    pub(crate) async fn for_read<T, C, F>(&self, caller: &Caller, call: C) -> Result<T, StoreError>
    where
        C: Fn(Arc<dyn StorageNode>) -> F,
        F: Future<Output = Result<T, StoreError>>,
    {
        self.as_command(self.read_attempts(caller), caller, call).await
    }

    /// Like [`for_read`](Self::for_read), for a read that costs the node little. Its response time therefore
    /// measures the node's queue, and the router adapts its lanes to it.
    pub(crate) async fn for_light_read<T, C, F>(&self, caller: &Caller, call: C) -> Result<T, StoreError>
    where
        C: Fn(Arc<dyn StorageNode>) -> F,
        F: Future<Output = Result<T, StoreError>>,
    {
        let mut attempts = self.read_attempts(caller);
        attempts.is_light = true;
        self.as_command(attempts, caller, call).await
    }

    async fn as_command<T, C, F>(&self, attempts: Attempts, caller: &Caller, call: C) -> Result<T, StoreError>
    where
        C: Fn(Arc<dyn StorageNode>) -> F,
        F: Future<Output = Result<T, StoreError>>,
    {
        let mut attempts = attempts.in_lane(Work::Command, caller.actor);
        let result = self.at_leader_within(&mut attempts, caller.owner, call).await;
        self.log_refusal(Some(caller.owner), result)
    }

    fn read_attempts(&self, caller: &Caller) -> Attempts {
        let attempts = self.attempts().of_session(caller.session);
        if caller.actor == caller.owner { attempts } else { attempts.of_guest() }
    }

    /// Like [`for_read`](Self::for_read), for a search, which may outlast the retry deadline.
    pub(crate) async fn for_search<T, C, F>(&self, caller: &Caller, call: C) -> Result<T, StoreError>
    where
        C: Fn(Arc<dyn StorageNode>) -> F,
        F: Future<Output = Result<T, StoreError>>,
    {
        let _turn = self.inner.searches.take(caller.actor).await;
        let mut attempts = self.read_attempts(caller).with_overtime(SEARCH_TIMEOUT);
        let result = self.at_leader_within(&mut attempts, caller.owner, call).await;
        self.log_refusal(Some(caller.owner), result)
    }

    /// Like [`at_leader`](Self::at_leader), for a subscription, which no user waits for. It makes no attempt while the
    /// group is known to be down, and lets users' commands go first at a busy node.
    pub(crate) async fn subscribe<T, C, F>(
        &self,
        kind: Subscription,
        destination: impl Into<Destination>,
        call: C,
    ) -> Result<T, StoreError>
    where
        C: Fn(Arc<dyn StorageNode>) -> F,
        F: Future<Output = Result<T, StoreError>>,
    {
        let mut attempts = self.attempts().of_subscription(kind);
        self.at_leader_within(&mut attempts, destination, call).await
    }

    /// Runs `call` on the group leader. Follows leader hints and slot redirects, tries the other replicas, backs off
    /// after each failed round and gives up at the deadline. Non-retryable errors are returned at once.
    ///
    /// The call is also retried when its outcome is unknown, so a write must carry a request id or be idempotent.
    pub(crate) async fn at_leader_within<T, C, F>(
        &self,
        attempts: &mut Attempts,
        destination: impl Into<Destination>,
        call: C,
    ) -> Result<T, StoreError>
    where
        C: Fn(Arc<dyn StorageNode>) -> F,
        F: Future<Output = Result<T, StoreError>>,
    {
        // This function is compiled again for each caller, so everything that is not generic is in `LeaderSearch`.
        let mut search = LeaderSearch::new(self, attempts, destination.into());
        loop {
            let (node, mut request) = search.next_request().await?;
            let result = tokio::select! {
                biased;
                result = call(node) => result,
                () = search.expired(&mut request) => Err(StoreError::OutcomeUnknown),
            };
            match result {
                Ok(result) => {
                    search.succeeded(request);
                    return Ok(result);
                }
                Err(error) => search.failed(request, error)?,
            }
        }
    }
}

/// Records in the caller's span of a storage call which node it is waiting for.
pub(crate) fn name_destination(node: &str, group: GroupId) {
    tracing::Span::current().record("node", node).record("group", group.0);
}
