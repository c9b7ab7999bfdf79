//! The API endpoint: parses a request and runs its method calls in order (RFC 8620 §3).

use std::collections::BTreeMap;

use axum::body::Body;
use axum::http::HeaderMap;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use futures::StreamExt;
use opentelemetry::KeyValue;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use tokio::time::{Instant, timeout, timeout_at};
use tracing::Instrument;

use crate::call::{Arguments, Call};
use crate::error::{MethodError, Problem};
use crate::limits::{CALLS_MAX, REQUEST_BYTES_MAX, REQUEST_TIME_MAX, REQUEST_VALUES_MAX, WAIT_MAX};
use crate::login::{User, turn};
use crate::memory::Reservation;
use crate::methods::{self, Method};
use crate::{message_memory, references, replacement, session};

pub(crate) const PATH: &str = "/jmap/api";
/// Upper bound on the memory of one parsed value without its text.
const VALUE_BYTES_MAX: usize = 400;

/// A name, its arguments and the ID of the call.
pub(crate) type Invocation = (String, Value, String);

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Request {
    using: Vec<String>,
    method_calls: Vec<(String, Arguments, String)>,
    created_ids: Option<BTreeMap<String, String>>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Responses {
    method_responses: Vec<Invocation>,
    #[serde(skip_serializing_if = "Option::is_none")]
    created_ids: Option<BTreeMap<String, String>>,
    session_state: String,
}

pub(crate) async fn serve(user: User, headers: HeaderMap, body: Body) -> Result<Response, Problem> {
    let media_type = headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok()?.split(';').next());
    if !media_type.is_some_and(|media_type| media_type.trim().eq_ignore_ascii_case("application/json")) {
        return Err(Problem::invalid("notJSON", "the content type must be application/json"));
    }
    let mut memory = user.reservation();
    let text = read_body(body, REQUEST_BYTES_MAX, "maxSizeRequest", &mut memory).await?;
    let turn = turn(&user.session.share.requests, "maxConcurrentRequests").await?;
    memory.grow(count_values(&text)? * VALUE_BYTES_MAX + text.len())?;
    let request = parse(&text)?;
    drop(text);
    let is_change = |name: &str| ["/set", "/import", "/copy"].iter().any(|end| name.ends_with(end));
    let changes = request.method_calls.iter().any(|(name, ..)| is_change(name));
    let grant = Box::pin(message_memory::reserve(&user, &request.method_calls)).await?;
    memory.grant(grant.bytes);
    let tasks = user.service.connections.tasks.clone();
    let work = Box::pin(async move {
        let _held = (turn, grant);
        respond(&user, request, memory).await
    });
    if changes {
        // A request can make several changes, and a client that disconnects must not leave it half done.
        tasks.spawn(work).await.map_err(|_| Problem::unavailable("the request was interrupted"))
    } else {
        Ok(work.await)
    }
}

async fn respond(user: &User, request: Request, memory: Reservation) -> Response {
    let has_created_ids = request.created_ids.is_some();
    let names = request
        .method_calls
        .iter()
        .flat_map(|(_, arguments, _)| ["accountId", "fromAccountId"].map(|name| arguments.get(name)));
    let others = names.filter_map(|id| user.named_account(id?.as_str()?)).filter(User::is_guest);
    let accounts: Vec<_> = [user.clone()].into_iter().chain(others).collect();
    let mut call = Call::new(&accounts, memory, request.using, request.created_ids.unwrap_or_default());
    let mut method_responses = Vec::new();
    let until = Instant::now() + REQUEST_TIME_MAX;
    let mut calls = request.method_calls.into_iter().peekable();
    while let Some(first) = calls.next() {
        let partner = calls.next_if(|next| replacement::is_pair(&first, next));
        let (name, mut arguments, id) = first;
        let creates_first = arguments.contains_key("create");
        let partner_id = partner.map(|(_, more, id)| {
            arguments.extend(more);
            id
        });
        let creates_emails = replacement::creates_emails(&name, &arguments);
        for (name, mut response) in Box::pin(run(&mut call, &name, arguments, &method_responses, until)).await
        {
            call.keeps_drafts |= creates_emails && replacement::has_refusal(name, &response);
            let second = partner_id
                .clone()
                .map(|id| (name.to_owned(), replacement::split_off_second(&mut response, creates_first), id));
            method_responses.push((name.to_owned(), response, id.clone()));
            method_responses.extend(second);
        }
    }
    let responses = Responses {
        method_responses,
        created_ids: has_created_ids.then_some(call.created_ids),
        session_state: session::state(user) + if call.has_lost_account { "-" } else { "" },
    };
    let mut text = serde_json::to_vec(&responses).unwrap_or_default();
    drop(responses);
    text.shrink_to_fit();
    ([(CONTENT_TYPE, "application/json")], call.memory.attach(text)).into_response()
}

/// Reads a body up to the size that a capability advertises.
pub(crate) async fn read_body(
    body: Body,
    bytes_max: usize,
    limit: &'static str,
    memory: &mut Reservation,
) -> Result<Vec<u8>, Problem> {
    if axum::body::HttpBody::size_hint(&body).lower() > bytes_max as u64 {
        return Err(Problem::limit(limit));
    }
    let mut pieces = body.into_data_stream();
    let mut text = Vec::new();
    let until = Instant::now() + REQUEST_TIME_MAX;
    let incomplete =
        || Problem::new(axum::http::StatusCode::REQUEST_TIMEOUT, "the body has not arrived completely");
    while let Some(piece) =
        timeout_at(until, timeout(WAIT_MAX, pieces.next())).await.flatten().map_err(|_| incomplete())?
    {
        let piece = piece.map_err(|_| incomplete())?;
        if text.len() + piece.len() > bytes_max {
            return Err(Problem::limit(limit));
        }
        memory.grow(piece.len())?;
        text.extend_from_slice(&piece);
    }
    Ok(text)
}

/// Returns an upper bound on the number of values in JSON text.
fn count_values(text: &[u8]) -> Result<usize, Problem> {
    let mut count = 1;
    let mut is_in_string = false;
    let mut is_escaped = false;
    for byte in text {
        match (is_in_string, byte) {
            _ if std::mem::take(&mut is_escaped) => {}
            (true, b'\\') => is_escaped = true,
            (_, b'"') => is_in_string = !is_in_string,
            (false, b',' | b'[' | b'{' | b':') => count += 1,
            _ => {}
        }
    }
    Some(count).filter(|count| *count <= REQUEST_VALUES_MAX).ok_or_else(|| Problem::limit("maxSizeRequest"))
}

fn parse(text: &[u8]) -> Result<Request, Problem> {
    let text = text.strip_prefix("\u{feff}".as_bytes()).unwrap_or(text);
    let value: Value =
        serde_json::from_slice(text).map_err(|error| Problem::invalid("notJSON", error.to_string()))?;
    if !value.is_object() {
        return Err(Problem::invalid("notRequest", "a request is an object"));
    }
    let request: Request =
        serde_json::from_value(value).map_err(|error| Problem::invalid("notRequest", error.to_string()))?;
    if let Some(unknown) = request.using.iter().find(|name| !session::CAPABILITIES.contains(&name.as_str())) {
        return Err(Problem::invalid("unknownCapability", format!("{unknown:.200} is not supported")));
    }
    if request.method_calls.len() > CALLS_MAX {
        Err(Problem::limit("maxCallsInRequest"))
    } else {
        Ok(request)
    }
}

/// Parses a request, and resolves its references as if each call were `Core/echo`. Returns the memory that this takes, which is at most
/// `bytes_max`; for fuzzing.
#[must_use]
pub fn check_request(text: &[u8], bytes_max: usize) -> Option<usize> {
    let request = count_values(text).and_then(|_| parse(text)).ok()?;
    let budget = || crate::memory::Budget::new(bytes_max);
    let mut memory = Reservation::new(&budget(), &budget());
    let mut responses = Vec::new();
    for (name, arguments, id) in request.method_calls {
        let resolved = references::resolve(arguments, &responses, &mut memory).unwrap_or_default();
        methods::check_arguments(&resolved);
        responses.push((name, Value::Object(resolved), id));
    }
    Some(memory.bytes())
}

/// Runs one call in a trace of its own, and returns its responses.
async fn run(
    call: &mut Call<'_>,
    name: &str,
    arguments: Map<String, Value>,
    earlier: &[Invocation],
    until: Instant,
) -> Vec<(&'static str, Value)> {
    let user = call.user;
    let method = Method::named(name, call);
    let began = Instant::now();
    let label = method.map_or("unknown", |method| method.name);
    let span =
        trace_context::command_span!("jmap.command", command = label, client.address = %user.client.address);
    user.session.storage.record_account(&span);
    let reserved = call.begin();
    let work = async {
        let method = method.ok_or(MethodError::bare("unknownMethod"))?;
        let arguments = references::resolve(arguments, earlier, &mut call.memory)?;
        method.run(call, arguments).await
    };
    let late = MethodError::unavailable("the request takes too long");
    let result = if began < until {
        timeout_at(until, work.instrument(span.clone())).await.unwrap_or(Err(late))
    } else {
        drop(work);
        Err(late)
    };
    let result = result.map_err(|error| if call.may_have_changed { error.after_changes() } else { error });
    let fault = result.as_ref().err().and_then(MethodError::fault);
    let outcome = fault.unwrap_or(if result.is_ok() { "ok" } else { "refused" });
    let labels = [KeyValue::new("method", label), KeyValue::new("result", outcome)];
    user.service.calls.add(1, &labels);
    user.service.call_durations.record(began.elapsed().as_secs_f64(), &labels[..1]);
    span.record("error.type", fault)
        .record("outcome", result.as_ref().err().map_or("ok", |error| error.kind));
    match result {
        Ok(response) => [(label, response)].into_iter().chain(call.implicit_response.take()).collect(),
        Err(error) => {
            call.memory.shrink_to(reserved);
            call.has_lost_account |= error.is_no_account() && call.user.is_guest();
            vec![("error", error.into_value())]
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;

    #[test]
    fn references_that_double_the_request_stay_within_the_memory() {
        let reference =
            |call: usize| json!({ "resultOf": call.to_string(), "name": "Core/echo", "path": "" });
        let calls = (1..CALLS_MAX).map(|call| json!(["Core/echo", { "#a": reference(call - 1), "#b": reference(call - 1) }, call.to_string()]));
        let calls = Vec::from_iter([json!(["Core/echo", { "a": "x" }, "0"])].into_iter().chain(calls));
        let text = json!({ "using": [], "methodCalls": calls }).to_string();
        assert!(
            check_request(text.as_bytes(), 1 << 20).is_some_and(|bytes| (1 << 19..=1 << 20).contains(&bytes))
        );
    }

    #[test]
    fn only_values_outside_strings_are_counted() {
        assert_eq!(count_values(br#"["a,\",[{", 1]"#).ok(), Some(3));
        assert!(count_values(&[b','; REQUEST_VALUES_MAX]).is_err());
    }

    fn values() -> impl Strategy<Value = Value> {
        let word = || "(#?ids|filter|sort|operator|conditions|AND|NOT|text|header|before|resultOf|name|path|0|/\\*|/ids/\\*|~|property|keyword)";
        let leaf =
            prop_oneof![Just(Value::Null), any::<i64>().prop_map(Value::from), word().prop_map(Value::from)];
        leaf.prop_recursive(5, 60, 4, move |inner| {
            let members = proptest::collection::btree_map(word(), inner.clone(), 0..4);
            prop_oneof![
                proptest::collection::vec(inner, 0..4).prop_map(Value::from),
                members.prop_map(|members| json!(members))
            ]
        })
    }

    proptest! {
        #[test]
        fn any_arguments_are_parsed_within_the_memory(first in values(), second in values()) {
            let text = json!({ "using": [], "methodCalls": [["0", { "filter": first }, "0"], ["0", { "#filter": second }, "1"]] }).to_string();
            prop_assert!(check_request(text.as_bytes(), 10_000).is_some_and(|bytes| bytes <= 10_000));
        }
    }
}
