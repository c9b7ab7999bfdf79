//! Measures the time in which a connection waits for its client, which is not the server's.

use std::future::poll_fn;
use std::pin::Pin;
use std::time::Duration;

use tokio::time::Instant;
use tracing::Span;

/// Adds a wait to the total when it ends or is cancelled.
struct Wait<'a> {
    total: &'a mut Duration,
    begun: Option<(Instant, Span)>,
}

impl Drop for Wait<'_> {
    fn drop(&mut self) {
        *self.total += self.begun.as_ref().map_or(Duration::ZERO, |(at, _)| at.elapsed());
    }
}

impl Wait<'_> {
    fn begin(&mut self) {
        self.begun.get_or_insert_with(|| (Instant::now(), trace_context::client_wait()));
    }
}

/// Runs a read or a write. One that is ready at once costs nothing more.
pub(super) fn awaiting_client<F: Future + Unpin>(
    total: &mut Duration,
    mut io: F,
) -> impl Future<Output = F::Output> {
    let mut wait = Wait { total, begun: None };
    poll_fn(move |context| {
        let polled = Pin::new(&mut io).poll(context);
        if polled.is_pending() {
            wait.begin();
        }
        polled
    })
}
