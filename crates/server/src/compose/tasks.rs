//! The owner of a server's tasks.

use std::time::Duration;

use futures::future::BoxFuture;
use host::exit::{Exit, Failure};
use host::tcp_socket::Socket;
use listener::Listener;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

/// All tasks of a server. A failed task ends the process; see [`Tasks::failed`].
#[derive(Default)]
pub struct Tasks {
    running: JoinSet<Result<(), Failure>>,
    stop: CancellationToken,
}

impl Tasks {
    /// Returns the token that [`shut_down`](Self::shut_down) cancels.
    pub fn stop_token(&self) -> CancellationToken {
        self.stop.clone()
    }

    /// Spawns a task that must end soon after the stop token is cancelled.
    pub fn spawn(&mut self, task: impl Future<Output = Result<(), Failure>> + Send + 'static) {
        // Erasing the type compiles tokio's task machinery once instead of once per task.
        let task: BoxFuture<'static, _> = Box::pin(task);
        self.running.spawn(task);
    }

    /// Spawns a cancel-safe task that is dropped at shutdown.
    pub fn spawn_until_stopped(&mut self, task: impl Future<Output = ()> + Send + 'static) {
        let stop = self.stop_token();
        self.spawn(async move {
            let _ = stop.run_until_cancelled_owned(task).await;
            Ok(())
        });
    }

    /// Spawns an accept loop, which starts as soon as the socket's address is assigned to the machine.
    pub fn spawn_accept_loop<F>(
        &mut self,
        socket: Socket,
        accept: impl FnOnce(Listener) -> F + Send + 'static,
    ) where
        F: Future<Output = ()> + Send,
    {
        let stop = self.stop_token();
        self.spawn(async move {
            if let Some(listener) = socket.listener(&stop).await {
                accept(Listener::Tcp(listener)).await;
            }
            Ok(())
        });
    }

    /// Waits for a task to fail. Cancel-safe.
    pub async fn failed(&mut self) -> Failure {
        while let Some(ended) = self.running.join_next().await {
            match ended {
                Ok(Ok(())) => {}
                Ok(Err(failure)) => return failure,
                Err(error) => return Failure::new(Exit::TemporaryFailure, format!("task failed: {error}")),
            }
        }
        // With no tasks left, only a signal can end the process.
        std::future::pending().await
    }

    /// Cancels the stop token and aborts all tasks, without waiting for them.
    pub fn abort(&mut self) {
        self.stop.cancel();
        self.running.abort_all();
    }

    /// Cancels the stop token, and aborts the tasks that have not ended after `timeout`.
    pub async fn shut_down(&mut self, timeout: Duration) {
        self.stop.cancel();
        let ended = async { while self.running.join_next().await.is_some() {} };
        if tokio::time::timeout(timeout, ended).await.is_err() {
            tracing::warn!("tasks did not end in time; aborting them");
        }
        self.running.shutdown().await;
    }
}
