//! The forward and the vacation reply of an account, for its administrators and for its owner.

use admin_access::Guard;
use axum::Json;
use axum::extract::Path;
use axum::http::StatusCode;
use mailstore::forwarding;
use mailstore::limits::FORWARD_TARGETS_MAX;
use mailstore::ports::{AccountSelector, ForwardingAdministration};
use mailstore::target::TargetList;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::routes;

use crate::accounts::{changeable, existing};
use crate::callers::{Admin, Owner};
use crate::input::{self, AccountPath, Body};
use crate::problem::Problem;
use crate::recency::Recency;
use crate::routes::Routes;
use crate::views::Time;

#[derive(Default, Deserialize, Serialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Forward {
    #[schema(max_items = 10, example = json!(["anna@example.net"]))]
    targets: Vec<String>,
    /// Whether the account also gets the message. If not, its Sieve script does not run.
    keep_copy: bool,
    /// The `targets` that do not exist yet; omitted if there are none, and ignored in a request.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pending: Vec<String>,
    /// Targets that are skipped, because they are removed or stand for nobody; omitted if there are none, and ignored in a request.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    inactive: Vec<String>,
}

#[derive(Default, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct ForwardChange {
    #[schema(max_items = 10, example = json!(["anna@example.net"]))]
    add: Vec<String>,
    #[schema(max_items = 10)]
    remove: Vec<String>,
    /// Unchanged if left out; a new forward then keeps a copy.
    keep_copy: Option<bool>,
}

#[derive(Deserialize, Serialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Vacation {
    /// One line; `null` for `Auto:` and the subject of the message.
    subject: Option<String>,
    /// Plain text of at most 16 KiB.
    #[schema(example = "I am away until Monday.")]
    text: String,
    /// When the replies begin; `null` for at once.
    #[schema(format = DateTime)]
    start: Option<String>,
    /// When they end; `null` for never.
    #[schema(format = DateTime)]
    end: Option<String>,
}

async fn forward_of(ports: &Guard, account: &AccountSelector) -> Result<Json<Forward>, Problem> {
    let forward = existing(ports, account).await?.forwarding.forward;
    let TargetList { targets, pending, inactive } = TargetList::from(&forward.targets);
    Ok(Json(Forward { targets, pending, inactive, keep_copy: forward.keeps_copy }))
}

async fn replace_forward(
    ports: &Guard,
    account: AccountSelector,
    new: Option<Forward>,
) -> Result<StatusCode, Problem> {
    let new = new.unwrap_or_default();
    let forward = forwarding::Forward {
        targets: input::targets("targets", &new.targets, FORWARD_TARGETS_MAX)?,
        keeps_copy: new.keep_copy,
    };
    ports.forward_set(&changeable(ports, account).await?, forward).await?;
    Ok(StatusCode::NO_CONTENT)
}

async fn edit_forward(
    ports: &Guard,
    account: AccountSelector,
    recency: Recency,
    edit: ForwardChange,
) -> Result<StatusCode, Problem> {
    if !edit.add.is_empty() || edit.keep_copy == Some(false) {
        recency.require()?;
    }
    let change = forwarding::TargetChange {
        replaces: false,
        added: input::targets("add", &edit.add, FORWARD_TARGETS_MAX)?,
        removed: input::stored_targets("remove", &edit.remove, FORWARD_TARGETS_MAX)?,
    };
    ports.forward_change(&changeable(ports, account).await?, change, edit.keep_copy).await?;
    Ok(StatusCode::NO_CONTENT)
}

async fn vacation_of(ports: &Guard, account: &AccountSelector) -> Result<Json<Vacation>, Problem> {
    let vacation = existing(ports, account).await?.forwarding.vacation;
    let vacation = vacation.ok_or_else(|| {
        Problem::new(StatusCode::NOT_FOUND, "no_vacation", "the account has no vacation reply")
    })?;
    let [start, end] = [vacation.start, vacation.end].map(|time| time.map(|time| Time::from(time).0));
    Ok(Json(Vacation { subject: vacation.subject, text: vacation.text, start, end }))
}

async fn change_vacation(
    ports: &Guard,
    account: AccountSelector,
    new: Option<Vacation>,
) -> Result<StatusCode, Problem> {
    let parse = |Vacation { subject, text, start, end }| {
        let [start, end] = [("start", start), ("end", end)]
            .map(|(field, text)| text.map(|text| input::time(field, &text)).transpose());
        forwarding::Vacation { subject, text, start: start?, end: end? }.checked().map_err(Problem::from)
    };
    let vacation = new.map(parse).transpose()?;
    ports.vacation_set(&changeable(ports, account).await?, vacation).await?;
    Ok(StatusCode::NO_CONTENT)
}

pub(crate) fn routes() -> Routes {
    Routes::new()
        .routes(routes!(get_forward, set_forward, change_forward, delete_forward))
        .routes(routes!(get_own_forward, set_own_forward, change_own_forward, delete_own_forward))
        .routes(routes!(get_vacation, set_vacation, delete_vacation))
        .routes(routes!(get_own_vacation, set_own_vacation, delete_own_vacation))
}

/// Show the forward of an account
#[utoipa::path(get, path = "/v1/accounts/{account}/forward", tag = "forwarding", params(AccountPath),
    responses((status = 200, description = "The forward, without targets if there is none.", body = Forward)))]
async fn get_forward(Admin(ports): Admin, Path(path): Path<AccountPath>) -> Result<Json<Forward>, Problem> {
    forward_of(&ports, &path.selector()?).await
}

/// Set the forward of an account
///
/// The forward runs before the Sieve script, and does not change it. A help desk may not set one.
#[utoipa::path(put, path = "/v1/accounts/{account}/forward", tag = "forwarding", params(AccountPath), request_body = Forward,
    responses((status = 204, description = "It is set.")))]
async fn set_forward(
    Admin(ports): Admin,
    Path(path): Path<AccountPath>,
    recency: Recency,
    Body(new): Body<Forward>,
) -> Result<StatusCode, Problem> {
    if !new.targets.is_empty() {
        recency.require()?;
    }
    replace_forward(&ports, path.selector()?, Some(new)).await
}

/// Add and remove targets of an account's forward
///
/// The other targets stay as they are: a skipped one is not given to a new holder of its address.
#[utoipa::path(patch, path = "/v1/accounts/{account}/forward", tag = "forwarding", params(AccountPath),
    request_body = ForwardChange, responses((status = 204, description = "It is changed.")))]
async fn change_forward(
    Admin(ports): Admin,
    Path(path): Path<AccountPath>,
    recency: Recency,
    Body(change): Body<ForwardChange>,
) -> Result<StatusCode, Problem> {
    edit_forward(&ports, path.selector()?, recency, change).await
}

/// Remove the forward of an account
#[utoipa::path(delete, path = "/v1/accounts/{account}/forward", tag = "forwarding", params(AccountPath),
    responses((status = 204, description = "There is none.")))]
async fn delete_forward(Admin(ports): Admin, Path(path): Path<AccountPath>) -> Result<StatusCode, Problem> {
    replace_forward(&ports, path.selector()?, None).await
}

/// Show one's own forward
#[utoipa::path(get, path = "/v1/me/forward", tag = "self-service", security(("password" = [])),
    responses((status = 200, description = "The forward, without targets if there is none.", body = Forward)))]
async fn get_own_forward(Owner(ports, account): Owner) -> Result<Json<Forward>, Problem> {
    forward_of(&ports, &account).await
}

/// Set one's own forward
///
/// The forward runs before the Sieve script, and does not change it.
#[utoipa::path(put, path = "/v1/me/forward", tag = "self-service", security(("password" = [])), request_body = Forward,
    responses((status = 204, description = "It is set.")))]
async fn set_own_forward(
    Owner(ports, account): Owner,
    recency: Recency,
    Body(new): Body<Forward>,
) -> Result<StatusCode, Problem> {
    if !new.targets.is_empty() {
        recency.require()?;
    }
    replace_forward(&ports, account, Some(new)).await
}

/// Add and remove targets of one's own forward
#[utoipa::path(patch, path = "/v1/me/forward", tag = "self-service", security(("password" = [])),
    request_body = ForwardChange, responses((status = 204, description = "It is changed.")))]
async fn change_own_forward(
    Owner(ports, account): Owner,
    recency: Recency,
    Body(change): Body<ForwardChange>,
) -> Result<StatusCode, Problem> {
    edit_forward(&ports, account, recency, change).await
}

/// Remove one's own forward
#[utoipa::path(delete, path = "/v1/me/forward", tag = "self-service", security(("password" = [])),
    responses((status = 204, description = "There is none.")))]
async fn delete_own_forward(Owner(ports, account): Owner) -> Result<StatusCode, Problem> {
    replace_forward(&ports, account, None).await
}

/// Show the vacation reply of an account
#[utoipa::path(get, path = "/v1/accounts/{account}/vacation", tag = "forwarding", params(AccountPath),
    responses((status = 200, description = "The vacation reply; 404 if there is none.", body = Vacation)))]
async fn get_vacation(Admin(ports): Admin, Path(path): Path<AccountPath>) -> Result<Json<Vacation>, Problem> {
    vacation_of(&ports, &path.selector()?).await
}

/// Set the vacation reply of an account
///
/// The reply takes the place of a `vacation` in the Sieve script, and does not change that.
#[utoipa::path(put, path = "/v1/accounts/{account}/vacation", tag = "forwarding", params(AccountPath), request_body = Vacation,
    responses((status = 204, description = "It is set.")))]
async fn set_vacation(
    Admin(ports): Admin,
    Path(path): Path<AccountPath>,
    Body(new): Body<Vacation>,
) -> Result<StatusCode, Problem> {
    change_vacation(&ports, path.selector()?, Some(new)).await
}

/// Remove the vacation reply of an account
#[utoipa::path(delete, path = "/v1/accounts/{account}/vacation", tag = "forwarding", params(AccountPath),
    responses((status = 204, description = "There is none.")))]
async fn delete_vacation(Admin(ports): Admin, Path(path): Path<AccountPath>) -> Result<StatusCode, Problem> {
    change_vacation(&ports, path.selector()?, None).await
}

/// Show one's own vacation reply
#[utoipa::path(get, path = "/v1/me/vacation", tag = "self-service", security(("password" = [])),
    responses((status = 200, description = "The vacation reply; 404 if there is none.", body = Vacation)))]
async fn get_own_vacation(Owner(ports, account): Owner) -> Result<Json<Vacation>, Problem> {
    vacation_of(&ports, &account).await
}

/// Set one's own vacation reply
///
/// The reply takes the place of a `vacation` in the Sieve script, and does not change that.
#[utoipa::path(put, path = "/v1/me/vacation", tag = "self-service", security(("password" = [])), request_body = Vacation,
    responses((status = 204, description = "It is set.")))]
async fn set_own_vacation(
    Owner(ports, account): Owner,
    Body(new): Body<Vacation>,
) -> Result<StatusCode, Problem> {
    change_vacation(&ports, account, Some(new)).await
}

/// Remove one's own vacation reply
#[utoipa::path(delete, path = "/v1/me/vacation", tag = "self-service", security(("password" = [])),
    responses((status = 204, description = "There is none.")))]
async fn delete_own_vacation(Owner(ports, account): Owner) -> Result<StatusCode, Problem> {
    change_vacation(&ports, account, None).await
}
