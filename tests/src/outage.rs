//! Measures how long a cluster takes to serve again after a total power loss.

use std::fmt;
use std::time::Duration;

use crate::cluster::{Cluster, Plan, timed};
use crate::server::PASSWORD;
use crate::{Imap, Server, mail, wait};

/// Enough accounts for every group to have some.
const ACCOUNTS: usize = 200;
/// Messages per APPEND command.
const BATCH: usize = 100;
/// Number of concurrent appending connections.
const WRITERS: usize = 8;

/// The results.
#[derive(Clone, Debug)]
pub struct Outage {
    /// Messages on each storage node.
    pub messages: usize,
    /// Time from the start of each storage node until it had replayed all committed log entries.
    pub rebuilt: Vec<Duration>,
    /// Time from the start of the storage nodes until every account had accepted a message.
    pub served: Duration,
}

impl Outage {
    /// Fills three storage nodes, kills them all, and restarts them without their tables, which are not trusted after a
    /// power loss.
    ///
    /// # Panics
    /// If the cluster does not come up, or a message is missing.
    #[must_use]
    pub fn measure(messages: usize) -> Self {
        let mut cluster = Cluster::build(Plan::default(), |_, options| {
            options.set("limits", "connections_per_user_and_ip_max", "1000").set(
                "limits",
                "preauth_connections_per_ip_max",
                "1000",
            )
        });
        let accounts: Vec<String> = (0..ACCOUNTS).map(|number| format!("user{number}@example.org")).collect();
        let node = cluster.nodes.first().expect("invariant: three nodes");
        accounts.iter().for_each(|account| node.add_account(account, PASSWORD, &[]));
        let each = messages.div_ceil(ACCOUNTS);
        for_each_account(&accounts, |account| fill(&cluster, account, each));
        for node in &mut cluster.nodes {
            node.kill();
        }
        for node in &cluster.nodes {
            std::fs::remove_dir_all(node.data().join("tables")).expect("the tables of a node");
        }
        let (rebuilt, served) = timed(|| {
            let rebuilt = restart(&mut cluster.nodes);
            for_each_account(&accounts, |account| serve(&cluster, account, each));
            rebuilt
        });
        Self { messages: each * ACCOUNTS, rebuilt, served }
    }
}

/// Starts all nodes concurrently and returns how long each took.
fn restart(nodes: &mut [Server]) -> Vec<Duration> {
    std::thread::scope(|scope| {
        let starts: Vec<_> =
            nodes.iter_mut().map(|node| scope.spawn(|| timed(|| node.restart()).1)).collect();
        let ended = starts.into_iter().map(|start| start.join());
        ended.map(|took| took.expect("the node starts")).collect()
    })
}

fn for_each_account(accounts: &[String], act: impl Fn(&str) + Sync) {
    std::thread::scope(|scope| {
        for share in accounts.chunks(accounts.len().div_ceil(WRITERS)) {
            scope.spawn(|| share.iter().for_each(|account| act(account)));
        }
    });
}

fn fill(cluster: &Cluster, account: &str, count: usize) {
    let mut client = Imap::login_as(cluster.access(), account);
    let numbers: Vec<usize> = (0..count).collect();
    for batch in numbers.chunks(BATCH) {
        let message = |number: &usize| mail::message(&format!("{account}-{number}"), "before the power went");
        let messages: Vec<Vec<u8>> = batch.iter().map(message).collect();
        client.append_all("INBOX", &messages);
    }
}

/// Waits until an account accepts a message, and checks that it still has all earlier ones.
fn serve(cluster: &Cluster, account: &str, count: usize) {
    let mut client = wait::until("a login", || Imap::try_login(cluster.access(), account).ok());
    client.append_to_inbox(&mail::message("after", "the power came back"));
    assert_eq!(client.count("INBOX"), count as u64 + 1, "messages of {account}");
}

impl fmt::Display for Outage {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(formatter, "messages on each of {} storage nodes  {}", self.rebuilt.len(), self.messages)?;
        for (took, number) in self.rebuilt.iter().zip(1..) {
            let seconds = took.as_secs_f64();
            let rate = self.messages as f64 / seconds;
            writeln!(
                formatter,
                "node-{number} recovered after  {seconds:.1} s, {rate:.0} messages per second"
            )?;
        }
        let served = self.served.as_secs_f64();
        writeln!(formatter, "every group served after  {served:.1} s")
    }
}
