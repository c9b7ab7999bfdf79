//! The on-disk format.
//!
//! A segment file is a one-sector header followed by batches, each starting on a sector boundary. A batch is a header
//! and the frames of its records, persisted with one write and one sync; it is valid as a whole or not at all. Because
//! of the alignment, a write never touches a sector that holds durable records. Unused space is zeroed. Numbers are
//! little-endian.
//!
//! ```text
//! batch header   magic u32 | crc32c u32 | segment u64 | offset u64 | number u64 | body bytes u32 | frames u32 | 0 u64
//! frame          crc32c u32 | payload bytes u32 | id bytes u16 | kind u8 | 0 u8 | group u64 | sequence u64
//!                | term u64 | index u64 | id | payload
//! ```
//!
//! # Distinguishing a torn tail from corruption
//!
//! The writer starts batch `n + 1` only after batch `n` has been synced. Therefore *any trace of batch `n + 1` proves
//! that batch `n` was durable*, and an unreadable batch is
//!
//! * **corrupt** if a valid batch header with a higher number follows it, in its own segment or a later one (a segment
//!   is created only after everything before it is durable);
//! * **corrupt** if the watermark file records that this batch or a later one was synced. After each sync the writer
//!   stores the batch number there without syncing it, so any value found was true when it was written. The watermark
//!   always survives a process kill, and survives a power loss once the kernel has written it back, the next segment is
//!   started or the log is closed;
//! * otherwise the **torn tail**: the one batch that was being written. It was never acknowledged and is truncated.
//!
//! The first rule also holds after a process kill, when the last batch may be complete but not yet durable: recovery
//! syncs what it finds before it starts a new segment.
//!
//! Within a batch, valid frames after an invalid one prove nothing, because the sectors of one write reach the medium
//! in any order; that is why the unit is the batch rather than the record. Zeros after the last batch are preallocated
//! space: a zeroed batch header is an unreadable batch like any other, and the same three rules apply. The only
//! undetectable case is a power loss within the time that the kernel takes to write back one page, followed by
//! corruption of exactly the last synced batch.
//!
//! Each record also carries a per-group sequence number. A gap identifies the groups that lost records, and the
//! checkpoint at the start of every segment (each group's latest vote, commit marker, purge position and sequence
//! number) limits the uncertainty about groups that have written nothing since.

mod batch;
mod frame;
mod reader;

pub(crate) use batch::{ALIGNMENT_BYTES, BatchBuilder, frames_without_header, next_header};
pub use batch::{BatchHeader, BatchScan, scan_batch};
pub(crate) use frame::{CheckpointState, FRAME_BYTES_MIN};
pub use frame::{DecodeError, Frame, FrameKind, decode_frame};
pub(crate) use reader::Reader;
