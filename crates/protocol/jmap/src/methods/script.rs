//! Sieve scripts (RFC 9661). They are ManageSieve's, and pass its checks.

use bytes::Bytes;
use mailstore::limits::SCRIPTS_MAX;
use mailstore::script::{SCRIPT_NAME_BYTES_MAX, ScriptCommand, ScriptList, ScriptName};
use mailstore::{Rejection, StoreError};
use managesieve::AccountScripts;
use serde::Deserialize;
use serde_json::{Value, json};
use sieve::Extension;

use super::standard::{
    Get, Matcher, Object, Query, Set, SetResponse, build_filter, check_sort, differences, id_of, operand,
    patched, property, take, unsupported_filter,
};
use crate::blobs::BlobName;
use crate::call::{Arguments, Call, MethodResult};
use crate::error::{CANNOT_SEND, Failure, MethodError, SetError};
use crate::ids;
use crate::server::JmapOptions;

const PROPERTIES: [&str; 4] = ["id", "name", "blobId", "isActive"];
const SETTABLE: [&str; 2] = ["name", "blobId"];
const ACTIVATE: &str = "onSuccessActivateScript";
const DEACTIVATE: &str = "onSuccessDeactivateScript";

/// Returns the account's capability.
pub(crate) fn capability(options: &JmapOptions) -> Value {
    let extensions = options.scripts.extensions;
    json!({
        "maxSizeScriptName": SCRIPT_NAME_BYTES_MAX,
        "maxSizeScript": options.scripts.script_bytes_max,
        "maxNumberScripts": SCRIPTS_MAX,
        "maxNumberRedirects": options.redirects_max,
        "sieveExtensions": extensions.iter().map(Extension::name).collect::<Vec<_>>(),
        "notificationMethods": extensions.has(Extension::Enotify).then_some(["mailto"]),
        "externalLists": extensions.has(Extension::Extlists).then_some(["urn", "tag"]),
    })
}

fn id(list: &ScriptList, name: &ScriptName) -> String {
    ids::hex("R", &list.id(name).to_be_bytes())
}

fn named(list: &ScriptList, id: &str) -> Result<ScriptName, SetError> {
    ids::parse_hex("R", id)
        .and_then(|id| list.with_id(u64::from_be_bytes(id)))
        .cloned()
        .ok_or_else(SetError::not_found)
}

fn object(list: &ScriptList, name: &ScriptName, content: &[u8]) -> Value {
    let blob = BlobName::of_script(list.id(name), content).to_string();
    json!({ "id": id(list, name), "name": name.as_str(), "blobId": blob, "isActive": list.active.as_ref() == Some(name) })
}

/// Returns the state and all objects.
async fn read(scripts: &AccountScripts) -> Result<(String, Vec<Value>), MethodError> {
    let list = scripts.list().await?;
    let mut objects = Vec::new();
    for name in list.sizes.keys() {
        match scripts.content(name).await {
            Err(StoreError::Rejected(Rejection::NoSuchScript)) => {
                return Err(MethodError::unavailable("a script was renamed or deleted while it was read"));
            }
            content => objects.push(object(&list, name, &content?)),
        }
    }
    Ok((ids::digest(&json!(objects)), objects))
}

pub(super) async fn get(call: &mut Call<'_>, arguments: Arguments) -> MethodResult {
    let request = Get::parse(call, arguments)?;
    let (state, objects) = read(&call.user.scripts().await?).await?;
    request.respond(call, &state, &PROPERTIES, objects)
}

pub(super) async fn query(call: &mut Call<'_>, arguments: Arguments) -> MethodResult {
    let request: Query = call.parse(arguments)?;
    check_sort(&request.sort, &["name", "isActive"])?;
    let (state, objects) = read(&call.user.scripts().await?).await?;
    let mut found = Vec::new();
    for object in objects {
        let name = object["name"].as_str().unwrap_or_default().to_lowercase();
        let mut matcher = Matcher(|property: &str, value: &Value| match property {
            "name" => Ok(name.contains(&operand::<String>(property, value)?.to_lowercase())),
            "isActive" => Ok(object["isActive"] == operand::<bool>(property, value)?),
            _ => Err(unsupported_filter("scripts have the conditions name and isActive")),
        });
        if build_filter(&request.filter, &mut matcher)? {
            found.push((name, object["isActive"] == true, id_of(&object).to_owned()));
        }
    }
    for comparator in request.sort.iter().rev() {
        found.sort_by(|one, other| {
            let order = if comparator.property == "name" { one.0.cmp(&other.0) } else { one.1.cmp(&other.1) };
            if comparator.is_descending() { order.reverse() } else { order }
        });
    }
    let mut response = request.page(call, &state, found.into_iter().map(|(.., id)| id).collect())?;
    response["canCalculateChanges"] = false.into();
    Ok(response)
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct Validate {
    blob_id: String,
}

pub(super) async fn validate(call: &mut Call<'_>, arguments: Arguments) -> MethodResult {
    let request: Validate = call.parse(arguments)?;
    call.user.scripts().await?;
    let outcome = SetResponse::default().of_record(checked(call, &request.blob_id).await)?;
    Ok(json!({ "error": outcome.err().map(SetError::into_value) }))
}

/// Returns the content of a blob that is a valid script.
async fn checked(call: &Call<'_>, blob: &str) -> Result<Bytes, Failure> {
    let content = call.user.read_blob(blob, &call.memory).await?;
    let content = content.ok_or_else(|| SetError::property("blobId", "there is no such blob"))?;
    call.user
        .service
        .checker
        .run(None, &content)
        .await?
        .map_err(|errors| SetError::new("invalidSieve", errors))?;
    // The blob holds the request's memory, and the script outlives that in the log.
    Ok(Bytes::copy_from_slice(&content))
}

pub(super) async fn set(call: &mut Call<'_>, mut arguments: Arguments) -> MethodResult {
    // Bulwark follows a draft of the RFC, in which null deactivates. Beside any other argument, it stands for an omitted one.
    let is_lone_null = arguments.len() == 2 && arguments.get(ACTIVATE) == Some(&Value::Null);
    let activated: Option<String> = take(&mut arguments, ACTIVATE)?;
    let deactivates = take::<bool>(&mut arguments, DEACTIVATE)? || is_lone_null;
    let request = Set::parse(call, arguments)?;
    let scripts = &call.user.scripts().await?;
    let mut response = SetResponse::new(request.if_in_state);
    response.observe(call, read(scripts).await?.0)?;
    for (name, record) in request.create {
        let created = create(call, scripts, record).await;
        response.record_creation(call, name, created)?;
    }
    for (id, patch) in request.update {
        let id = call.id(&id).to_owned();
        let updated = update(call, scripts, &id, &patch).await;
        response.record_update(id, updated)?;
    }
    for id in request.destroy {
        let id = call.id(&id).to_owned();
        let destroyed = match named(&scripts.list().await?, &id) {
            Ok(name) => call.changing(scripts.change(ScriptCommand::Delete { name })).await,
            Err(error) => Err(error.into()),
        };
        response.record_destruction(id, destroyed)?;
    }
    if response.is_success() {
        activate(call, scripts, activated, deactivates, &mut response).await?;
    }
    Ok(response.finish(read(scripts).await?.0))
}

async fn activate(
    call: &mut Call<'_>,
    scripts: &AccountScripts,
    activated: Option<String>,
    deactivates: bool,
    response: &mut SetResponse,
) -> Result<(), MethodError> {
    let list = scripts.list().await?;
    // An unknown ID is ignored (RFC 9661 §2.4).
    let wanted = activated.and_then(|id| named(&list, call.id(&id)).ok());
    if wanted == list.active || (wanted.is_none() && !deactivates) {
        return Ok(());
    }
    let outcome = call.changing(scripts.change(ScriptCommand::Activate(wanted.clone()))).await;
    response.of_record(outcome)?.map_err(|refusal| {
        if refusal == SetError::new("forbidden", CANNOT_SEND) {
            MethodError::new("forbidden", CANNOT_SEND)
        } else {
            MethodError::unavailable("the script was renamed or deleted before its activation")
        }
    })?;
    for name in list.active.iter().chain(&wanted) {
        response.report(id(&list, name), "isActive", (Some(name) == wanted.as_ref()).into());
    }
    Ok(())
}

/// Parses a name that no other script has.
fn free_name(list: &ScriptList, text: &str, own: Option<&ScriptName>) -> Result<ScriptName, SetError> {
    let name = ScriptName::parse(text)
        .ok_or_else(|| SetError::property("name", "it is empty or too long, or has a control character"))?;
    if list.sizes.contains_key(&name) && Some(&name) != own {
        Err(SetError::new("alreadyExists", "another script has this name")
            .with("existingId", id(list, &name).into()))
    } else {
        Ok(name)
    }
}

async fn create(call: &mut Call<'_>, scripts: &AccountScripts, record: Object) -> Result<Value, Failure> {
    let wanted = patched(json!({ "name": null, "blobId": null, "isActive": false }), &record, &SETTABLE)?;
    let name = property::<Option<String>>(&wanted, "name")?
        .unwrap_or_else(|| ids::hex("script-", &call.user.service.random::<4>()));
    let name = free_name(&scripts.list().await?, &name, None)?;
    let content = checked(call, &property::<String>(&wanted, "blobId")?).await?;
    call.changing(scripts.change(ScriptCommand::Put {
        name: name.clone(),
        content: content.clone(),
        replace: false,
    }))
    .await?;
    Ok(differences(&object(&scripts.list().await?, &name, &content), &record.into()))
}

async fn update(
    call: &mut Call<'_>,
    scripts: &AccountScripts,
    id: &str,
    patch: &Object,
) -> Result<Value, Failure> {
    let list = scripts.list().await?;
    let from = named(&list, id)?;
    let mut content = scripts.content(&from).await?;
    let current = object(&list, &from, &content);
    let wanted = patched(current.clone(), patch, &SETTABLE)?;
    let to = free_name(&list, &property::<String>(&wanted, "name")?, Some(&from))?;
    let is_saved_again = list.withheld.contains(&from) && patch.contains_key("blobId");
    if is_saved_again || wanted["blobId"] != current["blobId"] {
        content = checked(call, &property::<String>(&wanted, "blobId")?).await?;
        call.changing(scripts.change(ScriptCommand::Put {
            name: from.clone(),
            content: content.clone(),
            replace: true,
        }))
        .await?;
    }
    if to != from {
        call.changing(scripts.change(ScriptCommand::Rename { from, to: to.clone() })).await?;
    }
    Ok(differences(&object(&scripts.list().await?, &to, &content), &wanted))
}
