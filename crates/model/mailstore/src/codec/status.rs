//! Administration: new passwords and node status.

use zeroize::Zeroize;

use super::proto;
use super::table::messages;
use crate::error::DecodeError;
use crate::ports::{GroupStatus, LeaderStatus, NodeStatus, SecretChange};

impl From<&SecretChange> for proto::SecretChange {
    fn from(secret: &SecretChange) -> Self {
        use proto::secret_change::Kind;
        Self {
            kind: Some(match secret {
                SecretChange::Password(text) => Kind::Password(text.as_str().to_owned()),
                SecretChange::Hash(text) => Kind::Hash(text.clone()),
            }),
        }
    }
}

impl TryFrom<proto::SecretChange> for SecretChange {
    type Error = DecodeError;

    fn try_from(secret: proto::SecretChange) -> Result<Self, DecodeError> {
        use proto::secret_change::Kind;
        let mut kind = secret.kind.ok_or(DecodeError::Unknown("secret"))?;
        Ok(match &mut kind {
            Kind::Password(text) => Self::password(std::mem::take(text)),
            Kind::Hash(text) => Self::Hash(std::mem::take(text)),
        })
    }
}

/// Zeroises a password when its protobuf message is dropped.
impl Drop for proto::secret_change::Kind {
    fn drop(&mut self) {
        let (Self::Password(text) | Self::Hash(text)) = self;
        text.zeroize();
    }
}

impl From<&LeaderStatus> for proto::LeaderStatus {
    fn from(leader: &LeaderStatus) -> Self {
        use proto::leader_status::Kind;
        Self {
            kind: Some(match leader {
                LeaderStatus::Local => Kind::Local(proto::Unit {}),
                LeaderStatus::Remote(node) => Kind::Remote(node.clone()),
                LeaderStatus::Unknown => Kind::Unknown(proto::Unit {}),
            }),
        }
    }
}

impl TryFrom<proto::LeaderStatus> for LeaderStatus {
    type Error = DecodeError;

    fn try_from(leader: proto::LeaderStatus) -> Result<Self, DecodeError> {
        use proto::leader_status::Kind;
        Ok(match leader.kind.ok_or(DecodeError::Unknown("leader"))? {
            Kind::Local(_) => Self::Local,
            Kind::Remote(node) => Self::Remote(node),
            Kind::Unknown(_) => Self::Unknown,
        })
    }
}

messages! {
    GroupStatus => GroupStatus {
        group, leader as Required, term, last_log_index, applied_index, snapshot_index, voters,
    };
    NodeStatus => NodeStatus {
        node, version, started, groups as Repeated, blob_bytes, disk_free_bytes, sessions,
    };
}
