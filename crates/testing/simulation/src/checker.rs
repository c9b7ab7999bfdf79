//! Checks the invariants of docs/internals/invariants.md, using only what clients observed.
//!
//! [`Linearizer`] tracks every state that an account may be in after the responses so far, treating unanswered commands
//! as either applied or not; if no state remains, the history is not linearizable. [`Facts`] checks what holds in any
//! order: a UID permanently identifies one message, and counters never decrease.

mod facts;
mod linearizer;
pub(crate) mod model;
mod operation;

pub use facts::{Client, Facts};
pub use linearizer::{LinearizeError, Linearizer, OperationId};
pub use model::model_of;
pub use operation::{Observed, Operation};
