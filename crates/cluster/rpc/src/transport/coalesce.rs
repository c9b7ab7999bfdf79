//! Write coalescing for HTTP/2 connections.
//!
//! HTTP/2 writes a call's headers, body and end separately, and the frames of other tasks as soon as each is ready.
//! Every write costs a system call, a TLS record and a wake-up at the peer, which together outweigh most payloads. So a
//! flush first yields to other runnable tasks, and writes what they added with the rest when the connection is next
//! polled.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use zeroize::{Zeroize, Zeroizing};

/// Maximum number of bytes buffered before a write.
const BUFFER_BYTES_MAX: usize = 64 * 1024;
/// A write of this size is worth a system call of its own, and is not copied.
const DIRECT_BYTES_MIN: usize = 32 * 1024;
/// Maximum number of flushes deferred before a write. A call flushes for its headers, its body and its end.
const DEFERRED_FLUSHES_MAX: u32 = 3;

/// An HTTP/2 connection that coalesces writes.
///
/// A deferred flush returns success and wakes the task. So this only suits callers that flush whenever they are woken,
/// as `h2` connections do.
pub(crate) struct Coalescing<IO> {
    inner: IO,
    /// Zeroized once written, since it may hold passwords. It never reallocates, so it leaves no copies behind.
    pending: Zeroizing<Vec<u8>>,
    /// Number of buffered bytes already written.
    written: usize,
    /// Whether data was added since the last flush.
    grew: bool,
    /// Number of flushes deferred since the last write.
    deferred: u32,
}

impl<IO> Coalescing<IO> {
    pub(crate) fn new(inner: IO) -> Self {
        Self {
            inner,
            pending: Zeroizing::new(Vec::with_capacity(BUFFER_BYTES_MAX)),
            written: 0,
            grew: false,
            deferred: 0,
        }
    }

    pub(crate) fn get_ref(&self) -> &IO {
        &self.inner
    }
}

impl<IO: AsyncWrite + Unpin> Coalescing<IO> {
    /// Writes out the buffer together with some of the bytes, and returns how many of those.
    fn poll_write_direct(&mut self, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        loop {
            let buffered = self.pending.get(self.written..).unwrap_or_default();
            let parts = [buffered, bytes].map(io::IoSlice::new);
            let written = ready!(Pin::new(&mut self.inner).poll_write_vectored(context, &parts))?;
            if written == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            let taken = written.saturating_sub(buffered.len());
            if taken > 0 {
                self.clear();
                return Poll::Ready(Ok(taken));
            }
            self.written += written;
        }
    }

    /// Writes out the whole buffer.
    fn poll_write_out(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        while let Some(rest) = self.pending.get(self.written..).filter(|rest| !rest.is_empty()) {
            let written = ready!(Pin::new(&mut self.inner).poll_write(context, rest))?;
            if written == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            self.written += written;
        }
        self.clear();
        Poll::Ready(Ok(()))
    }

    fn clear(&mut self) {
        self.pending.as_mut_slice().zeroize();
        self.pending.clear();
        self.written = 0;
        self.deferred = 0;
    }
}

impl<IO: AsyncWrite + Unpin> AsyncWrite for Coalescing<IO> {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        if bytes.is_empty() {
            return Poll::Ready(Ok(0));
        }
        if bytes.len() >= DIRECT_BYTES_MIN {
            return this.poll_write_direct(context, bytes);
        }
        if this.pending.len() >= BUFFER_BYTES_MAX {
            ready!(this.poll_write_out(context))?;
        }
        let free = BUFFER_BYTES_MAX - this.pending.len();
        let taken = bytes.get(..free).unwrap_or(bytes);
        this.pending.extend_from_slice(taken);
        this.grew = true;
        Poll::Ready(Ok(taken.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if std::mem::take(&mut this.grew) && this.deferred < DEFERRED_FLUSHES_MAX {
            this.deferred += 1;
            wake_after_others(context);
            return Poll::Ready(Ok(()));
        }
        ready!(this.poll_write_out(context))?;
        Pin::new(&mut this.inner).poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        ready!(this.poll_write_out(context))?;
        Pin::new(&mut this.inner).poll_shutdown(context)
    }
}

/// Wakes the task after other runnable tasks have run. Waking it immediately would also wake another thread, which
/// would find no work.
fn wake_after_others(context: &mut Context<'_>) {
    let turn = std::pin::pin!(tokio::task::yield_now());
    // Polled only to schedule the wake-up.
    let _ = turn.poll(context);
}

impl<IO: AsyncRead + Unpin> AsyncRead for Coalescing<IO> {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().inner).poll_read(context, buffer)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicBool, Ordering};
    use std::task::Wake;

    use tokio::io::AsyncWriteExt;

    use super::*;

    /// Records each write separately.
    #[derive(Default)]
    struct Writes(Vec<String>);

    impl AsyncWrite for Writes {
        fn poll_write(self: Pin<&mut Self>, _: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
            self.get_mut().0.push(String::from_utf8_lossy(bytes).into_owned());
            Poll::Ready(Ok(bytes.len()))
        }

        fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            Poll::Ready(Ok(()))
        }

        fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            Poll::Ready(Ok(()))
        }
    }

    /// Writes a frame and flushes. Returns whether the flush was deferred.
    fn add(connection: &mut Coalescing<Writes>, frame: &str) -> bool {
        let turns = Arc::new(Turns::default());
        let waker = Arc::clone(&turns).into();
        let mut context = Context::from_waker(&waker);
        let added = Pin::new(&mut *connection).poll_write(&mut context, frame.as_bytes());
        assert!(matches!(added, Poll::Ready(Ok(taken)) if taken == frame.len()));
        assert!(Pin::new(connection).poll_flush(&mut context).is_ready());
        turns.0.load(Ordering::Relaxed)
    }

    #[derive(Default)]
    struct Turns(AtomicBool);

    impl Wake for Turns {
        fn wake(self: Arc<Self>) {
            self.0.store(true, Ordering::Relaxed);
        }
    }

    #[test]
    fn call_is_coalesced_into_one_write() {
        let mut connection = Coalescing::new(Writes::default());
        for frame in ["headers ", "content ", "end"] {
            assert!(add(&mut connection, frame));
        }
        assert!(connection.inner.0.is_empty());
        // The next poll adds nothing.
        assert!(!add(&mut connection, ""));
        assert_eq!(connection.inner.0, ["headers content end"]);
    }

    #[test]
    fn flush_deferral_is_bounded() {
        let mut connection = Coalescing::new(Writes::default());
        let wants_turn: Vec<bool> = (0..8).map(|_| add(&mut connection, "frame ")).collect();
        assert_eq!(wants_turn, [true, true, true, false, true, true, true, false]);
        assert_eq!(connection.inner.0, ["frame frame frame frame "; 2]);
    }

    #[tokio::test]
    async fn no_bytes_are_lost() {
        let mut connection = Coalescing::new(Writes::default());
        let text = "0123456789".repeat(20_000);
        connection.write_all(text.as_bytes()).await.expect("taken");
        connection.flush().await.expect("deferred");
        connection.write_all(b"last").await.expect("taken");
        connection.shutdown().await.expect("written");
        assert_eq!(connection.inner.0.concat(), text + "last");
    }
}
