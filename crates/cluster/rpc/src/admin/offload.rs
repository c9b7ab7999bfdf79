//! Protobuf conversions for offloading.

use mailstore::ports::offload::{OffloadProgress, OffloadTask};
use proto_convert::{enums, messages};

use crate::generated::admin as proto;
use crate::wire::Wire;

messages! {
    OffloadProgress => OffloadStep {
        bytes_done, bytes_total, offloaded, recalled, retired, deleted, verified, repaired, orphans, failures, finished,
    };
}

enums! {
    OffloadTask => OffloadTask, "task" { Run, Verify, DeleteOrphans, Recall, Resume, TakeOver };
}
