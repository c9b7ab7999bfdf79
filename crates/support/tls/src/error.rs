//! TLS errors and their classification.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use crate::identity::{IdentityError, PeerIdentity};
use crate::peer_certificate::PeerCertificate;

/// The class of an error, which determines who is notified and whether a retry can help.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ErrorKind {
    /// The peer violated the protocol or has the wrong identity.
    Peer,
    /// A transient condition, such as a slow network.
    Transient,
    /// Our own files, settings or code are at fault.
    Internal,
}

/// An error of the TLS layer.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// A certificate or key file could not be read.
    #[error("cannot read {path}")]
    ReadFile {
        /// The file.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// A certificate or key file could not be written.
    #[error("cannot write {path}")]
    WriteFile {
        /// The file.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// A PEM section is malformed.
    #[error("malformed PEM")]
    Pem(#[source] rustls_pki_types::pem::Error),
    /// PEM input holds no certificate at all.
    #[error("no certificate in PEM input")]
    NoCertificate,
    /// PEM input holds no private key.
    #[error("no private key in PEM input")]
    NoPrivateKey,
    /// A certificate is not valid X.509.
    #[error("malformed certificate")]
    MalformedCertificate,
    /// Renewal would overwrite a certificate and key from another issuer.
    #[error("it is from another issuer, and was left as it is; keep it outside the CA's directory")]
    ForeignCertificate,
    /// Certificate, key and policy do not form a usable configuration, typically because the key belongs to another
    /// certificate.
    #[error("unusable certificate, key or policy")]
    Policy(#[source] rustls::Error),
    /// The configured CAs are unusable.
    #[error("unusable certificate authority")]
    CertificateAuthority(#[source] rustls::server::VerifierBuilderError),
    /// A host name that is invalid in a certificate or a handshake.
    #[error("invalid host name {0:?}")]
    HostName(String),
    /// A certificate carries no usable identity.
    #[error("certificate has no valid peer identity")]
    Identity(#[from] IdentityError),
    /// Generating or signing a certificate failed.
    #[error("cannot issue certificate")]
    Issue(#[from] rcgen::Error),
    /// The peer's handshake failed.
    #[error("handshake failed")]
    Handshake(#[source] io::Error),
    /// The handshake failed because of the peer's certificate.
    #[error("certificate refused: {certificate}")]
    Refused {
        /// The certificate's unverified details.
        certificate: Box<PeerCertificate>,
        /// The cause.
        source: io::Error,
    },
    /// The handshake timed out.
    #[error("handshake not finished within {0:?}")]
    HandshakeTimeout(Duration),
    /// A verified peer is not the expected one.
    #[error("peer is {found}, expected {expected}")]
    UnexpectedPeer {
        /// The expected peer.
        expected: String,
        /// The actual peer.
        found: PeerIdentity,
    },
    /// A new certificate has a different identity.
    #[error("the new certificate is for {found}, not for {expected}")]
    OtherIdentity {
        /// The identity of the current certificate.
        expected: PeerIdentity,
        /// The identity of the new certificate.
        found: PeerIdentity,
    },
    /// A new certificate is outside its validity period, unlike the current one.
    #[error("the new certificate is expired or not yet valid, unlike the one in use")]
    ReplacementNotValid,
    /// A process's own certificate fails the verification that its peers perform.
    #[error("peers would reject the certificate: it does not verify against ca.pem")]
    Untrusted(#[source] rustls::Error),
    /// The certificate and all trusted CAs were replaced at once.
    #[error(
        "peers would reject the certificate: the new ca.pem has none of the CAs in use; rotate the CA in steps, or \
         restart every process"
    )]
    UnrelatedAuthority,
    /// None of the CA's certificates matches its key.
    #[error("no CA certificate matches the CA key")]
    CaKeyMismatch,
    /// A successor CA is to be activated, but none was prepared.
    #[error("no successor CA has been prepared")]
    NoSuccessor,
    /// The previous CA is to be retired, but the successor is not active yet.
    #[error("a successor CA has been prepared but not activated")]
    SuccessorPending,
    /// A successor is to be prepared while certificates of the previous CA may still be in use.
    #[error("the previous CA is still trusted: retire it first")]
    PredecessorTrusted,
}

impl TlsError {
    /// Attaches the refused certificate, if any, to a handshake error.
    pub(crate) fn with_certificate(self, certificate: Option<PeerCertificate>) -> Self {
        match (self, certificate) {
            (Self::Handshake(source), Some(certificate)) => {
                Self::Refused { certificate: Box::new(certificate), source }
            }
            (error, _) => error,
        }
    }

    /// Returns the class of the error.
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Handshake(source) if is_network(source) => ErrorKind::Transient,
            Self::HandshakeTimeout(_) => ErrorKind::Transient,
            Self::Handshake(_) | Self::Refused { .. } | Self::Identity(_) | Self::UnexpectedPeer { .. } => {
                ErrorKind::Peer
            }
            Self::ReadFile { .. }
            | Self::WriteFile { .. }
            | Self::Pem(_)
            | Self::NoCertificate
            | Self::NoPrivateKey
            | Self::MalformedCertificate
            | Self::ForeignCertificate
            | Self::Policy(_)
            | Self::CertificateAuthority(_)
            | Self::HostName(_)
            | Self::Issue(_)
            | Self::OtherIdentity { .. }
            | Self::ReplacementNotValid
            | Self::Untrusted(_)
            | Self::UnrelatedAuthority
            | Self::CaKeyMismatch
            | Self::NoSuccessor
            | Self::SuccessorPending
            | Self::PredecessorTrusted => ErrorKind::Internal,
        }
    }

    /// Returns whether retrying the same call may succeed without intervention.
    pub fn is_retryable(&self) -> bool {
        self.kind() == ErrorKind::Transient
    }
}

/// rustls reports protocol violations as `InvalidData`; everything else comes from the transport.
fn is_network(error: &io::Error) -> bool {
    error.kind() != io::ErrorKind::InvalidData
}
