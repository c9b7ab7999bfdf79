//! Allocates ports that no other test uses.

use std::fs::File;
use std::io::{Read, Seek, Write};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener};
use std::ops::Range;

/// Ports below the kernel's ephemeral range, so that a restarting server finds its own still free.
const PORTS: Range<u16> = 12_000..32_768;

/// Returns an unused loopback address that will not be given to another test for a long time.
///
/// # Panics
/// If the machine has no loopback interface or no temporary directory.
#[must_use]
pub fn free_address() -> SocketAddr {
    let loopback = IpAddr::V4(Ipv4Addr::LOCALHOST);
    loop {
        let address = SocketAddr::new(loopback, next());
        if TcpListener::bind(address).is_ok() {
            return address;
        }
    }
}

/// Takes the next port from a counter that is shared by all test processes.
fn next() -> u16 {
    let path = std::env::temp_dir().join("facteur-test-port");
    let mut options = File::options();
    let file = options.read(true).write(true).create(true).truncate(false).open(path);
    let mut file = file.expect("a file in the temporary directory");
    file.lock().expect("a lock on it");
    let mut last = String::new();
    file.read_to_string(&mut last).expect("the last port");
    let after = last.trim().parse::<u16>().ok().and_then(|last| last.checked_add(1));
    let port = after.filter(|port| PORTS.contains(port)).unwrap_or(PORTS.start);
    file.rewind().expect("the rewind succeeds");
    writeln!(file, "{port}").expect("the write succeeds");
    port
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_are_unique() {
        let taken = std::thread::scope(|scope| {
            let threads = [(); 8].map(|()| scope.spawn(|| [(); 16].map(|()| free_address())));
            threads.map(|thread| thread.join().expect("addresses"))
        });
        let mut taken: Vec<_> = taken.into_iter().flatten().collect();
        let count = taken.len();
        taken.sort_unstable();
        taken.dedup();
        assert_eq!(taken.len(), count);
        assert!(taken.iter().all(|address| PORTS.contains(&address.port())));
    }
}
