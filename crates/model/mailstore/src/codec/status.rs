//! Administration: new passwords and node status.

use proto_convert::{messages, oneofs};
use zeroize::Zeroize;

use super::{Required, Wire, proto};
use crate::error::DecodeError;
use crate::ports::{GroupStatus, LeaderStatus, NodeStatus, SecretChange};
use proto::secret_change::Kind;

messages! {
    GroupStatus => GroupStatus { group, leader as Required, term, last_log_index, applied_index, snapshot_index, voters };
    NodeStatus => NodeStatus { node, version, started, groups, blob_bytes, disk_free_bytes, sessions };
}

oneofs! {
    LeaderStatus => leader_status::Kind in LeaderStatus.kind, "leader" {
        Local => Local,
        Remote(node) => Remote(node),
        Unknown => Unknown,
    };
}

impl Wire<proto::SecretChange> for SecretChange {
    fn to_wire(&self) -> proto::SecretChange {
        let kind = match self {
            Self::Password(text) => Kind::Password(text.as_str().to_owned()),
            Self::Hash(text) => Kind::Hash(text.clone()),
        };
        proto::SecretChange { kind: Some(kind) }
    }

    fn from_wire(wire: proto::SecretChange) -> Result<Self, DecodeError> {
        Ok(match &mut wire.kind.ok_or(DecodeError::Unknown("secret"))? {
            Kind::Password(text) => Self::password(std::mem::take(text)),
            Kind::Hash(text) => Self::Hash(std::mem::take(text)),
        })
    }
}

/// Zeroises a password when its protobuf message is dropped.
impl Drop for Kind {
    fn drop(&mut self) {
        let (Self::Password(text) | Self::Hash(text)) = self;
        text.zeroize();
    }
}
