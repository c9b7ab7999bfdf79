//! A process's links to the storage nodes: how long each is, and the way around a broken one.

mod distance;
mod relay;

use std::collections::BTreeMap;
use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::call::{Channel, Service};
use crate::generated::node as proto;
use crate::transport::{Access, Dialer, Services};
use distance::{Distance, is_runtime_idle};
pub use relay::NodeAddresses;
pub(crate) use relay::{Detour, Tunnel};

const PING_INTERVAL: Duration = Duration::from_secs(2);
/// Timeout for a ping: as long as a call takes to notice a cut link.
const PING_TIMEOUT: Duration = Duration::from_secs(3);
/// Pings in a row after which a link counts as repaired.
const REPAIR_PINGS: u32 = 3;
/// After this many failures in a row the node is probably down, and a detour is tried only once in as many.
const DETOUR_ROUNDS: usize = 4;

/// What a process knows of a node that responds.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Link {
    /// The round-trip time while neither end is busy.
    pub distance: Duration,
    /// The node's worker threads; zero if the node has refused the ping.
    pub workers: usize,
}

/// The links of one process, by node name. Clones share them.
#[derive(Clone, Default)]
pub struct Links(Arc<Mutex<BTreeMap<String, Known>>>);

struct Known {
    link: Link,
    detour: Option<Detour>,
}

/// A response to a ping.
struct Echo {
    time: Duration,
    /// Whether both ends were idle.
    is_idle: bool,
    workers: usize,
}

/// A detour that works. Its connections end on drop.
struct OpenDetour {
    detour: Detour,
    pings: Channel,
    _closer: DropGuard,
}

impl Services {
    /// Responds to pings, and relays connections to these nodes.
    pub fn add_links(&mut self, nodes: NodeAddresses) {
        Service::new(self, ()).route(proto::links::PING, Access::Lookup, |(), _, _| async {
            let workers = u32::try_from(Handle::current().metrics().num_workers()).unwrap_or(u32::MAX);
            Ok(proto::PingResponse { is_idle: is_runtime_idle().await, workers })
        });
        relay::serve(self, nodes);
    }
}

impl Links {
    /// Returns the link to a node. One that is not measured is taken for a node in this process.
    #[must_use]
    pub fn to(&self, node: &str) -> Link {
        let known = self.0.lock().get(node).map(|known| known.link);
        known.unwrap_or_else(|| Link {
            distance: Duration::ZERO,
            workers: Handle::try_current().map_or(1, |runtime| runtime.metrics().num_workers()),
        })
    }

    /// Returns the round-trip time to a node, if it responds.
    #[must_use]
    pub fn distance(&self, node: &str) -> Option<Duration> {
        self.0.lock().get(node).map(|known| known.link.distance)
    }

    /// Returns the nodes that respond, and whether each does so only through another one.
    #[must_use]
    pub fn states(&self) -> Vec<(String, bool)> {
        self.0.lock().iter().map(|(node, known)| (node.clone(), known.detour.is_some())).collect()
    }

    /// Forgets a node that is no longer watched.
    pub fn forget(&self, node: &str) {
        self.0.lock().remove(node);
    }

    pub(crate) fn detour(&self, node: &str) -> Option<Detour> {
        self.0.lock().get(node)?.detour.clone()
    }

    /// Keeps the link to a node current. `relays` returns the names and dialers of the other nodes. Never returns.
    pub async fn watch(
        &self,
        node: &str,
        dialer: Dialer,
        relays: &(dyn Fn() -> Vec<(String, Dialer)> + Sync),
    ) {
        let direct = Channel::new(dialer.channel());
        let mut distance = Distance::default();
        let mut open: Option<OpenDetour> = None;
        let mut successes = 0_u32;
        let mut failures = 0;
        // The first ping is not measured, because it includes the handshakes.
        ping(&direct).await;
        loop {
            let relayed = async { ping(&open.as_ref()?.pings).await };
            let (echo, mut relayed) = tokio::join!(ping(&direct), relayed);
            successes = if echo.is_some() { successes.saturating_add(1) } else { 0 };
            // One late response must not close all connections.
            let has_failed = relayed.is_none() && (failures > 0 || echo.is_some());
            if (has_failed || successes >= REPAIR_PINGS) && open.take().is_some() {
                tracing::info!(
                    node,
                    is_repaired = echo.is_some(),
                    "stopped reaching a storage node through another one"
                );
                self.forget(node);
            }
            if echo.is_none()
                && open.is_none()
                && let Some((name, relay)) = self.next_relay(relays(), failures)
            {
                (open, relayed) = try_detour(&dialer, relay, &direct).await.unzip();
                if open.is_some() {
                    tracing::warn!(
                        node,
                        relay = name,
                        "the link to a storage node is broken; it responds through another one"
                    );
                    distance = Distance::default();
                }
            }
            if let Some(echo) = relayed.or(echo) {
                failures = 0;
                let link = Link { distance: distance.update(echo.time, echo.is_idle), workers: echo.workers };
                let detour = open.as_ref().map(|open| open.detour.clone());
                self.0.lock().insert(node.to_owned(), Known { link, detour });
            } else {
                failures += 1;
                if open.is_none() {
                    self.forget(node);
                }
            }
            sleep(PING_INTERVAL).await;
        }
    }

    /// Returns the relay to try after this many failures. All that respond directly have their turn, the nearest first.
    fn next_relay(&self, mut relays: Vec<(String, Dialer)>, failures: usize) -> Option<(String, Dialer)> {
        let turn = match failures {
            ..DETOUR_ROUNDS => failures,
            _ if failures.is_multiple_of(DETOUR_ROUNDS) => failures / DETOUR_ROUNDS,
            _ => return None,
        };
        let links = self.0.lock();
        relays.retain(|(name, _)| links.get(name).is_some_and(|known| known.detour.is_none()));
        relays.sort_by_key(|(name, _)| links.get(name).map(|known| known.link.distance.as_millis()));
        Some(relays.swap_remove(turn.checked_rem(relays.len())?))
    }
}

async fn try_detour(dialer: &Dialer, relay: Dialer, direct: &Channel) -> Option<(OpenDetour, Echo)> {
    let closed = CancellationToken::new();
    let detour = Detour { relay: Box::new(relay), closed: closed.clone() };
    let pings = Channel::new(dialer.clone().through(detour.clone()).channel());
    let open = OpenDetour { detour, pings, _closer: closed.drop_guard() };
    ping(&open.pings).await?;
    // The node may only have restarted or stalled.
    match tokio::join!(ping(direct), ping(&open.pings)) {
        (None, Some(echo)) => Some((open, echo)),
        (_, _) => None,
    }
}

/// Returns `None` unless the node responds, if only with a refusal.
async fn ping(channel: &Channel) -> Option<Echo> {
    let began = Instant::now();
    let response =
        match timeout(PING_TIMEOUT, channel.send(proto::links::PING, proto::PingRequest {})).await.ok()? {
            Err(status) if status.source().is_some() || status.code() == tonic::Code::Unknown => return None,
            response => response.unwrap_or_default(),
        };
    Some(Echo {
        time: began.elapsed(),
        is_idle: response.is_idle && is_runtime_idle().await,
        workers: response.workers as usize,
    })
}
