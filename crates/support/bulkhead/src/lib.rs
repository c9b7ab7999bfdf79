//! Bounds the threads that a hung dependency can occupy.
//!
//! A file system call or a DNS lookup cannot be cancelled. A timeout abandons its thread, and the retries then use up the
//! runtime's blocking pool, which also stores mail. A [`Bulkhead`] counts a call until it returns, and [`resolve`] runs one lookup
//! for each name.
//!
//! Not here: timeouts, which belong to the callers.
#![deny(missing_docs)]

mod dns;
mod threads;

pub use dns::{connect, resolve};
pub use threads::Bulkhead;
