//! Protobuf conversions for offloading.

use mailstore::DecodeError;
use mailstore::ports::offload::{OffloadProgress, OffloadTask};

use crate::generated::admin as proto;
use crate::wire::{Wire, messages};

messages! {
    OffloadProgress => OffloadStep {
        bytes_done, bytes_total, offloaded, recalled, retired, deleted, verified, repaired, orphans, failures, finished,
    };
}

impl Wire<i32> for OffloadTask {
    fn into_wire(self) -> i32 {
        let task = match self {
            Self::Run => proto::OffloadTask::Run,
            Self::Verify => proto::OffloadTask::Verify,
            Self::DeleteOrphans => proto::OffloadTask::DeleteOrphans,
            Self::Recall => proto::OffloadTask::Recall,
            Self::Resume => proto::OffloadTask::Resume,
            Self::TakeOver => proto::OffloadTask::TakeOver,
        };
        task.into()
    }

    fn from_wire(wire: i32) -> Result<Self, DecodeError> {
        Ok(match proto::OffloadTask::try_from(wire) {
            Ok(proto::OffloadTask::Run) => Self::Run,
            Ok(proto::OffloadTask::Verify) => Self::Verify,
            Ok(proto::OffloadTask::DeleteOrphans) => Self::DeleteOrphans,
            Ok(proto::OffloadTask::Recall) => Self::Recall,
            Ok(proto::OffloadTask::Resume) => Self::Resume,
            Ok(proto::OffloadTask::TakeOver) => Self::TakeOver,
            Ok(proto::OffloadTask::Unspecified) | Err(_) => return Err(DecodeError::Unknown("task")),
        })
    }
}
