//! Makes the short calls that every message and every session needs over one stream for each connection.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use mailstore::StoreError;
use prost::Message;
use tokio::task::JoinSet;
use tonic::{Code, Status};
use tracing::Instrument;

use super::server::{Handled, Route};
use super::{CallError, Channel, Context, Method, Payload, Service, Streamed};
use crate::generated::node::{self as proto, CallAnswer, CallEnvelope};
use crate::multiplexer::{Multiplexer, NumberedResponse, serve_multiplexed};
use crate::transport::{Access, Services, current_trace_context, multiplexed_span};

/// The methods that the stream carries. None writes to the audit log.
const METHODS: [&str; 10] = [
    proto::login::ADDRESS_RECORD.path,
    proto::delivery::CHECK_DELIVERY.path,
    proto::delivery::DELIVER.path,
    proto::login::END_SESSION.path,
    proto::mail::CHANGES.path,
    proto::mail::CHECK_APPEND.path,
    proto::mail::GLANCE.path,
    proto::mail::MAILBOX_TREE.path,
    proto::mail::QUOTA.path,
    proto::mail::SMALL_READ.path,
];

/// The server abandons a call after this time, as the client has: it cannot cancel one call of the stream.
const CALL_TIME_MAX: Duration = Duration::from_secs(10);

/// The client side. Clones share the stream.
#[derive(Clone)]
pub(crate) struct SharedStream {
    channel: Channel,
    calls: Multiplexer<CallEnvelope, CallAnswer>,
}

impl SharedStream {
    pub(crate) fn over(channel: Channel) -> Self {
        Self { calls: Multiplexer::over(channel.clone(), proto::calls::EXCHANGE), channel }
    }

    /// Like [`Channel::call`]. A streamed response of more than one message is computed twice.
    pub(crate) async fn call<Q, A>(&self, method: Method<Q, A>, request: Q) -> Result<A, StoreError>
    where
        Q: Message + Default + 'static,
        A: Payload,
    {
        let call = async {
            match self.exchange(method.path, request.encode_to_vec().into()).await {
                // The stream cannot carry this call, which has changed nothing.
                Err(status) if status.code() == Code::Unimplemented => {
                    self.channel.send(method, request).await
                }
                response => A::receive(Streamed::of(futures::stream::iter([response?]))).await,
            }
        };
        self.channel.complete(call).await
    }

    async fn exchange(&self, method: &str, request: Bytes) -> Result<Bytes, Status> {
        let answer = self.calls.call(|number| CallEnvelope {
            number,
            method: method.to_owned(),
            request,
            trace: current_trace_context(),
        });
        let answer = answer.await?;
        match Code::from_i32(answer.code) {
            Code::Ok => Ok(answer.content),
            code => Err(Status::with_details(code, answer.message, answer.content)),
        }
    }
}

impl NumberedResponse for CallAnswer {
    fn number(&self) -> u64 {
        self.number
    }
}

/// The registered methods that the stream carries.
#[derive(Clone, Default)]
pub(crate) struct SharedRoutes(HashMap<&'static str, Route>);

impl SharedRoutes {
    pub(super) fn offer(&mut self, route: &Route) {
        if METHODS.contains(&route.path) {
            self.0.insert(route.path, route.clone());
        }
    }
}

/// Serves the stream for the methods that are registered so far.
pub(crate) fn serve_shared_stream(services: &mut Services) {
    let routes = Arc::new(services.shared.clone());
    Service::new(services, routes).route(proto::calls::EXCHANGE, Access::Lookup, exchange);
}

async fn exchange(
    routes: Arc<SharedRoutes>,
    context: Context,
    calls: Streamed<CallEnvelope>,
) -> Result<Streamed<CallAnswer>, CallError> {
    let caller = context.clone();
    Ok(serve_multiplexed(&context, calls, move |call| {
        let number = call.number;
        // A task for each call, so that none blocks another. It is aborted when the stream ends.
        let mut task = JoinSet::new();
        let route = routes.0.get(call.method.as_str());
        let started = route.ok_or_else(|| Status::unimplemented("")).and_then(|route| {
            let handled = route.call_within(caller.clone(), call.request)?;
            Ok(task.spawn(response(handled).instrument(multiplexed_span(route.path, &call.trace))))
        });
        async move {
            let result = match (started, task.join_next().await) {
                (Err(refusal), _) => Err(refusal),
                (Ok(_), Some(Ok(result))) => result,
                (Ok(_), Some(Err(_)) | None) => Err(Status::aborted("the process is stopping")),
            };
            Ok(answer(number, result))
        }
    }))
}

async fn response(handled: Handled) -> Result<Bytes, Status> {
    let handled = tokio::time::timeout(CALL_TIME_MAX, handled).await;
    let handled = handled.map_err(|_| Status::deadline_exceeded("the call took too long"))?;
    let mut frames = handled?.into_inner();
    let frame = frames.message().await?;
    // Only reads have streamed responses. A long one would delay the other calls.
    match frames.message().await? {
        Some(_) => Err(Status::unimplemented("the response needs a stream of its own")),
        None => Ok(frame.map(|frame| frame.0.to_bytes()).unwrap_or_default()),
    }
}

fn answer(number: u64, result: Result<Bytes, Status>) -> CallAnswer {
    let (code, message, content) = match result {
        Ok(response) => (Code::Ok, String::new(), response),
        Err(status) => (status.code(), status.message().to_owned(), Bytes::copy_from_slice(status.details())),
    };
    CallAnswer { number, code: code.into(), message, content }
}
