//! The members of an account.

use admin_access::Guard;
use axum::Json;
use axum::extract::Path;
use mailstore::Rejection;
use mailstore::address::Address;
use mailstore::limits::MEMBERS_MAX;
use mailstore::members::{MemberEntry, MembersError};
use mailstore::pasted::plain_address;
use mailstore::ports::{AccountSelector, TenantAdministration};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::routes;

use crate::accounts::{changeable, existing};
use crate::callers::Admin;
use crate::input::{AccountPath, Body, not_an_address_at};
use crate::problem::Problem;
use crate::recency::Recency;
use crate::routes::Routes;

/// The users who work in all folders of an account, and may send as it.
#[derive(Serialize, ToSchema)]
pub(crate) struct Members {
    /// Ordered by address.
    items: Vec<Member>,
}

#[derive(Serialize, ToSchema)]
pub(crate) struct Member {
    /// The id of the member's account.
    id: String,
    /// The member's login address. If that is unknown or in another domain, the one under which it was added.
    address: String,
    /// `active`; `blocked` by the sharing policy or a move to another domain; `removed`; or `unknown` during an outage.
    state: &'static str,
}

/// Removals take effect first. Members that neither list names stay.
#[derive(Default, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct MembersUpdate {
    /// Accounts of the same domain. They get all past mail too.
    #[schema(max_items = 100, example = json!(["ben@example.org"]))]
    add: Vec<String>,
    #[schema(max_items = 100)]
    remove: Vec<String>,
}

impl From<MemberEntry> for Member {
    fn from(entry: MemberEntry) -> Self {
        Self {
            id: entry.account.to_string(),
            address: entry.address.to_string(),
            state: entry.state.as_str(),
        }
    }
}

pub(crate) fn routes() -> Routes {
    Routes::new().routes(routes!(list_members, update_members))
}

/// Parses the addresses of members, which somebody may have pasted.
pub(crate) fn addresses(field: &str, texts: &[String]) -> Result<Vec<Address>, Problem> {
    if texts.len() > MEMBERS_MAX {
        return Err(Rejection::from(MembersError::TooMany).into());
    }
    let parse = |(index, text): (usize, &String)| {
        Address::prepared(&plain_address(text)).ok_or_else(|| not_an_address_at(field, index))
    };
    texts.iter().enumerate().map(parse).collect()
}

/// List the members of an account
#[utoipa::path(get, path = "/v1/accounts/{account}/members", tag = "accounts", params(AccountPath),
    responses((status = 200, description = "The members.", body = Members)))]
async fn list_members(Admin(ports): Admin, Path(path): Path<AccountPath>) -> Result<Json<Members>, Problem> {
    let account = existing(&ports, &path.selector()?).await?.account.id;
    members_of(&ports, &AccountSelector::Id(account)).await
}

/// Add and remove members of an account
///
/// Adding needs a recent login.
#[utoipa::path(patch, path = "/v1/accounts/{account}/members", tag = "accounts", params(AccountPath),
    request_body = MembersUpdate, responses((status = 200, description = "The members.", body = Members)))]
async fn update_members(
    Admin(ports): Admin,
    recency: Recency,
    Path(path): Path<AccountPath>,
    Body(update): Body<MembersUpdate>,
) -> Result<Json<Members>, Problem> {
    if !update.add.is_empty() {
        recency.require()?;
    }
    let added = addresses("add", &update.add)?;
    let removed = addresses("remove", &update.remove)?;
    let account = changeable(&ports, path.selector()?).await?;
    ports.member_change(&account, added, removed).await?;
    members_of(&ports, &account).await
}

async fn members_of(ports: &Guard, account: &AccountSelector) -> Result<Json<Members>, Problem> {
    let entries = ports.member_list(account).await?;
    let items = entries.into_iter().map(Member::from).collect();
    Ok(Json(Members { items }))
}
