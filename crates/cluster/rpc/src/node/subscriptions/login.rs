//! The login of a returning user, as a subscription that goes on with the session's notices. A whole session then needs one call,
//! and no HTTP/2 stream of its own.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use async_trait::async_trait;
use bytes::Bytes;
use futures::channel::mpsc;
use futures::stream::{BoxStream, once, unfold};
use futures::{Stream, StreamExt};
use mailstore::ports::{Caller, LoginRequest, SaslExchange, SaslOutcome, SessionNotice, SessionSubscription};
use mailstore::{AccountId, StoreError};
use prost::Message;
use tracing::{Instrument, Span};

use super::server::Source;
use super::{Call, Overflow, Reader, RequestStep, Subscriptions};
use crate::generated::node::resumed_login_step::Result as StepResult;
use crate::generated::node::{self as proto, ResumeLoginRequest, ResumedLoginStep};
use crate::node::{Claim, NodeClient};
use crate::status::decoded;
use crate::transport::{current_trace_context, multiplexed_span};
use crate::wire::Wire;

type Items = BoxStream<'static, Bytes>;

impl NodeClient {
    pub(in crate::node) async fn subscribe_to_login(
        &self,
        account: AccountId,
        request: LoginRequest,
    ) -> Result<Box<dyn SaslExchange>, StoreError> {
        self.subscriptions.log_in(account, request, self.subscription_call()).await
    }
}

impl Subscriptions {
    pub(super) async fn log_in(
        &self,
        account: AccountId,
        request: LoginRequest,
        call: Call,
    ) -> Result<Box<dyn SaslExchange>, StoreError> {
        let step = RequestStep::Login(ResumeLoginRequest {
            account: account.to_wire(),
            encoded_request: request.to_wire(),
            trace: current_trace_context(),
        });
        Ok(Box::new(RemoteLogin {
            reader: Some(self.open(step, Overflow::Ends, call).await?),
            has_notices: false,
        }))
    }
}

/// The client side.
struct RemoteLogin {
    reader: Option<Reader>,
    has_notices: bool,
}

#[async_trait]
impl SaslExchange for RemoteLogin {
    async fn respond(&mut self, message: Bytes) -> Result<SaslOutcome, StoreError> {
        let reader = match &mut self.reader {
            Some(reader) if !self.has_notices => reader,
            Some(_) | None => return Err(StoreError::Internal("the login has ended".into())),
        };
        reader.send(RequestStep::SaslMessage(message));
        let step = reader.next().await.ok_or(StoreError::OutcomeUnknown)?;
        let step = ResumedLoginStep::decode(step).unwrap_or_default();
        self.has_notices = step.has_notices;
        match step.result {
            Some(StepResult::EncodedOutcome(outcome)) => decoded(outcome),
            Some(StepResult::EncodedError(error)) => Err(decoded(error)?),
            None => Err(StoreError::Internal("unknown response type".to_owned())),
        }
    }

    fn take_subscription(&mut self) -> Option<Box<dyn SessionSubscription>> {
        let reader = self.reader.take_if(|_| self.has_notices)?;
        Some(Box::new(RemoteSession(reader)))
    }
}

struct RemoteSession(Reader);

impl Stream for RemoteSession {
    type Item = SessionNotice;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<SessionNotice>> {
        let item = self.0.items.poll_recv(context);
        item.map(|item| SessionNotice::from_wire(item?).ok())
    }
}

impl SessionSubscription for RemoteSession {
    fn log_out(self: Box<Self>, caller: &Caller) {
        self.0.end_with(RequestStep::LogOut(Claim::of(caller).to_wire()));
    }
}

/// The server side: starts the login, and returns the items of its subscription.
pub(super) async fn serve(
    node: Arc<dyn Source>,
    proxy: Arc<str>,
    start: ResumeLoginRequest,
    messages: mpsc::Receiver<Bytes>,
) -> Result<Items, StoreError> {
    let span = multiplexed_span(proto::login::EXCHANGE.path, &start.trace);
    // The token is issued to the process named by the certificate, regardless of the request.
    let request = LoginRequest { proxy, ..decoded(start.encoded_request)? };
    let begun = node.resume_login(decoded(start.account)?, request);
    let login = LocalLogin { exchange: begun.instrument(span.clone()).await?, node, messages, span };
    // Boxed, so that an idle session does not keep the memory of its login.
    let steps = unfold(Some(Box::new(login)), |login| async move {
        let login = login?;
        let span = login.span.clone();
        Box::pin(login.step().instrument(span)).await
    });
    Ok(steps.flatten().boxed())
}

struct LocalLogin {
    node: Arc<dyn Source>,
    exchange: Box<dyn SaslExchange>,
    messages: mpsc::Receiver<Bytes>,
    span: Span,
}

impl LocalLogin {
    /// Handles one message. Returns the items that respond to it, and the login if it goes on.
    async fn step(mut self: Box<Self>) -> Option<(Items, Option<Box<Self>>)> {
        let message = self.messages.next().await?;
        let outcome = self.exchange.respond(message).await;
        let notices = match &outcome {
            Ok(SaslOutcome::Success { login, .. }) => self.node.notices(&login.caller()).await.ok(),
            _ => None,
        };
        let goes_on = matches!(outcome, Ok(SaslOutcome::Challenge(_) | SaslOutcome::Passthrough(_)));
        let step = ResumedLoginStep {
            result: Some(match outcome {
                Ok(outcome) => StepResult::EncodedOutcome(outcome.to_wire()),
                Err(error) => StepResult::EncodedError(error.to_wire()),
            }),
            has_notices: notices.is_some(),
        };
        let step = once(std::future::ready(step.encode_to_vec().into()));
        let items = match notices {
            Some(notices) => step.chain(notices.map(|notice| notice.to_wire())).boxed(),
            None => step.boxed(),
        };
        Some((items, goes_on.then_some(self)))
    }
}
