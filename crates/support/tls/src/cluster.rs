//! Mutual TLS between the processes of a cluster.

use std::fmt;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use rustls::client::Resumption;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::ClientCertVerifier;
use rustls::sign::SingleCertAndKey;
use rustls::time_provider::TimeProvider;
use rustls::{ClientConfig, ServerConfig};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use crate::binding::{self, ChannelBindings};
use crate::certificate::{CertificateFiles, ServedCertificate, earliest_expiring, parse_certificates, roots};
use crate::clock::Clock;
use crate::connections::{AdmittedPeer, OpenConnections, Side};
use crate::error::TlsError;
use crate::files;
use crate::handshake_failures::{HandshakeFailures, Peer};
use crate::identity::{IdentityError, NodeName, PeerIdentity, Role};
use crate::lifetime::Lifetime;
use crate::peer_certificate::PeerCertificate;
use crate::peer_verifier::PeerVerifier;
use crate::provider::provider;
use crate::recording_verifier::{RecordingVerifier, Refused};
use crate::reload::{Reload, Stamp, Stamps};
use crate::stream::{AlertContext, TlsStream};

/// gRPC runs over HTTP/2 (RFC 9113 §3.2).
const APPLICATION_PROTOCOL: &[u8] = b"h2";
/// A server name that the handshake API requires; it is neither sent nor verified.
const PLACEHOLDER_NAME: &str = "peer.facteur.invalid";

/// The paths of a process's certificate, its key and the cluster CA.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterFiles {
    /// PEM: the CAs that may sign peers. There are two during a CA rotation.
    pub authorities: PathBuf,
    /// PEM: our certificate and its intermediates.
    pub chain: PathBuf,
    /// PEM: our private key.
    pub key: PathBuf,
}

impl ClusterFiles {
    fn paths(&self) -> [&Path; 3] {
        [&self.authorities, &self.chain, &self.key]
    }
}

/// The peer that a connection is meant to reach.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExpectedPeer {
    /// The role that the peer must have.
    pub role: Role,
    /// The specific process, if known; seed addresses are dialled before their names are known.
    pub node: Option<NodeName>,
}

impl ExpectedPeer {
    fn accepts(&self, found: &PeerIdentity) -> bool {
        self.role == found.role && self.node.as_ref().is_none_or(|node| *node == found.node)
    }
}

impl fmt::Display for ExpectedPeer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.node {
            Some(node) => write!(f, "{} {node}", self.role),
            None => write!(f, "any {}", self.role),
        }
    }
}

/// One process's side of mutual TLS. Uses TLS 1.3 only, requires a certificate from every peer, and never resumes
/// sessions, so each connection is verified against the current certificates. Open connections are verified again when
/// the trusted CAs change.
///
/// CRLs are not consulted: role certificates are short-lived, and rotating the CA locks out the rest. Failed handshakes
/// are logged here, once per peer and reason.
#[derive(Debug)]
pub struct ClusterTls {
    clock: Clock,
    current: ArcSwap<Snapshot>,
    /// The files, and their stamps when `current` was loaded.
    source: Mutex<(ClusterFiles, Stamps)>,
    connections: OpenConnections,
    handshake_failures: Arc<HandshakeFailures>,
}

#[derive(Debug)]
struct Snapshot {
    own: ServedCertificate,
    identity: PeerIdentity,
    authorities: Vec<CertificateDer<'static>>,
    ca_lifetime: Lifetime,
    client_verifier: Arc<dyn ClientCertVerifier>,
    server_verifier: Arc<PeerVerifier>,
}

impl ClusterTls {
    /// Loads the CA, certificate and key. Fails if one is missing or malformed, or if the certificate has no identity.
    pub fn load(files: ClusterFiles, clock: Clock) -> Result<Self, TlsError> {
        let stamps = Stamp::of_all(files.paths())?;
        let snapshot = Snapshot::load(&files)?;
        Ok(Self {
            current: ArcSwap::from_pointee(snapshot),
            source: Mutex::new((files, stamps)),
            clock,
            connections: OpenConnections::default(),
            handshake_failures: Arc::default(),
        })
    }

    /// Reloads all files if any has changed. On failure the current ones stay in use, and the next call retries. Closes
    /// connections whose peer's CA is no longer trusted.
    pub fn reload_if_changed(&self) -> Result<Reload, TlsError> {
        let mut source = self.source.lock();
        let (files, known) = &mut *source;
        let stamps = Stamp::of_all(files.paths())?;
        if *known == stamps {
            return Ok(Reload::Unchanged);
        }
        let new = Snapshot::load(files)?;
        let current = self.current.load_full();
        if new.identity != current.identity {
            return Err(TlsError::OtherIdentity { expected: current.identity.clone(), found: new.identity });
        }
        new.own.check_can_replace(&current.own, self.clock.now())?;
        new.check_accepts(&new.own, self.clock.now())?;
        if !new.authorities.iter().any(|one| current.authorities.contains(one)) {
            // Every step of a rotation keeps a CA. Without one, the peers probably trust only the current CAs.
            let accepted = current.check_accepts(&new.own, self.clock.now());
            accepted.map_err(|_| TlsError::UnrelatedAuthority)?;
        }
        *known = stamps;
        let same_authorities = new.authorities.len() == current.authorities.len()
            && new.authorities.iter().all(|one| current.authorities.contains(one));
        if same_authorities && new.own.certified.cert == current.own.certified.cert {
            return Ok(Reload::Unchanged);
        }
        let new = Arc::new(new);
        self.current.store(Arc::clone(&new));
        if !same_authorities {
            let ended = self.connections.close_untrusted(|peer| new.admits(peer));
            let authorities = new.authorities.len();
            tracing::info!(authorities, ended, "trusted cluster CAs changed");
        }
        Ok(Reload::Replaced)
    }

    /// Switches to these certificate files and reloads; a renewed certificate may have a different path.
    pub fn reload_from(&self, own: &CertificateFiles) -> Result<Reload, TlsError> {
        let mut source = self.source.lock();
        let (files, known) = &mut *source;
        if files.chain != own.chain || files.key != own.key {
            files.chain = own.chain.clone();
            files.key = own.key.clone();
            known.clear();
        }
        drop(source);
        self.reload_if_changed()
    }

    /// Makes the next reload read the trusted CAs from this file.
    pub fn trust_from(&self, authorities: &Path) {
        let mut source = self.source.lock();
        let (files, known) = &mut *source;
        if files.authorities != authorities {
            files.authorities = authorities.to_owned();
            known.clear();
        }
    }

    /// Fails if a peer that trusts the same CAs would reject this process's certificate, other than for its validity
    /// period.
    pub fn check_own_certificate(&self) -> Result<(), TlsError> {
        let current = self.current.load();
        current.check_accepts(&current.own, self.clock.now())
    }

    /// Returns this process's identity.
    pub fn identity(&self) -> PeerIdentity {
        self.current.load().identity.clone()
    }

    /// Returns the validity period of this process's certificate.
    pub fn lifetime(&self) -> Lifetime {
        self.current.load().own.lifetime
    }

    /// Returns the validity period of the trusted CA that expires first.
    pub fn ca_lifetime(&self) -> Lifetime {
        self.current.load().ca_lifetime
    }

    /// Returns the number of trusted CAs: two during a rotation.
    pub fn authorities(&self) -> usize {
        self.current.load().authorities.len()
    }

    /// Closes the open connections to matching peers, and returns their number.
    pub fn end_connections(&self, with: impl Fn(&PeerIdentity) -> bool) -> usize {
        self.connections.close_untrusted(|admitted| !with(&admitted.identity))
    }

    /// Returns the log of failed handshakes.
    pub fn handshake_failures(&self) -> &HandshakeFailures {
        &self.handshake_failures
    }

    /// Performs the server side of the handshake on `io`, a connection from `from`, within `deadline`. The stream's
    /// `peer_identity` is always present; the caller must authorize each request by its role.
    pub async fn accept<IO>(
        &self,
        io: IO,
        from: SocketAddr,
        deadline: Duration,
    ) -> Result<TlsStream<IO>, TlsError>
    where
        IO: AsyncRead + AsyncWrite + Unpin,
    {
        let refused = Refused::default();
        let accepted = async {
            let current = self.current.load_full();
            let config = current.server(&self.clock, refused.clone())?;
            let handshake = TlsAcceptor::from(Arc::new(config)).accept(io);
            self.admit(within(deadline, handshake).await?.into(), Side::Server, &current)
        };
        let accepted = accepted.await.map_err(|error| error.with_certificate(refused.take()));
        accepted.inspect_err(|error| self.handshake_failures.log_failure(Peer::Incoming(from), error))
    }

    /// Performs the client side of the handshake on `io`, a connection to `address`, within `deadline`, and verifies
    /// that the peer is `expected`.
    pub async fn connect<IO>(
        &self,
        io: IO,
        address: &str,
        expected: &ExpectedPeer,
        deadline: Duration,
    ) -> Result<TlsStream<IO>, TlsError>
    where
        IO: AsyncRead + AsyncWrite + Unpin,
    {
        let refused = Refused::default();
        let current = self.current.load_full();
        let connected = async {
            let config = current.client(&self.clock, refused.clone())?;
            let name = ServerName::try_from(PLACEHOLDER_NAME)
                .map_err(|_| TlsError::HostName(PLACEHOLDER_NAME.to_owned()))?;
            let handshake = TlsConnector::from(Arc::new(config)).connect(name, io);
            let stream = self.admit(within(deadline, handshake).await?.into(), Side::Client, &current)?;
            match stream.peer_identity() {
                Some(found) if expected.accepts(found) => Ok(stream),
                found => Err(TlsError::UnexpectedPeer {
                    expected: expected.to_string(),
                    found: found.map(|found| (**found).clone()).ok_or(IdentityError::Missing)?,
                }),
            }
        };
        let connected = connected.await.map_err(|error| error.with_certificate(refused.take()));
        let stream = connected.inspect_err(|error| {
            // An unreachable node is not a certificate problem; peer health monitoring reports it.
            if !error.is_retryable() {
                self.handshake_failures.log_failure(Peer::Outgoing(address, expected), error);
            }
        })?;
        Ok(stream.with_alerts(AlertContext {
            handshake_failures: Arc::clone(&self.handshake_failures),
            address: address.to_owned(),
            expected: expected.clone(),
            own: current.own.leaf().and_then(PeerCertificate::read),
        }))
    }

    /// Registers a connection that the handshake verified against this snapshot, and attaches the peer's identity.
    fn admit<IO>(
        &self,
        stream: tokio_rustls::TlsStream<IO>,
        side: Side,
        verified_with: &Arc<Snapshot>,
    ) -> Result<TlsStream<IO>, TlsError> {
        let connection = stream.get_ref().1;
        let chain = connection.peer_certificates().unwrap_or_default();
        let leaf = chain.first().ok_or(IdentityError::Missing)?;
        let peer = PeerIdentity::from_certificate(leaf)?;
        let chain = chain.iter().map(|der| der.clone().into_owned()).collect();
        let watched = self.connections.add(side, peer.clone(), chain, self.time());
        // The trusted CAs may have changed during the handshake, before this connection was registered.
        let current = self.current.load_full();
        if !Arc::ptr_eq(&current, verified_with) && !current.admits(watched.admitted()) {
            return Err(TlsError::Handshake(std::io::ErrorKind::ConnectionAborted.into()));
        }
        let bindings = ChannelBindings {
            exporter: match &stream {
                tokio_rustls::TlsStream::Client(stream) => binding::exporter(stream.get_ref().1),
                tokio_rustls::TlsStream::Server(stream) => binding::exporter(stream.get_ref().1),
            },
            server_end_point: None,
        };
        Ok(TlsStream::new(stream, bindings).with_peer(peer, watched))
    }

    fn time(&self) -> UnixTime {
        let now = self.clock.current_time();
        now.unwrap_or(UnixTime::since_unix_epoch(Duration::ZERO))
    }
}

async fn within<T>(
    deadline: Duration,
    handshake: impl Future<Output = std::io::Result<T>>,
) -> Result<T, TlsError> {
    tokio::time::timeout(deadline, handshake)
        .await
        .map_err(|_| TlsError::HandshakeTimeout(deadline))?
        .map_err(TlsError::Handshake)
}

impl Snapshot {
    fn load(files: &ClusterFiles) -> Result<Self, TlsError> {
        let authorities = parse_certificates(&files::read(&files.authorities)?)?;
        let roots = Arc::new(roots(&authorities)?);
        let own = ServedCertificate::from_pem(&files::read(&files.chain)?, &files::read(&files.key)?)?;
        let identity = PeerIdentity::from_certificate(own.leaf().ok_or(TlsError::NoCertificate)?)?;
        let client_verifier = WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), provider());
        Ok(Self {
            own,
            identity,
            ca_lifetime: earliest_expiring(&authorities)?,
            authorities,
            client_verifier: client_verifier.build().map_err(TlsError::CertificateAuthority)?,
            server_verifier: Arc::new(PeerVerifier::new(roots, provider())),
        })
    }

    /// Verifies a certificate as a handshake would, at the time closest to `now` at which it is valid.
    fn check_accepts(&self, own: &ServedCertificate, now: SystemTime) -> Result<(), TlsError> {
        let at = now.max(own.lifetime.begins).min(own.lifetime.ends);
        let at = UnixTime::since_unix_epoch(at.duration_since(UNIX_EPOCH).unwrap_or_default());
        let (leaf, intermediates) = own.certified.cert.split_first().ok_or(TlsError::NoCertificate)?;
        let as_client = self.client_verifier.verify_client_cert(leaf, intermediates, at);
        as_client.map_err(TlsError::Untrusted)?;
        // Only storage nodes accept connections.
        if self.identity.role == Role::Storage {
            let as_server = self.server_verifier.verify(leaf, intermediates, at);
            as_server.map_err(TlsError::Untrusted)?;
        }
        Ok(())
    }

    /// Returns whether a previously admitted peer is still trusted.
    fn admits(&self, peer: &AdmittedPeer) -> bool {
        let Some((leaf, intermediates)) = peer.chain.split_first() else {
            return false;
        };
        match peer.side {
            Side::Server => {
                let verdict = self.client_verifier.verify_client_cert(leaf, intermediates, peer.at);
                verdict.is_ok()
            }
            Side::Client => self.server_verifier.verify(leaf, intermediates, peer.at).is_ok(),
        }
    }

    /// Returns the configuration for one incoming handshake.
    fn server(&self, clock: &Clock, refused: Refused) -> Result<ServerConfig, TlsError> {
        let verifier = RecordingVerifier { verifier: Arc::clone(&self.client_verifier), refused };
        let mut config = ServerConfig::builder_with_details(provider(), Arc::new(clock.clone()))
            .with_protocol_versions(&[&rustls::version::TLS13])
            .map_err(TlsError::Policy)?
            .with_client_cert_verifier(Arc::new(verifier))
            .with_cert_resolver(self.own_certificate());
        config.alpn_protocols = vec![APPLICATION_PROTOCOL.to_vec()];
        config.session_storage = Arc::new(rustls::server::NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
        Ok(config)
    }

    /// Returns the configuration for one outgoing handshake.
    fn client(&self, clock: &Clock, refused: Refused) -> Result<ClientConfig, TlsError> {
        let verifier = RecordingVerifier { verifier: Arc::clone(&self.server_verifier), refused };
        let mut config = ClientConfig::builder_with_details(provider(), Arc::new(clock.clone()))
            .with_protocol_versions(&[&rustls::version::TLS13])
            .map_err(TlsError::Policy)?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier))
            .with_client_cert_resolver(self.own_certificate());
        config.alpn_protocols = vec![APPLICATION_PROTOCOL.to_vec()];
        config.enable_sni = false;
        config.resumption = Resumption::disabled();
        Ok(config)
    }

    fn own_certificate(&self) -> Arc<SingleCertAndKey> {
        Arc::new(SingleCertAndKey::from(Arc::clone(&self.own.certified)))
    }
}
