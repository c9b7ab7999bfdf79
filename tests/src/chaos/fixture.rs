//! The cluster under test.

use history_checker::{Command, DUMP, NEMESIS, Outcome, Record};
use serde_json::Value;

use super::client::{Client, ProxyAccess};
use super::journal::Journal;
use super::worker::HOT;
use crate::cluster::{Cluster, Plan};
use crate::network::Party;
use crate::server::PASSWORD;
use crate::sync_faults::SyncFaults;
use crate::{Server, ServerOptions, wait};

/// Numbers of storage nodes and proxies.
const NODES: usize = 3;
const PROXIES: usize = 2;
/// Maximum lag, in entries, at which a replica counts as recovered, since it can soon win an election.
const LAG_MAX: u64 = 2_000;

/// A cluster with accounts.
#[derive(Debug)]
pub struct ChaosCluster {
    pub cluster: Cluster,
    pub proxies: Vec<ProxyAccess>,
    pub accounts: Vec<String>,
    /// Whether processes can be partitioned from each other.
    pub apart: bool,
    pub syncs: SyncFaults,
}

impl ChaosCluster {
    /// Starts the cluster. When run as root, each process gets its own network namespace, and the calling thread enters
    /// that of the clients.
    pub fn start(accounts: usize, patient: bool) -> Self {
        let apart = rustix::process::geteuid().is_root();
        let plan = Plan { nodes: NODES, proxies: PROXIES, namespaced: apart, ..Plan::default() };
        let syncs = SyncFaults::build();
        let cluster =
            Cluster::build(plan, |party, options| adjust(party, syncs.configure(party, options), patient));
        let accounts: Vec<String> =
            (1..=accounts).map(|number| format!("user{number}@example.org")).collect();
        for account in &accounts {
            let limits = ["--storage", "10GiB", "--messages", "1000000"];
            cluster.nodes.first().expect("a storage node").add_account(account, PASSWORD, &limits);
        }
        let proxies = cluster.proxies.iter().zip(1..).map(|(proxy, number)| ProxyAccess {
            name: format!("proxy-{number}"),
            access: proxy.access().clone(),
        });
        Self { proxies: proxies.collect(), accounts, cluster, apart, syncs }
    }

    /// Creates the shared mailboxes.
    pub fn seed(&self, journal: &Journal) {
        for account in &self.accounts {
            let mut client = Client::new(DUMP, account, &self.proxies, journal);
            wait::until("a proxy to serve", || client.connect(0).then_some(()));
            for name in HOT.iter().filter(|name| **name != "INBOX") {
                let command = Command::Create { name: (*name).to_owned() };
                client.run(command, format!("CREATE {name}"));
            }
        }
    }

    /// Waits until every storage node has nearly caught up, so that the next one can fail safely.
    pub fn recover(&mut self) {
        wait::until("all storage nodes to catch up", || self.follows().then_some(()));
    }

    fn follows(&self) -> bool {
        let Some(node) = self.cluster.nodes.first() else {
            return false;
        };
        let text = node.administer(&["status", "--output", "json"], "").text();
        is_recovered(&text, self.cluster.nodes.len())
    }

    pub fn node(&mut self, index: usize) -> &mut Server {
        self.cluster.nodes.get_mut(index).expect("invariant: one of the nodes")
    }

    pub fn proxy(&mut self, index: usize) -> &mut Server {
        self.cluster.proxies.get_mut(index).expect("invariant: one of the proxies")
    }
}

/// Returns whether `count` nodes agree on the leader of each group and lag only slightly.
fn is_recovered(status: &str, count: usize) -> bool {
    let nodes: Value = serde_json::from_str(status).unwrap_or_default();
    let mut groups: std::collections::BTreeMap<u64, Vec<(String, u64)>> = std::collections::BTreeMap::new();
    for node in nodes.as_array().into_iter().flatten() {
        let listed = node.get("groups").and_then(Value::as_array);
        for group in listed.into_iter().flatten() {
            let number = |name: &str| group.get(name).and_then(Value::as_u64).unwrap_or_default();
            let leader = group.get("leader").and_then(Value::as_str).unwrap_or_default();
            let views = groups.entry(number("group")).or_default();
            views.push((leader.to_owned(), number("applied_index")));
        }
    }
    let level = |views: &Vec<(String, u64)>| {
        let leader = views.first().map(|(leader, _)| leader.as_str()).unwrap_or_default();
        let applied = views.iter().map(|(_, applied)| *applied);
        let (least, most) = (applied.clone().min(), applied.max());
        let lag = most.zip(least).map_or(u64::MAX, |(most, least)| most - least);
        views.len() == count
            && !leader.is_empty()
            && views.iter().all(|(other, _)| other == leader)
            && lag <= LAG_MAX
    };
    !groups.is_empty() && groups.values().all(level)
}

fn adjust(party: Party, options: ServerOptions, patient: bool) -> ServerOptions {
    let options = options.set("limits", "connections_per_user_and_ip_max", "1000").set(
        "limits",
        "preauth_connections_per_ip_max",
        "1000",
    );
    let options = match party {
        Party::Node(_) => options.set("storage", "groups", "4"),
        Party::Proxy(_) | Party::Clients => options,
    };
    if patient { options.slow_elections() } else { options }
}

/// Returns the record of a nemesis action that lasted from `begin` until now.
pub fn nemesis_record(journal: &Journal, command: Command, begin: u64) -> Record {
    Record {
        process: NEMESIS.to_owned(),
        session: 0,
        via_proxy: String::new(),
        tag: String::new(),
        account: String::new(),
        mailbox: None,
        uid_validity_known: None,
        command,
        t_invoke: begin,
        t_complete: journal.now(),
        outcome: Outcome::Ok,
        resp_code: None,
        untagged: Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recovery_requires_one_leader_and_small_lag() {
        let node = |leader: &str, applied: u64| {
            format!(r#"{{"groups":[{{"group":1,"leader":{leader},"applied_index":{applied}}}]}}"#)
        };
        let seen = |one: String, other: String| is_recovered(&format!("[{one},{other}]"), 2);
        assert!(seen(node("\"a\"", 5), node("\"a\"", 9)));
        assert!(!seen(node("\"a\"", 5), node("\"b\"", 9)));
        assert!(!seen(node("null", 5), node("null", 9)));
        assert!(!seen(node("\"a\"", 5), node("\"a\"", 9_000)));
        assert!(!is_recovered("nothing", 2));
    }
}
