//! The server side of a call. Every call passes through [`Route`], which checks the caller's role before it reads the
//! request.

use std::sync::Arc;

use audit::{Actor, Entry};
use bytes::Bytes;
use futures::future::{self, BoxFuture};
use futures::{FutureExt, TryStreamExt};
use mailstore::{DecodeError, StoreError};
use tonic::body::Body;
use tonic::server::{Grpc, StreamingService};
use tonic::{Request, Response, Status, Streaming};

use super::{Frame, FrameCodec, MESSAGE_BYTES_MAX, Method, Payload, Streamed};
use crate::status::{reads_details, status, without_details};
use crate::transport::{
    Access, Peer, Services, ShutdownSignal, awaiting_caller, record_refusal, record_success,
};

/// What a handler knows about a call besides its request.
#[derive(Clone)]
pub(crate) struct Context {
    /// The calling process, which has passed the method's [`Access`] rule.
    pub(crate) peer: Peer,
    shutdown: Option<ShutdownSignal>,
}

impl Context {
    /// Returns a future that completes when the listener shuts down. Open-ended streams must end then.
    pub(crate) fn shutdown(&self) -> impl Future<Output = ()> + Send + use<> {
        let signal = self.shutdown.clone();
        async move {
            match signal {
                Some(signal) => signal.0.cancelled_owned().await,
                None => std::future::pending().await,
            }
        }
    }
}

/// Why a handler failed. `?` converts a malformed request, a port's error or a status.
pub(crate) struct CallError(pub(crate) Status);

impl From<DecodeError> for CallError {
    fn from(error: DecodeError) -> Self {
        Self(Status::invalid_argument(error.to_string()))
    }
}

impl From<StoreError> for CallError {
    fn from(error: StoreError) -> Self {
        Self(status(&error))
    }
}

impl From<Status> for CallError {
    fn from(status: Status) -> Self {
        Self(status)
    }
}

impl From<CallError> for Status {
    fn from(error: CallError) -> Self {
        error.0
    }
}

/// Makes a port for the administrator who calls, so that the port can authorize and log the call.
pub struct PerActor<P: ?Sized>(Arc<dyn Fn(Actor) -> Arc<P> + Send + Sync>);

impl<P: ?Sized + 'static> PerActor<P> {
    /// Wraps the function that makes the port.
    pub fn new(port_for: impl Fn(Actor) -> Arc<P> + Send + Sync + 'static) -> Self {
        Self(Arc::new(port_for))
    }

    /// Converts each port.
    pub(crate) fn map<Q: ?Sized + 'static>(&self, convert: fn(Arc<P>) -> Arc<Q>) -> PerActor<Q> {
        let port_for = Arc::clone(&self.0);
        PerActor::new(move |actor| convert(port_for(actor)))
    }
}

impl<P: ?Sized> Clone for PerActor<P> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

/// Where the port for a call comes from.
pub(crate) trait PortSource<P: ?Sized> {
    fn serve(self, services: &mut Services) -> Service<'_, Arc<P>>;
}

impl<P: ?Sized + Send + Sync + 'static> PortSource<P> for Arc<P> {
    fn serve(self, services: &mut Services) -> Service<'_, Arc<P>> {
        Service::new(services, self)
    }
}

impl<P: ?Sized + Send + Sync + 'static> PortSource<P> for PerActor<P> {
    fn serve(self, services: &mut Services) -> Service<'_, Arc<P>> {
        Service::with_state(services, Arc::new(move |peer| (self.0)(peer.actor())))
    }
}

type StateFor<S> = Arc<dyn Fn(&Peer) -> S + Send + Sync>;

/// Registers methods whose handlers share the state `S`. A method that is not registered is `Unimplemented`.
pub(crate) struct Service<'a, S> {
    services: &'a mut Services,
    state: StateFor<S>,
    request_bytes_max: usize,
}

impl<'a, S: Clone + Send + Sync + 'static> Service<'a, S> {
    pub(crate) fn new(services: &'a mut Services, state: S) -> Self {
        Self::with_state(services, Arc::new(move |_| state.clone()))
    }

    fn with_state(services: &'a mut Services, state: StateFor<S>) -> Self {
        Self { services, state, request_bytes_max: MESSAGE_BYTES_MAX }
    }

    /// Sets the maximum size of each request message, for the methods that are registered next.
    pub(crate) fn request_bytes_max(mut self, limit: usize) -> Self {
        self.request_bytes_max = limit;
        self
    }

    /// Serves `method` to the callers that `access` admits.
    pub(crate) fn route<Q, A, H, F>(self, method: Method<Q, A>, access: Access, handler: H) -> Self
    where
        Q: Payload,
        A: Payload,
        H: Fn(S, Context, Q) -> F + Copy + Send + Sync + 'static,
        F: Future<Output = Result<A, CallError>> + Send + 'static,
    {
        let state = Arc::clone(&self.state);
        let handler = move |context: Context, frames| -> Handled {
            let state = state(&context.peer);
            Box::pin(async move {
                let request = Q::receive(frames).await.map_err(as_bad_request)?;
                let response = handler(state, context, request).await;
                let response = response.inspect_err(|error| record_refusal(&error.0))?;
                record_success();
                Ok(Response::new(response.send()))
            })
        };
        self.insert(method.path, access, Arc::new(handler))
    }

    /// Like [`Self::route`], for a handler that cannot fail and sets response headers.
    pub(crate) fn route_with_headers<Q: Payload, A: Payload>(
        self,
        method: Method<Q, A>,
        access: Access,
        handler: fn(&S, &Context, Q) -> Response<A>,
    ) -> Self {
        let state = Arc::clone(&self.state);
        let handler = move |context: Context, frames| -> Handled {
            let state = state(&context.peer);
            Box::pin(async move {
                let request = Q::receive(frames).await?;
                Ok(handler(&state, &context, request).map(A::send))
            })
        };
        self.insert(method.path, access, Arc::new(handler))
    }

    fn insert(self, path: &'static str, access: Access, handler: Arc<Handler>) -> Self {
        let route = Route { path, access, request_bytes_max: self.request_bytes_max, handler };
        route.register(self.services);
        self
    }
}

/// Blames the client for a request that does not decode.
fn as_bad_request(status: Status) -> Status {
    let cause = std::error::Error::source(&status);
    if cause.is_some_and(|cause| cause.is::<prost::DecodeError>()) {
        Status::invalid_argument(status.message())
    } else {
        status
    }
}

type Handler = dyn Fn(Context, Streamed<Bytes>) -> Handled + Send + Sync;
pub(super) type Handled = BoxFuture<'static, Result<Response<Streamed<Frame>>, Status>>;

/// A registered method, with its types erased.
#[derive(Clone)]
pub(super) struct Route {
    pub(super) path: &'static str,
    access: Access,
    request_bytes_max: usize,
    handler: Arc<Handler>,
}

impl Route {
    /// Serves a call that arrived within another, if the rule of this method admits that one's caller.
    pub(super) fn call_within(&self, context: Context, request: Bytes) -> Result<Handled, Status> {
        self.access.check(&context.peer)?;
        Ok((self.handler)(context, Streamed::of(futures::stream::iter([request]))))
    }

    fn register(self, services: &mut Services) {
        let path = self.path;
        services.shared.offer(&self);
        let service = tower::service_fn(move |request: http::Request<axum::body::Body>| {
            let route = self.clone();
            async move {
                let mut grpc = Grpc::new(FrameCodec).max_decoding_message_size(route.request_bytes_max);
                Ok::<_, !>(grpc.streaming(route, request.map(Body::new)).await)
            }
        });
        let router = services.routes.axum_router_mut();
        *router = std::mem::take(router).route_service(path, service);
    }
}

impl StreamingService<Bytes> for Route {
    type Response = Frame;
    type ResponseStream = Streamed<Frame>;
    type Future = Handled;

    fn call(&mut self, request: Request<Streaming<Bytes>>) -> Handled {
        let (headers, mut extensions, frames) = request.into_parts();
        let peer = match self.access.admit(&extensions, &headers) {
            Ok(peer) => peer,
            Err(status) => return Box::pin(future::err(status)),
        };
        let shutdown = extensions.remove();
        let is_audited = matches!(self.access, Access::AuditedAdmin) && peer.storage_node().is_none();
        let entry = is_audited.then(|| Entry::new(&peer.actor(), "grpc_call").with_detail(self.path));
        let mut handled = (self.handler)(Context { peer, shutdown }, Streamed::new(awaiting_caller(frames)));
        if let Some(entry) = entry {
            let log =
                |result: &Result<_, Status>| entry.finish_with(&result.as_ref().map_err(Status::message));
            handled = handled.inspect(log).boxed();
        }
        if reads_details(headers.as_ref()) {
            return handled;
        }
        Box::pin(async move {
            let response = handled.await.map_err(without_details)?;
            Ok(response.map(|frames| Streamed::new(frames.map_err(without_details))))
        })
    }
}
