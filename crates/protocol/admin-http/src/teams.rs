//! Team addresses.

use std::collections::BTreeSet;

use admin_access::{Guard, UnhostedDomains};
use axum::Json;
use axum::extract::{Path, Query};
use axum::http::StatusCode;
use axum::http::header::LOCATION;
use axum::response::IntoResponse;
use futures::TryStreamExt;
use mailstore::account::AccountState;
use mailstore::address::Address;
use mailstore::forwarding::{TargetChange, Targets};
use mailstore::limits::TEAM_TARGETS_MAX;
use mailstore::ports::{AccountSelector, Administration, ForwardingAdministration};
use mailstore::query::AccountInfo;
use mailstore::target::TargetList;
use mailstore::{Rejection, StoreError};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::routes;

use crate::accounts::hosted_header;
use crate::callers::Admin;
use crate::input::{self, Body, DomainPath, Paging, present};
use crate::problem::Problem;
use crate::recency::Recency;
use crate::routes::Routes;
use crate::views::{Account, Page, Time};

/// An address that passes its mail on, and has neither a mailbox nor a login.
#[derive(Serialize, ToSchema)]
pub(crate) struct Team {
    id: String,
    address: String,
    /// The targets under their current addresses, without the inactive ones.
    targets: Vec<String>,
    /// The `targets` that do not exist yet.
    pending: Vec<String>,
    /// Targets that are skipped, because they are removed or stand for nobody.
    inactive: Vec<String>,
    /// Whether an identity source determines the targets.
    from_source: bool,
    /// Whether its external copies are held.
    suspended: bool,
    /// The messages that could neither be passed on nor returned, and the reports about them.
    kept_messages: u64,
    created: Time,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewTeam {
    #[schema(example = "info@example.org")]
    address: String,
    /// Local or external addresses.
    #[schema(min_items = 1, max_items = 1000, example = json!(["anna@example.org"]))]
    targets: Vec<String>,
}

/// Removals take effect first. Targets that no list names stay, unless `targets` is given.
#[derive(Default, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct TeamUpdate {
    /// Replaces all targets.
    #[serde(deserialize_with = "present")]
    #[schema(nullable = false)]
    targets: Option<Vec<String>>,
    add: Vec<String>,
    remove: Vec<String>,
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Path)]
pub(crate) struct TeamPath {
    /// The team address or its id.
    #[param(example = "info@example.org")]
    team: String,
}

impl From<AccountInfo> for Team {
    fn from(info: AccountInfo) -> Self {
        let TargetList { targets, pending, inactive } = TargetList::from(&info.forwarding.forward.targets);
        Self {
            id: info.account.id.to_string(),
            address: info.account.address.to_string(),
            targets,
            pending,
            inactive,
            from_source: info.is_from_source,
            suspended: info.account.state == AccountState::Suspended,
            kept_messages: info.account.usage.messages,
            created: info.account.created.into(),
        }
    }
}

impl Team {
    /// Returns whether an administrator has given it these targets and no others.
    fn has_exactly(&self, targets: &Targets) -> bool {
        let own: BTreeSet<_> = self.targets.iter().chain(&self.inactive).map(String::as_str).collect();
        !self.from_source && own == targets.iter().map(Address::as_str).collect()
    }
}

async fn shown(ports: &Guard, team: &AccountSelector) -> Result<Team, Problem> {
    let info = ports.account_show(team).await.map_err(problem)?;
    let is_team = info.account.is_team() && !matches!(info.account.state, AccountState::Removed { .. });
    is_team.then(|| info.into()).ok_or_else(missing)
}

fn missing() -> Problem {
    Problem::new(StatusCode::NOT_FOUND, "no_such_team", "no such team address")
}

fn problem(error: StoreError) -> Problem {
    match error {
        StoreError::Rejected(Rejection::NoSuchAccount | Rejection::AccountNotActive) => missing(),
        error => error.into(),
    }
}

pub(crate) fn routes() -> Routes {
    Routes::new()
        .routes(routes!(create_team))
        .routes(routes!(get_team, update_team, delete_team))
        .routes(routes!(list_teams))
        .routes(routes!(convert_team))
}

/// Create a team address
#[utoipa::path(post, path = "/v1/teams", tag = "teams", request_body = NewTeam,
    responses(
        (status = 201, description = "The new team address.", body = Team),
        (status = 200, description = "The team address already exists with exactly these targets.", body = Team)))]
async fn create_team(Admin(ports): Admin, Body(new): Body<NewTeam>) -> Result<impl IntoResponse, Problem> {
    let address = input::new_address("address", &new.address)?;
    let targets = input::targets("targets", &new.targets, TEAM_TARGETS_MAX)?;
    let unhosted = UnhostedDomains::of(&[&address], &ports).await;
    let (status, team) = match ports.team_add(address.clone(), targets.clone()).await {
        Ok(id) => (StatusCode::CREATED, shown(&ports, &AccountSelector::Id(id)).await?),
        Err(taken @ StoreError::Rejected(Rejection::AddressTaken)) => {
            let existing = shown(&ports, &AccountSelector::Address(address)).await;
            let same = existing.ok().filter(|team| team.has_exactly(&targets));
            (StatusCode::OK, same.ok_or(taken)?)
        }
        Err(error) => return Err(error.into()),
    };
    let hosted = hosted_header(unhosted, &ports).await;
    Ok((status, [(LOCATION, format!("/v1/teams/{}", team.id))], hosted, Json(team)))
}

/// Show a team address
#[utoipa::path(get, path = "/v1/teams/{team}", tag = "teams", params(TeamPath),
    responses((status = 200, description = "The team address.", body = Team)))]
async fn get_team(Admin(ports): Admin, Path(path): Path<TeamPath>) -> Result<Json<Team>, Problem> {
    shown(&ports, &input::account(&path.team)?).await.map(Json)
}

/// Change the targets of a team address
#[utoipa::path(patch, path = "/v1/teams/{team}", tag = "teams", params(TeamPath), request_body = TeamUpdate,
    responses((status = 200, description = "The team address.", body = Team)))]
async fn update_team(
    Admin(ports): Admin,
    Path(path): Path<TeamPath>,
    Body(update): Body<TeamUpdate>,
) -> Result<Json<Team>, Problem> {
    let team = input::account(&path.team)?;
    let removed = input::stored_targets("remove", &update.remove, TEAM_TARGETS_MAX)?;
    let replaced =
        input::targets("targets", update.targets.as_deref().unwrap_or_default(), TEAM_TARGETS_MAX)?;
    let added = &(&replaced - &removed) | &input::targets("add", &update.add, TEAM_TARGETS_MAX)?;
    let change = TargetChange { replaces: update.targets.is_some(), added, removed };
    ports.team_change(&team, change).await.map_err(problem)?;
    shown(&ports, &team).await.map(Json)
}

/// Remove a team address
///
/// Mail that it has accepted is still passed on.
#[utoipa::path(delete, path = "/v1/teams/{team}", tag = "teams", params(TeamPath),
    responses((status = 204, description = "It is removed.")))]
async fn delete_team(Admin(ports): Admin, Path(path): Path<TeamPath>) -> Result<StatusCode, Problem> {
    ports.team_remove(&input::account(&path.team)?).await.map_err(problem)?;
    Ok(StatusCode::NO_CONTENT)
}

/// Turn a team address into an account with members
///
/// The address keeps its id and its aliases. Targets that cannot be members become its forward. This needs a recent login, and cannot
/// be undone.
#[utoipa::path(post, path = "/v1/teams/{team}/convert", tag = "teams", params(TeamPath),
    responses((status = 200, description = "The account.", body = Account)))]
async fn convert_team(
    Admin(ports): Admin,
    recency: Recency,
    Path(path): Path<TeamPath>,
) -> Result<Json<Account>, Problem> {
    recency.require()?;
    let team = input::account(&path.team)?;
    ports.team_convert(&team).await.map_err(problem)?;
    Ok(Json(ports.account_show(&team).await?.into()))
}

/// List the team addresses of a domain by id
#[utoipa::path(get, path = "/v1/domains/{domain}/teams", tag = "teams", params(DomainPath, Paging),
    responses((status = 200, description = "One page.", body = Page<Team>)))]
async fn list_teams(
    Admin(ports): Admin,
    Path(path): Path<DomainPath>,
    Query(paging): Query<Paging>,
) -> Result<Json<Page<Team>>, Problem> {
    let teams = ports.domain_teams(&path.name()?, input::account_page(&paging)?).await?;
    let items = teams.map_ok(Team::from).try_collect().await?;
    Ok(Json(Page::of(items, paging.limit()?, |team| team.id.clone())))
}
