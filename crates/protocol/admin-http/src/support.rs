//! Shows an account to its help desk and its owner, and secures it.

use admin_access::reports::{History, Inventory};
use axum::Json;
use axum::extract::{Path, Query};
use axum::http::{HeaderMap, StatusCode};
use mailstore::mailbox::SpecialUse;
use mailstore::ports::SupportAdministration;
use mailstore::query::MailboxTree;
use mailstore::support::{HistoryKind, HistoryQuery};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::routes;

use crate::accounts::changeable;
use crate::callers::{Admin, Owner};
use crate::credentials::{NewPassword, check_typed_password};
use crate::input::{self, AccountPath, Body, Paging};
use crate::problem::Problem;
use crate::routes::Routes;
use crate::views::Page;

/// Selects items of the history.
#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct HistoryFilter {
    /// At or after this time, in RFC 3339 format.
    since: Option<String>,
    /// Before this time.
    before: Option<String>,
    /// Kinds of items, separated by commas.
    #[param(example = "login,login_failed")]
    kind: Option<String>,
    /// A mailbox, by its name now or then.
    mailbox: Option<String>,
    /// The ID in the reply of LMTP.
    transaction: Option<String>,
    /// A part of the envelope sender. Only for the owner and site administrators.
    sender: Option<String>,
    /// The `next` of the previous page.
    after: Option<String>,
    /// Maximum number of items.
    #[param(minimum = 1, maximum = 1000, default = 100)]
    limit: Option<u16>,
}

#[derive(Serialize, ToSchema)]
pub(crate) struct Mailbox {
    name: String,
    /// Such as `\Trash`.
    special_use: Vec<&'static str>,
    /// Whether the quota counts it as Trash: it has `\Trash`, or a name to which clients delete, such as `Deleted Items`.
    trash: bool,
    messages: u32,
    storage_bytes: u64,
    /// The messages with `\Deleted`, which many clients hide although they count against the quota.
    marked_deleted: u32,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct SendingLimit {
    /// 0 for no limit; `null` for the site's.
    #[serde(deserialize_with = "input::amount")]
    #[schema(required)]
    recipients_per_hour: Option<u64>,
}

impl HistoryFilter {
    fn query(self) -> Result<HistoryQuery, Problem> {
        let paging = Paging { after: self.after, limit: self.limit };
        if paging
            .after
            .as_ref()
            .is_some_and(|after| after.len() != 32 || u128::from_str_radix(after, 16).is_err())
        {
            return Err(input::not_a_cursor());
        }
        let kinds = self
            .kind
            .iter()
            .flat_map(|kinds| kinds.split(','))
            .map(|kind| HistoryKind::parse(kind).map(i32::from));
        Ok(HistoryQuery {
            since: input::millis("since", self.since)?,
            before: input::millis("before", self.before)?,
            kinds: kinds
                .collect::<Result<_, _>>()
                .map_err(|error| Problem::invalid(format!("`kind`: {error}")))?,
            mailbox: self.mailbox,
            transaction: self.transaction,
            sender: self.sender,
            limit: paging.limit()?.into(),
            after: paging.after,
        })
    }
}

fn sizes(tree: MailboxTree) -> Page<Mailbox> {
    let real =
        tree.entries.into_iter().filter_map(|entry| entry.mailbox).filter(|mailbox| !mailbox.is_virtual);
    real.map(|mailbox| Mailbox {
        name: mailbox.name.to_string(),
        special_use: SpecialUse::NAMES
            .into_iter()
            .filter(|(one, _)| mailbox.special_use.contains(*one))
            .map(|(_, name)| name)
            .collect(),
        trash: mailbox.is_trash(),
        messages: mailbox.messages,
        storage_bytes: mailbox.size_bytes,
        marked_deleted: mailbox.deleted,
    })
    .collect()
}

pub(crate) fn routes() -> Routes {
    Routes::new()
        .routes(routes!(get_inventory))
        .routes(routes!(get_own_inventory))
        .routes(routes!(get_history))
        .routes(routes!(get_own_history))
        .routes(routes!(get_mailboxes))
        .routes(routes!(get_own_mailboxes))
        .routes(routes!(secure_account))
        .routes(routes!(set_sending_limit))
}

/// Show the inventory of an account
#[utoipa::path(get, path = "/v1/accounts/{account}/inventory", tag = "support", params(AccountPath),
    responses((status = 200, description = "Everything that outlives a password.", body = Inventory)))]
async fn get_inventory(
    Admin(ports): Admin,
    Path(path): Path<AccountPath>,
) -> Result<Json<Inventory>, Problem> {
    Ok(Json(ports.account_inventory(&path.selector()?).await?.into()))
}

/// Show one's own inventory
#[utoipa::path(get, path = "/v1/me/inventory", tag = "self-service", security(("password" = [])),
    responses((status = 200, description = "Everything that outlives a password.", body = Inventory)))]
async fn get_own_inventory(Owner(ports, account): Owner) -> Result<Json<Inventory>, Problem> {
    Ok(Json(ports.account_inventory(&account).await?.into()))
}

/// Show the history of an account
#[utoipa::path(get, path = "/v1/accounts/{account}/history", tag = "support", params(AccountPath, HistoryFilter),
    responses((status = 200, description = "One page, newest first.", body = History)))]
async fn get_history(
    Admin(ports): Admin,
    Path(path): Path<AccountPath>,
    Query(filter): Query<HistoryFilter>,
) -> Result<Json<History>, Problem> {
    Ok(Json(ports.account_history(&path.selector()?, &filter.query()?).await?.into()))
}

/// Show one's own history
#[utoipa::path(get, path = "/v1/me/history", tag = "self-service", security(("password" = [])), params(HistoryFilter),
    responses((status = 200, description = "One page, newest first.", body = History)))]
async fn get_own_history(
    Owner(ports, account): Owner,
    Query(filter): Query<HistoryFilter>,
) -> Result<Json<History>, Problem> {
    Ok(Json(ports.account_history(&account, &filter.query()?).await?.into()))
}

/// Show the mailboxes of an account
#[utoipa::path(get, path = "/v1/accounts/{account}/mailboxes", tag = "support", params(AccountPath),
    responses((status = 200, description = "All of them, with their sizes.", body = Page<Mailbox>)))]
async fn get_mailboxes(
    Admin(ports): Admin,
    Path(path): Path<AccountPath>,
) -> Result<Json<Page<Mailbox>>, Problem> {
    Ok(Json(sizes(ports.mailbox_sizes(&path.selector()?).await?)))
}

/// Show one's own mailboxes
#[utoipa::path(get, path = "/v1/me/mailboxes", tag = "self-service", security(("password" = [])),
    responses((status = 200, description = "All of them, with their sizes.", body = Page<Mailbox>)))]
async fn get_own_mailboxes(Owner(ports, account): Owner) -> Result<Json<Page<Mailbox>>, Problem> {
    Ok(Json(sizes(ports.mailbox_sizes(&account).await?)))
}

/// Secure a stolen account
///
/// Sets the password, ends all sessions and disables the whole inventory in one step. It deletes no mail and no script. If an identity
/// source holds the password, change it there first, and send an empty object. Do the same for an account without a password.
///
/// The current password is refused, except in a repetition of this request within an hour.
#[utoipa::path(post, path = "/v1/accounts/{account}/secure", tag = "support", params(AccountPath), request_body = NewPassword,
    responses((status = 200, description = "What was disabled.", body = Inventory)))]
async fn secure_account(
    Admin(ports): Admin,
    Path(path): Path<AccountPath>,
    headers: HeaderMap,
    Body(new): Body<NewPassword>,
) -> Result<Json<Inventory>, Problem> {
    check_typed_password(&headers, &ports, &path.selector()?, new.password.as_deref()).await?;
    let secret = match (new.password, new.password_hash) {
        (None, None) => None,
        (password, hash) => Some(input::secret(password, hash)?),
    };
    let account = changeable(&ports, path.selector()?).await?;
    Ok(Json(ports.account_secure(&account, secret).await?.into()))
}

/// Set the sending limit of an account
///
/// Only for site administrators. It also refills the account's budget.
#[utoipa::path(put, path = "/v1/accounts/{account}/sending-limit", tag = "support", params(AccountPath), request_body = SendingLimit,
    responses((status = 204, description = "It is set.")))]
async fn set_sending_limit(
    Admin(ports): Admin,
    Path(path): Path<AccountPath>,
    Body(new): Body<SendingLimit>,
) -> Result<StatusCode, Problem> {
    let limit = new.recipients_per_hour.map(u32::try_from).transpose();
    let limit = limit.map_err(|_| {
        Problem::invalid("`recipients_per_hour` is too large; send 0 for no limit").because("limit_too_large")
    })?;
    ports.account_set_sending_limit(&changeable(&ports, path.selector()?).await?, limit).await?;
    Ok(StatusCode::NO_CONTENT)
}
