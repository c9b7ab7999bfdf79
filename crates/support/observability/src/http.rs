//! The HTTP endpoints `/metrics`, `/livez`, `/readyz`, `/groupz` and `/status`.

use axum::Router;
use axum::extract::State as Shared;
use axum::http::StatusCode;
use axum::http::header::{CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, REFRESH};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use futures::future::BoxFuture;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use crate::error::Error;
use crate::health::{Health, State};
use crate::metrics::Metrics;

/// The status page runs no script and loads nothing.
const STATUS_PAGE_POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; img-src data:";
/// Interval at which a browser reloads the status page.
const REFRESH_SECONDS: &str = "10";

#[derive(Clone)]
struct Sources {
    metrics: Option<Metrics>,
    health: Health,
}

/// Returns the routes. Without metrics, `/metrics` returns 404.
pub fn router(metrics: Option<Metrics>, health: Health) -> Router {
    Router::new()
        .route("/metrics", get(metrics_text))
        .route("/livez", get(live))
        .route("/readyz", get(ready))
        .route("/groupz", get(groups))
        .route("/status", get(status_page))
        .with_state(Sources { metrics, health })
}

/// Serves the routes on a listener until `stop` is cancelled.
pub fn serve(
    listener: TcpListener,
    router: Router,
    stop: CancellationToken,
) -> BoxFuture<'static, Result<(), Error>> {
    Box::pin(async move {
        let serving = axum::serve(listener, router).with_graceful_shutdown(stop.cancelled_owned());
        serving.await.map_err(Error::Listener)
    })
}

async fn metrics_text(Shared(sources): Shared<Sources>) -> Response {
    let Some(metrics) = sources.metrics else {
        return StatusCode::NOT_FOUND.into_response();
    };
    match metrics.text() {
        Ok(text) => ([(CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8")], text).into_response(),
        Err(error) => {
            tracing::error!(%error, "failed to encode metrics");
            StatusCode::INTERNAL_SERVER_ERROR.into_response()
        }
    }
}

async fn live(Shared(sources): Shared<Sources>) -> Response {
    state_response(sources.health.live())
}

async fn ready(Shared(sources): Shared<Sources>) -> Response {
    state_response(sources.health.ready())
}

fn state_response(state: State) -> Response {
    match state {
        State::Good => (StatusCode::OK, "ok\n").into_response(),
        State::Impaired(reason) => (StatusCode::OK, format!("ok, but {reason}\n")).into_response(),
        State::Bad(reason) => (StatusCode::SERVICE_UNAVAILABLE, format!("{reason}\n")).into_response(),
    }
}

async fn status_page(Shared(sources): Shared<Sources>) -> Response {
    let Some(page) = sources.health.status_page else {
        return (StatusCode::NOT_FOUND, "only storage nodes serve the status page\n").into_response();
    };
    let headers = [
        (CONTENT_SECURITY_POLICY, STATUS_PAGE_POLICY),
        (CACHE_CONTROL, "no-store"),
        (REFRESH, REFRESH_SECONDS),
    ];
    match page().await {
        Ok(html) => (headers, [(CONTENT_TYPE, "text/html; charset=utf-8")], html).into_response(),
        Err(reason) => (StatusCode::SERVICE_UNAVAILABLE, headers, format!("{reason}\n")).into_response(),
    }
}

/// Returns 200 even if a group is not writable: monitoring reads the body, and this must not trigger a restart.
async fn groups(Shared(sources): Shared<Sources>) -> Response {
    let has_free_space = sources.health.has_free_space();
    let groups = sources.health.groups().into_iter().map(|group| {
        serde_json::json!({
            "group": group.group,
            "role": group.role,
            "leader": group.leader,
            "writable": group.writable,
            "has_room": has_free_space,
        })
    });
    let body: serde_json::Value = groups.into_iter().collect();
    ([(CONTENT_TYPE, "application/json")], format!("{body}\n")).into_response()
}
