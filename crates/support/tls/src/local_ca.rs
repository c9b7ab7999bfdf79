//! A local CA and server certificate for a server without configured certificates, generated on first start and stored
//! in a directory.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use zeroize::Zeroizing;

use crate::certificate::{
    CertificateFiles, CertificatePem, ServedCertificate, is_issued_by, parse_certificates,
};
use crate::error::TlsError;
use crate::files::{self, Visibility};
use crate::identity::PeerIdentity;
use crate::pki::{CertificateAuthority, Subject, Validity};
use crate::trusted_cas::IssuedCertificate;

/// Users import the CA into their mail clients manually, so it must be long-lived.
pub(crate) const CA_VALIDITY: Duration = Duration::from_secs(20 * 365 * 24 * 60 * 60);
pub(crate) const CA_NAME: &str = "Facteur local authority";
/// Apple's mail clients refuse server certificates valid for more than 398 days.
const CERTIFICATE_VALIDITY: Duration = Duration::from_secs(365 * 24 * 60 * 60);
/// A certificate is renewed when less than this much validity remains.
const RENEWED_BEFORE_EXPIRY: Duration = Duration::from_secs(60 * 24 * 60 * 60);

/// A CA stored in one directory: `ca.pem` for others to trust, `ca.key` (mode 0600), and `NAME.pem` with `NAME.key`
/// (0600) for each certificate that it manages.
#[derive(Debug)]
pub struct LocalCa {
    directory: PathBuf,
    /// Where issued certificates are written; `directory` unless that is read-only.
    issued: PathBuf,
    authority: CertificateAuthority,
}

/// A certificate managed by a [`LocalCa`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredCertificate {
    /// The paths of the certificate and its key.
    pub files: CertificateFiles,
    /// Whether this call issued or renewed it.
    pub renewed: bool,
}

impl LocalCa {
    /// Opens the CA in `directory`, creating the directory (mode 0700) and the CA if they are missing.
    ///
    /// Fails if only one of certificate and key exists, because silently replacing a CA would lock out every client
    /// that trusts it. The exception is a lone key that has issued nothing: an interrupted first start left it behind
    /// and nobody trusts it yet, so the CA is regenerated.
    pub fn open(directory: &Path, now: SystemTime) -> Result<Self, TlsError> {
        create_directory(directory)?;
        let paths = paths(directory, "ca");
        let _exclusive = (!paths.chain.exists()).then(|| files::lock_directory(directory));
        let made_before = paths.chain.exists() || (paths.key.exists() && has_certificates(directory)?);
        let authority = if made_before {
            CertificateAuthority::from_pem(&read_pem(&paths)?)?
        } else {
            let authority =
                CertificateAuthority::create(CA_NAME, Validity { issued: now, lasts: CA_VALIDITY })?;
            write_pem(&paths, &authority.to_pem())?;
            authority
        };
        Ok(Self { directory: directory.to_owned(), issued: directory.to_owned(), authority })
    }

    /// Loads the CA in `directory`. Never generates one.
    ///
    /// # Errors
    /// Fails if the CA is missing or corrupt.
    pub fn load(directory: &Path) -> Result<Self, TlsError> {
        let authority = CertificateAuthority::from_pem(&read_pem(&paths(directory, "ca"))?)?;
        Ok(Self { directory: directory.to_owned(), issued: directory.to_owned(), authority })
    }

    /// Issues a certificate with the usual lifetime for another process's public key, and stores nothing.
    pub fn certify(&self, subject: &Subject, public_key: &[u8], now: SystemTime) -> Result<String, TlsError> {
        let lasts = CERTIFICATE_VALIDITY.min(self.authority.lifetime()?.left(now));
        self.authority.certify(subject, public_key, Validity { issued: now, lasts })
    }

    /// Returns whether this CA should renew another process's certificate: its own within 60 days of expiry, and one of a
    /// predecessor at once. It leaves those of other issuers alone.
    pub fn should_renew(&self, certificate: &IssuedCertificate, now: SystemTime) -> Result<bool, TlsError> {
        let own = self.authority.lifetime()?;
        if !self.authority.certificate_pem().contains(certificate.issuer_pem.trim()) {
            return Ok(certificate.has_local_issuer && certificate.issuer_lifetime.begins <= own.begins);
        }
        let ends = certificate.lifetime.ends;
        Ok(ends <= now + RENEWED_BEFORE_EXPIRY && ends < own.ends)
    }

    /// Writes issued certificates to another directory, for a CA in a read-only one such as a mounted secret.
    /// Certificates stored next to the CA are still used.
    #[must_use]
    pub fn issuing_to(self, issued: PathBuf) -> Self {
        Self { issued, ..self }
    }

    /// Returns the path of the CA certificate that others must trust.
    pub fn certificate_path(&self) -> PathBuf {
        paths(&self.directory, "ca").chain
    }

    /// Returns the CA itself, for issuing certificates that are stored elsewhere.
    pub fn authority(&self) -> &CertificateAuthority {
        &self.authority
    }

    /// Returns the DNS names of the stored certificate of the mail server, even if it has expired.
    pub fn server_names(&self) -> Vec<String> {
        let pem = read_pem(&paths(&self.directory, "server")).ok();
        let stored =
            pem.and_then(|pem| ServedCertificate::from_pem(pem.chain.as_bytes(), pem.key.as_bytes()).ok());
        stored.map(|stored| stored.names().to_vec()).unwrap_or_default()
    }

    /// Returns the mail server's certificate for `names`. It is reissued if it is missing, expires within 60 days,
    /// comes from another CA, or lacks one of the DNS names. `localhost`, `127.0.0.1` and `::1` are always included.
    /// Call this daily; a running server picks up the new files.
    pub fn server_certificate(
        &self,
        names: &[String],
        now: SystemTime,
    ) -> Result<StoredCertificate, TlsError> {
        let names = server_names(names);
        let fits = |stored: &ServedCertificate| covers(stored, &names);
        self.ensure_certificate("server", now, fits, |validity| self.authority.issue_server(&names, validity))
    }

    /// Returns the mail server's certificate for one of several hosts that may share the directory. That is `server.pem`,
    /// unless it is a valid certificate for other names: then it is `server-HOST.pem`, so that no host replaces the
    /// certificate of another.
    pub fn host_certificate(&self, host: &str, now: SystemTime) -> Result<StoredCertificate, TlsError> {
        let names = server_names(&[host.to_owned()]);
        let fits = |stored: &ServedCertificate| covers(stored, &names);
        let issue = |validity| self.authority.issue_server(&names, validity);
        let renewed = self.ensure_certificate("server", now, |_| true, issue)?.renewed;
        if let Some(shared) = self.find("server", now, &fits) {
            return Ok(StoredCertificate { renewed, ..shared });
        }
        let is_unsafe = |character: char| !character.is_ascii_alphanumeric() && !".-".contains(character);
        self.ensure_certificate(&format!("server-{}", host.replace(is_unsafe, "_")), now, fits, issue)
    }

    /// Returns the certificate of one cluster process. It is reissued if it is missing, expires within 60 days, or
    /// comes from another CA.
    pub fn role_certificate(
        &self,
        identity: &PeerIdentity,
        now: SystemTime,
    ) -> Result<StoredCertificate, TlsError> {
        let name = format!("{}-{}", identity.role, identity.node);
        let fits = |stored: &ServedCertificate| {
            stored.leaf().is_some_and(|der| PeerIdentity::from_certificate(der).as_ref() == Ok(identity))
        };
        self.ensure_certificate(&name, now, fits, |validity| self.authority.issue_role(identity, validity))
    }

    /// Renews the due certificates of processes and mail servers, under the names that they have. Returns the outcome for each file stem.
    pub fn renew_all(
        &self,
        now: SystemTime,
    ) -> Result<BTreeMap<String, Result<StoredCertificate, TlsError>>, TlsError> {
        let unreadable = |source| TlsError::ReadFile { path: self.directory.clone(), source };
        let mut outcomes = BTreeMap::new();
        for entry in fs::read_dir(&self.directory).map_err(unreadable)? {
            let file = entry.map_err(unreadable)?.file_name();
            let Some(stem) = file.to_str().and_then(|file| file.strip_suffix(".pem")) else {
                continue;
            };
            let (kind, node) = stem.split_once('-').unwrap_or((stem, ""));
            if kind == "server" {
                outcomes.insert(
                    stem.to_owned(),
                    self.check_own(stem).and_then(|()| self.renew_server(stem, now)),
                );
            } else if let (Ok(role), Ok(node)) = (kind.parse(), node.parse()) {
                outcomes.insert(
                    stem.to_owned(),
                    self.check_own(stem)
                        .and_then(|()| self.role_certificate(&PeerIdentity { role, node }, now)),
                );
            }
        }
        Ok(outcomes)
    }

    /// Fails unless a CA in `ca.pem` has issued a stored certificate.
    fn check_own(&self, stem: &str) -> Result<(), TlsError> {
        let read = |stem| parse_certificates(&files::read(&paths(&self.directory, stem).chain)?);
        let chain = read(stem)?;
        let leaf = chain.first().ok_or(TlsError::NoCertificate)?;
        let is_own = read("ca")?.iter().any(|ca| is_issued_by(leaf, ca));
        is_own.then_some(()).ok_or(TlsError::ForeignCertificate)
    }

    fn renew_server(&self, stem: &str, now: SystemTime) -> Result<StoredCertificate, TlsError> {
        let names = crate::certificate::host_names(&files::read(&paths(&self.directory, stem).chain)?)?;
        self.ensure_certificate(stem, now, |_| true, |validity| self.authority.issue_server(&names, validity))
    }

    fn ensure_certificate(
        &self,
        name: &str,
        now: SystemTime,
        fits: impl Fn(&ServedCertificate) -> bool,
        issue: impl Fn(Validity) -> Result<CertificatePem, TlsError>,
    ) -> Result<StoredCertificate, TlsError> {
        if let Some(found) = self.find(name, now, &fits) {
            return Ok(found);
        }
        // Another process may be issuing the same certificate. Without the lock, key and certificate could come from
        // different processes.
        let _exclusive = files::lock_directory(&self.issued);
        if let Some(found) = self.find(name, now, &fits) {
            return Ok(found);
        }
        let files = paths(&self.issued, name);
        // A certificate is not trusted beyond its CA's expiry.
        let lasts = CERTIFICATE_VALIDITY.min(self.authority.lifetime()?.left(now));
        write_pem(&files, &issue(Validity { issued: now, lasts })?)?;
        Ok(StoredCertificate { files, renewed: true })
    }

    fn find(
        &self,
        name: &str,
        now: SystemTime,
        fits: &impl Fn(&ServedCertificate) -> bool,
    ) -> Option<StoredCertificate> {
        let kept = [&self.directory, &self.issued].map(|directory| paths(directory, name));
        let files = kept.into_iter().find(|files| self.is_usable(files, now, fits))?;
        Some(StoredCertificate { files, renewed: false })
    }

    /// Returns false for a file that is missing, incomplete or from another CA, so that it is reissued.
    fn is_usable(
        &self,
        files: &CertificateFiles,
        now: SystemTime,
        fits: &impl Fn(&ServedCertificate) -> bool,
    ) -> bool {
        let Ok(pem) = read_pem(files) else { return false };
        let Ok(stored) = ServedCertificate::from_pem(pem.chain.as_bytes(), pem.key.as_bytes()) else {
            return false;
        };
        let Ok(authority) = self.authority.lifetime() else {
            return false;
        };
        let ends = stored.lifetime.ends;
        // Renewal cannot extend a certificate that expires with its CA.
        let lasts = ends > now + RENEWED_BEFORE_EXPIRY || ends >= authority.ends;
        lasts && self.has_issued(&stored) && fits(&stored)
    }

    fn has_issued(&self, stored: &ServedCertificate) -> bool {
        let own = parse_certificates(self.authority.certificate_pem().as_bytes()).unwrap_or_default();
        let both = stored.leaf().zip(own.first());
        both.is_some_and(|(leaf, own)| is_issued_by(leaf, own))
    }
}

/// Returns the names for a mail server's certificate: these plus the loopback names.
pub(crate) fn server_names(names: &[String]) -> Vec<String> {
    let loopback = ["localhost", "127.0.0.1", "::1"].map(String::from);
    let others = names.iter().filter(|name| !loopback.contains(name));
    loopback.iter().chain(others).cloned().collect()
}

/// Returns whether a certificate has all DNS names among `names`.
fn covers(stored: &ServedCertificate, names: &[String]) -> bool {
    let mut dns = names.iter().filter(|name| name.parse::<std::net::IpAddr>().is_err());
    dns.all(|name| stored.covers(&name.to_ascii_lowercase()))
}

pub(crate) fn paths(directory: &Path, name: &str) -> CertificateFiles {
    CertificateFiles {
        chain: directory.join(format!("{name}.pem")),
        key: directory.join(format!("{name}.key")),
    }
}

/// Creates the directory if it is missing, and fsyncs its parents so that its contents cannot be lost with it.
fn create_directory(directory: &Path) -> Result<(), TlsError> {
    let missing: Vec<&Path> =
        directory.ancestors().take_while(|path| !path.as_os_str().is_empty() && !path.exists()).collect();
    let created = fs::DirBuilder::new().recursive(true).mode(0o700).create(directory);
    let durable = created.and_then(|()| {
        let mut parents = missing.iter().filter_map(|path| path.parent());
        parents.try_for_each(files::sync_directory)
    });
    durable.map_err(|source| TlsError::WriteFile { path: directory.to_owned(), source })
}

/// Returns whether the directory holds any certificate, possibly from a CA whose own certificate is missing.
fn has_certificates(directory: &Path) -> Result<bool, TlsError> {
    let certified = || -> std::io::Result<bool> {
        for entry in fs::read_dir(directory)? {
            if entry?.path().extension().is_some_and(|extension| extension == "pem") {
                return Ok(true);
            }
        }
        Ok(false)
    };
    certified().map_err(|source| TlsError::ReadFile { path: directory.to_owned(), source })
}

pub(crate) fn read_pem(files: &CertificateFiles) -> Result<CertificatePem, TlsError> {
    let chain = String::from_utf8_lossy(&files::read(&files.chain)?).into_owned();
    let key = Zeroizing::new(String::from_utf8_lossy(&files::read(&files.key)?).into_owned());
    Ok(CertificatePem { chain, key })
}

/// Writes the key first, so that a certificate on disk always has its key. A reload that sees a mismatched pair during
/// replacement retries.
fn write_pem(files: &CertificateFiles, pem: &CertificatePem) -> Result<(), TlsError> {
    files::replace(&files.key, pem.key.as_bytes(), Visibility::Owner)?;
    files::replace(&files.chain, pem.chain.as_bytes(), Visibility::World)
}
