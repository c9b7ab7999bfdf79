//! The messages by which nodes share a restore. They embed those of the administration service.

use mailstore::DecodeError;
use mailstore::ports::backup::{RestoreInventory, RestoreProgress, RestoreRequest, RestoreShare, ShareStep};
use proto_convert::{decode, encode, messages};

use crate::generated::node::restore_share_step::Step;
use crate::generated::{admin, node as proto};
use crate::wire::{Wire, embedded};

embedded! {
    RestoreProgress => admin::RestoreStep;
    RestoreRequest => admin::RestoreRequest;
}

messages! {
    RestoreInventory => RestoreInventory {
        has_accounts, missing_accounts, messages, domains, removed, tokens, has_uncreated,
    };
}

impl Wire<proto::RestoreShareRequest> for RestoreShare {
    fn to_wire(&self) -> proto::RestoreShareRequest {
        let Self { request, began, stage, group, as_of, slots, except } = self;
        let dry_run = &request.is_dry_run;
        encode!(RestoreShareRequest {
            request => encoded_request, dry_run, began, stage => restores_mail, group, as_of,
            slots => encoded_slots, except,
        })
    }

    fn from_wire(wire: proto::RestoreShareRequest) -> Result<Self, DecodeError> {
        decode!(wire => RestoreShareRequest {
            request => encoded_request, is_dry_run => dry_run, began, stage => restores_mail, group, as_of,
            slots => encoded_slots, except,
        });
        let request = RestoreRequest { is_dry_run, ..request };
        Ok(Self { request, began, stage, group, as_of, slots, except })
    }
}

impl Wire<proto::RestoreShareStep> for ShareStep {
    fn to_wire(&self) -> proto::RestoreShareStep {
        let step = match self {
            Self::Progress(progress) => Some(Step::EncodedProgress(progress.to_wire())),
            Self::Running => None,
            Self::Done(inventory) => Some(Step::Done(inventory.to_wire())),
        };
        proto::RestoreShareStep { step }
    }

    fn from_wire(wire: proto::RestoreShareStep) -> Result<Self, DecodeError> {
        Ok(match wire.step {
            Some(Step::EncodedProgress(progress)) => Self::Progress(Wire::from_wire(progress)?),
            None => Self::Running,
            Some(Step::Done(inventory)) => Self::Done(Wire::from_wire(inventory)?),
        })
    }
}
