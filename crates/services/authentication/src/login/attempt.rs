//! Counts a login in the history of its account, with the real reason of a failure.

use std::net::IpAddr;
use std::sync::Arc;

use account_store::{AccountStore, tables};
use mailstore::AccountId;
use mailstore::account::AccountState;
use mailstore::login::{LoginRule, Protocols};
use mailstore::ports::{Caller, LoginFailure, LoginRequest, SaslOutcome};
use mailstore::support::{Actor, HistoryItem, HistoryKind, clipped};

pub(super) struct Attempt {
    /// The account that has the login name.
    account: Option<AccountId>,
    protocol: &'static str,
    peer: IpAddr,
    program: Option<Arc<String>>,
}

impl Attempt {
    pub(super) fn new(account: Option<AccountId>, request: &LoginRequest) -> Self {
        Self {
            account,
            protocol: request.protocol,
            peer: request.peer,
            program: request.program.clone(),
        }
    }

    pub(super) async fn count(&self, store: &AccountStore, outcome: &SaslOutcome) {
        match (outcome, self.account) {
            (SaslOutcome::Success { login, .. }, _) => {
                if self.protocol == Protocols::SUBMISSION {
                    store.record_sender(login, self.peer);
                }
                if let Ok(by) = store.attribution_of(&Caller {
                    program: self.program.clone(),
                    ..login.caller()
                }) {
                    store.tally(
                        login.account,
                        HistoryItem {
                            actor: by.actor,
                            ..HistoryKind::Login.into()
                        },
                    );
                }
            }
            (SaslOutcome::Failure(failure), Some(account)) if store.history_retention().is_some() => {
                let Ok(found) = store.read_account(account, tables::account).await else {
                    return;
                };
                let actor = Actor {
                    protocol: self.protocol.to_owned(),
                    address: self.peer.to_string(),
                    program: self
                        .program
                        .as_ref()
                        .map(|program| clipped(program))
                        .unwrap_or_default(),
                    ..Actor::default()
                };
                let item = HistoryItem {
                    actor: Some(actor),
                    ..HistoryKind::LoginFailed.into()
                };
                store.tally(account, item.with_detail(reason(*failure, found.state)));
            }
            _ => {}
        }
    }
}

fn reason(failure: LoginFailure, state: AccountState) -> &'static str {
    match failure {
        _ if state == AccountState::Suspended => "suspended",
        _ if state != AccountState::Active => "removed",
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
