//! Checks that no message is lost or duplicated when Postfix delivers to a cluster while leaders are killed
//! (docs/internals/invariants.md, 7 and 8). Some messages go to an account whose script redirects them through a smarthost that
//! rejects mail and goes down, or files them into shared mailboxes: each must be relayed or stored, and stored at most
//! once (37).

mod scripted;

use std::collections::BTreeMap;
use std::fmt;
use std::time::{Duration, Instant};

use crate::cluster::BalancedCluster;
use crate::network::Party;
use crate::postfix::Postfix;
use crate::server::Access;
use crate::smarthost::Smarthost;
use crate::{Imap, mail, wait};
use scripted::Scripted;

/// Number of messages per round; some are in flight when the leader is killed.
const MESSAGES_PER_ROUND: usize = 100;
/// Number of concurrent senders.
const SENDERS: usize = 4;
/// One extra message goes to the scripted account for every this many.
const PER_SCRIPTED: usize = 4;

/// The outcome of the deliveries.
#[derive(Clone, Debug)]
pub struct Deliveries {
    /// Messages that Postfix accepted.
    pub sent: usize,
    /// Leaders that were killed and restarted.
    pub killed: usize,
    /// Total duration.
    pub took: Duration,
    /// Delivery attempts with an unknown outcome, which Postfix had to retry.
    pub unanswered: usize,
    /// Messages that the smarthost has accepted.
    pub relayed: usize,
    /// Number of permanent rejections by the smarthost.
    pub refused: usize,
    /// The Message-IDs of those that were neither stored nor relayed.
    pub lost: Vec<String>,
    /// The Message-IDs of those that have more copies than such retries explain.
    pub duplicated: Vec<String>,
}

impl Deliveries {
    /// Delivers `count` messages to a new cluster.
    ///
    /// # Panics
    /// If the cluster or Postfix does not come up, for example without root.
    #[must_use]
    pub fn measure(count: usize) -> Self {
        let smarthost = Smarthost::start();
        let mut server = BalancedCluster::start(|party, options| match party {
            Party::Node(_) => smarthost.configure(options),
            Party::Proxy(_) | Party::Clients => options,
        });
        let postfix = Postfix::start(&server.access, server.services.mta_listeners);
        Self::make(&mut server, (&postfix, &smarthost), count)
    }

    /// Delivers `count` messages to a new account, and a quarter as many to a scripted account. The cluster must be
    /// behind Postfix and relay through the smarthost.
    ///
    /// # Panics
    /// If a node does not come back.
    #[must_use]
    pub fn make(
        server: &mut BalancedCluster,
        (postfix, smarthost): (&Postfix, &Smarthost),
        count: usize,
    ) -> Self {
        let access = server.user("letters");
        let scripted = Scripted::set_up(server, &access);
        let mut letters = Vec::new();
        let started = Instant::now();
        for first in (0..count).step_by(MESSAGES_PER_ROUND) {
            let mut round = Vec::new();
            for number in first..count.min(first + MESSAGES_PER_ROUND) {
                let letter = mail::message(&format!("Letter-{number}"), "while leaders die");
                round.push((access.user.as_str(), letter));
                if number % PER_SCRIPTED == 0 {
                    round.push((scripted.address(), scripted::message(number / PER_SCRIPTED)));
                }
            }
            deliver(server, (postfix, smarthost), &access, &round);
            letters.extend(round.iter().map(|(_, letter)| id(letter)));
        }
        scripted.drain(server);
        let took = started.elapsed();
        let mut there = Imap::login(&access).dump("INBOX");
        there.extend(scripted.stored());
        let there = count_by_id(there.iter().map(|stored| id(&stored.body)));
        let (again, relayed) = (count_by_id(postfix.sent_again()), count_by_id(smarthost.accepted()));
        let mut deliveries = Self {
            sent: letters.len(),
            killed: count.div_ceil(MESSAGES_PER_ROUND),
            took,
            unanswered: again.values().sum(),
            relayed: letters.iter().filter(|id| relayed.contains_key(*id)).count(),
            refused: smarthost.refusals(),
            lost: Vec::new(),
            duplicated: Vec::new(),
        };
        for id in letters {
            let [copies, unanswered, relayed] =
                [&there, &again, &relayed].map(|times| times.get(&id).copied().unwrap_or_default());
            if copies + relayed == 0 {
                deliveries.lost.push(id);
            } else if copies > 1 + unanswered {
                deliveries.duplicated.push(id);
            }
        }
        deliveries
    }

    /// Returns whether no message was lost or duplicated.
    #[must_use]
    pub fn is_clean(&self) -> bool {
        self.lost.is_empty() && self.duplicated.is_empty()
    }
}

/// Delivers messages while the leader is killed and the smarthost is down, then restores both.
fn deliver(
    server: &mut BalancedCluster,
    (postfix, smarthost): (&Postfix, &Smarthost),
    access: &Access,
    letters: &[(&str, Vec<u8>)],
) {
    let leader = server.cluster.leader();
    let mut client = Imap::login(access);
    let before = client.count("INBOX");
    std::thread::scope(|scope| {
        for share in letters.chunks(letters.len().div_ceil(SENDERS)) {
            scope.spawn(move || {
                for (recipient, letter) in share {
                    postfix.send("ada@example.net", &[recipient], letter);
                }
            });
        }
        wait::until("the first delivery", || (client.count("INBOX") > before).then_some(()));
        server.cluster.nodes[leader].kill();
        smarthost.set_down(true);
    });
    server.cluster.revive_nodes();
    // Missing messages are reported at the end.
    let all = before + letters.iter().filter(|(to, _)| *to == access.user).count() as u64;
    // The new leader finds the smarthost down at first.
    let _ = wait::within(wait::LIMIT, || (client.count("INBOX") >= before.midpoint(all)).then_some(()));
    smarthost.set_down(false);
    let _ = wait::within(wait::LIMIT, || (client.count("INBOX") >= all).then_some(()));
    wait::until("an empty queue", || postfix.is_idle().then_some(()));
    server.cluster.settle();
}

fn id(message: &[u8]) -> String {
    mail::header(message, "Message-ID").unwrap_or_default()
}

/// Counts the occurrences of each id.
fn count_by_id(ids: impl IntoIterator<Item = String>) -> BTreeMap<String, usize> {
    let mut times: BTreeMap<String, usize> = BTreeMap::new();
    for id in ids {
        *times.entry(id).or_default() += 1;
    }
    times
}

impl fmt::Display for Deliveries {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            formatter,
            "{} messages through Postfix while {} leaders were killed, {:.0} s: {} lost, {} duplicated, \
             {} retried for lack of a reply; the smarthost accepted {} and rejected {} times",
            self.sent,
            self.killed,
            self.took.as_secs_f64(),
            self.lost.len(),
            self.duplicated.len(),
            self.unanswered,
            self.relayed,
            self.refused
        )?;
        for (what, ids) in [("lost", &self.lost), ("duplicated", &self.duplicated)] {
            for id in ids {
                writeln!(formatter, "  {what}: {id}")?;
            }
        }
        Ok(())
    }
}
