//! Test certificates for client-facing TLS.

use std::path::PathBuf;
use std::sync::Arc;

use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, RootCertStore};

use crate::Scratch;

/// The files of a test CA and of a certificate for this machine.
#[derive(Clone, Debug)]
pub struct Certificates {
    /// The CA certificate that clients trust.
    pub ca: PathBuf,
    /// The server certificate.
    pub certificate: PathBuf,
    /// The server's private key.
    pub key: PathBuf,
}

impl Certificates {
    /// Creates a CA and a certificate for `localhost` and the loopback addresses.
    ///
    /// # Panics
    /// If the files cannot be written.
    #[must_use]
    pub fn make(scratch: &Scratch) -> Self {
        let ca_key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).expect("a key");
        let mut ca = CertificateParams::default();
        ca.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        ca.distinguished_name.push(DnType::CommonName, "Tests of Facteur");
        let ca_certificate = ca.self_signed(&ca_key).expect("a CA certificate");
        let issuer = Issuer::new(ca, ca_key);
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).expect("a key");
        let names = ["localhost", "127.0.0.1", "::1"].map(str::to_owned);
        let mut certificate = CertificateParams::new(names).expect("invariant: names");
        // Older clients check only the common name.
        certificate.distinguished_name.push(DnType::CommonName, "localhost");
        let certificate = certificate.signed_by(&key, &issuer).expect("a certificate");
        Self {
            ca: scratch.file("authority.pem", ca_certificate.pem()),
            certificate: scratch.file("certificate.pem", certificate.pem()),
            key: scratch.file("key.pem", key.serialize_pem()),
        }
    }

    /// Returns a client configuration that trusts only this CA.
    ///
    /// # Panics
    /// If the file cannot be read.
    #[must_use]
    pub fn client(&self) -> Arc<ClientConfig> {
        let ca = CertificateDer::from_pem_file(&self.ca).expect("the CA file");
        let mut roots = RootCertStore::empty();
        roots.add(ca).expect("a certificate to trust");
        let client =
            ClientConfig::builder_with_provider(rustls::crypto::aws_lc_rs::default_provider().into())
                .with_safe_default_protocol_versions()
                .expect("the default versions")
                .with_root_certificates(roots)
                .with_no_client_auth();
        Arc::new(client)
    }

    /// Returns the name that clients expect in the certificate.
    ///
    /// # Panics
    /// Never: the name is valid.
    #[must_use]
    pub fn server_name() -> ServerName<'static> {
        ServerName::try_from("localhost").expect("invariant: a name")
    }
}
