//! Diagnoses problems with certificate files, so that the operator can fix them.

use std::io;
use std::path::Path;
use std::time::SystemTime;

use rustls_pki_types::PrivateKeyDer;
use rustls_pki_types::pem::{self, PemObject};
use zeroize::Zeroizing;

use crate::certificate::{self, CertificateFiles, ServedCertificate, parse_certificates};
use crate::error::TlsError;
use crate::files;
use crate::lifetime::Lifetime;

/// A UTF-8 byte order mark before a PEM section makes the parser skip it and treat the next one as the first.
const MARKED_SECTION: &[u8] = b"\xEF\xBB\xBF-----BEGIN ";
const UTF_16_MARKS: [&[u8]; 2] = [b"\xFF\xFE", b"\xFE\xFF"];
/// The first byte of every DER certificate and key.
const DER_SEQUENCE: u8 = 0x30;
/// The version field at the start of a PKCS #12 archive, after the total length.
const PKCS_12_VERSION: &[u8] = &[0x02, 0x01, 0x03];

/// One of the two files of a certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CertificateFile {
    /// The certificate and its chain.
    Chain,
    /// The private key.
    Key,
}

/// A problem with a certificate or key file.
#[derive(Debug)]
pub enum CertificateProblem {
    /// The file cannot be read.
    Unreadable(io::Error),
    /// A byte order mark hides a section, or the file is UTF-16.
    ByteOrderMark,
    /// The file is DER, not PEM.
    Der,
    /// The file is a PKCS #12 archive, not PEM.
    Archive,
    /// The key is encrypted with a passphrase, which the server cannot prompt for.
    Passphrase,
    /// The file contains no certificate, or no private key.
    Nothing,
    /// The file is corrupt or of an unsupported type.
    Malformed(TlsError),
    /// The certificate is not valid before this time.
    NotYetValid(SystemTime),
    /// The certificate expired at this time.
    Expired(SystemTime),
    /// The key belongs to another certificate.
    OtherKey,
}

impl CertificateFiles {
    /// Checks both files as a server starting at `now` would, and returns all problems. Does blocking I/O.
    #[must_use]
    pub fn diagnose(&self, now: SystemTime) -> Vec<(CertificateFile, CertificateProblem)> {
        let chain = readable(&self.chain).and_then(|chain| match parse_certificates(&chain) {
            Ok(_) => Ok(chain),
            Err(TlsError::NoCertificate) => Err(CertificateProblem::Nothing),
            Err(error) => Err(CertificateProblem::Malformed(error)),
        });
        let key = readable(&self.key).and_then(|key| match PrivateKeyDer::from_pem_slice(&key) {
            _ if is_encrypted(&key) => Err(CertificateProblem::Passphrase),
            Err(pem::Error::NoItemsFound) => Err(CertificateProblem::Nothing),
            _ => Ok(key),
        });
        let (chain, key) = match (chain, key) {
            (Ok(chain), Ok(key)) => (chain, key),
            (chain, key) => {
                let chain = chain.err().map(|problem| (CertificateFile::Chain, problem));
                let key = key.err().map(|problem| (CertificateFile::Key, problem));
                return chain.into_iter().chain(key).collect();
            }
        };
        let problem = match ServedCertificate::from_pem(&chain, &key) {
            Ok(served) => served.validity_problem(now).map(|problem| (CertificateFile::Chain, problem)),
            Err(TlsError::Policy(rustls::Error::InconsistentKeys(_))) => {
                Some((CertificateFile::Key, CertificateProblem::OtherKey))
            }
            Err(error @ TlsError::MalformedCertificate) => {
                Some((CertificateFile::Chain, CertificateProblem::Malformed(error)))
            }
            Err(error) => Some((CertificateFile::Key, CertificateProblem::Malformed(error))),
        };
        problem.into_iter().collect()
    }
}

impl CertificateFiles {
    /// Returns the certificate's validity period; `None` if it is unreadable. Does blocking I/O.
    #[must_use]
    pub fn lifetime(&self) -> Option<Lifetime> {
        certificate::lifetime(&readable(&self.chain).ok()?).ok()
    }
}

impl ServedCertificate {
    fn validity_problem(&self, now: SystemTime) -> Option<CertificateProblem> {
        let Lifetime { begins, ends } = self.lifetime;
        if now > ends {
            Some(CertificateProblem::Expired(ends))
        } else if now < begins {
            Some(CertificateProblem::NotYetValid(begins))
        } else {
            None
        }
    }
}

/// Reads the file if it is text that may contain PEM.
fn readable(path: &Path) -> Result<Zeroizing<Vec<u8>>, CertificateProblem> {
    let content = files::read(path).map_err(|error| match error {
        TlsError::ReadFile { source, .. } => CertificateProblem::Unreadable(source),
        other => CertificateProblem::Malformed(other),
    })?;
    let holds = |part: &[u8]| content.windows(part.len()).any(|window| window == part);
    if holds(MARKED_SECTION) || UTF_16_MARKS.iter().any(|mark| content.starts_with(mark)) {
        return Err(CertificateProblem::ByteOrderMark);
    }
    if content.first() == Some(&DER_SEQUENCE) && !holds(b"-----BEGIN ") {
        let head = content.get(..content.len().min(8)).unwrap_or_default();
        let version = head.windows(PKCS_12_VERSION.len());
        let is_archive = version.into_iter().any(|window| window == PKCS_12_VERSION);
        return Err(if is_archive { CertificateProblem::Archive } else { CertificateProblem::Der });
    }
    Ok(content)
}

/// Returns whether a key is encrypted, in PKCS #8 or the legacy PEM format.
fn is_encrypted(key: &[u8]) -> bool {
    let marks: [&[u8]; 2] = [b"-----BEGIN ENCRYPTED PRIVATE KEY-----", b"Proc-Type: 4,ENCRYPTED"];
    let holds = |mark: &[u8]| key.windows(mark.len()).any(|window| window == mark);
    marks.into_iter().any(holds)
}
