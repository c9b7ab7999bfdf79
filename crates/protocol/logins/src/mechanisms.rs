//! Decides which SASL mechanisms a client is offered.

use std::sync::Arc;

use listener::{Client, Protection};
use sasl::Mechanism;

use crate::options::LoginOptions;

/// The features that all storage nodes support. Each level includes the previous ones.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum StorageLevel {
    /// The features of the first release.
    First,
    /// Sort, thread and annotation queries, and passwordless logins.
    Queries,
    /// Shared and virtual mailboxes, and all remaining IMAP features.
    Sharing,
    /// Everything that this version uses, including Sieve scripts.
    Newest,
}

/// Reports which features all storage nodes currently support.
pub type StorageLevelSignal = Arc<dyn Fn() -> StorageLevel + Send + Sync>;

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
    pub fn offered(
        options: &LoginOptions,
        client: &Client,
        protection: &Protection,
        storage: StorageLevel,
    ) -> Self {
        let binding = &protection.binding;
        // Storage nodes of the first release support no passwordless mechanism.
        let knows_all = storage >= StorageLevel::Queries;
        Self {
            passwords: protection.encrypted || (options.plaintext_on_loopback && client.is_local),
            channel_binding: binding.tls_exporter.is_some() || binding.tls_server_end_point.is_some(),
            access_tokens: options.access_tokens && knows_all,
            certificate: protection.certificate.is_some() && knows_all,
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
        let offered = all.into_iter().filter(move |(_, offered)| self.passwords && *offered);
        offered.map(|(mechanism, _)| mechanism)
    }

    /// Returns the names of the advertised mechanisms, which may be fewer than those accepted.
    #[must_use]
    pub fn announced(self, options: &LoginOptions) -> Vec<&'static str> {
        let is_scram = |one: &Mechanism| matches!(one, Mechanism::ScramSha256 | Mechanism::ScramSha256Plus);
        let announced = self.iter().filter(|one| options.announces_scram() || !is_scram(one));
        announced.map(Mechanism::as_str).collect()
    }

    /// Returns whether `mechanism` is offered.
    #[must_use]
    pub fn has(self, mechanism: Mechanism) -> bool {
        self.iter().any(|offered| offered == mechanism)
    }
}

#[cfg(test)]
mod tests {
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
            names(Mechanisms::offered(options, &client(address), &protection, StorageLevel::Newest))
        };
        assert_eq!(offered(&options, "127.0.0.1"), "");
        options.plaintext_on_loopback = true;
        assert_eq!(offered(&options, "127.0.0.1"), "PLAIN LOGIN SCRAM-SHA-256 OAUTHBEARER XOAUTH2");
        assert_eq!(offered(&options, "192.0.2.1"), "");
    }

    /// RFC 7628 §3, RFC 4422 appendix A: offered only if the credentials can be verified.
    #[test]
    fn passwordless_mechanisms_need_storage_support() {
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
        let offered = |access_tokens, storage| {
            let options = LoginOptions { access_tokens, ..LoginOptions::default() };
            names(Mechanisms::offered(&options, &client("192.0.2.1"), &protection, storage))
        };
        let by_password = "PLAIN LOGIN SCRAM-SHA-256 SCRAM-SHA-256-PLUS";
        assert_eq!(offered(true, StorageLevel::First), by_password);
        for storage in [StorageLevel::Queries, StorageLevel::Sharing, StorageLevel::Newest] {
            assert_eq!(offered(false, storage), format!("{by_password} EXTERNAL"));
            let all = format!("{by_password} OAUTHBEARER XOAUTH2 EXTERNAL");
            assert_eq!(offered(true, storage), all);
        }
    }
}
