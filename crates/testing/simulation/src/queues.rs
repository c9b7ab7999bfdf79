//! Lets the queues of webhook events and of team addresses work during a cluster run, and checks what they have passed on.

mod postmaster;
mod receiver;
mod replay;
mod team;

use std::sync::Arc;
use std::time::Duration;

use mailstore::StoreError;
use mailstore::address::Address;
use mailstore::ports::AccountScope;
use mailstore_engine::read;
use mailstore_engine::rows::ReadRows;
use replicas::Replication;
use storage_node::WebhookOptions;
use tokio::task::JoinSet;
use tokio::time::Instant;

use self::receiver::SimReceiver;
use self::replay::Mailboxes;
use self::team::Team;
use crate::cluster::{ClusterOptions, ClusterRun};
use crate::fixture::{Fixture, PASSWORD};
use crate::history::Check;
use crate::pace::Pace;
use crate::run::AbortReason;
use crate::world::World;

/// The pauses before a deferred copy is tried again; far shorter than in production, so that retries meet faults.
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(8);
/// Maximum time from the recovery until all queues are empty.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(40);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The two ends of the queues.
pub(crate) struct Queues {
    receiver: Arc<SimReceiver>,
    team: Team,
    /// The mailboxes of a new account, which cause no events.
    initial: Mailboxes,
}

impl Queues {
    /// Configures the machines, which must not have started yet.
    pub(crate) fn enable(fixture: &mut Fixture, options: &ClusterOptions) -> Self {
        let receiver = SimReceiver::new(fixture.random.fork(), options.mutation, &fixture.history);
        let receiver = Arc::new(receiver);
        fixture.world.notify(WebhookOptions { receiver: receiver.clone(), includes_headers: false });
        for name in fixture.world.names().to_vec() {
            let node = &mut fixture.world.machine_mut(&name).options.node;
            node.undelete.retention = Some(Duration::from_hours(24));
            (node.outgoing.pause_min, node.outgoing.pause_max) = (PAUSE_MIN, PAUSE_MAX);
        }
        Self { receiver, team: Team::new(options), initial: Mailboxes::default() }
    }

    /// Creates the team, and starts the MTAs that deliver to it.
    pub(crate) async fn begin(
        &mut self,
        fixture: &mut Fixture,
        clients: &mut JoinSet<()>,
        pace: &Pace,
    ) -> Result<(), StoreError> {
        self.team.create(&fixture.world).await?;
        for proxy in ["proxy-1", "proxy-2"] {
            let member = self.team.members[0].as_str();
            let session = fixture.world.session_through(proxy, member, PASSWORD).await?;
            if self.initial == Mailboxes::default() {
                self.initial = Mailboxes::read(&session).await?;
            }
            clients.spawn(self.team.mta(session, fixture).run(pace.clone()));
        }
        let (router, members) = (postmaster::router(&fixture.world), self.team.members.clone());
        clients.spawn(postmaster::work(router, members, fixture.random.fork(), pace.clone()));
        Ok(())
    }

    /// Returns the number of accounts that it has added, including the two of the team addresses.
    pub(crate) fn accounts(&self) -> usize {
        self.team.members.len() + 2
    }

    /// Ends the receiver's faults.
    pub(crate) fn heal(&self) {
        self.receiver.heal();
    }

    async fn check(&self, fixture: &Fixture, address: &Address) -> Result<(), StoreError> {
        let session = fixture.world.session(address.as_str(), PASSWORD).await?;
        let (stored, events) = (Mailboxes::read(&session).await?, self.receiver.events(session.caller.owner));
        let replayed = self.initial.clone().replay(&events, &stored);
        fixture.history.lock().require(Check::Events, replayed.map_err(|what| format!("{address}: {what}")));
        self.team.check(address, &session, &fixture.history).await
    }
}

impl ClusterRun {
    /// Waits until all queues are empty, then checks every account.
    pub(crate) async fn verify_queues(&mut self) -> Result<(), AbortReason> {
        if self.queues.is_some() {
            let undone =
                postmaster::undo(&postmaster::router(&self.fixture.world), &AccountScope::Site).await;
            undone.map_err(|error| format!("failed to undo the removals: {error}"))?;
        }
        let end = Instant::now() + DRAIN_TIMEOUT;
        while self.queues.is_some()
            && let Some(backlog) = backlog(&self.fixture.world).await
        {
            if Instant::now() > end {
                return Err(backlog);
            }
            self.advance_to(Instant::now() + POLL_INTERVAL).await?;
        }
        let (Some(queues), fixture) = (&self.queues, &self.fixture) else {
            return Ok(());
        };
        let users = fixture.accounts().map(|account| fixture.address(account));
        for address in users.chain(queues.team.members.clone()) {
            let checked = queues.check(fixture, &address).await;
            checked.map_err(|error| format!("failed to read {address}: {error}"))?;
        }
        Ok(())
    }
}

/// Describes a replica that still has events or copies queued.
async fn backlog(world: &World) -> Option<String> {
    let is_waiting = |rows: &dyn ReadRows| Ok(read::has_events(rows)? || read::has_outgoing(rows)?);
    for name in world.names() {
        let Some(running) = world.running(name) else {
            continue;
        };
        for group in running.replicas.groups() {
            let waiting = running.replicas.accounts_where(group, None, is_waiting).await;
            if !waiting.as_ref().is_ok_and(Vec::is_empty) {
                return Some(format!("the queues of {group:?} on {name} did not drain: {waiting:?}"));
            }
        }
    }
    None
}
