//! A complete export from a node of version 0.5.0, for which a relay in front of a real server stands in.

use std::path::PathBuf;

use bytes::Bytes;
use cluster_tests::{Imap, Scratch, Server, mail};
use http::{Request, Response};
use http_body_util::{Either, Empty};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper::{client, server};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::net::{UnixListener, UnixStream};
use tokio::runtime::Runtime;
use tokio::task::JoinSet;

use super::ALICE;

/// The calls of an export that version 0.5.0 lacks.
const NEW_CALLS: [&str; 3] = ["/MemberList", "/ExportItems", "/ExportQueued"];

/// Returns what that version answers to a call without a route: headers with the status `UNIMPLEMENTED`, and no text or body.
fn unimplemented() -> Response<Either<Incoming, Empty<Bytes>>> {
    let response = Response::builder().header("content-type", "application/grpc").header("grpc-status", "12");
    response.body(Either::Right(Empty::new())).expect("a response")
}

async fn relay_connections(listener: UnixListener, socket: PathBuf) {
    let mut connections = JoinSet::new();
    while let Ok((stream, _)) = listener.accept().await {
        connections.spawn(relay(stream, socket.clone()));
    }
}

async fn relay(stream: UnixStream, socket: PathBuf) {
    let upstream = TokioIo::new(UnixStream::connect(socket).await.expect("the admin socket"));
    let handshake = client::conn::http2::handshake::<_, _, Incoming>(TokioExecutor::new(), upstream);
    let (sender, connection) = handshake.await.expect("HTTP/2");
    let service = service_fn(move |request: Request<Incoming>| {
        let mut sender = sender.clone();
        async move {
            if NEW_CALLS.iter().any(|call| request.uri().path().ends_with(call)) {
                return Ok::<_, !>(unimplemented());
            }
            let response = sender.send_request(request).await.expect("a response");
            Ok(response.map(Either::Left))
        }
    });
    let builder = server::conn::http2::Builder::new(TokioExecutor::new());
    let served = builder.serve_connection(TokioIo::new(stream), service);
    // The command closes its connections as it likes.
    let _ = tokio::join!(connection, served);
}

#[test]
fn node_of_the_last_release_fails_a_complete_export_but_serves_a_plain_one() {
    let server = Server::start();
    let scratch = Scratch::new();
    Imap::login(server.access()).append_to_inbox(&mail::message("Kept", "text"));
    let runtime = Runtime::new().expect("a runtime");
    let socket = scratch.join("old.sock");
    let listener = runtime.block_on(async { UnixListener::bind(&socket).expect("a socket") });
    let mut tasks = JoinSet::new();
    let relayed = relay_connections(listener, server.data().join("admin.sock"));
    tasks.spawn_on(relayed, runtime.handle());

    let socket = socket.display().to_string();
    let root = scratch.join("order");
    let to = format!("maildir:{}", root.display());
    let command = ["export", ALICE, "--socket", &socket, "--to", &to];
    let ended = server.administer(&[&command[..], &["--complete"]].concat(), "");
    assert_eq!(ended.status.code(), Some(65), "{ended}");
    for part in ["deleted mail and queue", "older version"] {
        assert!(ended.errors.contains(part), "{ended}");
    }
    assert!(!root.exists());

    let state = scratch.join("state").display().to_string();
    server.admin_ok(&[&command[..], &["--state", state.as_str()]].concat());
    assert_eq!(super::files(&root.join("cur")).len(), 1);
}
