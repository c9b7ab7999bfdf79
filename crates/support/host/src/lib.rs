//! The process's interface to Linux: exit codes, signals, the service manager, sockets, files and clocks.
//!
//! It knows nothing of mail, storage or the cluster. The crates that start a process or run a command use it; the
//! components that they assemble do not, so that those also run in simulation.
//!
//! Start reading at [`exit`], which defines how every fatal error reaches the operator.

#![deny(missing_docs)]

pub mod core_dumps;
pub mod durable_file;
pub mod exit;
pub mod file_diagnostics;
pub mod listener_status;
pub mod memory;
pub mod output;
mod parent_watch;
mod restart;
pub mod service_manager;
pub mod service_user;
pub mod shell;
pub mod signals;
pub mod size;
pub mod socket_discovery;
mod system;
pub mod tcp_socket;
pub mod text_file;
pub mod unix_socket;

pub use bounded_file;
pub use restart::restart;
pub use system::{
    disk_bytes, name, namespace, now, pod, raise_open_files, random, thread_cpu_time, thread_runnable_time,
    uptime,
};
