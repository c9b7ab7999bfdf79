//! Certificates and keys, as configured and as served.

use std::fmt;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rustls::RootCertStore;
use rustls::sign::CertifiedKey;
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, PrivateKeyDer};
use x509_parser::extensions::{GeneralName, ParsedExtension};
use x509_parser::prelude::{FromDer, X509Certificate};
use zeroize::Zeroizing;

use crate::binding;
use crate::error::TlsError;
use crate::lifetime::Lifetime;
use crate::provider::provider;

const SECTION_END: &str = "-----END CERTIFICATE-----";

/// The paths of a certificate and its key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CertificateFiles {
    /// PEM: the certificate itself first, then its intermediates.
    pub chain: PathBuf,
    /// PEM: the private key (PKCS #8, PKCS #1 or SEC1).
    pub key: PathBuf,
}

impl CertificateFiles {
    /// Returns the path of the certificate's optional OCSP response (DER, RFC 6960): the chain's path with the
    /// extension `.ocsp`. If the file exists, it is stapled (RFC 6066 §8); an external tool must keep it fresh.
    pub fn ocsp(&self) -> PathBuf {
        self.chain.with_extension("ocsp")
    }

    /// Returns the certificate's validity period, if both files are readable and belong together.
    pub fn lifetime_with_key(&self) -> Option<Lifetime> {
        let pem = crate::local_ca::read_pem(self).ok()?;
        Some(ServedCertificate::from_pem(pem.chain.as_bytes(), pem.key.as_bytes()).ok()?.lifetime)
    }
}

/// A certificate chain and its private key as PEM text. The key is zeroized on drop and never printed.
#[derive(Clone)]
pub struct CertificatePem {
    /// The certificate itself first, then its intermediates.
    pub chain: String,
    /// The private key.
    pub key: Zeroizing<String>,
}

impl fmt::Debug for CertificatePem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CertificatePem").field("chain", &self.chain).finish_non_exhaustive()
    }
}

/// A certificate ready to be served.
#[derive(Debug)]
pub(crate) struct ServedCertificate {
    pub(crate) certified: Arc<CertifiedKey>,
    /// DNS names in lower case, wildcards included.
    names: Vec<String>,
    /// The tls-server-end-point binding (RFC 5929 §4); none where the RFC leaves it undefined.
    pub(crate) end_point: Option<Arc<[u8]>>,
    pub(crate) lifetime: Lifetime,
}

impl ServedCertificate {
    pub(crate) fn from_pem(chain: &[u8], key: &[u8]) -> Result<Self, TlsError> {
        let chain = parse_certificates(chain)?;
        let leaf = chain.first().ok_or(TlsError::NoCertificate)?;
        let facts = LeafFacts::parse(leaf)?;
        let key = PrivateKeyDer::from_pem_slice(key).map_err(|error| match error {
            rustls_pki_types::pem::Error::NoItemsFound => TlsError::NoPrivateKey,
            other => TlsError::Pem(other),
        })?;
        let certified = CertifiedKey::from_der(chain, key, &provider()).map_err(TlsError::Policy)?;
        Ok(Self {
            certified: Arc::new(certified),
            names: facts.names,
            end_point: facts.end_point,
            lifetime: facts.lifetime,
        })
    }

    /// Returns the certificate with an OCSP response to staple, if there is one.
    pub(crate) fn with_ocsp(mut self, response: Option<Vec<u8>>) -> Self {
        Arc::make_mut(&mut self.certified).ocsp = response;
        self
    }

    /// Fails if this certificate is not currently valid but `other`, which it would replace, is. This guards against
    /// restored files and wrong clocks.
    pub(crate) fn check_can_replace(&self, other: &Self, now: SystemTime) -> Result<(), TlsError> {
        if other.lifetime.contains(now) && !self.lifetime.contains(now) {
            Err(TlsError::ReplacementNotValid)
        } else {
            Ok(())
        }
    }

    /// Returns whether the certificate is meant for `host`, given in lower case without trailing dot.
    pub(crate) fn covers(&self, host: &str) -> bool {
        self.names.iter().any(|name| matches_name(name, host))
    }

    pub(crate) fn names(&self) -> &[String] {
        &self.names
    }

    /// Returns the tls-server-end-point binding of a certificate in DER.
    pub(crate) fn end_point_of(der: &[u8]) -> Option<Arc<[u8]>> {
        let (_, certificate) = X509Certificate::from_der(der).ok()?;
        binding::server_end_point(&certificate, der)
    }

    /// Returns the certificate itself, in DER.
    pub(crate) fn leaf(&self) -> Option<&[u8]> {
        self.certified.cert.first().map(|der| der.as_ref())
    }
}

/// RFC 9525 §6.3: a wildcard stands for exactly the left-most label.
fn matches_name(name: &str, host: &str) -> bool {
    match name.strip_prefix("*.") {
        Some(parent) => host.split_once('.').is_some_and(|(label, rest)| !label.is_empty() && rest == parent),
        None => name == host,
    }
}

struct LeafFacts {
    names: Vec<String>,
    end_point: Option<Arc<[u8]>>,
    lifetime: Lifetime,
}

impl LeafFacts {
    fn parse(der: &CertificateDer<'_>) -> Result<Self, TlsError> {
        let (_, certificate) = X509Certificate::from_der(der).map_err(|_| TlsError::MalformedCertificate)?;
        let alternative =
            certificate.subject_alternative_name().map_err(|_| TlsError::MalformedCertificate)?;
        let names = alternative.iter().flat_map(|extension| &extension.value.general_names);
        let names = names.filter_map(|name| match name {
            GeneralName::DNSName(dns) => Some(dns.to_ascii_lowercase()),
            _ => None,
        });
        Ok(Self {
            names: names.collect(),
            end_point: binding::server_end_point(&certificate, der),
            lifetime: Lifetime {
                begins: system_time(certificate.validity().not_before.timestamp()),
                ends: system_time(certificate.validity().not_after.timestamp()),
            },
        })
    }
}

/// Returns the validity period of the first certificate in a PEM text.
pub(crate) fn lifetime(chain: &[u8]) -> Result<Lifetime, TlsError> {
    let chain = parse_certificates(chain)?;
    let leaf = chain.first().ok_or(TlsError::NoCertificate)?;
    Ok(LeafFacts::parse(leaf)?.lifetime)
}

/// Returns the DNS names and IP addresses of a chain's first certificate.
pub(crate) fn host_names(chain: &[u8]) -> Result<Vec<String>, TlsError> {
    let chain = parse_certificates(chain)?;
    let leaf = chain.first().ok_or(TlsError::NoCertificate)?;
    let (_, leaf) = X509Certificate::from_der(leaf).map_err(|_| TlsError::MalformedCertificate)?;
    let alternative = leaf.subject_alternative_name().map_err(|_| TlsError::MalformedCertificate)?;
    let names =
        alternative.iter().flat_map(|extension| &extension.value.general_names).filter_map(
            |name| match *name {
                GeneralName::DNSName(dns) => Some(dns.to_owned()),
                GeneralName::IPAddress(&[a, b, c, d]) => Some(IpAddr::from([a, b, c, d]).to_string()),
                GeneralName::IPAddress(octets) => {
                    Some(IpAddr::from(<[u8; 16]>::try_from(octets).ok()?).to_string())
                }
                _ => None,
            },
        );
    Ok(names.collect())
}

/// Returns the validity period of the CA that expires first.
pub(crate) fn earliest_expiring(authorities: &[CertificateDer<'_>]) -> Result<Lifetime, TlsError> {
    let lifetimes = authorities.iter().map(|der| Ok(LeafFacts::parse(der)?.lifetime));
    let lifetimes = lifetimes.collect::<Result<Vec<_>, TlsError>>()?;
    let first = lifetimes.into_iter().min_by_key(|lifetime| lifetime.ends);
    first.ok_or(TlsError::NoCertificate)
}

/// Returns whether a CA issued a certificate, judging by key identifiers (RFC 5280 §4.2.1.1). Does not verify the
/// signature.
pub(crate) fn is_issued_by(certificate: &[u8], authority: &[u8]) -> bool {
    let (Ok((_, certificate)), Ok((_, authority))) =
        (X509Certificate::from_der(certificate), X509Certificate::from_der(authority))
    else {
        return false;
    };
    let signer = certificate.iter_extensions().find_map(|extension| match extension.parsed_extension() {
        ParsedExtension::AuthorityKeyIdentifier(named) => named.key_identifier.as_ref(),
        _ => None,
    });
    let own = authority.iter_extensions().find_map(|extension| match extension.parsed_extension() {
        ParsedExtension::SubjectKeyIdentifier(named) => Some(named),
        _ => None,
    });
    match (signer, own) {
        (Some(signer), Some(own)) => signer == own,
        _ => certificate.issuer().as_raw() == authority.subject().as_raw(),
    }
}

/// Returns the certificate sections of a PEM text, verbatim.
pub(crate) fn sections(pem: &str) -> impl Iterator<Item = &str> {
    pem.split_inclusive(SECTION_END).filter(|section| section.ends_with(SECTION_END))
}

/// Returns whether the first certificate in a PEM text has this public key, given as DER SubjectPublicKeyInfo.
pub(crate) fn has_key(pem: &str, public_key: &[u8]) -> bool {
    let Ok(certificates) = parse_certificates(pem.as_bytes()) else {
        return false;
    };
    let first = certificates.first().map(|der| X509Certificate::from_der(der));
    matches!(first, Some(Ok((_, certificate))) if certificate.public_key().raw == public_key)
}

/// Builds a trust store from CA certificates.
pub(crate) fn roots(authorities: &[CertificateDer<'static>]) -> Result<RootCertStore, TlsError> {
    let mut roots = RootCertStore::empty();
    for certificate in authorities {
        roots.add(certificate.clone()).map_err(TlsError::Policy)?;
    }
    Ok(roots)
}

pub(crate) fn parse_certificates(pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let chain: Vec<_> =
        CertificateDer::pem_slice_iter(pem).collect::<Result<_, _>>().map_err(TlsError::Pem)?;
    if chain.is_empty() { Err(TlsError::NoCertificate) } else { Ok(chain) }
}

/// Dates before 1970 only occur in certificates that are long expired, so they collapse to 1970.
fn system_time(unix_seconds: i64) -> SystemTime {
    UNIX_EPOCH + Duration::from_secs(u64::try_from(unix_seconds).unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wildcard_matches_one_label() {
        assert!(matches_name("mail.example.org", "mail.example.org"));
        assert!(matches_name("*.example.org", "mail.example.org"));
        assert!(!matches_name("*.example.org", "example.org"));
        assert!(!matches_name("*.example.org", "a.b.example.org"));
        assert!(!matches_name("*.example.org", ".example.org"));
        assert!(!matches_name("mail.example.org", "mail.example.com"));
    }
}
