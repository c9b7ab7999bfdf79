//! A network namespace for each process of a cluster, with links that can be cut (docs/internals/reliability.md, faults 9, 10).
//!
//! Each namespace has its own address in `10.77.0.0/24` and a veth link to a bridge in one more namespace; the host's
//! network is untouched. A namespace exists as long as a process is in it: its holder process reads from a pipe of this
//! process and exits with it, so nothing is left behind however a test ends. Requires root.
//!
//! Faults are packet filter rules at the receiver, so that, as in real networks, the sender is not notified of lost
//! packets.

mod distance;

use std::fs::File;
use std::net::{IpAddr, Ipv4Addr};
use std::os::fd::AsFd;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;

use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

use crate::{Program, log, wait};

/// The host number of the clients, that is, the test itself.
const CLIENTS: u8 = 100;
/// The base host numbers of proxies and storage nodes.
const PROXIES: u8 = 10;
const NODES: u8 = 0;

/// A host on the network.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Party {
    /// A storage node, by zero-based index.
    Node(usize),
    /// A proxy, by zero-based index.
    Proxy(usize),
    /// The test's clients.
    Clients,
}

impl Party {
    fn number(self) -> u8 {
        let counted = |base: u8, index: usize| {
            let index = u8::try_from(index).expect("invariant: few processes");
            base + index + 1
        };
        match self {
            Self::Node(index) => counted(NODES, index),
            Self::Proxy(index) => counted(PROXIES, index),
            Self::Clients => CLIENTS,
        }
    }

    /// Returns its address.
    #[must_use]
    pub fn address(self) -> IpAddr {
        Ipv4Addr::new(10, 77, 0, self.number()).into()
    }
}

/// A namespace and its address.
#[derive(Clone, Debug)]
pub struct HostNamespace {
    party: Party,
    namespace: Namespace,
}

impl HostNamespace {
    /// Returns its address.
    #[must_use]
    pub fn address(&self) -> IpAddr {
        self.party.address()
    }

    /// Runs `act` inside the namespace, for example to start a long-lived process.
    ///
    /// # Panics
    /// If `act` does.
    pub fn within<R: Send>(&self, act: impl FnOnce() -> R + Send) -> R {
        self.namespace.within(act)
    }
}

/// The namespaces and their bridge.
#[derive(Debug)]
pub struct Network {
    hosts: Vec<HostNamespace>,
    // The links are destroyed with it.
    _bridge: Namespace,
}

impl Network {
    /// Creates a network for the given numbers of storage nodes and proxies, and for the clients.
    ///
    /// # Panics
    /// If a namespace cannot be created, for example without root.
    #[must_use]
    pub fn create(nodes: usize, proxies: usize) -> Self {
        let bridge = Namespace::make();
        bridge.ip("link set lo up\nlink add bridge type bridge forward_delay 0\nlink set bridge up\n");
        let parties = (0..nodes).map(Party::Node);
        let parties = parties.chain((0..proxies).map(Party::Proxy));
        let hosts = parties.chain([Party::Clients]).map(|party| host(&bridge, party));
        Self { hosts: hosts.collect(), _bridge: bridge }
    }

    /// Returns the namespace of a host.
    ///
    /// # Panics
    /// If the network has no such host.
    #[must_use]
    pub fn host(&self, party: Party) -> &HostNamespace {
        let host = self.hosts.iter().find(|host| host.party == party);
        host.expect("a host of this network")
    }

    /// Moves the calling thread permanently into the clients' namespace. Its later processes and connections originate
    /// there.
    pub fn enter(&self) {
        self.host(Party::Clients).namespace.enter();
    }

    /// Drops all packets from one host to another, in that direction only.
    pub fn block(&self, from: Party, to: Party) {
        let rule = format!("add rule ip faults arrivals ip saddr {} drop\n", from.address());
        self.host(to).namespace.nft(&rule);
    }

    /// Drops all packets between the two sides.
    pub fn partition(&self, one: &[Party], other: &[Party]) {
        for (&left, &right) in one.iter().flat_map(|left| other.iter().map(move |right| (left, right))) {
            self.block(left, right);
            self.block(right, left);
        }
    }

    /// Drops this percentage of the packets that arrive at storage nodes and proxies.
    pub fn drop_packets(&self, percent: u8) {
        let rule = format!("add rule ip faults arrivals numgen random mod 100 < {percent} drop\n");
        for host in self.hosts.iter().filter(|host| host.party != Party::Clients) {
            host.namespace.nft(&rule);
        }
    }

    /// Heals all faults.
    pub fn heal(&self) {
        for host in &self.hosts {
            host.namespace.nft("flush chain ip faults arrivals\n");
        }
    }
}

/// Creates a host's namespace and its link.
fn host(bridge: &Namespace, party: Party) -> HostNamespace {
    let namespace = Namespace::make();
    let (number, holder) = (party.number(), namespace.pid());
    bridge.ip(&format!(
        "link add port{number} type veth peer name cable netns {holder}\n\
         link set port{number} master bridge\nlink set port{number} up\n"
    ));
    let address = party.address();
    namespace.ip(&format!("link set lo up\naddress add {address}/24 dev cable\nlink set cable up\n"));
    namespace.nft(
        "add table ip faults\n\
         add chain ip faults arrivals { type filter hook prerouting priority -300; }\n",
    );
    HostNamespace { party, namespace }
}

/// A network namespace. It exists as long as this value, or any process started in it.
#[derive(Clone, Debug)]
struct Namespace {
    holder: Arc<Holder>,
}

impl Namespace {
    fn make() -> Self {
        Self { holder: Arc::new(Holder::start()) }
    }

    fn pid(&self) -> u32 {
        self.holder.child.id()
    }

    /// Moves the calling thread into it permanently.
    fn enter(&self) {
        let namespace = File::open(namespace_of(self.pid())).expect("the namespace of a running process");
        let moved = move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Network));
        assert!(moved.is_ok(), "failed to enter a network namespace: {moved:?}");
    }

    fn within<R: Send>(&self, act: impl FnOnce() -> R + Send) -> R {
        let inside = || {
            self.enter();
            act()
        };
        let ended = std::thread::scope(|scope| scope.spawn(inside).join());
        match ended {
            Ok(value) => value,
            Err(reason) => std::panic::resume_unwind(reason),
        }
    }

    fn ip(&self, lines: &str) {
        self.within(|| Program::new("ip").arguments(["-batch", "-"]).input(lines).succeed());
    }

    fn nft(&self, lines: &str) {
        self.within(|| Program::new("nft").arguments(["-f", "-"]).input(lines).succeed());
    }
}

/// The process that keeps a namespace alive. It waits for EOF on stdin, which comes at the latest when this process
/// exits.
#[derive(Debug)]
struct Holder {
    child: Child,
}

impl Holder {
    fn start() -> Self {
        let child = Command::new("unshare")
            .args(["--net", "cat"])
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .spawn();
        let mut child = child.expect("`unshare` from util-linux; run `bash .ci/install` to install it");
        let own = std::fs::read_link(namespace_of(std::process::id())).expect("a network namespace");
        wait::until("a network namespace", || {
            let ended = child.try_wait().expect("the state of a child");
            if let Some(status) = ended {
                log::fail(&format!("failed to create a network namespace (requires root): {status}"));
            }
            let made = std::fs::read_link(namespace_of(child.id())).ok()?;
            (made != own).then_some(())
        });
        Self { child }
    }
}

impl Drop for Holder {
    fn drop(&mut self) {
        drop(self.child.kill());
        drop(self.child.wait());
    }
}

fn namespace_of(process: u32) -> PathBuf {
    format!("/proc/{process}/ns/net").into()
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream, UdpSocket};
    use std::time::Duration;

    use super::*;

    const SOON: Duration = Duration::from_millis(200);

    fn reaches(network: &Network, from: Party, to: Party) -> bool {
        let socket = |party: Party| {
            let bind = || UdpSocket::bind((party.address(), 7)).expect("an address of the namespace");
            network.host(party).within(bind)
        };
        let (sender, receiver) = (socket(from), socket(to));
        receiver.set_read_timeout(Some(SOON)).expect("a timeout");
        sender.send_to(b"x", (to.address(), 7)).expect("sent");
        receiver.recv(&mut [0]).is_ok()
    }

    #[test]
    fn links_connect_and_faults_drop_packets() {
        let network = Network::create(2, 1);
        let (one, other, proxy) = (Party::Node(0), Party::Node(1), Party::Proxy(0));
        assert!(reaches(&network, one, other) && reaches(&network, proxy, one));
        network.block(one, other);
        assert!(!reaches(&network, one, other), "a packet crossed a cut link");
        assert!(reaches(&network, other, one), "only one direction was cut");
        network.partition(&[one], &[proxy, other]);
        assert!(!reaches(&network, proxy, one) && !reaches(&network, other, one));
        assert!(reaches(&network, proxy, other));
        network.heal();
        assert!(reaches(&network, one, other) && reaches(&network, proxy, one));
        network.drop_packets(60);
        let received = (0..20).filter(|_| reaches(&network, one, other)).count();
        assert!((1..20).contains(&received), "{received} of 20 packets arrived");
    }

    #[test]
    fn only_entering_thread_sees_the_network() {
        let network = Network::create(1, 0);
        let address = (Party::Node(0).address(), 7700);
        let listener = network
            .host(Party::Node(0))
            .within(|| TcpListener::bind(address).expect("an address of the namespace"));
        // Test with bind: a host's gateway may answer for any address, so a connection proves nothing.
        assert!(
            TcpListener::bind((Party::Clients.address(), 0)).is_err(),
            "the address must not exist on the host"
        );
        let inside = std::thread::scope(|scope| {
            let thread = scope.spawn(|| {
                network.enter();
                let own = TcpListener::bind((Party::Clients.address(), 0)).is_ok();
                own && TcpStream::connect_timeout(&address.into(), SOON).is_ok()
            });
            thread.join().expect("a thread")
        });
        assert!(inside);
        drop(listener);
    }
}
