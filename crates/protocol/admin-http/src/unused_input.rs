//! Refuses a query or body that an operation would ignore, so that `?dry_run=true` cannot remove an account.

use std::sync::Arc;

use axum::extract::{MatchedPath, Request, State};
use axum::http::Method;
use axum::middleware::Next;
use axum::response::Response;
use utoipa::openapi::RefOr;
use utoipa::openapi::path::{Operation, ParameterIn, Paths};

use crate::input;
use crate::problem::Problem;

/// Compares a request with its operation in the OpenAPI document. Some clients send `{}` for no body.
pub(crate) async fn refuse(
    State(paths): State<Arc<Paths>>,
    path: MatchedPath,
    mut request: Request,
    next: Next,
) -> Result<Response, Problem> {
    if let Some(operation) = operation(&paths, path.as_str(), request.method()) {
        let mut parameters = operation.parameters.iter().flatten();
        let takes_query = parameters
            .any(|parameter| matches!(parameter, RefOr::T(it) if it.parameter_in == ParameterIn::Query));
        if !takes_query && request.uri().query().is_some_and(|query| !query.is_empty()) {
            return Err(Problem::malformed("this operation takes no query parameters"));
        }
        if operation.request_body.is_none() {
            let body = input::read(std::mem::take(request.body_mut()), input::BODY_BYTES_MAX).await?;
            if !matches!(body.trim_ascii(), b"" | b"{}") {
                return Err(Problem::malformed("this operation takes no body"));
            }
        }
    }
    Ok(next.run(request).await)
}

fn operation<'a>(paths: &'a Paths, path: &str, method: &Method) -> Option<&'a Operation> {
    let item = paths.paths.get(path)?;
    match *method {
        Method::GET => item.get.as_ref(),
        Method::PUT => item.put.as_ref(),
        Method::POST => item.post.as_ref(),
        Method::PATCH => item.patch.as_ref(),
        Method::DELETE => item.delete.as_ref(),
        _ => None,
    }
}
