//! The check of a user's state in their identity source, which every kind of credential passes.

use mailstore::StoreError;
use mailstore::account::Account;
use mailstore::address::Address;
use mailstore::login::{LoginRule, Protocols};
use mailstore::ports::{LoginFailure, LoginRequest};
use sasl::{IdentityQuery, UserProfile};

use super::admission::refusal;
use crate::provisioning::Provisioner;

/// Builds the identity source query for a user who logs in.
pub(super) fn identity_query(request: &LoginRequest, name: &Address) -> IdentityQuery {
    IdentityQuery {
        name: name.clone(),
        protocol: request.protocol,
        secure: request.secure,
        bypasses_cache: false,
    }
}

/// Returns whether an error is a temporary failure of the login, which the router must not retry.
pub(super) fn is_temporary(error: &StoreError) -> bool {
    matches!(error, StoreError::SourceUnavailable(_))
}

/// Applies a source's restrictions. `has_bound` says that the source itself has accepted the password.
pub(super) fn check_profile(
    request: &LoginRequest,
    profile: &UserProfile,
    has_bound: bool,
) -> Result<(), LoginFailure> {
    let restrictions = &profile.restrictions;
    let bind_only_by = if has_bound { None } else { restrictions.bind_only_by.as_ref() };
    if let Some(field) = restrictions.locked_by.as_ref().or(bind_only_by) {
        tracing::info!(user = %profile.address, field, "refused a login that the identity source forbids");
        return Err(refusal(request));
    }
    if request.protocol == Protocols::PASSWORD_CHANGE {
        // The source decides this user's password, so a local one would have no effect.
        return Err(LoginFailure::Forbidden(LoginRule::Protocol));
    }
    restrictions.rules.check(request.protocol, request.peer).map_err(LoginFailure::Forbidden)
}

/// Looks up the owner of a locally led account and applies their restrictions, for a login without their password.
pub(super) async fn check_account(
    provisioner: &Provisioner,
    request: &LoginRequest,
    account: &Account,
) -> Result<Result<(), LoginFailure>, StoreError> {
    let query = identity_query(request, &account.address);
    let Some(known) = provisioner.look_up_in_sources(&query, Some(account)).await? else {
        let is_gone = account.credentials.source_link().is_some();
        return Ok(if is_gone { Err(refusal(request)) } else { Ok(()) });
    };
    let Some(profile) = known.profile else {
        return Ok(Ok(()));
    };
    if profile.conflicts_with(account) {
        return Err(provisioner.report_other_user(account));
    }
    provisioner.sync(account, &profile).await?;
    Ok(check_profile(request, &profile, false))
}

/// Returns whether the name in a token or certificate may stand for the user whom a source found by it. A filter such as
/// `(uid=%n)` ignores the domain, but the holder of `jdoe@example.net` is not `jdoe@example.org`.
pub(super) fn identifies(name: &Address, profile: &UserProfile) -> bool {
    name.domain().is_none() || name.domain() == profile.address.domain() || profile.aliases.contains(name)
}
