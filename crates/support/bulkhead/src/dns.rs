//! DNS lookups outside the runtime's blocking pool.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};

use parking_lot::Mutex;
use tokio::net::TcpStream;
use tokio::sync::watch;

type Found = io::Result<Vec<SocketAddr>>;

/// The running lookups, by name.
static RUNNING: Mutex<BTreeMap<String, watch::Receiver<Option<Found>>>> = Mutex::new(BTreeMap::new());

/// Connects to the first address of a configured host that accepts the connection.
///
/// # Errors
/// As [`resolve`], or the error of the last address.
pub async fn connect(host: &str, port: u16) -> io::Result<TcpStream> {
    TcpStream::connect(resolve(host, port).await?.as_slice()).await
}

/// Returns the addresses of a configured host. Concurrent callers share one lookup, so a resolver that hangs occupies one thread
/// for each name. Nothing is cached.
pub async fn resolve(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    if let Ok(address) = host.parse::<IpAddr>() {
        return Ok(vec![SocketAddr::new(address, port)]);
    }
    let look_up = |host: &str| Ok((host, 0).to_socket_addrs()?.collect());
    let mut addresses = shared_lookup(host, look_up).await?;
    for address in &mut addresses {
        address.set_port(port);
    }
    Ok(addresses)
}

async fn shared_lookup(host: &str, look_up: impl FnOnce(&str) -> Found + Send + 'static) -> Found {
    let mut lookup = join_or_start(host, look_up)?;
    let found = lookup.wait_for(Option::is_some).await.map_err(io::Error::other)?;
    match found.as_ref().expect("invariant: the lookup has ended") {
        Ok(addresses) => Ok(addresses.clone()),
        Err(error) => Err(io::Error::new(error.kind(), error.to_string())),
    }
}

fn join_or_start(
    host: &str,
    look_up: impl FnOnce(&str) -> Found + Send + 'static,
) -> io::Result<watch::Receiver<Option<Found>>> {
    let mut running = RUNNING.lock();
    if let Some(lookup) = running.get(host) {
        return Ok(lookup.clone());
    }
    let (sender, lookup) = watch::channel(None);
    let name = host.to_owned();
    std::thread::Builder::new().name("dns".to_owned()).spawn(move || {
        let found = look_up(&name);
        RUNNING.lock().remove(&name);
        sender.send_replace(Some(found));
    })?;
    running.insert(host.to_owned(), lookup.clone());
    Ok(lookup)
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::sync_channel;

    use futures::FutureExt;

    use super::*;

    #[tokio::test]
    async fn hung_lookup_is_shared_and_delays_no_other_name() {
        let address = SocketAddr::from(([192, 0, 2, 1], 0));
        let (release, hung) = sync_channel::<()>(1);
        let first = shared_lookup("hung", move |_| {
            hung.recv().expect("released");
            Ok(vec![address])
        });
        assert!(first.now_or_never().is_none());
        let mut retry = Box::pin(shared_lookup("hung", |_| Ok(Vec::new())));
        assert!((&mut retry).now_or_never().is_none());

        let other = shared_lookup("other", |_| Err(io::ErrorKind::NotFound.into())).await;
        assert_eq!(other.map_err(|error| error.kind()), Err(io::ErrorKind::NotFound));
        release.send(()).expect("the lookup waits");
        assert_eq!(retry.await.ok(), Some(vec![address]));
        let later = shared_lookup("hung", |_| Ok(Vec::new())).await;
        assert_eq!(later.ok(), Some(Vec::new()), "nothing is cached");
    }
}
