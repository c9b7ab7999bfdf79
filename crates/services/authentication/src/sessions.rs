//! The life of a session after its login: notices, token renewal, and registration with the account's next leader.

use std::time::Duration;

use account_store::{Entitlement, Master, SessionShare};
use bytes::Bytes;
use futures::StreamExt;
use futures::future::BoxFuture;
use mailstore::ports::{BoxStream, Caller, SessionInfo, SessionNotice};
use mailstore::{Rejection, StoreError};
use sasl::SessionClaims;
use tokio_util::sync::CancellationToken;

use crate::authenticator::Authenticator;
use crate::login_account::LoginAccount;

/// Interval at which each token is renewed, well before it expires. The shares of the sessions take turns.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(240);
/// Interval between sweeps for sessions without a subscriber to their notices.
const EXPIRY_INTERVAL: Duration = Duration::from_secs(60);

impl Authenticator {
    /// Subscribes to the notices of the caller's session, and registers it again if another leader admitted it.
    pub fn notices<'a>(
        &'a self,
        caller: &'a Caller,
    ) -> BoxFuture<'a, Result<BoxStream<SessionNotice>, StoreError>> {
        Box::pin(async move {
            let claims = self.store.authorise_own_session(caller)?;
            let registered = if self.store.sessions().contains(caller.session) {
                None
            } else {
                Some(self.register_again(caller, claims.clone()).await?)
            };
            let notices = self.store.sessions().notices(caller.session);
            let notices = notices.ok_or(StoreError::Unauthorized)?;
            // Changes from here on notify the session. Before this point the account may have moved without closing any
            // stream, or its password may have changed while the login was checked.
            let found = self.session_account(&claims).await?;
            let newest = found.as_ref().map(|found| found.account.credentials_version);
            let newest = newest.unwrap_or(claims.credentials_version);
            if let Some(found) = &found {
                self.store.sessions().follow_standing(caller.actor, &found.standing());
            }
            // Each of the previous leaders may have been about to renew the token. It must not expire during a series of
            // leader changes.
            let renewed = registered.map(|(info, entitlement)| {
                let entitlement = Entitlement { credentials_version: newest, ..entitlement };
                SessionNotice::TokenRenewed(self.mint_token(&info, &entitlement))
            });
            Ok(futures::stream::iter(renewed).chain(notices).boxed())
        })
    }

    /// Ends the caller's session.
    pub fn end_session(&self, caller: &Caller) -> Result<(), StoreError> {
        self.store.authorise_own_session(caller)?;
        self.store.sessions().end(caller.session);
        Ok(())
    }

    /// Renews tokens and drops abandoned sessions until `stop` is cancelled.
    pub fn maintain_sessions<'a>(&'a self, stop: &'a CancellationToken) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let mut renewal = tokio::time::interval(RENEWAL_INTERVAL / u32::from(SessionShare::COUNT));
            let mut shares = SessionShare::all().cycle();
            let mut expiry = tokio::time::interval(EXPIRY_INTERVAL);
            expiry.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Skip);
            loop {
                // All branches are cancel-safe.
                tokio::select! {
                    biased;
                    () = stop.cancelled() => return,
                    due = renewal.tick() => {
                        // After a long pause of the machine, one round makes up for all that were missed.
                        if due.elapsed() > RENEWAL_INTERVAL * 2 {
                            renewal.reset_at(due + due.elapsed().saturating_sub(RENEWAL_INTERVAL));
                        }
                        if let Some(share) = shares.next() {
                            self.renew_tokens(share).await;
                        }
                    }
                    _ = expiry.tick() => self.store.sessions().expire(),
                }
            }
        })
    }

    /// Renews the token of every session in a share.
    pub async fn renew_tokens(&self, share: SessionShare) {
        let mint = |info: &SessionInfo, entitlement: &Entitlement| self.mint_token(info, entitlement);
        let mut after = None;
        while let Some(last) = self.store.sessions().renew(share, after, mint) {
            after = Some(last);
            // Signing is CPU-bound, so let other tasks run.
            tokio::task::yield_now().await;
        }
    }

    /// Returns a token for a session.
    pub(crate) fn mint_token(&self, info: &SessionInfo, entitlement: &Entitlement) -> Bytes {
        let submits = self.options.submission_users.contains(&info.address);
        self.store.tokens().mint(info, entitlement, submits, self.store.steady_now())
    }

    /// Returns the account of a session. A passthrough user may have none.
    async fn session_account(&self, claims: &SessionClaims) -> Result<Option<LoginAccount>, StoreError> {
        match self.store.read_account(claims.account, LoginAccount::read).await {
            Err(StoreError::Rejected(Rejection::NoSuchAccount)) if claims.passthrough.is_some() => Ok(None),
            found => found.map(Some),
        }
    }

    /// Registers a session taken over from another leader. Its token proves the login and carries the client's address.
    /// Limits on new sessions do not apply.
    async fn register_again(
        &self,
        caller: &Caller,
        claims: SessionClaims,
    ) -> Result<(SessionInfo, Entitlement), StoreError> {
        let found = self.session_account(&claims).await?;
        if let Some(Err(ending)) = found.as_ref().map(|found| found.standing().check(claims.held())) {
            tracing::info!(account = %caller.actor, ?ending, "ending a session that was revoked while it was between two leaders");
            self.store.sessions().end(caller.session);
            return Err(StoreError::Unauthorized);
        }
        let credentials_version = match &found {
            Some(found) => found.account.credentials_version,
            None => claims.credentials_version,
        };
        let elsewhere = claims.passthrough;
        let address = found.map(|found| found.account.address);
        let address = address.or(elsewhere.as_ref().map(|elsewhere| elsewhere.address.clone()));
        let info = SessionInfo {
            session: caller.session,
            account: caller.actor,
            address: address.ok_or(StoreError::Unauthorized)?,
            protocol: claims.protocol,
            peer: claims.peer,
            proxy: caller.presenter.to_string(),
            since: self.store.steady_now(),
            backend: elsewhere.map(|elsewhere| elsewhere.server),
            master: claims.master.clone(),
        };
        let entitlement = Entitlement {
            credentials_version,
            master: claims.master.map(|address| Master { address, version: claims.master_version }),
            app_password: claims.app_password,
        };
        self.store
            .sessions()
            .register_again(info.clone(), entitlement.clone())
            .map_err(|_| StoreError::Overloaded)?;
        // This follows the registration, so that a concurrent kick is either remembered by now or finds the session.
        if self.store.sessions().was_kicked(caller.actor, caller.session, claims.issued) {
            tracing::info!(account = %caller.actor, "ending a session that was kicked while it was between two leaders");
            self.store.sessions().end(caller.session);
            return Err(StoreError::Unauthorized);
        }
        if info.master.is_some() {
            self.master_admitted.notify_one();
        }
        // The user authenticated from this address, so failures by others must not lock them out of it.
        self.guard.record_known_address(&info.address, &info.peer);
        Ok((info, entitlement))
    }
}
