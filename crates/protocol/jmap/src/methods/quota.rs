//! Quotas (RFC 9425): one object for each limit that the account has.

use serde_json::{Value, json};

use super::standard::{
    CANNOT_CALCULATE, Changes, Get, Matcher, Query, QueryChanges, build_filter, check_sort, id_of, operand,
    unsupported_filter,
};
use crate::call::{Arguments, Call, MethodResult};
use crate::error::MethodError;
use crate::ids;
use crate::session::MAIL;

const PROPERTIES: [&str; 10] = [
    "id",
    "resourceType",
    "used",
    "hardLimit",
    "scope",
    "name",
    "types",
    "warnLimit",
    "softLimit",
    "description",
];
/// The ID, the resource and the type of each possible object.
const QUOTAS: [(&str, &str, &str); 3] =
    [("storage", "octets", "Email"), ("messages", "count", "Email"), ("mailboxes", "count", "Mailbox")];

/// Returns the objects, and a state that has a hash of each possible one.
async fn read(call: &Call<'_>) -> Result<(Vec<Value>, String), MethodError> {
    let mail = &call.user.service.parts.mail;
    let quota = call.user.call("quota", |caller| async move { mail.quota(&caller).await }).await?;
    let limits = quota.limits;
    let usage = quota.usage;
    let numbers = [
        (limits.storage_bytes, usage.storage_bytes),
        (limits.messages, usage.messages),
        (limits.mailboxes, quota.mailboxes.into()),
    ];
    // A client is not told of types whose capability it does not use (RFC 9425 §4.1).
    let knows_mail = call.using.iter().any(|used| used == MAIL);
    let objects: Vec<_> = QUOTAS
        .into_iter()
        .zip(numbers)
        .map(|((id, resource, of), (limit, used))| {
            if !knows_mail {
                return None;
            }
            Some(json!({
                "id": id, "resourceType": resource, "used": used, "hardLimit": limit?, "scope": "account",
                "name": id, "types": [of], "warnLimit": null, "softLimit": null, "description": null,
            }))
        })
        .collect();
    let state = objects
        .iter()
        .map(|object| object.as_ref().map(ids::digest).unwrap_or_default())
        .collect::<Vec<_>>()
        .join(".");
    Ok((objects.into_iter().flatten().collect(), state))
}

pub(super) async fn get(call: &mut Call<'_>, arguments: Arguments) -> MethodResult {
    let request = Get::parse(call, arguments)?;
    let (objects, state) = read(call).await?;
    request.respond(call, &state, &PROPERTIES, objects)
}

pub(super) async fn changes(call: &mut Call<'_>, arguments: Arguments) -> MethodResult {
    let request: Changes = call.parse(arguments)?;
    let (_, state) = read(call).await?;
    let mut known: Vec<_> = request.since_state.split('.').collect();
    if known.len() != QUOTAS.len()
        || !known.iter().all(|hash| hash.is_empty() || ids::parse_hex::<8>("H", hash).is_some())
    {
        return Err(CANNOT_CALCULATE);
    }
    let mut lists = <[Vec<String>; 3]>::default();
    let all = known.iter_mut().zip(state.split('.')).zip(QUOTAS);
    for ((known, now), (id, _, _)) in
        all.filter(|((known, now), _)| **known != *now).take(request.objects_max())
    {
        let list = if known.is_empty() { 0 } else { 1 + usize::from(now.is_empty()) };
        lists[list].push(id.to_owned());
        *known = now;
    }
    let reached = known.join(".");
    let mut response = request.respond(&reached, reached != state, lists);
    response["updatedProperties"] = Value::Null;
    Ok(response)
}

pub(super) async fn query(call: &mut Call<'_>, arguments: Arguments) -> MethodResult {
    let request: Query = call.parse(arguments)?;
    let (found, state) = list(call, &request.filter, &request.sort).await?;
    let mut response = request.page(call, &state, found)?;
    response["canCalculateChanges"] = false.into();
    Ok(response)
}

pub(super) async fn query_changes(call: &mut Call<'_>, arguments: Arguments) -> MethodResult {
    let request: QueryChanges = call.parse(arguments)?;
    match list(call, &request.filter, &request.sort).await? {
        (found, state) if state == request.since_query_state => {
            request.respond(&state, found.len() as u64, Vec::new(), Vec::new())
        }
        _ => Err(CANNOT_CALCULATE),
    }
}

async fn list(
    call: &Call<'_>,
    filter: &Value,
    sort: &[super::standard::Comparator],
) -> Result<(Vec<String>, String), MethodError> {
    check_sort(sort, &["name", "used"])?;
    let (objects, state) = read(call).await?;
    let mut found = Vec::new();
    for object in objects {
        let test = |property: &str, value: &Value| match property {
            "name" => Ok(id_of(&object).contains(&operand::<String>(property, value)?)),
            "scope" | "resourceType" => Ok(object[property] == *value),
            "type" => Ok(object["types"][0] == *value),
            _ => Err(unsupported_filter(format!("quotas have no condition {property:.100}"))),
        };
        if build_filter(filter, &mut Matcher(test))? {
            found.push(object);
        }
    }
    for comparator in sort.iter().rev() {
        let key = |object: &Value| {
            (object[&comparator.property].as_u64(), object[&comparator.property].as_str().map(str::to_owned))
        };
        found.sort_by(|one, other| {
            if comparator.is_descending() { key(other).cmp(&key(one)) } else { key(one).cmp(&key(other)) }
        });
    }
    Ok((found.iter().map(|object| id_of(object).to_owned()).collect(), state))
}
