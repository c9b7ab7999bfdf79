//! The simulated network, with latency, partitions, slow links and paused machines.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use replicas::{RaftService, StoredContentHandler};
use rpc::{GroupControl, SlotControl, TopologyHandler};
use storage_node::Node;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::random::Random;

/// One-way latency of a healthy link.
const LATENCY: Duration = Duration::from_millis(1);
/// Time after which a process detects a silent peer, like the keepalive timeout of a real connection.
const SILENCE_MAX: Duration = Duration::from_secs(8);
/// The same for a call to a machine that has been silent for longer than that: a real one needs a new connection, which fails
/// after two seconds, or finds out by its next keepalive.
const LATER_SILENCE_MAX: Duration = Duration::from_secs(3);
/// Polling interval for held messages and silent streams.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// What happens to messages on a cut link.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Cut {
    /// The sender fails immediately, as when the peer's kernel rejects a connection to a dead process.
    Refused,
    /// Messages are dropped, and the sender waits.
    Silent,
}

/// The services that a machine offers to others.
#[derive(Clone)]
pub(crate) struct Services {
    pub(crate) raft: Arc<RaftService>,
    pub(crate) content: Arc<StoredContentHandler>,
    pub(crate) control: Arc<dyn GroupControl>,
    pub(crate) slots: Arc<dyn SlotControl>,
    pub(crate) directory: Arc<dyn TopologyHandler>,
    pub(crate) node: Node,
    /// Cancelled when the process is gone.
    pub(crate) gone: CancellationToken,
}

/// The network. Cheap to clone.
#[derive(Clone)]
pub struct Network {
    state: Arc<Mutex<State>>,
}

type Link = (String, String);

struct State {
    listening: BTreeMap<String, Services>,
    cut: BTreeMap<Link, Cut>,
    /// Maximum extra delay of messages to or from each machine.
    slow: BTreeMap<String, Duration>,
    /// Paused machines, whose messages are delayed until the sender gives up, and since when.
    held: BTreeMap<String, Instant>,
    /// Machines whose links to all others are cut silently, and since when.
    silenced: BTreeMap<String, Instant>,
    /// Machines whose transfers of bodies fail.
    without_content: BTreeSet<String>,
    /// How many bodies the first machine of each link has fetched from the second.
    fetched: BTreeMap<Link, usize>,
    random: Random,
}

impl State {
    fn cut_of(&self, from: &str, to: &str) -> Option<Cut> {
        let is_silenced = self.silenced.contains_key(from) || self.silenced.contains_key(to);
        is_silenced
            .then_some(Cut::Silent)
            .or_else(|| self.cut.get(&(from.to_owned(), to.to_owned())).copied())
    }

    fn is_held(&self, from: &str, to: &str) -> bool {
        !self.held.is_empty() && (self.held.contains_key(from) || self.held.contains_key(to))
    }

    /// Returns how long a message that is sent now waits for a silent machine.
    fn patience(&self, from: &str, to: &str) -> Duration {
        let since = |end| self.silenced.get(end).or(self.held.get(end));
        match since(from).or(since(to)) {
            Some(since) if since.elapsed() >= SILENCE_MAX => LATER_SILENCE_MAX,
            _ => SILENCE_MAX,
        }
    }

    /// Returns the latency of a message. Messages of a slow machine may be reordered.
    fn time(&mut self, from: &str, to: &str) -> Duration {
        let slow = [from, to].into_iter().filter_map(|end| self.slow.get(end));
        match slow.max().copied() {
            None => LATENCY,
            Some(most) => {
                let most = u64::try_from(most.as_millis()).unwrap_or(u64::MAX);
                LATENCY + Duration::from_millis(self.random.below(most))
            }
        }
    }
}

impl Network {
    /// Returns a healthy network whose random choices follow from the seed.
    pub(crate) fn new(random: Random) -> Self {
        let state = State {
            listening: BTreeMap::new(),
            cut: BTreeMap::new(),
            slow: BTreeMap::new(),
            held: BTreeMap::new(),
            silenced: BTreeMap::new(),
            without_content: BTreeSet::new(),
            fetched: BTreeMap::new(),
            random,
        };
        Self { state: Arc::new(Mutex::new(state)) }
    }

    /// Cuts the link from one machine to another, in that direction only.
    pub fn cut(&self, from: &str, to: &str) {
        self.cut_with(from, to, Cut::Refused);
    }

    /// Cuts the link from one machine to another with the given behaviour, in that direction only.
    pub fn cut_with(&self, from: &str, to: &str, cut: Cut) {
        let link = (from.to_owned(), to.to_owned());
        self.state.lock().cut.insert(link, cut);
    }

    /// Fails the transfers of bodies that a machine begins, but none of its other calls.
    pub fn withhold_content(&self, name: &str) {
        self.state.lock().without_content.insert(name.to_owned());
    }

    /// Returns how many bodies one machine has fetched from another.
    #[must_use]
    pub fn fetched_bodies(&self, by: &str, from: &str) -> usize {
        self.state.lock().fetched.get(&(by.to_owned(), from.to_owned())).copied().unwrap_or(0)
    }

    pub(crate) fn count_fetched(&self, by: &str, from: &str, bodies: usize) {
        *self.state.lock().fetched.entry((by.to_owned(), from.to_owned())).or_default() += bodies;
    }

    pub(crate) fn withholds_content(&self, name: &str) -> bool {
        self.state.lock().without_content.contains(name)
    }

    /// Drops all messages to and from a machine.
    pub(crate) fn silence(&self, name: &str) {
        self.state.lock().silenced.insert(name.to_owned(), Instant::now());
    }

    /// Delays messages to and from a machine by up to this much.
    pub fn slow_down(&self, name: &str, at_most: Duration) {
        self.state.lock().slow.insert(name.to_owned(), at_most);
    }

    /// Holds all messages to and from a machine until [`release`](Self::release), as if its process were paused.
    pub fn hold(&self, name: &str) {
        self.state.lock().held.insert(name.to_owned(), Instant::now());
    }

    /// Ends [`hold`](Self::hold).
    pub fn release(&self, name: &str) {
        self.state.lock().held.remove(name);
    }

    pub(crate) fn heal_link(&self, from: &str, to: &str) {
        self.state.lock().cut.remove(&(from.to_owned(), to.to_owned()));
    }

    /// Heals all links of a machine.
    pub fn heal_machine(&self, name: &str) {
        let mut state = self.state.lock();
        state.cut.retain(|(from, to), _| from != name && to != name);
        state.slow.remove(name);
        state.held.remove(name);
        state.silenced.remove(name);
        state.without_content.remove(name);
    }

    /// Heals all links.
    pub fn heal(&self) {
        let mut state = self.state.lock();
        state.cut.clear();
        state.slow.clear();
        state.held.clear();
        state.silenced.clear();
        state.without_content.clear();
    }

    pub(crate) fn listen(&self, name: &str, services: Services) {
        self.state.lock().listening.insert(name.to_owned(), services);
    }

    pub(crate) fn hang_up(&self, name: &str) {
        if let Some(services) = self.state.lock().listening.remove(name) {
            services.gone.cancel();
        }
    }

    /// Delivers a message from one machine to another and returns the receiver's services.
    pub(crate) async fn reach(&self, from: &str, to: &str) -> Option<Services> {
        if self.deliver(from, to).await { self.state.lock().listening.get(to).cloned() } else { None }
    }

    /// Delivers a message from one machine to another. Returns whether it arrived, once the sender would know.
    pub(crate) async fn deliver(&self, from: &str, to: &str) -> bool {
        let time = self.state.lock().time(from, to);
        tokio::time::sleep(time).await;
        let (sent, patience) = (Instant::now(), self.state.lock().patience(from, to));
        while self.state.lock().is_held(from, to) {
            // A paused process answers no keepalive either.
            if sent.elapsed() >= patience {
                return false;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        let cut = self.state.lock().cut_of(from, to);
        if cut == Some(Cut::Silent) {
            tokio::time::sleep(patience).await;
        }
        cut.is_none()
    }

    /// Returns when an idle connection between two machines is detected as lost.
    pub(crate) async fn severed(&self, one: &str, other: &str) {
        let mut silent = Duration::ZERO;
        let interval = Duration::from_secs(1);
        while silent < SILENCE_MAX {
            tokio::time::sleep(interval).await;
            let state = self.state.lock();
            let cut = state.cut_of(one, other).or(state.cut_of(other, one));
            silent = match cut {
                Some(Cut::Refused) => return,
                Some(Cut::Silent) => silent + interval,
                None => Duration::ZERO,
            };
        }
    }

    /// Returns a weak handle, for services that the network itself holds.
    pub(crate) fn downgrade(&self) -> WeakNetwork {
        WeakNetwork(Arc::downgrade(&self.state))
    }
}

/// A weak handle to the network.
#[derive(Clone)]
pub(crate) struct WeakNetwork(Weak<Mutex<State>>);

impl WeakNetwork {
    pub(crate) fn upgrade(&self) -> Option<Network> {
        self.0.upgrade().map(|state| Network { state })
    }
}
