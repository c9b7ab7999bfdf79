//! SASL mechanisms that the proxy offers but a storage node does not support.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use imap_server::Proxy;
use mailstore::StoreError;
use mailstore::ports::{
    Authentication, BoxStream, Caller, LoginFailure, LoginRequest, SaslExchange, SaslOutcome, SessionNotice,
};
use testkit::FixedEnvironment;

use crate::support::{Server, local_options, tagged};

/// A storage node that lacks the proxy's settings.
struct Unconfigured;

#[async_trait]
impl Authentication for Unconfigured {
    async fn begin_login(&self, _: LoginRequest) -> Result<Box<dyn SaslExchange>, StoreError> {
        Ok(Box::new(Self))
    }

    async fn session_notices(&self, _: &Caller) -> Result<BoxStream<SessionNotice>, StoreError> {
        Err(StoreError::Unauthorized)
    }

    async fn logout(&self, _: &Caller) {}
}

#[async_trait]
impl SaslExchange for Unconfigured {
    async fn respond(&mut self, _: Bytes) -> Result<SaslOutcome, StoreError> {
        Ok(SaslOutcome::Failure(LoginFailure::Mechanism))
    }
}

/// RFC 5530 §3: the client has done nothing wrong, and may try again.
#[tokio::test(start_paused = true)]
async fn login_fails_temporarily_during_settings_rollout() {
    let server = Server::local();
    let mut options = local_options();
    options.logins.access_tokens = true;
    let mail = Arc::new(server.replicas.router());
    let environment = Arc::new(FixedEnvironment::default());
    let proxy = Proxy::new(options, mail, Arc::new(Unconfigured), environment);
    let server = Server { proxy, ..server };
    let mut peer = server.greeted().await;
    // `user=u`, `auth=Bearer x`
    for _ in 0..5 {
        let reply = peer.command("a", "AUTHENTICATE XOAUTH2 dXNlcj11AWF1dGg9QmVhcmVyIHgBAQ==").await;
        assert!(tagged(&reply).starts_with("a NO [UNAVAILABLE]"), "{reply:?}");
    }
}
