//! The messages by which nodes share a restore. They embed those of the administration service.

use std::collections::BTreeSet;

use bytes::Bytes;
use mailstore::DecodeError;
use mailstore::ports::backup::{RestoreInventory, RestoreRequest, RestoreShare, ShareStep};
use prost::Message;

use crate::generated::node::restore_share_step::Step;
use crate::generated::{admin, node as proto};
use crate::wire::{Format, Wire, decode, encode, messages};

/// A value that travels as the encoding of the message `M`.
struct Embedded<M>(M);

impl<T: Wire<M>, M: Message + Default> Format<T, Bytes> for Embedded<M> {
    fn encode(value: T) -> Bytes {
        value.into_wire().encode_to_vec().into()
    }

    fn decode(wire: Bytes, field: &'static str) -> Result<T, DecodeError> {
        T::from_wire(M::decode(wire).map_err(|_| DecodeError::Invalid(field))?)
    }
}

/// A set in a repeated field.
struct Set;

impl<T: Wire<P> + Ord, P> Format<BTreeSet<T>, Vec<P>> for Set {
    fn encode(values: BTreeSet<T>) -> Vec<P> {
        values.into_iter().map(T::into_wire).collect()
    }

    fn decode(wire: Vec<P>, _: &'static str) -> Result<BTreeSet<T>, DecodeError> {
        wire.into_iter().map(T::from_wire).collect()
    }
}

type Request = Embedded<admin::RestoreRequest>;
type Progress = Embedded<admin::RestoreStep>;

messages! {
    RestoreInventory => RestoreInventory {
        has_accounts, missing_accounts, messages, domains as Set, removed as Set, tokens as Set, has_uncreated,
    };
}

impl Wire<proto::RestoreShareRequest> for RestoreShare {
    fn into_wire(self) -> proto::RestoreShareRequest {
        let Self { request, began, stage, group, as_of, slots, except } = self;
        let dry_run = request.is_dry_run;
        encode!(RestoreShareRequest {
            request => encoded_request as Request, dry_run, began, stage => restores_mail, group, as_of,
            slots => encoded_slots, except as Set,
        })
    }

    fn from_wire(wire: proto::RestoreShareRequest) -> Result<Self, DecodeError> {
        decode!(wire => RestoreShareRequest {
            request => encoded_request as Request, is_dry_run => dry_run, began, stage => restores_mail, group, as_of,
            slots => encoded_slots, except as Set,
        });
        let request = RestoreRequest { is_dry_run, ..request };
        Ok(Self { request, began, stage, group, as_of, slots, except })
    }
}

impl Wire<proto::RestoreShareStep> for ShareStep {
    fn into_wire(self) -> proto::RestoreShareStep {
        let step = match self {
            Self::Progress(progress) => Some(Step::EncodedProgress(Progress::encode(progress))),
            Self::Running => None,
            Self::Done(inventory) => Some(Step::Done(inventory.into_wire())),
        };
        proto::RestoreShareStep { step }
    }

    fn from_wire(wire: proto::RestoreShareStep) -> Result<Self, DecodeError> {
        Ok(match wire.step {
            Some(Step::EncodedProgress(progress)) => Self::Progress(Progress::decode(progress, "progress")?),
            None => Self::Running,
            Some(Step::Done(inventory)) => Self::Done(Wire::from_wire(inventory)?),
        })
    }
}
