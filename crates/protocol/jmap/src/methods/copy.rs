//! Copies between the accounts of a session (RFC 8620 §5.4, §6.3; RFC 8621 §4.7).

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::email;
use super::standard::{Object, check_count, or_null};
use crate::call::{Arguments, Call, MethodResult};
use crate::error::{MethodError, SetError};
use crate::ids;
use crate::login::User;

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct EmailCopy {
    if_from_in_state: Option<String>,
    if_in_state: Option<String>,
    #[serde(default)]
    create: BTreeMap<String, Object>,
    #[serde(default)]
    on_success_destroy_original: bool,
    destroy_from_if_in_state: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct BlobCopy {
    #[serde(default)]
    blob_ids: BTreeSet<String>,
}

/// Checks both accounts, and returns the user in the source with the other arguments.
async fn parse<'a, T: serde::de::DeserializeOwned>(
    call: &Call<'a>,
    mut arguments: Arguments,
) -> Result<(&'a User, T), MethodError> {
    const NO_SOURCE: MethodError = MethodError::bare("fromAccountNotFound");
    let source = call.account(arguments.remove("fromAccountId").as_ref());
    let request = call.parse(arguments)?;
    call.user.check_account().await?;
    let source = source.ok_or(NO_SOURCE)?;
    if source.account() == call.user.account() {
        return Err(MethodError::arguments("the two accounts must differ"));
    }
    match source.check_account().await {
        Err(error) if error.is_no_account() => Err(NO_SOURCE),
        checked => checked.map(|()| (source, request)),
    }
}

/// The originals are destroyed last, so a failure leaves two copies, and never none.
pub(super) async fn emails(call: &mut Call<'_>, arguments: Arguments) -> MethodResult {
    let (source, request): (_, EmailCopy) = parse(call, arguments).await?;
    check_count(request.create.len())?;
    let original = |record: &Object| ids::parse_email(call.id(record.get("id")?.as_str()?));
    let originals =
        request.create.iter().filter_map(|(name, record)| Some((name.clone(), original(record)?)));
    let originals: BTreeMap<_, _> = originals.into_iter().collect();
    let found = source.snapshot(mailstore::emails::Selection {
        emails: originals.values().copied().collect(),
        ..Default::default()
    });
    let found = found.await?;
    if request.if_from_in_state.is_some_and(|state| state != ids::state(found.states.email)) {
        return Err(MethodError::bare("stateMismatch"));
    }
    let found: BTreeMap<_, _> = found.emails.iter().map(|email| (email.id, email)).collect();
    let records = request.create.into_iter().map(|(name, record)| {
        let email = originals.get(&name).and_then(|id| found.get(id)).copied();
        (name, record, email)
    });
    let records: Vec<_> = records.into_iter().collect();
    let mut response = Box::pin(email::copy(call, source, request.if_in_state, records)).await?;
    response["fromAccountId"] = source.account_id().into();
    if request.on_success_destroy_original {
        let copied = originals.iter().filter(|(name, _)| response["created"].get(name).is_some());
        let destroy: BTreeSet<_> = copied.map(|(_, id)| ids::email(*id)).collect();
        let arguments = json!({ "accountId": source.account_id(), "ifInState": request.destroy_from_if_in_state, "destroy": destroy });
        let target = std::mem::replace(&mut call.user, source);
        let has_changed = std::mem::take(&mut call.may_have_changed);
        let destroyed =
            Box::pin(email::set(call, serde_json::from_value(arguments).unwrap_or_default())).await;
        call.implicit_response = Some(match destroyed {
            Ok(mut destroyed) => {
                destroyed["accountId"] = source.account_id().into();
                ("Email/set", destroyed)
            }
            Err(error) if call.may_have_changed => ("error", error.after_changes().into_value()),
            Err(error) => ("error", error.into_value()),
        });
        call.user = target;
        call.may_have_changed |= has_changed;
    }
    Ok(response)
}

/// Each copy is an upload, which belongs to the user and serves in all their accounts.
pub(super) async fn blobs(call: &mut Call<'_>, arguments: Arguments) -> MethodResult {
    let (source, request): (_, BlobCopy) = parse(call, arguments).await?;
    check_count(request.blob_ids.len())?;
    let home = call.user.at_home();
    let key = home.profile().await?.upload_key;
    let mut copied = Map::new();
    let mut not_copied = Map::new();
    for id in request.blob_ids {
        match source.read_blob(&id, &call.memory).await? {
            Some(content) => {
                let name = home.name_upload(&key, home.store(content).await?);
                copied.insert(id, Value::from(name.to_string()))
            }
            None => not_copied.insert(id, SetError::not_found().into_value()),
        };
    }
    Ok(json!({
        "fromAccountId": source.account_id(), "accountId": call.user.account_id(),
        "copied": or_null(copied), "notCopied": or_null(not_copied),
    }))
}
