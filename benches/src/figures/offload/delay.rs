//! A TCP proxy that delays and counts HTTP requests.

use std::io::{self, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::thread;
use std::time::Duration;

use cluster_tests::wait;

/// Runs until the process ends.
pub(super) struct Delay {
    address: SocketAddr,
    /// The requests that read a pack, those that write one, and the bytes that the former ask for.
    counts: Arc<[AtomicU32; 3]>,
}

impl Delay {
    pub(super) fn start(server: SocketAddr, latency: Duration) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let (address, counts) =
            (listener.local_addr().expect("an address"), Arc::<[AtomicU32; 3]>::default());
        let shared = Arc::clone(&counts);
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let counts = Arc::clone(&shared);
                thread::spawn(move || forward(&client, &TcpStream::connect(server)?, latency, &counts));
            }
        });
        Self { address, counts }
    }

    pub(super) fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    pub(super) fn pack_reads(&self) -> u32 {
        self.counts[0].load(Ordering::Relaxed)
    }

    pub(super) fn pack_bytes_read(&self) -> u32 {
        self.counts[2].load(Ordering::Relaxed)
    }

    pub(super) fn pack_writes(&self) -> u32 {
        self.counts[1].load(Ordering::Relaxed)
    }
}

fn forward(
    mut client: &TcpStream,
    mut server: &TcpStream,
    latency: Duration,
    counts: &[AtomicU32; 3],
) -> io::Result<()> {
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    thread::scope(|scope| {
        scope.spawn(move || io::copy(&mut server, &mut client).and(client.shutdown(Shutdown::Both)));
        let mut buffer = vec![0; 256 * 1024];
        // A request begins a read, because the client waits for each response.
        while let Ok(length @ 1..) = client.read(&mut buffer) {
            if let Some(method) = [b"GET /", b"PUT /"].iter().position(|method| buffer.starts_with(*method)) {
                // `/BUCKET/PREFIX/clusters/CLUSTER/mail/ACCOUNT/PACK`
                let path = buffer.split(|byte| *byte == b' ').nth(1).unwrap_or_default();
                let is_pack = path.split(|byte| *byte == b'/').count() == 8;
                counts[method].fetch_add(is_pack.into(), Ordering::Relaxed);
                let range = is_pack.then(|| range_bytes(&buffer[..length.min(4096)]));
                counts[2].fetch_add(range.flatten().unwrap_or(0), Ordering::Relaxed);
                wait::pass(latency);
            }
            if server.write_all(&buffer[..length]).is_err() {
                break;
            }
        }
        server.shutdown(Shutdown::Both)
    })
}

fn range_bytes(request: &[u8]) -> Option<u32> {
    let request = String::from_utf8_lossy(request);
    let (first, rest) = request.split_once("range: bytes=")?.1.split_once('-')?;
    let last: u32 = rest.lines().next()?.parse().ok()?;
    Some(last + 1 - first.parse::<u32>().ok()?)
}
