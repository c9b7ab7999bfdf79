//! Protobuf conversions for accounts that are served by a legacy backend.

use std::time::Duration;

use mailstore::backend::{BackendAssignment, BackendChange, BackendState};
use mailstore::error::DecodeError;
use mailstore::time::Timestamp;

use crate::generated::admin::account_change_home_request::Change;
use crate::generated::admin::home::State;
use crate::generated::admin::{self as proto, Done};
use crate::wire::{Wire, messages};

messages! {
    BackendAssignment => Home { server, state, cut_over_at => taken_over };
}

impl Wire<Option<State>> for BackendState {
    fn into_wire(self) -> Option<State> {
        Some(match self {
            Self::Passthrough => State::There(Done {}),
            Self::Frozen { until } => State::HeldUntil(until.0),
            Self::Local => State::Here(Done {}),
        })
    }

    fn from_wire(wire: Option<State>) -> Result<Self, DecodeError> {
        Ok(match wire.ok_or(DecodeError::Unknown("backend state"))? {
            State::There(_) => Self::Passthrough,
            State::HeldUntil(until) => Self::Frozen { until: Timestamp(until) },
            State::Here(_) => Self::Local,
        })
    }
}

impl Wire<Change> for BackendChange {
    fn into_wire(self) -> Change {
        match self {
            Self::Proxy(server) => Change::Forward(server.into_wire()),
            Self::Freeze(time) => Change::HoldMillis(u64::try_from(time.as_millis()).unwrap_or(u64::MAX)),
            Self::CutOver => Change::TakeOver(Done {}),
            Self::RollBack => Change::GiveBack(Done {}),
        }
    }

    fn from_wire(wire: Change) -> Result<Self, DecodeError> {
        Ok(match wire {
            Change::Forward(server) => Self::Proxy(Wire::from_wire(server)?),
            Change::HoldMillis(millis) => Self::Freeze(Duration::from_millis(millis)),
            Change::TakeOver(_) => Self::CutOver,
            Change::GiveBack(_) => Self::RollBack,
        })
    }
}
