//! Looks up pipelined recipients together (RFC 2920), so that the distance to the storage is paid once.

use std::collections::VecDeque;

use bytes::BytesMut;
use futures::future::{join, join_all};
use lmtp_wire::{Command, Line, LineFramer};
use mailstore::envelope_address::EnvelopeAddress;
use mailstore::ports::{Recipient, RecipientRefusal};
use tokio::time::timeout;
use trace_context::{end_call, storage_span};
use tracing::Instrument;

use crate::role::Shared;
use crate::session::address_of;

/// Maximum number of recipients that are looked up before their turn.
const AHEAD_MAX: usize = 31;

type Outcome = Result<Recipient, RecipientRefusal>;

/// The outcomes for the next RCPT commands of a transaction.
#[derive(Default)]
pub(super) struct Lookups(VecDeque<(EnvelopeAddress, Outcome)>);

impl Lookups {
    /// Returns the outcome for a recipient, if it has been looked up.
    pub(super) fn take(&mut self, address: &EnvelopeAddress) -> Option<Outcome> {
        let (_, outcome) = self.0.pop_front().filter(|(next, _)| next == address)?;
        Some(outcome)
    }

    /// Returns the outcome for a recipient, and keeps those for the following ones.
    pub(super) async fn resolve(
        &mut self,
        shared: &Shared,
        address: &EnvelopeAddress,
        following: Vec<EnvelopeAddress>,
        announced_bytes: Option<u64>,
    ) -> Outcome {
        let others = following.iter().map(|other| look_up(shared, other, announced_bytes));
        let (outcome, others) = join(look_up(shared, address, announced_bytes), join_all(others)).await;
        self.0 = following.into_iter().zip(others).collect();
        outcome
    }
}

/// RFC 1870 §6.1: a recipient without quota for the announced size can be refused before the message is sent.
async fn look_up(shared: &Shared, address: &EnvelopeAddress, announced_bytes: Option<u64>) -> Outcome {
    let call = storage_span!("resolve");
    let found = shared.delivery.resolve(address, announced_bytes.unwrap_or(0));
    let found = timeout(shared.options.timeouts.storage_max, found).instrument(call.clone());
    let outcome = found.await.unwrap_or(Err(RecipientRefusal::Temporary));
    end_call(
        &call,
        matches!(outcome, Err(RecipientRefusal::Temporary | RecipientRefusal::Undecided))
            .then_some("unavailable"),
    );
    outcome
}

/// Returns the recipients of the RCPT commands at the start of the input.
pub(super) fn pipelined(framer: &LineFramer, input: &BytesMut) -> Vec<EnvelopeAddress> {
    let mut framer = framer.clone();
    let mut input = input.clone();
    let next = || match framer.next_line(&mut input) {
        Line::Complete(line) => match Command::parse(&line) {
            Ok(Command::Rcpt(rcpt)) => address_of(&rcpt.forward_path.0),
            _ => None,
        },
        Line::Incomplete | Line::Refused(_) => None,
    };
    std::iter::from_fn(next).take(AHEAD_MAX).collect()
}
