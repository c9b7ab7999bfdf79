//! Conversion between errors and gRPC statuses.

use std::error::Error as _;

use mailstore::codec::{decode_store_error, encode_store_error};
use mailstore::{ErrorKind, Outage, StoreError};
use tonic::{Code, Status};

use crate::wire::Wire;

/// Encodes an error as a status: a code for people and gRPC proxies, and the exact error in the details for
/// [`store_error`].
pub(crate) fn status(error: &StoreError) -> Status {
    let details = encode_store_error(error);
    // Internal errors are logged here and kept out of the status message.
    let message = match error.kind() {
        ErrorKind::Internal => {
            // The reader has already logged any damage to the content; a replica may simply not have it yet.
            if *error != StoreError::ContentUnavailable {
                tracing::error!(%error, "call failed");
            }
            "internal error".to_owned()
        }
        ErrorKind::Client | ErrorKind::Transient => error.to_string(),
    };
    Status::with_details(code(error), message, details)
}

/// Returns whether the client may be ours, which decodes the details of a status. Others expect a `google.rpc.Status`
/// there, and grpc-go replaces the code with INTERNAL if it finds anything else.
pub(crate) fn reads_details(request: &http::HeaderMap) -> bool {
    let agent = request.get(http::header::USER_AGENT);
    agent.is_some_and(|agent| agent.to_str().is_ok_and(|agent| agent.contains("tonic/")))
}

/// Reduces a status to its code and message.
pub(crate) fn without_details(status: Status) -> Status {
    Status::new(status.code(), status.message())
}

fn code(error: &StoreError) -> Code {
    match error {
        StoreError::Rejected(_) | StoreError::Refused(_) => Code::FailedPrecondition,
        StoreError::Unauthorized => Code::PermissionDenied,
        StoreError::Unavailable(_)
        | StoreError::NotLeader { .. }
        | StoreError::WrongGroup { .. }
        | StoreError::SourceUnavailable(_)
        | StoreError::OffloadUnavailable => Code::Unavailable,
        StoreError::Overloaded | StoreError::NoSpace | StoreError::Limit(_) => Code::ResourceExhausted,
        StoreError::OutcomeUnknown => Code::DeadlineExceeded,
        StoreError::ContentUnavailable => Code::DataLoss,
        StoreError::Internal(_) => Code::Internal,
    }
}

/// Decodes the error in a status. A status that we did not create means a failed connection: the outcome is unknown, so
/// the call may only be retried with the same request ID.
pub(crate) fn store_error(status: &Status) -> StoreError {
    if !status.details().is_empty()
        && let Ok(error) = decode_store_error(status.details())
    {
        return error;
    }
    match status.code() {
        Code::Unavailable | Code::Cancelled | Code::DeadlineExceeded | Code::Aborted | Code::Unknown => {
            StoreError::OutcomeUnknown
        }
        // A graceful close by the peer ends some calls this way.
        Code::Internal if status.source().is_some() => StoreError::OutcomeUnknown,
        Code::PermissionDenied | Code::Unauthenticated => StoreError::Unauthorized,
        Code::ResourceExhausted => StoreError::Overloaded,
        Code::Unimplemented => StoreError::Internal(
            "the server does not offer this call: it runs an older version, or the address is that of another listener \
             (admin commands use `listen.admin`)".into(),
        ),
        Code::Ok
        | Code::InvalidArgument
        | Code::NotFound
        | Code::AlreadyExists
        | Code::FailedPrecondition
        | Code::OutOfRange
        | Code::Internal
        | Code::DataLoss => StoreError::Internal(format!("unexpected status: {status}")),
    }
}

/// Like [`store_error`], for the status of the call itself: a call that was never sent has a known outcome.
pub(crate) fn call_error(status: &Status) -> StoreError {
    if was_never_sent(status) { Outage::Unreachable.into() } else { store_error(status) }
}

/// Returns whether a call failed to connect, and so certainly had no effect.
fn was_never_sent(status: &Status) -> bool {
    let mut cause = status.source();
    while let Some(error) = cause {
        if error.is::<tonic::ConnectError>() {
            return true;
        }
        cause = error.source();
    }
    false
}

/// Decodes a response, or a part of one.
pub(crate) fn decoded<T: Wire<P>, P>(wire: P) -> Result<T, StoreError> {
    T::from_wire(wire).map_err(|error| StoreError::Internal(format!("failed to decode response: {error}")))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use mailstore::{ReachedLimit, Refusal, Rejection, SourceOutage};

    use super::*;

    #[test]
    fn errors_round_trip() {
        let errors = [
            StoreError::Rejected(Rejection::OverQuota),
            StoreError::Unauthorized,
            StoreError::unavailable("group 7 has no leader yet (no response from node-2)"),
            StoreError::NotLeader { hint: Some("storage-2".into()) },
            StoreError::NotLeader { hint: None },
            StoreError::WrongGroup { epoch: 7, group: Some(mailstore::GroupId(3)) },
            StoreError::Overloaded,
            StoreError::NoSpace,
            ReachedLimit::SavedSearchDepth.into(),
            Refusal::NotAMember { address: "anna@example.org".into() }.into(),
            SourceOutage::Timeout.into(),
            StoreError::OutcomeUnknown,
            StoreError::ContentUnavailable,
            StoreError::OffloadUnavailable,
            StoreError::Internal("disk".into()),
        ];
        for error in errors {
            assert_eq!(store_error(&status(&error)), error);
        }
    }

    #[test]
    fn status_code_tells_a_refusal_from_a_limit_and_an_outage() {
        assert_eq!(status(&Refusal::InvalidCursor.into()).code(), Code::FailedPrecondition);
        assert_eq!(status(&ReachedLimit::SearchTime.into()).code(), Code::ResourceExhausted);
        assert_eq!(status(&SourceOutage::Timeout.into()).code(), Code::Unavailable);
    }

    #[test]
    fn goaway_leaves_outcome_unknown() {
        let mut lost = Status::internal("h2 protocol error: http2 error");
        lost.set_source(Arc::new(std::io::Error::other("GOAWAY")));
        assert_eq!(store_error(&lost), StoreError::OutcomeUnknown);
    }

    #[test]
    fn connection_reset_leaves_outcome_unknown() {
        assert_eq!(store_error(&Status::unavailable("connection reset")), StoreError::OutcomeUnknown);
    }

    #[test]
    fn internal_detail_stays_out_of_the_message() {
        assert_eq!(status(&StoreError::Internal("secret".into())).message(), "internal error");
    }
}
