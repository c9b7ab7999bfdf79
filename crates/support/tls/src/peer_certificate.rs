//! Certificate details for log messages.

use std::fmt;

use x509_parser::prelude::{FromDer, X509Certificate};

use crate::identity::PeerIdentity;

/// Unverified details of a certificate, to help the operator find and replace it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerCertificate {
    /// The certificate's cluster identity if it has one, otherwise its subject.
    pub subject: String,
    /// The serial number in hex, like `openssl x509 -serial` but with colons.
    pub serial: String,
    /// The first and last day of validity.
    pub valid: [String; 2],
}

impl PeerCertificate {
    /// Extracts the details of a DER certificate; `None` if it is malformed.
    pub(crate) fn read(der: &[u8]) -> Option<Self> {
        let (_, certificate) = X509Certificate::from_der(der).ok()?;
        let subject = match PeerIdentity::from_certificate(der) {
            Ok(identity) => identity.to_string(),
            Err(_) => certificate.subject().to_string(),
        };
        let validity = certificate.validity();
        let valid = [validity.not_before, validity.not_after];
        Some(Self {
            subject,
            serial: certificate.raw_serial_as_string(),
            valid: valid.map(|time| time.to_datetime().date().to_string()),
        })
    }
}

impl fmt::Display for PeerCertificate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [begins, ends] = &self.valid;
        write!(f, "{}, serial {}, valid from {begins} to {ends}", self.subject, self.serial)
    }
}
