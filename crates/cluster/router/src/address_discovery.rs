//! Discovers storage nodes whose address differs from the one in the topology.
//!
//! If all nodes change address at once, group 0 has no leader to record the new addresses. So a process that cannot
//! reach a node asks the reachable ones, including the configured seeds, and storage nodes advertise their own
//! addresses. Connections then try those addresses too; see [`rpc::AddressBook`].

use std::collections::BTreeMap;
use std::time::Duration;

use async_trait::async_trait;
use rpc::AddressBook;
use throttle::Backoff;
use tokio::time::Instant;

/// Delay between discovery rounds. It backs off while the same nodes stay unreachable.
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(15));
/// How long a node is unreachable before a warning is logged: longer than a restart takes.
const WARN_AFTER: Duration = Duration::from_secs(10);

/// Peers that may know the addresses of storage nodes.
#[async_trait]
pub trait AddressSources: Send + Sync {
    /// Advertises this process's storage node, if any, to all reachable peers, and returns the names and addresses that
    /// they know.
    async fn exchange(&self) -> Vec<(String, String)>;
}

/// Runs address discovery whenever a storage node is unreachable at its known address. Never returns.
pub async fn find_moved_nodes(book: &AddressBook, sources: &dyn AddressSources) {
    let mut search = UnreachableNodes::default();
    let mut rounds = 0_u32;
    loop {
        let missed = book.unreachable_nodes().await;
        rounds = if search.update(missed, Instant::now()) { rounds.saturating_add(1) } else { 0 };
        for (node, address) in sources.exchange().await {
            if search.since.contains_key(&node) && book.learn(&node, &address) {
                tracing::info!(node, place = address, "discovered a new address for a storage node");
            }
        }
        let nodes = search.overdue(Instant::now()).join(", ");
        if !nodes.is_empty() {
            tracing::warn!(
                nodes,
                "storage nodes are unreachable; check the network; if their addresses changed, `cluster.seeds` must reach \
                 one of them and each must have the right `cluster.advertise`"
            );
        }
        tokio::time::sleep(BACKOFF.pause(rounds)).await;
    }
}

/// The unreachable nodes.
#[derive(Default)]
struct UnreachableNodes {
    /// When each became unreachable.
    since: BTreeMap<String, Instant>,
    /// Nodes that were already logged.
    logged: Vec<String>,
}

impl UnreachableNodes {
    /// Updates the set of unreachable nodes, and returns whether all were already unreachable.
    fn update(&mut self, missed: impl IntoIterator<Item = String>, now: Instant) -> bool {
        let before = std::mem::take(&mut self.since);
        let since = |node: String| {
            let since = before.get(&node).copied();
            (node, since.unwrap_or(now))
        };
        self.since = missed.into_iter().map(since).collect();
        self.logged.retain(|node| self.since.contains_key(node));
        self.since.keys().all(|node| before.contains_key(node))
    }

    /// Returns the nodes that have been unreachable for too long, once each.
    fn overdue(&mut self, now: Instant) -> Vec<String> {
        let overdue = self.since.iter().filter(|(_, since)| now - **since >= WARN_AFTER);
        let news: Vec<_> =
            overdue.map(|(node, _)| node.clone()).filter(|node| !self.logged.contains(node)).collect();
        self.logged.extend(news.iter().cloned());
        news
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn unreachable_node_is_logged_once_per_outage() {
        let mut search = UnreachableNodes::default();
        let begun = tokio::time::Instant::now();
        let mut poll = |missed: &[&str], seconds| {
            let now = begun + Duration::from_secs(seconds);
            let update = search.update(missed.iter().map(ToString::to_string), now);
            (update, search.overdue(now))
        };
        let node = || vec!["node-2".to_owned()];
        assert_eq!(poll(&["node-2"], 0), (false, Vec::new()));
        assert_eq!(poll(&["node-2"], 9), (true, Vec::new()));
        assert_eq!(poll(&["node-2", "node-3"], 10), (false, node()));
        assert_eq!(poll(&["node-2"], 30), (true, Vec::new()));
        assert_eq!(poll(&[], 31), (true, Vec::new()));
        assert_eq!(poll(&["node-2"], 32), (false, Vec::new()));
        assert_eq!(poll(&["node-2"], 42), (true, node()));
    }
}
