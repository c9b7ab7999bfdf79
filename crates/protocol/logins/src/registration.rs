//! Keeps a session registered: holds its lease and handles notices from the session registry.

use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::{FutureExt, Stream, StreamExt, stream};
use mailstore::StoreError;
use mailstore::ports::{Authentication, SessionNotice};

use crate::session::StorageSession;

/// Delay before reconnecting to the registry after losing its leader.
const RESUME_WAIT: Duration = Duration::from_secs(1);

/// Resolves to the reason when a session is terminated externally. It is fused, so polling it again is harmless.
pub type SessionEnd = BoxFuture<'static, &'static str>;

/// Keeps a session registered and its token valid, across storage node failures, for as long as the future is polled.
/// It resolves when the session is kicked, or its account is suspended, removed or has its password changed.
pub fn session_end(authentication: Arc<dyn Authentication>, session: Arc<StorageSession>) -> SessionEnd {
    registered(authentication, session).fuse().boxed()
}

/// Waits until the session is terminated; pends forever if there is none. Cancel-safe.
pub async fn ended(session_end: &mut Option<SessionEnd>) -> &'static str {
    match session_end {
        Some(end) => end.await,
        None => std::future::pending().await,
    }
}

/// A session that the registry refuses is over. If the registry is unreachable, this retries while the session
/// continues.
async fn registered(authentication: Arc<dyn Authentication>, session: Arc<StorageSession>) -> &'static str {
    let of_login = stream::poll_fn(|context| match &mut *session.subscription.lock() {
        Some(subscription) => subscription.poll_next_unpin(context),
        None => Poll::Ready(None),
    });
    if let Some(reason) = follow(of_login, &session).await {
        return reason;
    }
    if session.take_subscription().is_some() {
        tokio::time::sleep(RESUME_WAIT).await;
    }
    loop {
        let caller = session.caller();
        match authentication.session_notices(&caller).await {
            Ok(notices) => {
                if let Some(reason) = follow(notices, &session).await {
                    return reason;
                }
            }
            Err(StoreError::Unauthorized | StoreError::Rejected(_)) => return "Session is over",
            Err(error) => tracing::debug!(%error, "failed to reach the session registry; retrying"),
        }
        tokio::time::sleep(RESUME_WAIT).await;
    }
}

/// Handles notices until they end. Returns the reason if the session has ended too.
async fn follow(
    mut notices: impl Stream<Item = SessionNotice> + Unpin,
    session: &StorageSession,
) -> Option<&'static str> {
    loop {
        match notices.next().await? {
            SessionNotice::TokenRenewed(token) => session.renew_token(token),
            SessionNotice::Ended(reason) => return Some(reason),
        }
    }
}
