//! Some webmail destroys a draft in one call, and creates its successor in the next. The two run as one, so that a refused creation
//! loses no draft.

use serde_json::Value;

use crate::call::Arguments;

const METHOD: &str = "Email/set";

type MethodCall = (String, Arguments, String);

/// Returns whether one call only destroys one Email, and the next only creates one.
pub(crate) fn is_pair((name, first, _): &MethodCall, (next_name, second, _): &MethodCall) -> bool {
    [name, next_name] == [METHOD; 2]
        && [first.len(), second.len()] == [2; 2]
        && first
            .get("accountId")
            .is_some_and(|account| second.get("accountId") == Some(account))
        && first
            .get("destroy")
            .and_then(Value::as_array)
            .is_some_and(|ids| ids.len() == 1)
        && second
            .get("create")
            .and_then(Value::as_object)
            .is_some_and(|new| new.len() == 1)
}

/// Takes the response to the creation out of that to both calls. An error applies to each.
pub(crate) fn split_off_creation(both: &mut Value) -> Value {
    let mut creation = both.clone();
    if let Some(state) = both.get("newState") {
        creation["oldState"] = state.clone();
        for (created, destroyed) in [("created", "destroyed"), ("notCreated", "notDestroyed")] {
            (both[created], creation[destroyed]) = (Value::Null, Value::Null);
        }
    }
    creation
}
