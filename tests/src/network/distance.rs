//! Latency between hosts, without the kernel's traffic control: their connections are redirected to a relay that holds the data back.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use super::{Network, Party};
use crate::cluster::plan::RPC_PORT;
use crate::wait;

const PIECE_BYTES: usize = 64 * 1024;
/// Pieces on their way in one direction of a connection.
const PIECES_MAX: usize = 1024;

impl Network {
    /// Gives the later RPC connections between two sides this round-trip time. Returns the count of their bytes, in both directions.
    ///
    /// # Panics
    /// If a relay cannot listen.
    #[must_use]
    pub fn separate(&self, one: &[Party], other: &[Party], round_trip: Duration) -> Arc<AtomicU64> {
        let bytes = Arc::<AtomicU64>::default();
        let receivers = one.iter().map(|to| (to, other)).chain(other.iter().map(|to| (to, one)));
        for (to, senders) in receivers {
            let (host, address, bytes) = (self.host(*to), to.address(), Arc::clone(&bytes));
            let port = host.within(move || {
                let listener = TcpListener::bind((address, 0)).expect("a port");
                let port = listener.local_addr().expect("its address").port();
                std::thread::spawn(move || {
                    for near in listener.incoming().flatten() {
                        if let Ok(far) = TcpStream::connect((address, RPC_PORT)) {
                            delay(&near, &far, round_trip / 2, Arc::clone(&bytes));
                            delay(&far, &near, round_trip / 2, Arc::clone(&bytes));
                        }
                    }
                });
                port
            });
            let senders = Vec::from_iter(senders.iter().map(|from| from.address().to_string())).join(", ");
            host.namespace.nft(&format!(
                "add chain ip faults distance {{ type nat hook prerouting priority -100; }}\n\
                 add rule ip faults distance ip saddr {{ {senders} }} tcp dport {RPC_PORT} redirect to :{port}\n"
            ));
        }
        bytes
    }
}

/// Copies one direction of a connection until it is closed.
fn delay(from: &TcpStream, to: &TcpStream, latency: Duration, bytes: Arc<AtomicU64>) {
    let [mut from, mut to] = [from, to].map(|stream| stream.try_clone().expect("a socket"));
    let (sender, pieces) = mpsc::sync_channel(PIECES_MAX);
    drop(to.set_nodelay(true));
    std::thread::spawn(move || {
        let mut buffer = vec![0; PIECE_BYTES];
        while let Ok(length @ 1..) = from.read(&mut buffer) {
            bytes.fetch_add(length as u64, Ordering::Relaxed);
            if sender.send((Instant::now() + latency, buffer[..length].to_vec())).is_err() {
                break;
            }
        }
    });
    std::thread::spawn(move || {
        for (due, piece) in pieces {
            wait::pass(due.saturating_duration_since(Instant::now()));
            if to.write_all(&piece).is_err() {
                break;
            }
        }
        drop(to.shutdown(Shutdown::Both));
    });
}
