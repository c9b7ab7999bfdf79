//! TLS for all of the server's connections: mail clients and the cluster's gRPC.
//!
//! This crate wraps rustls: its policy (TLS 1.2 and 1.3, one crypto provider), certificate loading and hot reload,
//! mutual TLS with the role in the certificate, and a small CA for servers without configured certificates. Callers
//! need no rustls types.
//!
//! It knows nothing of mail protocols or gRPC: callers pass in a byte stream and a deadline, and get back a byte stream
//! with the results of the handshake.
//!
//! Start reading at [`MailServer`] for mail listeners, [`ClusterTls`] for connections between processes, and
//! [`LocalCa`] for certificates generated on first start.
#![deny(missing_docs)]

mod binding;
mod ca_rotation;
mod certificate;
mod client_cas;
mod client_certificate;
mod clock;
mod cluster;
mod connections;
mod diagnostics;
mod error;
mod files;
mod handshake_failures;
mod identity;
mod lifetime;
mod local_ca;
mod loopback;
mod mail_client;
mod mail_server;
mod peer_certificate;
mod peer_verifier;
mod pinned_verifier;
pub mod pki;
mod provider;
mod recording_verifier;
mod reload;
mod stream;
#[cfg(test)]
mod tests;
mod trusted_cas;

pub use binding::ChannelBindings;
pub use certificate::{CertificateFiles, CertificatePem};
pub use client_cas::{CertifiedNames, ClientCas};
pub use client_certificate::PresentedCertificate;
pub use clock::Clock;
pub use cluster::{ClusterFiles, ClusterTls, ExpectedPeer};
pub use diagnostics::{CertificateFile, CertificateProblem};
pub use error::{ErrorKind, TlsError};
pub use handshake_failures::HandshakeFailures;
pub use identity::{IdentityError, NodeName, PeerIdentity, Role};
pub use lifetime::Lifetime;
pub use local_ca::{LocalCa, StoredCertificate};
pub use loopback::is_loopback_host;
pub use mail_client::{MailClient, OfferedVersions};
pub use mail_server::{MailServer, MailServerOptions, OldestVersion};
pub use peer_certificate::PeerCertificate;
pub use provider::init;
pub use reload::Reload;
pub use stream::TlsStream;
pub use trusted_cas::{IssuedCertificate, TrustedCas};
