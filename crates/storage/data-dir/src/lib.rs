//! A process's data directory: its lock, identity and encryption at rest, and the tasks that maintain its files.
//!
//! It does not know what the engines store there, nor anything of Raft or mail. Start reading at [`DataDir`].
//!
//! | Path | Contents |
//! |---|---|
//! | `LOCK` | locked while a process runs |
//! | `keys`, `keys.copy` | the data keys, wrapped with the operator's master keys |
//! | `log/` | the write-ahead log; with `snapshots/`, the source of truth |
//! | `snapshots/` | snapshots of the groups |
//! | `blobs/` | message bodies |
//! | `tables/` | tables, which can be rebuilt from the log and the snapshots |
//! | `tables.mounted`, `snapshots.mounted` | exists while that part is on another file system |
//! | `text/` | full-text indexes, rebuilt if missing |
//! | `spool/` | incoming messages |
//! | `issued/` | issued certificates, if the CA directory is read-only |
//! | `tls/` | the CA, certificates and the cluster secret |
//! | `clock` | the last steady time |
//! | `clock-unproven` | the readings of the hour after a boot, which may yet be corrected |
//! | `admin.sock` | the admin socket |

pub mod at_rest;
pub mod blob_maintenance;
pub mod completeness;
mod directory;
pub mod disk_identity;
pub mod file_systems;
mod marker;
pub mod mounts;

pub use directory::{DataDir, LOCK_FILE, Presence, disk_path};
pub use marker::DataDirMarker;
