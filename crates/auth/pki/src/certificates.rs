//! The process's certificates: client-facing, and for mTLS within the cluster.

mod fetching;
mod issuing;
mod renewal;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use data_dir::DataDir;
use host::exit::{Exit, Failure, OrExit};
use log_lines::with_causes;
use parking_lot::Mutex;
use rpc::{CertificateView, SettingDigest};
use settings::{Settings, TlsVersion};
use tls::{
    CertificateFiles, CertificateProblem, Clock, ClusterFiles, ClusterTls, Lifetime, LocalCa, MailServer,
    MailServerOptions, NodeName, OldestVersion, PeerIdentity, Role, StoredCertificate, TlsError,
};

use crate::ca_files::CaFiles;
use crate::cluster_keys::ClusterKeys;
use crate::diagnostics::{self, CertificateSetting};
use renewal::LoggedWarnings;

/// The file stem of the certificate that mail clients see.
const SERVER_STEM: &str = "server";

/// The certificate sources and the certificates in use. Cheap to clone.
#[derive(Clone)]
pub struct Certificates {
    inner: Arc<Inner>,
}

struct Inner {
    files: CaFiles,
    /// `None` if the process does not have the CA key.
    authority: Mutex<Option<Arc<LocalCa>>>,
    /// The externally issued certificate, if configured.
    given: Option<CertificateFiles>,
    /// Minimum TLS version for clients.
    oldest_version: OldestVersion,
    /// CA file for client certificate logins.
    client_ca: Option<PathBuf>,
    /// Whether other cluster processes may share the directory.
    is_networked: bool,
    clock: Clock,
    in_use: Mutex<InUse>,
    warnings: Mutex<LoggedWarnings>,
}

#[derive(Clone, Default)]
struct InUse {
    /// The client-facing TLS server, with the host name for locally issued certificates.
    mail: Option<(Arc<MailServer>, String)>,
    cluster: Vec<(PeerIdentity, Arc<ClusterTls>)>,
    /// Fingerprint of the cluster secrets in use.
    keys: Option<[u8; 32]>,
}

impl Certificates {
    /// Opens the CA directory. A standalone process creates its own CA at the first start; so does the first of several
    /// that share the directory. A process that `is_networked` needs the CA of its cluster instead.
    pub fn open(settings: &Settings, data: &DataDir, is_networked: bool) -> Result<Self, Failure> {
        Self::open_at(settings, data, is_networked, Clock::system())
    }

    /// Like `open`, with a given clock.
    fn open_at(
        settings: &Settings,
        data: &DataDir,
        is_networked: bool,
        clock: Clock,
    ) -> Result<Self, Failure> {
        Self::with_files(settings, CaFiles::new(&settings.tls.ca_dir, data.path()), is_networked, clock)
    }

    fn with_files(
        settings: &Settings,
        files: CaFiles,
        is_networked: bool,
        clock: Clock,
    ) -> Result<Self, Failure> {
        let directory = &files.directory;
        let certificate = directory.join("ca.pem").exists();
        let key = directory.join("ca.key").exists();
        let authority = match (certificate, key) {
            (true, false) => None,
            // The secret is made after the CA, so this is no interrupted first start, and a new CA would overwrite the key.
            (false, true) if directory.join("cluster.secret").exists() => {
                let line = format!("{}: ca.pem is missing", directory.display());
                return Err(Failure::new(Exit::Config, line)
                    .advise("put it back, or remove ca.key to create a new CA"));
            }
            (false, false) if is_networked => return Err(no_authority(directory)),
            _ => {
                LocalCa::open(directory, clock.now()).or_exit(Exit::CannotCreate, directory.display())?;
                Some(Arc::new(files.authority().or_exit(Exit::CannotCreate, directory.display())?))
            }
        };
        let tls = &settings.tls;
        let given = tls.cert_file.clone().zip(tls.key_file.clone());
        let inner = Inner {
            files,
            authority: Mutex::new(authority),
            given: given.map(|(chain, key)| CertificateFiles { chain, key }),
            oldest_version: match tls.min_version {
                TlsVersion::Tls12 => OldestVersion::Tls12,
                TlsVersion::Tls13 => OldestVersion::Tls13,
            },
            client_ca: tls.client_ca_file.clone(),
            is_networked,
            clock,
            in_use: Mutex::default(),
            warnings: Mutex::default(),
        };
        Ok(Self { inner: Arc::new(inner) })
    }

    fn authority(&self) -> Option<Arc<LocalCa>> {
        self.inner.authority.lock().clone()
    }

    /// Returns the CA certificate that clients must trust, if the local CA issues the client-facing certificate.
    pub fn authority_path(&self) -> Option<PathBuf> {
        if self.inner.given.is_some() {
            return None;
        }
        Some(self.authority()?.certificate_path())
    }

    /// Returns the cluster secret. Only a process that has the CA key may create it.
    pub fn keys(&self) -> Result<ClusterKeys, Failure> {
        let keys = match self.authority() {
            Some(_) => ClusterKeys::open(&self.inner.files.directory),
            None => ClusterKeys::read(&self.inner.files.directory),
        }?;
        self.inner.in_use.lock().keys = Some(keys.fingerprint());
        Ok(keys)
    }

    /// Returns digests of the settings that storage nodes must share, and of the cluster secret in use.
    pub fn setting_digests(&self, settings: &Settings) -> Vec<SettingDigest> {
        let digest = |name: &str, value: &[u8]| SettingDigest {
            name: name.to_owned(),
            digest: blake3::hash(value).as_bytes().to_vec().into(),
        };
        let fingerprint = self.inner.in_use.lock().keys;
        let secret = fingerprint.map(|fingerprint| digest("cluster.secret", &fingerprint));
        let shared = settings.shared().into_iter();
        shared.map(|(key, value)| digest(key, value.as_bytes())).chain(secret).collect()
    }

    /// Returns the client-facing TLS server for this host name.
    ///
    /// # Errors
    ///
    /// Fails if there is no usable certificate.
    pub fn mail_server(&self, host: &str) -> Result<Arc<MailServer>, Failure> {
        let inner = &*self.inner;
        let files = match (&inner.given, self.authority()) {
            (Some(files), _) => files.clone(),
            (None, Some(authority)) => {
                let stored = self.mail_certificate(&authority, host);
                stored.or_exit(Exit::CannotCreate, "client-facing certificate")?.files
            }
            (None, None) => inner.files.certificate(SERVER_STEM),
        };
        let server = MailServer::load(MailServerOptions {
            oldest_version: inner.oldest_version,
            client_ca: inner.client_ca.clone(),
            clock: inner.clock.clone(),
            ..MailServerOptions::new(vec![files.clone()])
        });
        let named_by = match inner.given {
            Some(_) => CertificateSetting::Files,
            None => CertificateSetting::AuthorityDirectory,
        };
        let server = Arc::new(server.map_err(|error| unusable(&files, named_by, &error))?);
        inner.in_use.lock().mail = Some((Arc::clone(&server), host.to_owned()));
        Ok(server)
    }

    /// Returns the certificate that mail clients see, which the local CA issues or renews if necessary.
    fn mail_certificate(&self, authority: &LocalCa, host: &str) -> Result<StoredCertificate, TlsError> {
        let now = self.inner.clock.now();
        if self.inner.is_networked {
            authority.host_certificate(host, now)
        } else {
            authority.server_certificate(&[host.to_owned()], now)
        }
    }

    /// Returns the cached mTLS configuration with which the process acts as `role`.
    ///
    /// # Errors
    ///
    /// Fails if the role has no certificate and none can be issued.
    pub fn cluster(&self, role: Role, node: &NodeName) -> Result<Arc<ClusterTls>, Failure> {
        let inner = &*self.inner;
        let node = node.clone();
        let identity = PeerIdentity { role, node };
        let mut in_use = inner.in_use.lock();
        if let Some((_, cluster)) = in_use.cluster.iter().find(|(known, _)| *known == identity) {
            return Ok(Arc::clone(cluster));
        }
        let own = match self.authority() {
            Some(authority) => {
                let stored = authority.role_certificate(&identity, inner.clock.now());
                stored.or_exit(Exit::CannotCreate, &identity)?.files
            }
            None => inner.files.certificate(&stem(&identity)),
        };
        let files = ClusterFiles { authorities: inner.files.authorities(), chain: own.chain, key: own.key };
        let cluster = Arc::new(load_cluster_certificate(files, &identity, inner.clock.clone())?);
        in_use.cluster.push((identity, Arc::clone(&cluster)));
        Ok(cluster)
    }

    /// Returns the validity periods of the certificates in use by purpose, with the earliest expiry for each.
    pub fn lifetimes(&self) -> BTreeMap<&'static str, Lifetime> {
        let in_use = self.inner.in_use.lock().clone();
        let alone = in_use.cluster.is_empty() && self.inner.given.is_none();
        let authority = if alone { self.authority() } else { None };
        let mail = in_use.mail.iter().filter_map(|(server, _)| server.lifetime());
        let signer = authority.iter().filter_map(|local| local.authority().lifetime().ok());
        let cluster = in_use.cluster.iter().flat_map(|(identity, cluster)| {
            let own = (identity.role.as_str(), cluster.lifetime());
            [own, ("authority", cluster.ca_lifetime())]
        });
        let alone =
            mail.map(|lifetime| ("mail", lifetime)).chain(signer.map(|lifetime| ("authority", lifetime)));
        let mut first = BTreeMap::new();
        for (used_for, lifetime) in alone.chain(cluster) {
            let known = first.entry(used_for).or_insert(lifetime);
            if lifetime.ends < known.ends {
                *known = lifetime;
            }
        }
        first
    }

    /// Returns the number of CAs trusted within the cluster, or `None` for a standalone process.
    pub fn authorities(&self) -> Option<usize> {
        let in_use = self.inner.in_use.lock();
        in_use.cluster.iter().map(|(_, cluster)| cluster.authorities()).min()
    }

    /// Returns the cluster certificates that are in use.
    #[must_use]
    pub fn of_cluster(&self) -> Vec<Arc<ClusterTls>> {
        self.inner.in_use.lock().cluster.iter().map(|(_, tls)| Arc::clone(tls)).collect()
    }

    /// Returns the overdue certificate that expires first, or else any that does, for the admin API.
    pub fn first_to_expire(&self) -> Option<CertificateView> {
        let now = self.inner.clock.now();
        let lifetimes = self.lifetimes().into_iter();
        let first = lifetimes.min_by_key(|(_, lifetime)| (!lifetime.is_overdue(now), lifetime.ends));
        first.map(|(used_for, lifetime)| CertificateView {
            used_for: used_for.to_owned(),
            left: Duration::from_secs(lifetime.left(now).as_secs()),
            is_overdue: lifetime.is_overdue(now),
        })
    }
}

/// Returns the file stem of a process's certificate.
fn stem(identity: &PeerIdentity) -> String {
    format!("{}-{}", identity.role, identity.node)
}

/// Loads the certificate with which a process acts as `identity`.
///
/// # Errors
///
/// Fails if it cannot be read, or if peers would reject it.
pub fn load_cluster_certificate(
    files: ClusterFiles,
    identity: &PeerIdentity,
    clock: Clock,
) -> Result<ClusterTls, Failure> {
    let PeerIdentity { role, node } = identity;
    let file = files.chain.clone();
    let loaded = ClusterTls::load(files, clock).and_then(|cluster| {
        cluster.check_own_certificate()?;
        let expected = identity.clone();
        let found = cluster.identity();
        // Peers check only the names of storage nodes.
        if *role == Role::Storage && found != expected {
            Err(TlsError::OtherIdentity { expected, found })
        } else {
            Ok(cluster)
        }
    });
    let loaded = loaded.or_exit(Exit::Config, format!("{identity} ({})", file.display()));
    loaded.map_err(|failure| {
        failure.advise(format!(
            "its certificate must be in `tls.ca_dir`; run `facteur pki issue {role} {node} --directory .` in the \
             directory that has the cluster's ca.key, or `facteur pki secret` for Kubernetes. If it has expired, run \
             `facteur pki renew --directory .` there instead"
        ))
    })
}

/// Describes why the client-facing certificate is unusable, with its settings, files and a hint.
fn unusable(files: &CertificateFiles, named_by: CertificateSetting, error: &TlsError) -> Failure {
    let mut defects = files.diagnose(host::now());
    // These do not prevent serving it.
    defects.retain(|(_, defect)| {
        !matches!(defect, CertificateProblem::Expired(_) | CertificateProblem::NotYetValid(_))
    });
    let mut lines = diagnostics::of_certificate(files, named_by, &defects, "this user");
    if lines.is_empty() {
        lines.push(format!("certificate {}: {}", files.chain.display(), with_causes(error)));
    }
    let failure = Failure::of_lines(Exit::Config, lines);
    match named_by {
        CertificateSetting::Files => {
            failure.advise("if both settings are unset, the server issues a certificate from its own CA")
        }
        CertificateSetting::AuthorityDirectory => failure,
    }
}

fn no_authority(directory: &std::path::Path) -> Failure {
    Failure::new(Exit::Config, format!("{}: no cluster CA found", directory.display())).advise(
        "run `facteur node invite` on a storage node and `facteur join` here; or create a CA with `facteur pki init`, then \
         a certificate for each process with `facteur pki issue`",
    )
}

#[cfg(test)]
mod renewal_tests;

#[cfg(test)]
pub(super) mod tests {
    use testkit::settings_of;
    use tls::Reload;

    use super::*;

    pub(super) fn open(directory: &std::path::Path, nodes: &str) -> Result<Certificates, Failure> {
        open_with(directory, &[("cluster.nodes", nodes.to_owned())], Clock::system())
    }

    /// Opens the certificates under `directory` with these settings.
    pub(super) fn open_with(
        directory: &std::path::Path,
        assignments: &[(&str, String)],
        clock: Clock,
    ) -> Result<Certificates, Failure> {
        let path = |name| directory.join(name).display().to_string();
        let mut all = vec![("server.data_dir", path("data")), ("tls.ca_dir", path("tls"))];
        all.extend_from_slice(assignments);
        let settings = settings_of(&all);
        let data = DataDir::open(&settings)?;
        let is_networked = !settings.cluster.nodes.is_empty();
        Certificates::open_at(&settings, &data, is_networked, clock)
    }

    #[test]
    fn standalone_process_creates_its_ca_and_certificates() {
        tls::init();
        let directory = tempfile::tempdir().expect("a directory");
        let certificates = open(directory.path(), "").expect("made");
        assert_eq!(certificates.authority_path(), Some(directory.path().join("tls/ca.pem")));
        certificates.mail_server("mx.example.org").expect("a certificate");
        certificates.keys().expect("a secret");
        let lifetimes = certificates.lifetimes();
        assert_eq!(lifetimes.keys().copied().collect::<Vec<_>>(), ["authority", "mail"]);
        assert!(lifetimes["mail"].ends < lifetimes["authority"].ends);
        let first = certificates.first_to_expire().expect("a certificate");
        assert_eq!((&*first.used_for, first.is_overdue), ("mail", false));
        assert_eq!(certificates.poll(), Reload::Unchanged);
    }

    #[test]
    fn unusable_certificate_is_reported_with_its_setting() {
        tls::init();
        let directory = tempfile::tempdir().expect("a directory");
        let missing = |name: &str| directory.path().join(name).display().to_string();
        let given = [("tls.cert_file", missing("mail.pem")), ("tls.key_file", missing("mail.key"))];
        let certificates = open_with(directory.path(), &given, Clock::system()).expect("made");
        let refused = certificates.mail_server("mx.example.org");
        let failure = refused.map(drop).expect_err("refused");
        assert_eq!(failure.exit(), Exit::Config);
        for (line, (setting, file)) in
            failure.lines().iter().zip([("`tls.cert_file`", "mail.pem"), ("`tls.key_file`", "mail.key")])
        {
            assert!(line.contains(setting) && line.contains(file), "{line}");
        }
        assert_eq!(failure.lines().len(), 3, "both files and the hint");
    }

    #[test]
    fn cluster_without_ca_suggests_pki_init() {
        tls::init();
        let directory = tempfile::tempdir().expect("a directory");
        let failure = open(directory.path(), "1=127.0.0.1:7700").err().expect("refused");
        assert_eq!(failure.exit(), Exit::Config);
        assert!(failure.lines()[1].contains("facteur pki init"), "{:?}", failure.lines());
    }

    #[test]
    fn nothing_is_issued_without_the_ca_key() {
        tls::init();
        let directory = tempfile::tempdir().expect("a directory");
        let node: NodeName = "node-1".parse().expect("a name");
        open(directory.path(), "").expect("made").cluster(Role::Storage, &node).expect("issued");
        std::fs::remove_file(directory.path().join("tls/ca.key")).expect("removed");
        let certificates = open(directory.path(), "1=127.0.0.1:7700").expect("opened");
        assert!(certificates.cluster(Role::Storage, &node).is_ok(), "issued before");
        assert!(certificates.cluster(Role::Proxy, &node).is_err(), "never issued");
        assert!(certificates.keys().is_err(), "a newly generated secret would differ from the cluster's");
    }
}
