//! CA rotation without downtime.
//!
//! Both CAs are trusted for a while: first the successor's certificate is distributed to every process, then it
//! reissues all certificates, and finally the old CA is removed. Each step replaces files atomically, so an interrupted
//! step can be repeated.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use rcgen::{KeyPair, PublicKeyData};

use crate::certificate::{self, CertificatePem};
use crate::error::TlsError;
use crate::files::{self, Visibility};
use crate::local_ca::{CA_NAME, CA_VALIDITY, LocalCa, paths, read_pem};
use crate::pki::{BACKDATED, CertificateAuthority, Validity};

/// The successor's key until it is activated.
const NEXT_KEY: &str = "ca-next.key";

impl LocalCa {
    /// Creates a successor for the CA in `directory` and appends its certificate to `ca.pem`. The current CA keeps
    /// issuing. Idempotent.
    ///
    /// # Errors
    /// Fails if there is no CA, a previous CA is still trusted, or the files cannot be written.
    pub fn prepare_successor(directory: &Path, now: SystemTime) -> Result<(), TlsError> {
        let current = read_pem(&paths(directory, "ca"))?;
        if successor(directory, &current.chain)?.is_some() {
            return Ok(());
        }
        if certificate::sections(&current.chain).count() > 1 {
            return Err(TlsError::PredecessorTrusted);
        }
        // A successor whose certificate is not in `ca.pem` was never distributed, so it can be overwritten.
        let own = CertificateAuthority::from_pem(&current)?;
        // Processes tell a successor from a predecessor by its later start.
        let issued = now.max(own.lifetime()?.begins + BACKDATED + Duration::from_secs(1));
        let validity = Validity { issued, lasts: CA_VALIDITY };
        let next = CertificateAuthority::create(CA_NAME, validity)?.to_pem();
        files::replace(&next_key(directory), next.key.as_bytes(), Visibility::Owner)?;
        trust(directory, &[own.certificate_pem(), &next.chain])
    }

    /// Makes the successor the issuing CA. The old CA is still trusted.
    ///
    /// # Errors
    /// [`TlsError::NoSuccessor`] if none was prepared.
    pub fn activate_successor(directory: &Path) -> Result<(), TlsError> {
        let current = read_pem(&paths(directory, "ca"))?;
        let next = successor(directory, &current.chain)?.ok_or(TlsError::NoSuccessor)?;
        let old = CertificateAuthority::from_pem(&current)?;
        // Software that supports only one CA uses the first.
        trust(directory, &[next.certificate_pem(), old.certificate_pem()])?;
        let from = next_key(directory);
        let to = paths(directory, "ca").key;
        let renamed = fs::rename(from, &to).and_then(|()| files::sync_directory(directory));
        renamed.map_err(|source| TlsError::WriteFile { path: to, source })
    }

    /// Stops trusting all but the issuing CA. First reissues the certificates in the directory that would then be rejected, and
    /// returns their file stems.
    ///
    /// # Errors
    /// [`TlsError::SuccessorPending`] if a successor was prepared but not activated.
    pub fn retire_predecessors(directory: &Path, now: SystemTime) -> Result<Vec<String>, TlsError> {
        let current = read_pem(&paths(directory, "ca"))?;
        if successor(directory, &current.chain)?.is_some() {
            return Err(TlsError::SuccessorPending);
        }
        let ca = Self::open(directory, now)?;
        let mut reissued = Vec::new();
        for (stem, outcome) in ca.renew_all(now)? {
            match outcome {
                Ok(stored) if stored.renewed => reissued.push(stem),
                Ok(_) => {}
                // No CA of ours has issued these, so retiring one does not affect them.
                Err(
                    TlsError::ForeignCertificate | TlsError::NoCertificate | TlsError::MalformedCertificate,
                ) => {}
                Err(error) => return Err(error),
            }
        }
        trust(directory, &[ca.authority().certificate_pem()])?;
        Ok(reissued)
    }
}

fn next_key(directory: &Path) -> PathBuf {
    directory.join(NEXT_KEY)
}

/// Returns the prepared successor, provided that its certificate is among the trusted ones.
fn successor(directory: &Path, trusted: &str) -> Result<Option<CertificateAuthority>, TlsError> {
    let path = next_key(directory);
    let Some(bytes) = files::read_if_present(&path)?.map(zeroize::Zeroizing::new) else {
        return Ok(None);
    };
    let key = zeroize::Zeroizing::new(String::from_utf8_lossy(&bytes).into_owned());
    let public_key = KeyPair::from_pem(&key)?.subject_public_key_info();
    if !certificate::sections(trusted).any(|section| certificate::has_key(section, &public_key)) {
        return Ok(None);
    }
    let chain = trusted.to_owned();
    CertificateAuthority::from_pem(&CertificatePem { chain, key }).map(Some)
}

fn trust(directory: &Path, certificates: &[&str]) -> Result<(), TlsError> {
    let path = paths(directory, "ca").chain;
    files::replace(&path, certificates.concat().as_bytes(), Visibility::World)
}
