//! Decides which SASL mechanisms a client is offered.

use listener::{Client, Protection};
use sasl::Mechanism;

use crate::options::LoginOptions;

/// The mechanisms that a client may currently use.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Mechanisms {
    /// Passwords may be sent. Otherwise no login is possible at all.
    pub passwords: bool,
    /// SCRAM can be bound to the TLS connection.
    pub channel_binding: bool,
    /// Access tokens may be sent, and the storage can verify them.
    pub access_tokens: bool,
    /// The client has presented a certificate that it may log in with.
    pub certificate: bool,
}

impl Mechanisms {
    /// Returns the mechanisms for a client, given its connection's TLS state.
    #[must_use]
    pub fn offered(options: &LoginOptions, client: &Client, protection: &Protection) -> Self {
        let binding = &protection.binding;
        Self {
            passwords: protection.encrypted || (options.plaintext_on_loopback && client.is_local),
            channel_binding: binding.tls_exporter.is_some() || binding.tls_server_end_point.is_some(),
            access_tokens: options.access_tokens,
            certificate: protection.certificate.is_some(),
        }
    }

    /// Returns the mechanisms in the order in which they are advertised.
    pub fn iter(self) -> impl Iterator<Item = Mechanism> {
        let all = [
            (Mechanism::Plain, true),
            (Mechanism::Login, true),
            (Mechanism::ScramSha256, true),
            (Mechanism::ScramSha256Plus, self.channel_binding),
            (Mechanism::OAuthBearer, self.access_tokens),
            (Mechanism::XOAuth2, self.access_tokens),
            (Mechanism::External, self.certificate),
        ];
        all.into_iter().filter(move |(_, offered)| self.passwords && *offered).map(|(mechanism, _)| mechanism)
    }

    /// Returns the names of the advertised mechanisms, which may be fewer than those accepted.
    #[must_use]
    pub fn announced(self, options: &LoginOptions) -> Vec<&'static str> {
        let is_scram = |one: &Mechanism| matches!(one, Mechanism::ScramSha256 | Mechanism::ScramSha256Plus);
        self.iter().filter(|one| options.announces_scram() || !is_scram(one)).map(Mechanism::as_str).collect()
    }

    /// Returns whether `mechanism` is offered.
    #[must_use]
    pub fn has(self, mechanism: Mechanism) -> bool {
        self.iter().any(|offered| offered == mechanism)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use mailstore::ports::{ChannelBinding, ClientCertificate};

    use super::*;

    fn names(mechanisms: Mechanisms) -> String {
        let names: Vec<_> = mechanisms.iter().map(Mechanism::as_str).collect();
        names.join(" ")
    }

    fn client(address: &str) -> Client {
        listener::Networks::default().client(address.parse().unwrap())
    }

    /// RFC 8314 §4.1: no mechanism is offered before TLS, even if it could be verified.
    #[test]
    fn no_mechanism_is_offered_without_tls() {
        let mut options = LoginOptions { access_tokens: true, ..LoginOptions::default() };
        let offered = |options: &LoginOptions, address| {
            let protection = Protection::default();
            names(Mechanisms::offered(options, &client(address), &protection))
        };
        assert_eq!(offered(&options, "127.0.0.1"), "");
        options.plaintext_on_loopback = true;
        assert_eq!(offered(&options, "127.0.0.1"), "PLAIN LOGIN SCRAM-SHA-256 OAUTHBEARER XOAUTH2");
        assert_eq!(offered(&options, "192.0.2.1"), "");
    }

    /// RFC 7628 §3, RFC 4422 appendix A: offered only if the credentials can be verified.
    #[test]
    fn passwordless_mechanisms_need_their_verifier() {
        let certificate = ClientCertificate {
            chain: Vec::new(),
            signed: "signed".into(),
            scheme: 0,
            signature: "signature".into(),
        };
        let protection = Protection {
            encrypted: true,
            binding: ChannelBinding { tls_exporter: Some("binding".into()), tls_server_end_point: None },
            certificate: Some(Arc::new(certificate)),
            ..Protection::default()
        };
        let offered = |access_tokens| {
            let options = LoginOptions { access_tokens, ..LoginOptions::default() };
            names(Mechanisms::offered(&options, &client("192.0.2.1"), &protection))
        };
        let by_password = "PLAIN LOGIN SCRAM-SHA-256 SCRAM-SHA-256-PLUS";
        assert_eq!(offered(false), format!("{by_password} EXTERNAL"));
        assert_eq!(offered(true), format!("{by_password} OAUTHBEARER XOAUTH2 EXTERNAL"));
    }
}
