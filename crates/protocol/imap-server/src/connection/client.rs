//! Client I/O: frames the input into commands and carries the output.

use std::io;

use futures::FutureExt;
use imap_wire::command::{Append, AppendMessage, Literal};
use imap_wire::frame::{Event, Frame, Framer, Rejection};
use listener::Transport;

/// The connection's transport and its input framer.
pub(crate) struct Client {
    pub(crate) transport: Transport,
    pub(crate) framer: Framer,
    /// Input that ended the previous command and has yet to be executed.
    put_back: Option<Box<Input>>,
}

/// Client input: an [`Event`] that owns its bytes.
#[derive(Debug)]
pub(crate) enum Input {
    Command(Frame),
    Line(Frame),
    Append(Append),
    Body(Vec<u8>),
    BodyEnd { nul: bool },
    AppendAnother(AppendMessage),
    Url(Vec<u8>),
    Text(Literal),
    PartsEnd,
    AppendEnd,
    Rejected(Rejection),
}

impl Client {
    pub(crate) fn new(transport: Transport, framer: Framer) -> Self {
        Self { transport, framer, put_back: None }
    }

    /// Makes [`next`](Self::next) return this again.
    pub(crate) fn put_back(&mut self, input: Input) {
        self.put_back = Some(Box::new(input));
    }

    /// Returns the next input, flushing pending output before it waits. Cancel-safe.
    pub(crate) async fn next(&mut self) -> io::Result<Input> {
        if let Some(input) = self.put_back.take() {
            return Ok(*input);
        }
        loop {
            if let Some(input) = self.next_buffered() {
                return Ok(input);
            }
            self.transport.flush().await?;
            self.transport.release_buffers();
            let is_partial = self.framer.has_partial_command();
            // An immediate TCP ACK costs a system call, so it is sent only before waiting for the rest of a command.
            let read = match is_partial.then(|| self.transport.read_more().now_or_never()) {
                Some(Some(read)) => read,
                Some(None) | None => {
                    if is_partial {
                        self.transport.acknowledge();
                    }
                    self.transport.read_more().await
                }
            };
            if read? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
    }

    /// Appends at least one byte of a message to `chunk`, and at most `bytes_max`, which the message must still have. Cancel-safe.
    pub(crate) async fn read_message(&mut self, chunk: &mut Vec<u8>, bytes_max: usize) -> io::Result<()> {
        let start = chunk.len();
        chunk.reserve_exact(bytes_max);
        if self.transport.unread().is_empty() {
            self.transport.flush().await?;
            self.transport.release_buffers();
            let ready = self.transport.read_into(chunk, bytes_max).now_or_never();
            if ready.transpose()?.is_none() {
                self.transport.acknowledge();
                self.transport.read_into(chunk, bytes_max).await?;
            }
        } else {
            let buffered = self.transport.consume(|rest| rest.split_off(..bytes_max.min(rest.len())));
            chunk.extend_from_slice(buffered.unwrap_or_default());
        }
        let (_, mut received) = chunk.split_at(start);
        match self.framer.advance(&mut received) {
            Some(Event::Body(_)) if received.is_empty() => Ok(()),
            _ => Err(io::ErrorKind::UnexpectedEof.into()),
        }
    }

    /// Returns the next input that can be framed without reading more.
    pub(crate) fn next_buffered(&mut self) -> Option<Input> {
        loop {
            let framer = &mut self.framer;
            let input = match self.transport.consume(|rest| framer.advance(rest))? {
                Event::Continue => {
                    self.transport.output().extend_from_slice(b"+ OK\r\n");
                    continue;
                }
                Event::Command(frame) => Input::Command(frame),
                Event::Line(line) => Input::Line(line),
                Event::Append(append) => Input::Append(append),
                Event::Body(bytes) => Input::Body(bytes.to_vec()),
                Event::BodyEnd { nul } => Input::BodyEnd { nul },
                Event::AppendAnother(message) => Input::AppendAnother(message),
                Event::Url(url) => Input::Url(url),
                Event::Text(literal) => Input::Text(literal),
                Event::PartsEnd => Input::PartsEnd,
                Event::AppendEnd => Input::AppendEnd,
                Event::Rejected(rejection) => Input::Rejected(rejection),
            };
            return Some(input);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::pin::Pin;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::task::{Context, Poll};
    use std::time::Duration;

    use imap_wire::frame::Limits;
    use imap_wire::parse::ParseOptions;
    use listener::ByteStream;
    use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, DuplexStream, ReadBuf};

    use super::*;

    /// A stream that counts explicit acknowledgements.
    struct Counting(DuplexStream, Arc<AtomicUsize>);

    impl AsyncRead for Counting {
        fn poll_read(
            mut self: Pin<&mut Self>,
            cx: &mut Context<'_>,
            buffer: &mut ReadBuf<'_>,
        ) -> Poll<io::Result<()>> {
            Pin::new(&mut self.0).poll_read(cx, buffer)
        }
    }

    impl AsyncWrite for Counting {
        fn poll_write(
            mut self: Pin<&mut Self>,
            cx: &mut Context<'_>,
            bytes: &[u8],
        ) -> Poll<io::Result<usize>> {
            Pin::new(&mut self.0).poll_write(cx, bytes)
        }

        fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
            Pin::new(&mut self.0).poll_flush(cx)
        }

        fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
            Pin::new(&mut self.0).poll_shutdown(cx)
        }
    }

    impl ByteStream for Counting {
        fn acknowledge(&self) {
            self.1.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Python's imaplib sends a message and the end of its command separately, which added 40 ms to each APPEND.
    #[tokio::test(start_paused = true)]
    async fn input_is_acknowledged_only_mid_command() {
        let (mut peer, stream) = tokio::io::duplex(1024);
        let acknowledgements = Arc::new(AtomicUsize::new(0));
        let stream = Counting(stream, Arc::clone(&acknowledgements));
        let transport = Transport::new(Box::new(stream), 1024, Duration::from_secs(1));
        let framer = Framer::new(Limits::before_login(), ParseOptions::default());
        let mut client = Client::new(transport, framer);
        // Each wait for the rest of a command acknowledges again.
        let steps =
            [("a NOOP\r\n", 0), ("b LOGIN {3+}\r\nann", 1), (" x", 2), ("\r\n", 2), ("c NOOP\r\n", 2)];
        for (sent, acknowledged) in steps {
            peer.write_all(sent.as_bytes()).await.unwrap();
            // The paused clock advances when the client waits for more input.
            while tokio::time::timeout(Duration::from_secs(1), client.next()).await.is_ok() {}
            assert_eq!(acknowledgements.load(Ordering::Relaxed), acknowledged, "{sent:?}");
        }
    }
}
