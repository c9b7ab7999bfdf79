//! The server's computations in SCRAM (RFC 5802 §3, §5, §6).

use aws_lc_rs::constant_time::verify_slices_are_equal;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use mailstore::login::AppPasswordNumber;
use mailstore::ports::ChannelBinding;

use super::message::{BindingFlag, ClientFinal, ClientFirst};
use crate::exchange::Failure;
use crate::mechanism::{Mechanism, has_binding};
use crate::verifiers::{ScramVerifier, hmac_sha256, sha256};

/// The server's part of the nonce: printable, without comma.
#[derive(Debug, Clone)]
pub struct ServerNonce(String);

impl ServerNonce {
    /// Returns a nonce from random bytes, which must be fresh for every exchange (RFC 5802 §5.1).
    pub fn new(random: [u8; 18]) -> Self {
        Self(STANDARD.encode(random))
    }

    #[cfg(test)]
    pub(crate) fn of_example(text: &str) -> Self {
        Self(text.to_owned())
    }
}

/// Why a SCRAM exchange failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ScramFailure {
    /// A message violates the grammar or contradicts an earlier one.
    Malformed,
    /// The channel binding is required but missing, of an unknown type, or for another channel.
    Binding,
    /// The proof is wrong.
    ExternalCredential,
}

impl From<ScramFailure> for Failure {
    fn from(failure: ScramFailure) -> Self {
        match failure {
            ScramFailure::Malformed => Self::Malformed,
            ScramFailure::Binding => Self::ChannelBinding,
            ScramFailure::ExternalCredential => Self::Credentials,
        }
    }
}

/// Checks the client's channel-binding flag against the mechanism and the connection, and returns
/// what the `c=` attribute of its final message must contain.
pub(crate) fn check_binding(
    mechanism: Mechanism,
    first: &ClientFirst,
    connection: &ChannelBinding,
) -> Result<Vec<u8>, ScramFailure> {
    let plus = mechanism == Mechanism::ScramSha256Plus;
    let channel = match &first.flag {
        BindingFlag::Unsupported if !plus => &[][..],
        // RFC 5802 §6: -PLUS was advertised, so this is a downgrade attack.
        BindingFlag::NotOffered if !plus && has_binding(connection) => return Err(ScramFailure::Binding),
        BindingFlag::NotOffered if !plus => &[],
        BindingFlag::Used(name) if plus => bytes_of(connection, name).ok_or(ScramFailure::Binding)?,
        // RFC 5802 §6: the flag must be "p" with -PLUS and must not be without.
        BindingFlag::Unsupported | BindingFlag::NotOffered | BindingFlag::Used(_) => {
            return Err(ScramFailure::Malformed);
        }
    };
    Ok([first.gs2_header.as_bytes(), channel].concat())
}

fn bytes_of<'a>(connection: &'a ChannelBinding, name: &str) -> Option<&'a [u8]> {
    match name {
        "tls-exporter" => connection.tls_exporter.as_deref(),
        "tls-server-end-point" => connection.tls_server_end_point.as_deref(),
        _ => None,
    }
}

/// A verifier that the client may match, with its number if it is an app password.
pub(crate) type Candidate = (Option<AppPasswordNumber>, ScramVerifier);

/// An exchange after the server's first message.
#[derive(Debug)]
pub(crate) struct ScramServer {
    /// All have the salt that was sent to the client.
    candidates: Vec<Candidate>,
    /// The client's and the server's part.
    nonce: String,
    expected_binding: Vec<u8>,
    first_bare: String,
    server_first: String,
}

impl ScramServer {
    /// Starts with the `chosen` verifier, plus those of the user's `others` that share its salt.
    pub(crate) fn new(
        first: &ClientFirst,
        expected_binding: Vec<u8>,
        chosen: Candidate,
        others: Vec<Candidate>,
        nonce: &ServerNonce,
    ) -> Self {
        let verifier = &chosen.1;
        let nonce = format!("{}{}", first.nonce, nonce.0);
        let salt = STANDARD.encode(&verifier.salt);
        let server_first = format!("r={nonce},s={salt},i={}", verifier.iterations);
        let mut candidates = others;
        candidates.retain(|(_, other)| other.has_salt_of(verifier));
        candidates.push(chosen);
        Self { candidates, nonce, expected_binding, first_bare: first.bare.clone(), server_first }
    }

    /// Returns the server-first-message.
    pub(crate) fn challenge(&self) -> &[u8] {
        self.server_first.as_bytes()
    }

    /// Checks the client-final-message. Returns the server-final-message and the app password that was used, if any.
    pub(crate) fn finish(
        &self,
        message: &[u8],
    ) -> Result<(Vec<u8>, Option<AppPasswordNumber>), ScramFailure> {
        let last = ClientFinal::parse(message).ok_or(ScramFailure::Malformed)?;
        if last.nonce != self.nonce {
            return Err(ScramFailure::Malformed);
        }
        if verify_slices_are_equal(&last.binding, &self.expected_binding).is_err() {
            return Err(ScramFailure::Binding);
        }
        let auth_message = format!("{},{},{}", self.first_bare, self.server_first, last.without_proof);
        let matches_proof =
            |(_, verifier): &&Candidate| is_proven(verifier, last.proof, auth_message.as_bytes());
        let proven = self.candidates.iter().find(matches_proof);
        let (app_password, verifier) = proven.ok_or(ScramFailure::ExternalCredential)?;
        let server_signature = hmac_sha256(&verifier.server_key, auth_message.as_bytes());
        let last = format!("v={}", STANDARD.encode(server_signature));
        Ok((last.into_bytes(), *app_password))
    }
}

fn is_proven(verifier: &ScramVerifier, proof: [u8; 32], auth_message: &[u8]) -> bool {
    let client_signature = hmac_sha256(&verifier.stored_key, auth_message);
    let mut client_key = proof;
    client_key.iter_mut().zip(client_signature).for_each(|(key, signature)| *key ^= signature);
    verify_slices_are_equal(&sha256(&client_key), &verifier.stored_key).is_ok()
}
