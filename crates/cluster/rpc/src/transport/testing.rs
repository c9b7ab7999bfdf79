//! Test helpers: cluster identities and in-memory connections.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use tls::{Clock, ClusterFiles, ExpectedPeer, LocalCa, PeerIdentity, Role, TlsError, TlsStream};
use tokio::io::DuplexStream;

use super::{HANDSHAKE_TIMEOUT, remote};

/// One end of a connection, unless the handshake failed.
pub(super) type End = Result<TlsStream<DuplexStream>, TlsError>;

/// Returns the credentials of a process with this identity. The CA is stored in `directory`.
pub(super) fn process(directory: &Path, identity: &str) -> Arc<tls::ClusterTls> {
    let now = UNIX_EPOCH + Duration::from_secs(1_700_000_000);
    let authority = LocalCa::open(directory, now).expect("a CA");
    let identity: PeerIdentity = identity.parse().expect("an identity");
    let own = authority.role_certificate(&identity, now);
    let own = own.expect("a certificate").files;
    let files = ClusterFiles { authorities: authority.certificate_path(), chain: own.chain, key: own.key };
    Arc::new(tls::ClusterTls::load(files, Clock::fixed(now)).expect("valid files"))
}

/// Performs the client side of a handshake with a storage node.
pub(super) async fn call(caller: &tls::ClusterTls, socket: DuplexStream) -> End {
    let anyone = ExpectedPeer { role: Role::Storage, node: None };
    caller.connect(socket, "there:7700", &anyone, remote::DIAL_HANDSHAKE_TIMEOUT).await
}

/// Performs the server side of a handshake.
pub(super) async fn accept(called: &tls::ClusterTls, socket: DuplexStream) -> End {
    let from = SocketAddr::from(([192, 0, 2, 1], 50_000));
    called.accept(socket, from, HANDSHAKE_TIMEOUT).await
}
