//! The asking side of renewal: reports this process's certificates, and stores what a storage node with the CA key returns.

use std::time::Duration;

use host::exit::{Exit, Failure, OrExit};
use rpc::{RenewRequest, Renewal};
use tls::pki::{CertificateAuthority, Validity};
use tls::{CertificatePem, LocalCa, NodeName, PeerIdentity, Role, TrustedCas};

use super::{Certificates, SERVER_STEM, stem};
use crate::ca_files::read_text;

/// Covers a storage node's clock that is ahead of ours.
const KEY_PROOF_VALIDITY: Duration = Duration::from_secs(60 * 60);

/// A certificate of this process.
struct OwnCertificate {
    stem: String,
    pem: String,
}

impl Certificates {
    /// Returns the request of the process that its peers know as `name`. Blocks.
    ///
    /// # Errors
    ///
    /// Fails if a file cannot be read.
    pub fn renew_request(&self, name: &NodeName) -> Result<RenewRequest, Failure> {
        let trusted = self.inner.files.trusted()?;
        let authority = self.authority_now();
        let mut key_proof = None;
        if let Some(local) = &authority
            && !is_first(local, &trusted)
        {
            let identity = PeerIdentity { role: Role::Invited, node: name.clone() };
            let validity = Validity { issued: self.inner.clock.now(), lasts: KEY_PROOF_VALIDITY };
            let proof =
                local.authority().issue_role(&identity, validity).or_exit(Exit::Software, "key proof")?;
            key_proof = Some(proof.chain);
        }
        Ok(RenewRequest {
            authorities: trusted.pem().to_owned(),
            certificates: self.own_certificates(authority.as_ref())?.into_iter().map(|own| own.pem).collect(),
            key_proof,
        })
    }

    /// Stores what is newer in a storage node's answer, and begins to use it. Returns whether anything was. Blocks.
    ///
    /// The order of the writes leaves files with which the process can start after each of them.
    ///
    /// # Errors
    ///
    /// Fails if a file cannot be read or written.
    pub fn accept(&self, renewal: Renewal) -> Result<bool, Failure> {
        let Some(offered) = &renewal.authorities else {
            return Ok(false);
        };
        let offered = TrustedCas::parse(offered).or_exit(Exit::Data, "the storage node's ca.pem")?;
        let mut is_changed = self.adopt(&offered)?;
        if let Some(key) = renewal.ca_key {
            is_changed |= self.store_ca_key(key)?;
        }
        for renewed in &renewal.certificates {
            is_changed |= self.store_certificate(renewed)?;
        }
        if is_changed {
            self.poll();
        }
        Ok(is_changed)
    }

    /// Takes the next step of a CA rotation, unless it drops a CA on which this process still depends.
    fn adopt(&self, offered: &TrustedCas) -> Result<bool, Failure> {
        let files = &self.inner.files;
        let trusted = files.trusted()?;
        if !offered.supersedes(&trusted) {
            return Ok(false);
        }
        let now = self.inner.clock.now();
        let authority = self.authority_now();
        let is_dropped = |own: &OwnCertificate| {
            trusted.verify(&own.pem, now).is_ok() && offered.verify(&own.pem, now).is_err()
        };
        if self.own_certificates(authority.as_ref())?.iter().any(is_dropped) {
            tracing::warn!(
                "a storage node has retired the CA that issued this process's certificates; keeping that CA"
            );
            return Ok(false);
        }
        if let Some(local) = authority
            && !files.is_writable
        {
            // The key must be next to the `ca.pem` that is about to become the current one.
            files.store("ca.key", &local.authority().to_pem().key)?;
        }
        files.store("ca.pem", offered.pem())?;
        tracing::info!("fetched the next step of a CA rotation");
        Ok(true)
    }

    fn store_ca_key(&self, key: String) -> Result<bool, Failure> {
        let files = &self.inner.files;
        let pem = CertificatePem { chain: files.trusted()?.first_pem().to_owned(), key: key.into() };
        if !files.has_ca_key() || CertificateAuthority::from_pem(&pem).is_err() {
            return Ok(false);
        }
        // A fetched key counts only beside a fetched `ca.pem`. An operator who has installed that also installs the key.
        if !files.is_writable && files.authority_directory() != files.issued {
            return Ok(false);
        }
        files.store("ca.key", &pem.key)?;
        tracing::info!("fetched the key of the new CA");
        Ok(true)
    }

    /// Replaces the certificate that has the same subject and key.
    fn store_certificate(&self, renewed: &str) -> Result<bool, Failure> {
        if self.inner.files.has_ca_key() {
            return Ok(false);
        }
        let trusted = self.inner.files.trusted()?;
        let now = self.inner.clock.now();
        let new = trusted.verify(renewed, now).or_exit(Exit::Data, "the renewed certificate")?;
        let replaced = self.own_certificates(None)?.into_iter().find(|own| {
            trusted
                .verify(&own.pem, now)
                .is_ok_and(|old| old.subject == new.subject && old.public_key == new.public_key)
        });
        let Some(own) = replaced else {
            return Ok(false);
        };
        self.inner.files.store(&format!("{}.pem", own.stem), renewed)?;
        tracing::info!(certificate = own.stem, "a storage node has renewed a certificate");
        Ok(true)
    }

    /// Reads the cluster certificates in use and, unless this process or the operator renews it, the one for mail clients.
    fn own_certificates(&self, authority: Option<&LocalCa>) -> Result<Vec<OwnCertificate>, Failure> {
        let in_use = self.inner.in_use.lock().clone();
        let mut all = Vec::new();
        for (identity, _) in &in_use.cluster {
            let files = match authority {
                Some(local) => {
                    local
                        .role_certificate(identity, self.inner.clock.now())
                        .or_exit(Exit::CannotCreate, identity)?
                        .files
                }
                None => self.inner.files.certificate(&stem(identity)),
            };
            all.push(OwnCertificate { stem: stem(identity), pem: read_text(&files.chain)? });
        }
        if authority.is_none() && in_use.mail.is_some() && self.inner.given.is_none() {
            let pem = read_text(&self.inner.files.certificate(SERVER_STEM).chain)?;
            all.push(OwnCertificate { stem: SERVER_STEM.to_owned(), pem });
        }
        Ok(all)
    }
}

/// Returns whether a CA is the first that is trusted, and so no outgoing one.
pub(super) fn is_first(authority: &LocalCa, trusted: &TrustedCas) -> bool {
    authority.authority().certificate_pem().trim() == trusted.first_pem()
}
