//! Finds and restores deleted mail.

use admin_access::Guard;
use axum::Json;
use axum::extract::{Path, Query};
use mailstore::Uid;
use mailstore::name::MailboxName;
use mailstore::ports::{AccountSelector, Administration};
use mailstore::time::Timestamp;
use mailstore::undelete::{DeletedQuery, PointInTime};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::routes;

use crate::callers::{Admin, Owner};
use crate::input::{AccountPath, Body, whole_number};
use crate::problem::Problem;
use crate::routes::Routes;
use crate::views::Time;

/// Selects deleted mail. Without any field, it selects all.
#[derive(Deserialize, IntoParams, ToSchema)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct DeletedFilter {
    /// The mailbox that it was deleted from.
    mailbox: Option<String>,
    /// Deleted at or after this time, in RFC 3339 format.
    since: Option<String>,
    /// Deleted before this time.
    before: Option<String>,
    /// A part of the sender. Only for site administrators, and for an owner whose password is not a help desk's.
    sender: Option<String>,
    /// A part of the subject. Only for site administrators, and for an owner whose password is not a help desk's.
    subject: Option<String>,
    /// Include the drafts that a later version or the sent message has replaced.
    old_drafts: Option<bool>,
    /// Only the message with this `uid`.
    #[schema(minimum = 1)]
    #[param(minimum = 1)]
    #[serde(default, deserialize_with = "whole_number")]
    uid: Option<u64>,
    /// For the next page of a search: `latest` has only messages with a lower `uid`. A restore refuses it.
    #[schema(minimum = 1)]
    #[param(minimum = 1)]
    #[serde(default, deserialize_with = "whole_number")]
    below_uid: Option<u64>,
}

#[derive(Serialize, ToSchema)]
pub(crate) struct DeletedMail {
    /// The number of messages that match.
    messages: u64,
    mailboxes: Vec<DeletedMailbox>,
    /// The most recently deleted of those messages, at most 1,000.
    latest: Vec<DeletedMessage>,
}

#[derive(Serialize, ToSchema)]
struct DeletedMailbox {
    name: String,
    deleted: Time,
    messages: u64,
}

#[derive(Serialize, ToSchema)]
struct DeletedMessage {
    /// The message's number among the deleted mail.
    uid: Option<u32>,
    mailbox: Option<String>,
    deleted: Time,
    size_bytes: u32,
    /// Empty except for site administrators, and for an owner whose password is not a help desk's.
    sender: String,
    /// Empty except for site administrators, and for an owner whose password is not a help desk's.
    subject: String,
}

#[derive(Serialize, ToSchema)]
pub(crate) struct RestoredMail {
    messages: u64,
    mailboxes: Vec<String>,
}

fn time(field: &str, text: Option<String>) -> Result<Option<PointInTime>, Problem> {
    let parse = |text: String| {
        let time = text.parse::<jiff::Timestamp>().ok();
        let millis = time.and_then(|time| u64::try_from(time.as_millisecond()).ok());
        let unreadable = || {
            Problem::invalid(format!("`{field}` is not a time such as 2026-03-01T09:30:00Z"))
                .because("invalid_time")
        };
        Ok(PointInTime::At(Timestamp(millis.ok_or_else(unreadable)?)))
    };
    text.map(parse).transpose()
}

fn uid(field: &str, number: u64) -> Result<Uid, Problem> {
    u32::try_from(number)
        .ok()
        .and_then(Uid::new)
        .ok_or_else(|| Problem::invalid(format!("`{field}` is out of range")))
}

impl DeletedFilter {
    fn query(self) -> Result<DeletedQuery, Problem> {
        let mailbox = self.mailbox.as_deref().map(MailboxName::parse).transpose();
        Ok(DeletedQuery {
            mailbox: mailbox.map_err(|error| Problem::invalid(format!("`mailbox`: {error}")))?,
            since: time("since", self.since)?,
            before: time("before", self.before)?,
            sender: self.sender,
            subject: self.subject,
            includes_old_drafts: self.old_drafts.unwrap_or_default(),
            uid: self.uid.map(|number| uid("uid", number)).transpose()?,
            listed_below: self.below_uid.map(|number| uid("below_uid", number)).transpose()?,
        })
    }
}

pub(crate) fn routes() -> Routes {
    Routes::new()
        .routes(routes!(find_deleted_mail))
        .routes(routes!(restore_deleted_mail))
        .routes(routes!(find_own_deleted_mail))
        .routes(routes!(restore_own_deleted_mail))
}

/// Find the deleted mail of an account
#[utoipa::path(get, path = "/v1/accounts/{account}/deleted-mail", tag = "undelete", params(AccountPath, DeletedFilter),
    responses((status = 200, description = "What matches.", body = DeletedMail)))]
async fn find_deleted_mail(
    Admin(ports): Admin,
    Path(path): Path<AccountPath>,
    Query(filter): Query<DeletedFilter>,
) -> Result<Json<DeletedMail>, Problem> {
    find(&ports, &path.selector()?, filter).await
}

/// Find one's own deleted mail
#[utoipa::path(get, path = "/v1/me/deleted-mail", tag = "self-service", security(("password" = [])), params(DeletedFilter),
    responses((status = 200, description = "What matches.", body = DeletedMail)))]
async fn find_own_deleted_mail(
    Owner(ports, account): Owner,
    Query(filter): Query<DeletedFilter>,
) -> Result<Json<DeletedMail>, Problem> {
    find(&ports, &account, filter).await
}

async fn find(
    ports: &Guard,
    account: &AccountSelector,
    filter: DeletedFilter,
) -> Result<Json<DeletedMail>, Problem> {
    let found = ports.deleted_list(account, &filter.query()?).await?;
    let mailboxes = found.mailboxes.into_iter().map(|mailbox| DeletedMailbox {
        name: mailbox.name.to_string(),
        deleted: mailbox.deleted.into(),
        messages: mailbox.messages,
    });
    let latest = found.last.into_iter().map(|message| DeletedMessage {
        uid: message.uid.map(Uid::get),
        mailbox: message.mailbox.map(|name| name.to_string()),
        deleted: message.deleted.into(),
        size_bytes: message.size,
        sender: message.sender,
        subject: message.subject,
    });
    Ok(Json(DeletedMail {
        messages: found.messages,
        mailboxes: mailboxes.collect(),
        latest: latest.collect(),
    }))
}

/// Restore deleted mail, all that matches or none
#[utoipa::path(post, path = "/v1/accounts/{account}/deleted-mail/restore", tag = "undelete", params(AccountPath),
    request_body = DeletedFilter, responses((status = 200, description = "What came back.", body = RestoredMail)))]
async fn restore_deleted_mail(
    Admin(ports): Admin,
    Path(path): Path<AccountPath>,
    Body(filter): Body<DeletedFilter>,
) -> Result<Json<RestoredMail>, Problem> {
    restore(&ports, &path.selector()?, filter).await
}

/// Restore one's own deleted mail, all that matches or none
#[utoipa::path(post, path = "/v1/me/deleted-mail/restore", tag = "self-service", security(("password" = [])),
    request_body = DeletedFilter, responses((status = 200, description = "What came back.", body = RestoredMail)))]
async fn restore_own_deleted_mail(
    Owner(ports, account): Owner,
    Body(filter): Body<DeletedFilter>,
) -> Result<Json<RestoredMail>, Problem> {
    restore(&ports, &account, filter).await
}

async fn restore(
    ports: &Guard,
    account: &AccountSelector,
    filter: DeletedFilter,
) -> Result<Json<RestoredMail>, Problem> {
    if filter.below_uid.is_some() {
        return Err(Problem::invalid("`below_uid` only selects a page of a search"));
    }
    let restored = ports.deleted_restore(account, &filter.query()?).await?;
    Ok(Json(RestoredMail {
        messages: restored.messages,
        mailboxes: restored.mailboxes.iter().map(ToString::to_string).collect(),
    }))
}
