//! The TLS client for connections to mail servers and other external services.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use rustls::client::WantsClientCert;
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ConfigBuilder, RootCertStore, WantsVerifier};
use rustls_pki_types::PrivateKeyDer;
use rustls_pki_types::pem::PemObject;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsConnector;

use crate::binding::{self, ChannelBindings};
use crate::certificate::{CertificateFiles, CertificatePem, ServedCertificate, parse_certificates, roots};
use crate::clock::Clock;
use crate::error::TlsError;
use crate::files;
use crate::pinned_verifier::PinnedCertificateVerifier;
use crate::provider::provider;
use crate::stream::TlsStream;

/// Which protocol versions a client offers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum OfferedVersions {
    /// TLS 1.2 and 1.3.
    #[default]
    All,
    /// TLS 1.2 only, like old mail clients.
    Tls12,
}

/// Connects to mail servers and verifies them against given CAs. Resumes sessions if the server issues tickets.
#[derive(Debug, Clone)]
pub struct MailClient {
    config: Arc<ClientConfig>,
}

impl MailClient {
    /// Returns a client that trusts the CAs in a PEM text.
    pub fn trusting(
        authorities_pem: &[u8],
        versions: OfferedVersions,
        clock: Clock,
    ) -> Result<Self, TlsError> {
        let roots = roots(&parse_certificates(authorities_pem)?)?;
        let config = builder(roots, versions, clock)?.with_no_client_auth();
        Ok(Self { config: Arc::new(config) })
    }

    /// Returns a client that trusts the CAs in a file, or none, and that offers `protocol` by ALPN.
    pub fn for_service(
        authorities: Option<&Path>,
        certificate: Option<&CertificateFiles>,
        protocol: &str,
        clock: Clock,
    ) -> Result<Self, TlsError> {
        let roots = authorities.map_or(Ok(RootCertStore::empty()), read_roots)?;
        let builder = builder(roots, OfferedVersions::All, clock)?;
        let mut config = match certificate {
            None => builder.with_no_client_auth(),
            Some(CertificateFiles { chain, key }) => {
                let chain = parse_certificates(&files::read(chain)?)?;
                let key = PrivateKeyDer::from_pem_slice(&files::read(key)?).map_err(TlsError::Pem)?;
                builder.with_client_auth_cert(chain, key).map_err(TlsError::Policy)?
            }
        };
        config.alpn_protocols = vec![protocol.into()];
        Ok(Self { config: Arc::new(config) })
    }

    /// Returns a client that trusts the certificates in a file both as CAs and as pinned server certificates. Legacy
    /// servers often have certificates that are self-signed, expired or for another name.
    pub fn pinning_file(certificates: &Path, clock: Clock) -> Result<Self, TlsError> {
        let verifier = PinnedCertificateVerifier::new(parse_certificates(&files::read(certificates)?)?)?;
        let config = versioned(OfferedVersions::All, clock)?.dangerous();
        let config = config.with_custom_certificate_verifier(Arc::new(verifier));
        Ok(Self { config: Arc::new(config.with_no_client_auth()) })
    }

    /// Returns a client that trusts the CAs in a PEM text and presents a client certificate on request.
    pub fn with_client_certificate(
        certificate: &CertificatePem,
        authorities_pem: &[u8],
        versions: OfferedVersions,
        clock: Clock,
    ) -> Result<Self, TlsError> {
        let roots = roots(&parse_certificates(authorities_pem)?)?;
        let chain = parse_certificates(certificate.chain.as_bytes())?;
        let key = PrivateKeyDer::from_pem_slice(certificate.key.as_bytes()).map_err(TlsError::Pem)?;
        let config = builder(roots, versions, clock)?.with_client_auth_cert(chain, key);
        Ok(Self { config: Arc::new(config.map_err(TlsError::Policy)?) })
    }

    /// Returns the rustls configuration, for libraries that perform the handshake themselves.
    pub fn config(&self) -> Arc<ClientConfig> {
        Arc::clone(&self.config)
    }

    /// Performs the client's side of the handshake on `io`, within `deadline`, and verifies that the
    /// peer is `host` (a DNS name or IP address).
    pub async fn connect<IO>(&self, io: IO, host: &str, deadline: Duration) -> Result<TlsStream<IO>, TlsError>
    where
        IO: AsyncRead + AsyncWrite + Unpin,
    {
        let name = ServerName::try_from(host.to_owned()).map_err(|_| TlsError::HostName(host.to_owned()))?;
        let handshake = TlsConnector::from(Arc::clone(&self.config)).connect(name, io);
        let stream = tokio::time::timeout(deadline, handshake)
            .await
            .map_err(|_| TlsError::HandshakeTimeout(deadline))?
            .map_err(TlsError::Handshake)?;
        let connection = stream.get_ref().1;
        let leaf = connection.peer_certificates().and_then(|chain| chain.first());
        let bindings = ChannelBindings {
            exporter: binding::exporter(connection),
            server_end_point: leaf.and_then(|der| ServedCertificate::end_point_of(der)),
        };
        Ok(TlsStream::new(stream.into(), bindings))
    }
}

fn read_roots(authorities: &Path) -> Result<RootCertStore, TlsError> {
    let mut roots = RootCertStore::empty();
    match roots.add_parsable_certificates(parse_certificates(&files::read(authorities)?)?) {
        (0, _) => Err(TlsError::NoCertificate),
        _ => Ok(roots),
    }
}

fn builder(
    roots: RootCertStore,
    versions: OfferedVersions,
    clock: Clock,
) -> Result<ConfigBuilder<ClientConfig, WantsClientCert>, TlsError> {
    Ok(versioned(versions, clock)?.with_root_certificates(roots))
}

fn versioned(
    versions: OfferedVersions,
    clock: Clock,
) -> Result<ConfigBuilder<ClientConfig, WantsVerifier>, TlsError> {
    let offered = match versions {
        OfferedVersions::All => rustls::ALL_VERSIONS,
        OfferedVersions::Tls12 => &[&rustls::version::TLS12],
    };
    ClientConfig::builder_with_details(provider(), Arc::new(clock))
        .with_protocol_versions(offered)
        .map_err(TlsError::Policy)
}
