//! Server side of subscriptions, multiplexed over one stream per process.

use std::collections::HashMap;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures::channel::mpsc;
use futures::stream::{BoxStream, SelectAll, once};
use futures::{FutureExt, Stream, StreamExt};
use mailstore::event::Event;
use mailstore::ids::MailboxId;
use mailstore::ports::{Caller, LoginRequest, SaslExchange, SessionNotice, StorageNode};
use mailstore::{AccountId, StoreError, codec};
use tokio::sync::oneshot;
use tonic::Status;

use super::login;
use crate::call::{CallError, Context, Service, Streamed};
use crate::generated::node::subscribe_request::Step as RequestStep;
use crate::generated::node::subscribe_response::Step as ResponseStep;
use crate::generated::node::{self as proto, SubscribeRequest, SubscribeResponse, SubscriptionEnd};
use crate::node::Claim;
use crate::transport::{Access, Services};
use crate::wire::Wire;

/// Maximum number of subscriptions per stream. A proxy has one or two per session.
const SUBSCRIPTIONS_MAX: usize = 400_000;

pub(in crate::node) fn serve(services: &mut Services, node: Arc<dyn StorageNode>) {
    Service::new(services, Arc::new(NodeSource(node))).route(
        proto::mail::SUBSCRIBE,
        Access::Session,
        subscribe,
    );
}

/// Serves subscriptions until the client closes the stream or this process shuts down.
async fn subscribe(
    source: Arc<NodeSource>,
    context: Context,
    requests: Streamed<SubscribeRequest>,
) -> Result<Streamed<SubscribeResponse>, CallError> {
    let requests = requests.take_until(context.shutdown());
    Ok(SubscriptionService::new(source, context.peer.name(), requests).responses())
}

/// A source of events and session notices.
#[async_trait]
pub(super) trait Source: Send + Sync + 'static {
    async fn watch(
        &self,
        caller: &Caller,
        mailbox: Option<MailboxId>,
    ) -> Result<BoxStream<'static, Event>, StoreError>;

    async fn notices(&self, caller: &Caller) -> Result<BoxStream<'static, SessionNotice>, StoreError>;

    async fn resume_login(
        &self,
        account: AccountId,
        request: LoginRequest,
    ) -> Result<Box<dyn SaslExchange>, StoreError>;

    async fn end_session(&self, caller: &Caller) -> Result<(), StoreError>;
}

struct NodeSource(Arc<dyn StorageNode>);

#[async_trait]
impl Source for NodeSource {
    async fn watch(
        &self,
        caller: &Caller,
        mailbox: Option<MailboxId>,
    ) -> Result<BoxStream<'static, Event>, StoreError> {
        self.0.watch(caller, mailbox).await
    }

    async fn notices(&self, caller: &Caller) -> Result<BoxStream<'static, SessionNotice>, StoreError> {
        self.0.notices(caller).await
    }

    async fn resume_login(
        &self,
        account: AccountId,
        request: LoginRequest,
    ) -> Result<Box<dyn SaslExchange>, StoreError> {
        self.0.resume_login(account, request).await
    }

    async fn end_session(&self, caller: &Caller) -> Result<(), StoreError> {
        self.0.end_session(caller).await
    }
}

/// The next request from the client or response to send.
enum Next {
    Request(Result<SubscribeRequest, Status>),
    Response(SubscribeResponse),
    Closed,
}

/// The subscriptions of one stream.
pub(super) struct SubscriptionService {
    node: Arc<dyn Source>,
    presenter: Arc<str>,
    /// The request stream, and one stream per subscription.
    streams: SelectAll<BoxStream<'static, Next>>,
    open: HashMap<u64, Open>,
}

/// A subscription, which ends when this is dropped.
struct Open {
    _end: oneshot::Sender<()>,
    /// Where the client's messages go, if the subscription is a login.
    messages: Option<mpsc::Sender<Bytes>>,
}

impl SubscriptionService {
    pub(super) fn new(
        node: Arc<dyn Source>,
        presenter: Arc<str>,
        requests: impl Stream<Item = Result<SubscribeRequest, Status>> + Send + 'static,
    ) -> Self {
        let requests = requests.map(Next::Request).chain(once(async { Next::Closed }));
        let mut streams = SelectAll::new();
        streams.push(requests.boxed());
        Self { node, presenter, streams, open: HashMap::new() }
    }

    /// Returns the response stream.
    pub(super) fn responses(self) -> Streamed<SubscribeResponse> {
        let outgoing = futures::stream::try_unfold(self, |mut service| async move {
            let outgoing = service.next().await?;
            Ok(outgoing.map(|outgoing| (outgoing, service)))
        });
        Streamed::new(outgoing)
    }

    async fn next(&mut self) -> Result<Option<SubscribeResponse>, Status> {
        while let Some(next) = self.streams.next().await {
            match next {
                Next::Closed => return Ok(None),
                Next::Request(request) => {
                    if let Some(refused) = self.handle(request?)? {
                        return Ok(Some(refused));
                    }
                }
                Next::Response(outgoing) => {
                    if matches!(outgoing.step, Some(ResponseStep::End(_))) {
                        self.open.remove(&outgoing.subscription);
                    }
                    return Ok(Some(outgoing));
                }
            }
        }
        Ok(None)
    }

    /// Starts or ends a subscription. Returns an immediate response, if any.
    fn handle(&mut self, request: SubscribeRequest) -> Result<Option<SubscribeResponse>, Status> {
        let number = request.subscription;
        let node = Arc::clone(&self.node);
        let mut messages = None;
        let items = match request.step {
            Some(RequestStep::SaslMessage(message)) => return Ok(self.relay(number, message)),
            Some(RequestStep::Login(start)) => {
                // Each sender has one slot.
                let (sender, receiver) = mpsc::channel(0);
                messages = Some(sender);
                login::serve(node, Arc::clone(&self.presenter), start, receiver).boxed()
            }
            Some(RequestStep::End(_)) => {
                self.open.remove(&number);
                return Ok(None);
            }
            Some(RequestStep::LogOut(request)) => {
                self.open.remove(&number);
                let caller = self.caller(request.caller)?;
                let ended = once(async move { node.end_session(&caller).await });
                // Nobody waits for the result. A session that this fails for is unregistered nonetheless.
                self.streams.push(ended.filter_map(|_| std::future::ready(None)).boxed());
                return Ok(None);
            }
            Some(RequestStep::Watch(watch)) => {
                let caller = self.caller(watch.caller)?;
                let mailbox = watch.mailbox.map(MailboxId);
                async move {
                    let events = node.watch(&caller, mailbox).await?;
                    Ok(events.map(|event| codec::encode_event(&event)).boxed())
                }
                .boxed()
            }
            Some(RequestStep::Notices(request)) => {
                let caller = self.caller(request.caller)?;
                async move {
                    let notices = node.notices(&caller).await?;
                    Ok(notices.map(|notice| codec::encode_session_notice(&notice)).boxed())
                }
                .boxed()
            }
            None => return Err(Status::invalid_argument("subscription request has no step")),
        };
        if self.open.len() >= SUBSCRIPTIONS_MAX {
            return Ok(Some(end(number, Some(&StoreError::Overloaded))));
        }
        let (end, ended) = oneshot::channel();
        if self.open.insert(number, Open { _end: end, messages }).is_some() {
            return Err(Status::invalid_argument("subscription started twice"));
        }
        let outgoing = once(items).flat_map(move |items| subscription_responses(number, items));
        self.streams.push(outgoing.map(Next::Response).take_until(ended).boxed());
        Ok(None)
    }

    /// Passes a message to a login. A message that arrives out of turn ends the subscription.
    fn relay(&mut self, number: u64, message: Bytes) -> Option<SubscribeResponse> {
        let messages = self.open.get_mut(&number)?.messages.as_mut();
        if messages.is_some_and(|messages| messages.try_send(message).is_ok()) {
            return None;
        }
        self.open.remove(&number);
        Some(end(number, None))
    }

    fn caller(&self, sent: Option<proto::Caller>) -> Result<Caller, CallError> {
        Ok(Claim::from_wire(sent)?.presented_by(Arc::clone(&self.presenter)))
    }
}

type Items = Result<BoxStream<'static, Bytes>, StoreError>;

/// Returns all responses of one subscription.
fn subscription_responses(number: u64, items: Items) -> BoxStream<'static, SubscribeResponse> {
    match items {
        Ok(items) => once(async move { response(number, ResponseStep::Begun(proto::Empty {})) })
            .chain(items.map(move |item| response(number, ResponseStep::Encoded(item))))
            .chain(once(async move { end(number, None) }))
            .boxed(),
        Err(error) => once(async move { end(number, Some(&error)) }).boxed(),
    }
}

fn end(number: u64, error: Option<&StoreError>) -> SubscribeResponse {
    let encoded_error = error.map(codec::encode_store_error);
    response(number, ResponseStep::End(SubscriptionEnd { encoded_error }))
}

fn response(subscription: u64, step: ResponseStep) -> SubscribeResponse {
    SubscribeResponse { subscription, step: Some(step) }
}
