//! The routes, the OpenAPI document, and what applies to every request.

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::http::header::{ALLOW, CACHE_CONTROL, CONNECTION, CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS};
use axum::http::{HeaderValue, Method, StatusCode};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{Extension, Router};
use http_server::Origin;
use opentelemetry::KeyValue;
use tokio::time::Instant;
use utoipa::OpenApi;
use utoipa::openapi::path::Operation;
use utoipa::openapi::security::{Http, HttpAuthScheme, SecurityScheme};
use utoipa::openapi::{Content, Ref, ResponseBuilder};
use utoipa_axum::router::OpenApiRouter;

use crate::input::{BODY_BYTES_MAX, buffered, has_type};
use crate::problem::{Outage, PROBLEM_JSON, Problem, UnknownOutcome};
use crate::role::Shared;
use crate::throttle::Sender;
use crate::{
    account_lists, accounts, addresses, archive, console, credentials, domains, forwarding, members,
    overview, protocols, recency, removals, self_service, sessions, support, teams, tickets, tokens,
    undelete, unused_input, whoami,
};

/// The routes of one module.
pub(crate) type Routes = OpenApiRouter<Arc<Shared>>;

#[derive(OpenApi)]
#[openapi(
    info(title = "Facteur", version = "1", description = "Provisioning and self-service for a Facteur site."),
    components(schemas(Problem)),
    security(("token" = [])),
)]
struct Document;

/// The errors of any operation, and those of one with a body.
const ERRORS: [(&str, &str); 8] = [
    ("400", "The request does not have the documented form."),
    ("401", "The credentials are missing or wrong."),
    ("403", "The caller may not do this."),
    ("404", "Something that the request names does not exist."),
    ("409", "The current state does not allow this."),
    ("422", "A value is not acceptable."),
    ("429", "There were too many requests or failed logins."),
    ("503", "The storage is unavailable. Repeat the request."),
];
const BODY_ERRORS: [(&str, &str); 3] = [
    ("408", "The body did not arrive in time."),
    ("413", "The body is too large."),
    ("415", "The body has another media type."),
];

/// Returns the routes of all modules.
pub(crate) fn all() -> Routes {
    OpenApiRouter::with_openapi(Document::openapi())
        .merge(domains::routes())
        .merge(accounts::routes())
        .merge(account_lists::routes())
        .merge(credentials::routes())
        .merge(sessions::routes())
        .merge(undelete::routes())
        .merge(support::routes())
        .merge(removals::routes())
        .merge(whoami::routes())
        .merge(addresses::routes())
        .merge(protocols::routes())
        .merge(teams::routes())
        .merge(members::routes())
        .merge(forwarding::routes())
        .merge(tokens::routes())
        .merge(tickets::routes())
        .merge(overview::routes())
        .merge(self_service::routes())
        .merge(archive::routes())
}

pub(crate) fn router(shared: &Arc<Shared>) -> Router {
    let (router, mut document) = all().split_for_parts();
    // A series that begins with its first event would hide that event from `rate()`.
    for result in ["ok", "denied", "throttled", "invalid", "failed"] {
        shared.requests.add(0, &[KeyValue::new("result", result)]);
    }
    complete(&mut document);
    let router = router.route_layer(from_fn_with_state(Arc::clone(shared), recency::guard));
    let router =
        router.route_layer(from_fn_with_state(Arc::new(document.paths.clone()), unused_input::refuse));
    let document = axum::body::Bytes::from(document.to_json().unwrap_or_default());
    router
        .route("/v1/openapi.json", get(([(CONTENT_TYPE, "application/json")], document)))
        .merge(console::routes(shared))
        .layer(from_fn_with_state(Arc::clone(shared), around))
        .with_state(Arc::clone(shared))
}

/// Adds what all operations share.
fn complete(document: &mut utoipa::openapi::OpenApi) {
    document.info.license = None;
    let components = document.components.get_or_insert_default();
    for (name, scheme) in [("token", HttpAuthScheme::Bearer), ("password", HttpAuthScheme::Basic)] {
        components.add_security_scheme(name, SecurityScheme::Http(Http::new(scheme)));
    }
    for item in document.paths.paths.values_mut() {
        let operations = [&mut item.get, &mut item.put, &mut item.post, &mut item.patch, &mut item.delete];
        operations.into_iter().flatten().for_each(add_errors);
    }
}

fn add_errors(operation: &mut Operation) {
    let of_body = if operation.request_body.is_some() { BODY_ERRORS.as_slice() } else { &[] };
    for (status, description) in ERRORS.into_iter().chain(of_body.iter().copied()) {
        let problem = Content::new(Some(Ref::from_schema_name("Problem")));
        let response = ResponseBuilder::new().description(description).content(PROBLEM_JSON, problem);
        operation.responses.responses.insert(status.to_owned(), response.build().into());
    }
}

/// Throttles and counts a request, and gives every error the same format.
async fn around(
    State(shared): State<Arc<Shared>>,
    Extension(origin): Extension<Origin>,
    request: Request,
    next: Next,
) -> Response {
    let token = shared.token(request.headers());
    let sender = token.map_or(Sender::Address(origin.client.address), |token| token.hash.into());
    let is_admitted = shared.throttle.admits(sender, Instant::now());
    let is_for_users = request.uri().path().split('/').take(3).eq(["", "v1", "me"]);
    let method = request.method().clone();
    // Even before a refusal: a connection with an unread body is closed, and the client's next request would fail.
    let response = match buffered(request).await {
        Err(problem) => ([(CONNECTION, "close")], problem).into_response(),
        Ok(request) if is_admitted => as_problem(next.run(request).await).await,
        Ok(_) => {
            let rate = shared.options.requests_per_second_max;
            Problem::throttled(format!("more than {rate} requests per second"))
                .because("too_many_requests")
                .with_values([rate])
                .into_response()
        }
    };
    let mut response = without_claim_of_change(&method, response);
    if is_for_users && response.extensions().get::<Outage>().is_some() {
        response = Problem::unavailable("your account cannot be reached right now")
            .because("own_account_unavailable")
            .into_response();
    }
    let result = match response.status().as_u16() {
        ..400 => "ok",
        401 | 403 => "denied",
        429 => "throttled",
        400..500 => "invalid",
        500.. => "failed",
    };
    shared.requests.add(1, &[KeyValue::new("result", result)]);
    let headers = response.headers_mut();
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    response
}

/// Turns the unknown outcome of a read into a plain outage, because a read cannot have changed anything.
fn without_claim_of_change(method: &Method, response: Response) -> Response {
    if method.is_safe() && response.extensions().get::<UnknownOutcome>().is_some() {
        return Problem::from(mailstore::StoreError::unavailable("no response in time")).into_response();
    }
    response
}

/// Converts an error response of the router or of an extractor.
async fn as_problem(response: Response) -> Response {
    if response.status().is_success() || has_type(response.headers(), PROBLEM_JSON) {
        return response;
    }
    let (head, body) = response.into_parts();
    let text = axum::body::to_bytes(body, BODY_BYTES_MAX).await.unwrap_or_default();
    let problem = match head.status {
        StatusCode::NOT_FOUND => {
            Problem::new(head.status, "no_such_path", "no such path; see /v1/openapi.json")
        }
        StatusCode::METHOD_NOT_ALLOWED => {
            Problem::new(head.status, "method", "this path does not take this method")
        }
        status => Problem::new(status, "malformed", String::from_utf8_lossy(&text)),
    };
    let allow = head.headers.get(ALLOW).map(|allow| [(ALLOW, allow.clone())]);
    (allow, problem).into_response()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn read_never_claims_a_change() {
        for (method, code) in [(Method::GET, "unavailable"), (Method::POST, "outcome_unknown")] {
            let unknown = Problem::from(mailstore::StoreError::OutcomeUnknown).into_response();
            let response = without_claim_of_change(&method, unknown);
            assert_eq!(response.status(), StatusCode::SERVICE_UNAVAILABLE);
            let body = axum::body::to_bytes(response.into_body(), BODY_BYTES_MAX).await.expect("a body");
            let problem: serde_json::Value = serde_json::from_slice(&body).expect("JSON");
            assert_eq!(problem["code"], code);
            assert_eq!(problem["detail"].to_string().contains("change"), method == Method::POST, "{problem}");
        }
    }
}
