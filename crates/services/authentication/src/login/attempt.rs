//! Counts a login in the history of its account, under whatever name it was made, with the real reason of a failure.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use account_store::{AccountStore, tables};
use mailstore::account::AccountState;
use mailstore::address::{Address, AddressState};
use mailstore::login::{LoginRule, Protocols};
use mailstore::ports::{Caller, LoginFailure, LoginRequest, SaslOutcome};
use mailstore::support::{Actor, HistoryItem, HistoryKind, clipped};
use mailstore::{AccountId, StoreError};
use parking_lot::Mutex;

/// How long a failure waits for another group to count it.
const OTHER_GROUP_WAIT_MAX: Duration = Duration::from_secs(1);

pub(super) struct Attempt {
    /// The account that has the login name.
    account: Option<AccountId>,
    user: String,
    protocol: &'static str,
    peer: IpAddr,
    program: Option<Arc<String>>,
    pub(super) findings: Arc<Mutex<Findings>>,
}

/// What an exchange finds out, and must not tell the client.
#[derive(Clone, Default)]
pub(super) struct Findings {
    /// The address of the user whom an identity source knows by the login name, if no account here has both.
    pub(super) owner: Option<Address>,
    /// Whether the password was right, but the source forbids the login.
    pub(super) is_locked: bool,
}

impl Attempt {
    pub(super) fn new(account: Option<AccountId>, request: &LoginRequest) -> Self {
        Self {
            account,
            user: request.user.clone(),
            protocol: request.protocol,
            peer: request.peer,
            program: request.program.clone(),
            findings: Arc::default(),
        }
    }

    pub(super) async fn count(&self, store: &AccountStore, outcome: &SaslOutcome) {
        match outcome {
            SaslOutcome::Success { login, .. } => {
                if self.protocol == Protocols::SUBMISSION {
                    store.record_sender(login, self.peer);
                }
                if let Ok(by) =
                    store.attribution_of(&Caller { program: self.program.clone(), ..login.caller() })
                {
                    store.tally(login.account, HistoryItem { actor: by.actor, ..HistoryKind::Login.into() });
                }
            }
            SaslOutcome::Failure(failure) if store.history_retention().is_some() => {
                if let Err(error) = self.count_failure(store, *failure).await {
                    tracing::debug!(%error, "failed to count a failed login in the history");
                }
            }
            _ => {}
        }
    }

    async fn count_failure(&self, store: &AccountStore, failure: LoginFailure) -> Result<(), StoreError> {
        let findings = self.findings.lock().clone();
        let reason = if findings.is_locked { "locked by the identity source" } else { reason(failure) };
        if findings.owner.is_none()
            && let Some(account) = self.account
        {
            return count_failed_login(store, account, self.item(reason)).await;
        }
        // A throttled client must not cause lookups.
        if matches!(failure, LoginFailure::Limited(_)) {
            return Ok(());
        }
        let counted = self.count_under_other_name(store, findings.owner, reason);
        let counted = tokio::time::timeout(OTHER_GROUP_WAIT_MAX, counted).await;
        counted.unwrap_or(Err(StoreError::unavailable("the account's group does not respond")))
    }

    /// Finds the account that the identity source has named, or else the one with the login name as an alias.
    async fn count_under_other_name(
        &self,
        store: &AccountStore,
        owner: Option<Address>,
        reason: &str,
    ) -> Result<(), StoreError> {
        let router = store.router()?;
        let (state, reason) = match owner {
            Some(_) => (AddressState::Active, reason),
            None => (AddressState::Alias, "an alias is no login name"),
        };
        let item = &self.item(reason);
        for address in Address::candidates(owner.as_ref().map_or(&*self.user, Address::as_str)) {
            if let Some(record) = router.address_record(&address).await?
                && record.state == state
            {
                let account = record.account;
                let counted = router.at_leader(account, |node| async move {
                    node.record_failed_login(account, item.clone()).await
                });
                return counted.await;
            }
        }
        Ok(())
    }

    fn item(&self, reason: &str) -> HistoryItem {
        let actor = Actor {
            protocol: self.protocol.to_owned(),
            address: self.peer.to_string(),
            program: self.program.as_ref().map(|program| clipped(program)).unwrap_or_default(),
            ..Actor::default()
        };
        let item = HistoryItem { actor: Some(actor), ..HistoryKind::LoginFailed.into() };
        item.with_detail(reason)
    }
}

/// Counts a failed login to an account that this node leads. The account's state is the first reason, if it is one.
pub async fn count_failed_login(
    store: &AccountStore,
    account: AccountId,
    item: HistoryItem,
) -> Result<(), StoreError> {
    let item = match store.read_account(account, tables::account).await?.state {
        AccountState::Active => item,
        AccountState::Suspended => item.with_detail("suspended"),
        AccountState::Removed { .. } => item.with_detail("removed"),
    };
    store.tally(account, item);
    Ok(())
}

fn reason(failure: LoginFailure) -> &'static str {
    match failure {
        LoginFailure::Credentials => "wrong password",
        LoginFailure::Limited(_) => "throttled",
        LoginFailure::TooManySessions(_) => "too many sessions",
        LoginFailure::Forbidden(LoginRule::Network) => "network not allowed",
        LoginFailure::Forbidden(LoginRule::Protocol | LoginRule::Backend) => "protocol not allowed",
        LoginFailure::AccessToken(_) => "access token refused",
        LoginFailure::Certificate => "certificate refused",
        LoginFailure::Malformed | LoginFailure::Mechanism | LoginFailure::Cancelled => "not completed",
        LoginFailure::Unavailable => "temporary failure",
    }
}
