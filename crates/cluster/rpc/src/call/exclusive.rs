//! Streamed responses that have a connection to themselves.
//!
//! A stream that is not read fills its share of the connection's flow-control window, and a few of them stop every other call
//! on it. Mail is therefore read in pieces. That is not possible for an administrator's listing, which cannot resume.

use std::sync::Arc;

use futures::StreamExt;
use mailstore::StoreError;
use parking_lot::Mutex;

use super::{Channel, Method, Payload, Streamed};

/// Makes each call on a connection that carries no other. Clones share one idle connection.
#[derive(Clone)]
pub(crate) struct ExclusiveChannel {
    connect: Arc<dyn Fn() -> Channel + Send + Sync>,
    idle: Arc<Mutex<Option<Channel>>>,
}

/// A connection in use, which becomes the idle one on drop.
struct InUse {
    channel: Channel,
    idle: Arc<Mutex<Option<Channel>>>,
}

impl ExclusiveChannel {
    pub(crate) fn new(connect: impl Fn() -> Channel + Send + Sync + 'static) -> Self {
        Self { connect: Arc::new(connect), idle: Arc::default() }
    }

    /// Like [`Channel::call`].
    pub(crate) async fn call<Q: Payload, M: Send + 'static>(
        &self,
        method: Method<Q, Streamed<M>>,
        request: Q,
    ) -> Result<Streamed<M>, StoreError>
    where
        Streamed<M>: Payload,
    {
        let idle = self.idle.lock().take();
        let in_use =
            InUse { channel: idle.unwrap_or_else(|| (self.connect)()), idle: Arc::clone(&self.idle) };
        let messages = in_use.channel.call(method, request).await?;
        Ok(Streamed::new(messages.inspect(move |_| {
            let _held = &in_use;
        })))
    }
}

impl Drop for InUse {
    fn drop(&mut self) {
        *self.idle.lock() = Some(self.channel.clone());
    }
}
