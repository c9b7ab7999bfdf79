//! TLS for the listeners that mail clients connect to.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use rustls::crypto::CryptoProvider;
use rustls::crypto::aws_lc_rs::Ticketer;
use rustls::server::{Acceptor, ClientHello, NoServerSessionStorage, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use rustls::{NamedGroup, ServerConfig, SupportedProtocolVersion};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::LazyConfigAcceptor;

use crate::binding::{self, ChannelBindings};
use crate::certificate::{CertificateFiles, ServedCertificate};
use crate::client_cas;
use crate::client_certificate::{CertificateRequest, TicketsUnlessClientCertificate, observed};
use crate::clock::Clock;
use crate::error::TlsError;
use crate::files;
use crate::lifetime::Lifetime;
use crate::provider::provider;
use crate::reload::{Reload, Stamp, Stamps};
use crate::stream::{TlsStream, trim_dot};

static TLS13_ONLY: &[&SupportedProtocolVersion] = &[&rustls::version::TLS13];

/// The minimum protocol version of a mail listener (RFC 8996 forbids versions before 1.2).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum OldestVersion {
    /// TLS 1.2 (RFC 5246).
    #[default]
    Tls12,
    /// TLS 1.3 (RFC 8446).
    Tls13,
}

impl OldestVersion {
    fn versions(self) -> &'static [&'static SupportedProtocolVersion] {
        match self {
            Self::Tls12 => rustls::DEFAULT_VERSIONS,
            Self::Tls13 => TLS13_ONLY,
        }
    }
}

/// TLS configuration of a mail listener.
#[derive(Debug, Clone)]
pub struct MailServerOptions {
    /// Certificates to choose from by server name; the first is the default. Not empty.
    pub certificates: Vec<CertificateFiles>,
    /// The CA file for client certificates. If set, clients are asked for a certificate, which remains optional.
    pub client_ca: Option<PathBuf>,
    /// The oldest version that clients may use.
    pub oldest_version: OldestVersion,
    /// ALPN protocols (RFC 7301), such as `imap`. Clients that offer none are served; clients that offer only others
    /// are refused. If empty, the extension is ignored.
    pub application_protocols: Vec<String>,
    /// Maximum bytes buffered per connection for encryption or sending.
    pub buffer_bytes_max: usize,
    /// The clock for ticket expiry.
    pub clock: Clock,
}

impl MailServerOptions {
    /// Returns the default options for these certificates: no client certificates, no ALPN, a 16 KiB buffer (one TLS
    /// record), the system clock, TLS 1.2 and 1.3.
    pub fn new(certificates: Vec<CertificateFiles>) -> Self {
        Self {
            certificates,
            client_ca: None,
            oldest_version: OldestVersion::default(),
            application_protocols: Vec::new(),
            buffer_bytes_max: 16 * 1024,
            clock: Clock::system(),
        }
    }
}

impl MailServerOptions {
    /// Returns the paths of all files that are loaded with these certificates.
    fn paths(&self, certificates: &[CertificateFiles]) -> Vec<PathBuf> {
        let paths = |files: &CertificateFiles| [files.chain.clone(), files.key.clone(), files.ocsp()];
        let own = certificates.iter().flat_map(paths);
        own.chain(self.client_ca.clone()).collect()
    }
}

/// The TLS side of the mail listeners. Certificates can be reloaded at runtime.
#[derive(Debug)]
pub struct MailServer {
    options: MailServerOptions,
    current: ArcSwap<Snapshot>,
    /// The files, and their stamps when `current` was loaded.
    source: Mutex<(Vec<CertificateFiles>, Stamps)>,
}

/// The state derived from one version of the files. It is swapped atomically, ticket keys included, so a ticket never
/// outlives the certificate under which it was issued and `tls-server-end-point` always refers to the certificate that
/// the client verified.
#[derive(Debug)]
struct Snapshot {
    config: Arc<ServerConfig>,
    /// The configuration without P-384.
    fast_config: Arc<ServerConfig>,
    certificates: Arc<Certificates>,
    /// The raw content of the client CA file.
    client_ca: Option<Vec<u8>>,
}

impl MailServer {
    /// Loads the certificates. Fails when a file is missing or malformed, or a key does not belong to
    /// its certificate.
    pub fn load(options: MailServerOptions) -> Result<Self, TlsError> {
        let stamps = Stamp::of_all(options.paths(&options.certificates))?;
        let snapshot = Snapshot::load(&options, &options.certificates)?;
        Ok(Self {
            current: ArcSwap::from_pointee(snapshot),
            source: Mutex::new((options.certificates.clone(), stamps)),
            options,
        })
    }

    /// Reloads all files if any has changed. On failure the current certificates stay in use and the next call retries,
    /// since a chain and its key are rarely replaced at the same instant.
    pub fn reload_if_changed(&self) -> Result<Reload, TlsError> {
        let mut source = self.source.lock();
        let (files, known) = &mut *source;
        let stamps = Stamp::of_all(self.options.paths(files))?;
        if *known == stamps {
            return Ok(Reload::Unchanged);
        }
        let snapshot = Snapshot::load(&self.options, files)?;
        let current = self.current.load();
        let pairs = snapshot.certificates.list.iter().zip(&current.certificates.list);
        for (new, old) in pairs {
            new.check_can_replace(old, self.options.clock.now())?;
        }
        *known = stamps;
        let same_clients = snapshot.client_ca == current.client_ca;
        if same_clients && snapshot.certificates.same_as(&current.certificates) {
            return Ok(Reload::Unchanged);
        }
        self.current.store(Arc::new(snapshot));
        Ok(Reload::Replaced)
    }

    /// Switches to these files and reloads; a renewed certificate may have a different path.
    pub fn reload_from(&self, certificates: &[CertificateFiles]) -> Result<Reload, TlsError> {
        let mut source = self.source.lock();
        let (files, known) = &mut *source;
        if files != certificates {
            *files = certificates.to_vec();
            known.clear();
        }
        drop(source);
        self.reload_if_changed()
    }

    /// Returns the validity period of the served certificate that expires first.
    pub fn lifetime(&self) -> Option<Lifetime> {
        let current = self.current.load();
        let lifetimes = current.certificates.list.iter();
        lifetimes.map(|certificate| certificate.lifetime).min_by_key(|lifetime| lifetime.ends)
    }

    #[cfg(test)]
    pub(crate) fn stapled(&self) -> Option<Vec<u8>> {
        self.current.load().certificates.list.first()?.certified.ocsp.clone()
    }

    #[cfg(test)]
    pub(crate) fn end_point_for(&self, server_name: Option<&str>) -> Option<Arc<[u8]>> {
        self.current.load().certificates.select(server_name).and_then(|c| c.end_point.clone())
    }

    /// Performs the server's side of the handshake on `io`, within `deadline`.
    pub async fn accept<IO>(&self, io: IO, deadline: Duration) -> Result<TlsStream<IO>, TlsError>
    where
        IO: AsyncRead + AsyncWrite + Unpin,
    {
        let snapshot = self.current.load_full();
        let limit = self.options.buffer_bytes_max;
        let handshake = Box::pin(async {
            let start = LazyConfigAcceptor::new(Acceptor::default(), io).await?;
            let config = snapshot.config_for(&start.client_hello());
            start.into_stream_with(config, |connection| connection.set_buffer_limit(Some(limit))).await
        });
        let (accepted, client) = observed(tokio::time::timeout(deadline, handshake)).await;
        let stream =
            accepted.map_err(|_| TlsError::HandshakeTimeout(deadline))?.map_err(TlsError::Handshake)?;
        let connection = stream.get_ref().1;
        let certificate = snapshot.certificates.select(connection.server_name());
        let bindings = ChannelBindings {
            exporter: binding::exporter(connection),
            server_end_point: certificate.and_then(|c| c.end_point.clone()),
        };
        Ok(TlsStream::new(stream.into(), bindings).with_client(client))
    }
}

impl Snapshot {
    fn load(options: &MailServerOptions, certificates: &[CertificateFiles]) -> Result<Self, TlsError> {
        let certificates = Arc::new(Certificates::load(certificates)?);
        let client_ca = options.client_ca.as_deref().map(files::read);
        let client_ca = client_ca.transpose()?.map(|pem| pem.to_vec());
        let config = server_config(options, provider(), &certificates, client_ca.as_deref())?;
        let mut fast = CryptoProvider::clone(&provider());
        fast.kx_groups.retain(|group| group.name() != NamedGroup::secp384r1);
        let fast_config = server_config(options, Arc::new(fast), &certificates, client_ca.as_deref())?;
        Ok(Self { config: Arc::new(config), fast_config: Arc::new(fast_config), certificates, client_ca })
    }

    /// rustls ranks P-384 above X25519 and P-256, whichever key share the client has sent. That would cost most clients a second
    /// round trip (RFC 8446 §4.1.4), and the server a much slower key exchange.
    fn config_for(&self, hello: &ClientHello<'_>) -> Arc<ServerConfig> {
        let groups = hello.named_groups().unwrap_or_default();
        let has_fast = groups.contains(&NamedGroup::X25519) || groups.contains(&NamedGroup::secp256r1);
        // A client sends the key share of its first choice, so one that prefers P-384 is not asked to retry either.
        let first = groups.iter().find(|group| !is_grease(**group));
        Arc::clone(if has_fast && first != Some(&NamedGroup::secp384r1) {
            &self.fast_config
        } else {
            &self.config
        })
    }
}

/// Returns whether a group is one of the meaningless values with which clients check that servers ignore unknown ones.
fn is_grease(group: NamedGroup) -> bool {
    let [high, low] = u16::from(group).to_be_bytes();
    high == low && low & 0x0f == 0x0a
}

fn server_config(
    options: &MailServerOptions,
    provider: Arc<CryptoProvider>,
    certificates: &Arc<Certificates>,
    client_ca: Option<&[u8]>,
) -> Result<ServerConfig, TlsError> {
    let builder = ServerConfig::builder_with_details(provider, Arc::new(options.clock.clone()))
        .with_protocol_versions(options.oldest_version.versions())
        .map_err(TlsError::Policy)?;
    let builder = match client_ca {
        Some(pem) => builder
            .with_client_cert_verifier(Arc::new(CertificateRequest { verifier: client_cas::verifier(pem)? })),
        None => builder.with_no_client_auth(),
    };
    let mut config = builder.with_cert_resolver(Arc::<Certificates>::clone(certificates));
    config.alpn_protocols =
        options.application_protocols.iter().map(|name| name.as_bytes().to_vec()).collect();
    // Stateless tickets under keys that rotate (RFC 5077 §5.5): resuming costs no server memory.
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.ticketer = Arc::new(TicketsUnlessClientCertificate(Ticketer::new().map_err(TlsError::Policy)?));
    // Clients that open several connections at once use a ticket for each (RFC 8446 §C.4).
    config.send_tls13_tickets = 2;
    Ok(config)
}

/// The certificates of a listener.
#[derive(Debug)]
struct Certificates {
    list: Vec<ServedCertificate>,
}

impl Certificates {
    fn load(files: &[CertificateFiles]) -> Result<Self, TlsError> {
        if files.is_empty() {
            return Err(TlsError::NoCertificate);
        }
        let load = |pair: &CertificateFiles| {
            let served = ServedCertificate::from_pem(&files::read(&pair.chain)?, &files::read(&pair.key)?)?;
            Ok::<_, TlsError>(served.with_ocsp(files::read_if_present(&pair.ocsp())?))
        };
        Ok(Self { list: files.iter().map(load).collect::<Result<_, _>>()? })
    }

    /// Returns the certificate for a server name, or the first if none matches. A client that cares verifies the name
    /// itself, and one that does not is better served than refused.
    fn select(&self, server_name: Option<&str>) -> Option<&ServedCertificate> {
        let host = server_name.map(|name| trim_dot(name).to_ascii_lowercase());
        let named = host.and_then(|host| self.list.iter().find(|certificate| certificate.covers(&host)));
        named.or_else(|| self.list.first())
    }

    fn same_as(&self, other: &Self) -> bool {
        let pairs = self.list.iter().zip(&other.list);
        let same = |one: &CertifiedKey, two: &CertifiedKey| one.cert == two.cert && one.ocsp == two.ocsp;
        self.list.len() == other.list.len()
            && pairs.into_iter().all(|(a, b)| same(&a.certified, &b.certified))
    }
}

impl ResolvesServerCert for Certificates {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        self.select(hello.server_name()).map(|certificate| Arc::clone(&certificate.certified))
    }
}
