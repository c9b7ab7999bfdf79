//! The disk port of the storage engines: positional reads and writes, explicit fsync of files and directories, and
//! errors that distinguish a full disk from a failed one.
//!
//! [`RealDisk`] is a file system directory, locked against a second process. [`OverlayDisk`] is a copy-on-write layer
//! that never modifies the disk below it. [`TolerantDisk`] reads past bad sectors. Tests simulate power loss with the `sim-disk` crate.
//!
//! The crate knows nothing of records, segments or checksums. A read returns whatever the medium holds; the engines
//! above detect corruption.
//!
//! Start reading at [`Disk`] and [`DiskFile`].
#![deny(missing_docs)]

mod error;
mod free_space;
mod io_clock;
mod overlay;
mod path;
mod port;
mod real;
mod reserves;
mod running_calls;
mod tolerant;

pub use error::{Error, ErrorKind, Operation, Result};
pub use io_clock::{IoClock, with_io_time};
pub use overlay::OverlayDisk;
pub use path::DiskPath;
pub use port::{Disk, DiskFile, SECTOR_BYTES};
pub use real::RealDisk;
pub use reserves::{Reserves, Space};
pub use tolerant::TolerantDisk;
