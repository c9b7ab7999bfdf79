//! Reads, cancels and destroys the records of submissions.

use std::cmp::Ordering;
use std::collections::BTreeSet;

use bytes::Bytes;
use mailstore::emails::State;
use mailstore::support::submission_change::Kind;
use mailstore::support::{
    RecipientOutcome, RecipientReport, SubmissionChange, SubmissionLabel, SubmissionList, SubmissionRecord,
    SubmissionSelection, SubmissionStage,
};
use mailstore::time::Timestamp;
use mailstore::{Rejection, StoreError};
use serde_json::{Value, json};

use crate::call::{Arguments, Call, MethodResult};
use crate::error::{Failure, MethodError, SetError};
use crate::methods::standard::{
    CANNOT_CALCULATE, Changes, Comparator, Get, Matcher, Object, Query, QueryChanges, build_filter,
    check_count, check_sort, operand, patched, unsupported_filter,
};
use crate::{dates, ids};

const PROPERTIES: [&str; 10] = [
    "id",
    "identityId",
    "emailId",
    "threadId",
    "envelope",
    "sendAt",
    "undoStatus",
    "deliveryStatus",
    "dsnBlobIds",
    "mdnBlobIds",
];
/// RFC 8621 §7.3 misspells `sendAt`, and clients use both names.
const SORTS: [&str; 4] = ["emailId", "threadId", "sentAt", "sendAt"];
const FILTER_BYTES_MAX: usize = 128 * 1024;
const ID_PREFIX: &str = "E";
/// The state of an account that has never had a record.
const FIRST_STATE: &str = "none";

/// Returns an ID that sorts by its time.
pub(super) fn new_id(now: Timestamp, random: [u8; 6]) -> Bytes {
    [&now.0.to_be_bytes()[2..], &random].concat().into()
}

/// Reads the records with these IDs, or all.
async fn read(call: &Call<'_>, ids: Option<&[String]>) -> Result<SubmissionList, MethodError> {
    let parsed = ids.into_iter().flatten().filter_map(|id| ids::parse_hex::<12>(ID_PREFIX, call.id(id)));
    let selection = &SubmissionSelection {
        is_all: ids.is_none(),
        ids: parsed.map(|id| Bytes::copy_from_slice(&id)).collect(),
    };
    let emails = &call.user.service.parts.emails;
    Ok(call
        .user
        .call("submissions", |caller| async move { emails.submissions(&caller, selection).await })
        .await?)
}

fn state_of(list: &SubmissionList) -> String {
    list.log
        .as_ref()
        .filter(|log| log.state > 0)
        .map_or(FIRST_STATE.to_owned(), |log| ids::state(State(log.state)))
}

pub(super) async fn state(call: &Call<'_>) -> Result<String, MethodError> {
    Ok(state_of(&read(call, Some(&[])).await?))
}

/// Returns the Emails of these submissions.
pub(super) async fn emails(call: &Call<'_>, ids: &[String]) -> Result<BTreeSet<String>, MethodError> {
    if ids.is_empty() {
        return Ok(BTreeSet::new());
    }
    let list = read(call, Some(ids)).await?;
    Ok(visible(&list).map(|(label, _)| label.email.clone()).collect())
}

fn visible(list: &SubmissionList) -> impl Iterator<Item = (&SubmissionLabel, &SubmissionRecord)> {
    list.records
        .iter()
        .filter(|record| !record.is_destroyed)
        .filter_map(|record| Some((record.label.as_ref()?, record)))
}

fn send_at(label: &SubmissionLabel) -> i64 {
    Timestamp(label.hold_until.unwrap_or(label.submitted)).seconds().cast_signed()
}

fn undo_status(record: &SubmissionRecord) -> &'static str {
    match record.stage() {
        SubmissionStage::Pending => "pending",
        SubmissionStage::Cancelled => "canceled",
        SubmissionStage::Final | SubmissionStage::Lost | SubmissionStage::Unspecified => "final",
    }
}

/// Returns the properties that the server gives a new submission.
pub(super) fn created(label: &SubmissionLabel) -> Value {
    json!({
        "id": ids::hex(ID_PREFIX, &label.id),
        "threadId": label.thread,
        "sendAt": dates::utc(send_at(label)),
        "undoStatus": label.hold_until.map_or("final", |_| "pending"),
        "deliveryStatus": null,
        "dsnBlobIds": [],
        "mdnBlobIds": [],
    })
}

fn object(label: &SubmissionLabel, record: &SubmissionRecord) -> Value {
    let mut object = created(label);
    let parameters = label.hold_until.map(|_| json!({ "HOLDUNTIL": object["sendAt"] }));
    let recipients: Vec<_> =
        record.recipients.iter().map(|to| json!({ "email": to.address, "parameters": null })).collect();
    object["identityId"] = label.identity.as_str().into();
    object["emailId"] = label.email.as_str().into();
    object["envelope"] =
        json!({ "mailFrom": { "email": record.sender, "parameters": parameters }, "rcptTo": recipients });
    object["undoStatus"] = undo_status(record).into();
    object["deliveryStatus"] =
        record.recipients.iter().map(|to| (to.address.as_str(), delivery_status(to))).collect();
    object
}

/// Where no server has replied, the reply is made up, as RFC 8621 §7 asks.
fn delivery_status(report: &RecipientReport) -> Value {
    let reason = report.reason.as_str();
    let (delivered, code) = match report.outcome() {
        RecipientOutcome::Queued if reason.is_empty() => ("queued", "250 2.0.0 queued"),
        RecipientOutcome::Queued => ("queued", "451 4.0.0 "),
        RecipientOutcome::Relayed | RecipientOutcome::Unspecified => {
            ("unknown", "250 2.0.0 accepted by the next server")
        }
        RecipientOutcome::Failed => ("no", "554 5.0.0 "),
    };
    let code = if reason.starts_with(['4', '5']) { "" } else { code };
    json!({ "smtpReply": format!("{code}{reason}"), "delivered": delivered, "displayed": "unknown" })
}

pub(in crate::methods) async fn get(call: &mut Call<'_>, arguments: Arguments) -> MethodResult {
    let request = Get::parse(call, arguments)?;
    let list = read(call, request.ids.as_deref()).await?;
    check_count(visible(&list).count())?;
    request.respond(
        call,
        &state_of(&list),
        &PROPERTIES,
        visible(&list).map(|(label, record)| object(label, record)).collect(),
    )
}

/// Returns the IDs that were created, updated and destroyed since a state.
fn changed_since(list: &SubmissionList, state: &str) -> Result<[Vec<String>; 3], MethodError> {
    let log = list.log.clone().unwrap_or_default();
    let since = if state == FIRST_STATE { Some(State(0)) } else { ids::parse_state(state) };
    let State(since) =
        since.filter(|since| (log.oldest_state..=log.state).contains(&since.0)).ok_or(CANNOT_CALCULATE)?;
    let [mut created, mut updated, mut destroyed] = <[Vec<String>; 3]>::default();
    for record in list.records.iter().filter(|record| record.changed > since) {
        let id = ids::hex(ID_PREFIX, record.id());
        if record.created > since {
            if !record.is_destroyed {
                created.push(id);
            }
        } else if record.is_destroyed {
            destroyed.push(id);
        } else {
            updated.push(id);
        }
    }
    let expired = log.expired.iter().filter(|old| (old.created..old.changed).contains(&since));
    destroyed.extend(expired.map(|old| ids::hex(ID_PREFIX, &old.id)));
    Ok([created, updated, destroyed])
}

pub(in crate::methods) async fn changes(call: &mut Call<'_>, arguments: Arguments) -> MethodResult {
    let request: Changes = call.parse(arguments)?;
    let list = read(call, None).await?;
    let changed = changed_since(&list, &request.since_state)?;
    if changed.iter().flatten().count() > request.objects_max() {
        return Err(CANNOT_CALCULATE);
    }
    Ok(request.respond(&state_of(&list), false, changed))
}

fn is_match(
    call: &Call<'_>,
    filter: &Value,
    label: &SubmissionLabel,
    record: &SubmissionRecord,
) -> Result<bool, MethodError> {
    let condition = |property: &str, value: &Value| {
        let has =
            |own: &str| Ok(operand::<Vec<String>>(property, value)?.iter().any(|id| call.id(id) == own));
        let time = || {
            value
                .as_str()
                .and_then(dates::parse)
                .ok_or_else(|| MethodError::arguments(format!("{property} is not a date")))
        };
        match property {
            _ if value.is_null() => Ok(true),
            "identityIds" => has(&label.identity),
            "emailIds" => has(&label.email),
            "threadIds" => has(&label.thread),
            "undoStatus" => Ok(value == undo_status(record)),
            "before" => Ok(send_at(label) < time()?.unix_seconds),
            "after" => Ok(send_at(label) >= time()?.unix_seconds),
            _ => Err(unsupported_filter(format!("submissions have no condition {property:.100}"))),
        }
    };
    build_filter(filter, &mut Matcher(condition))
}

async fn matching(
    call: &Call<'_>,
    list: &SubmissionList,
    filter: &Value,
    sort: &[Comparator],
) -> Result<Vec<String>, MethodError> {
    check_sort(sort, &SORTS)?;
    if filter.to_string().len() > FILTER_BYTES_MAX {
        return Err(unsupported_filter("the filter is too large"));
    }
    // An invalid filter is refused even if there is no record.
    is_match(call, filter, &SubmissionLabel::default(), &SubmissionRecord::default())?;
    let mut found = Vec::new();
    for (label, record) in visible(list) {
        if is_match(call, filter, label, record)? {
            found.push(label);
        }
        tokio::task::consume_budget().await;
    }
    found.sort_by(|one, other| {
        sort.iter().map(|by| compare(by, one, other)).fold(Ordering::Equal, Ordering::then)
    });
    Ok(found.iter().map(|label| ids::hex(ID_PREFIX, &label.id)).collect())
}

fn compare(by: &Comparator, one: &SubmissionLabel, other: &SubmissionLabel) -> Ordering {
    let order = match by.property.as_str() {
        "emailId" => one.email.cmp(&other.email),
        "threadId" => one.thread.cmp(&other.thread),
        _ => send_at(one).cmp(&send_at(other)),
    };
    if by.is_descending() { order.reverse() } else { order }
}

pub(in crate::methods) async fn query(call: &mut Call<'_>, arguments: Arguments) -> MethodResult {
    let request: Query = call.parse(arguments)?;
    let list = read(call, None).await?;
    let ids = matching(call, &list, &request.filter, &request.sort).await?;
    request.page(call, &state_of(&list), ids)
}

/// Each changed record is removed, and added again where it is now (RFC 8620 §5.6).
pub(in crate::methods) async fn query_changes(call: &mut Call<'_>, arguments: Arguments) -> MethodResult {
    let request: QueryChanges = call.parse(arguments)?;
    let list = read(call, None).await?;
    let [created, updated, destroyed] = changed_since(&list, &request.since_query_state)?;
    let ids = matching(call, &list, &request.filter, &request.sort).await?;
    let total = ids.len() as u64;
    let changed: BTreeSet<_> = created.iter().chain(&updated).collect();
    let added = (0..).zip(ids).filter(|(_, id)| changed.contains(id)).collect();
    request.respond(&state_of(&list), total, [updated, destroyed].concat(), added)
}

/// Cancels a submission, which is the only possible update. Returns the ID of its Email.
pub(super) async fn update(call: &mut Call<'_>, id: &str, patch: &Object) -> Result<String, Failure> {
    let list = read(call, Some(&[id.to_owned()])).await?;
    let (label, record) = visible(&list).next().ok_or_else(SetError::not_found)?;
    match patched(object(label, record), patch, &["undoStatus"])?["undoStatus"].as_str() {
        Some(status) if status == undo_status(record) => {}
        Some("canceled") => change(call, Kind::Cancel(label.id.clone())).await?,
        _ => return Err(SetError::property("undoStatus", "it can only become `canceled`").into()),
    }
    Ok(label.email.clone())
}

/// Hides a record, which does not stop its mail (RFC 8621 §7.5). Returns the ID of its Email.
pub(super) async fn destroy(call: &mut Call<'_>, id: &str) -> Result<String, Failure> {
    let list = read(call, Some(&[id.to_owned()])).await?;
    let (label, record) = visible(&list).next().ok_or_else(SetError::not_found)?;
    if record.stage() == SubmissionStage::Pending {
        return Err(SetError::new(
            "forbidden",
            "cancel it first, or it would be sent with no way to stop it",
        )
        .into());
    }
    change(call, Kind::Destroy(label.id.clone())).await?;
    Ok(label.email.clone())
}

async fn change(call: &mut Call<'_>, kind: Kind) -> Result<(), Failure> {
    let user = call.user;
    let request = call.next_request();
    let change = &SubmissionChange { kind: Some(kind) };
    let changed = user.call("change_submission", |caller| async move {
        match user.service.parts.emails.change_submission(&caller, request, change).await {
            Err(StoreError::Rejected(Rejection::NoSuchMessage)) => Ok(Err(SetError::not_found())),
            Err(StoreError::Rejected(Rejection::NotPermitted)) => {
                Ok(Err(SetError::new("cannotUnsend", "sending has begun")))
            }
            outcome => outcome.map(|_| Ok(())),
        }
    });
    Ok(call.changing(changed).await??)
}
