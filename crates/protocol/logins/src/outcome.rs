//! Login outcomes: labels for metrics and logs, and human-readable messages.

use listener::Limit;
use mailstore::StoreError;
use mailstore::login::LoginRule;
use mailstore::ports::{AccessTokenFault, LoginFailure, LoginLimit};

/// The outcome of a login.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum LoginOutcome {
    Ok,
    Credentials,
    Throttled,
    Aborted,
    Unavailable,
    Malformed,
    AccessToken(AccessTokenFault),
    Certificate,
    Forbidden(LoginRule),
}

impl From<LoginFailure> for LoginOutcome {
    fn from(failure: LoginFailure) -> Self {
        match failure {
            LoginFailure::Credentials => Self::Credentials,
            LoginFailure::Malformed => Self::Malformed,
            LoginFailure::Limited(_) => Self::Throttled,
            LoginFailure::Cancelled => Self::Aborted,
            LoginFailure::AccessToken(fault) => Self::AccessToken(fault),
            LoginFailure::Certificate => Self::Certificate,
            LoginFailure::Forbidden(rule) => Self::Forbidden(rule),
            // Mechanisms not offered here were refused earlier, so the storage node's settings differ, as during a
            // configuration change.
            LoginFailure::Mechanism | LoginFailure::TooManySessions(_) | LoginFailure::Unavailable => {
                Self::Unavailable
            }
        }
    }
}

impl LoginOutcome {
    /// Returns the label for metrics and the authentication log.
    pub(crate) fn label(self) -> &'static str {
        match self {
            Self::Ok => "ok",
            Self::Credentials => "credentials",
            Self::Throttled => "throttled",
            Self::Aborted => "aborted",
            Self::Unavailable => "unavailable",
            Self::Malformed => "malformed",
            Self::AccessToken(fault) => token_fault(fault),
            Self::Certificate => "certificate",
            Self::Forbidden(LoginRule::Protocol | LoginRule::Backend) => "protocol-forbidden",
            Self::Forbidden(LoginRule::Network) => "network-forbidden",
        }
    }
}

fn token_fault(fault: AccessTokenFault) -> &'static str {
    match fault {
        AccessTokenFault::Malformed => "token-malformed",
        AccessTokenFault::Algorithm => "token-algorithm",
        AccessTokenFault::Key | AccessTokenFault::Signature => "token-key",
        AccessTokenFault::Issuer => "token-issuer",
        AccessTokenFault::Audience => "token-audience",
        AccessTokenFault::Expired => "token-expired",
        AccessTokenFault::NotYetValid => "token-not-yet-valid",
        AccessTokenFault::Scope => "token-scope",
        AccessTokenFault::Inactive => "token-inactive",
        AccessTokenFault::User => "token-user",
        AccessTokenFault::Unspecified => "token-refused",
    }
}

/// Returns whether the failure may be a guess at credentials, of which a connection is allowed only a few.
#[must_use]
pub fn is_guess(failure: LoginFailure) -> bool {
    let outcome = LoginOutcome::from(failure);
    !matches!(outcome, LoginOutcome::Aborted | LoginOutcome::Unavailable)
}

/// Returns the human-readable message for a failed login.
#[must_use]
pub fn explain(failure: LoginFailure) -> &'static str {
    match failure {
        LoginFailure::Credentials => "Wrong name or password",
        LoginFailure::Malformed => "Malformed message for this SASL mechanism",
        LoginFailure::Limited(_) => "Too many attempts, try again later",
        LoginFailure::TooManySessions(LoginLimit::SessionsPerUserAndAddress) => {
            "Too many sessions of this account from here"
        }
        LoginFailure::TooManySessions(_) => "Too many sessions of this account",
        LoginFailure::Cancelled => "Login was cancelled",
        LoginFailure::AccessToken(_) => "Access token is not accepted, get another one",
        LoginFailure::Certificate => "Certificate is not accepted",
        LoginFailure::Forbidden(LoginRule::Protocol) => "This account cannot be used in this way",
        LoginFailure::Forbidden(LoginRule::Network) => "This account cannot be used from here",
        LoginFailure::Forbidden(LoginRule::Backend) => {
            "This account has not moved to this server yet; use IMAP until then"
        }
        LoginFailure::Mechanism | LoginFailure::Unavailable => {
            "Login cannot be checked at present, try again"
        }
    }
}

/// Returns the human-readable message for a connection that is rejected before login.
#[must_use]
pub fn explain_limit(limit: Limit) -> &'static str {
    let of_address = [Limit::ConnectionsBeforeLogin, Limit::ConnectionsBeforeLoginShared];
    if of_address.contains(&limit) {
        "Too many connections from your address wait for a login, try again later"
    } else if limit == Limit::ProxyHeader {
        "No valid PROXY header from the load balancer"
    } else {
        "Too busy, come back later"
    }
}

/// Returns the configurable limit that caused the storage's refusal, if any.
pub(crate) fn limit(failure: LoginFailure) -> Option<Limit> {
    let (LoginFailure::Limited(reached) | LoginFailure::TooManySessions(reached)) = failure else {
        return None;
    };
    match reached {
        LoginLimit::FailuresPerUser => Some(Limit::FailuresPerUser),
        LoginLimit::FailuresPerSharedAddress => Some(Limit::FailuresPerSharedAddress),
        LoginLimit::FailuresPerAddress => Some(Limit::FailuresPerAddress),
        LoginLimit::SessionsPerUserAndAddress => Some(Limit::SessionsPerUserAndAddress),
        LoginLimit::SessionsPerUser => Some(Limit::SessionsPerUser),
        LoginLimit::Sessions | LoginLimit::Unspecified => None,
    }
}

/// Returns whether accepting fewer connections can prevent this error. An outage fails the same share of logins at any rate, so it must
/// not slow down the listener for the other users.
pub(crate) fn is_overload(error: &StoreError) -> bool {
    matches!(error, StoreError::Overloaded)
}

#[cfg(test)]
mod tests {
    use mailstore::error::Outage;

    use super::*;

    #[test]
    fn outage_is_no_overload() {
        assert!(is_overload(&StoreError::Overloaded));
        assert!(!is_overload(&StoreError::Unavailable(Outage::Unreachable)));
    }
}
