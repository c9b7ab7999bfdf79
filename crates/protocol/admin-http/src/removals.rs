//! Removes selected mail from an account, or from a page of the accounts of a domain or of the site, and undoes that.

use admin_access::Guard;
use admin_access::reports::Removal;
use axum::Json;
use axum::extract::{Path, Query};
use axum::http::StatusCode;
use futures::TryStreamExt;
use mailstore::StoreError;
use mailstore::ports::{AccountPage, AccountScope, BoxStream, SupportAdministration};
use mailstore::support::{MailSelection, RemovalRequest, RemovalSender, RemovalStep, SenderCounts};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::routes;

use crate::callers::{Admin, Owner};
use crate::input::{self, AccountPath, Body, DomainPath, Paging};
use crate::problem::Problem;
use crate::recency::Recency;
use crate::routes::Routes;

/// Selects messages. All conditions must match.
#[derive(Default, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct NewRemoval {
    /// The whole Message-ID. Not for a help desk.
    message_id: Option<String>,
    /// A part of `From:`. Only for site administrators.
    sender: Option<String>,
    /// Only from these senders, each exactly an `address` in the `senders` of a count. Only for site administrators.
    #[serde(deserialize_with = "input::present")]
    #[schema(min_items = 1, max_items = 500, nullable = false)]
    exact_senders: Option<Vec<String>>,
    /// A part of `Subject:`. Only for site administrators.
    subject: Option<String>,
    /// Arrived at or after this time, in RFC 3339 format.
    since: Option<String>,
    /// Arrived before this time; now if left out. With `exact_senders`, `skip_drafts_and_sent` or `trash`, a message must also have
    /// been put into its mailbox by then.
    before: Option<String>,
    /// A name, or a special use such as `\Junk`.
    mailbox: Option<String>,
    /// Only the mailboxes that the quota counts as Trash, which can be more than `\Trash`. With a name in `mailbox` and no
    /// `subfolders`: that mailbox, if it is one of them or below one.
    trash: bool,
    /// Also the mailboxes below `mailbox` or `trash`. Only for one account.
    subfolders: bool,
    /// Leave out `\Drafts`, `\Sent` and the mailboxes below them.
    skip_drafts_and_sent: bool,
    /// Only messages with `\Deleted`.
    marked_deleted: bool,
    /// Only messages whose mailbox has an older one with the same content, which gets their flags.
    #[schema(example = true)]
    duplicates: bool,
    /// Whether the oldest deleted mail may be lost to make room; a count then says how much. Only for one account.
    evict: bool,
    /// The most messages that this request may remove. Without it, they are only counted.
    #[serde(deserialize_with = "input::amount")]
    expect: Option<u64>,
    /// With `expect`: 1 to 64 letters, digits and `.-_`, which name the removal for an undo.
    id: String,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct RemovalName {
    #[schema(example = "case-4711")]
    id: String,
}

#[derive(Serialize, ToSchema)]
pub(crate) struct RemovalPage {
    #[serde(flatten)]
    totals: Removal,
    /// In a count with a condition on a header: all matches of the first 500 senders, ordered by address. Only for site administrators.
    senders: Vec<MatchingSender>,
    /// In a count: the size of the messages.
    storage_bytes: u64,
    /// In a count: the end of the selected period. Pass it on to the next page and to the removal, so that newer mail stays.
    before: Option<String>,
    /// The `after` of the next page; `null` on the last one.
    next: Option<String>,
}

/// The matching messages of one sender.
#[derive(Serialize, ToSchema)]
struct MatchingSender {
    /// The addresses in `From:`, in lower case, or its text if it has none.
    address: String,
    messages: u64,
    /// Further matching messages that their owners have deleted.
    withheld: u64,
    /// Up to five subjects of the messages, which differ in more than their digits.
    subjects: Vec<String>,
}

impl From<RemovalSender> for MatchingSender {
    fn from(sender: RemovalSender) -> Self {
        Self {
            address: sender.address,
            messages: sender.messages,
            withheld: sender.withheld,
            subjects: sender.subjects,
        }
    }
}

type Totals = Result<Json<RemovalPage>, Problem>;

pub(crate) fn routes() -> Routes {
    Routes::new()
        .routes(routes!(remove_mail))
        .routes(routes!(remove_own_mail))
        .routes(routes!(undo_removal))
        .routes(routes!(remove_domain_mail))
        .routes(routes!(undo_domain_removal))
        .routes(routes!(remove_site_mail))
        .routes(routes!(undo_site_removal))
}

fn account_page(paging: &Paging) -> Result<AccountPage, Problem> {
    Ok(AccountPage { limit: Some(paging.limit()?.into()), ..input::account_page(paging)? })
}

fn page_of(scope: &AccountScope) -> AccountPage {
    match scope {
        AccountScope::Domain(_, page) | AccountScope::SitePage(page) => *page,
        AccountScope::Account(_) | AccountScope::Site => AccountPage::default(),
    }
}

async fn remove(ports: &Guard, scope: &AccountScope, recency: Recency, new: NewRemoval) -> Totals {
    if new.evict && new.expect.is_some() {
        recency.require_presence()?;
    }
    if new.exact_senders.as_ref().is_some_and(Vec::is_empty) {
        return Err(Problem::invalid("`exact_senders` must name at least one sender"));
    }
    let selection = MailSelection {
        message_id: new.message_id,
        sender: new.sender,
        subject: new.subject,
        since: input::millis("since", new.since)?,
        before: input::millis("before", new.before)?,
        mailbox: new.mailbox,
        is_marked_deleted: new.marked_deleted,
        is_duplicate: new.duplicates,
        includes_subfolders: new.subfolders,
        exact_senders: new.exact_senders.unwrap_or_default(),
        skips_drafts_and_sent: new.skip_drafts_and_sent,
        is_in_trash: new.trash,
    };
    let request =
        RemovalRequest { selection: Some(selection), expected: new.expect, id: new.id, may_evict: new.evict };
    totals(ports.mail_remove(scope, request).await?, scope, new.expect.is_none()).await
}

/// Fails if nothing is found in the whole scope. One page of several may well have nothing.
async fn undo(ports: &Guard, scope: &AccountScope, name: RemovalName) -> Totals {
    let page = totals(ports.mail_undo(scope, name.id).await?, scope, false).await?;
    let is_partial = page.next.is_some() || page_of(scope).after.is_some();
    let Removal { messages, gone, failed, withheld, .. } = page.totals;
    if !is_partial && messages + gone + failed + withheld == 0 {
        let detail = "the removal has no mail here: it is undone already, has expired, or has another ID";
        return Err(Problem::new(StatusCode::NOT_FOUND, "no_such_removal", detail));
    }
    Ok(page)
}

async fn totals(
    mut steps: BoxStream<Result<RemovalStep, StoreError>>,
    scope: &AccountScope,
    is_count: bool,
) -> Totals {
    let mut totals = Removal::default();
    let mut senders = SenderCounts::default();
    let mut storage_bytes = 0;
    let mut before = None;
    let mut last = None;
    // A page of the site goes on after a group that cannot be listed, and reports that as a failure.
    let ends_at_gap = !matches!(scope, AccountScope::SitePage(_));
    while let Some(mut step) = steps.try_next().await? {
        if let Some(failure) = &step.failure
            && ends_at_gap
            && step.account.is_empty()
        {
            // The end of the page is not known.
            return Err(Problem::unavailable(format!("{failure}; repeat the request")));
        }
        if step.is_count == is_count {
            last = Some(step.account.clone());
            for sender in std::mem::take(&mut step.senders) {
                senders.add(sender);
            }
            storage_bytes += step.size_bytes;
            before = step.before;
            totals.add(step);
        }
    }
    let is_full = page_of(scope).limit == Some(totals.searched);
    Ok(Json(RemovalPage {
        totals,
        senders: senders.into_list().into_iter().map(MatchingSender::from).collect(),
        storage_bytes,
        before: before.and_then(exact_time),
        next: if is_full { last } else { None },
    }))
}

/// Keeps the milliseconds, unlike the other times of the API.
fn exact_time(millis: u64) -> Option<String> {
    let time = jiff::Timestamp::from_millisecond(i64::try_from(millis).ok()?).ok()?;
    Some(time.to_string())
}

/// Count or remove selected mail of an account
///
/// The messages become deleted mail. A help desk may select `trash`, `\Trash`, `\Junk`, `marked_deleted` and `duplicates`.
#[utoipa::path(post, path = "/v1/accounts/{account}/mail/remove", tag = "support", params(AccountPath), request_body = NewRemoval,
    responses((status = 200, description = "The totals; see `failed`.", body = RemovalPage)))]
async fn remove_mail(
    Admin(ports): Admin,
    Path(path): Path<AccountPath>,
    recency: Recency,
    Body(new): Body<NewRemoval>,
) -> Totals {
    remove(&ports, &AccountScope::Account(path.selector()?), recency, new).await
}

/// Count or remove one's own `trash`, `\Trash`, `\Junk`, `marked_deleted` or `duplicates`
///
/// The messages become deleted mail.
#[utoipa::path(post, path = "/v1/me/mail/remove", tag = "self-service", security(("password" = [])), request_body = NewRemoval,
    responses((status = 200, description = "The totals; see `failed`.", body = RemovalPage)))]
async fn remove_own_mail(
    Owner(ports, account): Owner,
    recency: Recency,
    Body(new): Body<NewRemoval>,
) -> Totals {
    remove(&ports, &AccountScope::Account(account), recency, new).await
}

/// Undo a removal in an account
#[utoipa::path(post, path = "/v1/accounts/{account}/mail/undo", tag = "support", params(AccountPath), request_body = RemovalName,
    responses((status = 200, description = "The totals; see `failed` and `gone`.", body = RemovalPage)))]
async fn undo_removal(
    Admin(ports): Admin,
    Path(path): Path<AccountPath>,
    Body(name): Body<RemovalName>,
) -> Totals {
    let scope = AccountScope::Account(path.selector()?);
    undo(&ports, &scope, name).await
}

/// Count or remove selected mail in a page of a domain's accounts
///
/// The selection needs `since` with a header condition, `before` with `\Trash` or `\Junk`, or `duplicates`. Repeating a request is safe.
#[utoipa::path(post, path = "/v1/domains/{domain}/mail/remove", tag = "support", params(DomainPath, Paging), request_body = NewRemoval,
    responses((status = 200, description = "The totals of the page; see `failed`.", body = RemovalPage)))]
async fn remove_domain_mail(
    Admin(ports): Admin,
    Path(path): Path<DomainPath>,
    Query(paging): Query<Paging>,
    recency: Recency,
    Body(new): Body<NewRemoval>,
) -> Totals {
    let scope = AccountScope::Domain(path.name()?, account_page(&paging)?);
    remove(&ports, &scope, recency, new).await
}

/// Undo a removal in a page of a domain's accounts
#[utoipa::path(post, path = "/v1/domains/{domain}/mail/undo", tag = "support", params(DomainPath, Paging), request_body = RemovalName,
    responses((status = 200, description = "The totals of the page; see `failed` and `gone`.", body = RemovalPage)))]
async fn undo_domain_removal(
    Admin(ports): Admin,
    Path(path): Path<DomainPath>,
    Query(paging): Query<Paging>,
    Body(name): Body<RemovalName>,
) -> Totals {
    let scope = AccountScope::Domain(path.name()?, account_page(&paging)?);
    undo(&ports, &scope, name).await
}

/// Count or remove selected mail in a page of all accounts
///
/// This covers accounts without a domain too, and needs the same conditions as for a domain. Only for site administrators.
#[utoipa::path(post, path = "/v1/site/mail/remove", tag = "support", params(Paging), request_body = NewRemoval,
    responses((status = 200, description = "The totals of the page; see `failed`.", body = RemovalPage)))]
async fn remove_site_mail(
    Admin(ports): Admin,
    Query(paging): Query<Paging>,
    recency: Recency,
    Body(new): Body<NewRemoval>,
) -> Totals {
    let scope = AccountScope::SitePage(account_page(&paging)?);
    remove(&ports, &scope, recency, new).await
}

/// Undo a removal in a page of all accounts
#[utoipa::path(post, path = "/v1/site/mail/undo", tag = "support", params(Paging), request_body = RemovalName,
    responses((status = 200, description = "The totals of the page; see `failed` and `gone`.", body = RemovalPage)))]
async fn undo_site_removal(
    Admin(ports): Admin,
    Query(paging): Query<Paging>,
    Body(name): Body<RemovalName>,
) -> Totals {
    let scope = AccountScope::SitePage(account_page(&paging)?);
    undo(&ports, &scope, name).await
}
