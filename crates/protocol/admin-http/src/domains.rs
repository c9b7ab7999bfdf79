//! Domains, their usage and their removed accounts.

use axum::Json;
use axum::extract::{Path, Query};
use axum::http::StatusCode;
use axum::http::header::LOCATION;
use axum::response::IntoResponse;
use futures::{TryStreamExt, future};
use mailstore::domain::{self, DomainChange, DomainError, DomainField, DomainName, DomainSettings, Hosting};
use mailstore::ports::{AccountLists, TenantAdministration};
use mailstore::sharing::SharingPolicy;
use mailstore::{Rejection, StoreError};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::routes;

use crate::callers::Admin;
use crate::input::{self, Body, DomainPath, Paging, amount, object, present, present_amount};
use crate::problem::Problem;
use crate::routes::Routes;
use crate::views::{Account, Page, Quota};

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct DomainFilter {
    /// The `next` of the previous page.
    after: Option<String>,
    /// Maximum number of items.
    #[param(minimum = 1, maximum = 1000, default = 100)]
    limit: Option<u16>,
    /// Leave out the domains that are unavailable, instead of failing.
    partial: Option<bool>,
    /// Only the `limit` domains with the most accounts, which then are one page. It has a `next` if there are others.
    largest: Option<bool>,
}

/// With whom users may share mailboxes.
#[derive(Clone, Copy, Deserialize, Serialize, ToSchema)]
#[serde(rename_all = "snake_case", try_from = "String")]
enum Sharing {
    Off,
    Domain,
    Anywhere,
}

#[derive(Serialize, ToSchema)]
pub(crate) struct Domain {
    name: String,
    /// The quota of new accounts; `null` takes the site's default.
    default_quota: Quota,
    accounts_max: Option<u64>,
    /// The limit on the sum of its accounts' storage quotas.
    assigned_bytes_max: Option<u64>,
    suspended: bool,
    /// Whether a change of `suspended` or `sharing` has not reached all accounts. Repeating the request finishes it.
    unfinished: bool,
    /// `null` follows the site.
    sharing: Option<Sharing>,
    /// The domain whose accounts receive its mail.
    alias_of: Option<String>,
    /// Whether MTAs deliver its mail here.
    hosted: bool,
    accounts: u64,
    /// The number of team addresses, which `accounts_max` limits separately.
    teams: u64,
    assigned_bytes: u64,
}

#[derive(Serialize, ToSchema)]
pub(crate) struct DomainUsage {
    accounts: u64,
    storage_bytes: u64,
    messages: u64,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewDomain {
    #[schema(example = "example.org")]
    name: String,
    #[serde(default, deserialize_with = "object")]
    default_quota: Option<Quota>,
    #[serde(default, deserialize_with = "amount")]
    accounts_max: Option<u64>,
    #[serde(default, deserialize_with = "amount")]
    assigned_bytes_max: Option<u64>,
    sharing: Option<Sharing>,
    alias_of: Option<String>,
    /// `false` for a domain whose MX has not moved yet.
    #[serde(default, deserialize_with = "present")]
    #[schema(nullable = false)]
    hosted: Option<bool>,
}

/// The settings to change. `null` removes a setting.
#[derive(Default, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct DomainUpdate {
    #[serde(deserialize_with = "object")]
    default_quota: Option<Quota>,
    #[serde(deserialize_with = "present_amount")]
    #[schema(value_type = Option<u64>)]
    accounts_max: Option<Option<u64>>,
    #[serde(deserialize_with = "present_amount")]
    #[schema(value_type = Option<u64>)]
    assigned_bytes_max: Option<Option<u64>>,
    #[serde(deserialize_with = "present")]
    #[schema(nullable = false)]
    suspended: Option<bool>,
    #[serde(deserialize_with = "present")]
    #[schema(value_type = Option<Sharing>)]
    sharing: Option<Option<Sharing>>,
    #[serde(deserialize_with = "present")]
    #[schema(value_type = Option<String>)]
    alias_of: Option<Option<String>>,
    #[serde(deserialize_with = "present")]
    #[schema(nullable = false)]
    hosted: Option<bool>,
}

impl TryFrom<String> for Sharing {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        let policy = SharingPolicy::parse(&text).filter(|policy| policy.as_str() == text);
        policy.map(Self::from).ok_or("expected `off`, `domain` or `anywhere`")
    }
}

impl From<SharingPolicy> for Sharing {
    fn from(policy: SharingPolicy) -> Self {
        match policy {
            SharingPolicy::Off => Self::Off,
            SharingPolicy::Domain => Self::Domain,
            SharingPolicy::Anywhere => Self::Anywhere,
        }
    }
}

impl From<Sharing> for SharingPolicy {
    fn from(sharing: Sharing) -> Self {
        match sharing {
            Sharing::Off => Self::Off,
            Sharing::Domain => Self::Domain,
            Sharing::Anywhere => Self::Anywhere,
        }
    }
}

impl From<domain::Domain> for Domain {
    fn from(domain: domain::Domain) -> Self {
        let settings = domain.settings;
        Self {
            name: domain.name.to_string(),
            default_quota: settings.default_limits.into(),
            accounts_max: settings.accounts_max,
            assigned_bytes_max: settings.assigned_bytes_max,
            suspended: settings.is_suspended,
            unfinished: domain.is_policy_pending,
            sharing: settings.sharing.map(Sharing::from),
            alias_of: settings.alias_of.map(|name| name.to_string()),
            hosted: settings.hosting == Hosting::On,
            accounts: domain.accounts,
            teams: domain.teams,
            assigned_bytes: u64::try_from(domain.assigned_bytes).unwrap_or(u64::MAX),
        }
    }
}

impl DomainUpdate {
    fn change_of(self, name: DomainName) -> Result<DomainChange, Problem> {
        let quota = self.default_quota.unwrap_or_default();
        let given = [
            (DomainField::DefaultStorage, quota.storage_bytes.is_some()),
            (DomainField::DefaultMessages, quota.messages.is_some()),
            (DomainField::DefaultMailboxes, quota.mailboxes.is_some()),
            (DomainField::AccountsMax, self.accounts_max.is_some()),
            (DomainField::AssignedMax, self.assigned_bytes_max.is_some()),
            (DomainField::Suspended, self.suspended.is_some()),
            (DomainField::Sharing, self.sharing.is_some()),
            (DomainField::AliasOf, self.alias_of.is_some()),
            (DomainField::Hosting, self.hosted.is_some()),
        ];
        let alias_of = self.alias_of.flatten().map(|name| input::domain("alias_of", &name));
        let settings = DomainSettings {
            default_limits: quota.change()?.limits,
            accounts_max: self.accounts_max.flatten(),
            assigned_bytes_max: self.assigned_bytes_max.flatten(),
            is_suspended: self.suspended.unwrap_or_default(),
            sharing: self.sharing.flatten().map(SharingPolicy::from),
            alias_of: alias_of.transpose()?,
            hosting: Hosting::switched(self.hosted.unwrap_or(true)),
        };
        let fields = given.into_iter().filter_map(|(field, is_given)| is_given.then_some(field));
        Ok(DomainChange { name, settings, fields: fields.collect() })
    }
}

pub(crate) fn routes() -> Routes {
    Routes::new()
        .routes(routes!(list_domains, create_domain))
        .routes(routes!(get_domain, update_domain, delete_domain))
        .routes(routes!(list_removed_accounts))
        .routes(routes!(get_domain_usage))
}

/// List the caller's domains by name
#[utoipa::path(get, path = "/v1/domains", tag = "domains", params(DomainFilter),
    responses((status = 200, description = "One page.", body = Page<Domain>)))]
async fn list_domains(
    Admin(ports): Admin,
    Query(DomainFilter { after, limit, partial, largest }): Query<DomainFilter>,
) -> Result<Json<Page<Domain>>, Problem> {
    let paging = Paging { after, limit };
    let limit = paging.limit()?;
    let (mut domains, partial) = if partial == Some(true) {
        let list = ports.reachable_domains().await?;
        (list.domains, Some(list.is_partial))
    } else {
        (ports.domain_list().await?, None)
    };
    domains.retain(|domain| Some(domain.name.as_str()) > paging.after.as_deref());
    domains.sort_unstable_by(|one, other| one.name.cmp(&other.name));
    if largest == Some(true) {
        if paging.after.is_some() {
            return Err(Problem::invalid("`largest` has only one page"));
        }
        domains.sort_by_key(|domain| std::cmp::Reverse(domain.accounts));
    }
    let items = domains.into_iter().take(usize::from(limit) + 1).map(Domain::from);
    Ok(Json(Page::of(items.collect(), limit, |domain| domain.name.clone()).with_partial(partial)))
}

/// Create a domain
#[utoipa::path(post, path = "/v1/domains", tag = "domains", request_body = NewDomain, responses(
    (status = 201, description = "The new domain.", body = Domain),
    (status = 200, description = "The domain already exists with exactly these settings.", body = Domain)))]
async fn create_domain(
    Admin(ports): Admin,
    Body(new): Body<NewDomain>,
) -> Result<impl IntoResponse, Problem> {
    let name = DomainName::for_new_domain(&new.name).ok_or_else(|| input::not_a_domain("name"))?;
    let alias_of = new.alias_of.map(|name| input::domain("alias_of", &name));
    let settings = DomainSettings {
        default_limits: new.default_quota.unwrap_or_default().change()?.limits,
        accounts_max: new.accounts_max,
        assigned_bytes_max: new.assigned_bytes_max,
        is_suspended: false,
        sharing: new.sharing.map(SharingPolicy::from),
        alias_of: alias_of.transpose()?,
        hosting: Hosting::switched(new.hosted.unwrap_or(true)),
    };
    let exists = Rejection::Domain(DomainError::Exists);
    let status = match ports.domain_add(&name, settings.clone()).await {
        Ok(()) => StatusCode::CREATED,
        Err(StoreError::Rejected(rejection)) if rejection == exists => StatusCode::OK,
        Err(error) => return Err(error.into()),
    };
    let domain = ports.domain_show(&name).await?;
    if status == StatusCode::OK && domain.settings != settings {
        return Err(exists.into());
    }
    Ok((status, [(LOCATION, format!("/v1/domains/{name}"))], Json(Domain::from(domain))))
}

/// Show a domain
#[utoipa::path(get, path = "/v1/domains/{domain}", tag = "domains", params(DomainPath),
    responses((status = 200, description = "The domain.", body = Domain)))]
async fn get_domain(Admin(ports): Admin, Path(path): Path<DomainPath>) -> Result<Json<Domain>, Problem> {
    Ok(Json(ports.domain_show(&path.name()?).await?.into()))
}

/// Change the settings of a domain, or suspend it
#[utoipa::path(patch, path = "/v1/domains/{domain}", tag = "domains", params(DomainPath), request_body = DomainUpdate,
    responses((status = 200, description = "The domain, once all its accounts follow the change.", body = Domain)))]
async fn update_domain(
    Admin(ports): Admin,
    Path(path): Path<DomainPath>,
    Body(update): Body<DomainUpdate>,
) -> Result<Json<Domain>, Problem> {
    let name = path.name()?;
    let change = update.change_of(name.clone())?;
    if !change.fields.is_empty() {
        let mut progress = ports.domain_set(change).await?;
        while progress.try_next().await?.is_some() {}
    }
    Ok(Json(ports.domain_show(&name).await?.into()))
}

/// Remove a domain that has no accounts
#[utoipa::path(delete, path = "/v1/domains/{domain}", tag = "domains", params(DomainPath),
    responses((status = 204, description = "The domain is removed.")))]
async fn delete_domain(Admin(ports): Admin, Path(path): Path<DomainPath>) -> Result<StatusCode, Problem> {
    ports.domain_remove(&path.name()?).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// List the removed accounts of a domain that can still be restored, by id
#[utoipa::path(get, path = "/v1/domains/{domain}/removed-accounts", tag = "accounts", params(DomainPath, Paging),
    responses((status = 200, description = "One page.", body = Page<Account>)))]
async fn list_removed_accounts(
    Admin(ports): Admin,
    Path(path): Path<DomainPath>,
    Query(paging): Query<Paging>,
) -> Result<Json<Page<Account>>, Problem> {
    let accounts = ports.domain_removed_accounts(&path.name()?, input::account_page(&paging)?).await?;
    let items = accounts.map_ok(Account::from).try_collect().await?;
    Ok(Json(Page::of(items, paging.limit()?, |account| account.id.clone())))
}

/// Add up what the accounts of a domain use
///
/// This reads each account. Removed accounts do not count.
#[utoipa::path(get, path = "/v1/domains/{domain}/usage", tag = "domains", params(DomainPath),
    responses((status = 200, description = "The sums.", body = DomainUsage)))]
async fn get_domain_usage(
    Admin(ports): Admin,
    Path(path): Path<DomainPath>,
) -> Result<Json<DomainUsage>, Problem> {
    let accounts = ports.domain_accounts(&path.name()?, Default::default()).await?;
    let sum = accounts
        .try_fold(domain::DomainUsage::default(), |sum, info| future::ok(sum.plus(&info.account)))
        .await?;
    Ok(Json(DomainUsage {
        accounts: sum.accounts,
        storage_bytes: sum.usage.storage_bytes,
        messages: sum.usage.messages,
    }))
}
