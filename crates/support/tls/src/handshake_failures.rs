//! Throttled logging of failed cluster handshakes: once per peer and reason, later with a count. Rejected certificates are
//! also kept for the doctor and the metrics.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use log_lines::{LogRate, LogThrottle};
use parking_lot::Mutex;
use rustls::{AlertDescription, CertificateError, Error};
use tokio::time::Instant;

use crate::cluster::ExpectedPeer;
use crate::error::TlsError;
use crate::peer_certificate::PeerCertificate;

/// A recurring failure is logged again after an hour.
const LOG_RATE: LogRate = LogRate::once_per(Duration::from_secs(60 * 60));
/// Maximum number of tracked peer and reason pairs. Beyond that, failures are logged more often.
const TRACKED_MAX: usize = 1024;

/// A process keeps connecting, so its rejections follow each other within this time. A scanner or a mistyped command does not.
const RETRY_INTERVAL_MAX: Duration = Duration::from_secs(12);
const PERSISTENT_REJECTIONS: u64 = 5;

/// The handshakes that have failed because of a certificate.
#[derive(Debug, Default)]
struct Rejections {
    total: u64,
    /// How many have followed each other, up to the last.
    in_a_row: u64,
    last: Option<(Instant, String)>,
}

impl Rejections {
    fn recent(&self) -> Option<&String> {
        let (time, description) = self.last.as_ref()?;
        (time.elapsed() < RETRY_INTERVAL_MAX).then_some(description)
    }
}

/// The log of failed handshakes.
#[derive(Debug)]
pub struct HandshakeFailures {
    /// Keyed by peer and reason.
    throttle: LogThrottle<(String, String)>,
    rejections: Mutex<Rejections>,
}

impl Default for HandshakeFailures {
    fn default() -> Self {
        Self { throttle: LogThrottle::new(TRACKED_MAX), rejections: Mutex::default() }
    }
}

/// The other side of a handshake.
#[derive(Clone, Copy)]
pub(crate) enum Peer<'a> {
    /// An incoming connection from this address.
    Incoming(SocketAddr),
    /// An outgoing connection to this address, and the expected peer.
    Outgoing(&'a str, &'a ExpectedPeer),
}

impl HandshakeFailures {
    /// Records a failure. If it should be logged now, returns the number of occurrences since it was last logged;
    /// otherwise `None`.
    pub fn record(&self, peer: &str, reason: &str) -> Option<u64> {
        let line = self.throttle.record((peer.to_owned(), reason.to_owned()), LOG_RATE)?;
        Some(line.suppressed + 1)
    }

    /// Returns how many certificates this process or its peers have rejected.
    pub fn rejected_certificates(&self) -> u64 {
        self.rejections.lock().total
    }

    /// Describes the last rejection, if they keep occurring.
    pub fn persistent_rejection(&self) -> Option<String> {
        let rejections = self.rejections.lock();
        if rejections.in_a_row >= PERSISTENT_REJECTIONS { rejections.recent().cloned() } else { None }
    }

    fn count_rejection(
        &self,
        peer: Peer<'_>,
        error: &io::Error,
        reason: &str,
        certificate: Option<&PeerCertificate>,
    ) {
        use AlertDescription::{
            BadCertificate, CertificateExpired, CertificateUnknown, DecryptError, UnknownCA,
        };
        if !matches!(
            tls_error(error),
            Some(
                Error::InvalidCertificate(_)
                    | Error::AlertReceived(
                        BadCertificate | CertificateExpired | CertificateUnknown | DecryptError | UnknownCA
                    )
            )
        ) {
            return;
        }
        let peer = match peer {
            Peer::Incoming(address) => address.ip().to_string(),
            Peer::Outgoing(address, _) => address.to_owned(),
        };
        let subject = certificate
            .map(|certificate| format!(" ({:.200})", certificate.subject.escape_debug().to_string()))
            .unwrap_or_default();
        let mut rejections = self.rejections.lock();
        rejections.total += 1;
        rejections.in_a_row = rejections.recent().map_or(0, |_| rejections.in_a_row) + 1;
        rejections.last = Some((Instant::now(), format!("{peer}: {reason}{subject}")));
    }

    /// Logs a failed handshake, unless the same failure was logged recently.
    pub(crate) fn log_failure(&self, peer: Peer<'_>, error: &TlsError) {
        let certificate = match error {
            TlsError::Refused { certificate, .. } => Some(&**certificate),
            _ => None,
        };
        if let TlsError::Refused { source, .. } | TlsError::Handshake(source) = error {
            self.count_rejection(peer, source, &reason(error), certificate);
        }
        self.log_reason(peer, &reason(error), certificate);
    }

    /// Logs a TLS alert on an apparently established connection. That is how a TLS 1.3 client learns that its
    /// certificate was refused (RFC 8446 §4.4.2.4). Other connection errors are left to the connection's user.
    pub(crate) fn log_alert(&self, peer: Peer<'_>, error: &io::Error, own: Option<&PeerCertificate>) {
        if let Some(Error::AlertReceived(alert)) = tls_error(error) {
            let reason = format!("peer rejected our certificate: {alert:?}");
            self.count_rejection(peer, error, &reason, own);
            self.log_reason(peer, &reason, own);
        }
    }

    fn log_reason(&self, peer: Peer<'_>, reason: &str, certificate: Option<&PeerCertificate>) {
        let (address, key, name) = match peer {
            // The source port differs on each attempt.
            Peer::Incoming(address) => (address.to_string(), address.ip().to_string(), None),
            Peer::Outgoing(address, expected) => {
                (address.to_owned(), address.to_owned(), Some(expected.to_string()))
            }
        };
        let subject = certificate.map(|certificate| certificate.subject.as_str());
        // Many processes may share one address.
        let key = format!("{key} {}", subject.unwrap_or_default());
        if let Some(times) = self.record(&key, reason) {
            tracing::warn!(
                node = address,
                name,
                reason,
                certificate = certificate.map(tracing::field::display),
                times,
                "cluster handshake failed"
            );
        }
    }
}

/// Returns a stable description of why a handshake failed.
fn reason(error: &TlsError) -> String {
    let (TlsError::Refused { source, .. } | TlsError::Handshake(source)) = error else {
        return error.to_string();
    };
    let Some(error) = tls_error(source) else {
        return source.to_string();
    };
    match error {
        Error::InvalidCertificate(problem) => match problem {
            CertificateError::Expired | CertificateError::ExpiredContext { .. } => {
                "peer certificate has expired".to_owned()
            }
            CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => {
                "peer certificate is not valid yet; one of the clocks may be wrong".to_owned()
            }
            CertificateError::UnknownIssuer | CertificateError::BadSignature => {
                "peer certificate was not issued by a trusted CA".to_owned()
            }
            CertificateError::ApplicationVerificationFailure => {
                "peer certificate has no cluster identity".to_owned()
            }
            problem => format!("peer certificate is invalid: {problem}"),
        },
        Error::AlertReceived(alert) => format!("peer rejected the handshake: {alert:?}"),
        error => error.to_string(),
    }
}

fn tls_error(error: &io::Error) -> Option<&Error> {
    error.get_ref()?.downcast_ref()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn repeated_failure_is_logged_once_then_counted() {
        let handshake_failures = HandshakeFailures::default();
        assert_eq!(handshake_failures.record("a", "expired"), Some(1));
        for _ in 0..39 {
            assert_eq!(handshake_failures.record("a", "expired"), None);
        }
        assert_eq!(handshake_failures.record("b", "expired"), Some(1), "another peer");
        assert_eq!(handshake_failures.record("a", "unknown"), Some(1), "another reason");
        tokio::time::advance(LOG_RATE.window).await;
        assert_eq!(handshake_failures.record("a", "expired"), Some(40));
        assert_eq!(handshake_failures.record("a", "expired"), None);
    }
}
