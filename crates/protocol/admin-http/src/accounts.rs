//! Accounts, their quotas and their aliases.

use std::sync::Arc;

use admin_access::{Guard, UnhostedDomains};
use axum::Json;
use axum::extract::{Path, State};
use axum::http::header::LOCATION;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{AppendHeaders, IntoResponse};
use mailstore::account::AccountState;
use mailstore::address::Address;
use mailstore::forwarding::ForwardingError;
use mailstore::login::LoginRules;
use mailstore::ports::{AccountAdd, AccountSelector, Administration, SharedAccountAdd, TenantAdministration};
use mailstore::query::AccountInfo;
use mailstore::time::Timestamp;
use mailstore::{Rejection, StoreError};
use serde::Deserialize;
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::routes;

use crate::callers::Admin;
use crate::credentials::check_strength;
use crate::input::{self, AccountPath, Body, object};
use crate::members;
use crate::problem::Problem;
use crate::recency::Recency;
use crate::role::Shared;
use crate::routes::Routes;
use crate::tickets::has_ticket;
use crate::views::{Account, Quota, Time};

const KEY_BYTES_MAX: usize = 255;

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewAccount {
    #[schema(example = "anna@example.org")]
    address: String,
    #[schema(format = Password, example = "correct horse battery")]
    password: Option<String>,
    /// In place of `password`: a hash in Dovecot or crypt(3) format.
    password_hash: Option<String>,
    /// In place of a password: accounts of the same domain whose users work in this one, and may send as it. It needs a recent login.
    #[serde(default)]
    #[schema(max_items = 100)]
    members: Vec<String>,
    /// Replaces all defaults of the domain and the site.
    #[serde(default, deserialize_with = "object")]
    quota: Option<Quota>,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewAddress {
    #[schema(example = "anna.berg@example.org")]
    address: String,
    /// In another domain, keeps the aliases outside it and the grants to `anyone` and to domains, which otherwise prevent the
    /// rename. The token needs the domains of all aliases.
    #[serde(default)]
    keep_aliases: bool,
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Path)]
pub(crate) struct AliasPath {
    /// The account's login address or id.
    #[param(example = "anna@example.org")]
    account: String,
    /// An address, or `*@DOMAIN` for all unknown addresses of a domain.
    #[param(example = "sales@example.org")]
    alias: String,
}

/// Returns an account that has not been removed.
pub(crate) async fn existing(ports: &Guard, account: &AccountSelector) -> Result<AccountInfo, Problem> {
    unless_removed(ports.account_show(account).await?)
}

/// Fails for a removed account and a team address. Any other error is left to the change itself, so that the audit log names that.
pub(crate) async fn changeable(ports: &Guard, account: AccountSelector) -> Result<AccountSelector, Problem> {
    if let Ok(info) = ports.account_show(&account).await {
        unless_removed(info)?;
    }
    Ok(account)
}

fn unless_removed(info: AccountInfo) -> Result<AccountInfo, Problem> {
    if info.account.is_team() {
        return Err(Rejection::from(ForwardingError::IsTeam).into());
    }
    let AccountState::Removed { purge_after } = info.account.state else {
        return Ok(info);
    };
    if purge_after == Timestamp(0) {
        return Err(removed("the account is being purged").because("being_purged"));
    }
    let end = Time::from(purge_after).0;
    Err(removed(format!("the account was removed; the end of its retention period is {end}"))
        .with_values([end]))
}

fn removed(detail: impl Into<String>) -> Problem {
    Problem::new(StatusCode::NOT_FOUND, "account_removed", detail)
}

/// Returns the header that names the domain which a new address has made hosted.
pub(crate) async fn hosted_header(
    unhosted: UnhostedDomains,
    ports: &Guard,
) -> AppendHeaders<Vec<(&'static str, String)>> {
    let names = unhosted.now_hosted(ports).await;
    AppendHeaders(names.iter().map(|name| ("facteur-hosted-domain", name.to_string())).collect())
}

fn idempotency_key(headers: &HeaderMap) -> Result<Option<String>, Problem> {
    let parse = |value: &axum::http::HeaderValue| {
        let key = value.to_str().ok().filter(|key| (1..=KEY_BYTES_MAX).contains(&key.len()));
        key.map(str::to_owned).ok_or_else(|| {
            Problem::invalid(format!("`Idempotency-Key` must have 1 to {KEY_BYTES_MAX} ASCII characters"))
        })
    };
    headers.get("Idempotency-Key").map(parse).transpose()
}

pub(crate) fn routes() -> Routes {
    Routes::new()
        .routes(routes!(create_account))
        .routes(routes!(get_account, delete_account))
        .routes(routes!(suspend_account))
        .routes(routes!(resume_account))
        .routes(routes!(restore_account))
        .routes(routes!(purge_account))
        .routes(routes!(rename_account))
        .routes(routes!(update_quota))
        .routes(routes!(add_alias, delete_alias))
}

/// Create an account
#[utoipa::path(post, path = "/v1/accounts", tag = "accounts", request_body = NewAccount,
    params(("Idempotency-Key" = Option<String>, Header, nullable = false,
        description = "A request with the address and key of an earlier one returns that account and changes nothing.")),
    responses((status = 201, description = "The account.", body = Account)))]
async fn create_account(
    State(shared): State<Arc<Shared>>,
    Admin(ports): Admin,
    recency: Recency,
    headers: HeaderMap,
    Body(new): Body<NewAccount>,
) -> Result<impl IntoResponse, Problem> {
    let address = input::new_address("address", &new.address)?;
    if let Some(typed) = &new.password
        && has_ticket(&headers)
    {
        check_strength(typed, Some(&address))?;
    }
    let limits = new.quota.map(|quota| quota.change().map(|change| change.limits)).transpose()?;
    let idempotency_key = idempotency_key(&headers)?;
    // A repetition waits for the request that it repeats.
    let _lock = shared.locks.lock(address.clone()).await;
    let unhosted = UnhostedDomains::of(&[&address], &ports).await;
    let id = if new.members.is_empty() {
        let add = AccountAdd {
            address,
            secret: input::secret(new.password, new.password_hash)?,
            limits,
            login_rules: LoginRules::default(),
            idempotency_key,
        };
        ports.account_add(add).await?
    } else {
        if new.password.is_some() || new.password_hash.is_some() {
            return Err(Problem::invalid("give either a password or `members`"));
        }
        recency.require()?;
        let add = SharedAccountAdd {
            address,
            members: members::addresses("members", &new.members)?,
            limits,
            idempotency_key,
        };
        ports.shared_account_add(add).await?
    };
    let account = Account::from(ports.account_show(&AccountSelector::Id(id)).await?);
    let hosted = hosted_header(unhosted, &ports).await;
    Ok((StatusCode::CREATED, [(LOCATION, format!("/v1/accounts/{id}"))], hosted, Json(account)))
}

/// Show an account
#[utoipa::path(get, path = "/v1/accounts/{account}", tag = "accounts", params(AccountPath),
    responses((status = 200, description = "The account.", body = Account)))]
async fn get_account(Admin(ports): Admin, Path(path): Path<AccountPath>) -> Result<Json<Account>, Problem> {
    Ok(Json(existing(&ports, &path.selector()?).await?.into()))
}

/// Remove an account
///
/// The account can be restored during the site's retention period, and keeps its addresses until then.
#[utoipa::path(delete, path = "/v1/accounts/{account}", tag = "accounts", params(AccountPath),
    responses((status = 204, description = "The account is removed.")))]
async fn delete_account(Admin(ports): Admin, Path(path): Path<AccountPath>) -> Result<StatusCode, Problem> {
    let account = path.selector()?;
    if ports.account_show(&account).await.is_ok_and(|info| info.account.is_team()) {
        return Err(Rejection::from(ForwardingError::IsTeam).into());
    }
    ports.account_remove(&account, None).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Restore a removed account
#[utoipa::path(post, path = "/v1/accounts/{account}/restore", tag = "accounts", params(AccountPath),
    responses((status = 204, description = "The account is back, or was not removed.")))]
async fn restore_account(Admin(ports): Admin, Path(path): Path<AccountPath>) -> Result<StatusCode, Problem> {
    let account = path.selector()?;
    match ports.account_restore(&account).await {
        // The request is repeated, or the retention period is over.
        Err(StoreError::Rejected(Rejection::AccountState | Rejection::NoSuchAccount)) => {
            let info = ports.account_show(&account).await?;
            if matches!(info.account.state, AccountState::Removed { .. }) && !info.account.is_team() {
                let detail = "the account was removed, and its retention period is over";
                return Err(removed(detail).because("retention_over"));
            }
            unless_removed(info)?;
        }
        restored => restored?,
    }
    Ok(StatusCode::NO_CONTENT)
}

/// Purge a removed account before its retention period ends
///
/// The account's addresses are free at once, and its mail cannot be restored. Only a site administrator may do this.
#[utoipa::path(post, path = "/v1/accounts/{account}/purge", tag = "accounts", params(AccountPath),
    responses((status = 204, description = "The account is gone.")))]
async fn purge_account(Admin(ports): Admin, Path(path): Path<AccountPath>) -> Result<StatusCode, Problem> {
    match ports.account_purge(&path.selector()?).await {
        Err(StoreError::Rejected(Rejection::AccountState)) => {
            Err(Problem::new(StatusCode::CONFLICT, "conflict", "the account is not removed"))
        }
        purged => Ok(purged.map(|()| StatusCode::NO_CONTENT)?),
    }
}

/// Suspend an account and end its sessions
#[utoipa::path(post, path = "/v1/accounts/{account}/suspend", tag = "accounts", params(AccountPath),
    responses((status = 204, description = "The account is suspended.")))]
async fn suspend_account(Admin(ports): Admin, Path(path): Path<AccountPath>) -> Result<StatusCode, Problem> {
    ports.account_suspend(&path.selector()?, true).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// End the suspension of an account
#[utoipa::path(post, path = "/v1/accounts/{account}/resume", tag = "accounts", params(AccountPath),
    responses((status = 204, description = "The account's own suspension has ended; that of its domain stays.")))]
async fn resume_account(Admin(ports): Admin, Path(path): Path<AccountPath>) -> Result<StatusCode, Problem> {
    ports.account_suspend(&path.selector()?, false).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Change the login address of an account
#[utoipa::path(post, path = "/v1/accounts/{account}/rename", tag = "accounts", params(AccountPath),
    request_body = NewAddress, responses((status = 204, description = "The old address can be assigned again. If an identity source still has it for this user, change it there.")))]
async fn rename_account(
    Admin(ports): Admin,
    Path(path): Path<AccountPath>,
    Body(new): Body<NewAddress>,
) -> Result<impl IntoResponse, Problem> {
    let address = input::new_address("address", &new.address)?;
    let unhosted = UnhostedDomains::of(&[&address], &ports).await;
    ports.account_rename(&path.selector()?, address, new.keep_aliases).await?;
    Ok((StatusCode::NO_CONTENT, hosted_header(unhosted, &ports).await, ()))
}

/// Change the quota of an account
#[utoipa::path(patch, path = "/v1/accounts/{account}/quota", tag = "accounts", params(AccountPath),
    request_body = Quota, responses((status = 200, description = "The new quota.", body = Quota)))]
async fn update_quota(
    Admin(ports): Admin,
    Path(path): Path<AccountPath>,
    Body(quota): Body<Quota>,
) -> Result<Json<Quota>, Problem> {
    let account = AccountSelector::Id(existing(&ports, &path.selector()?).await?.account.id);
    ports.account_set_limits(&account, quota.change()?).await?;
    Ok(Json(ports.account_show(&account).await?.account.limits.into()))
}

/// Add an alias
#[utoipa::path(put, path = "/v1/accounts/{account}/aliases/{alias}", tag = "aliases", params(AliasPath),
    responses((status = 204, description = "The account has the alias.")))]
async fn add_alias(Admin(ports): Admin, Path(path): Path<AliasPath>) -> Result<StatusCode, Problem> {
    let alias = input::new_alias(&path.alias)?;
    let mut account = input::account(&path.account)?;
    // A team address can have aliases too.
    if !ports.account_show(&account).await.is_ok_and(|info| info.account.is_team()) {
        account = changeable(&ports, account).await?;
    }
    ports.alias_add(&account, alias).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Remove an alias
#[utoipa::path(delete, path = "/v1/accounts/{account}/aliases/{alias}", tag = "aliases", params(AliasPath),
    responses((status = 204, description = "The alias is removed.")))]
async fn delete_alias(Admin(ports): Admin, Path(path): Path<AliasPath>) -> Result<StatusCode, Problem> {
    let aliases = ports.account_show(&input::account(&path.account)?).await?.aliases;
    let alias = Address::candidates(&path.alias).into_iter().find(|alias| aliases.contains(alias));
    ports.alias_remove(&alias.ok_or(Rejection::NoSuchAddress)?).await?;
    Ok(StatusCode::NO_CONTENT)
}
