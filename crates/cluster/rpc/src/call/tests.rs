//! What all calls have in common, over a Unix socket.

use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt};
use mailstore::StoreError;
use tokio::net::UnixListener;
use tokio_util::sync::CancellationToken;
use tonic::{Code, Status};

use super::{Channel, MESSAGE_BYTES_MAX, Method, Service, SharedStream, Streamed, serve_shared_stream};
use crate::generated::node::{Empty, EncodedResponse as Blob, KickResponse as Count, delivery, mail};
use crate::status::status;
use crate::transport::{Access, Dialer, Listener, Services};

const ECHO: Method<Blob, Blob> = Method::new("/test.Test/Echo");
const LARGE_ECHO: Method<Blob, Blob> = Method::new("/test.Test/LargeEcho");
const FORBIDDEN: Method<Blob, Blob> = Method::new("/test.Test/Forbidden");
const SHARED: Method<Blob, Blob> = Method::new(delivery::DELIVER.path);
const SHARED_FORBIDDEN: Method<Blob, Blob> = Method::new(delivery::CHECK_DELIVERY.path);
const SHARED_TWICE: Method<Blob, Streamed<Blob>> = Method::new(mail::CHANGES.path);
const MISSING: Method<Blob, Blob> = Method::new("/test.Test/Missing");
const SILENT: Method<Empty, Empty> = Method::new("/test.Test/Silent");
const COUNT: Method<Streamed<Blob>, Count> = Method::new("/test.Test/Count");
const BREAKS_OFF: Method<Blob, Streamed<Blob>> = Method::new("/test.Test/BreaksOff");

fn blob(size: usize) -> Blob {
    let encoded = Bytes::from(vec![7; size]);
    Blob { encoded }
}

fn code<T>(result: Result<T, Status>) -> Code {
    result.map_or_else(|status| status.code(), |_| Code::Ok)
}

/// Runs `test` with a channel to a server of the methods above.
async fn with_server(test: impl AsyncFnOnce(Channel)) {
    let mut services = Services::default();
    let echo = |(), _, blob| async { Ok(blob) };
    Service::new(&mut services, ())
        .route(ECHO, Access::Admin, echo)
        .route(FORBIDDEN, Access::Replication, echo)
        .route(SHARED_FORBIDDEN, Access::Delivery, echo)
        .route(SHARED, Access::Admin, |(), _, blob: Blob| async {
            match blob.encoded.len() {
                0 => Err(StoreError::NoSpace.into()),
                1 => std::future::pending().await,
                _ => Ok(blob),
            }
        })
        .route(SHARED_TWICE, Access::Admin, |(), _, blob: Blob| async {
            Ok(Streamed::of(futures::stream::iter([blob.clone(), blob])))
        })
        .route(SILENT, Access::Admin, |(), _, _| std::future::pending())
        .route(COUNT, Access::Admin, |(), _, mut blobs| async move {
            let mut ended = 0;
            while blobs.message().await?.is_some_and(|blob| !blob.encoded.is_empty()) {
                ended += 1;
            }
            Ok(Count { ended })
        })
        .route(BREAKS_OFF, Access::Admin, |(), _, blob| async {
            let items = [Ok(blob), Err(status(&StoreError::NoSpace))];
            Ok(Streamed::new(futures::stream::iter(items)))
        })
        .request_bytes_max(2 * MESSAGE_BYTES_MAX)
        .route(LARGE_ECHO, Access::Admin, echo);
    serve_shared_stream(&mut services);
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().join("test.sock");
    let listener = Listener::Unix(UnixListener::bind(&path).expect("a socket"));
    tokio::select! {
        () = test(Channel::new(Dialer::unix(path).channel())) => {}
        ended = listener.serve(services, CancellationToken::new()) => panic!("{ended:?}"),
    }
}

#[tokio::test]
async fn size_limits_apply_in_both_directions() {
    with_server(async |channel| {
        for size in [0, 1, MESSAGE_BYTES_MAX - 8] {
            assert_eq!(channel.call(ECHO, blob(size)).await, Ok(blob(size)));
        }
        let large = || blob(MESSAGE_BYTES_MAX);
        let generous = channel.clone().response_bytes_max(2 * MESSAGE_BYTES_MAX);
        assert_eq!(code(generous.send(ECHO, large()).await), Code::OutOfRange);
        assert_eq!(code(channel.send(LARGE_ECHO, large()).await), Code::OutOfRange);
        assert_eq!(code(generous.send(LARGE_ECHO, large()).await), Code::Ok);
    })
    .await;
}

/// The server responds while the client is still sending.
#[tokio::test]
async fn forbidden_call_is_refused_whatever_its_size() {
    with_server(async |channel| {
        for size in [0, 100_000, 3_000_000, 2 * MESSAGE_BYTES_MAX].repeat(10) {
            assert_eq!(channel.call(FORBIDDEN, blob(size)).await, Err(StoreError::Unauthorized));
        }
        assert_eq!(channel.call(ECHO, blob(1)).await, Ok(blob(1)));
    })
    .await;
}

#[tokio::test]
async fn unregistered_method_is_unimplemented() {
    with_server(async |channel| {
        assert_eq!(code(channel.send(MISSING, blob(1)).await), Code::Unimplemented);
    })
    .await;
}

#[tokio::test]
async fn timeout_leaves_outcome_unknown() {
    with_server(async |channel| {
        let impatient = channel.timeout(Duration::from_millis(1));
        assert_eq!(impatient.call(SILENT, Empty {}).await, Err(StoreError::OutcomeUnknown));
    })
    .await;
}

#[tokio::test]
async fn failure_to_connect_is_reported_on_request() {
    let channel = Channel::new(Dialer::unix("/nonexistent/test.sock".into()).channel());
    assert_eq!(channel.call(ECHO, blob(1)).await, Err(StoreError::OutcomeUnknown));
    assert_eq!(
        channel.reporting_unreachable().call(ECHO, blob(1)).await,
        Err(mailstore::Outage::Unreachable.into())
    );
}

#[tokio::test]
async fn upload_delivers_every_message() {
    with_server(async |channel| {
        let mut upload = channel.upload(COUNT, blob(1));
        for _ in 0..40 {
            assert_eq!(upload.send(blob(65_536)).await, Ok(()));
        }
        assert_eq!(upload.finish(blob(0)).await, Ok(Count { ended: 41 }));
    })
    .await;
}

#[tokio::test]
async fn stream_yields_its_items_before_its_error() {
    with_server(async |channel| {
        let blobs = channel.call(BREAKS_OFF, blob(3)).await.expect("a stream");
        let items: Vec<_> =
            super::Items::decode::<Bytes, _>(blobs).map_ok(|bytes| bytes.len()).collect().await;
        assert_eq!(items, [Ok(3), Err(StoreError::NoSpace)]);
    })
    .await;
}

#[tokio::test]
async fn shared_stream_gives_the_results_of_direct_calls() {
    with_server(async |channel| {
        let stream = SharedStream::over(channel);
        let others = async {
            assert_eq!(stream.call(SHARED, blob(9)).await, Ok(blob(9)));
            assert_eq!(stream.call(SHARED, blob(0)).await, Err(StoreError::NoSpace));
            assert_eq!(stream.call(SHARED_FORBIDDEN, blob(9)).await, Err(StoreError::Unauthorized));
        };
        tokio::select! {
            biased;
            answer = stream.call(SHARED, blob(1)) => panic!("{answer:?}"),
            () = others => {}
        }
    })
    .await;
}

#[tokio::test]
async fn response_of_several_messages_bypasses_the_shared_stream() {
    with_server(async |channel| {
        let blobs = SharedStream::over(channel).call(SHARED_TWICE, blob(9)).await.expect("a stream");
        assert_eq!(blobs.try_collect::<Vec<_>>().await.expect("both messages"), [blob(9), blob(9)]);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 24)]
async fn many_threads_spread_bulk_calls_over_several_connections() {
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().join("socket");
    let listener = UnixListener::bind(&path).expect("a socket");
    let connections = Dialer::unix(path).for_bulk(Dialer::quiet_channel);
    assert_eq!(connections.len(), 3);
    let channel = Channel::striped(connections);
    let calls = futures::future::select_all((0..3).map(|_| channel.send(ECHO, blob(1))));
    let accepted = futures::future::try_join_all((0..3).map(|_| listener.accept()));
    let has_three = tokio::select! { accepted = accepted => accepted.is_ok(), _ = calls => false };
    assert!(has_three, "a call ended before each had a connection");
}
