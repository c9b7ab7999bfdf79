//! A session's changes, which are multiplexed over one stream.

use std::sync::Arc;

use bytes::Bytes;
use futures::TryFutureExt;
use mailstore::command::Command;
use mailstore::ports::content::INLINE_MESSAGE_BYTES_MAX;
use mailstore::ports::{Caller, Mail};
use mailstore::{Reply, RequestId, StoreError};
use proto_convert::messages;
use tokio::task::JoinSet;
use tracing::Instrument;

use super::{CALL_TIMEOUT, Claim, NodeClient};
use crate::call::{CallError, Context, Service, Streamed};
use crate::generated::node as proto;
use crate::generated::node::change_answer::Outcome;
use crate::multiplexer::{NumberedResponse, serve_multiplexed};
use crate::status::{decoded, store_error};
use crate::transport::{
    Access, Services, current_trace_context, multiplexed_span, record_refusal, record_success,
};
use crate::wire::Wire;

impl NodeClient {
    /// Sends a change on the stream that all sessions share, to be received by [`serve_changes`]. Large changes have a stream of
    /// their own, so that small ones do not wait behind them.
    pub(super) async fn send_change(
        &self,
        caller: &Caller,
        id: RequestId,
        command: Command,
        contents: Vec<Bytes>,
    ) -> Result<Reply, StoreError> {
        let change: proto::SubmitRequest = (Claim::of(caller), id, command).to_wire();
        let content_bytes: u64 = contents.iter().map(|content| content.len() as u64).sum();
        // A script's content is part of the command.
        let command_bytes = change.encoded_command.len() as u64;
        let changes = if content_bytes.max(command_bytes) > INLINE_MESSAGE_BYTES_MAX {
            &self.bulk_changes
        } else {
            &self.changes
        };
        let response = changes.call(|number| proto::ChangeEnvelope {
            number,
            change: Some(change),
            contents,
            trace: current_trace_context(),
        });
        let response = tokio::time::timeout(CALL_TIMEOUT, response).await;
        let response = response.map_err(|_| StoreError::OutcomeUnknown)?;
        match response.map_err(|status| store_error(&status))?.outcome {
            Some(Outcome::EncodedReply(reply)) => decoded(reply),
            Some(Outcome::EncodedError(error)) => Err(decoded(error)?),
            None => Err(StoreError::Internal("unknown response type".to_owned())),
        }
    }
}

pub(super) fn serve(services: &mut Services, node: Arc<dyn Mail>) {
    Service::new(services, node).route(proto::mail::EXCHANGE, Access::Session, serve_changes);
}

/// Executes changes until the client closes the stream.
async fn serve_changes(
    node: Arc<dyn Mail>,
    context: Context,
    changes: Streamed<proto::ChangeEnvelope>,
) -> Result<Streamed<proto::ChangeAnswer>, CallError> {
    let presenter = context.peer.name();
    Ok(serve_multiplexed(&context, changes, move |envelope| {
        let span = multiplexed_span(proto::mail::EXCHANGE.path, &envelope.trace);
        let number = envelope.number;
        let change = envelope.change.unwrap_or_default();
        let result = submit_to_node(Arc::clone(&node), Arc::clone(&presenter), change, envelope.contents);
        // Spawn a task per change so that none blocks another. It is aborted when the stream ends.
        let mut task = JoinSet::new();
        task.spawn(
            result
                .inspect_ok(|_| record_success())
                .inspect_err(|error| record_refusal(&error.0))
                .instrument(span),
        );
        async move {
            let result = match task.join_next().await {
                Some(Ok(result)) => result.map_err(|error| store_error(&error.into())),
                // The process is stopping, e.g. after a disk failure. The next leader knows the outcome.
                Some(Err(_)) | None => Err(StoreError::OutcomeUnknown),
            };
            let outcome = match result {
                Ok(reply) => Outcome::EncodedReply(reply.to_wire()),
                Err(error) => Outcome::EncodedError(error.to_wire()),
            };
            Ok(proto::ChangeAnswer { number, outcome: Some(outcome) })
        }
    }))
}

async fn submit_to_node(
    node: Arc<dyn Mail>,
    presenter: Arc<str>,
    change: proto::SubmitRequest,
    contents: Vec<Bytes>,
) -> Result<Reply, CallError> {
    let (claim, id, command) = Wire::from_wire(change)?;
    let caller = Claim::presented_by(claim, presenter);
    Ok(node.submit(&caller, id, command, contents).await?)
}

impl NumberedResponse for proto::ChangeAnswer {
    fn number(&self) -> u64 {
        self.number
    }
}

messages! {
    (Claim, RequestId, Command) [(caller, id, command)]
        => SubmitRequest { caller, id => encoded_request_id, command => encoded_command };
}
