//! Verification of client certificates against their CAs, and extraction of their names.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::ClientCertVerifier;
use rustls::time_provider::TimeProvider;
use rustls::{Error, SignatureScheme};
use rustls_pki_types::pem::PemObject;
use webpki::EndEntityCert;
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::{FromDer, X509Certificate};

use crate::certificate::{parse_certificates, roots};
use crate::client_certificate::PresentedCertificate;
use crate::clock::Clock;
use crate::error::TlsError;
use crate::files;
use crate::provider::provider;
use crate::reload::{Stamp, Stamps};

/// The prefix of what a TLS 1.3 client signs (RFC 8446 §4.4.3); the transcript hash follows.
const SIGNED_PREFIX: &[u8] =
    b"                                                                TLS 1.3, client CertificateVerify\0";

/// The signature schemes allowed for a handshake (RFC 8446 §4.2.3).
const SCHEMES: [SignatureScheme; 7] = [
    SignatureScheme::ECDSA_NISTP256_SHA256,
    SignatureScheme::ECDSA_NISTP384_SHA384,
    SignatureScheme::ECDSA_NISTP521_SHA512,
    SignatureScheme::ED25519,
    SignatureScheme::RSA_PSS_SHA256,
    SignatureScheme::RSA_PSS_SHA384,
    SignatureScheme::RSA_PSS_SHA512,
];

/// The names in a certificate that may identify its owner.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct CertifiedNames {
    /// Mail addresses (`rfc822Name`, RFC 5280 §4.2.1.6), in the certificate's order.
    pub addresses: Vec<String>,
    /// The subject's common name.
    pub common_name: Option<String>,
}

/// Builds a verifier from the CAs in a PEM text, honouring any CRLs in it.
pub(crate) fn verifier(pem: &[u8]) -> Result<Arc<dyn ClientCertVerifier>, TlsError> {
    let authorities = Arc::new(roots(&parse_certificates(pem)?)?);
    let revoked = CertificateRevocationListDer::pem_slice_iter(pem);
    let revoked: Vec<_> = revoked.collect::<Result<_, _>>().map_err(TlsError::Pem)?;
    let verifier = WebPkiClientVerifier::builder_with_provider(authorities, provider())
        .with_crls(revoked)
        // A CA without a CRL has revoked nothing.
        .allow_unknown_revocation_status();
    verifier.build().map_err(TlsError::CertificateAuthority)
}

/// The CAs for client certificates, reloaded when their file changes.
#[derive(Debug)]
pub struct ClientCas {
    file: PathBuf,
    clock: Clock,
    current: Mutex<(Stamps, Arc<dyn ClientCertVerifier>)>,
}

impl ClientCas {
    /// Loads the file. Fails if it is missing or contains no CA.
    pub fn load(file: &Path, clock: Clock) -> Result<Self, TlsError> {
        let stamps = Stamp::of_all([file])?;
        let verifier = verifier(&files::read(file)?)?;
        Ok(Self { file: file.to_owned(), clock, current: Mutex::new((stamps, verifier)) })
    }

    /// Returns the current verifier, or the previous one if the changed file is unusable.
    fn current(&self) -> Arc<dyn ClientCertVerifier> {
        let mut current = self.current.lock();
        let stamps = Stamp::of_all([&self.file]);
        if let Some(stamps) = stamps.ok().filter(|stamps| *stamps != current.0) {
            match files::read(&self.file).and_then(|pem| verifier(&pem)) {
                Ok(verifier) => *current = (stamps, verifier),
                Err(error) => {
                    tracing::warn!(%error, "failed to reload client CAs; keeping the previous ones");
                    current.0 = stamps;
                }
            }
        }
        Arc::clone(&current.1)
    }

    /// Returns a certificate's names after verifying that a trusted CA issued it, that it is currently valid and not
    /// revoked, and that its key signed the handshake.
    pub fn verify(&self, proof: &PresentedCertificate) -> Result<CertifiedNames, TlsError> {
        let mut chain = proof.chain.iter().map(|der| CertificateDer::from(der.as_slice()));
        let leaf = chain.next().ok_or(TlsError::NoCertificate)?;
        let intermediates: Vec<_> = chain.collect();
        let now = self.clock.current_time();
        let checked = now.ok_or(Error::FailedToGetCurrentTime);
        let checked = checked.and_then(|now| self.check(proof, &leaf, &intermediates, now));
        // Omit the certificate's details: they identify a person, and this error is logged.
        checked.map_err(|error| TlsError::Handshake(io::Error::new(io::ErrorKind::InvalidData, error)))?;
        names(&leaf)
    }

    fn check(
        &self,
        proof: &PresentedCertificate,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), Error> {
        self.current().verify_client_cert(leaf, intermediates, now)?;
        let unsigned = || Error::General("missing or invalid handshake signature".into());
        // A signature over anything else proves nothing: this prefix is used only in handshakes.
        let hash = proof.signed.strip_prefix(SIGNED_PREFIX).ok_or_else(unsigned)?;
        let scheme = SignatureScheme::from(proof.scheme);
        if !(32..=64).contains(&hash.len()) || !SCHEMES.contains(&scheme) {
            return Err(unsigned());
        }
        let algorithms = provider().signature_verification_algorithms.mapping;
        let known = algorithms.iter().find(|(known, _)| *known == scheme);
        // In TLS 1.3 a scheme maps only to its first algorithm.
        let algorithm = known.and_then(|(_, algorithms)| algorithms.first());
        let certificate = EndEntityCert::try_from(leaf).map_err(|_| unsigned())?;
        certificate
            .verify_signature(*algorithm.ok_or_else(unsigned)?, &proof.signed, &proof.signature)
            .map_err(|_| unsigned())
    }
}

fn names(der: &CertificateDer<'_>) -> Result<CertifiedNames, TlsError> {
    let (_, certificate) = X509Certificate::from_der(der).map_err(|_| TlsError::MalformedCertificate)?;
    let alternative = certificate.subject_alternative_name().map_err(|_| TlsError::MalformedCertificate)?;
    let names = alternative.iter().flat_map(|extension| &extension.value.general_names);
    let addresses = names.filter_map(|name| match name {
        GeneralName::RFC822Name(address) => Some((*address).to_owned()),
        _ => None,
    });
    let mut common_names = certificate.subject().iter_common_name();
    let common_name = common_names.next().and_then(|name| name.as_str().ok());
    Ok(CertifiedNames { addresses: addresses.collect(), common_name: common_name.map(str::to_owned) })
}
