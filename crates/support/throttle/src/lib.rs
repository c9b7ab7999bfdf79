//! Limits on how often something happens.
//!
//! [`TokenBucket`] is the arithmetic of every rate limit, and [`Pacer`] delays a transfer with it. `governor` does not fit:
//! budgets are overdrawn by work that is measured afterwards, and their capacity differs for each account and changes
//! with its quota.
//!
//! [`AdmissionQueue`] sheds overload by waiting time, and [`WaitLog`] counts the waits that users have noticed.
//! [`Lane`] slows bulk work down while other requests queue behind it. [`DiskPacer`] does that for the disks.
//! [`Backoff`] spaces retries.
//!
//! Not here: what is limited, and the throttle of log lines, which is in `log-lines`.
#![deny(missing_docs)]

mod admission_queue;
mod backoff;
mod disk_pacer;
mod lane;
mod pacer;
mod token_bucket;
mod wait_log;

pub use admission_queue::{AdmissionQueue, Place, Shed};
pub use backoff::Backoff;
pub use disk_pacer::{DiskJob, DiskPace, DiskPacer};
pub use lane::{Lane, LanePlace};
pub use pacer::Pacer;
pub use token_bucket::{Cost, TokenBucket};
pub use wait_log::{Wait, WaitCounts, WaitLog};
