//! Keepalives during slow storage calls (INPROGRESS, RFC 9585).

use std::pin::pin;
use std::time::Duration;

use futures::future::{Either, select};
use imap_wire::response::{Condition, ResponseCode, Status};
use imap_wire::types::Capability;
use tokio::time::{Instant, timeout_at};

use super::Connection;
use crate::completion::Failure;

/// RFC 9585 §3: at least every 10 to 15 seconds, but not needlessly often.
const PAUSE: Duration = Duration::from_secs(10);

/// What happens to work when its client resets the connection.
#[derive(Clone, Copy)]
enum OnReset {
    Drop,
    Finish,
}

impl Connection {
    /// Awaits a slow read, periodically sending INPROGRESS, and drops it if the client has gone. Call this only between complete
    /// responses.
    pub(crate) async fn in_progress<T>(&mut self, work: impl Future<Output = T>) -> Result<T, Failure> {
        self.still_in_progress(&mut Instant::now(), work).await
    }

    /// Like [`in_progress`](Self::in_progress), for one of several steps. `last_progress` is when the client last got a
    /// progress report.
    pub(crate) async fn still_in_progress<T>(
        &mut self,
        last_progress: &mut Instant,
        work: impl Future<Output = T>,
    ) -> Result<T, Failure> {
        self.report_progress(last_progress, OnReset::Drop, work).await
    }

    /// Like [`in_progress`](Self::in_progress), for a change.
    pub(crate) async fn commit_in_progress<T>(
        &mut self,
        work: impl Future<Output = T>,
    ) -> Result<T, Failure> {
        self.report_progress(&mut Instant::now(), OnReset::Finish, work).await
    }

    async fn report_progress<T>(
        &mut self,
        last_progress: &mut Instant,
        on_reset: OnReset,
        work: impl Future<Output = T>,
    ) -> Result<T, Failure> {
        let mut work = pin!(work);
        loop {
            let step = timeout_at(*last_progress + PAUSE, &mut work);
            let step = match on_reset {
                OnReset::Drop => self.client.transport.unless_reset(step).await?,
                OnReset::Finish => step.await,
            };
            if let Ok(done) = step {
                return Ok(done);
            }
            *last_progress = Instant::now();
            let Some(tag) = self.session.tag.clone() else {
                continue;
            };
            if !self.capabilities().contains(&Capability::InProgress) {
                continue;
            }
            let status = Status {
                tag: None,
                condition: Condition::Ok,
                code: Some(ResponseCode::InProgress(&tag)),
                text: "Still at work",
            };
            self.write_status(status);
            // The work must go on while the client does not read: it holds a request permit, and its response a window.
            let flushed = match select(pin!(self.client.transport.flush()), &mut work).await {
                Either::Left((flushed, _)) => flushed,
                Either::Right((done, _)) => return Ok(done),
            };
            if flushed.is_err() && matches!(on_reset, OnReset::Finish) {
                // The next write fails too, and ends the session.
                return Ok(work.await);
            }
            flushed?;
        }
    }
}
