//! Connection handling shared by all mail protocols, from the socket to a session's byte stream.
//!
//! [`Connections`] admits connections within limits and drains them gradually at shutdown. [`Security`] is a listener's
//! TLS mode. A [`Transport`] provides bounded buffered I/O for one connection, and adds TLS or compression when a
//! command requests it.
//!
//! The crate is protocol-agnostic: it does not interpret input, and each protocol supplies its own rejection replies.
//!
//! Start reading at `connections.rs`, then `transport.rs`.
#![deny(missing_docs)]

mod accept_rate;
mod admission;
mod backlog;
mod client;
mod connections;
mod cpu_gate;
mod deflate;
mod drain;
mod environment;
mod error;
mod limit;
mod load;
mod metrics;
mod pre_auth;
mod preface;
mod proxy_protocol;
mod refusals;
mod security;
mod socket;
mod stream;
mod syn_gate;
mod transport;

pub use admission::{Admission, AdmissionPermit, ConnectionLimits};
pub use client::{Client, Networks, contain};
pub use connections::{Connections, IncomingConnection};
pub use drain::Drain;
pub use environment::{Environment, random_fraction};
pub use error::{ErrorKind, ServeError};
pub use limit::Limit;
pub use load::{BufferUsage, Load, OverloadSignal};
pub use metrics::{ConnectionMetrics, Traffic};
pub use pre_auth::{AcceptOptions, PreAuthConnection};
pub use preface::is_unexpected_header;
pub use refusals::Refusals;
pub use security::{Protection, Security};
pub use socket::{Listener, Peer};
pub use stream::ByteStream;
pub use transport::{Transport, take_line};
