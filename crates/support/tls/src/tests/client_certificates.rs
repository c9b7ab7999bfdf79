//! Tests of client certificates and their verification by a process that did not see the connection.

use std::sync::Arc;

use rustls::client::danger::HandshakeSignatureValid;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, ServerConfig, SignatureScheme,
};
use rustls_pki_types::PrivateKeyDer;
use rustls_pki_types::pem::PemObject;
use tokio_rustls::TlsAcceptor;

use super::*;
use crate::certificate::parse_certificates;
use crate::client_cas::verifier;
use crate::client_certificate::{CertificateRequest, observed};
use crate::provider::provider;

/// A server that requests client certificates, and a separate verifier for them.
struct Fixture {
    directory: tempfile::TempDir,
    authority: CertificateAuthority,
    clients: CertificateAuthority,
    server: MailServer,
    remote_verifier: ClientCas,
}

impl Fixture {
    fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let (authority, clients) = (authority(), authority());
        let issued = authority.issue_server(&names(&["mail.example.org"]), validity());
        let files = write(directory.path(), "server", &issued.unwrap());
        let file = directory.path().join("clients.pem");
        files::replace(&file, clients.certificate_pem().as_bytes(), Visibility::World).unwrap();
        let options = MailServerOptions {
            client_ca: Some(file.clone()),
            clock: Clock::fixed(today()),
            ..MailServerOptions::new(vec![files])
        };
        Self {
            directory,
            authority,
            clients,
            server: MailServer::load(options).unwrap(),
            remote_verifier: ClientCas::load(&file, Clock::fixed(today())).unwrap(),
        }
    }

    /// Connects with a certificate and returns the proof that the server records.
    async fn presented_certificate(
        &self,
        certificate: &CertificatePem,
        versions: OfferedVersions,
    ) -> Option<PresentedCertificate> {
        let trusted = self.authority.certificate_pem().as_bytes();
        let client =
            MailClient::with_client_certificate(certificate, trusted, versions, Clock::fixed(today()))
                .unwrap();
        let mut presented_certificate = None;
        // Connect twice, because a resumed session would yield no proof.
        for _ in 0..2 {
            let (near, far) = tokio::io::duplex(64 * 1024);
            let connect = client.connect(near, "mail.example.org", DEADLINE);
            let ends = tokio::join!(connect, self.server.accept(far, DEADLINE));
            let (_, mut server) = greet(ends).await;
            presented_certificate = server.take_client_certificate();
        }
        presented_certificate
    }

    fn issue(&self, address: &str) -> CertificatePem {
        self.clients.issue_client(address, validity()).unwrap()
    }
}

#[tokio::test]
async fn proof_identifies_owner_to_remote_verifier() {
    let fixture = Fixture::new();
    let certificate = fixture.issue("demo@example.org");
    let proof = fixture.presented_certificate(&certificate, OfferedVersions::All).await.unwrap();
    let names = fixture.remote_verifier.verify(&proof).unwrap();
    assert_eq!(names.addresses, ["demo@example.org"]);
    assert_eq!(names.common_name.as_deref(), Some("demo@example.org"));
}

/// A relay can substitute neither the certificate nor the signed message.
#[tokio::test]
async fn tampered_proof_is_rejected() {
    let fixture = Fixture::new();
    let one = fixture.issue("demo@example.org");
    let proof = fixture.presented_certificate(&one, OfferedVersions::All).await.unwrap();
    let two = fixture.issue("other@example.org");
    let other = fixture.presented_certificate(&two, OfferedVersions::All).await.unwrap();
    let forged = [
        PresentedCertificate { chain: other.chain, ..proof.clone() },
        PresentedCertificate { signed: proof.signed.iter().rev().copied().collect(), ..proof.clone() },
        PresentedCertificate { signed: other.signed, ..proof.clone() },
        PresentedCertificate {
            // rsa_pkcs1_sha256
            scheme: 0x0401,
            ..proof.clone()
        },
        PresentedCertificate { chain: Vec::new(), ..proof },
    ];
    for proof in forged {
        assert!(fixture.remote_verifier.verify(&proof).is_err(), "{proof:?}");
    }
}

/// Clients present whatever certificate they have, and may still log in with a password.
#[tokio::test]
async fn untrusted_certificate_yields_no_proof_but_connects() {
    let fixture = Fixture::new();
    let stranger = authority().issue_client("demo@example.org", validity()).unwrap();
    assert_eq!(fixture.presented_certificate(&stranger, OfferedVersions::All).await, None);
    let over = Validity { issued: today() - DAY * 3, lasts: DAY };
    let expired = fixture.clients.issue_client("demo@example.org", over).unwrap();
    assert_eq!(fixture.presented_certificate(&expired, OfferedVersions::All).await, None);
}

/// Accepts certificates but fails all signature checks, as happens with short keys and X.509 v1 certificates.
#[derive(Debug)]
struct FailingSignatureVerifier(Arc<dyn ClientCertVerifier>);

impl ClientCertVerifier for FailingSignatureVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.0.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.0.verify_client_cert(end_entity, intermediates, now)
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(Error::InvalidCertificate(CertificateError::BadSignature))
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(Error::InvalidCertificate(CertificateError::BadSignature))
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_verify_schemes()
    }
}

#[tokio::test]
async fn unverifiable_signature_yields_no_proof_but_connects() {
    let fixture = Fixture::new();
    let failing = FailingSignatureVerifier(verifier(fixture.clients.certificate_pem().as_bytes()).unwrap());
    let request = CertificateRequest { verifier: Arc::new(failing) };
    let issued = fixture.authority.issue_server(&names(&["mail.example.org"]), validity()).unwrap();
    let chain = parse_certificates(issued.chain.as_bytes()).unwrap();
    let key = PrivateKeyDer::from_pem_slice(issued.key.as_bytes()).unwrap();
    let config = ServerConfig::builder_with_details(provider(), Arc::new(Clock::fixed(today())))
        .with_protocol_versions(rustls::ALL_VERSIONS)
        .unwrap()
        .with_client_cert_verifier(Arc::new(request))
        .with_single_cert(chain, key)
        .unwrap();
    let server = TlsAcceptor::from(Arc::new(config));
    let certificate = fixture.issue("demo@example.org");
    let trusted = fixture.authority.certificate_pem().as_bytes();
    for versions in [OfferedVersions::All, OfferedVersions::Tls12] {
        let client =
            MailClient::with_client_certificate(&certificate, trusted, versions, Clock::fixed(today()))
                .unwrap();
        let (near, far) = tokio::io::duplex(64 * 1024);
        let connect = client.connect(near, "mail.example.org", DEADLINE);
        let (connected, (accepted, proof)) = tokio::join!(connect, observed(server.accept(far)));
        assert!(connected.is_ok() && accepted.is_ok(), "{versions:?}");
        assert_eq!(proof, None);
    }
}

#[tokio::test]
async fn tls_12_gives_no_proof() {
    let fixture = Fixture::new();
    let certificate = fixture.issue("demo@example.org");
    assert_eq!(fixture.presented_certificate(&certificate, OfferedVersions::Tls12).await, None);
}

#[tokio::test]
async fn ca_file_change_takes_effect_immediately() {
    let fixture = Fixture::new();
    let certificate = fixture.issue("demo@example.org");
    let proof = fixture.presented_certificate(&certificate, OfferedVersions::All).await.unwrap();
    let file = fixture.directory.path().join("clients.pem");
    let other = authority();
    files::replace(&file, other.certificate_pem().as_bytes(), Visibility::World).unwrap();
    let refused = fixture.remote_verifier.verify(&proof).unwrap_err();
    assert!(matches!(refused, TlsError::Handshake(_)), "{refused:?}");
    assert_eq!(fixture.server.reload_if_changed().unwrap(), Reload::Replaced);
    let certificate = other.issue_client("demo@example.org", validity()).unwrap();
    assert!(fixture.presented_certificate(&certificate, OfferedVersions::All).await.is_some());
}
