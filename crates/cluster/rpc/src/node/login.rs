//! A node's login port and session registry.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::try_unfold;
use mailstore::address::{Address, AddressRecord};
use mailstore::login::Protocols;
use mailstore::ports::{
    BoxStream, Caller, LoginRequest, NodeLogin, SaslExchange, SaslOutcome, SessionNotice, StorageNode,
};
use mailstore::{AccountId, StoreError};
use proto_convert::decode;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;
use tracing::{Instrument, Span};

use super::subscriptions::Overflow;
use super::{Claim, NodeClient};
use crate::call::{CallError, Context, Service, Streamed, calls, request};
use crate::generated::node as proto;
use crate::generated::node::exchange_request::Step as RequestStep;
use crate::generated::node::exchange_response::Step as ResponseStep;
use crate::generated::node::subscribe_request::Step;
use crate::status::{decoded, status, store_error};
use crate::transport::{Access, Services};
use crate::wire::{Wire, wrappers};

calls! {
    impl NodeLogin for NodeClient, served by routes;

    fn end_session(caller: &Caller) -> ()
        = login::END_SESSION(caller) for Login via checks;

    client {
        async fn address_record(&self, address: &Address) -> Result<Option<AddressRecord>, StoreError> {
            self.lookup_address_record(address, false).await
        }

        async fn begin_login_at(
            &self,
            account: Option<AccountId>,
            request: LoginRequest,
        ) -> Result<Box<dyn SaslExchange>, StoreError> {
            self.begin_exchange(request!(ExchangeStart { account, request => encoded_request })).await
        }

        async fn resume_login(&self, account: AccountId, request: LoginRequest) -> Result<Box<dyn SaslExchange>, StoreError> {
            self.subscribe_to_login(account, request).await
        }

        async fn notices(&self, caller: &Caller) -> Result<BoxStream<SessionNotice>, StoreError> {
            self.subscribe(Step::Notices(Claim::of(caller).to_wire()), Overflow::Ends).await
        }
    }
}

wrappers! {
    AddressResponse { encoded_record: Option<Bytes> };
}

impl NodeClient {
    /// Looks up an address record; with `auto_provision`, that of an auto-provisioned account.
    pub(super) async fn lookup_address_record(
        &self,
        address: &Address,
        auto_provision: bool,
    ) -> Result<Option<AddressRecord>, StoreError> {
        let address = address.clone();
        let request = request!(AddressRequest { address, auto_provision => for_newcomer });
        decoded(self.checks.call(proto::login::ADDRESS_RECORD, request).await?)
    }

    async fn begin_exchange(&self, start: proto::ExchangeStart) -> Result<Box<dyn SaslExchange>, StoreError> {
        let (messages, queue) = mpsc::channel(1);
        // The queue is empty, so the first message always fits.
        let queued = messages.try_send(proto::ExchangeRequest { step: Some(RequestStep::Start(start)) });
        debug_assert!(queued.is_ok());
        let queue = Streamed::of(ReceiverStream::new(queue));
        let mut outcomes = self.requests.call(proto::login::EXCHANGE, queue).await?;
        match next(&mut outcomes).await? {
            ResponseStep::Ready(_) => Ok(Box::new(RemoteExchange { messages, outcomes })),
            ResponseStep::EncodedOutcome(_) => {
                Err(StoreError::Internal("SASL exchange started with an outcome".into()))
            }
        }
    }
}

/// A SASL exchange that runs on a remote node.
struct RemoteExchange {
    messages: mpsc::Sender<proto::ExchangeRequest>,
    outcomes: Streamed<proto::ExchangeResponse>,
}

#[async_trait]
impl SaslExchange for RemoteExchange {
    async fn respond(&mut self, message: Bytes) -> Result<SaslOutcome, StoreError> {
        let step = proto::ExchangeRequest { step: Some(RequestStep::Message(message)) };
        // A closed queue means that the call has ended; the outcome stream reports why.
        let _ = self.messages.send(step).await;
        match next(&mut self.outcomes).await? {
            ResponseStep::EncodedOutcome(encoded) => decoded(encoded),
            ResponseStep::Ready(_) => Err(StoreError::Internal("SASL exchange started twice".into())),
        }
    }
}

async fn next(outcomes: &mut Streamed<proto::ExchangeResponse>) -> Result<ResponseStep, StoreError> {
    let response = outcomes.message().await.map_err(|status| store_error(&status))?;
    response.and_then(|response| response.step).ok_or(StoreError::OutcomeUnknown)
}

pub(super) fn serve(services: &mut Services, node: Arc<dyn StorageNode>) {
    routes(services, Arc::clone(&node) as _);
    Service::new(services, node).route(proto::login::ADDRESS_RECORD, Access::Lookup, address_record).route(
        proto::login::EXCHANGE,
        Access::Login,
        exchange,
    );
}

async fn address_record(
    node: Arc<dyn StorageNode>,
    _: Context,
    request: proto::AddressRequest,
) -> Result<proto::AddressResponse, CallError> {
    decode!(request => AddressRequest { address, auto_provision => for_newcomer });
    let record = if auto_provision {
        node.auto_provision(&address).await?
    } else {
        node.address_record(&address).await?
    };
    Ok(record.to_wire())
}

async fn exchange(
    node: Arc<dyn StorageNode>,
    context: Context,
    mut messages: Streamed<proto::ExchangeRequest>,
) -> Result<Streamed<proto::ExchangeResponse>, CallError> {
    let Some(RequestStep::Start(start)) = messages.message().await?.and_then(|message| message.step) else {
        return Err(Status::invalid_argument("SASL exchange has no start message").into());
    };
    decode!(start => ExchangeStart { account, request => encoded_request });
    // The token is issued to the process named by the certificate, regardless of the request.
    let proxy = context.peer.name();
    let request = LoginRequest { proxy, ..request };
    if context.peer.storage_node().is_some() && !Protocols::manages_credentials(request.protocol) {
        return Err(StoreError::Unauthorized.into());
    }
    let exchange = node.begin_login_at(account, request).await?;
    let ready = response(ResponseStep::Ready(proto::Empty {}));
    // The response stream is polled outside the span of its call.
    let span = Span::current();
    let outcomes = try_unfold((exchange, messages), move |(exchange, messages)| {
        step(exchange, messages).instrument(span.clone())
    });
    Ok(Streamed::new(futures::stream::iter([Ok(ready)]).chain(outcomes)))
}

type Exchange = (Box<dyn SaslExchange>, Streamed<proto::ExchangeRequest>);

/// Handles one client message. The stream ends after the last outcome.
async fn step(
    mut exchange: Box<dyn SaslExchange>,
    mut messages: Streamed<proto::ExchangeRequest>,
) -> Result<Option<(proto::ExchangeResponse, Exchange)>, Status> {
    let message = match messages.message().await?.and_then(|message| message.step) {
        Some(RequestStep::Message(message)) => message,
        Some(RequestStep::Start(_)) => return Err(Status::invalid_argument("SASL exchange started twice")),
        None => return Ok(None),
    };
    let outcome: SaslOutcome = exchange.respond(message).await.map_err(|error| status(&error))?;
    let encoded = ResponseStep::EncodedOutcome(outcome.to_wire());
    Ok(Some((response(encoded), (exchange, messages))))
}

fn response(step: ResponseStep) -> proto::ExchangeResponse {
    proto::ExchangeResponse { step: Some(step) }
}
