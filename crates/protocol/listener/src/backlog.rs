//! The connections that wait for their turn at a listener whose [rate](crate::accept_rate) is limited.
//!
//! They must not wait in the kernel. When its backlog overflows, Linux answers with SYN cookies and then drops the handshake's last
//! ACK. The client is connected to nothing, and waits for a greeting for ever. So the kernel's backlog is always emptied, and
//! the excess is closed. Where the [gate](crate::syn_gate) works, it keeps that excess small.

use std::collections::VecDeque;
use std::time::Duration;

use throttle::{Wait, WaitLog};
use tokio::time::Instant;

use crate::limit::Limit;
use crate::metrics::ConnectionMetrics;
use crate::socket::{Listener, Peer};
use crate::stream::ByteStream;
use crate::syn_gate::{Fill, SynGate};

/// The queue holds a second's connections, but passes more slowly if the rate falls or other listeners share it.
const WAIT_MAX: Duration = Duration::from_secs(10);
/// Behind a working gate, the queue takes a burst of this size, because a client fares better with a delay than with a close.
/// Without one it would stay full, and every client would wait for as long as it may.
const BURST_MAX: usize = 1024;
/// The most connections that one refill takes from the kernel, so that a flood cannot keep a worker thread.
const REFILL_MAX: usize = 4096;

/// The accepted connections of one listener, oldest first.
pub(crate) struct Backlog<'a> {
    listener: &'a Listener,
    protocol: &'static str,
    metrics: &'a ConnectionMetrics,
    cpu_waits: &'a WaitLog,
    waiting: VecDeque<Waiting>,
    gate: SynGate,
}

struct Waiting {
    stream: Box<dyn ByteStream>,
    peer: Peer,
    since: Instant,
}

impl<'a> Backlog<'a> {
    pub(crate) fn new(
        listener: &'a Listener,
        protocol: &'static str,
        metrics: &'a ConnectionMetrics,
        cpu_waits: &'a WaitLog,
    ) -> Self {
        Self { listener, protocol, metrics, cpu_waits, waiting: VecDeque::new(), gate: SynGate::new() }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Returns whether there is nothing to do until the next connection.
    pub(crate) fn is_idle(&self) -> bool {
        self.is_empty() && self.gate.is_open()
    }

    pub(crate) fn push(&mut self, stream: Box<dyn ByteStream>, peer: Peer) {
        self.waiting.push_back(Waiting { stream, peer, since: Instant::now() });
    }

    pub(crate) fn pop(&mut self) -> Option<(Box<dyn ByteStream>, Peer)> {
        self.waiting.pop_front().map(|waiting| (waiting.stream, waiting.peer))
    }

    /// Empties the kernel's backlog. Closes the connections that have waited too long, and those for which `limit` leaves no room.
    pub(crate) fn refill(&mut self, limit: Option<u32>) {
        let mut closed = self.waiting.partition_point(|waiting| waiting.since.elapsed() >= WAIT_MAX);
        self.waiting.drain(..closed);
        let room = limit.map(|limit| limit as usize);
        let length_max = if self.gate.is_supported() { room.map(|room| room.max(BURST_MAX)) } else { room };
        for _ in 0..REFILL_MAX {
            // A lasting error is reported by the wait for the next connection.
            let Ok(arrived) = self.listener.try_accept() else { break };
            if length_max.is_some_and(|max| self.waiting.len() >= max) {
                closed += 1;
                continue;
            }
            match self.listener.register(arrived) {
                Ok((stream, peer)) => self.push(stream, peer),
                Err(error) => tracing::debug!(%error, "failed to register a connection; closing it"),
            }
        }
        if closed > 0 {
            self.metrics.refused(self.protocol, Limit::Cpu, closed as u64);
            for _ in 0..closed {
                self.cpu_waits.record(Wait::Shed);
            }
        }
        let dropping = self.gate.adjust(self.listener, Fill::of(self.waiting.len(), room));
        if !dropping.is_zero() {
            self.metrics.dropped_syns(self.protocol, dropping);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::{ErrorKind, Read};
    use std::os::unix::net::UnixStream;

    use tokio::net::UnixListener;

    use super::*;

    fn count_closed(clients: &[UnixStream]) -> usize {
        let reads = clients.iter().map(|mut client| client.read(&mut [0]).map_err(|error| error.kind()));
        reads.filter(|read| *read != Err(ErrorKind::WouldBlock)).count()
    }

    #[tokio::test(start_paused = true)]
    async fn every_connection_is_served_or_closed() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("socket");
        let listener = Listener::Unix(UnixListener::bind(&path).unwrap());
        let metrics = ConnectionMetrics::new(&opentelemetry::global::meter("test"));
        let cpu_waits = WaitLog::default();
        let mut backlog = Backlog::new(&listener, "imap", &metrics, &cpu_waits);
        let connect = |_| {
            let client = UnixStream::connect(&path).unwrap();
            client.set_nonblocking(true).unwrap();
            client
        };
        let early: Vec<_> = (0..40).map(connect).collect();
        backlog.refill(Some(16));
        assert_eq!(count_closed(&early), 0, "a burst is kept while the gate is believed to work");
        while backlog.pop().is_some() {}

        // A Unix socket has no filter.
        let clients: Vec<_> = (0..40).map(connect).collect();
        backlog.refill(Some(16));
        assert_eq!((count_closed(&clients[..16]), count_closed(&clients[16..])), (0, 24));

        let _served = backlog.pop().unwrap();
        tokio::time::advance(WAIT_MAX).await;
        backlog.refill(Some(16));
        assert_eq!((count_closed(&clients[..1]), count_closed(&clients[1..])), (0, 39));
        assert_eq!(cpu_waits.total().shed, 39);
        assert!(backlog.is_idle());

        let burst: Vec<_> = (0..40).map(connect).collect();
        backlog.refill(None);
        assert_eq!(count_closed(&burst), 0, "without a limit, a burst is served in full");
    }
}
