//! Who has an address, and the aliases in a domain.

use axum::Json;
use axum::extract::{Path, Query};
use axum::http::StatusCode;
use futures::TryStreamExt;
use mailstore::address::Address;
use mailstore::ports::TenantAdministration;
use mailstore::{Rejection, StoreError, links};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::routes;

use crate::callers::Admin;
use crate::input::{self, DomainPath, Paging};
use crate::problem::Problem;
use crate::routes::Routes;
use crate::views::Page;

/// An address that is in use.
#[derive(Serialize, ToSchema)]
pub(crate) struct HeldAddress {
    address: String,
    /// Whether it is an alias of its holder.
    alias: bool,
    /// `null` if the holder is outside the token's domains.
    holder: Option<Holder>,
}

/// An account or a team address.
#[derive(Serialize, ToSchema)]
struct Holder {
    id: String,
    address: String,
    team: bool,
    /// A removed account keeps its addresses until it is purged.
    removed: bool,
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Path)]
pub(crate) struct AddressPath {
    #[param(example = "anna@example.org")]
    address: String,
}

impl From<links::HeldAddress> for HeldAddress {
    fn from(held: links::HeldAddress) -> Self {
        let holder = |holder: links::Holder| Holder {
            id: holder.id.to_string(),
            address: holder.address.to_string(),
            team: holder.is_team,
            removed: holder.is_removed,
        };
        Self { address: held.address.to_string(), alias: held.is_alias, holder: held.holder.map(holder) }
    }
}

pub(crate) fn routes() -> Routes {
    Routes::new().routes(routes!(get_address)).routes(routes!(list_aliases))
}

/// Show who has an address
///
/// An address that nobody has answers 404, even if a catch-all or an alias domain receives its mail.
#[utoipa::path(get, path = "/v1/addresses/{address}", tag = "aliases", params(AddressPath),
    responses((status = 200, description = "The address is in use.", body = HeldAddress)))]
async fn get_address(
    Admin(ports): Admin,
    Path(path): Path<AddressPath>,
) -> Result<Json<HeldAddress>, Problem> {
    let address = Address::prepared(&path.address)
        .ok_or_else(|| Problem::invalid("`address` is not an address").because("invalid_address"))?;
    match ports.address_show(&address).await {
        Err(StoreError::Rejected(Rejection::NoSuchAddress)) => {
            Err(Problem::new(StatusCode::NOT_FOUND, "no_such_address", "nobody has this address")
                .because("unused_address"))
        }
        held => Ok(Json(held?.into())),
    }
}

/// List the aliases in a domain, whichever accounts have them
#[utoipa::path(get, path = "/v1/domains/{domain}/aliases", tag = "aliases", params(DomainPath, Paging),
    responses((status = 200, description = "One page, in no particular order.", body = Page<HeldAddress>)))]
async fn list_aliases(
    Admin(ports): Admin,
    Path(path): Path<DomainPath>,
    Query(paging): Query<Paging>,
) -> Result<Json<Page<HeldAddress>>, Problem> {
    let limit = paging.limit()?;
    let cursor =
        |text| Address::parse(text).filter(|alias| alias.domain().is_some()).ok_or_else(input::not_a_cursor);
    let after = paging.after.as_deref().map(cursor).transpose()?;
    let aliases = ports.domain_aliases(&path.name()?, after, Some(u64::from(limit) + 1)).await?;
    let items = aliases.map_ok(HeldAddress::from).try_collect().await?;
    Ok(Json(Page::of(items, limit, |held| held.address.clone())))
}
