//! Signal handling, including the exit of the parent process.

use std::path::Path;

use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::exit::{Exit, Failure, OrExit};
use crate::parent_watch::ParentWatch;

/// The action that a signal requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Request {
    /// Shut down gracefully (SIGTERM, SIGINT, or the parent has exited).
    Stop,
    /// Reopen the log files and reload the certificates and the log level (SIGHUP).
    Reload,
}

/// The installed signal handlers.
pub struct Signals {
    terminate: Signal,
    interrupt: Signal,
    hangup: Signal,
    parent: Option<ParentWatch>,
}

impl Signals {
    /// Installs the handlers, which replace the signals' default actions.
    pub fn listen() -> Result<Self, Failure> {
        let listen = |kind| signal(kind).or_exit(Exit::TemporaryFailure, "signals");
        Ok(Self {
            terminate: listen(SignalKind::terminate())?,
            interrupt: listen(SignalKind::interrupt())?,
            hangup: listen(SignalKind::hangup())?,
            parent: None,
        })
    }

    /// Requests one stop when the parent releases its lock on this file.
    pub fn stop_with_parent(&mut self, lock_file: &Path) -> Result<(), Failure> {
        self.parent = Some(ParentWatch::watch(lock_file)?);
        Ok(())
    }

    /// Waits for the next request. Cancel-safe.
    pub async fn next(&mut self) -> Request {
        tokio::select! {
            _ = self.terminate.recv() => Request::Stop,
            _ = self.interrupt.recv() => Request::Stop,
            _ = self.hangup.recv() => Request::Reload,
            () = gone(&mut self.parent) => Request::Stop,
        }
    }

    /// Waits for a stop request, ignoring others.
    pub async fn stop(&mut self) {
        while self.next().await != Request::Stop {}
    }
}

/// Waits for the parent to exit, if one is watched.
async fn gone(parent: &mut Option<ParentWatch>) {
    match parent {
        Some(parent) => parent.exited().await,
        None => std::future::pending().await,
    }
}
