//! A lower bound on a counter that rises with time; see `apply::pacing`.

use mailstore::codec::{Wire, proto};
use mailstore::time::Timestamp;
use proto_convert::messages;

messages! {
    Pace => Pace { time, number };
}

/// The point from which a counter's bound rises.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Pace {
    pub(crate) time: Timestamp,
    pub(crate) number: u64,
}
