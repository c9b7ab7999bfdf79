//! Ordered key-value tables that can be discarded and rebuilt.
//!
//! A node keeps its rows in a few *shards*, each one instance of a storage engine. Every [`Table`] lives on one shard,
//! chosen by its [`TableId`]. The log and snapshots are the source of truth, so an engine never tries to repair itself.
//! It reports a shard that cannot be trusted, through [`ShardState::Rebuild`] when opening or
//! [`KvError::ShardLost`] at run time, and the owner refills the tables after [`Engine::wipe_shard`].
//!
//! Engines: [`SledEngine`] and [`FjallEngine`] on disk, and [`MemoryEngine`] in memory. Wrappers around another engine:
//! [`BufferedEngine`] buffers writes and [`EncryptedEngine`] encrypts rows. Tests inject faults with the `sim-kv` crate.
//!
//! The crate does not interpret keys or values, and does not read the clock or the boot id. The shard's state at the
//! next start says whether its rows have survived a crash; only fjall's survive a power loss.
//!
//! Start reading at [`Engine`], then [`Table`] and [`Batch`].

#![deny(missing_docs)]

mod batch;
mod buffered;
mod encrypted;
mod engine;
mod error;
mod fjall;
mod guard;
mod layers;
mod layout;
mod memory;
mod obstacle;
pub mod progress;
mod range;
mod row_cache;
mod shard;
mod sled;

pub use batch::{Batch, Pending};
pub use buffered::{BufferOptions, BufferedEngine};
pub use encrypted::{Ciphers, EncryptedEngine, KEY_TEXT_OVERHEAD_BYTES, KeyTextLocator, RowCipher};
pub use engine::{Engine, RebuildReason, ShardCount, ShardId, ShardReport, ShardState, Table, TableId, View};
pub use error::{ErrorKind, KvError, LossCause};
pub use fjall::{FjallEngine, FjallOptions};
pub use layers::Layers;
pub use layout::Layout;
pub use memory::MemoryEngine;
pub use range::{Direction, KeyRange, Row, Rows};
pub use shard::DiscardCheck;
pub use sled::{BootId, SledEngine, SledOptions};

/// Maximum length of a key, in bytes.
pub const KEY_BYTES_MAX: usize = 2048;

/// Maximum length of a value, in bytes.
pub const VALUE_BYTES_MAX: usize = 16 * 1024 * 1024;
