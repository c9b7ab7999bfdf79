//! A small certificate authority, for servers without configured certificates, operators without their own PKI, and
//! tests.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rcgen::string::Ia5String;
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, PublicKeyData, SanType, SubjectPublicKeyInfo,
};
use zeroize::Zeroizing;

use crate::certificate::{self, CertificatePem};
use crate::error::TlsError;
use crate::identity::PeerIdentity;
use crate::lifetime::Lifetime;

/// Allowance for clocks that run behind ours.
pub(crate) const BACKDATED: Duration = Duration::from_secs(60 * 60);

/// The validity period of a certificate to be issued.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Validity {
    /// The time of issue; the certificate is backdated by an hour for peers whose clock is behind.
    pub issued: SystemTime,
    /// How long the certificate is valid from the time of issue.
    pub lasts: Duration,
}

/// A certificate authority with its private key in memory.
pub struct CertificateAuthority {
    chain_pem: String,
    issuer: Issuer<'static, KeyPair>,
    key_pem: Zeroizing<String>,
}

impl std::fmt::Debug for CertificateAuthority {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Authority").field("certificate", &self.chain_pem).finish_non_exhaustive()
    }
}

impl CertificateAuthority {
    /// Creates a CA with a fresh P-256 key.
    pub fn create(common_name: &str, validity: Validity) -> Result<Self, TlsError> {
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
        let mut parameters = parameters(common_name, validity);
        // A path length of zero: it signs only end entities, never another CA.
        parameters.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        parameters.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let chain_pem = parameters.self_signed(&key)?.pem();
        let key_pem = Zeroizing::new(key.serialize_pem());
        Ok(Self { chain_pem, issuer: Issuer::new(parameters, key), key_pem })
    }

    /// Loads an existing CA. The PEM text may hold several certificates; the CA's own is the one that matches the key.
    pub fn from_pem(pem: &CertificatePem) -> Result<Self, TlsError> {
        let key = KeyPair::from_pem(&pem.key)?;
        let public_key = key.subject_public_key_info();
        let mut certificates = certificate::sections(&pem.chain);
        let own = certificates.find(|section| certificate::has_key(section, &public_key));
        let own = own.ok_or(TlsError::CaKeyMismatch)?;
        let issuer = Issuer::from_ca_cert_pem(own, key)?;
        Ok(Self { chain_pem: format!("{}\n", own.trim()), issuer, key_pem: pem.key.clone() })
    }

    /// Returns the CA certificate, which others must trust, as PEM.
    pub fn certificate_pem(&self) -> &str {
        &self.chain_pem
    }

    /// Returns the CA certificate's validity period.
    pub fn lifetime(&self) -> Result<Lifetime, TlsError> {
        certificate::lifetime(self.chain_pem.as_bytes())
    }

    /// Returns the certificate and private key, for storage.
    pub fn to_pem(&self) -> CertificatePem {
        CertificatePem { chain: self.chain_pem.clone(), key: self.key_pem.clone() }
    }

    /// Issues a certificate for a mail server under these names, DNS names or IP addresses.
    pub fn issue_server(&self, names: &[String], validity: Validity) -> Result<CertificatePem, TlsError> {
        self.sign(Subject::MailServer(names.to_vec()).parameters(validity)?)
    }

    /// Issues a client certificate for logging in as `address`.
    pub fn issue_client(&self, address: &str, validity: Validity) -> Result<CertificatePem, TlsError> {
        let mut parameters = parameters(address, validity);
        parameters.subject_alt_names = vec![SanType::Rfc822Name(ia5(address)?)];
        parameters.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        self.sign(parameters)
    }

    /// Issues a certificate with which a process acts in the cluster as `identity`.
    pub fn issue_role(
        &self,
        identity: &PeerIdentity,
        validity: Validity,
    ) -> Result<CertificatePem, TlsError> {
        self.sign(Subject::Process(identity.clone()).parameters(validity)?)
    }

    /// Issues a certificate, as PEM, for a key that stays with its owner. `public_key` is a DER SubjectPublicKeyInfo.
    pub fn certify(
        &self,
        subject: &Subject,
        public_key: &[u8],
        validity: Validity,
    ) -> Result<String, TlsError> {
        self.sign_key(subject.parameters(validity)?, &SubjectPublicKeyInfo::from_der(public_key)?)
    }

    fn sign(&self, parameters: CertificateParams) -> Result<CertificatePem, TlsError> {
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
        Ok(CertificatePem {
            chain: self.sign_key(parameters, &key)?,
            key: Zeroizing::new(key.serialize_pem()),
        })
    }

    fn sign_key(
        &self,
        mut parameters: CertificateParams,
        key: &impl PublicKeyData,
    ) -> Result<String, TlsError> {
        parameters.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        parameters.use_authority_key_identifier_extension = true;
        Ok(parameters.signed_by(key, &self.issuer)?.pem())
    }
}

/// Whom a certificate names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Subject {
    /// A cluster process in one role.
    Process(PeerIdentity),
    /// The server that mail clients see, under these DNS names and IP addresses.
    MailServer(Vec<String>),
}

impl Subject {
    /// Returns the subject for the mail server of a host, which also has the loopback names.
    pub fn mail_server(host: &str) -> Self {
        Self::MailServer(crate::local_ca::server_names(&[host.to_owned()]))
    }

    fn parameters(&self, validity: Validity) -> Result<CertificateParams, TlsError> {
        match self {
            Self::Process(identity) => {
                let mut parameters = parameters(&identity.to_string(), validity);
                parameters.subject_alt_names = vec![SanType::URI(ia5(&identity.to_string())?)];
                parameters.extended_key_usages =
                    vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
                Ok(parameters)
            }
            Self::MailServer(names) => {
                let mut parameters = parameters(names.first().map_or("facteur", String::as_str), validity);
                parameters.subject_alt_names =
                    names.iter().map(|name| host_name(name)).collect::<Result<_, _>>()?;
                parameters.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
                Ok(parameters)
            }
        }
    }
}

/// A key that another process is to [certify](CertificateAuthority::certify).
pub struct NewKey {
    /// The private key as PEM.
    pub private: Zeroizing<String>,
    /// The public key as a DER SubjectPublicKeyInfo.
    pub public: Vec<u8>,
}

impl NewKey {
    /// Generates a P-256 key.
    pub fn generate() -> Result<Self, TlsError> {
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
        Ok(Self { private: Zeroizing::new(key.serialize_pem()), public: key.subject_public_key_info() })
    }
}

fn parameters(common_name: &str, validity: Validity) -> CertificateParams {
    let mut parameters = CertificateParams::default();
    let epoch = rcgen::date_time_ymd(1970, 1, 1);
    let issued = since_epoch(validity.issued);
    parameters.not_before = epoch + issued.saturating_sub(BACKDATED);
    parameters.not_after = epoch + issued + validity.lasts;
    parameters.distinguished_name = rcgen::DistinguishedName::new();
    // X.520 limits a common name to 64 characters; the names that matter are in the subject alternative names.
    let common_name: String = common_name.chars().take(64).collect();
    parameters.distinguished_name.push(DnType::CommonName, common_name);
    parameters
}

fn host_name(name: &str) -> Result<SanType, TlsError> {
    match name.parse() {
        Ok(address) => Ok(SanType::IpAddress(address)),
        Err(_) => Ok(SanType::DnsName(ia5(name)?)),
    }
}

fn ia5(text: &str) -> Result<Ia5String, TlsError> {
    Ia5String::try_from(text).map_err(|_| TlsError::HostName(text.to_owned()))
}

/// Certificates have a resolution of one second (RFC 5280 §4.1.2.5).
fn since_epoch(at: SystemTime) -> Duration {
    Duration::from_secs(at.duration_since(UNIX_EPOCH).map_or(0, |since| since.as_secs()))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The default of rcgen is P-384, whose handshakes cost several times as much.
    #[test]
    fn keys_are_on_p256() {
        let validity = Validity { issued: UNIX_EPOCH + BACKDATED, lasts: BACKDATED };
        let authority = CertificateAuthority::create("test", validity).expect("a CA");
        let server = authority.issue_server(&["localhost".to_owned()], validity).expect("a certificate");
        for pem in [authority.to_pem(), server] {
            let key = KeyPair::from_pem(&pem.key).expect("a key");
            assert_eq!(key.algorithm(), &rcgen::PKCS_ECDSA_P256_SHA256);
        }
    }
}
