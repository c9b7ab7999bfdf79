//! Content-addressed storage for immutable message bodies, with checksums, streaming, deduplication and garbage
//! collection.
//!
//! A blob is identified by the BLAKE3 hash of its bytes within a group. [`BlobStore`] appends blobs to large segment
//! files with group commit, keeps an index on disk, serves ranges by reading only the chunks that they cover, and
//! compacts segments that are mostly garbage.
//!
//! The crate never parses a blob, never reads a clock (times are arguments) and does not track references:
//! [`BlobStore::sweep`] asks the caller. A corrupt blob is reported by id and never served.
//!
//! The store maintains only its index. Its owner periodically calls [`BlobStore::sweep_page`] to remove
//! unreferenced blobs, [`BlobStore::compaction_step`] to reclaim their space, [`BlobStore::index_step`] to index
//! segments written by earlier versions so that startup stays fast, and [`Scrub::step`] to detect corruption.
//!
//! Start reading at [`format`](mod@format) for the on-disk format, then `engine.rs` (writing), `index.rs` (finding),
//! `recovery.rs` (opening) and `store.rs` (the API).
#![deny(missing_docs)]

mod atomic_replace;
mod chunk;
mod chunk_tables;
mod compaction;
mod deferred_sync;
mod engine;
mod error;
pub mod format;
mod ids;
mod index;
mod index_maintenance;
mod indexing;
mod options;
mod packed;
mod put;
mod queue;
mod read;
mod recovery;
mod scan;
mod scrub;
mod segment;
mod segment_index;
mod segments;
mod store;
mod sweep;
mod syncing;
mod upload;
mod write_buffer;
mod writer;

pub use chunk::{CHUNK_BYTES, Packing, Piece};
pub use compaction::CompactionStep;
pub use deferred_sync::PackedBlob;
pub use disk::ErrorKind;
pub use engine::Engine;
pub use error::{Error, Result};
pub use ids::{BlobId, GroupId, SegmentId, SummaryVersion, UnixSeconds};
pub use options::BlobStoreOptions;
pub use packed::PackedChunks;
pub use put::{BlobWithSummary, Callback};
pub use read::BlobReader;
pub use recovery::{DamagedRange, OpenReport};
pub use scrub::{Scrub, ScrubStep};
pub use store::{BlobInfo, BlobStore, StoreUsage, Summary};
pub use sweep::{SweepPage, SweepReport};
pub use upload::Upload;
