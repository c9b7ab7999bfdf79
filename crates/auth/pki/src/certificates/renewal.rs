//! Certificate renewal at run time: reissues with the local CA, reloads externally renewed files, and warns of upcoming
//! expiry.

use std::collections::BTreeMap;
use std::time::Duration;

use log_lines::with_causes;
use tls::{LocalCa, Reload, TlsError};

use super::{Certificates, InUse, SERVER_STEM, stem};
use crate::cluster_keys::ClusterKeys;

const DAY: Duration = Duration::from_secs(24 * 60 * 60);

/// Warnings already logged, so that each check does not repeat them.
#[derive(Default)]
pub(super) struct LoggedWarnings {
    /// The last load failure for each purpose.
    failures: BTreeMap<String, String>,
    /// The day, relative to expiry, of the last warning for each certificate.
    days: BTreeMap<&'static str, Day>,
}

/// Whole days until or since expiry.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Day {
    Before(u64),
    After(u64),
}

impl LoggedWarnings {
    /// Records an outcome and logs a failure unless it repeats the previous one.
    fn record<T>(&mut self, used_for: &str, outcome: Result<T, TlsError>) -> Option<T> {
        match outcome {
            Ok(done) => {
                self.failures.remove(used_for);
                Some(done)
            }
            Err(error) => {
                self.fail(used_for, with_causes(&error));
                None
            }
        }
    }

    fn fail(&mut self, used_for: &str, reason: String) {
        if self.failures.get(used_for) != Some(&reason) {
            tracing::warn!(used_for, reason, "failed to load the new certificate; keeping the current one");
            self.failures.insert(used_for.to_owned(), reason);
        }
    }
}

impl Certificates {
    /// Renews locally issued certificates and reloads changed files. A half-updated pair or any other unusable file
    /// leaves the current certificate in use and is logged once. Blocks.
    pub fn poll(&self) -> Reload {
        let in_use = self.inner.in_use.lock().clone();
        let authority = self.authority_now();
        let outcomes = [
            self.refresh_mail(&in_use, authority.as_ref()),
            self.refresh_cluster(&in_use, authority.as_ref()),
        ];
        self.warn_of_expiry();
        if outcomes.contains(&Reload::Replaced) { Reload::Replaced } else { Reload::Unchanged }
    }

    /// Returns why the files that were last found could not be loaded. A restart would use them.
    pub fn rejected_files(&self) -> Vec<String> {
        let failures = self.inner.warnings.lock().failures.clone();
        let line = |(used_for, reason)| format!("the files for {used_for} were not loaded: {reason}");
        failures.into_iter().map(line).collect()
    }

    /// Like `poll`, on the operator's request: every failure is logged again.
    pub fn reload(&self) -> Reload {
        *self.inner.warnings.lock() = LoggedWarnings::default();
        self.poll()
    }

    /// Returns the cluster secret if its file has changed. Blocks.
    pub fn new_keys(&self) -> Option<ClusterKeys> {
        let known = self.inner.in_use.lock().keys?;
        let mut warnings = self.inner.warnings.lock();
        match ClusterKeys::read(&self.inner.files.directory) {
            Ok(keys) => {
                warnings.failures.remove("sessions");
                let fingerprint = keys.fingerprint();
                let is_new = fingerprint != known;
                self.inner.in_use.lock().keys = Some(fingerprint);
                is_new.then_some(keys)
            }
            Err(failure) => {
                warnings.fail("sessions", failure.lines().join("; "));
                None
            }
        }
    }

    /// Rereads the CA. Its key may have been added, or removed, in which case certificates are renewed externally.
    pub(super) fn authority_now(&self) -> Option<LocalCa> {
        if self.authority().is_none() && !self.inner.files.has_ca_key() {
            return None;
        }
        let read = self.inner.files.authority();
        self.inner.warnings.lock().record("authority", read)
    }

    fn refresh_mail(&self, in_use: &InUse, authority: Option<&LocalCa>) -> Reload {
        let Some((server, host)) = &in_use.mail else {
            return Reload::Unchanged;
        };
        let renewed = match authority {
            Some(local) if self.inner.given.is_none() => Some(self.mail_certificate(local, host)),
            Some(_) | None => None,
        };
        let taken = match renewed {
            Some(Ok(stored)) => server.reload_from(&[stored.files]),
            Some(Err(error)) => server.reload_if_changed().and(Err(error)),
            None if self.inner.given.is_none() && self.authority().is_none() => {
                server.reload_from(&[self.inner.files.certificate(SERVER_STEM)])
            }
            None => server.reload_if_changed(),
        };
        self.taken("mail", taken)
    }

    fn refresh_cluster(&self, in_use: &InUse, authority: Option<&LocalCa>) -> Reload {
        let mut outcome = Reload::Unchanged;
        for (identity, cluster) in &in_use.cluster {
            cluster.trust_from(&self.inner.files.authorities());
            let renewed = authority.map(|local| local.role_certificate(identity, self.inner.clock.now()));
            let taken = match renewed {
                Some(Ok(stored)) => cluster.reload_from(&stored.files),
                Some(Err(error)) => cluster.reload_if_changed().and(Err(error)),
                None if self.authority().is_none() => {
                    cluster.reload_from(&self.inner.files.certificate(&stem(identity)))
                }
                None => cluster.reload_if_changed(),
            };
            if self.taken(identity.role.as_str(), taken) == Reload::Replaced {
                outcome = Reload::Replaced;
            }
        }
        outcome
    }

    fn taken(&self, used_for: &'static str, taken: Result<Reload, TlsError>) -> Reload {
        let taken = self.inner.warnings.lock().record(used_for, taken);
        if taken == Some(Reload::Replaced) {
            tracing::info!(used_for, "certificate reloaded");
        }
        taken.unwrap_or(Reload::Unchanged)
    }

    /// Warns once a day about each certificate that is overdue for renewal.
    fn warn_of_expiry(&self) {
        let now = self.inner.clock.now();
        let mut warnings = self.inner.warnings.lock();
        for (used_for, lifetime) in self.lifetimes() {
            if !lifetime.is_overdue(now) {
                warnings.days.remove(used_for);
                continue;
            }
            let days = |time: Duration| time.as_secs() / DAY.as_secs();
            let day = match now.duration_since(lifetime.ends) {
                Ok(since) => Day::After(days(since)),
                Err(_) => Day::Before(days(lifetime.left(now))),
            };
            if warnings.days.insert(used_for, day) == Some(day) {
                continue;
            }
            match day {
                Day::Before(days) => {
                    tracing::warn!(used_for, days, "certificate expires soon and has not been renewed");
                }
                Day::After(days) => {
                    tracing::error!(used_for, days, "certificate has expired and has not been renewed");
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;
    use std::path::Path;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU32, Ordering};
    use std::time::{SystemTime, UNIX_EPOCH};

    use tls::{Clock, ExpectedPeer, MailClient, NodeName, OfferedVersions, Role};
    use tokio::io::DuplexStream;

    use super::super::tests::open_with;
    use super::*;

    const DEADLINE: Duration = Duration::from_secs(10);

    /// A test clock that advances in days.
    #[derive(Clone, Default)]
    struct Calendar(Arc<AtomicU32>);

    impl Calendar {
        fn now(&self) -> SystemTime {
            UNIX_EPOCH + DAY * (20_000 + self.0.load(Ordering::Relaxed))
        }

        fn clock(&self) -> Clock {
            let calendar = self.clone();
            Clock::new(move || calendar.now())
        }
    }

    fn pipe() -> (DuplexStream, DuplexStream) {
        tokio::io::duplex(64 * 1024)
    }

    /// Connects a proxy to a storage node, and a client to the proxy.
    async fn connect(directory: &Path, certificates: &Certificates, calendar: &Calendar) {
        let node: NodeName = "node-1".parse().expect("a name");
        let [proxy, storage] =
            [Role::Proxy, Role::Storage].map(|role| certificates.cluster(role, &node).expect("mutual TLS"));
        let ((near, far), from) = (pipe(), SocketAddr::from(([192, 0, 2, 1], 50_000)));
        let expected = ExpectedPeer { role: Role::Storage, node: Some(node) };
        let (called, accepted) = tokio::join!(
            proxy.connect(near, "node-1:7700", &expected, DEADLINE),
            storage.accept(far, from, DEADLINE)
        );
        let day = calendar.0.load(Ordering::Relaxed);
        assert!(called.is_ok() && accepted.is_ok(), "day {day}: {called:?} {accepted:?}");
        let trusted = std::fs::read(directory.join("tls/ca.pem")).expect("the authority");
        let client = MailClient::trusting(&trusted, OfferedVersions::All, calendar.clock());
        let client = client.expect("a client");
        let (server, _) = certificates.inner.in_use.lock().mail.clone().expect("a server");
        let (near, far) = pipe();
        let (connected, served) =
            tokio::join!(client.connect(near, "mx.example.org", DEADLINE), server.accept(far, DEADLINE));
        assert!(connected.is_ok() && served.is_ok(), "day {day}: {connected:?} {served:?}");
    }

    /// Without any restart.
    #[tokio::test]
    async fn connections_succeed_through_two_years_of_renewals() {
        tls::init();
        let (directory, calendar) = (tempfile::tempdir().expect("a directory"), Calendar::default());
        let certificates = open_with(directory.path(), &[], calendar.clock()).expect("made");
        certificates.mail_server("mx.example.org").expect("a certificate");
        connect(directory.path(), &certificates, &calendar).await;
        let mut renewed = 0;
        for day in 1..=2 * 365 {
            calendar.0.store(day, Ordering::Relaxed);
            renewed += u32::from(certificates.poll() == Reload::Replaced);
            connect(directory.path(), &certificates, &calendar).await;
            let overdue = certificates.first_to_expire().is_some_and(|first| first.is_overdue);
            assert!(!overdue, "day {day}");
        }
        assert_eq!(renewed, 2, "all are renewed together, every 305 days");
        assert!(certificates.inner.warnings.lock().days.is_empty());
    }

    /// Renewal by `cert-manager` or an operator, with the CA key kept elsewhere.
    #[tokio::test]
    async fn external_renewals_are_reloaded_and_expiry_is_logged() {
        tls::init();
        let (directory, calendar) = (tempfile::tempdir().expect("a directory"), Calendar::default());
        let (deployed, issuer) = (directory.path().join("tls"), directory.path().join("home"));
        let names = ["mx.example.org".to_owned()];
        let issue = || {
            let authority = LocalCa::open(&issuer, calendar.now()).expect("the authority");
            let mut issued = vec![authority.server_certificate(&names, calendar.now())];
            for identity in ["facteur://storage/node-1", "facteur://proxy/node-1"] {
                let identity = identity.parse().expect("an identity");
                issued.push(authority.role_certificate(&identity, calendar.now()));
            }
            issued.into_iter().for_each(|issued| drop(issued.expect("issued")));
        };
        let bring = |extension: &str| {
            std::fs::create_dir_all(&deployed).expect("a directory");
            for name in ["server", "storage-node-1", "proxy-node-1", "ca"] {
                let file = format!("{name}.{extension}");
                if file != "ca.key" {
                    std::fs::copy(issuer.join(&file), deployed.join(&file)).expect("copied");
                }
            }
        };
        issue();
        bring("pem");
        bring("key");
        let certificates = open_with(directory.path(), &[], calendar.clock()).expect("opened");
        certificates.mail_server("mx.example.org").expect("a certificate");
        connect(directory.path(), &certificates, &calendar).await;

        calendar.0.store(340, Ordering::Relaxed);
        assert_eq!(certificates.poll(), Reload::Unchanged);
        assert_eq!(certificates.inner.warnings.lock().days.len(), 3, "all expire in 25 days");
        issue();
        bring("pem");
        assert_eq!(certificates.poll(), Reload::Unchanged, "the keys are still old");
        assert_eq!(certificates.inner.warnings.lock().failures.len(), 3);
        connect(directory.path(), &certificates, &calendar).await;
        bring("key");
        assert_eq!(certificates.poll(), Reload::Replaced);
        assert!(certificates.inner.warnings.lock().failures.is_empty());
        assert!(certificates.inner.warnings.lock().days.is_empty());
        calendar.0.store(400, Ordering::Relaxed);
        connect(directory.path(), &certificates, &calendar).await;
    }
}
