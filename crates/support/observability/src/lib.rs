//! Logs, the authentication log, traces, metrics and health endpoints.
//!
//! Other crates use only the `tracing` and OpenTelemetry metrics APIs: they open spans, emit events and record to
//! instruments of the [`opentelemetry::metrics::Meter`] that `server` gives them. This crate formats, routes, exports
//! and redacts that data, and enforces two rules for all of them. Passwords and message content never leave the
//! process, and user names only as the operator allows ([`privacy`]). Only metrics in the [`catalog`] are exported,
//! with label values from closed sets.
//!
//! The crate does not depend on mail, storage or settings; `server` fills its options structs.
//!
//! Start reading at [`Observability::start`], then [`Metrics`] and [`Health`].

#![deny(missing_docs)]

pub mod catalog;
mod error;
mod health;
mod http;
mod layers;
mod log;
mod metrics;
mod otlp;
pub mod privacy;
mod start;
mod traces;

use jobs::JobName;

pub use self::http::{router, serve};
pub use error::{Error, ErrorKind};
pub use health::{GroupHealth, Health, State};
pub use log::auth::AUTH_TARGET;
pub use log::level::LevelControl;
pub use log::sink::{Sink, flush_log, is_stderr_stalled};
pub use log::{LogFormat, LogOptions, SideLogOptions};
pub use metrics::{Metrics, Violation};
pub use otlp::{Collector, OtlpOptions};
pub use start::{Observability, Options};
