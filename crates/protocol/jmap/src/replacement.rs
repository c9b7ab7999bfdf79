//! Some webmail destroys a draft in one call, and creates its successor in a neighbouring one. The two run as one, so that a
//! refused creation loses no draft. Neither does a destruction that comes later in the request.

use serde_json::Value;

use crate::call::Arguments;

const METHOD: &str = "Email/set";

type MethodCall = (String, Arguments, String);

/// Returns whether one of the calls only destroys one Email, and the other only creates one.
pub(crate) fn is_pair(call: &MethodCall, next_call: &MethodCall) -> bool {
    let (name, first, _) = call;
    let (next_name, second, _) = next_call;
    [name, next_name] == [METHOD; 2]
        && [first.len(), second.len()] == [2; 2]
        && first.get("accountId").is_some_and(|account| second.get("accountId") == Some(account))
        && (replaces(first, second) || replaces(second, first))
}

fn replaces(creation: &Arguments, destruction: &Arguments) -> bool {
    let created = creation.get("create").and_then(Value::as_object);
    let destroyed = destruction.get("destroy").and_then(Value::as_array);
    created.is_some_and(|new| new.len() == 1)
        && matches!(destroyed.map(Vec::as_slice), Some([Value::String(id)]) if !id.starts_with('#'))
}

/// Returns whether a call is to create Emails.
pub(crate) fn creates_emails(name: &str, arguments: &Arguments) -> bool {
    let has = |argument: &str| arguments.get(argument).is_some_and(|value| !value.is_null());
    name == "Email/import" || (name == METHOD && (has("create") || has("#create")))
}

/// Returns whether the response to such a call reports anything but success.
pub(crate) fn has_refusal(name: &str, response: &Value) -> bool {
    name == "error" || !response["notCreated"].is_null()
}

/// Takes the response to the second call out of that to both. An error applies to each.
pub(crate) fn split_off_second(both: &mut Value, creates_first: bool) -> Value {
    let mut second = both.clone();
    if let Some(state) = both.get("newState") {
        second["oldState"] = state.clone();
        let (creation, destruction) = if creates_first { (both, &mut second) } else { (&mut second, both) };
        for (created, destroyed) in [("created", "destroyed"), ("notCreated", "notDestroyed")] {
            destruction[created] = Value::Null;
            creation[destroyed] = Value::Null;
        }
    }
    second
}
