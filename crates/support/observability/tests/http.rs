//! Tests of the health and metrics endpoints.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use axum::body::{Body, to_bytes};
use axum::http::{Request, StatusCode};
use observability::{GroupHealth, Health, Metrics, State, router};
use tower::ServiceExt;

fn health(ready: Arc<AtomicBool>) -> Health {
    let readiness = move || {
        if ready.load(Ordering::Relaxed) {
            State::Good
        } else {
            State::Bad("tables are being rebuilt".to_owned())
        }
    };
    let group = |group, leader: Option<u64>| GroupHealth {
        group,
        role: "follower",
        leader,
        writable: leader.is_some(),
    };
    Health::new(|| State::Good, readiness, move || vec![group(1, Some(2)), group(2, None)])
}

async fn get(metrics: Option<Metrics>, ready: bool, path: &str) -> (StatusCode, String) {
    let router = router(metrics, health(Arc::new(AtomicBool::new(ready))));
    let request = Request::get(path).body(Body::empty()).expect("a request");
    let response = router.oneshot(request).await.expect("infallible");
    let status = response.status();
    let body = to_bytes(response.into_body(), 1 << 20).await.expect("a body");
    (status, String::from_utf8(body.to_vec()).expect("UTF-8"))
}

#[tokio::test]
async fn liveness_and_readiness_are_independent() {
    assert_eq!(get(None, false, "/livez").await, (StatusCode::OK, "ok\n".to_owned()));
    assert_eq!(get(None, true, "/readyz").await, (StatusCode::OK, "ok\n".to_owned()));
    let refused = (StatusCode::SERVICE_UNAVAILABLE, "tables are being rebuilt\n".to_owned());
    assert_eq!(get(None, false, "/readyz").await, refused);
}

#[tokio::test]
async fn impaired_state_is_reported_but_ready() {
    let impaired = || State::Impaired("not listening on 192.0.2.1:143".to_owned());
    let health = Health::new(|| State::Good, impaired, Vec::new);
    let request = Request::get("/readyz").body(Body::empty()).expect("a request");
    let response = router(None, health).oneshot(request).await.expect("infallible");
    assert_eq!(response.status(), StatusCode::OK);
    let body = to_bytes(response.into_body(), 1 << 20).await.expect("a body");
    assert_eq!(&body[..], b"ok, but not listening on 192.0.2.1:143\n");
}

#[tokio::test]
async fn groupz_lists_each_group_with_status_200() {
    let (status, body) = get(None, true, "/groupz").await;
    assert_eq!(status, StatusCode::OK);
    let groups: serde_json::Value = serde_json::from_str(&body).expect("JSON");
    assert_eq!(groups[0]["leader"], 2);
    assert_eq!(groups[1]["leader"], serde_json::Value::Null);
    assert_eq!(groups[1]["writable"], false);
}

#[tokio::test]
async fn metrics_are_served_when_enabled() {
    let metrics = Metrics::new().expect("made");
    metrics.meter("lmtp").u64_counter("facteur_imap_leniencies").build().add(1, &[]);
    let (status, body) = get(Some(metrics), true, "/metrics").await;
    assert_eq!(status, StatusCode::OK);
    assert!(body.contains("# TYPE facteur_imap_leniencies_total counter"), "{body}");
    assert_eq!(get(None, true, "/metrics").await.0, StatusCode::NOT_FOUND);
    assert_eq!(get(None, true, "/").await.0, StatusCode::NOT_FOUND);
}
