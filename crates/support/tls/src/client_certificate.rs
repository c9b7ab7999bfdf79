//! Client certificates of mail clients: requested in the handshake and kept with their proof of possession.
//!
//! The process that terminates the connection does not decide whom a certificate authenticates. A TLS 1.3 client signs
//! the handshake with a dedicated context string (RFC 8446 §4.4.3), so the signature proves possession of the key to
//! any third party; it is forwarded with the certificate. TLS 1.2 has no such context, and so yields no proof.
//!
//! A bad certificate never fails the handshake: mail clients present whatever they have, and password login must remain
//! possible. The same goes for an unverifiable signature, such as one from too short a key: there is then no proof, and
//! a certificate without proof is never used.

use std::cell::RefCell;
use std::sync::Arc;

use rustls::client::danger::HandshakeSignatureValid;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::ProducesTickets;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};

/// A client certificate together with the client's handshake signature.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PresentedCertificate {
    /// In DER: the certificate itself, then its intermediates.
    pub chain: Vec<Vec<u8>>,
    /// The signed message.
    pub signed: Vec<u8>,
    /// The signature scheme's code point (RFC 8446 §4.2.3).
    pub scheme: u16,
    /// The signature.
    pub signature: Vec<u8>,
}

/// What the client has presented so far in a handshake.
#[derive(Default)]
struct Presented {
    /// The certificate chain, if a trusted CA issued it.
    chain: Vec<Vec<u8>>,
    proof: Option<PresentedCertificate>,
}

tokio::task_local! {
    /// State of the current handshake. One verifier serves all connections, and runs within the handshake's task.
    static PRESENTED: RefCell<Presented>;
}

/// Runs a handshake and also returns the client's proof, if any.
pub(crate) async fn observed<T>(handshake: impl Future<Output = T>) -> (T, Option<PresentedCertificate>) {
    PRESENTED
        .scope(RefCell::default(), async {
            let done = handshake.await;
            (done, PRESENTED.with(|presented| presented.borrow_mut().proof.take()))
        })
        .await
}

fn with_presented(act: impl FnOnce(&mut Presented)) {
    // Outside an observed handshake the proof is not needed.
    let _ = PRESENTED.try_with(|presented| act(&mut presented.borrow_mut()));
}

/// Continues the handshake without a proof.
// Deviates from RFC 8446 §4.4.3 and RFC 5246 §7.4.8, which abort the handshake.
fn unproven(error: &Error) -> HandshakeSignatureValid {
    tracing::debug!(%error, "failed to verify the client's handshake signature; ignoring its certificate");
    HandshakeSignatureValid::assertion()
}

/// Requests a certificate from every client, and records those issued by a trusted CA.
#[derive(Debug)]
pub(crate) struct CertificateRequest {
    /// Verifies against the trusted CAs.
    pub(crate) verifier: Arc<dyn ClientCertVerifier>,
}

impl ClientCertVerifier for CertificateRequest {
    fn client_auth_mandatory(&self) -> bool {
        false
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.verifier.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        match self.verifier.verify_client_cert(end_entity, intermediates, now) {
            Ok(_) => {
                let chain = std::iter::once(end_entity).chain(intermediates);
                let chain = chain.map(|der| der.to_vec()).collect();
                with_presented(|presented| presented.chain = chain);
            }
            Err(error) => tracing::debug!(%error, "client certificate failed verification; ignoring it"),
        }
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let verified = self.verifier.verify_tls12_signature(message, certificate, signed);
        Ok(verified.unwrap_or_else(|error| unproven(&error)))
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let verified = self.verifier.verify_tls13_signature(message, certificate, signed);
        let valid = match verified {
            Ok(valid) => valid,
            Err(error) => return Ok(unproven(&error)),
        };
        with_presented(|presented| {
            let chain = std::mem::take(&mut presented.chain);
            presented.proof = (!chain.is_empty()).then(|| PresentedCertificate {
                chain,
                signed: message.to_vec(),
                scheme: signed.scheme.into(),
                signature: signed.signature().to_vec(),
            });
        });
        Ok(valid)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.verifier.supported_verify_schemes()
    }
}

/// Issues no session tickets to clients with a certificate, because they would not sign a resumed handshake.
#[derive(Debug)]
pub(crate) struct TicketsUnlessClientCertificate(pub(crate) Arc<dyn ProducesTickets>);

impl ProducesTickets for TicketsUnlessClientCertificate {
    fn enabled(&self) -> bool {
        self.0.enabled()
    }

    fn lifetime(&self) -> u32 {
        self.0.lifetime()
    }

    fn encrypt(&self, plain: &[u8]) -> Option<Vec<u8>> {
        let has_proof = PRESENTED.try_with(|presented| presented.borrow().proof.is_some());
        if has_proof.unwrap_or(false) { None } else { self.0.encrypt(plain) }
    }

    fn decrypt(&self, cipher: &[u8]) -> Option<Vec<u8>> {
        self.0.decrypt(cipher)
    }
}
