//! The contents of `ca.pem`: which step of a rotation they are, and which certificates they have issued.

use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::ParsedCertificate;
use x509_parser::prelude::{FromDer, X509Certificate};

use crate::certificate::{self, parse_certificates, roots};
use crate::error::TlsError;
use crate::identity::{IdentityError, PeerIdentity};
use crate::lifetime::Lifetime;
use crate::local_ca::CA_NAME;
use crate::pki::Subject;
use crate::provider::provider;

/// The CAs that a process trusts, in the order of its file. There is at least one.
#[derive(Debug, Clone)]
pub struct TrustedCas {
    pem: Arc<str>,
    cas: Vec<Ca>,
}

#[derive(Debug, Clone)]
struct Ca {
    pem: String,
    der: CertificateDer<'static>,
    lifetime: Lifetime,
    /// Whether a [`LocalCa`](crate::LocalCa) has created it.
    is_local: bool,
}

/// The steps of a rotation, in their order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Step {
    Prepared,
    Activated,
    Retired,
}

/// A certificate whose signature and validity period have been verified.
#[derive(Debug, Clone)]
pub struct IssuedCertificate {
    /// Whom it names.
    pub subject: Subject,
    /// Its key, as a DER SubjectPublicKeyInfo.
    pub public_key: Vec<u8>,
    /// Its validity period.
    pub lifetime: Lifetime,
    /// Whether its issuer is a local CA that is not the first in `ca.pem`, and so will be retired.
    pub has_outgoing_issuer: bool,
    pub(crate) has_local_issuer: bool,
    pub(crate) issuer_pem: String,
    pub(crate) issuer_lifetime: Lifetime,
}

impl TrustedCas {
    /// Parses the text of `ca.pem`.
    pub fn parse(pem: &str) -> Result<Self, TlsError> {
        let cas = certificate::sections(pem).map(Ca::parse).collect::<Result<Vec<_>, _>>()?;
        if cas.is_empty() {
            return Err(TlsError::NoCertificate);
        }
        Ok(Self { pem: pem.into(), cas })
    }

    /// Returns the text of `ca.pem`.
    pub fn pem(&self) -> &str {
        &self.pem
    }

    /// Returns the certificate of the first CA as PEM. After `activate`, that is the new one.
    pub fn first_pem(&self) -> &str {
        self.cas.first().map_or("", |ca| ca.pem.trim())
    }

    /// Returns whether these CAs are a later step of a rotation than `other`.
    pub fn is_ahead_of(&self, other: &Self) -> bool {
        self.progress() > other.progress()
    }

    /// Returns whether a process that trusts `current` should adopt these CAs. It never drops a CA that the operator has added.
    pub fn supersedes(&self, current: &Self) -> bool {
        let is_kept = |ca: &Ca| self.cas.iter().any(|own| own.der == ca.der);
        self.is_ahead_of(current)
            && current.cas.iter().any(is_kept)
            && current.cas.iter().all(|ca| ca.is_local || is_kept(ca))
    }

    /// Verifies the first certificate of a PEM text, which one of these CAs must have signed directly.
    ///
    /// # Errors
    /// [`TlsError::ForeignCertificate`] if none has, or if the certificate is not valid at `now`.
    pub fn verify(&self, chain: &str, now: SystemTime) -> Result<IssuedCertificate, TlsError> {
        let certificates = parse_certificates(chain.as_bytes())?;
        let leaf = certificates.first().ok_or(TlsError::NoCertificate)?;
        let (position, issuer) = self
            .cas
            .iter()
            .enumerate()
            .find(|(_, ca)| ca.has_signed(leaf, now))
            .ok_or(TlsError::ForeignCertificate)?;
        let subject = match PeerIdentity::from_certificate(leaf) {
            Ok(identity) => Subject::Process(identity),
            Err(IdentityError::Missing) => Subject::MailServer(certificate::host_names(chain.as_bytes())?),
            Err(error) => return Err(error.into()),
        };
        let (_, parsed) = X509Certificate::from_der(leaf).map_err(|_| TlsError::MalformedCertificate)?;
        Ok(IssuedCertificate {
            subject,
            public_key: parsed.public_key().raw.to_vec(),
            lifetime: certificate::lifetime(chain.as_bytes())?,
            has_outgoing_issuer: issuer.is_local && position > 0,
            has_local_issuer: issuer.is_local,
            issuer_pem: issuer.pem.clone(),
            issuer_lifetime: issuer.lifetime,
        })
    }

    /// Returns when the newest local CA began, and how far the rotation to it is.
    fn progress(&self) -> Option<(SystemTime, Step)> {
        let (position, newest) = self
            .cas
            .iter()
            .enumerate()
            .filter(|(_, ca)| ca.is_local)
            .max_by_key(|(_, ca)| ca.lifetime.begins)?;
        let step = match (position, self.cas.len()) {
            (0, 1) => Step::Retired,
            (0, _) => Step::Activated,
            _ => Step::Prepared,
        };
        Some((newest.lifetime.begins, step))
    }
}

impl Ca {
    fn parse(pem: &str) -> Result<Self, TlsError> {
        let der = parse_certificates(pem.as_bytes())?.pop().ok_or(TlsError::NoCertificate)?;
        let is_local = {
            let (_, parsed) = X509Certificate::from_der(&der).map_err(|_| TlsError::MalformedCertificate)?;
            parsed.subject().iter_common_name().any(|name| name.as_str().is_ok_and(|name| name == CA_NAME))
        };
        Ok(Self { pem: pem.to_owned(), der, lifetime: certificate::lifetime(pem.as_bytes())?, is_local })
    }

    fn has_signed(&self, leaf: &CertificateDer<'_>, now: SystemTime) -> bool {
        let (Ok(roots), Ok(parsed)) =
            (roots(std::slice::from_ref(&self.der)), ParsedCertificate::try_from(leaf))
        else {
            return false;
        };
        let now = UnixTime::since_unix_epoch(now.duration_since(UNIX_EPOCH).unwrap_or_default());
        let algorithms = provider().signature_verification_algorithms.all;
        verify_server_cert_signed_by_trust_anchor(&parsed, &roots, &[], now, algorithms).is_ok()
    }
}
