//! Ends a connection whose request was answered before its body was read (RFC 9112 §9.6).
//!
//! Closing a socket with unread data resets it. The sender then loses the response, and a reverse proxy takes the server for dead.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::body::{Body, Bytes, HttpBody};
use hyper::body::{Frame, SizeHint};
use listener::ByteStream;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;

/// For how long the rest is discarded, and the longest pause in it.
const DISCARD_TIME_MAX: Duration = Duration::from_secs(30);
const PAUSE_MAX: Duration = Duration::from_secs(5);
const BUFFER_BYTES: usize = 16 * 1024;

/// Whether a connection's last request has a body that was not read to its end. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct Unread(Arc<AtomicBool>);

struct WatchedBody(Body, Unread);

impl Unread {
    pub(crate) fn watch(&self, body: Body) -> Body {
        self.0.store(!body.is_end_stream(), Ordering::Relaxed);
        Body::new(WatchedBody(body, self.clone()))
    }

    pub(crate) fn is_left(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

impl HttpBody for WatchedBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let frame = ready!(Pin::new(&mut self.0).poll_frame(context));
        if frame.is_none() {
            self.1.0.store(false, Ordering::Relaxed);
        }
        Poll::Ready(frame)
    }

    fn size_hint(&self) -> SizeHint {
        self.0.size_hint()
    }
}

/// Closes the sending side, and discards what arrives until the peer closes too.
pub(crate) async fn discard(stream: &mut Box<dyn ByteStream>) {
    let discarding = async {
        // It may be closed already.
        let _ = stream.shutdown().await;
        let mut buffer = vec![0; BUFFER_BYTES];
        while matches!(timeout(PAUSE_MAX, stream.read(&mut buffer)).await, Ok(Ok(1..))) {}
    };
    if timeout(DISCARD_TIME_MAX, discarding).await.is_err() {
        tracing::debug!("a client keeps sending a request that was refused; closing its connection");
    }
}
