//! The accounts of a domain in several orders, and their totals.

use axum::Json;
use axum::extract::{Path, Query};
use axum::http::StatusCode;
use futures::TryStreamExt;
use mailstore::account_lists::{ListOrder, ListQuery, Ranking};
use mailstore::address::Address;
use mailstore::last_use::UNUSED_DAYS_MAX;
use mailstore::ports::{AccountLists, AccountPage, TenantAdministration};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::routes;

use crate::callers::Admin;
use crate::input::{self, DomainPath, Paging};
use crate::problem::Problem;
use crate::routes::Routes;
use crate::views::{Account, Page, Time};

const WORDS_MAX: usize = 8;
/// How many accounts one page of unused ones covers.
const SCANNED_MAX: usize = 4_000;

/// Selects and orders accounts.
#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct AccountFilter {
    /// Without it, the order is by id. `fullest`, `dormant` and `suspended` list the first 1,000 of the domain's summary.
    #[param(inline)]
    order: Option<Order>,
    /// With `order=address`: the beginning of the address, without the domain.
    prefix: Option<String>,
    /// With `order=address`: words that the address has anywhere before its domain, whatever their case, accents and apostrophes.
    /// A page covers at most 4,000 addresses.
    contains: Option<String>,
    /// The `next` of the previous page.
    after: Option<String>,
    /// Maximum number of items.
    #[param(minimum = 1, maximum = 1000, default = 100)]
    limit: Option<u16>,
    /// With an `order`: leave out the accounts that are unavailable, instead of failing.
    partial: Option<bool>,
}

/// Selects unused accounts.
#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct UnusedFilter {
    /// For how many days nobody has used them.
    #[param(minimum = 1, maximum = 36500, example = 180)]
    days: u16,
    /// The `next` of the previous page.
    after: Option<String>,
    /// Maximum number of items.
    #[param(minimum = 1, maximum = 1000, default = 100)]
    limit: Option<u16>,
}

#[derive(Clone, Copy, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
enum Order {
    Address,
    Fullest,
    Dormant,
    Suspended,
}

#[derive(Serialize, ToSchema)]
pub(crate) struct DomainSummary {
    /// When the accounts were read: now in a domain of up to 100 accounts, and otherwise in the last daily scan.
    time: Time,
    accounts: u64,
    storage_bytes: u64,
    messages: u64,
    /// The accounts that use 90 % of a quota or more.
    nearly_full: u64,
    /// The accounts without a login for 90 days.
    dormant: u64,
    suspended: u64,
}

impl AccountFilter {
    /// Returns `None` for the order by id.
    fn order(&self) -> Result<Option<ListOrder>, Problem> {
        if let Some(words) = &self.contains {
            let parts: Vec<_> = words.split_whitespace().map(str::to_lowercase).collect();
            return match (self.order, &self.prefix, parts.len()) {
                (Some(Order::Address), None, 1..=WORDS_MAX) => Ok(Some(ListOrder::Containing(parts))),
                _ => Err(Problem::invalid("`contains` needs 1 to 8 words, `order=address` and no `prefix`")),
            };
        }
        Ok(match (self.order, self.prefix.as_deref().map(str::trim)) {
            (Some(Order::Address), Some(prefix)) if prefix.contains('@') => {
                return Err(Problem::invalid("`prefix` must not have a domain"));
            }
            (Some(Order::Address), prefix) => {
                let typed = prefix.unwrap_or_default();
                let stored =
                    Address::prepared(typed).map_or_else(|| typed.to_owned(), |name| name.to_string());
                Some(ListOrder::Address(stored))
            }
            (_, Some(_)) => return Err(Problem::invalid("`prefix` needs `order=address`")),
            (Some(Order::Fullest), None) => Some(ListOrder::Ranked(Ranking::Fullest)),
            (Some(Order::Dormant), None) => Some(ListOrder::Ranked(Ranking::Dormant)),
            (Some(Order::Suspended), None) => Some(ListOrder::Ranked(Ranking::Suspended)),
            (None, None) if self.partial == Some(true) => {
                return Err(Problem::invalid("`partial` needs an `order`"));
            }
            (None, None) => None,
        })
    }
}

fn not_ready() -> Problem {
    Problem::new(StatusCode::CONFLICT, "not_ready", "this list is still being made")
}

pub(crate) fn routes() -> Routes {
    Routes::new()
        .routes(routes!(list_accounts))
        .routes(routes!(list_unused_accounts))
        .routes(routes!(get_domain_summary))
}

/// List the accounts of a domain
///
/// Each account is shown as it is now. With an `order`, a page can be short although it has a `next`.
#[utoipa::path(get, path = "/v1/domains/{domain}/accounts", tag = "accounts", params(DomainPath, AccountFilter),
    responses((status = 200, description = "One page.", body = Page<Account>)))]
async fn list_accounts(
    Admin(ports): Admin,
    Path(path): Path<DomainPath>,
    Query(filter): Query<AccountFilter>,
) -> Result<Json<Page<Account>>, Problem> {
    let name = path.name()?;
    let order = filter.order()?;
    let paging = Paging { after: filter.after, limit: filter.limit };
    let limit = paging.limit()?;
    let Some(order) = order else {
        let accounts = ports.domain_accounts(&name, input::account_page(&paging)?).await?;
        let items = accounts.map_ok(Account::from).try_collect().await?;
        return Ok(Json(Page::of(items, limit, |account| account.id.clone())));
    };
    let query = ListQuery { order, after: paging.after, limit, may_be_partial: filter.partial == Some(true) };
    let list = ports.account_page(&name, &query).await?.ok_or_else(not_ready)?;
    let items = list.accounts.into_iter().map(Account::from).collect();
    Ok(Json(Page::new(items, list.next).with_partial(query.may_be_partial.then_some(list.is_partial))))
}

/// List the unused accounts of a domain
///
/// The accounts are ordered by id, and have been served and watched for the whole period. A page covers at most 4,000 accounts, so it can
/// be short or empty although it has a `next`.
#[utoipa::path(get, path = "/v1/domains/{domain}/unused-accounts", tag = "accounts", params(DomainPath, UnusedFilter),
    responses((status = 200, description = "One page.", body = Page<Account>)))]
async fn list_unused_accounts(
    Admin(ports): Admin,
    Path(path): Path<DomainPath>,
    Query(filter): Query<UnusedFilter>,
) -> Result<Json<Page<Account>>, Problem> {
    if !(1..=UNUSED_DAYS_MAX).contains(&filter.days) {
        return Err(Problem::invalid(format!("`days` must be from 1 to {UNUSED_DAYS_MAX}")));
    }
    let paging = Paging { after: filter.after, limit: filter.limit };
    let limit = usize::from(paging.limit()?);
    let page = AccountPage { limit: None, ..input::account_page(&paging)? };
    let mut accounts = ports.domain_accounts(&path.name()?, page).await?;
    let period = ports.use_watch().await?.last_days(filter.days);
    let period =
        period.map_err(|error| Problem::new(StatusCode::CONFLICT, "not_ready", error.to_string()))?;
    let mut items = Vec::new();
    let mut scanned = 0;
    while let Some(info) = accounts.try_next().await? {
        let id = info.account.id;
        scanned += 1;
        if period.is_unused(&info) {
            items.push(Account::from(info));
        }
        if items.len() == limit || scanned == SCANNED_MAX {
            return Ok(Json(Page::new(items, Some(id.to_string()))));
        }
    }
    Ok(Json(Page::new(items, None)))
}

/// Show the totals of a domain
///
/// Unlike `usage`, it takes no longer in a large domain, whose figures can be a day old.
#[utoipa::path(get, path = "/v1/domains/{domain}/summary", tag = "domains", params(DomainPath),
    responses((status = 200, description = "The totals.", body = DomainSummary)))]
async fn get_domain_summary(
    Admin(ports): Admin,
    Path(path): Path<DomainPath>,
) -> Result<Json<DomainSummary>, Problem> {
    let survey = ports.domain_summary(&path.name()?).await?.ok_or_else(not_ready)?;
    Ok(Json(DomainSummary {
        time: survey.time.into(),
        accounts: survey.accounts,
        storage_bytes: survey.storage_bytes,
        messages: survey.messages,
        nearly_full: survey.fullest.count,
        dormant: survey.dormant.count,
        suspended: survey.suspended.count,
    }))
}
