//! Matching server and client TLS configurations.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use tls::pki::{CertificateAuthority, Validity};
use tls::{Clock, LocalCa, MailClient, MailServer, MailServerOptions, OfferedVersions};

use crate::START_TIME;

/// TLS for a `localhost` server and a client that trusts it.
pub struct TlsPair {
    /// The server's configuration.
    pub server: Arc<MailServer>,
    /// The client's configuration.
    pub client: MailClient,
}

impl Default for TlsPair {
    fn default() -> Self {
        Self::between(None)
    }
}

impl TlsPair {
    /// Returns a pair whose client presents a trusted certificate for this user.
    #[must_use]
    pub fn with_certificate_of(user: &str) -> Self {
        Self::between(Some(user))
    }

    fn between(user: Option<&str>) -> Self {
        let files = tempfile::tempdir().expect("invariant: a temporary directory can be created");
        let shown = user.map(|user| {
            let validity = Validity { issued: start_time(), lasts: Duration::from_secs(86_400) };
            let clients = CertificateAuthority::create("Test client CA", validity)
                .expect("invariant: key generation succeeds");
            let file = files.path().join("clients.pem");
            std::fs::write(&file, clients.certificate_pem()).expect("invariant: the folder is writable");
            let certificate = clients.issue_client(user, validity);
            (file, certificate.expect("invariant: tests name valid addresses"))
        });
        let (client_ca, certificate) = shown.unzip();
        let authority =
            LocalCa::open(files.path(), start_time()).expect("invariant: key generation succeeds");
        let served = authority.server_certificate(&[], start_time());
        let clock = Clock::fixed(start_time());
        let server = MailServer::load(MailServerOptions {
            clock: clock.clone(),
            client_ca,
            ..MailServerOptions::new(vec![served.expect("invariant: key generation succeeds").files])
        });
        let trusted = authority.authority().certificate_pem().as_bytes();
        let client = match certificate {
            None => MailClient::trusting(trusted, OfferedVersions::All, clock),
            Some(certificate) => {
                MailClient::with_client_certificate(&certificate, trusted, OfferedVersions::All, clock)
            }
        };
        Self {
            server: Arc::new(server.expect("invariant: the certificate is valid")),
            client: client.expect("invariant: the CA is valid"),
        }
    }
}

/// A time at which the certificates are valid.
fn start_time() -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_millis(START_TIME.0)
}
