//! One connection: the driver that owns its socket and timers.

mod channel;
mod commit;
mod driver;
mod incoming;
mod lookups;

pub(crate) use channel::{Channel, OUTPUT_BYTES_MAX};
pub(crate) use driver::Driver;
