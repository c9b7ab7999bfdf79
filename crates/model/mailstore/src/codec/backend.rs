//! Backend assignments and their changes.

use std::time::Duration;

use super::proto;
use crate::backend::{BackendAssignment, BackendChange, BackendServer, BackendState};
use crate::error::DecodeError;
use crate::time::Timestamp;

/// Decodes the name of a backend.
pub(super) fn backend_server(text: &str) -> Result<BackendServer, DecodeError> {
    BackendServer::parse(text).filter(|server| server.as_str() == text).ok_or(DecodeError::Invalid("server"))
}

impl From<&BackendAssignment> for proto::Home {
    fn from(backend: &BackendAssignment) -> Self {
        use proto::home::State;
        Self {
            server: backend.server.to_string(),
            state: Some(match backend.state {
                BackendState::Passthrough => State::There(proto::Unit {}),
                BackendState::Frozen { until } => State::HeldUntil(until.0),
                BackendState::Local => State::Here(proto::Unit {}),
            }),
            taken_over: backend.cut_over_at.map(|time| time.0),
        }
    }
}

impl TryFrom<proto::Home> for BackendAssignment {
    type Error = DecodeError;

    fn try_from(backend: proto::Home) -> Result<Self, DecodeError> {
        use proto::home::State;
        Ok(Self {
            server: backend_server(&backend.server)?,
            state: match backend.state.ok_or(DecodeError::Unknown("backend state"))? {
                State::There(_) => BackendState::Passthrough,
                State::HeldUntil(until) => BackendState::Frozen { until: Timestamp(until) },
                State::Here(_) => BackendState::Local,
            },
            cut_over_at: backend.taken_over.map(Timestamp),
        })
    }
}

impl From<&BackendChange> for proto::HomeChange {
    fn from(change: &BackendChange) -> Self {
        use proto::home_change::Kind;
        Self {
            kind: Some(match change {
                BackendChange::Proxy(server) => Kind::Forward(server.to_string()),
                BackendChange::Freeze(time) => {
                    Kind::HoldMillis(u64::try_from(time.as_millis()).unwrap_or(u64::MAX))
                }
                BackendChange::CutOver => Kind::TakeOver(proto::Unit {}),
                BackendChange::RollBack => Kind::GiveBack(proto::Unit {}),
            }),
        }
    }
}

impl TryFrom<proto::HomeChange> for BackendChange {
    type Error = DecodeError;

    fn try_from(change: proto::HomeChange) -> Result<Self, DecodeError> {
        use proto::home_change::Kind;
        Ok(match change.kind.ok_or(DecodeError::Unknown("backend change"))? {
            Kind::Forward(text) => Self::Proxy(backend_server(&text)?),
            Kind::HoldMillis(millis) => Self::Freeze(Duration::from_millis(millis)),
            Kind::TakeOver(_) => Self::CutOver,
            Kind::GiveBack(_) => Self::RollBack,
        })
    }
}
