//! Key-value errors, and which of them lose a shard.

use crate::ShardId;

/// An error from a table, a shard or an engine.
#[derive(Debug, Clone, thiserror::Error)]
pub enum KvError {
    /// The shard can no longer be trusted: every table on it must be rebuilt.
    ///
    /// Every later call on the shard returns the same error until [`crate::Engine::wipe_shard`].
    #[error("shard {shard} is lost: {cause}")]
    ShardLost {
        /// The lost shard.
        shard: ShardId,
        /// Why the shard was lost.
        cause: LossCause,
    },
    /// A call failed and left the shard unchanged.
    #[error("shard {shard} is temporarily unavailable: {detail}")]
    Unavailable {
        /// The shard concerned.
        shard: ShardId,
        /// The engine's or the operating system's error message.
        detail: String,
    },
    /// The shard could not be opened, even empty.
    #[error("failed to open shard {shard}: {detail}")]
    Open {
        /// The shard concerned.
        shard: ShardId,
        /// The engine's or the operating system's error message.
        detail: String,
    },
    /// A reader still held the shard when it was closed, so it was not marked as cleanly shut down.
    #[error("shard {shard} still had readers when it was closed")]
    InUse {
        /// The shard, which will be rebuilt at the next start if the machine reboots first.
        shard: ShardId,
    },
    /// The engine has been closed.
    #[error("the engine is closed")]
    Closed,
    /// A key is longer than [`crate::KEY_BYTES_MAX`].
    #[error("a key of {bytes} bytes exceeds the size limit")]
    KeyTooLong {
        /// The length of the rejected key.
        bytes: usize,
    },
    /// A value is longer than [`crate::VALUE_BYTES_MAX`].
    #[error("a value of {bytes} bytes exceeds the size limit")]
    ValueTooLong {
        /// The length of the rejected value.
        bytes: usize,
    },
    /// The shard count is zero or too large.
    #[error("invalid shard count {count}: must be between 1 and {max}")]
    ShardCount {
        /// The requested count.
        count: u16,
        /// The maximum count.
        max: u16,
    },
}

/// Why a shard is no longer trusted.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LossCause {
    /// The engine returned an error.
    #[error("the engine failed: {0}")]
    Failed(String),
    /// The engine panicked.
    #[error("the engine panicked: {0}")]
    Panicked(String),
}

/// The category of an error, which determines who must act.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorKind {
    /// The request is invalid and can never succeed.
    Caller,
    /// A transient condition: the same call may succeed later.
    Transient,
    /// An internal or hardware fault: tables must be rebuilt or an operator must act.
    Fault,
}

impl KvError {
    /// Returns the category of the error.
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::KeyTooLong { .. } | Self::ValueTooLong { .. } | Self::ShardCount { .. } => {
                ErrorKind::Caller
            }
            Self::Unavailable { .. } | Self::InUse { .. } => ErrorKind::Transient,
            Self::ShardLost { .. } | Self::Open { .. } | Self::Closed => ErrorKind::Fault,
        }
    }

    /// Returns whether the same call may succeed later without intervention.
    pub fn is_retryable(&self) -> bool {
        self.kind() == ErrorKind::Transient
    }

    /// Returns the shard that must be rebuilt because of this error, if any.
    pub fn lost_shard(&self) -> Option<ShardId> {
        match self {
            Self::ShardLost { shard, .. } => Some(*shard),
            Self::Unavailable { .. }
            | Self::Open { .. }
            | Self::InUse { .. }
            | Self::Closed
            | Self::KeyTooLong { .. }
            | Self::ValueTooLong { .. }
            | Self::ShardCount { .. } => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_error_has_a_kind_and_only_a_loss_names_a_shard() {
        let shard = ShardId::new(3);
        let detail = || "x".to_owned();
        let table = [
            (KvError::ShardLost { shard, cause: LossCause::Failed(detail()) }, ErrorKind::Fault, Some(shard)),
            (KvError::Unavailable { shard, detail: detail() }, ErrorKind::Transient, None),
            (KvError::Open { shard, detail: detail() }, ErrorKind::Fault, None),
            (KvError::InUse { shard }, ErrorKind::Transient, None),
            (KvError::Closed, ErrorKind::Fault, None),
            (KvError::KeyTooLong { bytes: 9 }, ErrorKind::Caller, None),
            (KvError::ValueTooLong { bytes: 9 }, ErrorKind::Caller, None),
            (KvError::ShardCount { count: 0, max: 9 }, ErrorKind::Caller, None),
        ];
        for (error, kind, lost) in table {
            assert_eq!(error.kind(), kind, "{error}");
            assert_eq!(error.is_retryable(), kind == ErrorKind::Transient, "{error}");
            assert_eq!(error.lost_shard(), lost, "{error}");
        }
    }
}
